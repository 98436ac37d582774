//! The configuration of a consensus instance: cluster size, leader order, round timer and this node's role.

use crate::quorum::{faults, quorum};
use crate::{PeerIndex, Round, Time, Timer};

/// The minimum time between two round timeouts while `Input::SlowTimer` is on, as a multiple of the normal round length. With one-second
/// rounds, this is 12 seconds. On a network with a three-second round trip, that is enough for one round to fail and another to finish.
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
    /// Whether to stop a leader from getting two turns in a row, with which it could stall consensus forever.
    ///
    /// A proposal extends its round. That uses up the time of some later rounds, so their leaders are skipped, and the same leader may be
    /// next again. If so, this setting shortens the extension by one round length, which gives another leader a turn. Round 1 is never
    /// shortened.
    ///
    /// Nodes need not agree on the setting, because a node also leaves a round once f + 1 others have left it.
    pub shortens_repeated_turns: bool,
}

/// Determines the leader of each round. Any n consecutive rounds have n different leaders. Callers rely on this to conclude that one of f +
/// 1 rounds had an honest leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaderOrder {
    /// The leader is peer (offset + round) mod n, as in Charon.
    Rotating {
        /// The rotation's starting offset. It varies between instances, so that the first leader changes.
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
    /// That timer ends rounds in groups. Every round in a group gets the normal deadline of the group's last round, so the first can use
    /// the time of the whole group.
    ///
    /// The group size is `LEAST_SLOW_ROUNDS`, rounded up to whole rotations of the leaders. One more round is then added, so that each
    /// group starts with the next leader.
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
