"""Compares the duties of a run with the messages that the specification has accepted."""

import statistics
from collections import Counter
from typing import Any

import duties
from chain import Chain, vote_id
from forks import SLOTS_PER_EPOCH, fulu, gloas, izar
from judge import ACCEPTED, IGNORED
from plan import BID, NO_BLOCK, WITHHELD
from server import Site

# A key may lack the leaves for these, so under Izar they are counted but may be missed.
OPTIONAL_IN_IZAR = ("payload attestation", "preferences")


def signers_due(chain: Chain, slot: int) -> dict[str, set]:
    """Who in the cluster must sign each kind of message in a slot. The committees are so small that every member aggregates."""
    ours = cluster_validators(chain, slot)
    spec = chain.spec_at(slot)
    attesters = {member for committee in duties.committees(chain, slot) for member in committee} & ours
    proposers = {duties.proposer(chain, slot)} & ours
    due: dict[str, set] = {"attestation": attesters}
    if spec is not izar:
        due["aggregate"] = attesters
    # Sync messages are for the next slot's block.
    if chain.spec_at(slot + 1) is not izar:
        seats = [(member, seat) for seat, member in enumerate(duties.sync_committee(chain)) if member in ours]
        due["sync message"] = {member for member, _ in seats}
        due["contribution"] = {(member, seat // duties.SYNC_SUBCOMMITTEE_SIZE) for member, seat in seats}
    if chain.plan.incidents.get(slot) != NO_BLOCK:
        due["block"] = proposers
    if spec is fulu:
        return due
    # The first proposer of Izar is known only when its slot has begun.
    if spec is not izar or slot > chain.plan.fork_slot(izar):
        due["preferences"] = proposers
    block = chain.block_in(slot)
    if block is not None:
        due["payload attestation"] = duties.payload_committee(chain, slot) & ours
        builder = block.body.signed_execution_payload_bid.message.builder_index
        if proposers and builder == gloas.BUILDER_INDEX_SELF_BUILD:
            due["envelope"] = {None}
    return due


def cluster_validators(chain: Chain, slot: int) -> set[int]:
    return {index for index in range(len(chain.keys)) if not chain.plan.is_solo(index, slot)}


def count_duties(site: Site, spec: Any, slots: list[int]) -> list[str]:
    """Prints a line for each kind of duty, and returns the failures."""
    fork = spec.fork.title()
    due: dict[str, set] = {}
    for slot in slots:
        for kind, signers in signers_due(site.chain, slot).items():
            due.setdefault(kind, set()).update((slot, signer) for signer in signers)
    accepted = [verdict for verdict in site.judge.verdicts if verdict.result == ACCEPTED and verdict.slot in slots]
    failures = []
    for kind, wanted in due.items():
        verdicts = [
            verdict for verdict in accepted if verdict.kind == kind and (verdict.slot, verdict.signer) in wanted
        ]
        missed = wanted - {(verdict.slot, verdict.signer) for verdict in verdicts}
        times = [verdict.ms_into_slot for verdict in verdicts] or [0]
        counts = f"{len(wanted) - len(missed):4} of {len(wanted):4}"
        print(f"{fork:5} {kind:19} {counts}; {statistics.median(times):6.0f} ms into the slot, at most {max(times):6}")
        if missed and not (spec is izar and kind in OPTIONAL_IN_IZAR):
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


def check_izar(site: Site) -> list[str]:
    """Prints the places of the cluster's validators in each epoch of Izar, and returns the failures."""
    chain = site.chain
    slots = range(chain.plan.fork_slot(izar), chain.plan.end_slot)
    failures = list(site.judge.leaves.reuses)
    for slot in slots[::SLOTS_PER_EPOCH]:
        epoch = slot // SLOTS_PER_EPOCH
        attesting = izar.get_attesting_set(duties.epoch_state(chain, slot), izar.Epoch(epoch))
        ours = cluster_validators(chain, slot)
        core, orbit = (ours.intersection(map(int, indices)) for indices in (attesting.core, attesting.orbit))
        resting = ours - core - orbit
        print(f"epoch {epoch}: core {sorted(core)}, orbit {sorted(orbit)}, resting {sorted(resting)}")
        if not (core and orbit and resting):
            failures.append(f"in epoch {epoch}, the cluster's validators are not spread over core, orbit and rest")

    # The block after the last slot may come too late for the report.
    for single in chain.pools.single_attestations(slots[:-1]):
        if vote_id(single.data, single.signature) not in chain.included_votes:
            failures.append(
                f"no block has the attestation of validator {single.attester_index} in slot {single.data.slot}"
            )
    print(f"{len(site.judge.leaves)} leaves used, {len(site.judge.leaves.reuses)} used again")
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
    for spec in plan.specs:
        slots = [slot for slot in range(SLOTS_PER_EPOCH, plan.end_slot) if plan.spec_at(slot) is spec]
        failures += count_duties(site, spec, slots)
    if izar in plan.specs:
        failures += check_izar(site)
    failures += check_chain(site.chain)
    failures += check_messages(site)
    if site.unknown_routes:
        print(f"routes that this chain lacks: {', '.join(sorted(site.unknown_routes))}")
    for failure in failures:
        print(f"FAILED: {failure}")
    return not failures
