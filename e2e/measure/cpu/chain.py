"""The state of one cluster's mock chain: its validators' duties, and what they have submitted. No signature is verified.

The cluster is a tiny part of a million validators. Each of its validators attests once per epoch in a committee of 490, so one in 30
aggregates. None proposes or sits in the sync committee.
"""

from collections.abc import Iterable
from dataclasses import dataclass

from blocks import INCLUDED_SLOTS, Block
from spec import COMMITTEE_SIZE, COMMITTEES, EPOCH_SLOTS, now

FIRST_INDEX = 2_000_000

# The cluster's first validator attests so many slots after `first_duty`, and each further one a slot later, modulo an epoch.
FIRST_VALIDATOR_OFFSET = 8


@dataclass(frozen=True)
class Duty:
    """An attester duty, with the Beacon API's field names."""

    pubkey: str
    validator_index: int
    slot: int
    committee_index: int
    committee_length: int
    committees_at_slot: int
    validator_committee_index: int

    @property
    def aggregation_bit(self) -> int:
        """The validator's bit in an aggregate of all committees."""
        return 1 << (self.committee_index * COMMITTEE_SIZE + self.validator_committee_index)


@dataclass(frozen=True)
class DutyId:
    slot: int
    validator_index: int


@dataclass(frozen=True)
class Submission:
    """The first copy of a message that has reached the beacon node."""

    # In slots since genesis.
    received_at: float
    # For an aggregate, the selection proof: the aggregate itself differs between clusters.
    signature: str


Submissions = dict[DutyId, Submission]


class Chain:
    """The validators have no duties before the slot `first_duty`, so nodes that are still starting miss none."""

    def __init__(self, pubkeys: list[str], first_duty: int) -> None:
        self.pubkeys = dict(enumerate(pubkeys, FIRST_INDEX))
        self.first_duty = first_duty
        # The indices of the validators whose exit is weeks away.
        self.exiting: set[int] = set()

        self.head = int(now()) - 1
        self.announced_at: dict[int, float] = {}
        self.attestations: Submissions = {}
        self.aggregates: Submissions = {}
        self.absent: dict[int, int] = {}

    def find_validators(self, ids: Iterable[str]) -> list[int]:
        """The indices of the cluster's validators among a request's keys or indices. An empty request means all."""
        wanted = set(ids)
        return [index for index, key in self.pubkeys.items() if not wanted or key in wanted or str(index) in wanted]

    def duties(self, slot: int) -> list[Duty]:
        if slot < self.first_duty:
            return []

        first = FIRST_INDEX + (slot - self.first_duty - FIRST_VALIDATOR_OFFSET) % EPOCH_SLOTS
        attesters = range(first, FIRST_INDEX + len(self.pubkeys), EPOCH_SLOTS)
        return [
            Duty(
                pubkey=self.pubkeys[index],
                validator_index=index,
                slot=slot,
                committee_index=(position * 7 + slot) % COMMITTEES,
                committee_length=COMMITTEE_SIZE,
                committees_at_slot=COMMITTEES,
                validator_committee_index=position,
            )
            for position, index in enumerate(attesters)
        ]

    def add_block(self) -> None:
        """Advances the head by one slot.

        The block leaves out the attestations that the cluster has not submitted. A node's gap check would take them for a second
        signer's, and one missed duty at the start would stop the cluster for two epochs.
        """
        missed = (
            duty for duty in self.duties(self.head) if DutyId(duty.slot, duty.validator_index) not in self.attestations
        )
        self.absent[self.head] = sum(duty.aggregation_bit for duty in missed)

        self.head += 1
        self.announced_at[self.head] = now()

    def block(self, slot: int) -> Block:
        return Block(slot, tuple(self.absent.get(slot - age, 0) for age in range(1, INCLUDED_SLOTS + 1)))
