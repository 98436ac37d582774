"""Counts the duties that switches to new key shares lose, with default keystores.

    switches.py PHALANX [SWITCHES [SLOT_MS [VALIDATORS]]]

Each switch has its own cluster of four nodes and its own rehearsal chain. A switch comes ten epochs after its ceremony. So the clusters
overlap, but most validators are active only around the switch. It ends with code 0 if no attestation, block or sync committee message is
lost. LOGS names a directory that keeps the logs.
"""

import json
import os
import shutil
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Any

NODES = 4
SLOTS_PER_EPOCH = 4
# With this distance, no cluster has its ceremony while another one switches.
EPOCHS_BETWEEN_CLUSTERS = 4
# How long the rehearsal's chain takes to activate a validator whose deposit comes in the first slot of an epoch.
ACTIVATION_EPOCHS = 7
# These validators are deposited at once, so that they are in the sync committee that begins with epoch 16.
EARLY_VALIDATORS = 16
SUGGESTION_EPOCH = 4
ADDRESS = "0x" + "12" * 20
REWARDED_DUTIES = ("attestation", "block", "sync_message")

if len(sys.argv) < 2:
    sys.exit(__doc__)
phalanx = sys.argv[1]
switches, slot_ms, validators = [*map(int, sys.argv[2:]), *(10, 12_000, 1_000)[len(sys.argv) - 2 :]]
epoch_s = SLOTS_PER_EPOCH * slot_ms / 1000


@dataclass
class Outcome:
    """What one switch has cost. The duties are those of the last old epoch and the first new one."""

    done: Counter[str]
    lost: Counter[str]
    slashable: int
    absences_s: list[float]


def free_addresses(count: int) -> list[str]:
    """Addresses below the ports that the system gives to outgoing connections."""
    found: list[str] = []
    for port in range(21_000, 30_000):
        with socket.socket() as probe:
            if probe.connect_ex(("127.0.0.1", port)) != 0:
                found.append(f"127.0.0.1:{port}")
        if len(found) == count:
            break
    return found


def run(*words: str | Path) -> str:
    done = subprocess.run([phalanx, *words], capture_output=True, text=True, check=False)
    if done.returncode != 0 and not done.stdout:
        sys.exit(f"phalanx {words[0]} has failed: {done.stderr}")
    return done.stdout


def start(stack: ExitStack, log: Path, *words: str | Path) -> None:
    output = stack.enter_context(log.open("w"))
    process = stack.enter_context(subprocess.Popen([phalanx, *words], stdout=output, stderr=output))
    stack.callback(process.kill)


def wait(what: str, epochs: int, holds: Callable[[], bool]) -> None:
    deadline = time.monotonic() + epochs * epoch_s
    while not holds():
        if time.monotonic() > deadline:
            sys.exit(f"in {epochs} epochs it has not happened that {what}")
        time.sleep(slot_ms / 4000)


def absence_s(log: Path) -> float:
    """The time from the node's last stop until its new key shares can sign."""
    lines = [json.loads(line) for line in log.read_text().splitlines() if line.startswith("{") and line.endswith("}")]
    times = {line["message"]: datetime.fromisoformat(line["timestamp"]).timestamp() for line in lines}
    ready = max(times["Node started"], times["Key shares loaded"])
    return ready - times["Node stopped"]


class Cluster:
    """Four nodes and their chain."""

    def __init__(self, place: Path, addresses: list[str]) -> None:
        self.place = place
        self.chain, *self.addresses = addresses
        self.nodes = [place / f"node{node}" for node in range(NODES)]
        terms = ["--network=rehearsal", f"--num-validators={validators}", f"--cluster-dir={place}"]
        run("create", "cluster", *terms, f"--withdrawal-addresses={ADDRESS}", f"--fee-recipient-addresses={ADDRESS}")

    def start(self, stack: ExitStack) -> None:
        pace = [f"--slot-ms={slot_ms}", f"--slots-per-epoch={SLOTS_PER_EPOCH}"]
        start(stack, self.place / "chain.log", "rehearsal", "chain", f"--address={self.chain}", *pace)
        wait("the chain runs", 1, lambda: "http://" in (self.place / "chain.log").read_text())
        self.deposit(slice(EARLY_VALIDATORS))
        for node, directory in enumerate(self.nodes):
            peers = ",".join(f"{peer}={self.addresses[peer]}" for peer in range(NODES) if peer != node)
            flags = [f"--p2p-tcp-address={self.addresses[node]}", f"--p2p-peers={peers}", "--log-format=json"]
            flags += [
                f"--monitoring-address={self.addresses[NODES + node]}",
                f"--beacon-node-endpoints=http://{self.chain}",
            ]
            flags += [
                f"--data-dir={directory}",
                f"--validator-keys-dir={directory}/validator_keys",
                "--no-validator-api",
            ]
            start(stack, directory.with_suffix(".log"), "run", *flags, "--p2p-port-mapping=false")
        wait(
            "all nodes run",
            2,
            lambda: all("Node started" in node.with_suffix(".log").read_text() for node in self.nodes),
        )

    def make_new_shares(self) -> int:
        """Returns the last epoch of the old key shares."""

        def suggestions(node: Path) -> Any:
            return json.loads(run("changes", "--json", "--data-dir", node))

        author, *others = self.nodes
        run("suggest", "new-shares", "--yes", "--data-dir", author)
        wait("all nodes have the suggestion", 2, lambda: all(map(suggestions, others)))
        for node in others:
            run("approve", suggestions(node)[0]["id"], "--yes", "--data-dir", node)
        history = author / ".phalanx.next/node/signing-history.json"
        wait("the ceremony ends", 16, history.exists)
        return int(json.loads(history.read_text())["data"][0]["signed_attestations"][0]["target_epoch"])

    def deposit(self, part: slice) -> None:
        deposits = json.loads((self.nodes[0] / "deposit-data.json").read_text())[part]
        if deposits:
            file = self.place / "deposits.json"
            file.write_text(json.dumps(deposits))
            run("rehearsal", "deposit", file, "--address", self.chain)

    def verdict(self) -> Any:
        return json.loads(run("rehearsal", "verdict", "--json", "--address", self.chain))

    def wait_for_epoch(self, epoch: int) -> None:
        wait(f"epoch {epoch} begins", 16, lambda: self.verdict()["epoch"] >= epoch)

    def switch(self) -> Outcome:
        with ExitStack() as stack:
            self.start(stack)
            self.wait_for_epoch(SUGGESTION_EPOCH)
            last = self.make_new_shares()
            self.wait_for_epoch(last - 1 - ACTIVATION_EPOCHS)
            self.deposit(slice(EARLY_VALIDATORS, None))
            self.wait_for_epoch(last)
            if self.verdict()["stages"].get("active") != validators:
                sys.exit("the validators are not active before the switch")
            wait(
                "the first new epoch is counted",
                4,
                lambda: self.verdict()["counted_until_slot"] >= (last + 2) * SLOTS_PER_EPOCH,
            )
            verdict = self.verdict()
        outcome = Outcome(
            Counter(), Counter(), verdict["slashable"], [absence_s(node.with_suffix(".log")) for node in self.nodes]
        )
        for epoch in verdict["epochs"]:
            if epoch["epoch"] in (last, last + 1):
                outcome.done.update({kind: tally["done"] for kind, tally in epoch["duties"].items()})
                outcome.lost.update({kind: tally["missed"] for kind, tally in epoch["duties"].items()})
        print(
            f"{self.place.name}: away for {max(outcome.absences_s):.2f} s, lost {dict(+outcome.lost)}", file=sys.stderr
        )
        return outcome


def measure(home: Path) -> list[Outcome]:
    each = 1 + 2 * NODES
    addresses = free_addresses(each * switches)
    clusters = [Cluster(home / f"cluster{number}", addresses[each * number :]) for number in range(switches)]

    def switch_in_turn(number: int) -> Outcome:
        time.sleep(number * EPOCHS_BETWEEN_CLUSTERS * epoch_s)
        return clusters[number].switch()

    with ThreadPoolExecutor(switches) as threads:
        return list(threads.map(switch_in_turn, range(switches)))


def keep_logs(home: Path, target: Path) -> None:
    target.mkdir(exist_ok=True)
    for log in home.glob("*/*.log"):
        shutil.copy(log, target / f"{log.parent.name}-{log.name}")


def main() -> None:
    with tempfile.TemporaryDirectory() as home:
        try:
            outcomes = measure(Path(home))
        finally:
            if "LOGS" in os.environ:
                keep_logs(Path(home), Path(os.environ["LOGS"]))
    done: Counter[str] = sum((outcome.done for outcome in outcomes), Counter())
    lost: Counter[str] = sum((outcome.lost for outcome in outcomes), Counter())
    absences = [absence for outcome in outcomes for absence in outcome.absences_s]
    slashable = sum(outcome.slashable for outcome in outcomes)
    print(f"{switches} switches with {validators} validators each and slots of {slot_ms} ms")
    print(f"{slashable} slashable messages")
    print(f"a node was away for {statistics.median(absences):.2f} s in the median, and {max(absences):.2f} s at most")
    for kind in sorted(done | lost):
        print(f"{kind}: {done[kind]} done, {lost[kind]} lost")
    is_clean = slashable == 0 and all(done[kind] > 0 and lost[kind] == 0 for kind in REWARDED_DUTIES)
    sys.exit(0 if is_clean else 1)


if __name__ == "__main__":
    main()
