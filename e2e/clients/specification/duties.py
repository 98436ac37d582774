"""Who has which duty, and the data that validators sign for it."""

from typing import Any

from chain import Chain
from eth_consensus_specs.utils import bls
from forks import SLOTS_PER_EPOCH, gloas

SYNC_SUBCOMMITTEE_SIZE = int(gloas.SYNC_COMMITTEE_SIZE // gloas.SYNC_COMMITTEE_SUBNET_COUNT)


def epoch_state(chain: Chain, slot: int) -> Any:
    """The state at the start of a slot's epoch."""
    first_slot = slot // SLOTS_PER_EPOCH * SLOTS_PER_EPOCH
    return chain.state_at(first_slot, chain.ancestor(first_slot - 1))


def committees(chain: Chain, slot: int) -> list[list[int]]:
    state = epoch_state(chain, slot)
    spec = chain.spec_at(slot)
    count = spec.get_committee_count_per_slot(state, gloas.Epoch(slot // SLOTS_PER_EPOCH))
    return [
        [int(member) for member in spec.get_beacon_committee(state, gloas.Slot(slot), gloas.CommitteeIndex(index))]
        for index in range(count)
    ]


def proposer(chain: Chain, slot: int) -> int:
    return int(epoch_state(chain, slot).proposer_lookahead[slot % SLOTS_PER_EPOCH])


def payload_committee(chain: Chain, slot: int) -> set[int]:
    return {int(member) for member in chain.spec_at(slot).get_ptc(epoch_state(chain, slot), gloas.Slot(slot))}


def sync_committee(chain: Chain) -> list[int]:
    """The committee of the genesis state serves for two periods, and no plan has sync duties after those."""
    indices = {validator.pubkey: index for index, validator in enumerate(chain.genesis.validators)}
    return [indices[key] for key in chain.genesis.current_sync_committee.pubkeys]


def attestation_data(chain: Chain, slot: int, node: int) -> Any:
    head = chain.head()
    epoch = slot // SLOTS_PER_EPOCH
    # Since Gloas, the index says whether the head of an earlier slot has its payload.
    votes_for_payload = (
        head.payload_status == gloas.PAYLOAD_STATUS_FULL
        and chain.head_slot() < slot
        and not chain.plan.lacks_payload(node, slot)
    )
    return gloas.AttestationData(
        slot=slot,
        index=int(votes_for_payload),
        beacon_block_root=head.root,
        source=chain.state_at(slot).current_justified_checkpoint,
        target=gloas.Checkpoint(epoch=epoch, root=chain.ancestor(epoch * SLOTS_PER_EPOCH)),
    )


def payload_attestation_data(chain: Chain, slot: int, node: int) -> Any:
    """None if the slot has no block."""
    for root, block in chain.store.blocks.items():
        if block.slot != slot:
            continue
        has_payload = root in chain.envelopes and not chain.plan.lacks_payload(node, slot + 1)
        is_timely = has_payload and chain.payload_arrival_ms[root] < gloas.get_payload_due_ms()
        return gloas.PayloadAttestationData(
            beacon_block_root=root, slot=slot, payload_present=is_timely, blob_data_available=has_payload
        )
    return None


def aggregate(chain: Chain, slot: int, data_root: bytes, committee: int) -> Any:
    """None if nobody has attested to the data."""
    spec = chain.spec_at(slot)
    attestations = chain.pools.attestations[data_root, committee]
    if not attestations:
        return None
    members = spec.get_beacon_committee(chain.state_at(chain.slot), spec.Slot(slot), spec.CommitteeIndex(committee))
    return spec.Attestation(
        aggregation_bits=spec.AggregationBits(data=[int(member) in attestations for member in members]),
        data=next(iter(attestations.values())).data,
        signature=bls.Aggregate([attestation.signature for attestation in attestations.values()]),
        committee_bits=spec.CommitteeBits(data=[index == committee for index in range(spec.MAX_COMMITTEES_PER_SLOT)]),
    )


def contribution(chain: Chain, slot: int, root: bytes, subcommittee: int) -> Any:
    """None if no member of the subcommittee has signed the root."""
    messages = chain.pools.sync_messages[slot, root]
    first = subcommittee * SYNC_SUBCOMMITTEE_SIZE
    members = sync_committee(chain)[first : first + SYNC_SUBCOMMITTEE_SIZE]
    signatures = [messages[member].signature for member in members if member in messages]
    if not signatures:
        return None
    bits_type = type(gloas.SyncCommitteeContribution().aggregation_bits)
    return gloas.SyncCommitteeContribution(
        slot=slot,
        beacon_block_root=root,
        subcommittee_index=subcommittee,
        aggregation_bits=bits_type(data=[member in messages for member in members]),
        signature=bls.Aggregate(signatures),
    )
