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
    BeaconNodeId, ClusterProtocol, DoppelgangerEnd, DuplicateStatus, Duty, Evidence, GapWait, InstanceId,
    Lead, Reason, TrustReason,
};

/// An event to log or count. Events are purely informational: a caller that drops them all still performs its duties correctly.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EngineEvent {
    Started(Duty),
    RoundTimeout {
        /// The duty whose consensus round timed out.
        duty: Duty,
        round: Round,
        leader: PeerIndex,
        missing: qbft::Missing,
    },
    /// This node asked its peers to end a consensus round before the QBFT timer expires. The round ends early only if a quorum of nodes
    /// asks.
    SkipRequested {
        /// The duty whose consensus round this node wants to skip.
        duty: Duty,
        /// The consensus round that this node asked its peers to end early.
        round: Round,
        leader: PeerIndex,
        cause: SkipCause,
    },
    /// Lists the nodes that keep the cluster from using a protocol feature. Peers that speak only Charon's protocol rule out Phalanx's
    /// faster consensus. Nodes that cannot sign blinded blocks, possibly including this one, make leaders send full blocks.
    ///
    /// Emitted when the lists are first known, and when they change.
    Protocol(ClusterProtocol),
    /// A snapshot of the health of the cluster's beacon nodes, taken once per slot. If it shows changes, `BeaconNode`, `Split` or
    /// `Exposure` events follow.
    BeaconNodes(Arc<Overview>),
    BeaconNode {
        source: BeaconNodeId,
        condition: Condition,
    },
    /// The cluster's beacon nodes disagree on the checkpoints. Each `Side` is a group that reports the same ones. Also emitted when a node
    /// moves to another group. An empty list means that the split is over.
    Split(Vec<Side>),
    /// The cluster's client diversity risk has changed. Holds the new assessment of which consensus or execution clients could, through a
    /// bug, stop the cluster or make it attest to an invalid fork.
    Exposure(Exposure),
    Decided {
        /// The slot and kind of the duty on whose data the cluster agreed.
        duty: Duty,
        /// The value's hash, which is the same at all nodes.
        value: Hash,
        round: Round,
        leader: PeerIndex,
        /// Nanoseconds from this node's start of consensus on the duty to the decision. `None` if this node never started it.
        duration_ns: Option<i64>,
    },
    /// Reports which node, as consensus leader, first proposed the block that the cluster agreed on. This may not be the leader of the
    /// final round, because QBFT can force a leader to re-propose an earlier round's block.
    BlockChosen {
        duty: Duty,
        /// The node that, as consensus leader, first proposed the agreed block to the cluster.
        leader: PeerIndex,
    },
    /// The cluster agreed on a block. Names the node that proposed it as consensus leader. Not emitted if this node missed that leader's
    /// proposal message.
    BlockLed {
        duty: Duty,
        /// Which node put the block forward as QBFT leader, and which node's turn it was to lead. The two differ if the turn passed to
        /// another node.
        lead: Lead,
    },
    /// Consensus messages refer to a value, such as a block, by its hash, and no peer sent the value when this node requested it. The duty
    /// continues if the value arrives later.
    ValueMissing {
        /// The duty whose proposed data, such as a block, this node could not get from its peers.
        duty: Duty,
        /// The hash of the missing data, such as a block, that this node requested from its peers without success.
        value: Hash,
        /// The peers that sent this node consensus votes for the hash `value`, but did not respond when asked for the data with that hash.
        senders: Vec<PeerIndex>,
    },
    /// This node built the agreed block, and has sent its unblinded version to a peer to publish. Peers had asked for it because they had
    /// not seen the block on chain when expected, so this node's own publication may have failed.
    BlockCopied {
        /// The proposer duty whose unblinded block was sent to the peer.
        duty: Duty,
        /// The peer that was sent the unblinded block. It had asked for the block in order to publish it, after not seeing it on chain.
        to: PeerIndex,
    },
    /// This node rejected a value proposed in consensus, such as a block or attestation data, because it failed validation. The value may
    /// be this node's own.
    ValueRefused {
        duty: Duty,
        round: Round,
        /// The consensus leader that proposed the rejected data, or this node if the data came from its own beacon node.
        leader: PeerIndex,
        /// Why this node rejected the duty data, such as a block, that the consensus leader proposed or that this node fetched itself.
        reason: Reason,
        /// The slashing ledger's reason, if the ledger refused the value.
        rejection: Option<Rejection>,
    },
    /// The consensus leader proposed duty data that builds on or attests to an optimistic block: one that the local beacon node knows but
    /// has not verified. This node defers validating the leader's data.
    BlockOptimistic {
        /// The duty whose proposed data builds on or attests to the optimistic block.
        duty: Duty,
        block: Root,
    },
    /// The local beacon node returned data that attests to or builds on an optimistic block, one that the execution client has not
    /// verified. This node discards the data and requests it again.
    OwnValueOptimistic {
        /// The duty for which the beacon node returned data based on an optimistic (unverified) block.
        duty: Duty,
        block: Root,
    },
    /// This node may not sign the block or attestation data that the cluster agreed on, for one validator or for all. The slashing DB
    /// refused or failed, or a doppelganger check is running.
    SigningRefused {
        duty: Duty,
        /// The affected validator, or `None` if all are affected.
        key: Option<GroupKey>,
        rejection: Rejection,
    },
    /// A peer did something that an honest peer never would.
    Fault {
        peer: PeerIndex,
        duty: Duty,
        why: DutyFault,
    },
    /// This node has added new partial signatures from one node, itself or a peer, to those that it holds in memory for combining.
    PartialsStored {
        duty: Duty,
        share: ShareIndex,
        /// How many new partial signatures from this key share were stored.
        count: usize,
    },
    /// The nodes' validator clients signed different head blocks in their sync committee messages.
    HeadsDiffered {
        /// The sync committee message duty in which the nodes signed different heads.
        duty: Duty,
        /// How many different head blocks the nodes signed in their sync committee messages for the slot.
        heads: usize,
    },
    /// This node combined partial signatures into full validator signatures (group signatures).
    Aggregated {
        /// The duty whose partial signatures were combined into complete signatures.
        duty: Duty,
        /// How many validator signatures this batch of partial signatures produced.
        count: usize,
        /// How long it took to combine the partial signatures into these group signatures, in nanoseconds.
        duration_ns: i64,
    },
    /// This node has learned that the validator `key` is assigned to `duty`, and starts tracking the outcome.
    Expected {
        duty: Duty,
        key: GroupKey,
    },
    /// Reports the outcome of a duty for one validator: whether it was performed or missed, and which nodes signed.
    Over(DutyReport),
    /// A duty's deadline has passed. The `Tally` summarises how many validators performed the duty, and why the others missed it.
    Closed(Tally),
    ExitSigned(GroupKey, ShareIndex, Duty),
    /// The duty's deadline has passed, and the cluster has not reached consensus on its data, such as the block to sign.
    Undecided(Duty),
    /// The cluster reached consensus on which versions, protocols and block types its nodes support in common. Charon calls these ranked
    /// lists *priorities*.
    PrioritiesAgreed {
        /// Identifies the consensus instance in which the nodes agreed on their common versions, protocols and block types. The engine runs
        /// that instance as a duty of the kind `InfoSync`, although no validator signs anything for it.
        duty: Duty,
        /// The software versions, peer protocols and block types that at least a signing threshold of nodes support, most preferred first.
        common: Arc<CommonPriorities>,
    },
    /// The doppelganger check saw validators attest, so another client appears to be signing with their full, unsplit keys. The node keeps
    /// running without signing, and restarts its count of epochs without attestations.
    DoppelgangerFound {
        epoch: Epoch,
        /// The cluster's validators that the doppelganger check saw attest in `epoch`.
        validators: BTreeSet<GroupKey>,
        /// The configured length of the doppelganger check. It ends after this many consecutive epochs in which none of the validators
        /// attests.
        epochs: u64,
    },
    /// The doppelganger check has ended, or the wait of a restored node has. The node signs from now on.
    DoppelgangerCheckEnded(DoppelgangerEnd),
    /// Some validators have passed the doppelganger check, and the node signs for them from now on.
    ValidatorsChecked {
        /// How many validators have not passed yet.
        remaining: usize,
    },
    /// The gap check has cost this node a duty, or its reason has changed. `None` once the node may sign again.
    GapWait(Option<GapWait>),
    /// This node has verified evidence of a second signer. It engages the brake only if enough peers report it too.
    EvidenceFound(Evidence),
    /// The ledger has passed the check that it is not an outdated copy. Signing starts once the database has stored the highest epochs and
    /// slots that peers have seen this node sign.
    LedgerTrusted(TrustReason),
    /// The ledger is out of date: peers have seen signatures from this node that it does not contain. Its lower bounds for signing were
    /// raised to cover those signatures.
    LedgerBehind {
        /// The number of validators with signatures missing from the slashing DB.
        validators: usize,
        /// The highest signed epochs and slot that the slashing DB held when it was found to be outdated. Each is the maximum over the
        /// affected validators.
        ledger: Watermark,
        /// The highest source epoch, target epoch and block slot that peers have seen this node sign. Each is the maximum over all
        /// validators whose records in the slashing DB were out of date.
        seen: Watermark,
        /// The peers that reported signatures from this node that were missing from the slashing DB.
        peers: Vec<PeerIndex>,
    },
    /// This peer's report of the highest epochs and slot that it has seen this node sign (the watermarks) is false. It includes something
    /// that cannot have been signed yet, such as a block for a slot beyond the next one.
    FalseWatermarks(PeerIndex),
    /// The peers' reports on whether this node is running twice have changed. A node runs twice if a second process uses its identity key.
    /// The second process counts as confirmed once more than f peers report it, where f is the number of faulty nodes tolerated.
    RunsTwice {
        /// Whether a second process is running with this node's identity, according to the peers. A report counts as confirmed once f + 1
        /// peers make it, where f is the number of faulty nodes tolerated. The status then also says which process is older.
        status: DuplicateStatus,
        /// The peers that report a second process running with this node's identity.
        peers: Vec<PeerIndex>,
        /// The oldest other process that peers see running with this node's identity. `None` if the peers no longer report one.
        other: Option<InstanceId>,
    },
    /// One of this node's peers is running twice: two processes are using that peer's identity at the same time.
    PeerRunsTwice {
        /// The peer whose identity both processes are using.
        peer: PeerIndex,
        /// The process that started first.
        older: InstanceId,
        /// Of the peer's two processes, the one that started later.
        newer: InstanceId,
    },
    /// This peer's identity was in use by two processes at once (see `PeerRunsTwice`), and is now in use by only one.
    PeerRunsOnce(PeerIndex),
    /// The brake has been engaged or released, or its causes have changed.
    Brake(BrakeCauses),
}

/// The causes of the brake that the operator has not acknowledged. While there are any, the brake stops blocks, attestations, aggregates,
/// sync committee duties and payload attestations for every validator in the cluster. Exits still work.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BrakeCauses {
    pub slashed: Vec<eth::ValidatorIndex>,
    /// The evidence of a second signer, oldest first.
    pub evidence: Vec<Evidence>,
}

impl BrakeCauses {
    /// Whether the brake is released.
    pub fn is_empty(&self) -> bool {
        self.slashed.is_empty() && self.evidence.is_empty()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SkipCause {
    /// The leader is disconnected, silent, or has nothing to propose.
    LeaderAbsent,
    /// The votes in round 1 are so split that no value can reach a quorum.
    ///
    /// This happens only for attestations and payload attestations. In a cluster of Phalanx nodes, these duties have no leader in round 1,
    /// and each node votes for its own data.
    ViewsDiffer,
    /// The data that the round's leader proposed, such as a block, failed this node's validation.
    ValueRefused,
    /// The consensus round has taken longer than this node expects from its round-trip times to the peers. So the node asks to move to a
    /// later round without waiting for QBFT's own timer.
    TimedOut,
}

impl SkipCause {
    /// Returns the label for this cause in logs and metrics, such as `leader_absent`.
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
    Consensus(qbft::FaultKind),
    /// The peer introduced too many values, such as blocks, into one consensus instance. A peer introduces a value by signing the first
    /// vote for it that this node sees.
    ///
    /// The limit is twice the number of nodes. An honest peer introduces at most one value per round, and consensus rarely lasts that many
    /// rounds.
    TooManyValues,
    /// The peer exceeded its memory quota for data proposed in consensus, such as blocks. The quota is
    /// [`MOST_NAMED_BYTES`](crate::MOST_NAMED_BYTES) bytes across all undecided duties. Data counts against the quota of the first peer
    /// that signed a vote for it.
    TooLargeValues,
    ForeignValidator,
    /// The peer sent a partial signature with another peer's share index.
    ForeignShare,
    /// The peer sent a partial signature for a duty, but the signed message does not fit that duty. For example, the message is of the
    /// wrong type or for another slot.
    OtherDuty,
    /// The peer had already sent a partial signature for this duty and validator. Either the new one differs from it, or the first one was
    /// invalid, after which the peer gets no second attempt.
    ConflictingPartial,
    /// The peer signed voluntary exits for one validator with more than `MAX_EXITS` different epochs. Exits never expire, so this node
    /// limits how many it stores.
    TooManyExits,
    WrongPartial,
    /// The peer keeps requesting the same proposed duty data, such as a block, although this node has already sent it.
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
    /// The slot and kind of the duty that the validator performed or missed.
    pub duty: Duty,
    pub key: GroupKey,
    /// Why the duty was missed. `None` if it was done.
    pub missed: Option<Reason>,
    /// The slashing ledger's reason, if the duty was missed because the ledger refused it.
    pub rejection: Option<Rejection>,
    /// The nodes whose partial signature arrived, each identified by the index of its key share.
    pub participants: Vec<ShareIndex>,
    /// The peers whose partial signature did not arrive, which may include this node.
    pub absent: Vec<PeerIndex>,
}

impl DutyReport {
    /// Returns the absent peers that explain the outcome. If no node has signed, only those that are not connected do.
    pub fn to_blame(&self, is_connected: impl Fn(PeerIndex) -> bool) -> Vec<PeerIndex> {
        if !self.missed.is_none_or(Reason::peers_could_sign) {
            return Vec::new();
        }
        self.absent
            .iter()
            .copied()
            .filter(|peer| !self.participants.is_empty() || !is_connected(*peer))
            .collect()
    }
}

/// A summary of one duty across all validators that had it: how many completed it, why the others missed it, and which nodes signed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tally {
    /// The slot and kind of the duty whose outcomes are counted.
    pub duty: Duty,
    /// How many validators had the duty. For sync contributions and their selection proofs, a validator counts once for each of its
    /// subcommittees.
    pub expected: usize,
    pub done: usize,
    /// The reasons why validators missed the duty, each listed once. Empty if none missed it.
    pub missed: BTreeSet<Reason>,
    /// For each node of the cluster, including this one, the number of validators for which its partial signature arrived. In operator
    /// order. A signature counts even if it arrived after the threshold was reached.
    pub partials: Vec<usize>,
}
