"""Compares the chain of builder.sh with the nodes' reports: judge.py --help"""

import argparse
import csv
import sys
import urllib.error
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).parents[2] / "lib" / "real"))

from api import Beacon

SELF_BUILT = 2**64 - 1


@dataclass
class Block:
    slot: int
    proposer: int
    is_builders: bool
    bid_gwei: int
    has_payload: bool
    # How many members of the payload timeliness committee the next block records for and against the payload.
    votes_for: int
    votes_against: int


def optional(beacon: Beacon, path: str) -> Any:
    try:
        return beacon.ask(path)["message"]
    except urllib.error.HTTPError as error:
        if error.code == 404:
            return None
        raise


def bid_of(block: Any) -> Any:
    return block["body"]["signed_execution_payload_bid"]["message"]


def read_blocks(beacon: Beacon, slots: range) -> Iterator[Block]:
    """All blocks of these slots but the last, whose successor is unknown."""
    blocks = [block for slot in slots if (block := optional(beacon, f"v2/beacon/blocks/{slot}"))]
    for block, child in pairwise(blocks):
        bid, votes = bid_of(block), {True: 0, False: 0}
        for vote in child["body"]["payload_attestations"]:
            votes[vote["data"]["payload_present"]] += int(vote["aggregation_bits"], 16).bit_count()
        yield Block(
            slot=int(block["slot"]),
            proposer=int(block["proposer_index"]),
            is_builders=int(bid["builder_index"]) != SELF_BUILT,
            bid_gwei=int(bid["value"]),
            has_payload=bid_of(child)["parent_block_hash"] == bid["block_hash"],
            votes_for=votes[True],
            votes_against=votes[False],
        )


def withdrawn_gwei(beacon: Beacon, blocks: list[Block], address: str) -> int:
    """The chain pays a bid as a withdrawal from the builder's stake, in a later payload."""
    paths = [f"v1/beacon/execution_payload_envelopes/{block.slot}" for block in blocks if block.has_payload]
    withdrawals = [each for path in paths for each in beacon.ask(path)["message"]["payload"]["withdrawals"]]
    return sum(int(each["amount"]) for each in withdrawals if each["address"].lower() == address)


def chain_problems(blocks: list[Block], slots: range, arguments: argparse.Namespace) -> Iterator[str]:
    for slot in sorted(set(slots[:-1]) - {block.slot for block in blocks} - {arguments.late_block}):
        yield f"slot {slot} has no block"

    committee = max(block.votes_for for block in blocks)
    for block in blocks:
        if block.has_payload == (block.slot == arguments.withheld):
            yield f"slot {block.slot}: the payload is {'present' if block.has_payload else 'missing'}"
        right_votes = block.votes_for if block.has_payload else block.votes_against
        if right_votes < committee and arguments.late_block not in (block.slot, block.slot + 1):
            yield f"slot {block.slot}: {right_votes} of {committee} payload attestations are right"
        has_bid = arguments.bids_from <= block.slot <= arguments.withheld
        if has_bid and block.proposer >= arguments.first_validator and not block.is_builders:
            yield f"slot {block.slot}: the builder's bid has not won"


def report_problems(report: Path, won: list[Block]) -> Iterator[str]:
    with report.open() as file:
        rows = {int(row["slot"]): row for row in csv.DictReader(file) if row["builder"]}
    for slot in sorted(rows.keys() - {block.slot for block in won}):
        yield f"{report.name} has a bid in slot {slot}, but the chain does not"
    for block in won:
        # The nodes do not find out whether the chain pays for a payload that it never got.
        expected = ("paid", str(block.bid_gwei)) if block.has_payload else ("unknown", "")
        row = rows.get(block.slot)
        if not row or (row["outcome"], row["paid_gwei"]) != expected:
            yield f"{report.name}, slot {block.slot}: expected {expected}, found {row}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("beacon", help="the beacon node's URL")
    parser.add_argument("reports", type=Path, nargs="+", help="each node's `phalanx report --csv fees`")
    parser.add_argument("--fee-recipient", required=True)
    parser.add_argument(
        "--first-validator", type=int, required=True, help="the cluster has this one and all later ones"
    )
    parser.add_argument("--late-block", type=int, required=True, help="the slot whose block may be orphaned")
    parser.add_argument("--bids-from", type=int, required=True, help="the first slot in which a bid has to win")
    parser.add_argument("--withheld", type=int, required=True, help="the last such slot, whose payload is withheld")
    parser.add_argument("--last-slot", type=int, required=True)
    arguments = parser.parse_args()

    beacon = Beacon(arguments.beacon)
    slots = range(int(beacon.spec["GLOAS_FORK_EPOCH"]) * beacon.epoch_slots, arguments.last_slot + 1)
    blocks = list(read_blocks(beacon, slots))
    ours = [block for block in blocks if block.proposer >= arguments.first_validator]
    won = [block for block in ours if block.is_builders]
    owed, paid = sum(block.bid_gwei for block in won), withdrawn_gwei(beacon, blocks, arguments.fee_recipient)
    print(f"{len(ours)} blocks of the cluster since Gloas, {len(won)} with a bid: {owed} Gwei owed, {paid} Gwei paid")

    problems = list(chain_problems(blocks, slots, arguments))
    problems += [problem for report in arguments.reports for problem in report_problems(report, won)]
    if not won or paid != owed:
        problems.append("no bid has won, or the payments differ from the bids")
    sys.exit("\n".join(f"FAILED: {problem}" for problem in problems) or None)


main()
