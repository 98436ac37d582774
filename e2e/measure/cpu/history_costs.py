"""Measures the CPU time of `status`, `report`, `backup` and `/metrics` on a node with years of earnings. Needs root."""

import argparse
import asyncio
import json
import resource
import tempfile
from collections.abc import Callable
from pathlib import Path

import procfs
from history import OldCluster
from network import enter_own_network

# The node's other work counts too, so cheap requests are repeated.
REPEATS = 10


def cpu_seconds(old: OldCluster, act: Callable[[], object], repeats: int = 1, with_node: bool = False) -> str:
    """The CPU time of the commands that `act` runs, and of the node if it has a part in them."""

    def used() -> float:
        commands = resource.getrusage(resource.RUSAGE_CHILDREN)
        node = procfs.family(old.cluster.nodes[0].pid) if with_node else []
        return commands.ru_utime + commands.ru_stime + sum(map(procfs.cpu_ns, node)) / 1e9

    before = used()
    for _ in range(repeats):
        act()
    return f"{(used() - before) / repeats:.3f} s"


def show(name: str, figure: object) -> None:
    print(f"  {name:18}{figure}", flush=True)


def measure(old: OldCluster, work: Path) -> None:
    password, backup = work / "password", work / "backup"
    password.write_text("a passphrase only for this measurement")

    def back_up() -> None:
        result = json.loads(old.run("backup", str(backup), f"--password-file={password}", "--json"))
        if result.get("earnings") != "whole":
            raise ChildProcessError(f"the backup lacks the earnings: {result}")

    show("status", cpu_seconds(old, lambda: old.run("status"), REPEATS, with_node=True))
    show("/metrics", cpu_seconds(old, lambda: old.get("metrics"), REPEATS, with_node=True))
    show("series", sum(not line.startswith(b"#") for line in old.get("metrics").splitlines()))
    show("history file", f"{old.history.stat().st_size / 1e6:.1f} MB")
    show("report, 30 days", cpu_seconds(old, lambda: old.run("report")))
    show("report, all days", cpu_seconds(old, lambda: old.run("report", "--from=1970-01-01")))
    show("backup", cpu_seconds(old, back_up))
    show("backup file", f"{backup.stat().st_size / 1e6:.1f} MB")


async def run(program: Path, validators: int, years: int) -> None:
    print(f"{validators} validators, {years} years", flush=True)
    with tempfile.TemporaryDirectory() as work:
        old = OldCluster(program, validators, round(365.25 * years), Path(work))
        try:
            await old.start(nodes=1, add_more=lambda _: None)
            await asyncio.to_thread(measure, old, Path(work))
        finally:
            old.cluster.stop()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path)
    parser.add_argument("--sizes", type=int, nargs="+", default=[100, 1_000, 10_000], help="numbers of validators")
    parser.add_argument("--years", type=int, choices=range(1, 11), default=5)
    arguments = parser.parse_args()

    for validators in arguments.sizes:
        # A new namespace frees the ports.
        enter_own_network()
        asyncio.run(run(arguments.program.resolve(), validators, arguments.years))


if __name__ == "__main__":
    main()
