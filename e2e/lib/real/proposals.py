"""Judges the proposals of relay.sh.

proposals.py BEACON_NODE record                                prints each block's slot, and how far into it the block has come
proposals.py BEACON_NODE judge RELAY COURSE RECORD REPORT…     compares the chain with the relay and with each `phalanx report --json`
"""

import json
import statistics
import sys
import time
from pathlib import Path
from typing import Any

from api import Beacon, request
from course import BID_WEI, read_course

# In the other parts either kind of block is right.
FROM_BUILDER = {"prompt": True, "unpaid": True, "late": False, "missing": False}


def record() -> None:
    for event in beacon.events("block"):
        print(event["slot"], f"{time.time() - beacon.start_of(int(event['slot'])):.3f}", flush=True)


def is_delivered(relay: str, slot: int, root: str) -> bool:
    block_hash = beacon.ask(f"v2/beacon/blocks/{root}")["message"]["body"]["execution_payload"]["block_hash"]
    traces = request(f"{relay}/relay/v1/data/bidtraces/proposer_payload_delivered?slot={slot}")
    return any(trace["block_hash"] == block_hash for trace in traces)


def is_told_right(fee: Any, part: str, is_builders: bool) -> bool:
    if fee is None:
        return False
    if part == "unpaid":
        # Only a balance shows that no contract has passed the payment on.
        is_shown = fee["evidence"] == "balance"
        return bool(
            fee["outcome"] == ("diverted" if is_shown else "unknown") and (fee["leader"] is not None) == is_shown
        )
    # A builder's payment counts only on evidence, which a node without an execution node lacks.
    if is_builders and fee["outcome"] == "unknown":
        return bool(fee["reason"] == "no_execution_node")
    if fee["leader"] is None:
        return False
    # Nobody sends transactions here, so a leader without the relay has an empty block, and a node with a bid reports that.
    outcomes = ["paid", "missing"] if part in ("some", "slow") and not is_builders else ["paid"]
    return bool(fee["outcome"] in outcomes and fee["paid_gwei"] == is_builders * BID_WEI // 10**9)


def judge(relay: str, course: dict[str, range], arrivals: dict[int, float], reports: list[dict[int, Any]]) -> bool:
    roots = beacon.roots_since(min(slots[0] for slots in course.values()))
    print(f"{'part':8} proposals  on chain  from the relay  fee told right  arrived after: median, most")
    is_clean = True
    for part, slots in course.items():
        blocks = {slot: is_delivered(relay, slot, roots[slot]) for slot in slots if slot in roots}
        told = sum(all(is_told_right(fees.get(slot), part, blocks[slot]) for fees in reports) for slot in blocks)
        times = [arrivals[slot] for slot in blocks] or [float("nan")]
        counts = f"{len(slots):9} {len(blocks):9} {sum(blocks.values()):15} {told:15}"
        print(f"{part:8} {counts}  {statistics.median(times):19.2f} s, {max(times):.2f} s")
        is_clean &= told == len(slots) and all(FROM_BUILDER.get(part, kind) == kind for kind in blocks.values())
    return is_clean


beacon = Beacon(sys.argv[1])
match sys.argv[2:]:
    case ["record"]:
        record()
    case ["judge", relay_url, course_file, record_file, *report_files]:
        seen = {int(slot): float(after) for slot, after in map(str.split, Path(record_file).read_text().splitlines())}
        checked = [{fee["slot"]: fee for fee in json.loads(Path(file).read_text())["fees"]} for file in report_files]
        sys.exit(0 if judge(relay_url, read_course(Path(course_file)), seen, checked) else 1)
    case _:
        sys.exit(__doc__)
