"""Compares the duties of a run with the messages that the specification has accepted."""

import statistics
from collections import Counter

import duties
from chain import Chain
from forks import SLOTS_PER_EPOCH, SPECS, fulu, gloas
from judge import ACCEPTED, IGNORED
from plan import BID, NO_BLOCK, WITHHELD
from server import Site


def signers_due(chain: Chain, slot: int) -> dict[str, set]:
    """Who must sign each kind of message in a slot. The committees are so small that every member aggregates."""
    attesters = {member for committee in duties.committees(chain, slot) for member in committee}
    sync_members = duties.sync_committee(chain)
    contributors = {(member, position // duties.SYNC_SUBCOMMITTEE_SIZE) for position, member in enumerate(sync_members)}
    proposer = duties.proposer(chain, slot)
    due: dict[str, set] = {
        "attestation": attesters,
        "aggregate": attesters,
        "sync message": set(sync_members),
        "contribution": contributors,
    }
    if chain.plan.incidents.get(slot) != NO_BLOCK:
        due["block"] = {proposer}
    if chain.spec_at(slot) is fulu:
        return due
    due["preferences"] = {proposer}
    block = chain.block_in(slot)
    if block is not None:
        due["payload attestation"] = duties.payload_committee(chain, slot)
        if block.body.signed_execution_payload_bid.message.builder_index == gloas.BUILDER_INDEX_SELF_BUILD:
            due["envelope"] = {None}
    return due


def count_duties(site: Site, fork: str, slots: list[int]) -> list[str]:
    """Prints a line for each kind of duty, and returns the failures."""
    due: dict[str, set] = {}
    for slot in slots:
        for kind, signers in signers_due(site.chain, slot).items():
            due.setdefault(kind, set()).update((slot, signer) for signer in signers)
    accepted = [verdict for verdict in site.judge.verdicts if verdict.result == ACCEPTED and verdict.slot in slots]
    failures = []
    for kind, wanted in due.items():
        verdicts = [verdict for verdict in accepted if verdict.kind == kind]
        missed = wanted - {(verdict.slot, verdict.signer) for verdict in verdicts}
        times = [verdict.ms_into_slot for verdict in verdicts] or [0]
        counts = f"{len(wanted) - len(missed):4} of {len(wanted):4}"
        print(f"{fork:5} {kind:19} {counts}; {statistics.median(times):6.0f} ms into the slot, at most {max(times):6}")
        if missed:
            failures.append(f"{fork}, {kind}: missed in slots {sorted({slot for slot, _ in missed})}")
    return failures


def check_chain(chain: Chain) -> list[str]:
    failures = []
    for root, block in chain.store.blocks.items():
        if chain.ancestor(block.slot) != root:
            failures.append(f"the fork choice has dropped the block of slot {block.slot}")
    for slot, incident in chain.plan.incidents.items():
        if incident in (BID, WITHHELD) and chain.ancestor(slot) not in chain.builder_envelopes:
            failures.append(f"the block of slot {slot} did not take the builder's bid")

    state = chain.state_at(chain.slot)
    finalized = int(state.finalized_checkpoint.epoch)
    print(f"finalized epoch {finalized}")
    if finalized < chain.plan.last_epoch - 2:
        failures.append("the chain has not finalized")

    if chain.plan.exiting_validator is not None:
        exit_epoch = state.validators[chain.plan.exiting_validator].exit_epoch
        if exit_epoch == gloas.FAR_FUTURE_EPOCH:
            failures.append("no block has the exit")
        else:
            print(f"validator {chain.plan.exiting_validator} exits in epoch {exit_epoch}")
    return failures


def check_messages(site: Site) -> list[str]:
    results = Counter((verdict.kind, verdict.result) for verdict in site.judge.verdicts if verdict.result != ACCEPTED)
    print(f"{len(site.judge.final_results)} messages judged")
    failures = [f"{count} times: {fault}" for fault, count in site.faults.items()]
    for (kind, result), count in results.items():
        line = f"{count} times: {kind}: {result}"
        # If an ignored message is not accepted later, its duty counts as missed.
        if result.startswith(IGNORED):
            print(line)
        else:
            failures.append(line)
    return failures


def print_report(site: Site) -> bool:
    """Returns whether the run has passed. The nodes start in epoch 0, so that epoch does not count."""
    plan = site.chain.plan
    failures = []
    for spec in SPECS:
        slots = [slot for slot in range(SLOTS_PER_EPOCH, plan.end_slot) if plan.spec_at(slot) is spec]
        failures += count_duties(site, spec.fork.title(), slots)
    failures += check_chain(site.chain)
    failures += check_messages(site)
    if site.unknown_routes:
        print(f"routes that this chain lacks: {', '.join(sorted(site.unknown_routes))}")
    for failure in failures:
        print(f"FAILED: {failure}")
    return not failures
