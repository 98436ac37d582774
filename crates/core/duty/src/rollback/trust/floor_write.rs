//! Tracks whether the slashing DB needs a write to raise its *floors*: the epochs and slots at or below which it refuses to sign.

use qbft::Time;

/// Whether a write is due or in progress to raise the slashing DB's *floors*: the epochs and slots at or below which it refuses to sign.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FloorWrite {
    /// No write is needed. The slashing DB has already stored the latest epochs and slots at or below which this node must not sign.
    Done,
    /// A write is due at this time, to raise the epochs and slots at or below which the slashing DB refuses to sign. The time is in the
    /// future only when a failed write is retried.
    Due(Time),
    /// A write is in progress, to raise the epochs and slots at or below which the slashing DB refuses to sign. No further write has been
    /// requested since this one started.
    UnderWay,
    /// A write of the lower bounds for signing to the slashing DB is in progress. The bounds may have risen again since that write started,
    /// so a second write must follow.
    UnderWayAndDue,
}

impl FloorWrite {
    /// Requests an immediate write to the slashing DB, to update the epochs and slots at or below which it refuses to sign. If a write is
    /// already under way, the new one follows it.
    pub(super) fn schedule(&mut self, now: Time) {
        *self = match *self {
            FloorWrite::Done | FloorWrite::Due(_) => FloorWrite::Due(now),
            FloorWrite::UnderWay | FloorWrite::UnderWayAndDue => FloorWrite::UnderWayAndDue,
        };
    }
}
