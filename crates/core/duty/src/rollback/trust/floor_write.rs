//! Tracks the write that raises the slashing ledger's floors, the limits at or below which it refuses to sign.

use qbft::Time;

/// The state of the write that raises the ledger's floors. A floor is the limit at or below which the ledger refuses to sign.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FloorWrite {
    /// The lower bounds for signing that the slashing DB has stored are up to date, so no write is needed.
    Done,
    /// New lower bounds for signing must be written to the slashing DB, starting at this time. The time is in the future only when a failed
    /// write is retried.
    Due(Time),
    /// A write that raises the slashing DB's lower bounds for signing is in progress, and no further write is needed after it.
    UnderWay,
    /// A write to the slashing DB is in progress, and another must follow. The epochs or slots up to which the DB must refuse to sign have
    /// risen since the first write started.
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
