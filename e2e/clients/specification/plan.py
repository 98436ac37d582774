"""What happens in which slot of a run."""

from dataclasses import dataclass

from forks import SLOTS_PER_EPOCH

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
    fork_epoch: int
    last_epoch: int
    incidents: dict[int, str]
    exiting_validator: int | None

    @property
    def fork_slot(self) -> int:
        return self.fork_epoch * SLOTS_PER_EPOCH

    @property
    def end_slot(self) -> int:
        """The first slot that is not judged."""
        return (self.last_epoch + 1) * SLOTS_PER_EPOCH

    def lacks_payload(self, node: int, slot: int) -> bool:
        """Whether a beacon node has the head block in this slot, but not the block's payload."""
        return node == LACKING_NODE and self.incidents.get(slot) == PAYLOAD_LACKING


def across_the_fork(genesis_time: int, slot_ms: int) -> Plan:
    """Two slots stay empty, and a builder wins four. A builder is active once an epoch is final, so from slot 32 on."""
    incidents = {26: NO_BLOCK, 33: BID, 35: WITHHELD, 37: WITHHELD, 38: NO_BLOCK, 39: BID}
    return Plan(genesis_time, slot_ms, fork_epoch=2, last_epoch=4, incidents=incidents, exiting_validator=0)


def payload_lacking(genesis_time: int, slot_ms: int) -> Plan:
    """One beacon node builds blocks that leave out their parent's payload. The fork choice would drop such a block."""
    incidents = dict.fromkeys(range(10, 19), PAYLOAD_LACKING)
    return Plan(genesis_time, slot_ms, fork_epoch=1, last_epoch=2, incidents=incidents, exiting_validator=None)


PLANS = {"across-the-fork": across_the_fork, "payload-lacking": payload_lacking}
