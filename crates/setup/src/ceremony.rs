//! This node's part in a key ceremony, or in the change of a running cluster.
//!
//! ```text
//!   peers ──► net::ceremony::Host ──Event──► JournaledCeremony: journal, then dkg::Ceremony ──Output──► Host ──► peers
//!                                                                        ├─ Store ───► directory::write_node
//!                                                                        └─ Promise ─► LedgerControl ──► slashing ledger
//! ```
//!
//! The ceremony acts on an input only when the journal has it on disk. A node that is killed resumes where it was, sends the
//! same messages again, and the ceremony continues. Each node signs the cluster lock after its shares are on disk, so a lock
//! with all signatures proves that every operator has its shares. At worst, a node that missed the end needs a copy of the lock
//! from another operator ([`Options::finished_lock`]).

mod event_loop;
mod fee_handover;
mod invitations;
mod journal_entry;
mod journaled;
mod local_jobs;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use cluster::{Lock, NodePublicKey};
use dkg::{Plan, Stage};
use net::RelaySource;
use net::ceremony::Host;
use net::{PeerAddress, peers};
use qbft::PeerIndex;
use signer::Protection;
use store::ledger_control::LedgerControl;
use store::names;
use store::{cluster_files, directory};
use tokio_util::sync::CancellationToken;
pub use wire::ceremony::CharonVersion;

use crate::Error;
use event_loop::CeremonyLoop;
pub use fee_handover::FeeFiles;
use fee_handover::FeeHandover;
use invitations::UsedInvitations;
use journaled::JournaledCeremony;
use local_jobs::LocalJobs;

/// How long the node stays connected at the end, so that its peers receive the last messages.
const LINGER: Duration = Duration::from_secs(10);

/// What the operator sets for a ceremony.
#[derive(Clone)]
pub struct Options {
    /// What the ceremony makes, and the operators that take part.
    pub plan: Plan,
    /// The journal. It exists until the ceremony is over.
    pub journal_file: PathBuf,
    /// The directory for the result. It must not exist, or be empty.
    pub output_directory: PathBuf,
    /// How strongly keystores are encrypted.
    pub protection: Protection,
    /// The minor version of Charon whose ceremony protocol is used. All operators must use the same.
    pub charon_version: CharonVersion,
    /// This node's name among its peers.
    pub nickname: String,
    /// The addresses to listen on for peers; empty: outgoing connections only.
    pub p2p_tcp_addresses: Vec<SocketAddr>,
    /// The addresses under which peers reach this node, where they differ.
    pub p2p_external: Vec<String>,
    /// Relays through which peers meet that cannot connect directly.
    pub p2p_relays: Vec<RelaySource>,
    /// Addresses of peers that replace those in their records.
    pub p2p_peers: Vec<PeerAddress>,
    /// The keys of the invitations with which the operators joined. A connection with one of them ends the ceremony.
    pub invitations: BTreeMap<PeerIndex, NodePublicKey>,
    /// The finished lock of another operator, for a node that missed the end when the others are gone.
    pub finished_lock: Option<Lock>,
    /// The slashing ledger of this node's old shares, which expire when the new ones begin.
    pub ledger: Option<LedgerControl>,
    /// The changed fee recipients of a running cluster, which the new directory gets too.
    pub fee_files: Option<FeeFiles>,
    /// Slots per epoch of the chain: new shares begin with an epoch.
    pub slots_per_epoch: u64,
}

/// What is shown to the operator during a ceremony.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Progress {
    /// The ceremony has reached a stage, or waits for other peers than before.
    Waiting {
        /// The stage.
        stage: Stage,
        /// The operators that are missing, by position and name; empty while this node works.
        missing: Vec<String>,
    },
    /// A peer refuses to take part with this node.
    Refused {
        /// The peer, by position and name.
        peer: String,
        /// Its reason.
        why: String,
    },
    /// This node was stopped after it stored its part. Other operators may still need it.
    LeftEarly,
    /// The new directory may lack a change of fee recipients. The text names the cause and the remedy.
    FeesInDoubt(String),
    /// A peer has given up. This node continues: it has signed the lock, and another operator may have the finished one.
    GaveUp {
        /// Whether this node has the finished lock.
        is_finished: bool,
        /// The peer, by position and name.
        peer: String,
        /// Its reason.
        why: String,
    },
}

/// Takes part in a ceremony until it is over. Returns the lock, which is on disk with this node's shares. An operator that leaves
/// the cluster gets `None`.
///
/// # Errors
/// The ceremony failed, and no operator gets keys; or this node cannot take part, or was stopped. A stopped node resumes at the
/// next call.
pub async fn run(
    options: Options,
    report: &mut (dyn FnMut(Progress) + Send),
    stop: CancellationToken,
) -> Result<Option<Lock>, Error> {
    let _vital = telemetry::panics::Vital::begin();
    require_free_output(&options)?;
    if let Some(ledger) = options.ledger.as_ref().filter(|_| !options.plan.is_reshare()) {
        ledger.require_unchanged().await?;
    }
    let fees = Arc::new(FeeHandover::begin(options.plan.running_lock(), options.fee_files.as_ref())?);
    let mut config = network(&options)?;
    if options.finished_lock.is_none() {
        require_reachable_peer(&config)?;
    }
    let (mut ceremony, first) =
        JournaledCeremony::open(options.plan.clone(), &config, &options.journal_file)?;
    if let Some(lock) = &options.finished_lock {
        let made = local_jobs::finish_with(lock, &ceremony, &options, &fees).await?;
        fees.warnings().into_iter().for_each(|warning| report(Progress::FeesInDoubt(warning)));
        ceremony.delete_journal()?;
        return Ok(made);
    }
    peers::require_free(&options.p2p_tcp_addresses)?;
    let invitations = UsedInvitations::watch(&options.invitations, &mut config.host);
    let (host, events) = Host::start(config).await?;
    host.offer_registrations(&fees.offer());
    let jobs = LocalJobs::new(&options, host.clone(), Arc::clone(&fees));
    let mut event_loop = CeremonyLoop::new(host.clone(), invitations, jobs);
    let ended = event_loop.run(&mut ceremony, (first, events), report, stop).await;
    fees.warnings().into_iter().for_each(|warning| report(Progress::FeesInDoubt(warning)));
    // A stopped node will resume, so it does not say goodbye: its peers must wait for it.
    let is_stopped = matches!(ended, Err(Error::CeremonyStopped));
    host.leave(if is_stopped { Duration::ZERO } else { LINGER }).await;
    let can_delete_journal = ceremony.can_delete_journal();
    let ended = match ended {
        // The node had finished and only waited for its peers, so the stop is no failure.
        Err(Error::CeremonyStopped) if ceremony.waiting().stage >= Stage::Done => {
            if !can_delete_journal {
                report(Progress::LeftEarly);
            }
            Ok(ceremony.lock())
        }
        ended => ended,
    };
    match ended {
        Err(Error::CeremonyFailed { why }) if !can_delete_journal => {
            return Err(Error::CeremonyUnsettled { why, journal: options.journal_file });
        }
        Ok(_) | Err(Error::CeremonyFailed { .. }) if can_delete_journal => ceremony.delete_journal()?,
        _ => {}
    }
    ended
}

/// Informs the operators that wait for this ceremony that it does not take place.
///
/// # Errors
/// The network cannot be started.
pub async fn call_off(options: &Options, why: &str) -> Result<(), Error> {
    let (host, _events) = Host::start(network(options)?).await?;
    host.give_up(why);
    host.leave(LINGER).await;
    Ok(())
}

/// Refuses to wait for peers that can neither connect to this node nor be dialled.
fn require_reachable_peer(config: &net::ceremony::Config) -> Result<(), Error> {
    let can_call =
        config.host.peers.iter().any(|peer| peer.index != config.host.me && !peer.addresses.is_empty());
    if can_call || !config.host.listen.is_empty() || !config.host.relays.sources.is_empty() {
        return Ok(());
    }
    let why = "this node has no address to listen on and knows no address of another operator. Set this flag, and name the \
               other operators' addresses with --p2p-peers or a relay with --p2p-relays"
        .to_owned();
    Err(Error::Setting { flag: "--p2p-tcp-address", why })
}

/// Refuses an output directory that is not free, unless an earlier run of this ceremony wrote it.
fn require_free_output(options: &Options) -> Result<(), Error> {
    let written = cluster_files::load_lock(&options.output_directory.join(names::LOCK));
    let is_ours =
        |lock: Lock| lock.definition.definition_hash == options.plan.new_definition().definition_hash;
    if options.journal_file.exists() && written.is_ok_and(is_ours) {
        return Ok(());
    }
    Ok(directory::require_free_for_node(&options.output_directory)?)
}

fn network(options: &Options) -> Result<net::ceremony::Config, Error> {
    let plan = &options.plan;
    let operators = plan.participants().filter_map(|peer| Some((peer, plan.operator(peer)?)));
    let host = net::HostConfig {
        key: plan.key.clone(),
        me: plan.me(),
        peers: peers::configured(operators, &options.p2p_peers)?,
        listen: options.p2p_tcp_addresses.iter().copied().map(net::tcp_address).collect(),
        external: peers::external(&options.p2p_external)?,
        relays: peers::relays(&options.p2p_relays),
        limits: net::Limits::default(),
        refused: None,
    };
    Ok(net::ceremony::Config {
        host,
        definition_hash: plan.definition.definition_hash.0,
        session: plan.session().0,
        charon_version: options.charon_version,
        nickname: options.nickname.clone(),
    })
}

/// An operator as messages name it.
fn name(host: &Host, peer: PeerIndex) -> String {
    format!("operator {peer} ({})", host.peer_name(peer))
}
