"""Compares a cluster's rewards with those of the solo validators, and lists its misses beside what its nodes said of them.

    rewards.py URL EPOCHS_FILE OWNER SOLO_VALIDATORS FIRST-LAST FAULTS_FILE LOG…

The figure is what a validator earns if it gets its fair share of duties. A block counts with the mean reward of all blocks, since
what it can include is luck; the column "in a block" shows the true rewards. The exit code is 1 below a goal.
"""

import re
import sys
from collections import Counter
from pathlib import Path
from typing import Any

from api import Beacon
from judge import duties, epochs_in, validators_of

GOALS = {"healthy": 99.9, "one part down": 99.9, "two parts down": 99.5}


def tally(epochs: list[Any], validators: set[int]) -> Counter[str]:
    sums: Counter[str] = Counter()
    for epoch in epochs:
        for vote in (vote for vote in epoch["votes"] if vote["validator_index"] in validators):
            gwei = sum(vote.get(part, 0) for part in ("source", "target", "head", "inactivity"))
            sums.update(votes=1, votes_gwei=gwei, right_heads=vote["head"] > 0)
        for slot in epoch["slots"]:
            if slot["proposer"] in validators:
                sums.update(proposals=1, blocks=slot["reward"] is not None, blocks_gwei=slot["reward"] or 0)
            seats = [has_signed for validator, has_signed in slot.get("seats", []) if validator in validators]
            gwei = sum(reward for validator, reward in slot.get("sync_rewards", []) if validator in validators)
            sums.update(seats=len(seats), signed=sum(seats), seats_gwei=gwei)
    return sums


def earnings(group: Counter[str], both: Counter[str]) -> float:
    """What both groups together would have earned with this group's reward for each duty."""
    total = both["blocks_gwei"] * (group["blocks"] / group["proposals"] if group["proposals"] else 1)
    for kind in ("votes", "seats"):
        total += group[f"{kind}_gwei"] / group[kind] * both[kind] if group[kind] else both[f"{kind}_gwei"]
    return total


def print_row(name: str, epochs: list[Any], ours: set[int], solo: set[int]) -> float:
    cluster, others, both = tally(epochs, ours), tally(epochs, solo), tally(epochs, ours | solo)
    percent = 100 * earnings(cluster, both) / earnings(others, both)
    parts = [("right_heads", "votes"), ("signed", "seats"), ("blocks", "proposals")]
    counts = [f"{group[done]}/{group[due]}" for done, due in parts for group in (cluster, others)]
    means = [group["blocks_gwei"] / group["blocks"] for group in (cluster, others) if group["blocks"]]
    in_a_block = f"{100 * means[0] / means[1]:.1f} %" if len(means) == 2 else ""
    print(f"{name:18}{len(epochs):6}{percent:9.2f} %", *(f"{each:>12}" for each in [*counts, in_a_block]), sep="")
    return percent


def main() -> None:
    url, epochs_file, owner, solo_count, span, faults_file, *logs = sys.argv[1:]
    beacon = Beacon(url)
    first, last = map(int, span.split("-"))
    epochs = [epoch for epoch in epochs_in(Path(epochs_file)) if first <= epoch["epoch"] <= last]
    ours, solo = set(validators_of(beacon, owner)), set(range(int(solo_count)))

    # A fault in the first slot of an epoch can cost the last attestations of the epoch before.
    # Each part that is down has three words: the action, the kind of part and its number.
    fault_of: dict[int, list[str]] = {}
    for began, ended, *words in map(str.split, Path(faults_file).read_text().splitlines()):
        for slot in range(beacon.slot_at(int(began)) - 1, beacon.slot_at(int(ended)) + 1):
            fault_of[slot // beacon.epoch_slots] = words
    # Another run on this chain can overload the machine with blobs, or leave a slot empty. That hurts both groups by chance.
    troubles = [*map(int, Path(epochs_file).with_name("blob-slots").read_text().split())]
    empty = [slot for epoch in epochs for slot in epoch["slots"] if slot["reward"] is None]
    troubles += [slot["slot"] for slot in empty if slot["proposer"] not in ours | solo]
    disturbed = {(slot + after) // beacon.epoch_slots for slot in troubles for after in (-1, 0, 1, 2)}
    # No such trouble excuses a block that the cluster has lost.
    disturbed -= {slot["slot"] // beacon.epoch_slots for slot in empty if slot["proposer"] in ours}
    plain = [epoch for epoch in epochs if epoch["epoch"] not in disturbed]
    phases = {"healthy": [epoch for epoch in plain if epoch["epoch"] not in fault_of]}
    down = [epoch for epoch in plain if epoch["epoch"] in fault_of]
    phases["one part down"] = [epoch for epoch in down if len(fault_of[epoch["epoch"]]) == 3]
    phases["two parts down"] = [epoch for epoch in down if len(fault_of[epoch["epoch"]]) > 3]
    for word in ("node", "beacon", "execution", "kill", "freeze", "cut"):
        phases[f"  {word}"] = [epoch for epoch in down if word in fault_of[epoch["epoch"]]]
    phases["disturbed by a run"] = [epoch for epoch in epochs if epoch["epoch"] in disturbed]

    names = ["right heads", "solo", "sync bits", "solo", "blocks", "solo", "in a block"]
    print(f"{'':18}{'epochs':6}{'rewards':>11}", *(f"{name:>12}" for name in names), sep="")
    figures = {name: print_row(name, part, ours, solo) for name, part in phases.items() if part}

    stalls: Counter[int] = Counter()
    for began, late, syncing in map(str.split, Path(epochs_file).with_name("stalls").read_text().splitlines()):
        stalls[beacon.slot_at(float(began))] += round(1000 * (float(late) + float(syncing)))
    stalled = {slot: ms for slot, ms in stalls.items() if first <= slot // beacon.epoch_slots <= last}
    print(f"this machine stood still, in milliseconds by slot: {stalled or 'never'}")

    # The warning of an orphaned block names neither a duty nor a reason.
    orphaned = r"Published block was orphaned.* slot=(\d+)"
    logged = [re.sub(orphaned, r" \1/proposer reason=orphaned", Path(log).read_text()) for log in logs]
    said = [line for log in logged for line in log.splitlines() if "reason=" in line]
    for epoch in epochs:
        missed = Counter((kind, when) for kind, when, _, is_done in duties(epoch, ours) if not is_done)
        for (kind, when), count in missed.items():
            slots = [slot["slot"] for slot in epoch["slots"]] if "epoch" in kind else [when]
            duty = {
                "attestation": "attester",
                "block": "proposer",
                "payload": "execution_payload_envelope",
                "sync": "sync_message",
            }[kind.split()[0]]
            lines = [line for line in said if any(re.search(rf"\b{slot}/{duty}\b", line) for slot in slots)]
            reasons = Counter(reason for line in lines for reason in re.findall(r'reason="?(\w+)', line))
            fault = " ".join(fault_of.get(epoch["epoch"], ["disturbed" if epoch["epoch"] in disturbed else "healthy"]))
            print(f"missed: {count} x {kind} {when} ({fault}); the nodes said: {dict(reasons) or 'nothing'}")
    sys.exit(any(figures.get(name, goal) < goal for name, goal in GOALS.items()))


main()
