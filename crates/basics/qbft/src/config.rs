//! The configuration of a consensus instance: cluster size, leader order, round timer and this node's role.

use crate::quorum::{faults, quorum};
use crate::{PeerIndex, Round, Time, Timer};

/// A lower bound on the period of the slow timer (`Input::SlowTimer`), in normal round lengths. With one-second rounds, the bound is 12
/// seconds.
///
/// On a network with a three-second round trip, 12 seconds are enough for one round to fail and be skipped, and for the next round to
/// finish.
const LEAST_SLOW_ROUNDS: u64 = 12;

/// The configuration of one consensus instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Config {
    /// Number of operators, 1 to 256.
    pub peers: usize,
    /// The order in which the peers lead the rounds.
    pub leaders: LeaderOrder,
    /// The timer that determines when each round ends.
    pub timer: Timer,
    /// Whether this node votes.
    pub role: Role,
    /// Whether to shorten a round if its leader would otherwise get two turns in a row.
    ///
    /// Rounds have fixed deadlines, but a proposal extends its round. For example, an extended round 3 uses up the time of rounds 4 to 6,
    /// so round 7 runs next, and then round 15. With four nodes, rounds 3, 7 and 15 have the same leader. That leader could stall consensus
    /// forever by making a useless proposal in each.
    ///
    /// With this setting, the extended round 3 ends one round length earlier. Round 6 then runs next, with a different leader. Round 1 is
    /// never shortened.
    ///
    /// Nodes need not agree on the setting, because a node also leaves a round once f + 1 others have left it.
    pub shortens_repeated_turns: bool,
}

/// Determines the leader of each round. In a cluster of n nodes, any n consecutive rounds have n different leaders. Callers rely on this:
/// with at most f Byzantine nodes, one of any f + 1 consecutive rounds has an honest leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaderOrder {
    /// The peers lead in turn, as in Charon. The leader's index is (`offset` + round) modulo the number of peers.
    Rotating {
        /// The number added to the round to get the leader's index. It varies from one duty's consensus to the next, so that the first
        /// leader changes.
        offset: u64,
    },
}

impl LeaderOrder {
    /// Returns the same rotation, starting `places` peers later.
    pub const fn shifted(self, places: u64) -> LeaderOrder {
        let LeaderOrder::Rotating { offset } = self;
        LeaderOrder::Rotating { offset: offset.wrapping_add(places) }
    }
}

/// Whether this node votes in a QBFT consensus instance, or only learns the decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// A full participant, which proposes, votes, changes rounds and decides.
    Voter,
    /// A node that only learns the decision and sends its proof to others. This role is for a node that may have forgotten its votes, for
    /// example after a restart during a duty. It sends no votes, so it cannot contradict its earlier ones.
    Observer,
}

impl Config {
    /// The peer that proposes in `round`.
    pub fn leader(&self, round: Round) -> PeerIndex {
        let peers = self.peers as u64;
        let LeaderOrder::Rotating { offset } = self.leaders;
        PeerIndex(((offset % peers + round.number() % peers) % peers) as u8)
    }

    /// Returns when `round` ends. `doubled` is true once a justified PRE_PREPARE has arrived in that round, which doubles the timer.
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

    /// Returns when `round` times out under the timer for slow networks.
    ///
    /// The slow timer groups the rounds into periods, and a round lasts until the end of its period. With four nodes and one-second rounds,
    /// a period is 13 rounds. So round 1 times out after 13 seconds, and the node jumps to round 14, which times out after another 13
    /// seconds.
    ///
    /// A period is longer than `LEAST_SLOW_ROUNDS` rounds. Its length is one more than a multiple of the number of nodes, so that each
    /// period starts with a new leader.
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
