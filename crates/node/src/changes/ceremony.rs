//! Holds the ceremony of an agreed change over the node's own connections, and resumes it after a restart.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use change::{Content, Entry, Id, State};
use cluster::Lock;
use dkg::{Compatibility, Stage};
use eth::Epoch;
use futures::FutureExt;
use net::PeerAddress;
use parking_lot::Mutex;
use setup::ceremony::{self, CharonVersion, FeeFiles, InLane, Options, Progress, SPARE_EPOCHS};
use store::clock::{EpochClock, unix_now};
use store::cluster_files;
use store::ledger_control::LedgerControl;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::addresses;
use super::context::Context;
use crate::keeper::protection;

/// The pause before a ceremony is resumed that this machine could not go on with.
const RETRY: Duration = Duration::from_secs(30);

/// How a ceremony ends without a lock for this node.
pub(super) enum Ended {
    /// This operator has helped to make the shares of a cluster that it leaves, and its ledger has promised this last epoch.
    Left(Option<Epoch>),
    /// No operator has new keys, and the old shares go on.
    Failed,
}

/// The ceremony that this node has begun, if there is one.
pub(super) struct Ceremony {
    context: Arc<Context>,
    suggestion: Option<Id>,
    running: Option<Running>,
    is_called_off: CancellationToken,
    _watch: Option<AbortOnDropHandle<()>>,
    resume_at: Instant,
    /// What the ceremony waits for, or why it stands still.
    text: Arc<Mutex<Option<String>>>,
}

struct Running {
    task: AbortOnDropHandle<Result<Option<Ended>, setup::Error>>,
    /// Whether it was started with another operator's lock.
    has_finished_lock: bool,
}

impl Ceremony {
    pub(super) fn new(context: Arc<Context>) -> Ceremony {
        let suggestion = context.succession().suggestion();
        let is_called_off = CancellationToken::new();
        let watch = suggestion.map(|_| tokio::spawn(watch(Arc::clone(&context), is_called_off.clone())));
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

    /// Whether no peer needs this node any more. The journal stays until all of them have their keys.
    fn is_over(&self) -> bool {
        !self.context.succession().journal().exists()
    }

    pub(super) fn begin(&mut self, id: Id) -> Result<(), store::Error> {
        self.context.succession().begin(id, &self.context.lock)?;
        *self = Ceremony::new(Arc::clone(&self.context));
        Ok(())
    }

    pub(super) fn call_off(&self) {
        self.is_called_off.cancel();
    }

    /// Deletes what a failed ceremony has left.
    pub(super) fn forget(&mut self) -> Result<(), store::Error> {
        self.context.succession().remove()?;
        *self = Ceremony::new(Arc::clone(&self.context));
        Ok(())
    }

    /// Starts or resumes the ceremony of this suggestion if it does not run. Returns its end if that gives this node no lock.
    pub(super) fn poll(&mut self, entry: Option<&Entry>) -> Option<Ended> {
        let succession = self.context.succession();
        let has_finished_lock = succession.finished_lock().exists();
        if let Some(running) = &mut self.running {
            let is_outdated = has_finished_lock && !running.has_finished_lock;
            let result = (&mut running.task).now_or_never();
            if result.is_some() || is_outdated {
                self.running = None;
            }
            return self.ended(result?.ok()?);
        }
        // Without its suggestion the ceremony waits until a peer has sent that again.
        let Some(entry) = entry else {
            let has_failed = self.is_over() && !self.has_lock();
            return if has_failed { Some(Ended::Failed) } else { None };
        };
        if self.is_over() {
            match entry.state(unix_now()) {
                _ if self.has_lock() => return None,
                State::Agreed => {}
                State::Done => return None,
                _ => return Some(Ended::Failed),
            }
        }
        if Instant::now() >= self.resume_at {
            let context = Arc::clone(&self.context);
            let text = Arc::clone(&self.text);
            let task =
                take_part(context, (entry.id, entry.content().clone()), self.is_called_off.clone(), text);
            self.running =
                Some(Running { task: AbortOnDropHandle::new(tokio::spawn(task)), has_finished_lock });
        }
        None
    }

    fn has_lock(&self) -> bool {
        self.context.succession().output().exists()
    }

    fn ended(&mut self, result: Result<Option<Ended>, setup::Error>) -> Option<Ended> {
        let error = match result {
            Ok(ended) => return ended,
            Err(error) => error,
        };
        let why = match &error {
            setup::Error::CeremonyFailed { why } => why.clone(),
            setup::Error::CeremonyUnsettled { why, .. } => format!("{why}. {}", unsettled(&self.context)),
            error => error.to_string(),
        };
        if self.is_over() && !self.has_lock() {
            tracing::warn!(
                topic = "change",
                why,
                "the ceremony has ended, and nothing has changed. The node goes on as before"
            );
            return Some(Ended::Failed);
        }
        self.resume_at = Instant::now() + RETRY;
        if self.text.lock().replace(why.clone()).as_ref() != Some(&why) {
            tracing::error!(topic = "change", why, "the ceremony stands still, and the node keeps trying");
        }
        None
    }
}

/// What to do when this node has signed a lock that it has not got.
fn unsettled(context: &Context) -> String {
    format!(
        "If another operator has the new lock, copy it to {}. If no operator has it, all stop their nodes, run `phalanx slashing \
         resume --no-new-shares`, and start them again when all have",
        context.succession().finished_lock().display()
    )
}

async fn take_part(
    context: Arc<Context>,
    (id, content): (Id, Content),
    call_off: CancellationToken,
    text: Arc<Mutex<Option<String>>>,
) -> Result<Option<Ended>, setup::Error> {
    let preparing = Arc::clone(&context);
    let options = tokio::task::spawn_blocking(move || options(&preparing, &content)).await;
    let options = options.map_err(|error| cannot(&error))??;
    let lane = InLane { lane: context.lane(ceremony::lane_name(id)), call_off };
    let mut report = |progress| show(id, &progress, &text);
    if ceremony::in_lane(options, lane, &mut report, CancellationToken::new()).await?.is_some() {
        return Ok(None);
    }
    let promised = context.ledger.promised_handover().await.ok().flatten();
    Ok(Some(Ended::Left(promised.map(|handover| handover.last_epoch))))
}

/// Calls the ceremony off before the old shares stop. If that or any other call has no effect, because this node has signed the lock
/// or cannot go on at all, the operator has to act. The node's life has by then raised an alarm about a promise.
async fn watch(context: Arc<Context>, call_off: CancellationToken) {
    let slot = Duration::from_millis(context.spec.slot_duration_ms);
    let mut warned_in = None;
    let mut was_called_off = false;
    while !context.succession().output().exists() {
        let promised = context.ledger.promised_handover().await.ok().flatten();
        let epoch = context.epoch();
        if promised.is_some_and(|handover| epoch.0 + SPARE_EPOCHS >= handover.last_epoch.0) {
            call_off.cancel();
        }
        let is_stuck = std::mem::replace(&mut was_called_off, call_off.is_cancelled())
            && context.succession().journal().exists();
        if is_stuck && warned_in.replace(epoch) != Some(epoch) {
            let remedy = unsettled(&context);
            let last_epoch_of_the_old_shares = promised.map(|handover| handover.last_epoch.0);
            tracing::error!(
                topic = "change",
                last_epoch_of_the_old_shares,
                remedy,
                "the ceremony has not ended, and this node cannot call it off"
            );
        }
        tokio::time::sleep(slot).await;
    }
}

fn show(id: Id, progress: &Progress, text: &Mutex<Option<String>>) {
    match progress {
        Progress::Waiting { stage, missing } => {
            let waits = match (missing.is_empty(), stage) {
                (true, _) => format!("the ceremony is at this step: {stage}"),
                (false, Stage::Gathering) => {
                    format!("the ceremony waits for {}", setup::joining::listed(missing))
                }
                (false, _) => format!(
                    "the ceremony waits for {} at this step: {stage}",
                    setup::joining::listed(missing)
                ),
            };
            tracing::info!(topic = "change", %id, "{waits}");
            *text.lock() = Some(waits);
        }
        Progress::GaveUp { peer, why, is_finished: false } => {
            tracing::warn!(topic = "change", %id, %peer, why, "an operator has given up after this node signed the new lock");
        }
        // Peers begin a moment apart, and this node keeps its own fee recipients.
        _ => {}
    }
}

fn options(context: &Context, content: &Content) -> Result<Options, setup::Error> {
    let Context { config, lock, spec, .. } = context;
    let succession = context.succession();
    let paths = config.replaced_paths();
    // A ceremony that has begun must be able to go on, if only to be called off.
    if !succession.journal().exists() {
        paths.require_replaceable()?;
        // Newcomers do not watch, and their signatures would end the watch of the others.
        if !content.newcomers(lock).is_empty() && paths.data.standing().wait.is_some() {
            return Err(cannot(
                &"its doppelganger check still watches whether another client signs with the validators' keys",
            ));
        }
    }
    let change =
        content.ceremony().map_err(|why| cannot(&why))?.ok_or_else(|| cannot(&"the change needs none"))?;
    let own = bls::ShareIndex::new(context.me.0 + 1).expect("operators are fewer than share numbers");
    let (shares, passphrase) = protection::open_shares(context.keystores(paths.keystores), lock, own)
        .map_err(|why| {
            cannot(&format!(
                "{why}. If `phalanx keys` has changed the keystores since the node's start, restart the node"
            ))
        })?;
    let network = ceremony::network_of_chain(lock.definition.fork_version, spec.genesis.genesis_time);
    let running = (Lock::clone(lock), network, context.key.clone());
    let plan = shares.plan_change(running, change, Compatibility::PhalanxOnly).map_err(|why| cannot(&why))?;
    let passphrase = passphrase.or_else(|| {
        let of_start = config.validator_keys_passphrase.clone();
        of_start.filter(|of_start| {
            custody::KeyCeremony::needs(of_start, &succession.journal(), &context.key, plan.id())
        })
    });
    let mut newcomers = Vec::new();
    for (peer, newcomer) in content.newcomers(lock) {
        let usable = newcomer.addresses.iter().filter(|address| setup::joining::is_usable_address(address));
        newcomers.extend(usable.map(|address| PeerAddress { peer: peer.0, address: address.clone() }));
    }
    addresses::prepare(config, lock, &plan, &newcomers)?;
    let finished_lock = Some(succession.finished_lock()).filter(|path| path.exists());
    Ok(Options {
        plan,
        journal_file: succession.journal(),
        output_directory: succession.output(),
        // All nodes start with the new keystores at the same moment, so these have to open at once.
        protection: custody::Protection::Pbkdf2Together,
        passphrase,
        charon_version: CharonVersion::V1_11,
        nickname: config.nickname.clone(),
        p2p_tcp_addresses: Vec::new(),
        p2p_external: Vec::new(),
        p2p_relays: Vec::new(),
        p2p_peers: newcomers,
        invitations: BTreeMap::new(),
        finished_lock: finished_lock.map(|path| cluster_files::load_lock(&path)).transpose()?,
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
        // The suggestion's expiry calls the ceremony off before that.
        patience: Duration::from_secs(2 * change::limits::LIFETIME_S),
    })
}

fn cannot(why: &dyn std::fmt::Display) -> setup::Error {
    setup::Error::Ceremony { why: why.to_string() }
}
