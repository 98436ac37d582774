"""What happens in which slot of a run."""

from dataclasses import dataclass
from typing import Any

from forks import SLOTS_PER_EPOCH, SPECS, fulu, gloas, heze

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

    def fork_slot(self, spec: Any) -> int:
        return self.fork_epochs[spec] * SLOTS_PER_EPOCH

    def spec_at(self, slot: int) -> Any:
        return next(spec for spec in reversed(SPECS) if self.fork_slot(spec) <= slot)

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


PLANS = {
    "across-the-forks": across_the_forks,
    "one-epoch-apart": one_epoch_apart,
    "same-epoch": same_epoch,
    "payload-lacking": payload_lacking,
}
