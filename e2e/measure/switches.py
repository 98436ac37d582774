"""Counts the attestations that switches to new key shares lose: switches.py PHALANX [SWITCHES [SLOT_MS [VALIDATORS]]].

Each switch has a cluster of four nodes of its own on one rehearsal chain, and two clusters switch at each epoch's boundary. It ends with
code 0 if no attestation is lost. See README.md.
"""

import json
import socket
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable
from contextlib import ExitStack
from datetime import datetime
from pathlib import Path
from typing import Any

NODES = 4
SLOTS_PER_EPOCH = 4
CLUSTERS_AN_EPOCH = 2
ADDRESS = "0x" + "12" * 20

phalanx = sys.argv[1]
switches, slot_ms, validators = [*map(int, sys.argv[2:]), *(20, 12_000, 8)[len(sys.argv) - 2 :]]
epoch_s = SLOTS_PER_EPOCH * slot_ms / 1000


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
        time.sleep(1)


def start_cluster(stack: ExitStack, place: Path, addresses: list[str]) -> None:
    terms = ["--network=rehearsal", f"--num-validators={validators}", f"--cluster-dir={place}"]
    run("create", "cluster", *terms, f"--withdrawal-addresses={ADDRESS}", f"--fee-recipient-addresses={ADDRESS}")
    run("rehearsal", "deposit", place / "node0/deposit-data.json", "--address", chain)
    for node in range(NODES):
        directory = place / f"node{node}"
        peers = ",".join(f"{peer}={addresses[peer]}" for peer in range(NODES) if peer != node)
        flags = [f"--p2p-tcp-address={addresses[node]}", f"--p2p-peers={peers}", "--log-format=json"]
        flags += [f"--monitoring-address={addresses[NODES + node]}", f"--beacon-node-endpoints=http://{chain}"]
        flags += [f"--data-dir={directory}", f"--validator-keys-dir={directory}/validator_keys", "--no-validator-api"]
        start(stack, directory.with_suffix(".log"), "run", *flags)


def agree_on_new_shares(place: Path) -> None:
    def suggestions(node: int) -> Any:
        return json.loads(run("changes", "--json", "--data-dir", place / f"node{node}"))

    run("suggest", "new-shares", "--yes", "--data-dir", place / "node0")
    wait("all nodes have the suggestion", 2, lambda: all(suggestions(node) for node in range(NODES)))
    for node in range(1, NODES):
        run("approve", suggestions(node)[0]["id"], "--yes", "--data-dir", place / f"node{node}")


def verdict() -> Any:
    """The chain's verdict. Its tallies of the latest epochs are kept."""
    told = json.loads(run("rehearsal", "verdict", "--json", "--address", chain))
    tallies.update({epoch["epoch"]: epoch["duties"] for epoch in told["epochs"]})
    return told


def wait_for_epoch(epoch: int) -> None:
    wait(f"epoch {epoch} begins", 20, lambda: verdict()["epoch"] >= epoch)


def absence_s(log: Path) -> float | None:
    """The time from the end of a node's first run until it runs again."""
    lines = [json.loads(line) for line in log.read_text().splitlines() if line.startswith("{") and line.endswith("}")]
    times = {line["message"]: datetime.fromisoformat(line["timestamp"]).timestamp() for line in lines}
    away = times.get("the node is running", 0) - times.get("the node has stopped", float("inf"))
    return away if away > 0 else None


tallies: dict[int, Any] = {}
chain, *ports = free_addresses(1 + 2 * NODES * switches)
with ExitStack() as everything:
    home = Path(everything.enter_context(tempfile.TemporaryDirectory()))
    pace = [f"--slot-ms={slot_ms}", f"--slots-per-epoch={SLOTS_PER_EPOCH}"]
    start(everything, home / "chain.log", "rehearsal", "chain", f"--address={chain}", *pace)
    wait("the chain runs", 1, lambda: "http://" in (home / "chain.log").read_text())
    places = [home / f"cluster{number}" for number in range(switches)]
    for number, cluster in enumerate(places):
        start_cluster(everything, cluster, ports[2 * NODES * number :])
    wait("all validators are active", 12, lambda: verdict()["stages"].get("active") == switches * validators)
    first = verdict()["epoch"]
    for number, cluster in enumerate(places):
        wait_for_epoch(first + number // CLUSTERS_AN_EPOCH)
        agree_on_new_shares(cluster)
    logs = sorted(home.glob("cluster*/node*.log"))
    wait("all nodes have switched", 16, lambda: bool(verdict()) and all(map(absence_s, logs)))
    wait_for_epoch(verdict()["epoch"] + 2)

    # The first epochs belong to the start of the nodes.
    counted = [duties for epoch, duties in tallies.items() if epoch >= first + 3]
    sums: Counter[tuple[str, str]] = Counter()
    for duties in counted:
        sums.update({(kind, key): count for kind, tally in duties.items() for key, count in tally.items()})
    absences = sorted(absence_s(log) or 0 for log in logs)
    print(f"{switches} switches with {validators} validators each and slots of {slot_ms} ms, in {len(counted)} epochs")
    print(f"a node was away for {absences[len(absences) // 2]:.2f} s in the median, and {absences[-1]:.2f} s at most")
    for kind in sorted({kind for kind, _ in sums}):
        print(f"{kind}: {sums[kind, 'done']} done, {sums[kind, 'missed']} lost")
    is_clean = sums["attestation", "done"] > 0 and sums["attestation", "missed"] == verdict()["slashable"] == 0
sys.exit(0 if is_clean else 1)
