"""Compares two release builds in turns, and prints the table of docs/develop/performance.md.

    releases.py EARLIER PRESENT

It takes a quarter of an hour, and needs an idle machine. PRESENT runs the chain for both.
"""

import json
import re
import statistics
import subprocess
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path

ROUNDS = 3
# Both releases have to support the fork.
FORK = "fulu@0"
USUAL = (
    "--signer own --validators 64 --slots 16 --slot-ms 3000 --round-trip-ms 80 --uplink-mbit 25 --build-ms 300 --payload-kib 100 "
    "--head-spread-ms 200"
)
CASES = {"one node is dead": "--kill 3@1", "21 blobs": "--blobs 21"}


def children(process: int) -> list[int]:
    found = []
    for thread in Path(f"/proc/{process}/task").glob("*"):
        with suppress(FileNotFoundError, ProcessLookupError):
            found += [int(child) for child in (thread / "children").read_text().split()]
    return found


def private_kib(process: int) -> int:
    """The anonymous memory of a process and its children. How many pages of the program are mapped depends on the page cache."""
    with suppress(FileNotFoundError, ProcessLookupError):
        own = re.findall(r"^RssAnon:\s+(\d+) kB", Path(f"/proc/{process}/status").read_text(), re.MULTILINE)
        return sum(map(int, own)) + sum(map(private_kib, children(process)))
    return 0


def measure(chain: Path, program: Path, flags: str) -> dict[str, float]:
    """Runs one devnet whose nodes all run the program."""
    command = [
        str(chain),
        "devnet",
        "--json",
        f"--fork={FORK}",
        *USUAL.split(),
        *flags.split(),
        "--foreign",
        f"0,1,2,3={program} {{run}}",
    ]
    most_kib = 0
    with tempfile.TemporaryFile("w+") as output, tempfile.TemporaryFile("w+") as errors:
        with subprocess.Popen(command, stdout=output, stderr=errors) as devnet:
            while devnet.poll() is None:
                most_kib = max([most_kib, *map(private_kib, children(devnet.pid))])
                time.sleep(0.2)
        output.seek(0)
        errors.seek(0)
        report = json.loads(output.read() or sys.exit(f"the devnet has failed: {errors.read()}"))
    (used,) = report["used_by_a_node"].values()
    figures = {
        "attestation, ms": report["distance"]["attestations_after_head"]["p50_ms"],
        "block, ms": report["distance"]["blocks_after_build"]["p50_ms"],
        "processor time, ms": used["processor_ms"],
        "private memory, MiB": round(most_kib / 1024, 1),
    }
    print(program, flags, figures, *report["problems"][:3], file=sys.stderr)
    return figures


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    earlier, present = (Path(argument).resolve() for argument in sys.argv[1:])
    print("| case | figure | earlier | present | ratio |\n|---|---|---|---|---|")
    for case, flags in CASES.items():
        earlier_runs, present_runs = [], []
        for _ in range(ROUNDS):
            earlier_runs.append(measure(present, earlier, flags))
            present_runs.append(measure(present, present, flags))
        for figure in earlier_runs[0]:
            before = statistics.median(run[figure] for run in earlier_runs)
            now = statistics.median(run[figure] for run in present_runs)
            print(f"| {case} | {figure} | {before:,} | {now:,} | {now / before:.2f} |")


if __name__ == "__main__":
    main()
