"""Measures a node's CPU time and other resources with mainnet's mix of duties.

One cluster of four nodes runs for each program and size, all over the same slots on the real clock. The default run takes ten minutes.
It needs root, iproute2 and nft, and runs in a network namespace that has only loopback. Use release builds, and keep TMPDIR on a real
disk, because syncing files is part of the cost.

exit codes:
  0  measured
  1  PROGRAM missed duties, or signed differently from the previous program
  2  could not measure
"""

import argparse
import asyncio
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import traceback
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from cluster import Cluster, Program, Role, create_keys
from network import enter_own_network
from report import Result, Results, print_report
from spec import EPOCH_SLOTS, SLOT_SECONDS, now
from usage import measure
from verdict import ExitCode, find_problem, performance

# The validators' duties begin so many slots before the measurement.
WARM_UP_SLOTS = 3


@dataclass(frozen=True)
class Options:
    programs: list[Program]
    sizes: list[int]
    slots: int
    settle_slots: int
    keep: Path | None
    verbose: bool


def executable(text: str) -> Path:
    if not (path := shutil.which(text)):
        raise argparse.ArgumentTypeError(f"{text} is not an executable file")
    # Resolving links would take Python out of its virtual environment.
    return Path(path).absolute()


def can_run_client(python: Path) -> bool:
    probe = subprocess.run([python, "-c", "import blspy, Crypto"], stderr=subprocess.DEVNULL, check=False)
    return probe.returncode == 0


def parse_options() -> Options:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("current", type=executable, metavar="PROGRAM", help="the build of Phalanx to measure")
    add("--previous", type=executable, metavar="PROGRAM", help="an earlier build to compare with")
    add("--charon", type=executable, metavar="PROGRAM", help="Charon, to compare with; needs a free core")
    add("--client-python", type=executable, default=sys.executable, metavar="PYTHON", help="runs Charon's client")
    add("--sizes", type=int, nargs="+", default=[1, 200, 2000], metavar="N", help="validators (default: 1 200 2000)")
    add("--slots", type=int, default=EPOCH_SLOTS, metavar="N", help="slots to measure (default: 32)")
    add("--settle-slots", type=int, default=10, metavar="N", help="slots before the measurement (default: 10)")
    add("--keep", type=Path, metavar="DIR", help="save the logs in this directory")
    add("--verbose", action="store_true", help="list requests by route, and wake-ups and CPU time by thread name")
    arguments = parser.parse_args()

    if min(*arguments.sizes, arguments.slots) < 1:
        parser.error("--sizes and --slots must be at least 1")
    if arguments.settle_slots <= WARM_UP_SLOTS:
        parser.error(f"--settle-slots must be at least {WARM_UP_SLOTS + 1}")
    if arguments.charon and not can_run_client(arguments.client_python):
        parser.error("--charon needs a --client-python with blspy and pycryptodome; blspy has wheels up to Python 3.12")
    if os.geteuid() != 0:
        parser.error("creating a network namespace needs root")

    return Options(
        programs=[Program(role, path, arguments.client_python) for role in Role if (path := getattr(arguments, role))],
        sizes=sorted(set(arguments.sizes)),
        slots=arguments.slots,
        settle_slots=arguments.settle_slots,
        keep=arguments.keep,
        verbose=arguments.verbose,
    )


def create_clusters(options: Options, work: Path) -> list[Cluster]:
    # The older program creates the keys, because it may not read a newer one's files.
    paths = {program.role: program.path for program in options.programs}
    creator = paths.get(Role.PREVIOUS, paths[Role.CURRENT])

    clusters: list[Cluster] = []
    for size in options.sizes:
        keys = create_keys(creator, size, work)
        for program in options.programs:
            clusters.append(Cluster(program, keys, number=len(clusters)))

    return clusters


async def run_clusters(clusters: list[Cluster], options: Options) -> Results:
    first = int(now()) + options.settle_slots
    slots = range(first, first + options.slots)

    with ExitStack() as running:
        for number, cluster in enumerate(clusters):
            running.callback(cluster.stop)
            # The clusters get their blocks at different times, so that they compete less for the CPU.
            await cluster.start(first - WARM_UP_SLOTS, block_delay=0.5 + 3 * number / len(clusters))

        usages = await measure(clusters, slots)
        # The last slot's messages may still be on their way.
        await asyncio.sleep(SLOT_SECONDS / 2)

    results: Results = {size: {} for size in options.sizes}
    for usage in usages:
        cluster = usage.cluster
        results[cluster.size][cluster.program.role] = Result(usage, performance(cluster.beacon_node.chain, slots))

    return results


def check_duties(results: Results) -> ExitCode:
    exit_codes = []
    for size, by_role in results.items():
        current, previous = by_role[Role.CURRENT], by_role.get(Role.PREVIOUS)

        if problem := find_problem(current.performance, previous.performance if previous else None):
            print(f"FAIL  size {size}: {problem.message}")
            exit_codes.append(problem.exit_code)
        elif current.performance.attestations_due == 0:
            print(f"WARN  size {size}: no attestation was due in the measured slots")

    # WRONG outranks NOT_MEASURED.
    return min(exit_codes, default=ExitCode.MEASURED)


def save_logs(work: Path, destination: Path) -> None:
    for log in work.glob("*/*.log"):
        directory = destination / log.parent.name
        directory.mkdir(exist_ok=True)
        shutil.copy(log, directory)


def run(options: Options) -> ExitCode:
    enter_own_network()

    with ExitStack() as cleanup:
        work = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))
        if options.keep:
            options.keep.mkdir(parents=True, exist_ok=True)
            cleanup.callback(save_logs, work, options.keep)

        results = asyncio.run(run_clusters(create_clusters(options, work), options))
        print_report(results, verbose=options.verbose)
        return check_duties(results)


def main() -> ExitCode:
    options = parse_options()

    # The nodes have their own sessions, so only this process's cleanup stops them.
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)

    try:
        return run(options)
    except KeyboardInterrupt:
        print("error: interrupted", file=sys.stderr)
    except (OSError, subprocess.CalledProcessError) as error:
        print(f"error: {error}", file=sys.stderr)
    except Exception:  # noqa: BLE001 - Python's own exit code of 1 would blame the program.
        traceback.print_exc()
    return ExitCode.NOT_MEASURED


if __name__ == "__main__":
    sys.exit(main())
