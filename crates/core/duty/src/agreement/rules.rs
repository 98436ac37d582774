//! The rules of consensus of a node. All nodes of a cluster must have the same leaders and the same timer.

use qbft::{Extra, LeaderOrder, Role, Round, Time, Timer};

use crate::window::Window;
use crate::{Duty, DutyKind};

/// The time that honest differences between beacon nodes get to disappear, for each of f + 1 leaders.
const TIMEOUT_MS: u64 = 1_000;

/// Who leads a round, when it ends, and how values travel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConsensusRules {
    /// The order of leaders. Each instance shifts it by its slot and kind of duty.
    pub leaders: LeaderOrder,
    /// The length of a round in milliseconds.
    pub round_ms: u32,
    /// The time that is added to the rounds of a block, because blocks are large.
    pub block_extra: Extra,
    /// The newest protocol that this node speaks.
    pub protocol: Protocol,
    /// Whether this node's validator client signs only full blocks. No node blinds a block while this one is connected.
    pub needs_full_blocks: bool,
}

/// The protocols of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// Only Charon's, as earlier releases did: every message brings the values that it names, and rounds end by the timer.
    Charon,
    /// Also the fast protocol, whose rules the node uses while no connected peer is old (docs/protocol/fast-protocol.md).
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

    /// The rules of a node of this release. Leaders and timer are Charon's, so that both can be in one cluster.
    pub const FAST: ConsensusRules = ConsensusRules { protocol: Protocol::Fast, ..ConsensusRules::CHARON };

    /// The configuration of the duty's instance.
    pub(crate) fn instance(&self, duty: Duty, peers: usize, role: Role, window: &Window) -> qbft::Config {
        let extra = if duty.kind == DutyKind::Proposer { self.block_extra } else { Extra::None };
        let timer = Timer { anchor: window.due(duty), round_ms: self.round_ms, extra };
        let leaders = self.leaders.shifted(duty.leader_offset());
        qbft::Config { peers, leaders, timer, role, shortens_repeated_turns: self.protocol == Protocol::Fast }
    }
}

/// For how many rounds values are judged by the strict rules: one round for each of f + 1 leaders, and at least f + 1 seconds, because
/// beacon nodes do not catch up faster when rounds are shorter.
pub(super) fn strict_rounds(config: &qbft::Config) -> u64 {
    let leaders = qbft::faults(config.peers) as u64 + 1;
    leaders.max((leaders * TIMEOUT_MS).div_ceil(config.timer.round_ms.max(1).into()))
}

/// Until when values are judged by the strict rules if rounds can be skipped: until the timer would end the last of the [`strict_rounds`].
pub(super) fn strict_until(config: &qbft::Config) -> Time {
    config.timer.deadline(Round::new(strict_rounds(config)).unwrap_or(Round::FIRST), false)
}

/// The least time that a round must have left when a quorum has entered it, to count as its leader's turn.
///
/// Deadlines are absolute, so a doubled round uses up the time of the rounds after it. Their leaders had no turn. The first round that
/// still has time has half a round or more, and this bound lies just below that.
pub(super) fn least_turn_ms(config: &qbft::Config) -> i64 {
    i64::from(config.timer.round_ms) * 2 / 5
}
