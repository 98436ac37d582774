"""The validators that the chain runs itself, with ordinary keys. They propose and attest, and have no other duty."""

import contextlib
from collections.abc import Callable
from typing import Any

import duties
import production
from chain import now_ms
from encoding import Refused
from eth_consensus_specs.utils import bls, xmss
from eth_xmss_vrf import VrfSecretKey
from forks import OWNER, heze, izar, root_of
from judge import Judge
from plan import Plan

# The beacon node of these validators, which comes after the cluster's.
SOLO_NODE = 4


class SoloKeys:
    def __init__(self, index: int, last_slot: int) -> None:
        self.bls_secret = 1000 + index
        self.seed = bytes([index]) * 32
        self.vrf = VrfSecretKey.from_seed(self.seed, 0, last_slot)
        self.leaves = izar.XMSSLeafCounter(izar.Uint64(0))

    def secret(self, spec: Any) -> tuple:
        """The last arguments of a fork's signing functions. Under Izar, each call takes a new leaf."""
        if spec is izar:
            return self.seed, izar.get_next_xmss_leaf_index(self.leaves)
        return (self.bls_secret,)

    def randao_reveal(self, spec: Any, state: Any) -> Any:
        if spec is izar:
            return izar.VRFProof.decode_bytes(self.vrf.prove(int(state.slot)))
        return spec.get_epoch_signature(state, spec.BeaconBlock(slot=state.slot), self.bls_secret)


class SoloValidators:
    """The judge treats their messages as it treats the cluster's."""

    def __init__(self, plan: Plan) -> None:
        self.plan = plan
        self.keys = {index: SoloKeys(index, plan.end_slot) for index in plan.solo_validators}
        # The last slot of each duty.
        self.done: dict[Callable, int] = {}

    def bls_keys(self) -> list[bytes]:
        return [bls.SkToPk(keys.bls_secret) for keys in self.keys.values()]

    def registrations(self) -> list:
        """The requests of all but the joining validator, whose key the cluster makes."""
        return [
            heze.ValidatorPQRegistrationRequest(
                source_address=OWNER,
                validator_pubkey=bls.SkToPk(keys.bls_secret),
                pq_data=xmss.SkToPk(keys.seed) + keys.vrf.public_key,
            )
            for index, keys in self.keys.items()
            if index != self.plan.joining_validator
        ]

    def do_duties(self, judge: Judge) -> None:
        """Does each duty of the current slot once, when it is due."""
        slot = judge.chain.slot
        if not self.keys or slot > self.plan.end_slot:
            return
        progress = judge.chain.ms_into_slot(slot, now_ms()) / self.plan.slot_ms
        for due, duty in ((0, self.propose), (0.25, self.attest), (0.75, self.aggregate)):
            if progress >= due and self.done.get(duty) != slot:
                self.done[duty] = slot
                # The judge has recorded the refusal, which fails the run.
                with contextlib.suppress(Refused):
                    duty(judge, slot)

    def propose(self, judge: Judge, slot: int) -> None:
        chain = judge.chain
        proposer = duties.proposer(chain, slot)
        if slot == 0 or not self.plan.is_solo(proposer, slot):
            return
        spec, state, keys = chain.spec_at(slot), chain.state_at(slot), self.keys[proposer]
        order = production.Order(slot, keys.randao_reveal(spec, state), bytes(32), SOLO_NODE)
        block, envelope = production.produce_with_bid(chain, order, wants_bids=False)
        signature = spec.get_block_signature(state, block, *keys.secret(spec))
        judge.on_block(spec.SignedBeaconBlock(message=block, signature=signature), now_ms())
        signature = spec.get_execution_payload_envelope_signature(state, envelope, *keys.secret(spec))
        signed = spec.SignedExecutionPayloadEnvelope(message=envelope, signature=signature)
        judge.on_envelope(signed, None, SOLO_NODE, now_ms())

    def attest(self, judge: Judge, slot: int) -> None:
        chain = judge.chain
        spec, state = chain.spec_at(slot), chain.state_at(slot)
        data = duties.attestation_data(chain, slot, SOLO_NODE)
        for committee, members in enumerate(duties.committees(chain, slot)):
            for member in members:
                if self.plan.is_solo(member, slot):
                    signature = spec.get_attestation_signature(state, data, *self.keys[member].secret(spec))
                    single = spec.SingleAttestation(
                        committee_index=committee, attester_index=member, data=data, signature=signature
                    )
                    judge.on_attestation(single, now_ms())

    def aggregate(self, judge: Judge, slot: int) -> None:
        """Before Izar, blocks take only aggregates. These go straight into the pool."""
        chain = judge.chain
        if chain.spec_at(slot) is izar:
            return
        for single in chain.pools.single_attestations(range(slot, slot + 1)):
            if self.plan.is_solo(int(single.attester_index), slot):
                aggregate = duties.aggregate(chain, slot, root_of(single.data), int(single.committee_index))
                chain.pools.aggregates[slot].append(aggregate)
