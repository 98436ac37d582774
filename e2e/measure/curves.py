"""What a process uses over time.

curves.py sample PID_FILE METRICS_URL DIRECTORY    prints a line of CSV every 20 seconds until it is stopped
curves.py show CSV_FILE                            prints the course of each curve, and fails if one is not level
"""

import csv
import os
import statistics
import sys
import time
import urllib.request
from pathlib import Path

# By how much the last quarter of a run may be above the third: a tenth, and this much. The first half fills caches and histories.
LEVEL = {"memory_kb": 2048, "heap_kb": 2048, "descriptors": 4, "threads": 2, "series": 10, "disk_kb": 1024}
# Recordings grow until they hold two hours. The others are counters.
OTHERS = ["recordings_kb", "processor_s", "sent_to_peers_kb", "received_kb"]


def kilobytes(directory: Path) -> int:
    return sum(file.stat().st_blocks // 2 for file in directory.rglob("*") if file.is_file())


def measure(process: Path, metrics: str, directory: Path) -> list[float]:
    status = {line.split(":")[0]: line.split()[1:] for line in (process / "status").read_text().splitlines()}
    ticks = (process / "stat").read_text().rpartition(")")[2].split()[11:13]
    devices = {line.split(":")[0].strip(): line.split()[1:] for line in (process / "net/dev").read_text().splitlines()}
    with urllib.request.urlopen(metrics, timeout=5) as answer:
        series = sum(not line.startswith(b"#") for line in answer)
    recordings = sum(kilobytes(each) for each in directory.rglob("record"))
    return [
        int(status["VmRSS"][0]),
        # A system that drops the program's code from memory could hide a leak in the figure above.
        int(status["RssAnon"][0]),
        len(os.listdir(process / "fd")),
        int(status["Threads"][0]),
        series,
        kilobytes(directory) - recordings,
        recordings,
        sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK"),
        int(devices["line"][8]) // 1024 if "line" in devices else 0,
        int(devices["eth0"][0]) // 1024 if "line" in devices else 0,
    ]


def sample(pid_file: Path, metrics: str, directory: Path) -> None:
    print("time", *LEVEL, *OTHERS, sep=",")
    while True:
        try:
            values = measure(Path("/proc", pid_file.read_text().strip()), metrics, directory)
            print(int(time.time()), *values, sep=",", flush=True)
        except OSError, KeyError:
            # The process is down, or a file has gone meanwhile. The curves get a gap.
            pass
        time.sleep(20)


def show(file: Path) -> None:
    with file.open() as lines:
        rows = list(csv.DictReader(lines))
    if len(rows) < 8:
        sys.exit(f"{file} has too few samples")
    minutes = (int(rows[-1]["time"]) - int(rows[0]["time"])) // 60
    print(f"{f'{minutes} minutes':18}{'first':>10}{'the median of each quarter':>40}{'last':>10}{'most':>10}")
    rising = []
    for name in [*LEVEL, *OTHERS]:
        values = [float(row[name]) for row in rows]
        quarters = [statistics.median(values[len(values) * n // 4 : len(values) * (n + 1) // 4]) for n in range(4)]
        print(f"{name:18}", *(f"{each:10.0f}" for each in [values[0], *quarters, values[-1], max(values)]), sep="")
        if name in LEVEL and quarters[3] > 1.1 * quarters[2] + LEVEL[name]:
            rising.append(name)
    if rising:
        sys.exit(f"not level: {', '.join(rising)}")


match sys.argv[1:]:
    case ["sample", pid_file, metrics, directory]:
        sample(Path(pid_file), metrics, Path(directory))
    case ["show", file]:
        show(Path(file))
    case _:
        sys.exit(__doc__)
