"""Measures what a node with one validator uses at mainnet's pace, and prints the table of docs/develop/performance.md.

    home.py HOME_CHAIN PHALANX [EPOCHS]

HOME_CHAIN is the program `home_chain` of testing/tools, and PHALANX is a release build. The run settles for three minutes, and then
measures EPOCHS epochs of 6.4 minutes (default: 2). It needs root, `ss` of iproute2, and a temporary directory on a real disk.
"""

import json
import re
import statistics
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
SETTLING_S = 180
EPOCH_S = 384
DAY_S = 86_400
# The headers of IPv4 and of TCP with timestamps.
HEADER_BYTES = 52


@dataclass
class Used:
    processor_ns: int
    sent_bytes: int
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


def sent_to_peers(process: int) -> int:
    ports = " or ".join(f"{side} = :{FIRST_PORT + node}" for side in ("sport", "dport") for node in NODES)
    sockets = subprocess.run(["ss", "-tinpOH", f"( {ports} )"], capture_output=True, text=True, check=True).stdout
    own = "\n".join(line for line in sockets.splitlines() if f"pid={process}," in line)

    content = sum(map(int, re.findall(r"\bbytes_sent:(\d+)", own)))
    packets = sum(map(int, re.findall(r"\bsegs_out:(\d+)", own)))
    return content + packets * HEADER_BYTES


def used(keeper: int) -> Used:
    both = processes(keeper)
    return Used(
        processor_ns=sum(map(processor_ns, both)),
        sent_bytes=sum(map(sent_to_peers, both)),
        written_bytes=sum(number(process, "io", "write_bytes") for process in both),
    )


def start_node(phalanx: str, place: Path, chain: str, node: int) -> subprocess.Popen[bytes]:
    directory = place / f"cluster/node{node}"
    peers = ",".join(f"{peer}=127.0.0.1:{FIRST_PORT + peer}" for peer in NODES if peer != node)
    command = [phalanx, "run", f"--data-dir={directory}", f"--validator-keys-dir={directory}/validator_keys"]
    command += [f"--beacon-node-endpoints=http://{chain}", "--no-validator-api", "--p2p-port-mapping=false"]
    command += [f"--p2p-tcp-address=127.0.0.1:{FIRST_PORT + node}", f"--p2p-peers={peers}"]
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
    time.sleep(seconds)
    pairs = list(zip(before, map(used, keepers), strict=True))

    processor = statistics.mean(end.processor_ns - start.processor_ns for start, end in pairs) / 1e9 / seconds
    sent = statistics.mean(end.sent_bytes - start.sent_bytes for start, end in pairs) / seconds
    written = statistics.mean(end.written_bytes - start.written_bytes for start, end in pairs) / seconds
    memory_kib = max(sum(number(process, "status", "VmRSS") for process in processes(keeper)) for keeper in keepers)

    print("| a node with one validator | uses |\n|---|---|")
    print(f"| of one processor | {processor * 100:.2f} % |")
    print(f"| memory | {memory_kib / 1024:.0f} MiB |")
    print(f"| sent to the peers | {sent * 8 / 1000:.1f} kbit/s, {sent * 30 * DAY_S / 1e9:.1f} GB a month |")
    print(f"| written to the disk | {written * DAY_S / 1e6:.0f} MB a day |", flush=True)


def attestations_done(phalanx: str) -> int:
    """Those of the last epochs, as node 0 tells them."""
    command = [phalanx, "status", "--json", f"--monitoring-address=127.0.0.1:{FIRST_PORT + 10}"]
    status = json.loads(subprocess.run(command, capture_output=True, text=True, check=True).stdout)
    return sum(duty["kind"] == "attester" and duty["outcome"] == "done" for duty in status["duties"])


def main() -> None:
    if len(sys.argv) not in (3, 4):
        sys.exit(__doc__)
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
