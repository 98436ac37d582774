"""Creates a cluster's keys, and starts and stops its processes."""

import json
import os
import re
import shutil
import signal
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum, auto
from pathlib import Path

from chain import Chain
from network import P2P_HOST, count_traffic
from server import BeaconNode
from spec import WITHDRAWAL_ADDRESS

NODES = range(4)

# Each cluster has 100 ports. Its beacon node listens on the first, and these are the offsets of the others.
FIRST_PORT = 21000
P2P_PORTS = 10
MONITORING_PORTS = 20
VALIDATOR_API_PORTS = 30
RELAY_P2P_PORT = 50
RELAY_HTTP_PORT = 51


class Role(StrEnum):
    CURRENT = auto()
    PREVIOUS = auto()
    CHARON = auto()


@dataclass(frozen=True)
class Program:
    role: Role
    path: Path
    # Runs `client.py`, which only Charon needs.
    client_python: Path


def clean_environment() -> dict[str, str]:
    """Leaves out the caller's settings for either program, and any proxy."""
    setting = re.compile(r"^PHALANX_|^CHARON_|_proxy$", re.IGNORECASE)
    return {name: value for name, value in os.environ.items() if not setting.search(name)}


def create_keys(phalanx: Path, size: int, work: Path, network: Sequence[str] = ("--network=hoodi",)) -> Path:
    """Returns a directory with the files of four nodes."""
    keys = work / f"keys-{size}"
    command = [
        str(phalanx),
        "create",
        "cluster",
        *network,
        f"--num-validators={size}",
        "--insecure-keys",
        "--deposit-amounts=32",
        f"--fee-recipient-addresses={WITHDRAWAL_ADDRESS}",
        f"--withdrawal-addresses={WITHDRAWAL_ADDRESS}",
        f"--cluster-dir={keys}",
    ]
    subprocess.run(
        command,
        check=True,
        cwd=work,
        env=clean_environment(),
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        start_new_session=True,
    )
    return keys


class Cluster:
    """Four nodes of one program, and their beacon node. Each Charon node has a validator client."""

    def __init__(self, program: Program, keys: Path, number: int) -> None:
        lock = json.loads((keys / "node0/cluster-lock.json").read_text())
        self.pubkeys: list[str] = [each["distributed_public_key"] for each in lock["distributed_validators"]]

        self.program = program
        self.size = len(self.pubkeys)
        self.name = f"{program.role}-{self.size}"
        self.port = FIRST_PORT + 100 * number

        # Clusters of one size have the same keys, so their signatures must be equal.
        self.directory = keys.with_name(self.name)
        shutil.copytree(keys, self.directory)

        self.nodes: list[subprocess.Popen[bytes]] = []
        self.clients: list[subprocess.Popen[bytes]] = []
        self.relays: list[subprocess.Popen[bytes]] = []

    async def start(self, first_duty: int, block_delay: float) -> None:
        self.beacon_node = BeaconNode(Chain(self.pubkeys, first_duty), block_delay)
        await self.beacon_node.start(self.port)

        first_p2p_port = self.port + P2P_PORTS
        count_traffic(self.name, range(first_p2p_port, first_p2p_port + len(NODES)))

        if self.program.role is Role.CHARON:
            self.start_relay()
            for node in NODES:
                self.start_charon(node)
        else:
            for node in NODES:
                self.start_phalanx(node)

    def check_running(self) -> None:
        if any(process.poll() is not None for process in self.nodes + self.clients):
            raise ChildProcessError(f"a process of the cluster {self.name} has exited\nhelp: --keep DIR saves its log")

    def stop(self) -> None:
        for process in self.nodes + self.clients + self.relays:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
                process.wait()

    def start_phalanx(self, node: int) -> None:
        directory = self.directory / f"node{node}"
        peers = ",".join(f"{peer}={self.p2p_address(peer)}" for peer in NODES if peer != node)
        command = [
            *self.run_command(node),
            f"--data-dir={directory}",
            f"--validator-keys-dir={directory}/validator_keys",
            f"--p2p-peers={peers}",
            "--p2p-port-mapping=false",
            "--no-validator-api",
            "--trust-ledger",
        ]
        self.nodes.append(self.spawn(command, f"node{node}.log"))

    def start_relay(self) -> None:
        """Charon nodes find each other only through a relay. Its CPU time is not counted."""
        command = [
            str(self.program.path),
            "relay",
            f"--data-dir={self.directory}/relay",
            f"--http-address=127.0.0.1:{self.port + RELAY_HTTP_PORT}",
            f"--p2p-tcp-address={P2P_HOST}:{self.port + RELAY_P2P_PORT}",
            f"--p2p-external-ip={P2P_HOST}",
            "--p2p-advertise-private-addresses",
            "--p2p-relays=",
        ]
        self.relays.append(self.spawn(command, "relay.log"))

    def start_charon(self, node: int) -> None:
        directory = self.directory / f"node{node}"
        api = f"127.0.0.1:{self.port + VALIDATOR_API_PORTS + node}"
        command = [
            *self.run_command(node),
            f"--lock-file={directory}/cluster-lock.json",
            f"--private-key-file={directory}/charon-enr-private-key",
            f"--validator-api-address={api}",
            f"--p2p-external-ip={P2P_HOST}",
            f"--p2p-relays=http://127.0.0.1:{self.port + RELAY_HTTP_PORT}",
            f"--publish-address=http://127.0.0.1:{self.port}",
            "--beacon-node-timeout=12s",
            "--beacon-node-submit-timeout=12s",
        ]
        self.nodes.append(self.spawn(command, f"node{node}.log"))

        client = Path(__file__).resolve().with_name("client.py")
        command = [str(self.program.client_python), "-B", "-u", str(client), api, f"{directory}/validator_keys"]
        self.clients.append(self.spawn(command, f"node{node}-client.log"))

    def run_command(self, node: int) -> list[str]:
        """The part of the command line that both programs share."""
        return [
            str(self.program.path),
            "run",
            f"--beacon-node-endpoints=http://127.0.0.1:{self.port}",
            f"--p2p-tcp-address={self.p2p_address(node)}",
            f"--monitoring-address=127.0.0.1:{self.port + MONITORING_PORTS + node}",
        ]

    def p2p_address(self, node: int) -> str:
        return f"{P2P_HOST}:{self.port + P2P_PORTS + node}"

    def spawn(self, command: list[str], log_name: str) -> subprocess.Popen[bytes]:
        with (self.directory / log_name).open("w") as log:
            return subprocess.Popen(
                command,
                cwd=self.directory.parent,
                env=clean_environment(),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=subprocess.STDOUT,
                start_new_session=True,
            )
