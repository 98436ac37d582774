//! What the engine reports for the log, the metrics and the dashboard.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use bls::ShareIndex;
use cluster::GroupKey;
use eth::{Epoch, Root};
use qbft::{Hash, PeerIndex, Round};
use slashing::{Rejection, Watermark};

use crate::beacon_nodes::{Condition, Exposure, Overview, Side};
use crate::priority::CommonPriorities;
use crate::{
    BeaconNodeId, ClusterProtocol, DoppelgangerEnd, DuplicateStatus, Duty, InstanceId, Lead, Reason,
    TrustReason,
};

/// An event to count or to log. A notice steers nothing: a caller that drops all notices does its duties just the same.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EngineEvent {
    /// The duty's instance began.
    Started(Duty),
    /// A round timed out.
    RoundTimeout {
        /// The duty.
        duty: Duty,
        /// The round that ended.
        round: Round,
        /// Its leader.
        leader: PeerIndex,
        /// What was waited for.
        missing: qbft::Missing,
    },
    /// This node has asked its peers to skip a round. The round ends early only if a quorum asks.
    SkipRequested {
        /// The duty.
        duty: Duty,
        /// The round to leave.
        round: Round,
        /// Its leader.
        leader: PeerIndex,
        /// Why.
        cause: SkipCause,
    },
    /// The cluster's protocol is known for the first time, or has changed.
    Protocol(ClusterProtocol),
    /// The beacon nodes were reviewed, which happens once a slot. The notices of what has changed follow.
    BeaconNodes(Arc<Overview>),
    /// The condition of one of this node's beacon nodes has changed.
    BeaconNode {
        /// The beacon node.
        source: BeaconNodeId,
        /// Its new condition.
        condition: Condition,
    },
    /// The cluster's beacon nodes have split on their checkpoints, or a node has changed sides. Without sides, the split is over.
    Split(Vec<Side>),
    /// What a bug in one client can do to the cluster has changed.
    Exposure(Exposure),
    /// The cluster agreed.
    Decided {
        /// The duty.
        duty: Duty,
        /// The value's hash, which is the same at all nodes.
        value: Hash,
        /// The round of the decision.
        round: Round,
        /// Its leader.
        leader: PeerIndex,
        /// Time since this node started the instance, in nanoseconds; none when it never did.
        duration_ns: Option<i64>,
    },
    /// The decided block is the choice of this leader. That of the deciding round may only have been bound to it.
    BlockChosen {
        /// The proposal.
        duty: Duty,
        /// The leader.
        leader: PeerIndex,
    },
    /// A block is decided whose proposal this node has seen.
    BlockLed {
        /// The duty.
        duty: Duty,
        /// Who has led it, and whose turn it was.
        lead: Lead,
    },
    /// This node needs a value that votes have named, and no peer has sent it on request. The duty continues if it still arrives.
    ValueMissing {
        /// The duty.
        duty: Duty,
        /// The value's hash.
        value: Hash,
        /// The peers that have delivered votes for the value and have not answered.
        senders: Vec<PeerIndex>,
    },
    /// Peers have not seen this node's signed block in time, so it has sent one of them the whole block to publish.
    BlockCopied {
        /// The proposal.
        duty: Duty,
        /// The peer that gets the copy.
        to: PeerIndex,
    },
    /// A leader's value was refused.
    ValueRefused {
        /// The duty.
        duty: Duty,
        /// The round of the proposal.
        round: Round,
        /// Its leader.
        leader: PeerIndex,
        /// Why.
        reason: Reason,
        /// The slashing ledger's reason, if the ledger refused the value.
        rejection: Option<Rejection>,
    },
    /// The local beacon node knows a block that a value builds on or attests to, but has not verified it. The verdict on the value waits.
    BlockOptimistic {
        /// The duty.
        duty: Duty,
        /// The block.
        block: Root,
    },
    /// The local beacon node gave a value that rests on a block which is not verified. The engine drops the value and requests another.
    OwnValueOptimistic {
        /// The duty.
        duty: Duty,
        /// The block.
        block: Root,
    },
    /// This node may not sign the decided value, for one validator or for all.
    SigningRefused {
        /// The duty.
        duty: Duty,
        /// The validator, where the refusal is about one.
        key: Option<GroupKey>,
        /// Why.
        rejection: Rejection,
    },
    /// A peer did something that an honest peer does not.
    Fault {
        /// The peer.
        peer: PeerIndex,
        /// The duty it concerned.
        duty: Duty,
        /// What it did.
        why: DutyFault,
    },
    /// Partial signatures arrived from a share.
    PartialsStored {
        /// The duty.
        duty: Duty,
        /// The share.
        share: ShareIndex,
        /// How many.
        count: usize,
    },
    /// The members' validator clients signed different head blocks.
    HeadsDiffered {
        /// The duty.
        duty: Duty,
        /// How many different ones.
        heads: usize,
    },
    /// Group signatures were completed.
    Aggregated {
        /// The duty.
        duty: Duty,
        /// How many.
        count: usize,
        /// How long combining them took, in nanoseconds.
        duration_ns: i64,
    },
    /// A validator is expected to do the duty.
    Expected {
        /// The duty.
        duty: Duty,
        /// The validator.
        key: GroupKey,
    },
    /// One validator's duty was done or missed.
    Over(DutyReport),
    /// The duty's deadline has passed for all its validators.
    Closed(Tally),
    /// This share has signed an exit of the validator, in this duty.
    ExitSigned(GroupKey, ShareIndex, Duty),
    /// The duty's deadline has passed, and the cluster has not agreed.
    Undecided(Duty),
    /// The cluster has agreed on what its nodes' priorities have in common.
    PrioritiesAgreed {
        /// The duty.
        duty: Duty,
        /// The common priorities.
        common: Arc<CommonPriorities>,
    },
    /// Another client has attested with the whole keys of validators, so the doppelganger check begins again.
    DoppelgangerFound {
        /// The epoch of the attestations.
        epoch: Epoch,
        /// The validators.
        validators: BTreeSet<GroupKey>,
        /// How many epochs in a row must now be quiet.
        epochs: u64,
    },
    /// The doppelganger check has ended, and the node signs from now on.
    DoppelgangerCheckEnded(DoppelgangerEnd),
    /// The ledger is trusted from now on. It is used as soon as it has recorded what peers have seen.
    LedgerTrusted(TrustReason),
    /// The ledger is not the one that was written last: peers have seen signatures that it does not hold. Its floors have been raised to
    /// cover those signatures.
    LedgerBehind {
        /// How many validators are affected.
        validators: usize,
        /// The highest watermark that the ledger held for these validators.
        ledger: Watermark,
        /// The highest watermark that peers have seen for these validators.
        seen: Watermark,
        /// The peers that have seen more than the ledger held.
        peers: Vec<PeerIndex>,
    },
    /// A peer claims to have seen what this node cannot have signed yet.
    FalseWatermarks(PeerIndex),
    /// This node's duplicate status, which follows from its peers' reports, has changed.
    RunsTwice {
        /// The new status.
        status: DuplicateStatus,
        /// The peers that report a duplicate.
        peers: Vec<PeerIndex>,
        /// The oldest other process.
        other: Option<InstanceId>,
    },
    /// A peer runs twice: two of its processes are running.
    PeerRunsTwice {
        /// The peer.
        peer: PeerIndex,
        /// The process that began first.
        older: InstanceId,
        /// The other.
        newer: InstanceId,
    },
    /// The peer no longer runs twice.
    PeerRunsOnce(PeerIndex),
    /// These slashed validators hold the brake now. If there is none, the node signs again.
    Brake(Vec<eth::ValidatorIndex>),
}

/// Why a node asks to skip a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SkipCause {
    /// The leader is disconnected, silent, or has nothing to propose.
    LeaderAbsent,
    /// In a round without a leader, the nodes' values differ so that none can reach a quorum.
    ViewsDiffer,
    /// This node has refused the leader's value.
    ValueRefused,
    /// The round has taken longer than the measured round trips explain.
    TimedOut,
}

impl SkipCause {
    /// The name in logs and metrics.
    pub const fn name(self) -> &'static str {
        match self {
            SkipCause::LeaderAbsent => "leader_absent",
            SkipCause::ViewsDiffer => "views_differ",
            SkipCause::ValueRefused => "value_refused",
            SkipCause::TimedOut => "patience_over",
        }
    }
}

/// What a peer did that an honest peer does not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DutyFault {
    /// It broke a rule of consensus.
    Consensus(qbft::FaultKind),
    /// It named more values than there are leaders.
    TooManyValues,
    /// It named more than [`MOST_NAMED_BYTES`](crate::MOST_NAMED_BYTES) of values in undecided duties.
    TooLargeValues,
    /// It signed for a validator that is not the cluster's.
    ForeignValidator,
    /// It sent another peer's share.
    ForeignShare,
    /// It signed something else than the duty.
    OtherDuty,
    /// Its share has signed two different things, or has made a wrong signature before.
    ConflictingPartial,
    /// It keeps signing exits of one validator.
    TooManyExits,
    /// Its partial signature is wrong.
    WrongPartial,
    /// It keeps requesting a value that it has been sent.
    TooManyValueRequests,
    /// It sent a payload that does not belong to the decided block, or is not what it had said of it.
    WrongPayload,
}

impl fmt::Display for DutyFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DutyFault::Consensus(why) => write!(f, "violated a consensus rule: {why:?}"),
            DutyFault::TooManyValues => f.write_str("referenced more values than there are leaders"),
            DutyFault::TooLargeValues => f.write_str("referenced oversized values"),
            DutyFault::ForeignValidator => f.write_str("signed for a validator that is not in this cluster"),
            DutyFault::ForeignShare => f.write_str("sent a signature from another node's key share"),
            DutyFault::OtherDuty => f.write_str("signed something other than the duty"),
            DutyFault::ConflictingPartial => f.write_str("signed two different messages for one duty"),
            DutyFault::TooManyExits => f.write_str("signed too many exits for one validator"),
            DutyFault::WrongPartial => f.write_str("sent an invalid partial signature"),
            DutyFault::TooManyValueRequests => {
                f.write_str("kept requesting a value that it had already received")
            }
            DutyFault::WrongPayload => {
                f.write_str("sent a payload that does not belong to the decided block")
            }
        }
    }
}

/// What became of one validator's duty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DutyReport {
    /// The duty.
    pub duty: Duty,
    /// The validator.
    pub key: GroupKey,
    /// Why the duty was missed. `None` if it was done.
    pub missed: Option<Reason>,
    /// The slashing ledger's reason, if the duty was missed because the ledger refused it.
    pub rejection: Option<Rejection>,
    /// Shares whose partial signature arrived.
    pub participants: Vec<ShareIndex>,
    /// The peers whose partial signature did not arrive, which may include this node.
    pub absent: Vec<PeerIndex>,
}

/// The outcome of a duty for all its validators together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tally {
    /// The duty.
    pub duty: Duty,
    /// How many validators had the duty. A validator counts once for each sync subcommittee.
    pub expected: usize,
    /// How many of these validators have done the duty.
    pub done: usize,
    /// Why the other validators have missed the duty, each reason once.
    pub missed: BTreeSet<Reason>,
    /// By peer, in the operators' order: for how many validators its partial signature came, however late.
    pub partials: Vec<usize>,
}
