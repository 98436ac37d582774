//! Computes QBFT round deadlines as absolute times, with the *eager double linear* timer:
//!
//! - Eager: the timer starts when the duty is due, even if this node is not ready.
//! - Linear: round r normally ends r round lengths after that start.
//! - Double: if its leader's proposal arrives, round r ends 2r round lengths after that start instead.

use crate::{Round, Time};

/// Computes round deadlines. All nodes in a cluster must use the same timer, including those that run Charon.
///
/// Deadlines count from `anchor`, when the duty is due, so all nodes change rounds together.
///
/// - Round r normally ends at `anchor` + r × `round_ms`.
/// - Once its leader's justified proposal arrives, round r ends at `anchor` + 2r × `round_ms` instead, to leave time for voting.
///
/// A node skips every round whose deadline has already passed. Such skips can give a Byzantine leader one turn after another, and so let it
/// stall consensus. [`Config::shortens_repeated_turns`](crate::Config::shortens_repeated_turns) prevents that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timer {
    /// When the duty is due: the start time of its slot, plus the duty's offset within the slot. Round deadlines are counted from this
    /// time.
    pub anchor: Time,
    /// The length of a round in milliseconds.
    pub round_ms: u32,
    /// The time added to the rounds of a block proposal, because blocks are slow to fetch and send. Other duties get none.
    pub extra: Extra,
}

/// Extra time that is added to consensus deadlines. Block proposals need it, because blocks are slow to fetch and send.
///
/// Phalanx uses `EveryRound(500)` for block proposals. `FirstRound` describes the timer of older Charon releases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extra {
    /// Consensus rounds get no extra time on top of their normal length. Used for every duty except block proposals.
    None,
    /// Adds this many milliseconds to round 1 only, as Charon does before v1.11.0-rc2.
    FirstRound(u32),
    /// Shifts all round deadlines later by this many milliseconds. The shift does not accumulate from round to round. Charon does this for
    /// block proposals from v1.11.0-rc2 on.
    EveryRound(u32),
}

impl Timer {
    /// The length of a consensus round in Charon, in milliseconds.
    pub const CHARON_ROUND_MS: u32 = 1_000;

    /// Returns when `round` ends. All deadlines are measured from the time at which the duty is due.
    ///
    /// Set `doubled` once the leader's justified proposal (PRE_PREPARE) has arrived in that round. The deadline is then twice as far from
    /// the due time, which leaves time for voting.
    pub fn deadline(&self, round: Round, doubled: bool) -> Time {
        let length_ms = self.length_ms(round);
        let first = self.anchor.plus_ms(length_ms);
        if doubled { first.plus_ms(length_ms) } else { first }
    }

    fn length_ms(&self, round: Round) -> i64 {
        let extra_ms = match self.extra {
            Extra::FirstRound(ms) if round == Round::FIRST => ms,
            Extra::EveryRound(ms) => ms,
            Extra::FirstRound(_) | Extra::None => 0,
        };
        let rounds = i64::try_from(round.number()).unwrap_or(i64::MAX);
        rounds.saturating_mul(self.round_ms.into()).saturating_add(extra_ms.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: i64 = 1_000_000_000;

    fn end(extra: Extra, round: u64, doubled: bool) -> Time {
        Timer { anchor: Time(100), round_ms: Timer::CHARON_ROUND_MS, extra }
            .deadline(Round::new(round).expect("not zero"), doubled)
    }

    #[test]
    fn rounds_are_linear_and_double_with_a_proposal() {
        assert_eq!(end(Extra::None, 1, false), Time(100 + SECOND));
        assert_eq!(end(Extra::None, 1, true), Time(100 + 2 * SECOND));
        assert_eq!(end(Extra::None, 3, false), Time(100 + 3 * SECOND));
        assert_eq!(end(Extra::None, 3, true), Time(100 + 6 * SECOND));
    }

    #[test]
    fn rounds_are_as_long_as_the_timer_says() {
        let timer = Timer { anchor: Time(0), round_ms: 300, extra: Extra::None };
        assert_eq!(timer.deadline(Round::new(3).expect("not zero"), false), Time(0).plus_ms(900));
    }

    #[test]
    fn extra_time_doubles_too() {
        assert_eq!(end(Extra::FirstRound(500), 1, true), Time(100 + 3 * SECOND));
        assert_eq!(end(Extra::FirstRound(500), 2, true), Time(100 + 4 * SECOND));
        assert_eq!(end(Extra::EveryRound(500), 2, true), Time(100 + 5 * SECOND));
    }

    #[test]
    fn the_last_round_does_not_overflow() {
        assert_eq!(end(Extra::EveryRound(500), u64::MAX, true), Time(i64::MAX));
    }
}
