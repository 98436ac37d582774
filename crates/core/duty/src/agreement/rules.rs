//! A node's consensus configuration. All nodes of a cluster must use the same leader order and the same round timer.

use qbft::{Extra, LeaderOrder, Role, Round, Time, Timer};

use crate::window::Window;
use crate::{Duty, DutyKind};

/// The minimum duration of strict validation is f + 1 times this, one period for each leader that it takes to include an honest one.
///
/// During that time, a node rejects values that conflict with its own beacon node's view. That gives lagging beacon nodes time to catch up
/// before such differences are tolerated.
const GRACE_PERIOD_MS: u64 = 1_000;

/// The consensus configuration: who leads each round, when rounds end, and how values are sent between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConsensusRules {
    /// The order of leaders. Each instance shifts it by its slot and kind of duty.
    pub leaders: LeaderOrder,
    /// The length of a round in milliseconds.
    pub round_ms: u32,
    /// The extra time added to the rounds of a block proposal, because blocks are large.
    pub block_extra: Extra,
    /// The newest protocol that this node supports.
    pub protocol: Protocol,
    /// Whether this node's validator client cannot sign blinded blocks. Leaders normally blind their blocks before sending them, but none
    /// does while such a node is connected.
    pub needs_full_blocks: bool,
}

/// The consensus protocols that a node supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// Only Charon's protocol, as in earlier releases: every message carries the values that it refers to, and only the timer ends rounds.
    Charon,
    /// The node supports Phalanx's fast protocol as well as Charon's. It uses the fast protocol unless a connected peer supports only
    /// Charon's (docs/protocol/fast-protocol.md).
    Fast,
}

impl ConsensusRules {
    /// The rules of `/charon/consensus/qbft/2.0.0` (docs/protocol/wire.md 4.4 and 4.6).
    pub const CHARON: ConsensusRules = ConsensusRules {
        leaders: LeaderOrder::Rotating { offset: 0 },
        round_ms: Timer::CHARON_ROUND_MS,
        block_extra: Extra::EveryRound(500),
        protocol: Protocol::Charon,
        needs_full_blocks: false,
    };

    /// The rules used by this release. The leader order and timer match Charon's, so that Phalanx and Charon nodes can share a cluster.
    pub const FAST: ConsensusRules = ConsensusRules { protocol: Protocol::Fast, ..ConsensusRules::CHARON };

    /// Returns the QBFT configuration for the duty's consensus instance.
    pub(crate) fn instance(&self, duty: Duty, peers: usize, role: Role, window: &Window) -> qbft::Config {
        let extra = if duty.kind == DutyKind::Proposer { self.block_extra } else { Extra::None };
        let timer = Timer { anchor: window.due(duty), round_ms: self.round_ms, extra };
        let leaders = self.leaders.shifted(duty.leader_offset());
        qbft::Config { peers, leaders, timer, role, shortens_repeated_turns: self.protocol == Protocol::Fast }
    }
}

/// Returns for how many rounds a node rejects values that conflict with its own beacon node's view.
///
/// This is at least f + 1, so that one round has an honest leader. If rounds are shorter than `GRACE_PERIOD_MS`, more are needed to fill f
/// + 1 such periods, because beacon nodes need that time to catch up.
pub(super) fn strict_rounds(config: &qbft::Config) -> u64 {
    let leaders = qbft::faults(config.peers) as u64 + 1;
    leaders.max((leaders * GRACE_PERIOD_MS).div_ceil(config.timer.round_ms.max(1).into()))
}

/// Returns the time until which a node rejects values that conflict with its own beacon node's view, such as an attestation to an unknown
/// head.
///
/// This is the QBFT deadline of the last of the [`strict_rounds`]. It does not move if nodes end those rounds early.
pub(super) fn strict_until(config: &qbft::Config) -> Time {
    config.timer.deadline(Round::new(strict_rounds(config)).unwrap_or(Round::FIRST), false)
}

/// Returns how much of a round must be left, when a quorum enters it, for its leader to count as having had a chance to propose. Validation
/// may be relaxed after f + 1 such leaders.
///
/// This is slightly less than half a round, because an honest leader may get only half. A proposal extends its round, but does not move the
/// deadlines of later rounds. So the next usable round can start with only half its time left, and its leader must still count.
pub(super) fn least_turn_ms(config: &qbft::Config) -> i64 {
    i64::from(config.timer.round_ms) * 2 / 5
}
