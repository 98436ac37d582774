//! Tracks the write that raises the slashing ledger's floors, the limits at or below which it refuses to sign.

use qbft::Time;

/// The state of the write that raises the ledger's floors. A floor is the limit at or below which the ledger refuses to sign.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FloorWrite {
    /// The floors stored in the ledger are up to date, so no write is needed.
    Done,
    /// A write that raises the slashing ledger's lower bounds for signing is scheduled to start at this time.
    Due(Time),
    /// A write is in progress.
    UnderWay,
    /// A write is in progress, and a second write must follow, because the lower bounds for signing have risen since the first one started.
    UnderWayAndDue,
}

impl FloorWrite {
    /// Schedules a write for `now`. If a write is under way, another write follows it.
    pub(super) fn schedule(&mut self, now: Time) {
        *self = match *self {
            FloorWrite::Done | FloorWrite::Due(_) => FloorWrite::Due(now),
            FloorWrite::UnderWay | FloorWrite::UnderWayAndDue => FloorWrite::UnderWayAndDue,
        };
    }
}
