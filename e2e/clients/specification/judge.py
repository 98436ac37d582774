"""Runs the specification's gossip conditions and state transition on each message of the cluster."""

import traceback
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import duties
import forks
from chain import BUILDER_KEY, Chain, now_ms, vote_id
from encoding import Refused
from forks import fulu, gloas, heze, izar, root_of
from leaves import UsedLeaves
from plan import WITHHELD

ACCEPTED = "accepted"
# Gossip ignores a message that may still become valid, such as an attestation for a block that has not arrived.
IGNORED = "GossipIgnore"
REMOVED_IN_IZAR = ("sync message", "contribution")


@dataclass(frozen=True)
class Verdict:
    kind: str
    slot: int
    # The validator, with the subcommittee for a contribution. An envelope has none.
    signer: Any
    result: str
    ms_into_slot: int


class Judge:
    """The execution engine accepts everything, and blobs are compared byte for byte in place of KZG."""

    def __init__(self, chain: Chain) -> None:
        self.chain = chain
        self.verdicts: list[Verdict] = []
        self.final_results: dict[tuple, str] = {}
        self.leaves = UsedLeaves()

    def judge(self, kind: str, slot: int, signer: Any, message: Any, came_ms: int, check: Callable[[], None]) -> None:
        """Runs `check` once for each distinct message, and refuses the message if that fails."""
        key = (kind, root_of(message))
        result = self.final_results.get(key)
        if result is None:
            if kind in REMOVED_IN_IZAR and self.chain.spec_at(slot) is izar:
                result = "Izar has no such message"
            else:
                self.note_leaf(kind, slot, signer, message.signature)
                result = run_check(check)
            self.verdicts.append(Verdict(kind, int(slot), signer, result, self.chain.ms_into_slot(slot, came_ms)))
            if not result.startswith(IGNORED):
                self.final_results[key] = result
        if result != ACCEPTED:
            raise Refused(400, result)

    def note_leaf(self, kind: str, slot: int, signer: int | None, signature: bytes) -> None:
        """A signature gives its leaf away even if the message is refused."""
        if self.chain.spec_at(slot) is izar:
            validator = duties.proposer(self.chain, int(slot)) if signer is None else signer
            self.leaves.add(validator, signature, f"{kind} of slot {slot}")

    def gossip(self, slot: int, topic: str, *arguments: Any, statuses_in: tuple[Any, ...] = ()) -> None:
        """Runs a topic's conditions as if no message had been seen, so that none of them is skipped.

        In the forks `statuses_in`, the topic's function also takes the execution engine's verdicts.
        """
        spec = self.chain.spec_at(slot)
        if spec not in self.chain.stores:
            raise gloas.GossipIgnore("the fork has not begun")
        if spec in statuses_in:
            valid = dict.fromkeys(self.chain.store.blocks, gloas.PAYLOAD_STATUS_VALID)
            arguments += (defaultdict(lambda: gloas.PAYLOAD_STATUS_VALID, valid),)
        validate = getattr(spec, f"validate_{topic}_gossip")
        validate(forks.nothing_seen(spec), self.chain.stores[spec], *arguments)

    def on_attestation(self, attestation: Any, came_ms: int) -> None:
        data = attestation.data
        validator = int(attestation.attester_index)

        def check() -> None:
            spec = self.chain.spec_at(data.slot)
            state = duties.epoch_state(self.chain, min(int(data.slot), self.chain.slot + 1))
            committees = spec.get_committee_count_per_slot(state, data.target.epoch)
            subnet = spec.compute_subnet_for_attestation(committees, data.slot, attestation.committee_index)
            arguments = (attestation, gloas.Uint64(came_ms), subnet)
            self.gossip(data.slot, "beacon_attestation", *arguments, statuses_in=(gloas, heze, izar))
            self.chain.pools.attestations[root_of(data), int(attestation.committee_index)][validator] = attestation

        self.judge("attestation", data.slot, validator, attestation, came_ms, check)

    def on_aggregate(self, signed: Any, came_ms: int) -> None:
        aggregate = signed.message.aggregate
        slot = aggregate.data.slot

        def check() -> None:
            self.gossip(slot, "beacon_aggregate_and_proof", signed, gloas.Uint64(came_ms), statuses_in=(gloas, heze))
            self.chain.pools.aggregates[int(slot)].append(aggregate)

        self.judge("aggregate", slot, int(signed.message.aggregator_index), signed, came_ms, check)

    def on_sync_message(self, message: Any, came_ms: int) -> None:
        validator = int(message.validator_index)

        def check() -> None:
            state = duties.epoch_state(self.chain, min(int(message.slot), self.chain.slot))
            subnet = min(gloas.compute_subnets_for_sync_committee(state, message.slot, message.validator_index))
            self.gossip(message.slot, "sync_committee_message", message, gloas.Uint64(came_ms), subnet)
            self.chain.pools.sync_messages[int(message.slot), message.beacon_block_root][validator] = message

        self.judge("sync message", message.slot, validator, message, came_ms, check)

    def on_contribution(self, signed: Any, came_ms: int) -> None:
        contribution = signed.message.contribution
        slot = contribution.slot

        def check() -> None:
            self.gossip(slot, "sync_committee_contribution_and_proof", signed, gloas.Uint64(came_ms))
            self.chain.pools.contributions[int(slot), contribution.beacon_block_root].append(contribution)

        signer = (int(signed.message.aggregator_index), int(contribution.subcommittee_index))
        self.judge("contribution", slot, signer, signed, came_ms, check)

    def on_payload_attestation(self, message: Any, came_ms: int) -> None:
        slot = message.data.slot
        validator = int(message.validator_index)

        def check() -> None:
            self.gossip(slot, "payload_attestation_message", message, gloas.Uint64(came_ms))
            # Gossip has judged the time of arrival. The fork choice would judge the time at which this server gets to it.
            spec = self.chain.spec_at(slot)
            if spec is not izar:
                spec.on_payload_attestation_message(self.chain.stores[spec], message, is_from_block=True)
            elif slot == self.chain.slot:
                izar.on_payload_attestation_message(self.chain.store, message)
            self.chain.pools.payload_attestations[int(slot)][validator] = message

        self.judge("payload attestation", slot, validator, message, came_ms, check)

    def on_preferences(self, signed: Any, came_ms: int) -> None:
        preferences = signed.message
        slot = preferences.proposal_slot

        def check() -> None:
            spec = self.chain.spec_at(slot)
            assert spec is not fulu, "the slot is before Gloas"
            if spec is izar and spec not in self.chain.stores:
                raise izar.GossipIgnore("the proposers of Izar are unknown before the fork")
            # Preferences for the first epoch of any other fork come before the fork.
            store = self.chain.stores.get(spec) or forks.upgrade_store(self.chain.store, spec)
            spec.validate_proposer_preferences_gossip(forks.nothing_seen(spec), store, signed, spec.Uint64(came_ms))
            self.chain.pools.preferences.setdefault((slot, preferences.dependent_root), preferences)

        self.judge("preferences", slot, int(preferences.validator_index), signed, came_ms, check)

    def on_exit(self, signed: Any, came_ms: int) -> None:
        slot = self.chain.slot
        validator = int(signed.message.validator_index)

        def check() -> None:
            self.gossip(slot, "voluntary_exit", signed, gloas.Uint64(came_ms))
            self.chain.spec_at(slot).process_voluntary_exit(self.chain.state_at(slot).copy(), signed)
            self.chain.pools.exits[validator] = signed

        self.judge("exit", slot, validator, signed, came_ms, check)

    def on_block(self, signed: Any, came_ms: int) -> None:
        block = signed.message
        root = root_of(block)

        def check() -> None:
            self.gossip(block.slot, "beacon_block", signed, gloas.Uint64(came_ms), statuses_in=(fulu,))
            self.chain.spec_at(block.slot).on_block(self.chain.store, signed)
            self.chain.signed_blocks[root] = signed
            for aggregate in block.body.attestations:
                signatures = aggregate.signature if forks.spec_of(block) is izar else [aggregate.signature]
                self.chain.included_votes.update(vote_id(aggregate.data, signature) for signature in signatures)
            self.chain.events.append(("block", {"slot": block.slot, "block": root, "execution_optimistic": False}))
            self.chain.note_change()
            if root in self.chain.builder_envelopes and self.chain.plan.incidents.get(block.slot) != WITHHELD:
                self.reveal_builders_payload(root)

        self.judge("block", block.slot, int(block.proposer_index), signed, came_ms, check)

    def on_envelope(self, signed: Any, blob_data: tuple[list, list] | None, node: int, came_ms: int) -> None:
        """`blob_data` is the blobs and their proofs. Only the beacon node that built them can do without them."""
        envelope = signed.message
        built = self.chain.built_payloads.get(envelope.payload.block_hash)
        if built is None:
            raise Refused(400, "no beacon node has built this payload")
        is_known = envelope.beacon_block_root in self.chain.envelopes
        if blob_data is None and built.blobs and node != built.node and not is_known:
            raise Refused(400, "this beacon node lacks the blobs")

        def check() -> None:
            assert blob_data is None or blob_data == (built.blobs, built.proofs), "other blobs"
            self.import_payload(signed, came_ms)

        self.judge("envelope", envelope.payload.slot_number, None, signed, came_ms, check)

    def reveal_builders_payload(self, root: bytes) -> None:
        envelope = self.chain.builder_envelopes[root]
        state = self.chain.store.block_states[root]
        spec = forks.spec_of(state)
        signature = spec.get_execution_payload_envelope_signature(state, envelope, BUILDER_KEY)
        self.import_payload(spec.SignedExecutionPayloadEnvelope(message=envelope, signature=signature), now_ms())

    def import_payload(self, signed: Any, came_ms: int) -> None:
        root = signed.message.beacon_block_root
        slot = signed.message.payload.slot_number
        self.gossip(slot, "execution_payload_envelope", signed)
        self.chain.spec_at(slot).on_execution_payload_envelope(self.chain.store, signed)
        self.chain.envelopes[root] = signed
        taken = list(getattr(signed.message.execution_requests, "validator_pq_registrations", ()))
        self.chain.pools.registrations = [each for each in self.chain.pools.registrations if each not in taken]
        self.chain.payload_arrival_ms[root] = self.chain.ms_into_slot(slot, came_ms)
        self.chain.events.append(("execution_payload_available", {"slot": slot, "block_root": root}))
        self.chain.note_change()


def run_check(check: Callable[[], None]) -> str:
    try:
        check()
    except Exception as error:  # noqa: BLE001 - The specification refuses with any exception.
        # Most assertions of the specification have no text, so the function's name has to tell the rule.
        function = traceback.extract_tb(error.__traceback__)[-1].name
        return f"{type(error).__name__}: {str(error) or function}"
    return ACCEPTED
