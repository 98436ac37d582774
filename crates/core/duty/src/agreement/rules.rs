//! A node's consensus configuration. All nodes of a cluster must use the same leader order and the same round timer.

use qbft::{Extra, LeaderOrder, Role, Round, Time, Timer};

use crate::window::Window;
use crate::{Duty, DutyKind};

/// The unit of the grace period in which lagging beacon nodes can catch up. The grace period lasts at least f + 1 times this duration,
/// where f is the number of faulty nodes tolerated. In a cluster of four, that is at least two seconds.
///
/// During the grace period, a node rejects proposals that conflict with its own beacon node's view, since the conflict may disappear as
/// blocks arrive. Afterwards the node may accept such proposals, so as not to miss the duty.
const GRACE_PERIOD_MS: u64 = 1_000;

/// The consensus configuration: who leads each round, when rounds end, and how values are sent between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConsensusRules {
    /// The order in which nodes lead the rounds. Each duty starts at a different point in this order, computed from its slot and kind
    /// (`Duty::leader_offset`).
    pub leaders: LeaderOrder,
    pub round_ms: u32,
    /// The extra time added to the rounds of a block proposal, because blocks are large.
    pub block_extra: Extra,
    /// Whether this node supports only Charon's consensus protocol, or also Phalanx's faster one.
    pub protocol: Protocol,
    /// True if this node's validator client can sign only full blocks. A consensus leader normally proposes its block in blinded form, but
    /// sends the full block while any node with this setting is connected.
    pub needs_full_blocks: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// The node supports only the QBFT protocol of Charon, as earlier Phalanx releases did. Every consensus message carries the full data
    /// that it votes on, and a round that fails always runs until its timer expires.
    Charon,
    /// The node supports both the QBFT protocol of Charon and Phalanx's faster variant, in which votes carry only hashes and stalled rounds
    /// can be skipped (docs/protocol/fast-protocol.md). It uses the faster one unless a connected peer supports only Charon's.
    Fast,
}

impl ConsensusRules {
    /// The leader order, round timer and protocol of Charon, whose consensus protocol ID is `/charon/consensus/qbft/2.0.0`
    /// (docs/protocol/wire.md 4.4 and 4.6).
    pub const CHARON: ConsensusRules = ConsensusRules {
        leaders: LeaderOrder::Rotating { offset: 0 },
        round_ms: Timer::CHARON_ROUND_MS,
        block_extra: Extra::EveryRound(500),
        protocol: Protocol::Charon,
        needs_full_blocks: false,
    };

    /// The consensus settings of this release, which enable Phalanx's faster protocol. The leader order and round timer stay the same as
    /// Charon's, so that Phalanx and Charon nodes can share a cluster.
    pub const FAST: ConsensusRules = ConsensusRules { protocol: Protocol::Fast, ..ConsensusRules::CHARON };

    pub(crate) fn instance(&self, duty: Duty, peers: usize, role: Role, window: &Window) -> qbft::Config {
        let extra = if duty.kind == DutyKind::Proposer { self.block_extra } else { Extra::None };
        let timer = Timer { anchor: window.due(duty), round_ms: self.round_ms, extra };
        let leaders = self.leaders.shifted(duty.leader_offset());
        qbft::Config { peers, leaders, timer, role, shortens_repeated_turns: self.protocol == Protocol::Fast }
    }
}

/// Returns for how many rounds a node rejects values that conflict with its own beacon node's view.
///
/// This is at least f + 1, where f is the number of faulty nodes tolerated, so that one round has an honest leader. The rounds must also
/// last at least (f + 1) × `GRACE_PERIOD_MS` in total, so that lagging beacon nodes can catch up.
pub(super) fn strict_rounds(config: &qbft::Config) -> u64 {
    let leaders = qbft::faults(config.peers) as u64 + 1;
    leaders.max((leaders * GRACE_PERIOD_MS).div_ceil(config.timer.round_ms.max(1).into()))
}

/// Returns the time until which a node rejects proposals that its own beacon node does not confirm, such as an attestation to an unknown
/// head. Afterwards the node may accept them, so as not to miss the duty.
///
/// The node insists for [`strict_rounds`] rounds, which is long enough for an honest leader to propose and for lagging beacon nodes to
/// catch up. The result is the time at which the last of these rounds is scheduled to end, even if the nodes end rounds early.
pub(super) fn strict_until(config: &qbft::Config) -> Time {
    config.timer.deadline(Round::new(strict_rounds(config)).unwrap_or(Round::FIRST), false)
}

/// Returns how much time a leader needs for a fair chance to propose: 40% of a round, measured from when a quorum has entered the round. A
/// node counts the leaders that had such a chance. After f + 1 of them, an honest leader has tried, so the node may validate proposals more
/// leniently.
///
/// A whole round would be too much to require. Deadlines are fixed, so if the previous round overruns, an honest leader may get only half a
/// round.
pub(super) fn least_turn_ms(config: &qbft::Config) -> i64 {
    i64::from(config.timer.round_ms) * 2 / 5
}
