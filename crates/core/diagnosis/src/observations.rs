//! Everything that a running node has observed about itself, its peers and its beacon nodes. The node's components write here, and so does
//! the simulator.

mod ability;
#[cfg(test)]
mod ability_tests;
mod blocks;
mod engine;
mod forks;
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
use duty::{ClusterProtocol, Holds, Time};
use eth::Epoch;
use qbft::PeerIndex;
use reconfiguration::lifecycle::PeerLock;

pub use self::forks::{ForkResults, ForkTest};
use self::heads::Heads;
pub use self::liveness::{Liveness, POLL_INTERVAL};
use self::outages::Outages;
pub use self::peers::PeerReports;
pub(crate) use self::peers::Program;
pub use self::signing::SigningCoverage;
use crate::attempts::{Attempts, Fault};
use crate::exits::Exits;
use crate::facts::{BackupNeed, BookedBlock, BrokenTrust, BuilderStatus, ForkDissent, OpenedKeystores, Ways};
use crate::forks::Gap;
use crate::history::History;
use crate::onsets::Onsets;
use crate::rewards::Earning;
use crate::risk::{Degradation, Risk};
use crate::shares::SharesFacts;
use crate::status::{Change, Subject};
use crate::validator_status::ValidatorSummary;

/// The latest sync status of this node's preferred beacon node, which is the one that gets requests first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BeaconNode {
    /// The beacon node is not responding.
    Down,
    /// The beacon node is responding.
    Up {
        syncing: bool,
        behind: u64,
        /// The beacon node's peer count, if it reports one.
        peers: Option<u64>,
    },
}

pub trait OwnSigners: Send + Sync {
    /// Returns true if the node's keystores or any of its remote signers hold a key share of the validator `key`.
    fn has_share_of(&self, key: &GroupKey) -> bool;
    /// Returns the display name of the keystores or remote signer that should sign for the validator `key`.
    fn name_for(&self, key: &GroupKey) -> String;
    fn validator_count(&self) -> usize;
    fn includes(&self, name: &str) -> bool;
    /// Returns true if some validator's key share is held only by the named signers.
    fn depends_on(&self, names: &BTreeSet<String>) -> bool;
}

/// The latest observed state of a node, its peers and its beacon nodes. The diagnosis takes its facts from here.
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
    pub peers: PeerReports,
    /// Tracks which connected peers are responding.
    pub liveness: Liveness,
    pub pings: BTreeMap<PeerIndex, Duration>,
    pub is_reached_from_outside: bool,
    pub is_confined: Option<bool>,
    /// Weak points in this node's connectivity. Lists the peers that it can reach through only one intermediary, which is either a relay or
    /// another peer. Also says whether the node's public IP address seems to have changed.
    pub ways: Ways,
    /// The peers whose cluster lock has differed from this node's for longer than it normally takes the nodes to switch to a new one.
    pub other_locks: BTreeSet<PeerIndex>,
    /// Whether the nodes use the fast protocol or Charon's protocol with each other. `None` until known.
    pub protocol: Option<ClusterProtocol>,
    /// True if most peers' clocks disagree with this machine's.
    pub is_clock_wrong: bool,

    /// The state of the beacon node that is queried first. `None` until the first poll completes.
    pub beacon: Option<BeaconNode>,
    /// The names of this node's beacon nodes, without credentials, in the configured order.
    pub beacon_endpoints: Vec<String>,
    /// The positions of this node's beacon nodes that report zero peers.
    pub peerless_beacon_nodes: BTreeSet<usize>,
    /// The engine's latest summary of the cluster's beacon nodes, including their health and any chain split.
    pub beacon_overview: Option<Arc<Overview>>,
    /// The ongoing partial failures of otherwise healthy beacon nodes, such as rejecting builder registrations. Each maps to the beacon
    /// node's response to the failed request.
    pub(crate) degradations: BTreeMap<Degradation, String>,
    /// This node's beacon nodes whose fork schedule differs from the one that the node follows.
    pub fork_dissent: Option<ForkDissent>,
    /// The beacon nodes' latest finality report: the epoch in which it was made, and the finalized epoch.
    pub finality: Option<(Epoch, Epoch)>,
    /// True if some of the current epoch's duties have not been fetched.
    pub are_duties_unknown: bool,
    pub(crate) heads: Heads,
    /// True if the network always has transactions, so that an empty block indicates a fault.
    pub expects_transactions: bool,

    /// When a validator client last sent a request.
    pub client_seen_at: Time,
    /// True if the node serves the validator API to an external validator client. That client may then sign with key shares that are not in
    /// the node's keystores or remote signers.
    pub has_validator_api: bool,
    /// The keystores and remote signers that the node signs with directly, without an external validator client. `None` if there are none.
    pub signers: Option<Arc<dyn OwnSigners>>,
    /// The number of this node's signers that are still starting: its keystores are being decrypted, or a remote signer has not listed its
    /// keys yet.
    pub starting_signers: usize,
    pub silent_signers: BTreeSet<String>,
    /// True if the node has keystores, but could not decrypt any of them.
    pub are_keystores_locked: bool,
    pub opened_keystores: Option<OpenedKeystores>,
    /// Tracks, for each validator, whether this node actually signed its attestations after slashing protection had allowed them.
    pub signing: SigningCoverage,
    /// Whether a signer or a validator client has submitted a signature, valid or not, since this node started.
    pub(crate) has_submitted: bool,
    /// Whether this node has made and sent a partial signature since its start.
    pub(crate) has_signed: bool,

    pub holds: Holds,
    /// True if the slashing protection database is currently unusable, because a read or write failed. The next successful write clears
    /// this.
    pub is_ledger_closed: bool,
    /// The latest slot in which a validator has passed the doppelganger check.
    pub(crate) check_passed_in: Option<eth::Slot>,
    pub(crate) evidence: Option<duty::Evidence>,
    pub free_bytes: Option<u64>,
    /// The current problems that would not show up as missed duties, such as a second node running with this node's key.
    ///
    /// Each value is the time at which the warning expires. `Time(i64::MAX)` means that it stays until `note_risk` clears it.
    pub(crate) risks: BTreeMap<Risk, Time>,
    /// The problems (risks and beacon node faults) that the node has checked for since startup, and found to be absent.
    ///
    /// This list is the evidence for resolving an alert from before a restart. It is not enough that the restarted node reports no problem,
    /// because it may not have checked yet.
    pub(crate) ruled_out: Vec<Subject>,

    /// Whether this process has started from a restored backup.
    pub was_restored: bool,
    /// True if the key shares that this node restored from a backup are confirmed to be the cluster's current ones. The confirmation comes
    /// either from all peers, or from this node's operator.
    pub are_shares_confirmed: bool,
    /// After a restore from a backup, the peers that have yet to confirm that the cluster still uses the restored key shares. Each comes
    /// with how its cluster lock compares with this node's.
    ///
    /// `None` if the node was not restored, if all peers or the operator have confirmed the shares, or if the shares are known to be
    /// replaced.
    pub unconfirming_peers: Option<Vec<(PeerIndex, PeerLock)>>,
    /// True if this node's key shares have been replaced, judging by the peers that announce a cluster lock with different shares. Those
    /// peers must outnumber the faulty nodes that the cluster tolerates.
    pub are_shares_replaced: bool,
    /// The last epoch in which this node's current key shares may sign, because a cluster change replaces them or removes this operator.
    /// `None` if the shares are not known to expire.
    pub last_epoch: Option<Epoch>,
    /// Whether this node may keep signing with its key shares. A cluster change that replaces the shares sets a last epoch in which the old
    /// ones may sign. This field then also has the details needed to advise the operator.
    pub shares: SharesFacts,
    /// Whether the operator's latest `phalanx backup` is known to contain all of this node's key shares for the current cluster lock.
    pub has_backup: bool,
    /// Why the operator should make a backup now.
    pub backup_need: Option<BackupNeed>,
    /// One error message for each unknown or invalid line in the operator's settings.
    pub ignored_settings: Vec<String>,
    /// The files and directories with secrets that other users can read. `None` until the node has checked.
    pub exposed_secrets: Option<Vec<String>>,
    /// Whether the validator client's `proposer-config.json` matches the cluster's settings, and whether the client needs a restart to load
    /// it.
    pub proposer_config: crate::facts::ProposerConfigState,
    /// A message about what will happen to the key shares that a cluster change has replaced, such as when they can be deleted. For display
    /// only.
    pub old_shares: Option<String>,
    /// A message about the encrypted copy of this node's key shares that peers store. It lists those peers or, after a restore, shows the
    /// progress of fetching the copy. For display only.
    pub recovery: Option<String>,
    /// The cluster changes that operators have suggested for approval, such as replacing an operator, oldest first.
    pub changes: Vec<Change>,

    /// `None` until the node has listed them.
    pub removed: Option<Arc<[crate::removed::RemovedValidator]>>,
    /// `None` unless the node has post-quantum keys, or is making some.
    pub pq_keys: Option<Arc<crate::pq_keys::PqKeys>>,
    /// Present from Izar on, when BLS signers and validator clients no longer matter.
    pub pq_signing: Option<crate::pq_keys::PqSigning>,
    /// The status of each validator, in lock order. Empty until a beacon node has responded.
    pub validators: Arc<Vec<ValidatorSummary>>,
    /// The epoch at which the cluster's latest known sync committee membership ends, meaning the first epoch after that committee's period.
    ///
    /// This is set when one of the cluster's validators is found in the next period's committee. Membership in the current committee alone
    /// does not set it.
    pub sync_membership_end: Option<Epoch>,
    pub exits: Exits,
    /// The progress and outcome of the duties in recent epochs.
    pub history: History,
    /// Whether each component, such as a beacon node or a signer, last succeeded or failed at each kind of work, such as building a block.
    /// Includes results from before the last restart.
    pub attempts: Attempts,
    /// The latest slot in which the cluster missed attestations. An unknown outcome counts as a miss, as when this node did not publish the
    /// attestations and could not see whether its peers did.
    pub(crate) latest_missed_attestation: Option<eth::Slot>,
    /// An assessment of the attestation rewards that the chain paid over about the last two days. It says whether they have stayed well
    /// below the ideal rewards, and by how much.
    pub earning: Earning,
    /// The result of the cluster's latest block proposal, according to the node's history of the rewards paid on chain.
    pub latest_booked_block: Option<BookedBlock>,
    /// The latest payment that a builder promised in its bid but failed to make, however long ago.
    ///
    /// Only builders whose promises the cluster still trusts when it compares bids are considered. So the entry goes away once the
    /// operators set that builder's `trusted_gwei` to zero.
    pub broken_trust: Option<BrokenTrust>,
    pub builders: BuilderStatus,
    /// The results of the tests of whether this node's beacon nodes, signers and builders are ready for the forks.
    pub forks: ForkResults,
    /// When each current problem was first seen.
    pub onsets: Onsets,
}

impl Observations {
    /// Creates the initial, empty record for a node that starts at `now`. `needed` is the number of peers that this node needs for a
    /// quorum, not counting itself.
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

    pub fn set_holds(&mut self, holds: Holds) {
        if holds.unchecked.barred.is_empty() && !self.holds.unchecked.barred.is_empty() {
            self.note_risk(Risk::OtherClient, false);
        }

        // After a restore, the peers usually do the duties.
        self.history.unchecked =
            if holds.is_restored { Arc::default() } else { Arc::clone(&holds.unchecked.validators) };
        self.holds = holds;
    }

    /// Returns the risks that are present at `now`, worst first. A bar outlasts the other client's attestations.
    pub(crate) fn risks_at(&self, now: Time) -> BTreeSet<Risk> {
        let noted = self.risks.iter().filter(|(_, end)| now < **end).map(|(risk, _)| *risk);
        noted.chain((!self.holds.unchecked.barred.is_empty()).then_some(Risk::OtherClient)).collect()
    }

    pub fn set_connected(&mut self, peers: BTreeSet<PeerIndex>, now: Time) {
        self.outages.note(peers.len() >= self.needed, now);
        if self.connected.len().max(peers.len()) >= self.needed {
            self.quorum_at = now;
        }
        self.connected = peers;
    }

    /// Records whether an otherwise healthy beacon node is failing at the task that `degradation` names.
    ///
    /// `Some` means that the task is failing. It holds the error text, which may be empty. `None` clears any recorded failure.
    pub fn note_degradation(&mut self, degradation: Degradation, response: Option<String>) {
        match response {
            Some(response) => _ = self.degradations.insert(degradation, response),
            None => {
                self.degradations.remove(&degradation);
                self.rule_out(Subject::Degradation(degradation));
            }
        }
    }

    /// Records whether `risk` is present or has cleared. A `Risk` is a problem that would not show up as missed duties, such as an
    /// unwritable file.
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

    /// Records `risk` as present until `end`. Use this for problems whose end the node cannot observe, such as a peer sending invalid
    /// signatures.
    pub fn note_risk_until(&mut self, risk: Risk, end: Time) {
        self.risks.insert(risk, end);
    }

    /// Whether the node's keystores or one of its remote signers hold a key share of the validator `key`.
    pub fn signs_for(&self, key: &GroupKey) -> bool {
        self.signers.as_ref().is_some_and(|signers| signers.has_share_of(key))
    }

    /// Returns what may keep this node from earning rewards after a fork. Each entry is a requirement that a beacon node, signer or
    /// other connected program has failed, or that could not be tested.
    pub fn fork_gaps(&self) -> Vec<Gap> {
        let mut gaps = self.forks.gaps(|position| {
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
