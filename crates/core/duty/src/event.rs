//! Events that the engine emits for logs, metrics and the dashboard.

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

/// An event to log or count. Events are purely informational: a caller that drops them all still performs its duties correctly.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EngineEvent {
    /// The duty's consensus instance started.
    Started(Duty),
    /// A round timed out.
    RoundTimeout {
        /// The duty.
        duty: Duty,
        /// The round that ended.
        round: Round,
        /// The round's leader.
        leader: PeerIndex,
        /// What the round was still waiting for.
        missing: qbft::Missing,
    },
    /// This node requested to skip a round. The round ends early only if a quorum requests it.
    SkipRequested {
        /// The duty.
        duty: Duty,
        /// The consensus round that this node asked its peers to end early.
        round: Round,
        /// The round's leader.
        leader: PeerIndex,
        /// Why this node wants to skip the round.
        cause: SkipCause,
    },
    /// The cluster's protocol is known for the first time, or has changed.
    Protocol(ClusterProtocol),
    /// The result of the beacon node health review, which runs once per slot. Events for any changes follow.
    BeaconNodes(Arc<Overview>),
    /// The condition of one of this node's beacon nodes has changed.
    BeaconNode {
        /// The local beacon node whose condition has changed.
        source: BeaconNodeId,
        /// The beacon node's new condition.
        condition: Condition,
    },
    /// The cluster's beacon nodes disagree on the checkpoints. Each `Side` is a group that reports the same ones. Also emitted when a node
    /// moves to another group. An empty list means that the split is over.
    Split(Vec<Side>),
    /// The cluster's exposure to a bug in a single client has changed.
    Exposure(Exposure),
    /// The cluster reached consensus on the duty's value.
    Decided {
        /// The duty.
        duty: Duty,
        /// The value's hash, which is the same at all nodes.
        value: Hash,
        /// The round of the decision.
        round: Round,
        /// The deciding round's leader.
        leader: PeerIndex,
        /// Nanoseconds since this node started the instance, or `None` if it never did.
        duration_ns: Option<i64>,
    },
    /// This node has learned which leader originally chose the decided block. That may not be the deciding round's leader, because QBFT can
    /// force a leader to re-propose an earlier block.
    BlockChosen {
        /// The proposer duty.
        duty: Duty,
        /// The leader that chose the block.
        leader: PeerIndex,
    },
    /// A block was decided, and this node saw which leader proposed it.
    BlockLed {
        /// The duty.
        duty: Duty,
        /// The consensus leader that proposed the block, and the node that should have led according to the leader rotation.
        lead: Lead,
    },
    /// This node needs a value that votes refer to, and no peer sent it on request. The duty continues if the value still arrives.
    ValueMissing {
        /// The duty.
        duty: Duty,
        /// The hash of the consensus value that no peer sent.
        value: Hash,
        /// The peers that delivered votes for the value but did not respond to the request for it.
        senders: Vec<PeerIndex>,
    },
    /// Peers did not see this node's signed block on chain in time, so this node sent one of them the full block to publish.
    BlockCopied {
        /// The proposer duty.
        duty: Duty,
        /// The peer that was sent the full signed block to publish.
        to: PeerIndex,
    },
    /// A leader's value was refused.
    ValueRefused {
        /// The duty.
        duty: Duty,
        /// The round of the proposal.
        round: Round,
        /// The leader that proposed the value.
        leader: PeerIndex,
        /// Why the value was refused.
        reason: Reason,
        /// The slashing ledger's reason, if the ledger refused the value.
        rejection: Option<Rejection>,
    },
    /// The local beacon node knows the block that a value builds on or attests to, but has not verified it. Validation of the value is
    /// deferred.
    BlockOptimistic {
        /// The duty.
        duty: Duty,
        /// The optimistic block's root.
        block: Root,
    },
    /// The local beacon node returned a value based on an unverified block. The engine drops the value and requests another.
    OwnValueOptimistic {
        /// The duty.
        duty: Duty,
        /// The unverified block's root.
        block: Root,
    },
    /// This node may not sign the decided value, for one validator or for all.
    SigningRefused {
        /// The duty.
        duty: Duty,
        /// The affected validator, or `None` if all are affected.
        key: Option<GroupKey>,
        /// Why signing was refused.
        rejection: Rejection,
    },
    /// A peer did something that an honest peer never would.
    Fault {
        /// The misbehaving peer.
        peer: PeerIndex,
        /// The duty it concerned.
        duty: Duty,
        /// What the peer did.
        why: DutyFault,
    },
    /// Partial signatures from one key share were stored.
    PartialsStored {
        /// The duty that the stored partial signatures are for.
        duty: Duty,
        /// The index of the key share that signed.
        share: ShareIndex,
        /// How many new partial signatures from this key share were stored.
        count: usize,
    },
    /// The nodes' validator clients signed different head blocks in their sync committee messages.
    HeadsDiffered {
        /// The duty.
        duty: Duty,
        /// How many different head blocks the nodes signed in their sync committee messages for the slot.
        heads: usize,
    },
    /// Group signatures were completed.
    Aggregated {
        /// The duty.
        duty: Duty,
        /// The number of group signatures.
        count: usize,
        /// How long it took to combine the partial signatures into these group signatures, in nanoseconds.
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
    /// The given key share signed a voluntary exit for the validator, as part of the given duty.
    ExitSigned(GroupKey, ShareIndex, Duty),
    /// The duty's deadline has passed, and the cluster has not agreed.
    Undecided(Duty),
    /// The cluster reached consensus on which versions, protocols and block types its nodes support in common. Charon calls these ranked
    /// lists *priorities*.
    PrioritiesAgreed {
        /// The duty.
        duty: Duty,
        /// The agreed ranking of the versions, protocols and block types that enough nodes support.
        common: Arc<CommonPriorities>,
    },
    /// The doppelganger check saw validators attest, so another client appears to be signing with their full, unsplit keys. The node keeps
    /// running without signing, and restarts its count of epochs without attestations.
    DoppelgangerFound {
        /// The epoch of the attestations.
        epoch: Epoch,
        /// The validators that attested.
        validators: BTreeSet<GroupKey>,
        /// The configured length of the doppelganger check. It ends after this many consecutive epochs in which none of the validators
        /// attests.
        epochs: u64,
    },
    /// The doppelganger check has ended, and the node signs from now on.
    DoppelgangerCheckEnded(DoppelgangerEnd),
    /// The rollback check has ended, so the slashing protection database (the ledger) is no longer suspected of being an outdated copy.
    /// Signing starts once the ledger has recorded the signatures that peers have seen.
    LedgerTrusted(TrustReason),
    /// The ledger is out of date: peers have seen signatures that it does not contain. Its floors were raised to cover those signatures.
    LedgerBehind {
        /// How many validators are affected.
        validators: usize,
        /// The highest signed epochs and slot that the ledger held for the affected validators.
        ledger: Watermark,
        /// The highest signed epochs and slot that peers have seen for the affected validators.
        seen: Watermark,
        /// The peers that have seen later signatures from this node than the ledger held.
        peers: Vec<PeerIndex>,
    },
    /// A peer claims to have seen signatures that this node cannot have made yet.
    FalseWatermarks(PeerIndex),
    /// The status of duplicate detection has changed. Peers report whether a second process is running with this node's identity.
    RunsTwice {
        /// The new status.
        status: DuplicateStatus,
        /// The peers that report a second process running with this node's identity.
        peers: Vec<PeerIndex>,
        /// The ID of the oldest other process that is running with this node's identity, if any is reported.
        other: Option<InstanceId>,
    },
    /// Two processes are running with the same peer's identity.
    PeerRunsTwice {
        /// The peer.
        peer: PeerIndex,
        /// The process that started first.
        older: InstanceId,
        /// The process that started later.
        newer: InstanceId,
    },
    /// The peer is back to running a single process.
    PeerRunsOnce(PeerIndex),
    /// The slashed validators that currently keep this node from signing (the brake), because the operator has not acknowledged them. If
    /// the list is empty, the node signs again.
    Brake(Vec<eth::ValidatorIndex>),
}

/// Why a node requests to skip a consensus round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SkipCause {
    /// The leader is disconnected, silent, or has nothing to propose.
    LeaderAbsent,
    /// The nodes voted for different values in round 1, and none of the values can reach a quorum. This applies to attestations and payload
    /// attestations in the fast protocol, where round 1 has no leader and each node votes for its own data.
    ViewsDiffer,
    /// This node has refused the leader's value.
    ValueRefused,
    /// The round's skip timeout has expired. That timeout is derived from the measured round-trip times to the peers.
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

/// The ways in which a peer can misbehave during a duty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DutyFault {
    /// The peer violated the consensus protocol.
    Consensus(qbft::FaultKind),
    /// The peer introduced too many distinct values in one consensus instance. The limit is twice the number of nodes.
    TooManyValues,
    /// The peer exceeded its memory quota for consensus values, [`MOST_NAMED_BYTES`](crate::MOST_NAMED_BYTES) bytes across all undecided
    /// duties. Each value is charged to the first peer that signed a vote for it.
    TooLargeValues,
    /// The peer signed for a validator outside the cluster.
    ForeignValidator,
    /// The peer sent a partial signature with another peer's share index.
    ForeignShare,
    /// The peer signed a message that does not belong to the duty.
    OtherDuty,
    /// The peer sent a second partial signature for the same duty and validator. Its earlier one was different, or was found to be invalid.
    ConflictingPartial,
    /// The peer keeps signing exits for the same validator.
    TooManyExits,
    /// The peer's partial signature is invalid.
    WrongPartial,
    /// The peer keeps requesting a value that it was already sent.
    TooManyValueRequests,
    /// The peer sent a payload envelope or a full block that does not match the decided block.
    WrongPayload,
}

impl fmt::Display for DutyFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DutyFault::Consensus(why) => write!(f, "violated a consensus rule: {why:?}"),
            DutyFault::TooManyValues => f.write_str("referenced too many distinct values"),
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

/// The outcome of one validator's duty: done or missed, and who took part.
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
    /// How many of the expected validators completed the duty.
    pub done: usize,
    /// The distinct reasons why expected validators missed the duty.
    pub missed: BTreeSet<Reason>,
    /// How many validators each peer sent a partial signature for, in operator order. Late signatures count too.
    pub partials: Vec<usize>,
}
