"""What the chain has seen, by a beacon node's own account.

judge.py URL FILE record                     appends a line to the file for each epoch, two epochs after it
judge.py URL FILE verdict OWNER [--json]     the duties of the owner's validators, as `phalanx rehearsal verdict` has them
"""

import json
import sys
import time
import urllib.error
from collections import Counter
from collections.abc import Iterator
from http import HTTPStatus
from pathlib import Path
from typing import Any

from api import Beacon


def account_of_payload(beacon: Beacon, root: str, body: Any) -> dict[str, Any]:
    """From Gloas on, a payload is published after its block, and may be missing."""
    if "execution_payload" in body:
        payload, commitments, account = body["execution_payload"], body["blob_kzg_commitments"], {}
    else:
        try:
            payload = beacon.ask(f"v1/beacon/execution_payload_envelopes/{root}")["message"]["payload"]
        except urllib.error.HTTPError as error:
            if error.code != HTTPStatus.NOT_FOUND:
                raise
            return {"has_payload": False}
        commitments = body["signed_execution_payload_bid"]["message"]["blob_kzg_commitments"]
        account = {"has_payload": True}
    return account | {
        "fee_recipient": payload["fee_recipient"].lower(),
        "blobs": len(commitments),
        "withdrawals": [[int(each["validator_index"]), int(each["amount"])] for each in payload["withdrawals"]],
    }


def account_of_slot(beacon: Beacon, slot: int, proposer: int, root: str | None) -> dict[str, Any]:
    if root is None:
        return {"slot": slot, "proposer": proposer, "reward": None}
    block = beacon.ask(f"v2/beacon/blocks/{root}")["message"]
    body = block["body"]
    seats = beacon.ask(f"v1/beacon/states/{slot}/sync_committees")["validators"]
    bits = int.from_bytes(bytes.fromhex(body["sync_aggregate"]["sync_committee_bits"][2:]), "little")
    sync_rewards = beacon.ask(f"v1/beacon/rewards/sync_committee/{root}", [])
    return {
        "slot": slot,
        "proposer": int(block["proposer_index"]),
        "reward": int(beacon.ask(f"v1/beacon/rewards/blocks/{root}")["total"]),
        **account_of_payload(beacon, root, body),
        # The seats of the previous slot's payload committee that this block has a vote of.
        "payload_votes": sum(
            int(each["aggregation_bits"], 16).bit_count() for each in body.get("payload_attestations", [])
        ),
        "slashings": len(body["proposer_slashings"]) + len(body["attester_slashings"]),
        "seats": [[int(validator), bool(bits >> seat & 1)] for seat, validator in enumerate(seats)],
        "sync_rewards": [[int(each["validator_index"]), int(each["reward"])] for each in sync_rewards],
    }


def account_of_epoch(beacon: Beacon, epoch: int) -> dict[str, Any]:
    active = [
        each["index"]
        for each in beacon.ask("v1/beacon/states/head/validators")
        if int(each["validator"]["activation_epoch"]) <= epoch < int(each["validator"]["exit_epoch"])
    ]
    votes = beacon.ask(f"v1/beacon/rewards/attestations/{epoch}", active)["total_rewards"]
    proposers = sorted(
        (int(d["slot"]), int(d["validator_index"])) for d in beacon.ask(f"v1/validator/duties/proposer/{epoch}")
    )
    roots = beacon.roots_since(epoch * beacon.epoch_slots)
    return {
        "epoch": epoch,
        "votes": [{name: int(value) for name, value in vote.items() if value != ""} for vote in votes],
        "slots": [account_of_slot(beacon, slot, proposer, roots.get(slot)) for slot, proposer in proposers],
    }


def epochs_in(file: Path) -> list[Any]:
    lines = file.read_text().splitlines(keepends=True) if file.exists() else []
    return [json.loads(line) for line in lines if line.endswith("\n")]


def record(beacon: Beacon, file: Path) -> None:
    epoch = len(epochs_in(file)) + 1
    while True:
        # The beacon node has least to do after the attestations of a slot.
        due = beacon.start_of((epoch + 2) * beacon.epoch_slots) + 0.45 * beacon.slot_seconds
        time.sleep(max(0, due - time.time()))
        try:
            line = json.dumps(account_of_epoch(beacon, epoch))
        except OSError as error:
            print(f"no account of epoch {epoch} yet: {error}", flush=True)
            time.sleep(beacon.slot_seconds)
            continue
        with file.open("a") as out:
            out.write(f"{line}\n")
        epoch += 1


def validators_of(beacon: Beacon, owner: str) -> dict[int, Any]:
    everybody = beacon.ask("v1/beacon/states/head/validators")
    return {
        int(v["index"]): v for v in everybody if v["validator"]["withdrawal_credentials"].endswith(owner[2:].lower())
    }


def duties(epoch: Any, validators: set[int]) -> Iterator[tuple[str, int, int, bool]]:
    """Each duty's kind, its epoch or slot, its validator, and whether the chain has it."""
    for vote in epoch["votes"]:
        if vote["validator_index"] in validators:
            yield (
                "attestation of epoch",
                epoch["epoch"],
                vote["validator_index"],
                min(vote["source"], vote["target"]) >= 0,
            )
    for slot in epoch["slots"]:
        if slot["proposer"] in validators:
            yield "block of slot", slot["slot"], slot["proposer"], slot["reward"] is not None
            if "has_payload" in slot:
                yield "payload of slot", slot["slot"], slot["proposer"], slot["has_payload"]
        for validator, has_signed in slot.get("seats", []):
            if validator in validators:
                yield "sync message of slot", slot["slot"] - 1, validator, has_signed


def verdict(beacon: Beacon, epochs: list[Any], owner: str) -> dict[str, Any]:
    ours = validators_of(beacon, owner)
    slots = [slot for epoch in epochs for slot in epoch["slots"]]
    blocks = [slot for slot in slots if slot["proposer"] in ours and "fee_recipient" in slot]
    all_duties = [duty for epoch in epochs for duty in duties(epoch, set(ours))]
    missed = Counter(f"{kind} {when}" for kind, when, _, is_done in all_duties if not is_done)
    fee_recipients: list[dict[str, Any]] = []
    for block in blocks:
        if not fee_recipients or fee_recipients[-1]["address"] != block["fee_recipient"]:
            fee_recipients.append({"address": block["fee_recipient"], "first_slot": block["slot"]})
        fee_recipients[-1]["last_slot"] = block["slot"]
    withdrawn: Counter[int] = Counter()
    for validator, amount in (each for slot in slots for each in slot.get("withdrawals", [])):
        withdrawn[validator] += amount
    return {
        "counted_until_slot": slots[-1]["slot"] if slots else 0,
        "validators": Counter(each["status"] for each in ours.values()),
        "duties": {"done": len(all_duties) - missed.total(), "missed": missed.total()},
        "missed": missed,
        "slashings": sum(slot.get("slashings", 0) for slot in slots),
        "blocks_by_payload_votes": Counter(slot["payload_votes"] for slot in slots if "has_payload" in slot),
        "fee_recipients": fee_recipients,
        "blobs": {block["slot"]: block["blobs"] for block in blocks if block["blobs"]},
        "exits": [
            {"index": index, "withdrawn_gwei": withdrawn[index], "withdrawal_address": owner}
            for index, each in ours.items()
            if each["status"] == "withdrawal_done"
        ],
    }


def main() -> None:
    match sys.argv[1:]:
        case [url, file, "record"]:
            record(Beacon(url), Path(file))
        case [url, file, "verdict", owner, *flags]:
            seen = verdict(Beacon(url), epochs_in(Path(file)), owner)
            print(
                json.dumps(seen) if flags else "\n".join(f"{name}: {json.dumps(each)}" for name, each in seen.items())
            )
            sys.exit(bool(seen["missed"] or seen["slashings"]))
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main()
