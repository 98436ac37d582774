"""Measures how long a node takes from its start until all its key shares can sign, with default keystores.

    starts.py VALIDATORS WRITER PROGRAM…

WRITER makes the cluster. Each PROGRAM then starts a copy of one node several times. It needs an idle machine.
"""

import re
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

RESTARTS = 3
ADDRESS = "0x" + "12" * 20
READY = ["Node started", "Key shares loaded"]


def processor_ticks(process: int) -> int:
    fields = Path(f"/proc/{process}/stat").read_text().rsplit(") ", 1)[1].split()
    return int(fields[11]) + int(fields[12])


def wait_until_rest(process: int, directory: Path) -> None:
    """After its first start, a node verifies the rest of its lock and may write its key cache."""
    while True:
        before = processor_ticks(process)
        time.sleep(1)
        if processor_ticks(process) - before < 10 and (directory / "verified-lock").exists():
            return


def start_seconds(program: str, directory: Path, chain: str) -> float:
    command = [program, "run", f"--data-dir={directory}", f"--validator-keys-dir={directory}/validator_keys"]
    command += [f"--beacon-node-endpoints={chain}", "--no-validator-api", "--p2p-port-mapping=false"]
    command += ["--monitoring-address=127.0.0.1:0", "--p2p-tcp-address=127.0.0.1:0"]
    log = directory.with_suffix(".log")
    began = time.monotonic()
    with log.open("w") as output, subprocess.Popen(command, stderr=output) as node:
        while not all(re.search(line, log.read_text()) for line in READY):
            if node.poll() is not None:
                sys.exit(f"the node has ended: {log.read_text()}")
            time.sleep(0.01)
        seconds = time.monotonic() - began
        wait_until_rest(node.pid, directory)
        node.send_signal(signal.SIGTERM)
    return seconds


def measure(place: Path, chain: str) -> None:
    validators, writer, *programs = sys.argv[1:]
    terms = ["--network=rehearsal", f"--num-validators={validators}", f"--cluster-dir={place}/cluster"]
    terms += [f"--withdrawal-addresses={ADDRESS}", f"--fee-recipient-addresses={ADDRESS}"]
    subprocess.run([writer, "create", "cluster", *terms], check=True, stdout=subprocess.DEVNULL)
    print(f"| program | first start, s | median of {RESTARTS} restarts, s |\n|---|---|---|")
    for number, program in enumerate(programs):
        directory = place / f"copy{number}"
        shutil.copytree(place / "cluster/node0", directory)
        first, *restarts = (start_seconds(program, directory, chain) for _ in range(1 + RESTARTS))
        print(f"| {program} | {first:.2f} | {statistics.median(restarts):.2f} |")


def main() -> None:
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    command = [sys.argv[2], "rehearsal", "chain", "--address=127.0.0.1:0", "--slot-ms=12000"]
    with tempfile.TemporaryDirectory() as place, subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as chain:
        try:
            assert chain.stdout is not None
            address = chain.stdout.readline().split("http://")[1].split(". ")[0]
            measure(Path(place), f"http://{address}")
        finally:
            chain.kill()


if __name__ == "__main__":
    main()
