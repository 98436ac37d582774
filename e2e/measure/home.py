"""Measures what a node with one validator uses at mainnet's pace, and prints the table of docs/develop/performance.md.

    home.py HOME_CHAIN PHALANX [EPOCHS]

HOME_CHAIN is the program `home_chain` of testing/tools, and PHALANX is a release build. The run settles for seven minutes, and then
measures EPOCHS epochs of 6.4 minutes (default: 2). It needs root, iproute2, and a temporary directory on a real disk. It runs in
a network namespace of its own, where the nodes get a non-loopback address: only then do they use QUIC, as real nodes do.
"""

import json
import os
import re
import socket
import statistics
import struct
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

NODES = range(4)
FIRST_PORT = 23610
ADDRESS = "0x" + "12" * 20
EPOCH_S = 384
# A duty that the nodes miss while they start keeps its consensus rounds going for an epoch.
SETTLING_S = EPOCH_S + 36
DAY_S = 86_400
P2P_HOST = "192.168.77.1"
IPV4 = 0x800


@dataclass
class Used:
    processor_ns: int
    wake_ups: int
    written_bytes: int


def processes(keeper: int) -> list[int]:
    """A node is its keeper and the keeper's child."""
    threads = Path(f"/proc/{keeper}/task").iterdir()
    return [keeper, *(int(child) for thread in threads for child in (thread / "children").read_text().split())]


def number(process: int, file: str, name: str) -> int:
    (found,) = re.findall(rf"^{name}:\s+(\d+)", Path(f"/proc/{process}/{file}").read_text(), re.MULTILINE)
    return int(found)


def processor_ns(process: int) -> int:
    """Linux derives the ID of a process's clock from its PID. That clock includes the threads that have ended."""
    return time.clock_gettime_ns((~process << 3) | 2)


def wake_ups(process: int) -> int:
    threads = Path(f"/proc/{process}/task").iterdir()
    return sum(number(process, f"task/{thread.name}/status", "voluntary_ctxt_switches") for thread in threads)


def sent_to_peers(seconds: int) -> int:
    """The bytes of all TCP and UDP packets between the nodes in the next seconds, with their IP headers."""
    sent = 0
    with socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(IPV4)) as tap:
        tap.bind(("lo", IPV4))
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            packet, (_, _, direction, *_) = tap.recvfrom(24)
            ports = struct.unpack_from("!HH", packet, 20)
            if direction == socket.PACKET_HOST and any(port - FIRST_PORT in NODES for port in ports):
                sent += struct.unpack_from("!H", packet, 2)[0]
    return sent


def used(keeper: int) -> Used:
    both = processes(keeper)
    return Used(
        processor_ns=sum(map(processor_ns, both)),
        wake_ups=sum(map(wake_ups, both)),
        written_bytes=sum(number(process, "io", "write_bytes") for process in both),
    )


def start_node(phalanx: str, place: Path, chain: str, node: int) -> subprocess.Popen[bytes]:
    directory = place / f"cluster/node{node}"
    peers = ",".join(f"{peer}={P2P_HOST}:{FIRST_PORT + peer}" for peer in NODES if peer != node)
    command = [phalanx, "run", f"--data-dir={directory}", f"--validator-keys-dir={directory}/validator_keys"]
    command += [f"--beacon-node-endpoints=http://{chain}", "--no-validator-api", "--p2p-port-mapping=false"]
    command += [f"--p2p-tcp-address={P2P_HOST}:{FIRST_PORT + node}", f"--p2p-peers={peers}"]
    command += [f"--monitoring-address=127.0.0.1:{FIRST_PORT + 10 + node}"]
    with (place / f"node{node}.log").open("w") as log:
        return subprocess.Popen(command, stderr=log)


def activate_validator(phalanx: str, place: Path, chain: subprocess.Popen[str]) -> str:
    """Makes the cluster and pays its deposit. Returns the chain's address."""
    assert chain.stdin is not None and chain.stdout is not None
    address = chain.stdout.readline().strip()

    terms = ["--network=rehearsal", "--num-validators=1", f"--cluster-dir={place}/cluster"]
    terms += [f"--withdrawal-addresses={ADDRESS}", f"--fee-recipient-addresses={ADDRESS}"]
    subprocess.run([phalanx, "create", "cluster", *terms], check=True, stdout=subprocess.DEVNULL)
    deposit = [f"{place}/cluster/node0/deposit-data.json", f"--address={address}"]
    subprocess.run([phalanx, "rehearsal", "deposit", *deposit], check=True, stdout=subprocess.DEVNULL)

    print(file=chain.stdin, flush=True)
    chain.stdout.readline()
    return address


def print_table(keepers: list[int], seconds: int) -> None:
    before = [used(keeper) for keeper in keepers]
    sent = sent_to_peers(seconds) / len(keepers) / seconds
    pairs = list(zip(before, map(used, keepers), strict=True))

    processor = statistics.mean(end.processor_ns - start.processor_ns for start, end in pairs) / 1e9 / seconds
    woken = statistics.mean(end.wake_ups - start.wake_ups for start, end in pairs) / seconds
    written = statistics.mean(end.written_bytes - start.written_bytes for start, end in pairs) / seconds
    memory_kib = max(sum(number(process, "status", "RssAnon") for process in processes(keeper)) for keeper in keepers)

    print("| a node with one validator | uses |\n|---|---|")
    print(f"| CPU, of one core | {processor * 100:.3f}% |")
    print(f"| wake-ups | {woken:.0f} a second |")
    print(f"| private memory | {memory_kib / 1024:.0f} MiB |")
    print(f"| sent to peers | {sent * 8 / 1000:.1f} kbit/s, {sent * 30 * DAY_S / 1e9:.1f} GB a month |")
    print(f"| written to disk | {written * DAY_S / 1e6:.0f} MB a day |", flush=True)


def attestations_done(phalanx: str) -> int:
    """Those of the last epochs, as node 0 tells them."""
    command = [phalanx, "status", "--json", f"--monitoring-address=127.0.0.1:{FIRST_PORT + 10}"]
    status = json.loads(subprocess.run(command, capture_output=True, text=True, check=True).stdout)
    return sum(duty["kind"] == "attester" and duty["outcome"] == "done" for duty in status["duties"])


def enter_own_network() -> None:
    if "IN_OWN_NETWORK" not in os.environ:
        os.execvp("unshare", ["unshare", "--net", "env", "IN_OWN_NETWORK=1", sys.executable, *sys.argv])
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    subprocess.run(["ip", "address", "add", f"{P2P_HOST}/32", "dev", "lo"], check=True)


def main() -> None:
    if len(sys.argv) not in (3, 4):
        sys.exit(__doc__)
    enter_own_network()
    home_chain, phalanx = sys.argv[1:3]
    epochs = int(sys.argv[3]) if len(sys.argv) == 4 else 2

    with ExitStack() as stack:
        place = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        chain = stack.enter_context(
            subprocess.Popen([home_chain], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        )
        stack.callback(chain.kill)
        address = activate_validator(phalanx, place, chain)

        keepers = []
        for node in NODES:
            process = stack.enter_context(start_node(phalanx, place, address, node))
            stack.callback(process.terminate)
            keepers.append(process.pid)
        time.sleep(SETTLING_S)
        print_table(keepers, epochs * EPOCH_S)

        if attestations_done(phalanx) < min(epochs, 2):
            sys.exit("the cluster has missed attestations, so the figures do not count")


if __name__ == "__main__":
    main()
