"""Assembles blocks, and plays the chain's builder.

Blocks hold only what validators have submitted, so the chain finalizes only if the cluster's messages are right.
"""

from dataclasses import dataclass
from typing import Any

from chain import BUILDER_KEY, BuiltPayload, Chain, count_bits, vote_id
from encoding import Refused
from eth_consensus_specs.utils import bls
from forks import SLOTS_PER_EPOCH, fulu, gloas, heze, izar, root_of
from plan import BID, NO_BLOCK, WITHHELD

BID_GWEI = 50_000_000
BUILDER_ADDRESS = b"\xcc" * 20
# The builder's payloads differ from those of the beacon nodes by this number.
BUILDER_NUMBER = 99
CELLS_PER_BLOB = 128


@dataclass(frozen=True)
class Order:
    """A beacon node's request for a block."""

    slot: int
    # A BLS signature, or under Izar a VRF proof.
    randao_reveal: Any
    graffiti: bytes
    node: int


def produce_fulu(chain: Chain, order: Order) -> Any:
    state = chain.state_at(order.slot)
    block = begin_block(chain, order, state)
    recipient = chain.pools.fee_recipients.get(int(block.proposer_index), bytes(20))
    payload = make_payload(fulu, state, state.latest_execution_payload_header.block_hash, recipient, order.node)
    payload.withdrawals = type(payload.withdrawals)(data=list(fulu.get_expected_withdrawals(state).withdrawals))
    payload.block_hash = fulu.sha256(payload.encode_bytes())
    block.body.execution_payload = payload
    set_state_root(fulu, block, state)
    return block


def produce_with_bid(chain: Chain, order: Order, wants_bids: bool) -> tuple[Any, Any]:
    """A block of Gloas or a later fork, and its envelope. The envelope is None if the builder's bid has won."""
    slot = order.slot
    spec = chain.spec_at(slot)
    incident = chain.plan.incidents.get(slot)
    if incident == NO_BLOCK:
        raise Refused(500, "no block in this slot")
    head = chain.head()
    state = chain.state_at(slot)
    block = begin_block(chain, order, state)
    if spec is not izar:
        add_payload_attestations(chain, block, state)

    parent_hash = state.latest_block_hash
    has_parents_payload = not chain.plan.lacks_payload(order.node, slot)
    if has_parents_payload and spec.should_build_on_full(chain.store, head, spec.Slot(slot)):
        parent_hash = state.latest_execution_payload_bid.block_hash
        # The first block of a fork carries its parent's requests in the new container.
        parents = chain.store.payloads[head.root].execution_requests
        listed = chain.spec_at(chain.head_slot()).get_execution_requests_list(parents)
        block.body.parent_execution_requests = spec.get_execution_requests(listed)

    find_dependent_root = izar.get_proposer_dependent_root if spec is izar else spec.get_shuffling_dependent_root
    dependent_root = find_dependent_root(chain.store, head.root, spec.Epoch(slot // SLOTS_PER_EPOCH))
    preferences = chain.pools.preferences.get((slot, dependent_root))
    recipient = chain.pools.fee_recipients.get(int(block.proposer_index), bytes(20))
    if preferences is not None:
        recipient = preferences.fee_recipient
    builder_wins = (
        incident in (BID, WITHHELD)
        and wants_bids
        and preferences is not None
        and spec.is_active_builder(state, spec.BuilderIndex(0))
    )

    if builder_wins:
        payload = make_payload(spec, state, parent_hash, BUILDER_ADDRESS, BUILDER_NUMBER)
        blobs = []
    else:
        payload = make_payload(spec, state, parent_hash, recipient, order.node)
        blobs = [bytes([0, slot, order.node, 7]) * 32768] if slot % 2 else []
    payload.slot_number = slot
    payload.block_access_list = type(payload.block_access_list).decode_bytes(b"\xc0" * 70)
    payload.withdrawals = expected_withdrawals(spec, state, parent_hash, block.body.parent_execution_requests)
    requests = make_requests(spec, slot, chain.pools.registrations)
    payload.block_hash = spec.compute_execution_block_hash(payload, head.root, requests)

    bid = spec.ExecutionPayloadBid(
        parent_block_hash=parent_hash,
        parent_block_root=head.root,
        block_hash=payload.block_hash,
        prev_randao=payload.prev_randao,
        fee_recipient=recipient,
        gas_limit=payload.gas_limit,
        builder_index=0 if builder_wins else spec.BUILDER_INDEX_SELF_BUILD,
        slot=slot,
        value=BID_GWEI if builder_wins else 0,
        execution_requests_root=root_of(requests),
        blob_kzg_commitments=spec.BlobKZGCommitments(data=[bytes([slot, order.node]) * 24 for _ in blobs]),
    )
    signature = izar.XMSSSignature() if spec is izar else bls.G2_POINT_AT_INFINITY
    if builder_wins:
        signature = spec.get_execution_payload_bid_signature(state, bid, BUILDER_KEY)
    block.body.signed_execution_payload_bid = spec.SignedExecutionPayloadBid(message=bid, signature=signature)
    set_state_root(spec, block, state)

    envelope = spec.ExecutionPayloadEnvelope(
        payload=payload,
        execution_requests=requests,
        builder_index=bid.builder_index,
        beacon_block_root=root_of(block),
        parent_beacon_block_root=head.root,
    )
    if builder_wins:
        chain.builder_envelopes[root_of(block)] = envelope
        return block, None
    proofs = [bytes([slot, cell]) * 24 for _ in blobs for cell in range(CELLS_PER_BLOB)]
    chain.built_payloads[payload.block_hash] = BuiltPayload(order.node, blobs, proofs)
    return block, envelope


def expected_withdrawals(spec: Any, state: Any, parent_hash: bytes, parent_requests: Any) -> Any:
    """A payload that skips its parent's payload has to repeat that payload's withdrawals."""
    state = state.copy()
    if parent_hash == state.latest_execution_payload_bid.block_hash:
        spec.apply_parent_execution_payload(state, parent_requests)
        spec.process_withdrawals(state)
    return state.payload_expected_withdrawals


def make_requests(spec: Any, slot: int, registrations: list) -> Any:
    """Apart from `registrations`, the requests only fill the containers: no builder or validator has their key."""
    key = bytes([slot]) * 48
    requests = spec.ExecutionRequests()
    requests.builder_exits.append(spec.BuilderExitRequest(pubkey=key))
    if spec in (heze, izar):
        for registration in registrations:
            requests.validator_pq_registrations.append(registration)
        requests.validator_pq_registrations.append(
            heze.ValidatorPQRegistrationRequest(validator_pubkey=key, pq_data=bytes(range(80)), sweep_threshold=2048)
        )
        requests.builder_pq_registrations.append(
            heze.BuilderPQRegistrationRequest(builder_pubkey=key, pq_data=bytes(range(40)))
        )
    return requests


def begin_block(chain: Chain, order: Order, state: Any) -> Any:
    """A block on the head, with the parts that all forks have."""
    slot = order.slot
    spec = chain.spec_at(slot)
    parent = chain.head().root
    block = spec.BeaconBlock(slot=slot, proposer_index=spec.get_beacon_proposer_index(state), parent_root=parent)
    block.body.randao_reveal = order.randao_reveal
    block.body.graffiti = order.graffiti
    if spec in (fulu, gloas):
        block.body.eth1_data = state.eth1_data
    if spec is izar:
        add_single_attestations(chain, block, state)
    else:
        add_bls_messages(chain, block, state)
    return block


def add_single_attestations(chain: Chain, block: Any, state: Any) -> None:
    singles = chain.pools.single_attestations(range(chain.plan.fork_slot(izar), int(block.slot)))
    waiting = [single for single in singles if vote_id(single.data, single.signature) not in chain.included_votes]
    block.body.attestations = izar.Attestations(data=izar.compute_block_attestations(state, waiting, []))


def add_bls_messages(chain: Chain, block: Any, state: Any) -> None:
    """Adds the aggregates, the exits and the sync aggregate."""
    slot = int(block.slot)
    spec = chain.spec_at(slot)
    for earlier in range(max(slot - 4, 0), slot):
        if not can_verify(chain, state, earlier):
            continue
        for aggregate in chain.pools.best_aggregates(earlier):
            if vote_id(aggregate.data, aggregate.signature) not in chain.included_votes:
                block.body.attestations.append(chain.aggregate_for_slot(aggregate, slot))

    for validator, signed_exit in chain.pools.exits.items():
        if state.validators[validator].exit_epoch == spec.FAR_FUTURE_EPOCH:
            block.body.voluntary_exits.append(signed_exit)

    contributions = chain.pools.contributions[slot - 1, block.parent_root]
    by_size = sorted(contributions, key=lambda each: count_bits(each.aggregation_bits))
    largest = {contribution.subcommittee_index: contribution for contribution in by_size}
    if largest and can_verify(chain, state, slot - 1):
        spec.process_sync_committee_contributions(block, list(largest.values()))
    else:
        block.body.sync_aggregate.sync_committee_signature = bls.G2_POINT_AT_INFINITY


def can_verify(chain: Chain, state: Any, slot: int) -> bool:
    """A state has only two fork versions. After two forks in one epoch, no block can include a message from before them."""
    spec = chain.spec_at(slot)
    version = spec.compute_fork_version(spec.Epoch(slot // SLOTS_PER_EPOCH))
    return version in (state.fork.previous_version, state.fork.current_version)


def add_payload_attestations(chain: Chain, block: Any, state: Any) -> None:
    last_slot = int(block.slot) - 1
    messages = chain.pools.payload_attestations[last_slot]
    bits_type = type(gloas.PayloadAttestation().aggregation_bits)
    for data in {message.data for message in messages.values()}:
        if data.beacon_block_root != block.parent_root:
            continue
        signatures = {validator: message.signature for validator, message in messages.items() if message.data == data}
        members = [int(member) for member in gloas.get_ptc(state, gloas.Slot(last_slot))]
        attestation = gloas.PayloadAttestation(
            aggregation_bits=bits_type(data=[member in signatures for member in members]),
            data=data,
            signature=bls.Aggregate([signatures[member] for member in members if member in signatures]),
        )
        block.body.payload_attestations.append(attestation)


def make_payload(spec: Any, state: Any, parent_hash: bytes, recipient: bytes, maker: int) -> Any:
    """Each maker gets another payload, as real beacon nodes do. The caller sets the block hash."""
    payload = spec.ExecutionPayload(
        parent_hash=parent_hash,
        fee_recipient=recipient,
        prev_randao=spec.get_randao_mix(state, spec.get_current_epoch(state)),
        block_number=state.slot,
        gas_limit=60_000_000,
        gas_used=21_000,
        timestamp=spec.compute_time_at_slot(state.genesis_time, state.slot),
    )
    payload.transactions.append(spec.Transaction.decode_bytes(bytes([2, maker]) * 150))
    return payload


def set_state_root(spec: Any, block: Any, state: Any) -> None:
    """The judge checks the signatures when the block comes back."""
    state = state.copy()
    bls.bls_active = False
    try:
        spec.process_block(state, block)
    finally:
        bls.bls_active = True
    block.state_root = root_of(state)
