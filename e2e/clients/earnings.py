"""Compares a running node's report with the balances on its beacon node: earnings.py PHALANX NODE_DIR BEACON_URL EPOCHS.

It ends with code 0 once EPOCHS epochs have agreed for every validator, and with code 1 at the first difference. See README.md.
"""

import json
import subprocess
import sys
import time
import urllib.error
import urllib.request
from collections import Counter
from pathlib import Path
from typing import Any

# Lodestar rounds each of the three parts of an attestation's reward, where the chain rounds down.
ROUNDING_GWEI = 3

phalanx, node_dir, beacon, wanted = sys.argv[1:]
lock = json.loads((Path(node_dir) / "cluster-lock.json").read_text())
keys = [validator["distributed_public_key"] for validator in lock["distributed_validators"]]


def ask(path: str, body: Any = None) -> Any:
    """The data of an answer, or None if there is no such thing."""
    data = None if body is None else json.dumps(body).encode()
    headers = {"Content-Type": "application/json", "Accept": "application/json"}
    try:
        with urllib.request.urlopen(
            urllib.request.Request(f"{beacon}/eth/{path}", data, headers), timeout=300
        ) as answer:
            return json.load(answer)["data"]
    except urllib.error.HTTPError as error:
        if error.code == 404:
            return None
        raise


slots_per_epoch = int(ask("v1/config/spec")["SLOTS_PER_EPOCH"])
index_of = {it["validator"]["pubkey"]: it["index"] for it in ask("v1/beacon/states/head/validators", {"ids": keys})}
ours = list(index_of.values())
withdrawn: Counter[str] = Counter()
deposited: Counter[str] = Counter()


def stake_before(block: Any) -> Counter[str]:
    """The balances at the start of the block's epoch, without the withdrawals and deposits since this script began."""
    slot = block["slot"]
    stake = Counter(
        {it["index"]: int(it["balance"]) for it in ask(f"v1/beacon/states/{slot}/validators", {"ids": ours})}
    )
    for deposit in ask(f"v1/beacon/states/{slot}/pending_deposits"):
        stake[index_of.get(deposit["pubkey"], "")] += int(deposit["amount"])
    stake.update(withdrawn)
    stake.subtract(deposited)
    # No state lies between the end of an epoch and the next block, so what that block has paid is taken out.
    stake[block["proposer_index"]] -= int(ask(f"v1/beacon/rewards/blocks/{slot}")["total"])
    for paid in ask(f"v1/beacon/rewards/sync_committee/{slot}", []):
        stake[paid["validator_index"]] -= int(paid["reward"])
    return stake


def execution_of(block: Any) -> tuple[Any, Any]:
    """The block's payload, and the requests that the block carries out."""
    body = block["body"]
    if "execution_payload" in body:
        return body["execution_payload"], body["execution_requests"]
    envelope = ask(f"v1/beacon/execution_payload_envelopes/{block['slot']}")
    if envelope is None:
        sys.exit(f"the payload of slot {block['slot']} is missing, so its withdrawals are unknown")
    return envelope["message"]["payload"], body["parent_execution_requests"]


def follow(slot: int, stakes: dict[int, Counter[str]]) -> None:
    signed = ask(f"v2/beacon/blocks/{slot}")
    if signed is None:
        return
    block = signed["message"]
    payload, requests = execution_of(block)
    for withdrawal in payload["withdrawals"]:
        withdrawn[withdrawal["validator_index"]] += int(withdrawal["amount"])
    for deposit in requests["deposits"]:
        deposited[index_of.get(deposit["pubkey"], "")] += int(deposit["amount"])
    if slot // slots_per_epoch not in stakes:
        stakes[slot // slots_per_epoch] = stake_before(block)


def agreeing_epochs(before: Any, after: Any, stakes: dict[int, Counter[str]]) -> int:
    """Compares what was added between two reports. Gaps cannot be compared."""
    first, end = before["last_epoch"] + 1, after["last_epoch"] + 1
    has_gap = any(gap["epoch"] < end and gap["epoch"] + gap["epochs"] > first for gap in after["gaps"])
    added = after["total"]["known_epochs"] - before["total"]["known_epochs"]
    if has_gap or added != end - first or first not in stakes or end not in stakes:
        print(f"epochs {first} to {end - 1}: not compared", flush=True)
        return 0
    earned = Counter({str(it["index"]): it["earned_gwei"] for it in after["validators"]})
    earned.subtract({str(it["index"]): it["earned_gwei"] for it in before["validators"]})
    change = {index: stakes[end][index] - stakes[first][index] for index in ours}
    largest = max(abs(earned[index] - change[index]) for index in ours)
    print(
        f"epochs {first} to {end - 1}: the report has {earned.total()} Gwei, the balances {sum(change.values())}; the largest "
        f"difference of a validator is {largest}; withdrawn so far: {sum(withdrawn[index] for index in ours)}",
        flush=True,
    )
    if largest > ROUNDING_GWEI * added:
        sys.exit(f"they differ: {dict(earned)} against {change}")
    return added


def head() -> int:
    return int(ask("v1/beacon/headers/head")["header"]["message"]["slot"])


def main() -> None:
    stakes: dict[int, Counter[str]] = {}
    slot = (head() // slots_per_epoch + 1) * slots_per_epoch
    last_slot, agreed, before = slot + (2 * int(wanted) + 4) * slots_per_epoch, 0, None
    while agreed < int(wanted):
        if slot > last_slot:
            sys.exit(f"only {agreed} epochs could be compared")
        # A block is read when another follows it, and an epoch's report at the end of the next epoch.
        while head() <= slot:
            time.sleep(1)
        follow(slot, stakes)
        slot += 1
        if slot % slots_per_epoch != slots_per_epoch - 1:
            continue
        after = json.loads(subprocess.check_output([phalanx, "report", "--json", "--data-dir", node_dir]))
        if before is not None and before["last_epoch"] not in (None, after["last_epoch"]):
            agreed += agreeing_epochs(before, after, stakes)
        before = after
    print(f"earnings equal the change of balances in {agreed} epochs, for {len(ours)} validators")


main()
