//! What the diagnosis follows from, at one moment. Facts hold numbers, states and names. The sentences are in the findings.

mod builders;
mod isolation;
mod lido;
mod money;
mod stages;
mod ways;

use std::collections::{BTreeMap, BTreeSet};

use cluster::{GroupKey, OperatorName};
use duty::beacon_nodes::Condition;
use duty::{DutyKind, Reason, StartCheck};
use eth::{Difference, Epoch, Slot, ValidatorIndex};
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
use crate::gloas::{Gap, GapKinds};
use crate::history::Stall;
use crate::readiness::Readiness;
use crate::rewards::Earning;
use crate::risk::{Degradation, Risk};
use crate::shares::{SharesFacts, SharesMessage};
use crate::status::{Change, Subject};

/// The state of the validator client's `proposer-config.json`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ProposerConfigState {
    /// It matches the cluster's settings, or is not in use.
    #[default]
    Fine,
    /// Phalanx has changed it recently, so the client needs a restart.
    Rewritten,
    /// It differs from the cluster's settings, or cannot be read or written.
    Problem {
        /// What is wrong.
        cause: String,
        /// How to fix it.
        help: String,
    },
}

/// A node and its cluster at one moment.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    /// The moment, in Unix seconds.
    pub now: u64,
    /// Its epoch.
    pub epoch: Epoch,
    /// This node's position among the operators.
    pub me: usize,
    /// How many nodes a signature needs.
    pub needed: usize,
    /// All nodes, in the operators' order.
    pub nodes: Vec<NodeFacts>,
    /// The weak points of this node's connections.
    pub ways: Ways,
    /// Whether a quorum has only just come back, so that peers may still report what its lack did to them.
    pub is_quorum_new: bool,

    /// Whether this node is ready.
    pub readiness: Readiness,
    /// The details of that readiness, if it has any.
    pub blocker: Option<Blocker>,
    /// Why the node is not ready, if that belongs to its start.
    pub wait: Option<Wait>,
    /// The state of the key shares.
    pub shares: SharesFacts,
    /// The lasting risks.
    pub risks: BTreeSet<Risk>,
    /// The risks and lapses that a successful attempt has ruled out at some time since the start.
    pub ruled_out: Vec<Subject>,
    /// The room on the ledger's disk.
    pub free_bytes: Option<u64>,
    /// Why a backup is due.
    pub backup_need: Option<BackupNeed>,
    /// Why lines of the operator's settings are unknown or invalid.
    pub ignored_settings: Vec<String>,
    /// The files and directories with secrets that other users can read. `None` until the node has looked.
    pub exposed_secrets: Option<Vec<String>>,
    /// The state of the validator client's proposer config.
    pub proposer_config: ProposerConfigState,
    /// The suggested changes, the oldest first.
    pub changes: Vec<Change>,

    /// This node's beacon nodes by their names without secrets.
    pub beacon_nodes: Vec<(String, Condition)>,
    /// Which of them are stuck without peers.
    pub isolation: Isolation,
    /// What they fail to do, with their answers.
    pub degradations: BTreeMap<Degradation, String>,
    /// Whether blocks keep reaching them after the attestations are due.
    pub are_heads_late: bool,
    /// Whether the cluster's beacon nodes disagree about source and target.
    pub is_split: bool,
    /// Which of this node's beacon nodes schedule other forks than it follows.
    pub fork_dissent: Option<ForkDissent>,
    /// For how many epochs the chain has finalized nothing, at least. Two are usual.
    pub epochs_without_finality: u64,
    /// The age of the latest block that any of the cluster's beacon nodes has.
    pub slots_without_block: u64,

    /// When Gloas begins or has begun, in Unix seconds. `None` until the beacon nodes schedule that fork.
    pub gloas_begins: Option<u64>,
    /// The announced start of Gloas in Unix seconds, if the beacon nodes lack it.
    pub gloas_announced: Option<u64>,
    /// Whether every test of this node's parties has run, and has found no gap.
    pub has_passed_gloas_tests: bool,
    /// Whether one of those tests has no result yet.
    pub is_gloas_test_pending: bool,
    /// What this node's parties lack for Gloas.
    pub gloas_gaps: Vec<Gap>,
    /// Whether this node takes builders' blocks, and no list says which builders to ask from Gloas on.
    pub are_builders_unlisted: bool,
    /// Whether most peers use builders, and this node does not for lack of a setting. `None` until enough peers have reported.
    pub lacks_builder_setting: Option<bool>,

    /// How many validators the lock has.
    pub validators: usize,
    /// How many of them have duties, and are not slashed.
    pub active: usize,
    /// Whether any of them is known to be in the present sync committee or the next.
    pub is_in_sync_committee: bool,
    /// How many are slashed.
    pub slashed: usize,
    /// How many of these slashings the operator has acknowledged.
    pub acknowledged: usize,
    /// Where the validators stand. Empty until a beacon node has told that.
    pub stages: Stages,
    /// What Lido's rules mean for them.
    pub lido: LidoFacts,
    /// How many exits the operators have signed for different epochs.
    pub split_exits: usize,
    /// How many complete exits the beacon nodes refuse.
    pub refused_exits: usize,

    /// The attestations of the last epochs that are over, by slot, the latest first.
    pub attestations: Vec<Tally>,
    /// Whether attestations were missed so recently that the accounts may not show their recovery yet.
    pub has_missed_lately: bool,
    /// The blocks of the last epochs, likewise.
    pub blocks: Vec<Tally>,
    /// The same for all other kinds of duties.
    pub other_duties: BTreeMap<DutyKind, Vec<Tally>>,
    /// What the accounts say of the latest attestations.
    pub earning: Earning,
    /// The latest broken promise of a builder that the cluster still trusts.
    pub broken_trust: Option<BrokenTrust>,
    /// The failures that nothing has ended yet, however old they are.
    pub failures: Vec<Failure>,
}

impl Facts {
    /// The duties of a kind that are over, the latest first.
    pub(crate) fn tallies(&self, kind: DutyKind) -> &[Tally] {
        match kind {
            DutyKind::Attester => &self.attestations,
            DutyKind::Proposer => &self.blocks,
            _ => self.other_duties.get(&kind).map_or(&[], Vec::as_slice),
        }
    }

    /// The operator at this position, with its nickname.
    pub fn operator(&self, position: usize) -> String {
        match self.nodes.get(position) {
            Some(node) => node.operator.clone(),
            None => OperatorName::at(position).to_string(),
        }
    }

    /// The operators of the nodes to which this applies, if there are any.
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

/// A party's latest attempt, which has failed.
#[derive(Clone, Debug)]
pub struct Failure {
    /// Who has failed.
    pub component: Component,
    /// Its position, if it is a beacon node or a peer.
    pub position: Option<usize>,
    /// What it has attempted.
    pub work: Work,
    /// How it has failed.
    pub fault: Fault,
    /// The slot of the duty.
    pub slot: Slot,
    /// When that began, in Unix seconds.
    pub time: u64,
}

/// What exactly keeps a node from being ready.
#[derive(Clone, Debug)]
pub enum Blocker {
    /// None of its keystores opens.
    KeystoresLocked,
    /// These slashed validators hold the brake.
    Brake(Vec<ValidatorIndex>),
    /// Its ledger is not trusted yet.
    RollbackCheck(StartCheck),
    /// It was restored. The peers are those that have not confirmed its key shares, if the operator has to answer for them.
    RestoredShares(Option<Vec<(PeerIndex, PeerLock)>>),
    /// These signers do not sign for these validators.
    Unsigned(BTreeMap<String, Vec<GroupKey>>),
}

/// The beacon nodes that schedule other forks than the node follows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForkDissent {
    /// Their names, each with the first value that differs.
    pub differing: Vec<(String, Difference)>,
    /// The names of those that agree with the node.
    pub agreeing: Vec<String>,
}

/// How far a starting node has decrypted its keystores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenedKeystores {
    /// The validators whose key shares can sign.
    pub ready: usize,
    /// The validators of the cluster.
    pub all: usize,
}

/// What a node waits for after its start. It ends by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wait {
    /// The rollback check, with the Unix time from which the node attests if that is known yet.
    Ledger(Option<u64>),
    /// The doppelganger check of split keys.
    OtherClient,
    /// The same check of a restored node.
    RestoredShares,
    /// The new key shares of a restored node, which a peer keeps for it.
    NewShares,
    /// The decryption of its keystores.
    Keystores(OpenedKeystores),
}

/// How long a node has run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Age {
    /// It may not have heard from its peers yet.
    Connecting,
    /// It may not attest yet.
    Waiting,
    /// Its start explains nothing any more, or is unknown.
    #[default]
    Settled,
}

/// One node of the cluster.
#[derive(Clone, Debug, Default)]
pub struct NodeFacts {
    /// Its operator, with the nickname.
    pub operator: String,
    /// How long it has run.
    pub age: Age,
    /// Whether it has told this process who it is.
    pub has_reported: bool,
    /// Whether this node has a connection to it.
    pub is_connected: bool,
    /// Whether it has stopped answering pings.
    pub is_silent: bool,
    /// Whether its lock differs from this node's, and no switch explains that. With other key shares it is not connected either.
    pub has_other_lock: bool,
    /// How many nodes it reaches only through this one, by its own word.
    pub reached_through_me: usize,
    /// Whether it has reported that it cannot do its duties. For this node: whether signers that it needs do not answer.
    pub says_unable: bool,
    /// Whether it has reported that it cannot sign yet. For this node: whether it is ready, but has yet to show that it can sign.
    pub is_waiting: bool,
    /// Whether it has started so recently that it may not have noticed its own faults.
    pub is_too_new_to_assess: bool,
    /// Whether its present process has announced a shutdown.
    pub is_shutting_down: bool,
    /// Whether it has recently announced a shutdown, so that its absence may be a planned restart.
    pub may_be_restarting: bool,
    /// The epoch of the last fork in the schedule that it follows, if it has told that.
    pub last_fork_epoch: Option<Epoch>,
    /// Whether it asks or trusts other builders than this node.
    pub has_other_builders: bool,
    /// Whether it is one of so many nodes without `builder-api` that the others cannot sign builders' blocks.
    pub blocks_builders: bool,
    /// Whether it has the two-client rule, and the cluster lacks a second client.
    pub lacks_second_client: bool,
    /// Whether it says that it runs Charon.
    pub runs_charon: bool,
    /// The gaps that it reports as a peer.
    pub gloas_gaps: GapKinds,
    /// Whether the schedule that it reports as a peer ends before Gloas.
    pub lacks_gloas: bool,
    /// The condition of its best beacon node, if it has reported one.
    pub beacon_node: Option<Condition>,
    /// Whether it has signed, for the slots in which others have attested while it was linked to this node, the latest first.
    pub signed: Vec<(Slot, bool)>,
}

/// The signatures of one duty.
#[derive(Clone, Debug, Default)]
pub struct Tally {
    /// Its slot.
    pub slot: Slot,
    /// How many were published, without those that the chain lacks.
    pub succeeded: usize,
    /// How many were due.
    pub expected: usize,
    /// A reason why some were missed, once the engine has named one.
    pub reason: Option<Reason>,
    /// How far the duty has come.
    pub stall: Stall,
    /// Whether all were published, and the blocks that should include them have not been read yet.
    pub is_awaited: bool,
    /// Whether some were published, and the chain lacks them.
    pub is_left_out: bool,
    /// Whether the peers may have published the rest without this node noticing.
    pub is_unknown: bool,
    /// Whether enough nodes have signed.
    pub is_signed: bool,
    /// Whether too few nodes were connected in its slot.
    pub is_in_outage: bool,
}
