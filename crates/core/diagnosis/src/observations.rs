//! All that a running node has observed of itself, its peers and its beacon nodes. The node's parts write here, and so does the simulator.

mod ability;
#[cfg(test)]
mod ability_tests;
mod blocks;
mod engine;
mod gloas;
mod heads;
mod liveness;
mod outages;
mod peers;
mod signing;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cluster::GroupKey;
use duty::beacon_nodes::Overview;
use duty::{ClusterProtocol, Reason, StartCheck, Time};
use eth::{Epoch, ValidatorIndex};
use qbft::PeerIndex;
use reconfiguration::lifecycle::PeerLock;

pub use self::gloas::{GloasResults, GloasTest};
use self::heads::Heads;
pub use self::liveness::{Liveness, POLL_INTERVAL};
use self::outages::Outages;
pub use self::peers::PeerReports;
pub(crate) use self::peers::program;
pub use self::signing::SigningCoverage;
use crate::attempts::{Attempts, Fault};
use crate::exits::Exits;
use crate::facts::{BackupNeed, BookedBlock, BrokenTrust, BuilderStatus, ForkDissent, OpenedKeystores, Ways};
use crate::gloas::Gap;
use crate::history::History;
use crate::onsets::Onsets;
use crate::rewards::Earning;
use crate::risk::{Degradation, Risk};
use crate::shares::SharesFacts;
use crate::status::{Change, Subject};
use crate::validator_status::ValidatorSummary;

/// The latest state of the beacon node that is asked first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BeaconNode {
    /// It does not answer.
    Down,
    /// It answers.
    Up {
        /// Whether it is syncing.
        syncing: bool,
        /// How many slots it is behind.
        behind: u64,
        /// The number of its peers, if it reports that.
        peers: Option<u64>,
    },
}

/// The node's keystores and remote signers.
pub trait OwnSigners: Send + Sync {
    /// Whether one of them has this validator's key share.
    fn has_share_of(&self, key: &GroupKey) -> bool;
    /// The name of the signer that should sign for this validator.
    fn name_for(&self, key: &GroupKey) -> String;
    /// How many validators they sign for.
    fn validator_count(&self) -> usize;
    /// Whether one of them has this name.
    fn includes(&self, name: &str) -> bool;
    /// Whether only the signers with these names have some validator's key share.
    fn depends_on(&self, names: &BTreeSet<String>) -> bool;
}

/// The state of a node and its surroundings.
#[derive(Default)]
pub struct Observations {
    /// How many other peers make a quorum with this node.
    needed: usize,
    pub(crate) started: Time,

    /// The names of all nodes, in the operators' order.
    pub peer_names: Vec<String>,
    pub(crate) connected: BTreeSet<PeerIndex>,
    /// When a quorum of peers was last connected.
    quorum_at: Time,
    pub(crate) outages: Outages,
    /// What the peers have reported about themselves.
    pub peers: PeerReports,
    /// Which of the connected peers answer.
    pub liveness: Liveness,
    /// The round trip of the latest successful ping to each peer.
    pub pings: BTreeMap<PeerIndex, Duration>,
    /// What the connections to the peers depend on.
    pub ways: Ways,
    /// The peers whose lock differs from this node's, although no switch explains that.
    pub other_locks: BTreeSet<PeerIndex>,
    /// The cluster's protocol, once it is known.
    pub protocol: Option<ClusterProtocol>,
    /// Whether most peers contradict this machine's clock.
    pub is_clock_wrong: bool,

    /// `None` until a beacon node's first poll has ended.
    pub beacon: Option<BeaconNode>,
    /// The names of this node's beacon nodes without secrets, in the configured order.
    pub beacon_endpoints: Vec<String>,
    /// The positions of those that report zero peers.
    pub peerless_beacon_nodes: BTreeSet<usize>,
    /// The engine's latest review of the cluster's beacon nodes.
    pub beacon_overview: Option<Arc<Overview>>,
    /// The present lapses, each with what the beacon node has answered.
    pub(crate) degradations: BTreeMap<Degradation, String>,
    /// Which of this node's beacon nodes schedule other forks than it follows.
    pub fork_dissent: Option<ForkDissent>,
    /// The epoch in which the beacon nodes have last told their finalized epoch, and that finalized epoch.
    pub finality: Option<(Epoch, Epoch)>,
    /// Whether duties of the current epoch are missing.
    pub are_duties_unknown: bool,
    pub(crate) heads: Heads,
    /// Whether the network always has transactions, so that a block without any shows a fault.
    pub expects_transactions: bool,

    /// When a validator client last sent a request.
    pub client_seen_at: Time,
    /// Whether the validator API is on, so that a validator client may have the key shares that the node's own signers lack.
    pub has_validator_api: bool,
    /// The node's own signers, if it has any.
    pub signers: Option<Arc<dyn OwnSigners>>,
    /// How many of them have not yet reported their key shares for the first time.
    pub starting_signers: usize,
    /// The names of the remote signers that have stopped answering.
    pub silent_signers: BTreeSet<String>,
    /// Whether the node has keystores, and none has opened.
    pub are_keystores_locked: bool,
    /// The progress of the decryption, while it lasts.
    pub opened_keystores: Option<OpenedKeystores>,
    /// What is signed with this node's key shares.
    pub signing: SigningCoverage,
    /// Whether a signer or a validator client has submitted a signature since the start, valid or not.
    pub(crate) has_submitted: bool,
    /// Whether this node has made and sent a partial signature since its start.
    pub(crate) has_signed: bool,

    /// Why slashable signatures are withheld, if they are.
    pub withheld: Option<Reason>,
    /// What the node waits for until it trusts its ledger.
    pub start_check: Option<StartCheck>,
    /// Whether the latest write to the slashing ledger failed.
    pub is_ledger_closed: bool,
    /// Whether the node still watches if another client signs with its validators' keys.
    pub is_checking_for_doppelgangers: bool,
    /// The slashed validators that hold the brake.
    pub(crate) brake: Vec<ValidatorIndex>,
    /// The room on the ledger's disk.
    pub free_bytes: Option<u64>,
    /// Each risk with the time until which it counts.
    pub(crate) risks: BTreeMap<Risk, Time>,
    /// The risks and lapses that a successful attempt has ruled out at some time since the start.
    pub(crate) ruled_out: Vec<Subject>,

    /// Whether this process has started from a restored backup.
    pub is_restored: bool,
    /// Whether all peers or the own operator confirm that the restored key shares are still the cluster's.
    pub are_shares_confirmed: bool,
    /// The peers that have not confirmed the restored key shares, if the node needs its operator's word in their place.
    pub unconfirming_peers: Option<Vec<(PeerIndex, PeerLock)>>,
    /// Whether more peers than may lie show that the key shares are replaced.
    pub are_shares_replaced: bool,
    /// The last epoch in which this node's key shares sign, if new ones replace them.
    pub last_epoch: Option<Epoch>,
    /// The state of the key shares.
    pub shares: SharesFacts,
    /// Whether a backup has all of this node's key shares.
    pub has_backup: bool,
    /// Why the operator should make a backup now.
    pub backup_need: Option<BackupNeed>,
    /// Why lines of the operator's settings are unknown or invalid.
    pub ignored_settings: Vec<String>,
    /// The files and directories with secrets that other users can read. `None` until the node has looked.
    pub exposed_secrets: Option<Vec<String>>,
    /// The state of the validator client's proposer config.
    pub proposer_config: crate::facts::ProposerConfigState,
    /// What becomes of this node's former key shares. The text is only shown.
    pub old_shares: Option<String>,
    /// Who keeps the parcel of this node, or how far a restored one is with it. The text is only shown.
    pub recovery: Option<String>,
    /// The suggested changes of the cluster, the oldest first.
    pub changes: Vec<Change>,

    /// Where each validator of the lock stands, in the lock's order. It is empty until a beacon node has answered.
    pub validators: Arc<Vec<ValidatorSummary>>,
    /// The epoch at whose start the cluster's last known seat in a coming sync committee ends.
    pub sync_membership_end: Option<Epoch>,
    /// The exits that operators have signed.
    pub exits: Exits,
    /// What became of the last epochs' duties.
    pub history: History,
    /// What became of each party's latest attempt, also before this start.
    pub attempts: Attempts,
    /// The latest slot whose attestations were missed, or may have been.
    pub(crate) latest_missed_attestation: Option<eth::Slot>,
    /// What the accounts say of the latest attestations.
    pub earning: Earning,
    /// The latest proposal in the accounts.
    pub latest_booked_block: Option<BookedBlock>,
    /// The latest broken promise of a builder that the cluster still trusts, however old it is.
    pub broken_trust: Option<BrokenTrust>,
    /// Whether the cluster has settled which builders it asks from Gloas on.
    pub builders: BuilderStatus,
    /// What the tests of the readiness for Gloas have found.
    pub gloas: GloasResults,
    /// When each current problem was first seen.
    pub onsets: Onsets,
}

impl Observations {
    /// The observations of a node that starts now. `needed` is the number of other peers in a quorum.
    pub fn new(needed: usize, now: Time) -> Observations {
        let mut outages = Outages::default();
        outages.note(needed == 0, now);
        Observations {
            needed,
            started: now,
            quorum_at: now,
            outages,
            client_seen_at: now,
            has_validator_api: true,
            history: History::since(now),
            ..Observations::default()
        }
    }

    /// Records the connected peers.
    pub fn set_connected(&mut self, peers: BTreeSet<PeerIndex>, now: Time) {
        self.outages.note(peers.len() >= self.needed, now);
        if self.connected.len().max(peers.len()) >= self.needed {
            self.quorum_at = now;
        }
        self.connected = peers;
        self.history.count_change();
    }

    /// Begins or renews a lapse with the beacon node's answer, or ends it with `None`.
    pub fn note_degradation(&mut self, degradation: Degradation, response: Option<String>) {
        match response {
            Some(response) => _ = self.degradations.insert(degradation, response),
            None => {
                self.degradations.remove(&degradation);
                self.rule_out(Subject::Degradation(degradation));
            }
        }
    }

    /// Begins or ends a risk.
    pub fn note_risk(&mut self, risk: Risk, is_present: bool) {
        if is_present {
            self.note_risk_until(risk, Time(i64::MAX));
        } else {
            self.risks.remove(&risk);
            self.rule_out(Subject::Risk(risk));
        }
    }

    fn rule_out(&mut self, subject: Subject) {
        if !self.ruled_out.contains(&subject) {
            self.ruled_out.push(subject);
        }
    }

    /// Records a risk whose end the node cannot see.
    pub fn note_risk_until(&mut self, risk: Risk, end: Time) {
        self.risks.insert(risk, end);
    }

    /// Whether one of the node's own signers has this validator's key share.
    pub fn signs_for(&self, key: &GroupKey) -> bool {
        self.signers.as_ref().is_some_and(|signers| signers.has_share_of(key))
    }

    /// The conditions for earning under Gloas that this node's parties are not known to meet.
    pub fn gloas_gaps(&self) -> Vec<Gap> {
        let mut gaps = self.gloas.gaps(|position| {
            let own = self.beacon_overview.as_ref().and_then(|overview| overview.local.get(position));
            own.is_some_and(|own| crate::beacon_nodes::next_step(own.report.condition).is_some())
        });

        for attempt in self.attempts.failures() {
            let Some(Fault::Gloas(remembered)) = &attempt.fault else { continue };
            for gap in remembered {
                if !gaps.iter().any(|known| known.covers(gap)) {
                    gaps.push(gap.clone());
                }
            }
        }
        gaps
    }
}
