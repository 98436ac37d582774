"""What happens in which slot of a run."""

from dataclasses import dataclass, field
from typing import Any

from forks import SLOTS_PER_EPOCH, SPECS, fulu, gloas, heze, izar

NO_BLOCK = "no block"
BID = "a builder's bid"
WITHHELD = "a builder's bid without its payload"
PAYLOAD_LACKING = "a beacon node lacks the last payload"

# The beacon node that lacks payloads.
LACKING_NODE = 1


@dataclass(frozen=True)
class Plan:
    genesis_time: int
    slot_ms: int
    fork_epochs: dict[Any, int]
    last_epoch: int
    incidents: dict[int, str]
    exiting_validator: int | None
    # The chain runs these validators itself. Their indices follow those of the cluster lock.
    solo_validators: range = range(0)
    # The solo validator that the cluster takes over at Izar.
    joining_validator: int | None = None
    # These have less stake than the others, which keeps them outside Izar's core.
    small_validators: tuple[int, ...] = ()
    izar_settings: dict[str, int] = field(default_factory=dict)

    @property
    def specs(self) -> list[Any]:
        """The scheduled forks, oldest first."""
        return [spec for spec in SPECS if spec in self.fork_epochs]

    def fork_slot(self, spec: Any) -> int:
        return self.fork_epochs[spec] * SLOTS_PER_EPOCH

    def spec_at(self, slot: int) -> Any:
        return next(spec for spec in reversed(self.specs) if self.fork_slot(spec) <= slot)

    def is_solo(self, validator: int, slot: int) -> bool:
        """Whether the chain signs for a validator in this slot. If not, the cluster must."""
        has_joined = validator == self.joining_validator and self.spec_at(slot) is izar
        return validator in self.solo_validators and not has_joined

    @property
    def end_slot(self) -> int:
        """The first slot that is not judged."""
        return (self.last_epoch + 1) * SLOTS_PER_EPOCH

    def lacks_payload(self, node: int, slot: int) -> bool:
        """Whether a beacon node has the head block in this slot, but not the block's payload."""
        return node == LACKING_NODE and self.incidents.get(slot) == PAYLOAD_LACKING


def across_the_forks(genesis_time: int, slot_ms: int) -> Plan:
    """Under both forks, slots stay empty and a builder wins. A builder is active once an epoch is final, so from slot 32 on."""
    under_gloas = {26: NO_BLOCK, 33: BID, 35: WITHHELD, 36: WITHHELD, 37: NO_BLOCK, 38: BID}
    under_heze = {42: NO_BLOCK, 44: BID, 46: WITHHELD, 49: WITHHELD, 50: NO_BLOCK, 51: BID}
    epochs = {fulu: 0, gloas: 2, heze: 5}
    return Plan(genesis_time, slot_ms, epochs, last_epoch=6, incidents=under_gloas | under_heze, exiting_validator=0)


def one_epoch_apart(genesis_time: int, slot_ms: int) -> Plan:
    """Heze's first preferences are due as Gloas begins. Heze's first slot stays empty, so its votes are for a Gloas block."""
    epochs = {fulu: 0, gloas: 2, heze: 3}
    return Plan(genesis_time, slot_ms, epochs, last_epoch=4, incidents={24: NO_BLOCK}, exiting_validator=0)


def same_epoch(genesis_time: int, slot_ms: int) -> Plan:
    """The chain passes from Fulu straight to Heze."""
    epochs = {fulu: 0, gloas: 2, heze: 2}
    return Plan(genesis_time, slot_ms, epochs, last_epoch=3, incidents={}, exiting_validator=0)


def payload_lacking(genesis_time: int, slot_ms: int) -> Plan:
    """One beacon node builds blocks that leave out their parent's payload. The fork choice would drop such a block."""
    incidents = dict.fromkeys(range(10, 23), PAYLOAD_LACKING)
    epochs = {fulu: 0, gloas: 1, heze: 2}
    return Plan(genesis_time, slot_ms, epochs, last_epoch=2, incidents=incidents, exiting_validator=None)


def into_izar(genesis_time: int, slot_ms: int, izar_epoch: int) -> Plan:
    """The chain starts at Heze. Under Izar the cluster has validators 0 to 4, of which it must make and register the keys.

    Three of them are in the core of eight, so the chain cannot finalize without them. In each epoch, one of the other
    two is in the orbit and one rests.
    """
    return Plan(
        genesis_time,
        slot_ms,
        {fulu: 0, gloas: 0, heze: 0, izar: izar_epoch},
        # The upgrade draws the duties of two epochs. The third is the first ordinary one.
        last_epoch=izar_epoch + 2,
        incidents={},
        exiting_validator=None,
        solo_validators=range(4, 10),
        joining_validator=4,
        small_validators=(2, 3),
        izar_settings={"CORE_SIZE": 8, "ORBIT_SIZE": 1},
    )


PLANS = {
    "across-the-forks": across_the_forks,
    "one-epoch-apart": one_epoch_apart,
    "same-epoch": same_epoch,
    "payload-lacking": payload_lacking,
}
