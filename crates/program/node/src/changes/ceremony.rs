//! Runs the key ceremony (key generation or resharing) for a cluster change that the operators have approved. It uses the node's existing
//! peer connections, and resumes after a restart.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cluster::{GroupKey, Lock};
use dkg::{Compatibility, Stage};
use error_help::Explanation;
use eth::Epoch;
use futures::FutureExt;
use net::PeerAddress;
use parking_lot::Mutex;
use reconfiguration::{Content, Entry, Id, State};
use setup::ceremony::{self, CharonVersion, FeeFiles, InSubprotocol, Options, Progress, SPARE_EPOCHS};
use store::clock::{EpochClock, unix_now};
use store::cluster_files;
use store::ledger_control::LedgerControl;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::addresses;
use super::context::Context;
use crate::keeper::protection;

/// The delay before the node resumes a key ceremony (key generation or resharing) after an error.
const RETRY: Duration = Duration::from_secs(30);

const NEEDS_NO_CEREMONY: &str = "this change does not need a key ceremony";

const DOPPELGANGER_CHECK_IS_RUNNING: &str = "its doppelganger check is still running";

/// Why a key ceremony ended without giving this node a new cluster lock: this operator is leaving the cluster, or the ceremony failed.
pub(super) enum Ended {
    /// This operator helped create the new key shares and is leaving the cluster. Holds the last epoch in which the old shares may sign, or
    /// `None` if the slashing protection database has no such epoch or could not be queried.
    Left(Option<Epoch>),
    /// No operator has new key shares, so the old shares stay in use.
    Failed,
}

/// This node's result from a successful key ceremony (key generation or resharing).
enum Finished {
    /// This operator stays in the cluster, and its node has the new cluster lock that the key ceremony produced.
    NewLock,
    /// The change removes this operator from the cluster, so its node gets no new cluster lock. Holds the last epoch in which the old key
    /// shares may sign, or `None` if that is unknown.
    Left(Option<Epoch>),
}

/// How one attempt at the key ceremony ended, and whether another will follow.
enum Outcome {
    NewLock,
    /// This attempt failed, but the key ceremony is not over. Another attempt is scheduled to resume it.
    Retry,
    /// The key ceremony is over and this node has no new cluster lock, because the ceremony failed or this operator is leaving the cluster.
    NoLock(Ended),
}

/// This node's state in a key ceremony. `suggestion` is the ID of the approved cluster change that the ceremony carries out, or `None`
/// until a ceremony begins.
pub(super) struct Ceremony {
    context: Arc<Context>,
    suggestion: Option<Id>,
    running: Option<Running>,
    is_called_off: CancellationToken,
    _watch: Option<AbortOnDropHandle<()>>,
    resume_at: Instant,
    /// The status text that says what the ceremony waits for, or why it is stuck.
    text: Arc<Mutex<Option<String>>>,
}

struct Running {
    task: AbortOnDropHandle<Result<Finished, setup::Error>>,
    /// Whether a manually copied cluster lock was already present when `task` started.
    ///
    /// If this node misses the end of a key ceremony, its operator can copy the new lock from a peer. The task looks for that file only
    /// when the task starts. So if the file appears later, the next poll aborts the task and a new task is started.
    was_lock_copied_by_hand: bool,
}

impl Ceremony {
    /// Loads this node's key ceremony state from the data directory.
    ///
    /// If a ceremony is under way, also spawns `watch_deadline`. That task tries to abort the ceremony if it has not finished shortly
    /// before the old key shares expire, so that the node can keep signing with them.
    pub(super) fn new(context: Arc<Context>) -> Ceremony {
        let suggestion = context.lock_rotation().suggestion();
        let is_called_off = CancellationToken::new();
        let watch =
            suggestion.map(|_| tokio::spawn(watch_deadline(Arc::clone(&context), is_called_off.clone())));
        Ceremony {
            suggestion,
            context,
            running: None,
            is_called_off,
            _watch: watch.map(AbortOnDropHandle::new),
            resume_at: Instant::now(),
            text: Arc::default(),
        }
    }

    pub(super) fn suggestion(&self) -> Option<Id> {
        self.suggestion
    }

    pub(super) fn text(&self) -> Option<String> {
        self.text.lock().clone()
    }

    /// Whether the ceremony's journal is on disk. The journal records the ceremony's inputs. It exists from the ceremony's start until all
    /// peers have their keys. During that time the peers need this node.
    fn has_journal(&self) -> bool {
        self.context.lock_rotation().journal().exists()
    }

    /// Schedules the key ceremony for the approved cluster change `id`. The ID is written to disk, so that the node also runs the ceremony
    /// after a restart.
    ///
    /// The ceremony does not run yet. The next call of [`Ceremony::poll`] starts it.
    pub(super) fn begin(&mut self, id: Id) -> Result<(), store::Error> {
        self.context.lock_rotation().begin(id, &self.context.lock)?;
        // Rebuild `self` as a restart would. `Ceremony::new` reads the `id` that was just written to disk.
        *self = Ceremony::new(Arc::clone(&self.context));
        Ok(())
    }

    pub(super) fn call_off(&self) {
        self.is_called_off.cancel();
    }

    /// Deletes the files of a failed ceremony, and resets the state.
    pub(super) fn forget(&mut self) -> Result<(), store::Error> {
        self.context.lock_rotation().remove()?;
        *self = Ceremony::new(Arc::clone(&self.context));
        Ok(())
    }

    /// Drives the key ceremony that carries out an agreed cluster change: starts or resumes the ceremony if needed, and checks whether it
    /// has ended. `entry` is this node's record of the change, or `None` if the node has lost the record.
    ///
    /// Returns `Some` only if the ceremony has ended without a new cluster lock for this node, because it failed or removed this operator.
    /// Returns `None` both during the ceremony and after a success. The caller detects a success by finding the new lock on disk.
    pub(super) fn poll(&mut self, entry: Option<&Entry>) -> Option<Ended> {
        // If this node has missed the end of the ceremony, its operator can copy the new cluster lock from a peer to the path
        // `finished_lock()`. The ceremony's background task then finishes with that lock.
        let was_lock_copied_by_hand = self.context.lock_rotation().finished_lock().exists();
        if self.running.is_some() {
            return self.poll_task(was_lock_copied_by_hand);
        }
        // `entry` is `None` if this node has lost the suggestion. Wait for a peer to resend it, unless the ceremony is over.
        let Some(entry) = entry else {
            return if self.is_over_without_lock() { Some(Ended::Failed) } else { None };
        };
        // Without a journal, the ceremony has either ended or not started yet.
        if !self.has_journal() {
            // The ceremony has already given this node its new lock.
            if self.has_new_lock() {
                return None;
            }
            match entry.state(unix_now()) {
                // There is no journal because the ceremony has not started yet. The code below starts the ceremony.
                State::Agreed => {}
                // The peers finished the change. This node only lacks the new lock, which is not a failure.
                State::Done => return None,
                _ => return Some(Ended::Failed),
            }
        }
        if Instant::now() >= self.resume_at {
            let context = Arc::clone(&self.context);
            let status_text = Arc::clone(&self.text);
            let task = take_part(
                context,
                entry.id,
                entry.content().clone(),
                self.is_called_off.clone(),
                status_text,
            );
            self.running =
                Some(Running { task: AbortOnDropHandle::new(tokio::spawn(task)), was_lock_copied_by_hand });
        }
        None
    }

    /// Polls the key ceremony's task. Returns `Some` only if the ceremony has ended without a new cluster lock for this node: it failed, or
    /// this operator is leaving the cluster. Returns `None` in all other cases, including when the node has got its new cluster lock.
    ///
    /// `was_lock_copied_by_hand` is true if the operator has copied the new cluster lock file from a peer. The task looks for that file
    /// only when it starts. So if the file appeared after that, the task is aborted, and the next poll restarts it.
    fn poll_task(&mut self, was_lock_copied_by_hand: bool) -> Option<Ended> {
        let running = self.running.as_mut()?;
        let is_copied_lock_new = was_lock_copied_by_hand && !running.was_lock_copied_by_hand;
        let Some(joined) = (&mut running.task).now_or_never() else {
            // The task is still running.
            if is_copied_lock_new {
                // Dropping the task aborts it. The next poll starts a new task, which finds the copied lock.
                self.running = None;
            }
            return None;
        };
        self.running = None;
        // A task that has panicked is started again by the next poll.
        let Ok(result) = joined else { return None };
        match self.handle_result(result) {
            Outcome::NoLock(ended) => Some(ended),
            Outcome::NewLock | Outcome::Retry => None,
        }
    }

    /// Whether the key ceremony is over without a result: this node has neither a new cluster lock nor the saved state (the journal) that
    /// it would need to resume.
    fn is_over_without_lock(&self) -> bool {
        !self.has_journal() && !self.has_new_lock()
    }

    fn has_new_lock(&self) -> bool {
        self.context.lock_rotation().output().exists()
    }

    /// Handles the result of one attempt at the key ceremony. After an error, schedules another attempt and returns `Outcome::Retry` if the
    /// ceremony can resume. Otherwise, the error ends the ceremony.
    fn handle_result(&mut self, result: Result<Finished, setup::Error>) -> Outcome {
        let error = match result {
            Ok(Finished::NewLock) => return Outcome::NewLock,
            Ok(Finished::Left(last_epoch)) => return Outcome::NoLock(Ended::Left(last_epoch)),
            Err(error) => error,
        };
        let why = match &error {
            setup::Error::CeremonyFailed { why } => why.clone(),
            setup::Error::CeremonyUnsettled { why, .. } => {
                format!("{why}. {}", missing_lock_advice(&self.context))
            }
            error => error.to_string(),
        };
        if self.is_over_without_lock() {
            tracing::warn!(
                topic = "change",
                why,
                "Key ceremony aborted; the cluster is unchanged and this node continues as before"
            );
            return Outcome::NoLock(Ended::Failed);
        }
        self.resume_at = Instant::now() + RETRY;
        let previous_text = self.text.lock().replace(why.clone());
        if previous_text.as_ref() != Some(&why) {
            tracing::error!(topic = "change", why, "Key ceremony stalled, retrying");
        }
        Outcome::Retry
    }
}

/// Returns advice for an operator whose node has signed the new lock, but has not received the fully signed lock.
fn missing_lock_advice(context: &Context) -> String {
    format!(
        "If another operator has the new cluster lock, copy it to {}. If nobody has it, all operators must stop their nodes and run \
         `phalanx slashing resume --no-new-shares`. Restart the nodes only after everyone has done so",
        context.lock_rotation().finished_lock().display()
    )
}

/// Runs this node's part of the key ceremony for the cluster change `id`, and writes its progress to `status_text`. If `call_off` is
/// cancelled, the node abandons the ceremony, unless it has already signed the resulting cluster lock, which a peer may then switch to.
async fn take_part(
    context: Arc<Context>,
    id: Id,
    content: Content,
    call_off: CancellationToken,
    status_text: Arc<Mutex<Option<String>>>,
) -> Result<Finished, setup::Error> {
    let task_context = Arc::clone(&context);
    let joined = tokio::task::spawn_blocking(move || ceremony_options(&task_context, &content)).await;
    let options = match joined {
        Ok(result) => result?,
        Err(panic) => return Err(ceremony_error(&panic)),
    };
    let subprotocol =
        InSubprotocol { subprotocol: context.subprotocol(ceremony::subprotocol_name(id)), call_off };
    let mut report = |progress| show_progress(id, &progress, &status_text);
    // This token is never cancelled: the caller suspends the ceremony by aborting this task instead.
    let never_cancelled = CancellationToken::new();
    let outcome = ceremony::in_subprotocol(options, subprotocol, &mut report, never_cancelled).await?;
    let has_new_lock = outcome.is_some();
    if has_new_lock {
        return Ok(Finished::NewLock);
    }
    // The ceremony has succeeded without giving this node a lock. That happens only if this operator leaves the cluster.
    Ok(Finished::Left(last_epoch_in_ledger(&context).await))
}

/// Returns the last epoch in which the ledger lets the current key shares sign. Returns `None` if it has no such limit or the query fails.
async fn last_epoch_in_ledger(context: &Context) -> Option<Epoch> {
    let handover = context.ledger.promised_handover().await.ok().flatten()?;
    Some(handover.last_epoch)
}

/// Aborts a resharing that is still unfinished shortly before the old key shares expire. Cancelling `call_off` is the signal to abort.
///
/// The resharing ignores that signal once this node has signed the new cluster lock, because a peer may already have completed the lock and
/// could switch to it. If the resharing stays stuck in that state, this function logs an error with recovery instructions once per epoch.
async fn watch_deadline(context: Arc<Context>, call_off: CancellationToken) {
    let slot = Duration::from_millis(context.spec.slot_duration_ms);
    let mut warned_in = None;
    let has_new_lock = || context.lock_rotation().output().exists();
    let is_ceremony_running = || context.lock_rotation().journal().exists();
    let mut was_called_off_a_slot_ago = false;
    while !has_new_lock() {
        let last_epoch = last_epoch_in_ledger(&context).await;
        let epoch = context.epoch();
        let is_expiry_near = last_epoch.is_some_and(|last| epoch.0 + SPARE_EPOCHS >= last.0);
        if is_expiry_near {
            call_off.cancel();
        }
        // The ceremony counts as stuck if it still runs one slot after it was called off.
        let is_stuck = was_called_off_a_slot_ago && is_ceremony_running();
        was_called_off_a_slot_ago = call_off.is_cancelled();
        if is_stuck && warned_in != Some(epoch) {
            warned_in = Some(epoch);
            let help = missing_lock_advice(&context);
            let last_epoch_of_the_old_shares = last_epoch.map(|last| last.0);
            tracing::error!(
                topic = "change",
                last_epoch_of_the_old_shares,
                remedy = help,
                "Key ceremony is unfinished and this node cannot cancel it"
            );
        }
        tokio::time::sleep(slot).await;
    }
}

fn show_progress(id: Id, progress: &Progress, text: &Mutex<Option<String>>) {
    match progress {
        Progress::Waiting { stage, missing } => {
            let waits = if missing.is_empty() {
                format!("the key ceremony is in progress: {stage}")
            } else if matches!(stage, Stage::Gathering) {
                format!("the key ceremony is waiting for {}", setup::joining::listed(missing))
            } else {
                format!(
                    "the key ceremony is waiting for {} (current step: {stage})",
                    setup::joining::listed(missing)
                )
            };
            tracing::info!(topic = "change", %id, text = waits, "Key ceremony in progress");
            *text.lock() = Some(waits);
        }
        // A peer gave up after this node signed the new lock. `is_finished: false` means that this node still lacks the complete lock.
        Progress::GaveUp { peer, why, is_finished: false } => {
            tracing::warn!(
                topic = "change", %id, %peer, why,
                "An operator aborted the key ceremony after this node signed the new cluster lock"
            );
        }
        // The other events are not logged for a ceremony inside a running node.
        _ => {}
    }
}

/// Checks that this node can begin a key ceremony for the cluster change that `content` describes.
///
/// Fails if the node cannot replace the files that the change affects, such as the cluster lock and the keystores. Also fails if the change
/// adds operators while a doppelganger check is running.
fn check_ready_for_ceremony(context: &Context, content: &Content) -> Result<(), setup::Error> {
    // The change will replace the files at these paths, such as the lock and the keystores.
    let paths = context.config.replaced_paths();
    paths.require_replaceable()?;
    // Do not add operators during a doppelganger check. The other nodes would see the new operator's signatures, and would end their checks
    // too soon. A validator that is not active does not count, because it could block the replacement of a dead operator for months.
    let adds_operators = !content.newcomers(&context.lock).is_empty();
    let active = context.status.read(|state| {
        state
            .history
            .validators()
            .iter()
            .filter(|known| known.is_active)
            .map(|known| GroupKey(known.key))
            .collect()
    });
    if adds_operators && store::ledger_setup::is_checking_any(&paths.data, &active) {
        return Err(ceremony_error(&DOPPELGANGER_CHECK_IS_RUNNING));
    }
    Ok(())
}

/// Returns the network addresses of the operators that the cluster change `content` adds. Skips addresses that cannot be dialled or are
/// unsafe to put in a configuration file.
fn newcomer_addresses(content: &Content, lock: &Lock) -> Vec<PeerAddress> {
    let mut addresses = Vec::new();
    for (peer, newcomer) in content.newcomers(lock) {
        let usable = newcomer.addresses.iter().filter(|address| setup::joining::is_usable_address(address));
        addresses.extend(usable.map(|address| PeerAddress { peer: peer.0, address: address.clone() }));
    }
    addresses
}

/// Decrypts this node's key shares, and builds the options for the key ceremony that carries out `content`, the approved cluster change.
fn ceremony_options(context: &Context, content: &Content) -> Result<Options, setup::Error> {
    let Context { config, lock, spec, .. } = context;
    let lock_rotation = context.lock_rotation();
    // A ceremony that has already begun may be too far along to abort. So check readiness only before a new ceremony.
    let has_begun = lock_rotation.journal().exists();
    if !has_begun {
        check_ready_for_ceremony(context, content)?;
    }
    let Some(change) = content.ceremony().map_err(|why| ceremony_error(&why))? else {
        return Err(ceremony_error(&NEEDS_NO_CEREMONY));
    };
    let own_share = bls::ShareIndex::new(context.me.0 + 1).expect("operators are fewer than share numbers");
    // These are the present keystores, which the change will replace.
    let keystores = context.keystores(config.replaced_paths().keystores);
    let (shares, keystore_passphrase) =
        protection::open_shares(keystores, lock, own_share).map_err(|why| {
            let help =
                "If you changed the keystores with `phalanx keys` since the node started, restart the node";
            setup::Error::Ceremony { why: Explanation::new(why.to_string()).help(help) }
        })?;
    let network = ceremony::network_of_chain(lock.definition.fork_version, spec.genesis.genesis_time);
    let present_cluster = (Lock::clone(lock), network, context.key.clone());
    let mut plan = shares
        .plan_change(present_cluster, change, Compatibility::PhalanxOnly)
        .map_err(|why| ceremony_error(&why))?;
    if plan.import().is_some_and(|import| import.dealer == context.me) {
        plan = store::keys_to_import::read(&config.data, config.validator_keys_passphrase.as_ref())?
            .deal_in(plan);
    }
    // The ceremony's journal may still need a passphrase even if the keystores no longer do. In that case, use the configured passphrase.
    let passphrase = keystore_passphrase.or_else(|| {
        let configured = config.validator_keys_passphrase.clone()?;
        let is_needed = custody::KeyCeremony::needs_passphrase(
            &configured,
            &lock_rotation.journal(),
            &context.key,
            plan.id(),
        );
        if is_needed { Some(configured) } else { None }
    });
    let newcomers = newcomer_addresses(content, lock);
    addresses::prepare(config, lock, &plan, &newcomers)?;
    let supplied_lock_file = Some(lock_rotation.finished_lock()).filter(|path| path.exists());
    Ok(Options {
        plan,
        journal_file: lock_rotation.journal(),
        output_directory: lock_rotation.output(),
        protection: custody::Protection::Pbkdf2,
        passphrase,
        charon_version: CharonVersion::V1_11,
        nickname: config.nickname.clone(),
        p2p_tcp_addresses: Vec::new(),
        p2p_external: Vec::new(),
        p2p_relays: Vec::new(),
        p2p_peers: newcomers,
        invitations: BTreeMap::new(),
        finished_lock: supplied_lock_file.map(|path| cluster_files::load_lock(&path)).transpose()?,
        ledger: Some(LedgerControl {
            data: config.data.clone(),
            lock_hash: lock.lock_hash,
            clock: Some(EpochClock::of(spec)),
            is_node_stopped: false,
        }),
        fee_files: Some(FeeFiles {
            overrides_file: config.overrides_file.clone(),
            data: config.data.clone(),
        }),
        slots_per_epoch: spec.slots_per_epoch,
        // This timeout is never reached, because the ceremony is called off when its suggestion expires.
        timeout: Duration::from_secs(2 * reconfiguration::limits::LIFETIME_S),
    })
}

fn ceremony_error(why: &dyn std::fmt::Display) -> setup::Error {
    setup::Error::Ceremony { why: why.to_string().into() }
}
