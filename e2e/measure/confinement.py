"""Measures what the sandbox costs: confinement.py PHALANX [SLOTS].

Two confined and two unconfined nodes run in one cluster. Each node gets a session of its own, because a confined node's
network process gets a scheduling group of its own. PHALANX is a release build, and the machine has to be idle.
"""

import json
import os
import statistics
import subprocess
import sys
import time
import urllib.request
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

SLOT_MS = 2000
WARM_UP_SLOTS = 8
IN_OWN_SESSION = "--in-own-session"


def children(process: int) -> list[int]:
    found = []
    for thread in Path(f"/proc/{process}/task").glob("*"):
        with suppress(FileNotFoundError, ProcessLookupError):
            found += [int(child) for child in (thread / "children").read_text().split()]
    return found


def processor_seconds(process: int) -> float:
    """The processor time of a process and its children."""
    fields = Path(f"/proc/{process}/stat").read_text().rpartition(")")[2].split()
    own = (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
    return own + sum(map(processor_seconds, children(process)))


@dataclass
class Node:
    process: int
    monitoring: str
    is_confined: bool
    seconds: float = 0
    # By slot, the milliseconds from the node's decision to its signature. The time before the decision depends on the peers.
    latencies: dict[int, int] = field(default_factory=dict)

    @staticmethod
    def of(process: int) -> Node:
        words = Path(f"/proc/{process}/cmdline").read_text().replace("=", "\0").split("\0")
        return Node(process, words[words.index("--monitoring-address") + 1], "--confine" not in words)

    def note_attestations(self) -> None:
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://{self.monitoring}/status.json") as answer:
            duties = json.load(answer)["duties"]
        for duty in duties:
            slot = int(duty["slot"])
            if duty["kind"] == "attester" and slot > WARM_UP_SLOTS and "signed" in duty and "decided" in duty:
                self.latencies[slot] = duty["signed"] - duty["decided"]


def measure(phalanx: str, slots: int) -> list[Node]:
    command = [phalanx, "devnet", "--signer=own", "--validators=64", f"--slot-ms={SLOT_MS}"]
    command += [f"--slots={WARM_UP_SLOTS + slots + 4}"]
    run = f"{sys.executable} {__file__} {IN_OWN_SESSION} {phalanx} {{run}}"
    command += [f"--foreign=0,2={run}", f"--foreign=1,3={run} --confine=false"]
    nodes: list[Node] = []
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as devnet:
        assert devnet.stdout
        for line in devnet.stdout:
            words = line.split()
            if words[:1] != ["slot"] or not words[1].isdigit():
                continue
            measured = int(words[1]) - WARM_UP_SLOTS
            if measured == 0:
                nodes = [Node.of(process) for process in children(devnet.pid)]
            if measured in (0, slots):
                for node in nodes:
                    node.seconds = processor_seconds(node.process) - node.seconds
            if measured == slots or (0 < measured < slots and measured % 8 == 0):
                # The middle of a slot has no attestation that the request could delay.
                time.sleep(SLOT_MS / 2000)
                for node in nodes:
                    node.note_attestations()
    if devnet.returncode != 0:
        sys.exit(f"the devnet has ended with code {devnet.returncode}: {line}")
    return nodes


def run_in_own_session(command: list[str]) -> None:
    # The devnet makes each node the leader of a process group, and a leader cannot begin a session.
    os.setpgid(0, os.getpgid(os.getppid()))
    os.setsid()
    os.execvp(command[0], command)


def main() -> None:
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    if sys.argv[1] == IN_OWN_SESSION:
        run_in_own_session(sys.argv[2:])
    slots = int(sys.argv[2]) if len(sys.argv) > 2 else 64
    nodes = measure(sys.argv[1], slots)
    print("| node | median from decision to signature | processor time in a slot |\n|---|---|---|")
    for name, is_confined in [("confined", True), ("`--confine=false`", False)]:
        kind = [node for node in nodes if node.is_confined == is_confined]
        latency = statistics.median(ms for node in kind for ms in node.latencies.values())
        slot_ms = 1000 * statistics.mean(node.seconds for node in kind) / slots
        print(f"| {name} | {latency:g} ms | {slot_ms:.1f} ms |")


if __name__ == "__main__":
    main()
