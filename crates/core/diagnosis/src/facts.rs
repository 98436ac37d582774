//! A snapshot of a node and its cluster, from which the node's health problems are diagnosed. It holds only numbers, states and names. The
//! `findings` module turns these into messages for the operator.

mod builders;
mod isolation;
mod lido;
mod money;
mod stages;
mod ways;

use std::collections::{BTreeMap, BTreeSet};

use cluster::{GroupKey, OperatorName};
use duty::beacon_nodes::Condition;
use duty::{BrakeCauses, DutyKind, Evidence, GapWait, Reason, StartCheck};
use eth::{Difference, Epoch, Fork, Slot};
use qbft::PeerIndex;
pub use reconfiguration::BackupNeed;
use reconfiguration::lifecycle::PeerLock;

pub use self::builders::BuilderStatus;
pub use self::isolation::Isolation;
pub use self::lido::LidoFacts;
pub use self::money::{BookedBlock, BrokenTrust};
pub use self::stages::Stages;
pub use self::ways::{Move, Way, Ways};
use crate::attempts::{Component, Fault, Work};
use crate::forks::{ForkDates, Gap, GapKinds};
use crate::history::Stall;
use crate::readiness::Readiness;
use crate::rewards::Earning;
use crate::risk::{Degradation, Risk};
use crate::shares::{SharesFacts, SharesMessage};
use crate::status::{Change, Subject};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ProposerConfigState {
    /// The validator client's `proposer-config.json` matches the cluster's settings, or is not in use.
    #[default]
    Fine,
    /// Phalanx recently rewrote `proposer-config.json`, so the validator client needs a restart to load it.
    Rewritten,
    /// The validator client's `proposer-config.json` differs from the cluster's settings, or cannot be read or written.
    Problem { cause: String, help: String },
}

#[derive(Clone, Debug, Default)]
pub struct Facts {
    /// The time of the snapshot, in Unix seconds.
    pub now: u64,
    pub epoch: Epoch,
    pub me: usize,
    /// The number of working nodes needed to perform a duty. This is the larger of the signing threshold and the number of nodes that QBFT
    /// consensus needs to decide.
    pub needed: usize,
    /// All nodes, in the operators' order.
    pub nodes: Vec<NodeFacts>,
    pub roster: cluster::Roster,
    /// Problems with the network routes to the other nodes of the cluster. There are two kinds:
    ///
    /// - A peer is reachable through only one relay or one other peer.
    /// - This node is connected to no peer, and its public IP address seems to have changed. The peers know only the old address.
    pub ways: Ways,
    /// True if the cluster has only just regained enough nodes to sign after an outage. A peer's report that it cannot sign may then still
    /// date from the outage.
    pub is_quorum_new: bool,
    /// True during this node's doppelganger check, and for an epoch afterwards. Its peers run the same check, which may begin long after
    /// their start and end a little later than this node's.
    pub may_peers_be_checking: bool,
    pub unchecked: duty::Unchecked,
    /// `None` until the node has listed them.
    pub removed: Option<std::sync::Arc<[crate::removed::RemovedValidator]>>,
    /// `None` unless the node has post-quantum keys, or is making some.
    pub pq_keys: Option<std::sync::Arc<crate::pq_keys::PqKeys>>,

    /// Whether this node is ready to perform validator duties and, if not, why.
    pub readiness: Readiness,
    /// The specific reason why the node is not ready, if one is known.
    pub blocker: Option<Blocker>,
    /// The normal startup step that the node is waiting for, if any.
    pub wait: Option<Wait>,
    /// Whether this node's key shares are current or affected by a cluster change, and when they expire.
    pub shares: SharesFacts,
    /// The ongoing problems that can exist while all duties still succeed, such as a second node running with this node's key.
    pub risks: BTreeSet<Risk>,
    pub evidence: Option<Evidence>,
    /// The problems that this node has checked for since startup and not found, such as a second node running with its key, or a beacon
    /// node rejecting builder registrations.
    ///
    /// This list is evidence for resolving their alerts. It is not enough that a problem is no longer reported, because a restarted node
    /// may not have noticed it yet.
    pub ruled_out: Vec<Subject>,
    /// The free space on the disk that holds the slashing protection database, if known.
    pub free_bytes: Option<u64>,
    /// Why the operator should make a new backup of this node, for example because it has new key shares. `None` if no backup is due.
    pub backup_need: Option<BackupNeed>,
    /// One error message for each unknown or invalid line in the operator's settings.
    pub ignored_settings: Vec<String>,
    /// The files and directories with secrets that other users can read. `None` until the node has checked.
    pub exposed_secrets: Option<Vec<String>>,
    /// Whether the validator client's `proposer-config.json` matches the cluster's settings, was just rewritten, or has a problem.
    pub proposer_config: ProposerConfigState,
    /// The changes to the cluster that operators have suggested for approval, such as a new fee recipient or an exit. Oldest first.
    pub changes: Vec<Change>,

    /// The name (without credentials) and condition of each of this node's beacon nodes.
    pub beacon_nodes: Vec<(String, Condition)>,
    /// Which of this node's beacon nodes are stuck without peers.
    pub isolation: Isolation,
    /// The specific things that otherwise healthy beacon nodes are failing to do, such as accepting builder registrations. Each maps to the
    /// beacon node's response.
    pub degradations: BTreeMap<Degradation, String>,
    /// Whether blocks keep reaching this node's beacon nodes after the attestation deadline.
    pub are_heads_late: bool,
    /// True if the cluster's beacon nodes are on different sides of a chain split: they report different source or target checkpoints to
    /// attest to.
    pub is_split: bool,
    /// This node's beacon nodes whose fork schedule differs from the one that the node follows.
    pub fork_dissent: Option<ForkDissent>,
    /// A lower bound on the number of epochs since the last finalized one. Two is normal.
    pub epochs_without_finality: u64,
    /// The age, in slots, of the latest block that any of the cluster's beacon nodes has.
    pub slots_without_block: u64,

    pub forks: ForkDates,
    /// True if all tests of whether this node's setup is ready for the forks have run and passed. They cover its beacon nodes,
    /// validator client, remote signers, builders and execution client.
    pub has_passed_fork_tests: bool,
    /// True if any test of whether this node's setup is ready for the forks has no result yet.
    pub is_fork_test_pending: bool,
    /// Why the first fork readiness test that has not passed has no result, or none that `fork_gaps` shows.
    pub fork_doubt: Option<crate::words::Advice>,
    /// The ways in which this node's setup is not ready for the forks, such as a remote signer that refuses the new message types.
    /// Also lists the requirements that could not be tested.
    pub fork_gaps: Vec<Gap>,
    /// True if this node accepts builder blocks, but has no list of builders to request bids from after Gloas.
    pub are_builders_unlisted: bool,
    /// True if most peers use builders, but this node does not because `builder-api` is unset. `None` until enough peers have reported.
    pub lacks_builder_setting: Option<bool>,

    /// The total number of validators in the cluster lock, whether or not they are active.
    pub validators: usize,
    /// The number of validators that have duties and are not slashed.
    pub active: usize,
    /// True if any validator is known to be in the current or next sync committee.
    pub is_in_sync_committee: bool,
    pub slashed: usize,
    /// The number of slashed validators whose slashing the operator has acknowledged, so that it no longer stops this node from signing.
    pub acknowledged: usize,
    /// The number of validators in each lifecycle stage. Empty until a beacon node has reported them.
    pub stages: Stages,
    /// The wrong fee recipients and missing deposits among the cluster's Lido validators. A cluster without Lido validators has nothing to
    /// report here.
    pub lido: LidoFacts,
    /// The number of exits that are stuck because the operators signed different epochs.
    pub split_exits: usize,
    /// The number of fully signed exits that the beacon nodes reject.
    pub refused_exits: usize,

    /// The results of finished attestation duties in recent epochs, one per slot, latest first.
    pub attestations: Vec<Tally>,
    /// True if an attestation was missed within the last few epochs, which is as long as reward data can lag.
    ///
    /// If this flag is true but the latest attestations succeeded, an outage has just ended. The reward data may still show that outage as
    /// ongoing.
    pub has_missed_lately: bool,
    /// The results of finished block proposals in recent epochs, latest first.
    pub blocks: Vec<Tally>,
    /// The results of finished duties other than attestations and block proposals in recent epochs, by kind, latest first.
    pub other_duties: BTreeMap<DutyKind, Vec<Tally>>,
    /// Whether the validators' recent attestation rewards have been persistently below normal, and if so, by how much.
    pub earning: Earning,
    /// The latest block for which a builder paid less than its bid promised. Set only while the cluster is still configured to accept that
    /// builder's bids on trust, without a guaranteed payment.
    pub broken_trust: Option<BrokenTrust>,
    /// The operations whose latest attempt failed, such as a beacon node building a block or a signer signing one. A failure stays here,
    /// however old, until it is resolved or the operator dismisses it.
    pub failures: Vec<Failure>,
}

impl Facts {
    /// Whether the chain has reached a fork that this release does not support.
    pub fn is_fork_unsupported(&self) -> bool {
        self.forks.is_unsupported_at(self.now)
    }

    /// Returns the results of the finished duties of this kind, latest first.
    pub(crate) fn tallies(&self, kind: DutyKind) -> &[Tally] {
        match kind {
            DutyKind::Attester => &self.attestations,
            DutyKind::Proposer => &self.blocks,
            _ => self.other_duties.get(&kind).map_or(&[], Vec::as_slice),
        }
    }

    /// Returns the display name of the operator at this position, including the nickname.
    pub fn operator(&self, position: usize) -> String {
        match self.nodes.get(position) {
            Some(node) => node.operator.clone(),
            None => OperatorName::at(position).to_string(),
        }
    }

    /// Returns the operator names of the nodes that match `applies`, joined as `a, b and c`. Returns `None` if no node matches.
    pub(crate) fn operators(&self, applies: impl Fn(&NodeFacts) -> bool) -> Option<String> {
        let names = crate::words::listed(
            self.nodes.iter().filter(|node| applies(node)).map(|node| node.operator.clone()),
        );
        if names.is_empty() { None } else { Some(names) }
    }

    pub(crate) fn shares_message(&self) -> Option<SharesMessage> {
        self.shares.message(self.epoch, |peer| self.operator(peer.0.into()))
    }
}

/// The details of a failure by a component, such as a beacon node, signer or peer, in its latest attempt at a task.
#[derive(Clone, Debug)]
pub struct Failure {
    /// What failed, such as a beacon node, a signer, a peer or the cluster as a whole.
    pub component: Component,
    /// If a beacon node failed, its index in this node's list of beacon nodes. If a peer failed, its operator index. Otherwise `None`.
    pub position: Option<usize>,
    /// The operation that failed, such as building, signing or publishing a block.
    pub work: Work,
    pub fault: Fault,
    pub slot: Slot,
    /// The start of the duty's slot, in Unix seconds.
    pub time: u64,
}

/// The specific reason why a node is not ready.
#[derive(Clone, Debug)]
pub enum Blocker {
    /// None of the node's keystores can be decrypted.
    KeystoresLocked,
    /// The node has stopped signing for all validators (the slashing brake).
    Brake(BrakeCauses),
    /// The node has not attested for two epochs, and cannot rule out a second signer yet.
    Gap(GapWait),
    /// Peers have not yet confirmed that the node's slashing protection database is up to date. In this rollback check, they report the
    /// highest epochs and slot that they have seen the node sign, and the node compares those with its database.
    RollbackCheck(StartCheck),
    /// The node was restored from a backup, and does not sign until it knows that the cluster has not replaced its key shares since.
    ///
    /// `Some` lists the peers that have yet to confirm the shares, each with how its cluster lock compares with this node's. The operator
    /// can confirm the shares by hand instead. `None` means that the check is still running, but is not waiting for any peer's
    /// confirmation.
    RestoredShares(Option<Vec<(PeerIndex, PeerLock)>>),
    /// Maps each signer's name to the validators that it is failing to sign for.
    Unsigned(BTreeMap<String, Vec<GroupKey>>),
}

/// A disagreement between this node's fork schedule and that of some of its beacon nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForkDissent {
    /// The names of the beacon nodes whose fork schedule differs from the one that this node follows, each with the first value that
    /// differs.
    pub differing: Vec<(String, Difference)>,
    /// The names of the beacon nodes whose fork schedule matches the one that this node follows.
    pub agreeing: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenedKeystores {
    /// The number of validators whose key shares are ready to sign.
    pub ready: usize,
    /// The total number of validators in the cluster, whether or not their keystores have been decrypted yet.
    pub all: usize,
}

/// What a node is waiting for after startup. The wait ends without operator action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wait {
    /// The node is waiting for the check that its slashing protection database was not rolled back. Holds the Unix time at which the node
    /// will start attesting, if known.
    Ledger(Option<u64>),
    /// The node is waiting for the doppelganger check to end. Its key shares were split from existing validator keys, which another client
    /// may still be using.
    OtherClient,
    /// The node was restored from a backup, and is waiting for its doppelganger check to end.
    RestoredShares,
    /// The node was restored from a backup, and the cluster has reshared its keys since that backup. The node is fetching its new key
    /// shares from peers, which store an encrypted copy.
    NewShares,
    Keystores(OpenedKeystores),
}

/// How recently a node started. Some problems are normal shortly after startup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Age {
    /// The node started so recently that it is normal for it not to be connected to its peers yet.
    Connecting,
    /// The node has been running for between 30 seconds and three epochs. It should have connected to its peers by now. But it may not
    /// attest yet, because startup checks, such as that of its slashing protection database, can still be running.
    Waiting,
    /// The node has run for at least three epochs, which is long enough to connect to its peers and start attesting. Also used if its start
    /// time is unknown.
    #[default]
    Settled,
}

/// What is known about one node of the cluster, which may be this node or a peer.
#[derive(Clone, Debug, Default)]
pub struct NodeFacts {
    /// The display name of the node's operator: its position, followed by its nickname and peer name, such as `operator 3 (dana,
    /// grand-banner)`.
    pub operator: String,
    pub age: Age,
    /// True if the peer described here has sent a report about itself to the local node since the local node started.
    pub has_reported: bool,
    pub is_connected: bool,
    /// True if the node has stopped responding to pings.
    pub is_silent: bool,
    /// True if the peer's cluster lock differs from this node's. A brief difference while the nodes switch to a new cluster lock does not
    /// count.
    ///
    /// This field can be true while `is_connected` is false, because a peer with different key shares is not treated as connected.
    pub has_other_lock: bool,
    /// The number of nodes that the peer reports it can reach only through this node.
    pub reached_through_me: usize,
    /// True if the peer has reported that it cannot perform its duties. For the local node: true if its signers cannot sign for every
    /// validator.
    pub says_unable: bool,
    /// True if the node is still starting, and cannot be relied on to sign yet. For a peer, the value comes from the peer's own report.
    ///
    /// The local node counts as starting in two cases, both limited to the time shortly after startup:
    ///
    /// - The startup check of its slashing protection database still blocks some duties.
    /// - Its validator client has not signed anything yet, so nothing shows that the client works.
    pub is_waiting: bool,
    /// True if the node started so recently that it may not have detected its own faults.
    pub is_too_new_to_assess: bool,
    /// True if the peer's current process has announced a shutdown.
    pub is_shutting_down: bool,
    /// True if the peer recently announced a shutdown, so that its absence may be a planned restart.
    pub may_be_restarting: bool,
    /// The epoch of the last fork in the node's fork schedule, if it has reported one.
    pub last_fork_epoch: Option<Epoch>,
    /// True if the peer uses or trusts different builders than this node.
    pub has_other_builders: bool,
    /// True if the node described here is one of those that keep the cluster from using builders.
    ///
    /// A node with `builder-api` off refuses to sign a builder's block. Such nodes are flagged only if the remaining nodes are too few to
    /// reach the signing threshold.
    pub blocks_builders: bool,
    /// True if the node cannot attest because the cluster lacks client diversity. The node is configured to attest only if two different
    /// consensus clients and two different execution clients agree on the checkpoints, but the cluster has no second client.
    pub lacks_second_client: bool,
    /// True if the peer reports that it runs Charon, instead of Phalanx.
    pub runs_charon: bool,
    /// Which kinds of this operator's components, such as beacon node or remote signer, failed a fork readiness test or could not be
    /// tested. Set only for a peer, from that peer's own report.
    pub fork_gaps: GapKinds,
    /// The first scheduled fork that comes after the end of the peer's fork schedule.
    pub unscheduled_fork: Option<Fork>,
    /// The first scheduled fork that the peer's release of Phalanx does not support.
    pub unsupported_fork: Option<Fork>,
    /// The condition of the node's healthiest beacon node, if it has reported one.
    pub beacon_node: Option<Condition>,
    /// For each recent slot, latest first: whether the node described here signed that slot's attestations. Omits slots in which no node
    /// attested. For a peer, covers only the slots since it last connected to the local node.
    pub signed: Vec<(Slot, bool)>,
}

/// The result of one finished duty: how many of its signatures were published, and why the others were not.
#[derive(Clone, Debug, Default)]
pub struct Tally {
    pub slot: Slot,
    /// How many of the duty's signed messages, such as attestations, were published. Excludes those that the chain is known not to have
    /// included.
    pub succeeded: usize,
    /// How many signed messages the duty required: one per validator, or one for each of a validator's sync subcommittees. Excludes slashed
    /// validators.
    pub expected: usize,
    /// Why some of the duty's messages, such as attestations, were missed. If there are several reasons, this is the first in `Reason`'s
    /// sort order.
    ///
    /// `Reason::ValidatorSlashed` is ignored. `None` if that is the only reported reason, or if there is none.
    pub reason: Option<Reason>,
    /// The step at which the duty stopped, if it did not finish.
    pub stall: Stall,
    /// True if all of the duty's attestations or sync committee messages were published, but this node is still waiting to see whether
    /// blocks include them.
    pub is_awaited: bool,
    /// True if some of the duty's signed messages, such as attestations, were published but not included on the chain.
    pub is_left_out: bool,
    /// True if the duty's outcome is unknown. This node did not publish all of the duty's signed messages, and could not see whether its
    /// peers published the rest.
    pub is_unknown: bool,
    /// True if this node has combined a threshold of partial signatures into at least one full signature for the duty.
    pub is_signed: bool,
    /// True if the duty's slot fell in an outage. Either less than a quorum of nodes was connected for at least half of the slot, or too
    /// few of the connected nodes could sign.
    pub is_in_outage: bool,
    /// Whether the duty was a builder's block that only an MEV relay could publish.
    pub needs_relay: bool,
    /// The other operators who did not respond or could not sign during a block's slot.
    pub away: Option<String>,
}
