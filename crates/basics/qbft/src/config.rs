//! The configuration of an instance.

use crate::quorum::{faults, quorum};
use crate::{PeerIndex, Round, Time, Timer};

/// A slow timer's period is longer than so many rounds. With a round trip of three seconds that is enough for a first round that fails, and
/// for one more.
const LEAST_SLOW_ROUNDS: u64 = 12;

/// The configuration of one instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Config {
    /// Number of operators, 1 to 256.
    pub peers: usize,
    /// Who proposes in each round.
    pub leaders: LeaderOrder,
    /// When each round ends.
    pub timer: Timer,
    /// Whether this node votes.
    pub role: Role,
    /// Whether a doubled round ends one round's length early if its leader would also lead the next round that has time left. Otherwise
    /// that leader can hold the instance for ever. Nodes need not agree on this: f + 1 nodes that leave the round move the others.
    pub shortens_repeated_turns: bool,
}

/// Who leads the rounds of an instance. Any n rounds in a row have n different leaders: callers rely on that when they conclude that
/// one of f + 1 rounds had an honest leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaderOrder {
    /// Peer (offset + round) mod n leads, as in Charon.
    Rotating {
        /// Differs from instance to instance, so that the first leader changes.
        offset: u64,
    },
}

impl LeaderOrder {
    /// The same order, beginning so many places later.
    pub const fn shifted(self, places: u64) -> LeaderOrder {
        let LeaderOrder::Rotating { offset } = self;
        LeaderOrder::Rotating { offset: offset.wrapping_add(places) }
    }
}

/// The role of this node in an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Proposes, votes, changes rounds, decides.
    Voter,
    /// Only learns the decision and proves it to others. For a node that may have forgotten its votes, for example after a restart
    /// during a duty. It sends no votes, so it cannot contradict them.
    Observer,
}

impl Config {
    /// The peer that proposes in `round`.
    pub fn leader(&self, round: Round) -> PeerIndex {
        let peers = self.peers as u64;
        let LeaderOrder::Rotating { offset } = self.leaders;
        PeerIndex(((offset % peers + round.number() % peers) % peers) as u8)
    }

    /// When `round` ends; `doubled` once a justified PRE_PREPARE has arrived in it.
    pub(crate) fn deadline(&self, round: Round, doubled: bool) -> Time {
        let end = self.timer.deadline(round, doubled);
        // All rounds up to 2r are over when a doubled round r ends, so round 2r + 1 is the next one with time.
        let next = Round::new(round.number().saturating_mul(2).saturating_add(1)).unwrap_or(round);
        let is_repeated = doubled && round > Round::FIRST && self.leader(next) == self.leader(round);
        match self.shortens_repeated_turns && is_repeated {
            true => end.plus_ms(-i64::from(self.timer.round_ms)),
            false => end,
        }
    }

    /// When a slow timer ends `round`: with the last round of its period. A period has one round more than a multiple of the peers, so that
    /// each begins with the next leader.
    pub(crate) fn slow_deadline(&self, round: Round) -> Time {
        let period = LEAST_SLOW_ROUNDS.next_multiple_of(self.peers as u64) + 1;
        let last = round.number().checked_next_multiple_of(period).and_then(Round::new);
        self.timer.deadline(last.unwrap_or(round), false)
    }

    pub(crate) fn quorum(&self) -> usize {
        quorum(self.peers)
    }

    pub(crate) fn faults(&self) -> usize {
        faults(self.peers)
    }

    pub(crate) fn has(&self, peer: PeerIndex) -> bool {
        usize::from(peer.0) < self.peers
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Extra, Time};

    #[test]
    fn the_leader_changes_with_slot_duty_and_round() {
        let led = |leader_offset, round| {
            let timer = Timer { anchor: Time(0), round_ms: Timer::CHARON_ROUND_MS, extra: Extra::None };
            let config = Config {
                peers: 4,
                leaders: LeaderOrder::Rotating { offset: leader_offset },
                timer,
                role: Role::Voter,
                shortens_repeated_turns: false,
            };
            config.leader(Round::new(round).expect("not zero")).0
        };
        let attester = |slot: u64| slot + 2;
        assert_eq!(led(attester(0), 1), 3, "docs/protocol/wire.md 4.4: (s + 3) mod n");
        assert_eq!(led(attester(1), 1), 0);
        assert_eq!(led(attester(1), 2), 1);
        assert_eq!(led(u64::MAX, u64::MAX), 2, "no overflow: both are 3 mod 4");
    }
}
