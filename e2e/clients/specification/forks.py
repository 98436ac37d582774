"""The executable specification from Fulu to Izar, prepared for a chain that runs in real time across the forks."""

import dataclasses
import functools
from collections.abc import Callable, Collection
from types import ModuleType
from typing import Any

from eth_consensus_specs.fulu import minimal as fulu
from eth_consensus_specs.gloas import minimal as gloas
from eth_consensus_specs.heze import minimal as heze
from eth_consensus_specs.izar import minimal as izar
from eth_consensus_specs.utils import bls

# Oldest first. A fork's specification also stands for the fork.
SPECS: tuple[Any, ...] = (fulu, gloas, heze, izar)
SLOTS_PER_EPOCH = int(gloas.SLOTS_PER_EPOCH)
# The preset has Goerli's, which Phalanx refuses for a test network.
CHAIN_ID = 1337
# The withdrawal address of every validator.
OWNER = b"\xbb" * 20
root_of = gloas.hash_tree_root


def spec_of(value: Any) -> Any:
    """The fork of a state, a block or a fork choice store."""
    return next(spec for spec in SPECS if isinstance(value, spec.BeaconState | spec.BeaconBlock | spec.Store))


def forks_between(old: Any, new: Any) -> tuple[Any, ...]:
    """The forks after `old`, up to and including `new`."""
    return SPECS[SPECS.index(old) + 1 : SPECS.index(new) + 1]


def configure(slot_ms: int, fork_epochs: dict[Any, int], izar_settings: dict[str, int]) -> None:
    """Lets all other forks begin at genesis, and lets validators exit from the first epoch on."""
    epochs = {f"{spec.fork.upper()}_FORK_EPOCH": epoch for spec, epoch in fork_epochs.items()}
    for spec in SPECS:
        names = [name for name in spec.config._fields if name.endswith("_FORK_EPOCH")]
        changes = {name: spec.Epoch(epochs.get(name, 0)) for name in names}
        changes["SLOT_DURATION_MS"] = spec.Uint64(slot_ms)
        changes["SHARD_COMMITTEE_PERIOD"] = spec.Epoch(0)
        changes["DEPOSIT_CHAIN_ID"] = spec.Uint64(CHAIN_ID)
        spec.config = spec.config._replace(**changes)
    izar.config = izar.config._replace(**{name: izar.Uint64(value) for name, value in izar_settings.items()})


def bridge_the_forks() -> None:
    """Makes each fork advance an older state by that state's rules, and take a Fulu block for one without a separate payload.

    The specification has one fork choice for each fork, and none that spans two.
    """
    own_parent_status = {spec: spec.get_parent_payload_status for spec in (gloas, heze, izar)}
    own_process_slots = {spec: spec.process_slots for spec in SPECS}

    def parent_status(store: Any, block: Any) -> Any:
        if spec_of(block) is fulu or spec_of(store.blocks[block.parent_root]) is fulu:
            return gloas.PAYLOAD_STATUS_EMPTY
        return own_parent_status[spec_of(block)](store, block)

    def process_slots(state: Any, slot: Any) -> None:
        if state.slot != slot:
            own_process_slots[spec_of(state)](state, slot)

    for spec in (gloas, heze, izar):
        spec.get_parent_payload_status = parent_status
        spec.process_slots = process_slots


def bridge_checkpoints(state_at: Callable[[int, Any], Any]) -> None:
    """Izar's fork choice advances checkpoints of Heze across the fork, which `process_slots` cannot do in place."""

    def store_checkpoint_state(store: Any, target: Any) -> None:
        if target not in store.checkpoint_states:
            store.checkpoint_states[target] = state_at(int(target.epoch) * SLOTS_PER_EPOCH, target.root)

    izar.store_target_checkpoint_state = store_checkpoint_state


def cache_fork_choice(spec: Any, revision: Callable[[], int]) -> None:
    """Caches the head until `revision` changes, and ancestors for good.

    Each gossip condition computes both anew, which is too slow for a live chain.
    """
    compute_head = spec.get_head
    compute_ancestor = spec.get_ancestor
    heads: dict[tuple, Any] = {}
    ancestors: dict[tuple, Any] = {}

    def head(store: Any) -> Any:
        key = (revision(), len(store.blocks), id(store))
        if key not in heads:
            heads.clear()
            heads[key] = compute_head(store)
        return heads[key]

    def ancestor(store: Any, node: Any, slot: Any) -> Any:
        key = (node.root, getattr(node, "payload_status", None), slot)
        if key not in ancestors:
            ancestors[key] = compute_ancestor(store, node, slot)
        return ancestors[key]

    def heaviest(*candidates: Any, **options: Any) -> Any:
        # The fork choice need not weigh a block that has no sibling.
        if options and len(candidates[0]) == 1:
            return candidates[0][0]
        return max(*candidates, **options)

    spec.get_head = head
    spec.get_ancestor = ancestor
    spec.max = heaviest


def cache_signature_checks() -> None:
    """Verifies each signature once, because aggregators repeat each other's signatures."""
    verify_one = functools.cache(bls.Verify)
    verify_aggregate = functools.cache(bls.FastAggregateVerify)

    def verify(key: bytes, root: bytes, signature: bytes) -> bool:
        if not bls.bls_active:
            return True
        return verify_one(bytes(key), bytes(root), bytes(signature))

    def fast_aggregate_verify(keys: list[bytes], root: bytes, signature: bytes) -> bool:
        if not bls.bls_active:
            return True
        return verify_aggregate(tuple(map(bytes, keys)), bytes(root), bytes(signature))

    bls.Verify = verify
    bls.FastAggregateVerify = fast_aggregate_verify


def nothing_seen(spec: ModuleType) -> Any:
    """The gossip state of a beacon node that has seen no message yet."""
    fields: dict[str, Any] = {}
    for field in dataclasses.fields(spec.Seen):
        fields[field.name] = {} if "dict" in str(field.type) else set()
    return spec.Seen(**fields)


def upgrade_store(old: Any, spec: Any) -> Any:
    """A copy of a fork choice store for a later fork."""
    fields = {}
    for field in dataclasses.fields(old):
        value = getattr(old, field.name)
        fields[field.name] = dict(value) if isinstance(value, dict) else value
    if spec_of(old) is not fulu:
        return spec.Store(**fields)
    fields["block_timeliness"] = {root: [True, True] for root in old.blocks}
    fields["latest_messages"] = {
        validator: gloas.LatestMessage(slot=old.blocks[message.root].slot, root=message.root, payload_present=False)
        for validator, message in old.latest_messages.items()
    }
    no_votes = {root: [None] * int(gloas.PTC_SIZE) for root in old.blocks}
    return spec.Store(
        **fields, payloads={}, payload_timeliness_vote=no_votes, payload_data_availability_vote=dict(no_votes)
    )


def genesis_state(keys: list[bytes], genesis_time: int, smaller: Collection[int] = ()) -> Any:
    """A state of Fulu in which these validators are active. The `smaller` ones have 31 ETH."""
    stakes = [fulu.Gwei((31 if index in smaller else 32) * 10**9) for index in range(len(keys))]
    validators = [
        fulu.Validator(
            pubkey=key,
            withdrawal_credentials=b"\1" + bytes(11) + OWNER,
            effective_balance=stake,
            exit_epoch=fulu.FAR_FUTURE_EPOCH,
            withdrawable_epoch=fulu.FAR_FUTURE_EPOCH,
        )
        for key, stake in zip(keys, stakes, strict=True)
    ]
    state = fulu.BeaconState(
        genesis_time=genesis_time,
        validators=fulu.Validators(data=validators),
        balances=fulu.Balances(data=stakes),
        fork=fulu.Fork(
            previous_version=fulu.config.ELECTRA_FORK_VERSION, current_version=fulu.config.FULU_FORK_VERSION
        ),
        latest_block_header=fulu.BeaconBlockHeader(body_root=root_of(fulu.BeaconBlockBody())),
        randao_mixes=fulu.RandaoMixes(data=[fulu.sha256(b"".join(keys))] * fulu.EPOCHS_PER_HISTORICAL_VECTOR),
        latest_execution_payload_header=fulu.ExecutionPayloadHeader(block_hash=b"\x55" * 32, gas_limit=60_000_000),
    )
    for _ in keys:
        state.previous_epoch_participation.append(fulu.ParticipationFlags(0))
        state.current_epoch_participation.append(fulu.ParticipationFlags(0))
        state.inactivity_scores.append(fulu.Uint64(0))
    state.genesis_validators_root = root_of(state.validators)
    state.current_sync_committee = fulu.get_next_sync_committee(state)
    state.next_sync_committee = state.current_sync_committee
    proposers = [index for epoch in (0, 1) for index in fulu.get_beacon_proposer_indices(state, fulu.Epoch(epoch))]
    state.proposer_lookahead = type(state.proposer_lookahead)(data=proposers)
    return state


def as_heze_genesis(state: Any) -> Any:
    """Upgrades a genesis state of Fulu. The genesis block of Heze is empty, so it has no payload to build on."""
    state = heze.upgrade_to_heze(gloas.upgrade_to_gloas(state))
    state.latest_block_header = heze.BeaconBlockHeader(body_root=root_of(heze.BeaconBlockBody()))
    state.latest_execution_payload_bid = heze.ExecutionPayloadBid()
    return state
