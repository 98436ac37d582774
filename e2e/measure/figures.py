"""Measures the figures of docs/develop/performance.md that need no other program, and prints them as that page's tables.

    figures.py PHALANX [PART…]

PHALANX is a release build. All parts take about an hour, and need an idle machine. The memory of a node is readable only for root.
"""

import json
import os
import re
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

Row = list[str]

MIB = 1 << 20
ADDRESS = "0x" + "12" * 20
DISTANCE = "--round-trip-ms 80 --uplink-mbit 25"
MAINNET = "--preset mainnet --slot-ms 12000"

phalanx = sys.argv[1] if len(sys.argv) > 1 else sys.exit(__doc__)
unclean: list[str] = []


@dataclass
class Run:
    report: dict[str, Any]
    # By epoch, the most memory that a node and its keeper had at the end of a slot.
    memory: dict[int, int]

    def attestation(self) -> dict[str, int]:
        return dict(self.report["duties"]["attestations"]["end_to_end"])

    def used(self, what: str) -> float:
        (of_a_node,) = self.report["used_by_a_node"].values()
        return float(of_a_node[what])

    def seconds(self) -> float:
        return float(self.report["slots"] * self.report["slot_ms"] / 1000)


def children(process: int) -> list[int]:
    found = []
    for thread in Path(f"/proc/{process}/task").glob("*"):
        with suppress(FileNotFoundError, ProcessLookupError):
            found += [int(child) for child in (thread / "children").read_text().split()]
    return found


def proportional_set_size(process: int) -> int:
    """That of a process and its children, in bytes. A process that has ended has none."""
    with suppress(FileNotFoundError, ProcessLookupError):
        own = re.findall(r"^Pss: +(\d+) kB", Path(f"/proc/{process}/smaps_rollup").read_text(), re.MULTILINE)
        return sum(int(size) << 10 for size in own) + sum(map(proportional_set_size, children(process)))
    return 0


def devnet(flags: str, *, with_memory: bool = False) -> Run:
    print(f"phalanx devnet {flags}", file=sys.stderr)
    command, memory = [phalanx, "devnet", "--json", *flags.split()], dict[int, int]()
    with tempfile.TemporaryFile("w+") as output:
        with subprocess.Popen(command, stdout=output, stderr=subprocess.PIPE, text=True) as run:
            said = ""
            for said in run.stderr or []:
                if with_memory and (slot := re.match(r"slot +\d+ +epoch +(\d+)", said)):
                    sizes = map(proportional_set_size, children(run.pid))
                    memory[int(slot[1])] = max([memory.get(int(slot[1]), 0), *sizes])
        output.seek(0)
        report = json.loads(output.read() or sys.exit(f"the devnet has failed: {said}"))
    if not report["clean"]:
        unclean.append(f"{flags}: {'; '.join(report['problems'][:3])}")
    return Run(report, memory)


def both(times: dict[str, int]) -> str:
    return f"{times['p50_ms']:,} / {times['p99_ms']:,}"


def latency() -> Iterator[Row]:
    usual = f"--signer own --validators 64 --slots 12 --slot-ms 6000 {DISTANCE} --build-ms 300 --payload-kib 100 --head-spread-ms 200"
    yield ["nodes", "case", "attestation", "block"]
    for nodes, case, flags in [
        (4, "healthy", ""),
        (4, "one node is dead", "--kill 3@1"),
        (4, "21 blobs", "--blobs 21"),
        (4, "one leader fails unnoticed", "--bad-blocks 1=silent"),
        (4, "one leader's blocks are refused", "--bad-blocks 1=fee-recipient"),
        (7, "healthy", ""),
        (7, "two nodes are dead", "--kill 3@1 --kill 6@1"),
        (7, "21 blobs", "--blobs 21"),
    ]:
        times = devnet(f"{usual} --nodes {nodes} {flags}").report["distance"]
        yield [str(nodes), case, both(times["attestations_after_head"]), both(times["blocks_after_build"])]


def beacon_nodes() -> Iterator[Row]:
    usual = "--signer own --validators 16 --slots 16 --slot-ms 3000 --block-at-ms 500"
    yield ["beacon nodes", "median attestation"]
    for case, flags in [("one", "1"), ("three", "3"), ("three, and the first hangs", "3 --beacon-fault all/0=hung")]:
        times = devnet(f"{usual} --beacon-nodes {flags}").report["distance"]
        yield [case, f"{times['attestations_after_head']['p50_ms']} ms"]


def signers() -> Iterator[Row]:
    yield ["signer", "median attestation"]
    for case, signer in [("own keystores", "own"), ("remote signer", "web3signer"), ("validator client", "client")]:
        run = devnet(f"--validators 1000 --preset mainnet --slots 10 --slot-ms 6000 --signer {signer}")
        yield [case, f"{run.attestation()['p50_ms']} ms"]


def resources() -> Iterator[Row]:
    yield ["validators", "of one processor", "memory", "sent to the peers"]
    for validators in (1, 100, 1000):
        run = devnet(f"{MAINNET} --signer own --validators {validators} --slots 12 {DISTANCE}", with_memory=True)
        rate = run.used("sent_bytes") / run.seconds()
        yield [
            f"{validators:,}",
            f"{run.used('processor_ms') / run.seconds() / 10:.1f} %",
            f"{max(run.memory.values()) / MIB:.0f} MiB",
            f"{rate * 8 / 1000:.0f} kbit/s, {rate * 30 * 86_400 / 1e9:.0f} GB a month",
        ]


def large() -> Iterator[Row]:
    run = devnet(f"{MAINNET} --signer own --validators 10000 --slots 127", with_memory=True)
    yield ["10,000 validators", "a node"]
    yield from ([f"memory in epoch {epoch + 1}", f"{size / MIB:.0f} MiB"] for epoch, size in run.memory.items())
    yield ["of one processor", f"{run.used('processor_ms') / run.seconds() / 10:.0f} %"]
    yield ["attestation, median / 99th percentile", f"{both(run.attestation())} ms"]


def free_addresses(count: int) -> list[str]:
    with ExitStack() as stack:
        probes = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [f"127.0.0.1:{probe.getsockname()[1]}" for probe in probes]


def one_ceremony(nodes: int, validators: int) -> str:
    print(f"phalanx dkg, {nodes} nodes and {validators} validators", file=sys.stderr)
    with tempfile.TemporaryDirectory() as place:

        def said(flags: str) -> str:
            return subprocess.run(
                [phalanx, *flags.split()], cwd=place, capture_output=True, text=True, check=True
            ).stdout

        records = [re.findall(r"enr:\S+", said(f"create enr --data-dir {node}"))[0] for node in range(nodes)]
        said(
            f"create dkg --network hoodi --num-validators {validators} --output-dir all --operator-enrs {','.join(records)}"
            f" --fee-recipient-addresses {ADDRESS} --withdrawal-addresses {ADDRESS}"
        )
        addresses, began, before = free_addresses(nodes), time.monotonic(), os.times()

        def start(node: int) -> subprocess.Popen[bytes]:
            peers = ",".join(f"{peer}={address}" for peer, address in enumerate(addresses) if peer != node)
            flags = f"dkg --data-dir {node} --definition-file all/cluster-definition.json --output-dir keys{node}"
            flags += f" --log-level error --p2p-tcp-address {addresses[node]} --p2p-peers {peers}"
            return subprocess.Popen(
                [phalanx, *flags.split()], cwd=place, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
            )

        with ExitStack() as stack:
            running = [stack.enter_context(start(node)) for node in range(nodes)]
            for node in running:
                stack.callback(node.kill)
            if any(node.wait(600) for node in running):
                sys.exit("the ceremony has failed")
        after = os.times()
        used = after.children_user + after.children_system - before.children_user - before.children_system
        return f"{time.monotonic() - began:.1f} s ({used / nodes:.2f} s)"


def ceremony() -> Iterator[Row]:
    yield ["nodes", "1 validator", "100", "1,000"]
    yield from ([str(nodes), *(one_ceremony(nodes, count) for count in (1, 100, 1000))] for nodes in (4, 7, 10))


def table(rows: Iterable[Row]) -> str:
    head, *body = rows
    lines = [f"| {' | '.join(row)} |" for row in (head, *body)]
    return "\n".join([lines[0], "|" + "---|" * len(head), *lines[1:]])


def main() -> int:
    measures: list[Callable[[], Iterator[Row]]] = [latency, beacon_nodes, signers, resources, large, ceremony]
    parts = {measure.__name__.replace("_", "-"): measure for measure in measures}
    chosen = sys.argv[2:] or list(parts)
    if not set(chosen) <= set(parts):
        sys.exit(f"the parts are: {' '.join(parts)}")
    if os.geteuid() != 0 and {"resources", "large"} & set(chosen):
        sys.exit("only root can read the memory of a node: run this as root, or leave out `resources` and `large`")
    for part in chosen:
        print(f"{part}\n\n{table(parts[part]())}\n", flush=True)
    for run in unclean:
        print(f"a run was not clean: {run}", file=sys.stderr)
    return int(bool(unclean))


if __name__ == "__main__":
    phalanx = str(Path(phalanx).resolve())
    sys.exit(main())
