"""The chain's clock, states and fork choice, which are all the specification's, and its pools of messages."""

import time
from collections import defaultdict
from dataclasses import dataclass, field
from typing import Any

import forks
from eth_consensus_specs.utils import bls
from forks import SLOTS_PER_EPOCH, SPECS, fulu, gloas, heze, izar, root_of, spec_of
from plan import Plan

# The secret key of the chain's only builder.
BUILDER_KEY = 4711


def now_ms() -> int:
    return int(time.time() * 1000)


def count_bits(bits: Any) -> int:
    return sum(map(bool, bits))


def vote_id(data: Any, signature: bytes) -> bytes:
    return root_of(data) + bytes(signature)


@dataclass
class Pools:
    """The messages that the specification has accepted."""

    # By data root and committee, then by validator.
    attestations: dict[tuple, dict] = field(default_factory=lambda: defaultdict(dict))
    # By slot.
    aggregates: dict[int, list] = field(default_factory=lambda: defaultdict(list))
    # By slot and block root, then by validator.
    sync_messages: dict[tuple, dict] = field(default_factory=lambda: defaultdict(dict))
    # By slot and block root.
    contributions: dict[tuple, list] = field(default_factory=lambda: defaultdict(list))
    # By slot, then by validator.
    payload_attestations: dict[int, dict] = field(default_factory=lambda: defaultdict(dict))
    # By slot and dependent root.
    preferences: dict[tuple, Any] = field(default_factory=dict)
    # By validator.
    exits: dict[int, Any] = field(default_factory=dict)
    fee_recipients: dict[int, bytes] = field(default_factory=dict)
    # The requests of the registration contract that no payload has taken yet.
    registrations: list = field(default_factory=list)

    def best_aggregates(self, slot: int) -> list:
        """The largest aggregate for each data and committee."""
        best = {}
        for aggregate in sorted(self.aggregates[slot], key=lambda each: count_bits(each.aggregation_bits)):
            best[root_of(aggregate.data), root_of(aggregate.committee_bits)] = aggregate
        return list(best.values())

    def single_attestations(self, slots: range) -> list:
        everyone = (single for committee in self.attestations.values() for single in committee.values())
        return [single for single in everyone if int(single.data.slot) in slots]


@dataclass(frozen=True)
class BuiltPayload:
    """The blobs of a payload, and the beacon node that has built it and so has them."""

    node: int
    blobs: list[bytes]
    proofs: list[bytes]


class Chain:
    """`keys` are the BLS keys of all validators. The chain has no secret key of the cluster."""

    def __init__(self, keys: list[bytes], plan: Plan) -> None:
        self.keys = keys
        self.plan = plan
        self.slot = 0
        self.revision = 0
        forks.configure(plan.slot_ms, plan.fork_epochs, plan.izar_settings)
        forks.bridge_the_forks()
        forks.bridge_checkpoints(self.state_at)
        forks.cache_signature_checks()
        for spec in SPECS:
            forks.cache_fork_choice(spec, lambda: self.revision)

        self.genesis = forks.genesis_state(keys, plan.genesis_time, plan.small_validators)
        first = plan.spec_at(0)
        if first is heze:
            self.genesis = forks.as_heze_genesis(self.genesis)
        block = first.BeaconBlock(state_root=root_of(self.genesis))
        self.stores = {first: first.get_forkchoice_store(self.genesis, block)}
        self.signed_blocks = {root_of(block): first.SignedBeaconBlock(message=block)}
        self.announced_head = root_of(block)
        self.advanced_states: dict[tuple, Any] = {}
        self.pools = Pools()
        # The `vote_id` of each aggregate, or under Izar of each signature, that a block has included.
        self.included_votes: set[bytes] = set()
        # The events that have not been sent yet, each as its topic and its data.
        self.events: list[tuple[str, dict]] = []
        # By the payload's block hash.
        self.built_payloads: dict[bytes, BuiltPayload] = {}
        # These three are by block root.
        self.builder_envelopes: dict[bytes, Any] = {}
        self.envelopes: dict[bytes, Any] = {}
        self.payload_arrival_ms: dict[bytes, int] = {}

    def ms_into_slot(self, slot: int, moment_ms: int) -> int:
        return moment_ms - self.plan.genesis_time * 1000 - int(slot) * self.plan.slot_ms

    def spec_at(self, slot: int) -> Any:
        return self.plan.spec_at(slot)

    @property
    def store(self) -> Any:
        return self.stores[self.spec_at(self.slot)]

    def head(self) -> Any:
        """The head as a node of Gloas' fork choice, also before the fork."""
        head = self.spec_at(self.slot).get_head(self.store)
        if self.spec_at(self.slot) is not fulu:
            return head
        return gloas.ForkChoiceNode(root=head.root, payload_status=gloas.PAYLOAD_STATUS_EMPTY)

    def head_slot(self) -> int:
        return int(self.store.blocks[self.head().root].slot)

    def ancestor(self, slot: int) -> Any:
        """The root of the head's newest ancestor that is not after this slot."""
        root = self.head().root
        while self.store.blocks[root].slot > max(slot, 0):
            root = self.store.blocks[root].parent_root
        return root

    def dependent_root(self, epoch: int, lookahead: int) -> Any:
        """The last block before the epoch that lies `lookahead` epochs back. The upgrade to Izar draws all duties again."""
        first_slot = (epoch - lookahead) * SLOTS_PER_EPOCH
        if self.spec_at(epoch * SLOTS_PER_EPOCH) is izar:
            first_slot = max(first_slot, self.plan.fork_slot(izar))
        return self.ancestor(first_slot - 1)

    def block_in(self, slot: int) -> Any:
        """The canonical block of a slot, or None."""
        block = self.store.blocks[self.ancestor(slot)]
        return block if block.slot == slot else None

    def state_at(self, slot: int, root: Any = None) -> Any:
        """The state of the head, or of `root`, advanced to a slot. Callers must not change it."""
        root = root or self.head().root
        key = (root, int(slot))
        if key not in self.advanced_states:
            state = self.store.block_states[root].copy()
            for spec in forks.forks_between(spec_of(state), self.spec_at(slot)):
                state = self.upgrade_state(state, spec)
            if state.slot < slot:
                gloas.process_slots(state, gloas.Slot(slot))
            self.advanced_states[key] = state
        return self.advanced_states[key]

    def upgrade_state(self, state: Any, spec: Any) -> Any:
        """Takes a state of the fork before `spec` to the first slot of `spec`."""
        spec.process_slots(state, spec.Slot(self.plan.fork_slot(spec)))
        if spec is izar:
            return izar.upgrade_to_izar(state)
        if spec is heze:
            return heze.upgrade_to_heze(state)
        state = gloas.upgrade_to_gloas(state)
        builder = gloas.Builder(
            pubkey=bls.SkToPk(BUILDER_KEY),
            version=gloas.PAYLOAD_BUILDER_VERSION,
            balance=100 * 10**9,
            withdrawable_epoch=gloas.FAR_FUTURE_EPOCH,
        )
        state.builders.append(builder)
        return state

    def aggregate_for_slot(self, aggregate: Any, slot: int) -> Any:
        """An aggregate in the container of this slot's fork."""
        if aggregate.data.slot < self.plan.fork_slot(gloas) <= slot:
            return gloas.upgrade_attestation_to_gloas(aggregate)
        return aggregate

    def tick(self) -> None:
        """Brings the fork choice to the present."""
        moment_ms = max(now_ms(), self.plan.genesis_time * 1000)
        slot = self.ms_into_slot(0, moment_ms) // self.plan.slot_ms
        next_spec = self.spec_at(slot)
        if next_spec not in self.stores:
            self.spec_at(self.slot).on_tick(self.store, fulu.Uint64(moment_ms))
            head = self.head().root
            store = forks.upgrade_store(self.store, next_spec)
            store.block_states[head] = self.state_at(self.plan.fork_slot(next_spec), head)
            self.stores[next_spec] = store
        for spec, store in self.stores.items():
            spec.on_tick(store, spec.Uint64(moment_ms))
        if slot == self.slot:
            return
        last_slot = self.slot
        self.slot = slot
        self.count_votes(last_slot)
        self.note_change()

    def count_votes(self, slot: int) -> None:
        """Gives the fork choice the attestations of a slot that has ended."""
        if self.spec_at(slot) is izar:
            singles = self.pools.single_attestations(range(slot, slot + 1))
            for attestation in izar.compute_block_attestations(self.state_at(self.slot), singles, []):
                izar.on_attestation(self.store, attestation)
            return
        # Izar cannot verify BLS signatures.
        spec = heze if self.spec_at(self.slot) is izar else self.spec_at(self.slot)
        for aggregate in self.pools.best_aggregates(slot):
            spec.on_attestation(self.store, self.aggregate_for_slot(aggregate, self.slot))

    def note_change(self) -> None:
        """Lets the fork choice run again, and announces a new head."""
        self.revision += 1
        root = self.head().root
        if root == self.announced_head:
            return
        self.announced_head = root
        block = self.store.blocks[root]
        epoch = int(block.slot) // SLOTS_PER_EPOCH
        event = {
            "slot": block.slot,
            "block": root,
            "state": block.state_root,
            "epoch_transition": block.slot == epoch * SLOTS_PER_EPOCH,
            "execution_optimistic": False,
            "previous_duty_dependent_root": self.dependent_root(epoch, lookahead=1),
            "current_duty_dependent_root": self.dependent_root(epoch, lookahead=0),
        }
        self.events.append(("head", event))
