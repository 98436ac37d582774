"""Compares two release builds in turns, and prints the table of docs/develop/performance.md.

    releases.py EARLIER PRESENT

It takes a quarter of an hour, and needs an idle machine. PRESENT runs the chain for both. The memory of a node is readable only for root.
"""

import json
import statistics
import subprocess
import sys
from pathlib import Path

ROUNDS = 3
MIB = 1 << 20
USUAL = (
    "--signer own --validators 64 --slots 16 --slot-ms 3000 --round-trip-ms 80 --uplink-mbit 25 --build-ms 300 --payload-kib 100 "
    "--head-spread-ms 200"
)
CASES = {"one node is dead": "--kill 3@1", "21 blobs": "--blobs 21"}


def measure(chain: Path, program: Path, flags: str) -> dict[str, float]:
    """Runs one devnet whose nodes all run the program."""
    command = [str(chain), "devnet", "--json", *USUAL.split(), *flags.split(), "--foreign", f"0,1,2,3={program} {{run}}"]
    ended = subprocess.run(command, capture_output=True, text=True, check=False)
    if not ended.stdout:
        sys.exit(f"the devnet has failed: {ended.stderr}")
    report = json.loads(ended.stdout)
    (used,) = report["used_by_a_node"].values()
    figures = {
        "attestation, ms": report["distance"]["attestations_after_head"]["p50_ms"],
        "block, ms": report["distance"]["blocks_after_build"]["p50_ms"],
        "processor time, ms": used["processor_ms"],
        "peak memory, MiB": round(used["memory_bytes"] / MIB),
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
