//! Runs this node's side of a key ceremony, for a new cluster or for a change to a running one.
//!
//! The ceremony itself is a state machine, `custody::KeyCeremony`. This module feeds it the peers' messages, and carries out its outputs:
//!
//! - It sends messages to the peers.
//! - It writes the node's new files.
//! - If key shares are replaced, it records the old shares' last epoch in the slashing protection database.
//!
//! The ceremony acts on an input only after the input is on disk, in a journal. A node that is killed resumes where it left off and sends
//! the same messages again.
//!
//! Each node signs the cluster lock after its shares are on disk, so a fully signed lock proves that every operator has its shares. At
//! worst, a node that missed the end needs a copy of the lock from another operator ([`Options::finished_lock`]).

mod call_off;
mod event_loop;
mod fee_handover;
mod invitations;
mod journal_entry;
mod journaled;
mod local_jobs;
mod operator_names;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

pub use call_off::end_of_set_up;
pub(crate) use call_off::{call_off, used_twice};
use cluster::{Lock, NodePublicKey, OperatorName};
use custody::Protection;
use dkg::{Plan, Stage};
use error_help::Explanation;
use event_loop::CeremonyLoop;
pub use fee_handover::FeeFiles;
use fee_handover::FeeHandover;
use invitations::UsedInvitations;
use journaled::JournaledCeremony;
use local_jobs::LocalJobs;
use net::ceremony::Host;
use net::{PeerAddress, RelaySource, peers};
use qbft::PeerIndex;
use store::ledger_control::LedgerControl;
use store::{cluster_files, directory, names};
use tokio_util::sync::CancellationToken;
pub use wire::ceremony::CharonVersion;

use crate::Error;

/// How long the node stays connected at the end, so that its peers receive the last messages.
const LINGER: Duration = Duration::from_secs(10);

/// How long a node waits for other operators at each step of cluster setup or of a ceremony.
pub const TIMEOUT: Duration = Duration::from_secs(24 * 3600);

/// The minimum notice, in epochs, before the old key shares stop signing when a running cluster replaces its shares. If less time remains
/// when this node is about to sign the new cluster lock, the key ceremony aborts.
///
/// The ceremony records the old shares' last epoch in each node's slashing protection database. Before that epoch ends, the operators need
/// time to move the new keystores to their signers. If they abandon the change instead, they need time to remove that record.
pub const SPARE_EPOCHS: u64 = 2;

#[derive(Clone)]
pub struct Options {
    pub plan: Plan,
    /// The path of the journal, a log of the key ceremony's inputs from which a restarted node resumes. It exists until the ceremony is
    /// over.
    pub journal_file: PathBuf,
    /// The directory for the ceremony's output. It must be empty or not exist.
    pub output_directory: PathBuf,
    /// How strongly keystores are encrypted.
    pub protection: Protection,
    /// The passphrase that encrypts the new keystores and `journal_file`, the log from which an interrupted key ceremony resumes. Without
    /// one, each keystore gets a password file.
    pub passphrase: Option<custody::Passphrase>,
    /// The minor version of Charon whose ceremony protocol is used. All operators must use the same.
    pub charon_version: CharonVersion,
    pub nickname: String,
    /// The addresses to listen on for peers. If empty, the node only makes outgoing connections.
    pub p2p_tcp_addresses: Vec<SocketAddr>,
    /// The addresses at which peers reach this node, if they differ from the listen addresses.
    pub p2p_external: Vec<String>,
    /// P2P relays for peers that cannot connect directly.
    pub p2p_relays: Vec<RelaySource>,
    /// Peer addresses that override those in the peers' node records.
    pub p2p_peers: Vec<PeerAddress>,
    /// For each invited operator, the public key of the temporary identity that is derived from their invitation.
    ///
    /// An invited node uses that identity only to join, and takes part in the key ceremony with its own identity key. If one of these keys
    /// connects during the ceremony, someone else has a copy of the invitation, and the ceremony aborts.
    pub invitations: BTreeMap<PeerIndex, NodePublicKey>,
    /// Another operator's copy of the finished lock. Used if this node missed the end of the ceremony and its peers have left.
    pub finished_lock: Option<Lock>,
    /// Access to the slashing protection database of this node's old key shares. The ceremony records there the last epoch in which the old
    /// shares may sign, so that old and new shares never overlap.
    pub ledger: Option<LedgerControl>,
    /// Where a running cluster's node stores fee recipient changes made since its cluster lock was created. The key ceremony writes these
    /// changes next to the new cluster lock, so that they still apply.
    pub fee_files: Option<FeeFiles>,
    /// The number of slots per epoch. Needed because new key shares take effect at an epoch boundary.
    pub slots_per_epoch: u64,
    /// How long to wait at each stage. After that the node stops, and can resume later.
    pub timeout: Duration,
}

/// Settings for running a key ceremony over a subprotocol: a side channel on the existing P2P connections of a running cluster.
pub struct InSubprotocol {
    /// The named channel that carries the key ceremony's messages, multiplexed over the cluster's existing connections. Its name comes from
    /// [`subprotocol_name`].
    pub subprotocol: net::Subprotocol,
    /// Cancel this token to abort the key ceremony and keep the current key shares. A resharing schedules the current shares to expire so
    /// that the new ones can take over, and aborting removes that expiry.
    ///
    /// Cancelling has no effect once this node has signed the new cluster lock.
    pub call_off: CancellationToken,
}

/// Returns the name of the network channel for the key ceremony that carries out the suggested cluster change `suggestion`. The name
/// includes that ID, so nodes that approved different changes never end up in the same ceremony.
pub fn subprotocol_name(suggestion: reconfiguration::Id) -> String {
    format!("ceremony/{}", suggestion.hex())
}

/// Returns the network configuration for the chain with this genesis: a known network such as mainnet, or else a custom one.
///
/// This is for key ceremonies that change an existing cluster. All operators derive the same configuration from the genesis, so they need
/// not specify the network. A custom network gets dummy values for `chain_id` and `capella_fork_version`, which those ceremonies do not
/// use.
pub fn network_of_chain(genesis_fork_version: eth::Version, genesis_time: u64) -> cluster::Network {
    cluster::Network::from_fork_version(genesis_fork_version).unwrap_or(cluster::Network {
        name: "custom".into(),
        genesis_fork_version,
        capella_fork_version: genesis_fork_version,
        chain_id: 0,
        genesis_time,
    })
}

/// A progress update that is shown to the operator during a ceremony.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Progress {
    /// The ceremony has reached a new stage, or the set of peers that it is waiting for has changed.
    Waiting {
        stage: Stage,
        /// The operators that this node is waiting for. Empty while this node itself is working.
        missing: Vec<OperatorName>,
    },
    /// Some operators have still not connected after a while.
    StillWaiting {
        /// When this node stops waiting, in Unix seconds.
        until: u64,
    },
    Refused {
        /// The peer that is connected, but is in a different key ceremony or in none.
        peer: OperatorName,
        why: String,
    },
    /// Reported at shutdown if this node is stopped after storing its key shares, but before the key ceremony's last stage. Other operators
    /// may not have received this node's final message. They would then need this node to come back online.
    LeftEarly,
    /// The node's new data directory may be missing a recent fee recipient change, for example because a peer did not respond when asked
    /// for its changes. A node that runs from that directory could then use an outdated fee recipient. The text gives the cause and the
    /// fix.
    FeesInDoubt(String),
    /// A peer has given up on the key ceremony after this node signed the new cluster lock. This node does not abort in response, because
    /// another operator may have all the signatures and consider the ceremony successful.
    GaveUp {
        /// Whether this node already has the new cluster lock with every operator's signature.
        is_finished: bool,
        peer: OperatorName,
        why: String,
    },
}

/// Takes part in a ceremony until it is over. Returns the lock, which is on disk with this node's shares, or `None` if this operator is
/// leaving the cluster.
///
/// # Errors
/// Fails if the ceremony failed and no operator gets keys, if this node cannot take part, or if it was stopped. A stopped node resumes on
/// the next call.
pub async fn run(
    options: Options,
    report: &mut (dyn FnMut(Progress) + Send),
    stop: CancellationToken,
) -> Result<Option<Lock>, Error> {
    take_part(options, None, CancellationToken::new(), report, stop).await
}

/// Takes part in a key ceremony over the existing connections of a running cluster. Like [`run`], returns the new cluster lock, or `None`
/// if this operator is leaving the cluster.
///
/// # Errors
/// The same as [`run`].
pub async fn in_subprotocol(
    options: Options,
    InSubprotocol { subprotocol, call_off }: InSubprotocol,
    report: &mut (dyn FnMut(Progress) + Send),
    stop: CancellationToken,
) -> Result<Option<Lock>, Error> {
    take_part(options, Some(subprotocol), call_off, report, stop).await
}

async fn take_part(
    options: Options,
    subprotocol: Option<net::Subprotocol>,
    call_off: CancellationToken,
    report: &mut (dyn FnMut(Progress) + Send),
    stop: CancellationToken,
) -> Result<Option<Lock>, Error> {
    let _vital = net::Vital::begin();
    require_free_output(&options)?;
    require_ledger(&options).await?;
    let fees = Arc::new(FeeHandover::begin(options.plan.running_lock(), options.fee_files.as_ref())?);
    let mut config = network(&options)?;
    let is_carried = subprotocol.as_ref().is_some_and(|subprotocol| subprotocol.carrier.is_some());
    config.host.subprotocol = subprotocol;
    if options.finished_lock.is_none() && !is_carried {
        require_reachable_peer(&config)?;
        peers::require_free(&options.p2p_tcp_addresses)?;
    }
    // A long journal takes seconds to replay, and a running node has duties meanwhile.
    let (mut ceremony, first) = tokio::task::block_in_place(|| {
        JournaledCeremony::open(
            options.plan.clone(),
            &config,
            &options.journal_file,
            options.passphrase.as_ref(),
        )
    })?;
    if let Some(lock) = &options.finished_lock {
        let made = local_jobs::finish_with(lock, &mut ceremony, &options, &fees).await?;
        fees.warnings().into_iter().for_each(|warning| report(Progress::FeesInDoubt(warning)));
        ceremony.delete_journal()?;
        return Ok(made);
    }
    let invitations = UsedInvitations::watch(&options.invitations, &mut config.host);
    let (host, events) = Host::start(config).await?;
    host.offer_registrations(&fees.offer());
    let jobs = LocalJobs::new(&options, host.clone(), Arc::clone(&fees), is_carried);
    let mut event_loop =
        CeremonyLoop::new(host.clone(), options.plan.me(), invitations, jobs, options.timeout);
    let ended = event_loop.run(&mut ceremony, (first, events), report, (stop, call_off)).await;
    fees.warnings().into_iter().for_each(|warning| report(Progress::FeesInDoubt(warning)));
    // A stopped node will resume, so it does not say goodbye: its peers must wait for it.
    let is_stopped = matches!(ended, Err(Error::CeremonyStopped | Error::CeremonyOverdue { .. }));
    host.leave(if is_stopped { Duration::ZERO } else { LINGER }).await;
    let can_delete_journal = ceremony.can_delete_journal();
    let ended = match ended {
        // The node had finished and only waited for its peers, so the stop is no failure.
        Err(_) if is_stopped && ceremony.waiting().stage >= Stage::Done => {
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
        // It would be in the way of an attempt with a corrected definition or change.
        Err(_) if is_stopped && ceremony.is_blank() => ceremony.delete_journal()?,
        _ => {}
    }
    ended
}

/// Deletes the key ceremony's journal (its write-ahead log) if the ceremony is still waiting for operators to connect, and so has created
/// no key material. Otherwise keeps it.
///
/// # Errors
/// The journal cannot be read or deleted.
pub fn drop_journal_without_keys(options: &Options) -> Result<(), Error> {
    if !options.journal_file.exists() {
        return Ok(());
    }
    let Options { plan, journal_file, passphrase, .. } = options;
    let (ceremony, _) =
        JournaledCeremony::open(plan.clone(), &network(options)?, journal_file, passphrase.as_ref())?;
    if ceremony.waiting().stage == Stage::Gathering { ceremony.delete_journal() } else { Ok(()) }
}

/// Fails if the slashing protection database cannot be reached, or if an earlier cluster change has already set the current key shares to
/// expire. Without this early check, the key ceremony would find out only after all operators have connected.
///
/// The check is skipped for a resharing in either of these cases:
///
/// - Some operator might run Charon. Such a resharing sets no expiry in the database, and the operators stop all nodes for the switch
///   instead.
/// - The ceremony is resuming after an interruption, so it may have set the expiry itself.
async fn require_ledger(options: &Options) -> Result<(), Error> {
    let Some(ledger) = &options.ledger else { return Ok(()) };
    let plan = &options.plan;
    if plan.has_handover() {
        // With a journal, the ledger may have made its promise already.
        if !options.journal_file.exists() {
            ledger.signed_up_to().await?;
        }
    } else if !plan.is_reshare() {
        ledger.require_unchanged().await?;
    }
    Ok(())
}

/// Fails if this node can neither accept connections nor dial any peer, because waiting for peers would be pointless.
fn require_reachable_peer(config: &net::ceremony::Config) -> Result<(), Error> {
    let can_call =
        config.host.peers.iter().any(|peer| peer.index != config.host.me && !peer.addresses.is_empty());
    if can_call || !config.host.listen.is_empty() || !config.host.relays.sources.is_empty() {
        return Ok(());
    }
    let why =
        Explanation::new("this node has no listen address, and no address for any other operator")
            .help(
                "Set this flag, and give the other operators' addresses with --p2p-peers or a P2P relay with --p2p-relays",
            );
    Err(Error::Setting { flag: "--p2p-tcp-address", why })
}

/// Fails if the output directory is already in use, unless an earlier run of this ceremony wrote it.
fn require_free_output(options: &Options) -> Result<(), Error> {
    let absolute = |path: &PathBuf| std::path::absolute(path).unwrap_or_else(|_| path.clone());
    if absolute(&options.journal_file).starts_with(absolute(&options.output_directory)) {
        let why = Explanation::new(format!(
            "the output directory {} must be empty, so it cannot contain the journal {}",
            options.output_directory.display(),
            options.journal_file.display()
        ))
        .help("Choose a different directory");
        return Err(Error::Setting { flag: "--output-dir", why });
    }
    let written = cluster_files::load_lock(&options.output_directory.join(names::LOCK));
    let is_ours =
        |lock: Lock| lock.definition.definition_hash == options.plan.new_definition().definition_hash;
    if options.journal_file.exists() && written.is_ok_and(is_ours) {
        return Ok(());
    }
    Ok(directory::require_free_for_node(&options.output_directory)?)
}

fn network(options: &Options) -> Result<net::ceremony::Config, Error> {
    let Options { plan, p2p_tcp_addresses, p2p_external, p2p_relays, p2p_peers, .. } = options;
    let plain = network_of(plan, (p2p_tcp_addresses, p2p_external), p2p_relays, p2p_peers)?;
    Ok(net::ceremony::Config {
        charon_version: options.charon_version,
        nickname: options.nickname.clone(),
        ..plain
    })
}

/// Builds the P2P configuration for a ceremony among Phalanx nodes.
pub(crate) fn network_of(
    plan: &Plan,
    (listen, external): (&[SocketAddr], &[String]),
    relays: &[RelaySource],
    known: &[PeerAddress],
) -> Result<net::ceremony::Config, Error> {
    let operators = plan.participants().filter_map(|peer| Some((peer, plan.operator(peer)?)));
    let host = net::HostConfig {
        key: plan.key.clone(),
        me: plan.me(),
        peers: peers::configured(operators, known)?,
        listen: listen.iter().copied().map(net::tcp_address).collect(),
        external: peers::external(external)?,
        relays: peers::relays(relays),
        limits: net::Limits::default(),
        refused: None,
        subprotocol: None,
    };
    Ok(net::ceremony::Config {
        host,
        definition_hash: plan.definition.definition_hash.0,
        session: plan.session().0,
        charon_version: CharonVersion::V1_11,
        nickname: String::new(),
    })
}
