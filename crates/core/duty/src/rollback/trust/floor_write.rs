//! Tracks the write that raises the floors of the slashing ledger.

use qbft::Time;

/// The state of the write that raises the ledger's floors. A floor is the limit at or below which the ledger refuses to sign.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FloorWrite {
    /// No write is needed.
    Done,
    /// A write has to begin at this time.
    Due(Time),
    /// The ledger is writing.
    UnderWay,
    /// The ledger is writing. The required floors have risen since that write began, so a second write must follow.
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
