"""Checks the heads that validators voted for: head_votes.py URL DUTIES FIRST-LAST FIRST_EPOCH-LAST_EPOCH

DUTIES is what `duty_check --record` wrote. The exit code is 0 only if each attestation of these validators names the chain's
head of its slot and is in the next block, without which a right head earns nothing.
"""

import json
import sys
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

# The members by slot and committee index.
Committees = dict[tuple[int, int], list[int]]
# A slot and a validator.
Vote = tuple[int, int]
NAMED = 16


def span(text: str) -> range:
    first, last = text.split("-")
    return range(int(first), int(last) + 1)


def read_committees(file: Path, epochs: range) -> Committees:
    """Later records replace earlier ones, since a reorg may change an epoch's duties."""
    records = {record["epoch"]: record["committees"] for record in map(json.loads, file.read_text().splitlines())}
    if unknown := [epoch for epoch in epochs if epoch not in records]:
        sys.exit(f"{file} lacks the duties of the epochs {unknown}")
    committees = (committee for epoch in epochs for committee in records[epoch])
    return {(int(each["slot"]), int(each["index"])): list(map(int, each["validators"])) for each in committees}


def get(url: str) -> Any:
    with urllib.request.urlopen(url, timeout=10) as answer:
        return json.load(answer)["data"]


def read_blocks(url: str, first_slot: int) -> Iterator[tuple[str, Any]]:
    """The chain's blocks with their roots, from its head back to the one that was the head in the first slot."""
    root = get(f"{url}/eth/v1/beacon/headers/head")["root"]
    while True:
        block = get(f"{url}/eth/v2/beacon/blocks/{root}")["message"]
        yield root, block
        if int(block["slot"]) <= first_slot:
            return
        root = block["parent_root"]


def set_bits(text: str) -> list[int]:
    bits = int.from_bytes(bytes.fromhex(text[2:]), "little")
    return [position for position in range(bits.bit_length()) if bits >> position & 1]


def voters(attestation: Any, committees: Committees) -> list[int]:
    slot = int(attestation["data"]["slot"])
    members = [member for index in set_bits(attestation["committee_bits"]) for member in committees[slot, index]]
    # The last bit marks the end of the list.
    return [members[position] for position in set_bits(attestation["aggregation_bits"])[:-1]]


def main() -> None:
    url, validators = sys.argv[1], span(sys.argv[3])
    committees = read_committees(Path(sys.argv[2]), span(sys.argv[4]))
    slots = {slot for slot, _ in committees}
    blocks = list(read_blocks(url, min(slots)))
    heads = {slot: next(root for root, block in blocks if int(block["slot"]) <= slot) for slot in slots}
    right: set[Vote] = set()
    timely: set[Vote] = set()
    for _, block in blocks:
        for attestation in block["body"]["attestations"]:
            slot = int(attestation["data"]["slot"])
            if attestation["data"]["beacon_block_root"] == heads.get(slot):
                votes = {(slot, voter) for voter in voters(attestation, committees)}
                right |= votes
                if int(block["slot"]) == slot + 1:
                    timely |= votes
    due = {(slot, member) for (slot, _), members in committees.items() for member in members if member in validators}
    rows = {"right heads": due - right, "right heads, in time": due - timely}
    for name, missing in rows.items():
        print(f"{name:26} {len(due):9} {len(due) - len(missing):9} {len(missing):9}")
    for name, missing in rows.items():
        if missing:
            print(f"missing {name}: {sorted(missing)[:NAMED]}")
    sys.exit(0 if due and due <= timely else 1)


main()
