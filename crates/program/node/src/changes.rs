//! Executes cluster changes while the node runs, such as an exit, a new fee recipient or a new operator. One operator suggests a change,
//! and the others approve it (docs/protocol/changes.md).
//!
//! | module | does |
//! |---|---|
//! | this one | reads the suggested changes and their approvals (the *suggestion pool*), and starts work on the approved ones |
//! | `exchange` | syncs the suggested changes and approvals with the peers |
//! | `signatures` | combines the approvers' partial signatures into validator registrations and exits |
//! | `builders` | applies the cluster's list of block builders |
//! | `ceremony` | runs key generation or resharing over the node's existing connections |
//! | `invitations` | responds to a new operator who joins with an invitation |
//! | `lifecycle` | expires, rotates, backs up and deletes key shares; handles leaving the cluster, restoring a backup, and halting after a
//! slashing (rules in `reconfiguration::lifecycle`) |
//! | `locks` | holds the current cluster lock and the one that will replace it |
//! | `switch` | switches to the next cluster lock while the node restarts |
//! | `replacement_proofs` | stores the operators' signed proofs that a cluster lock was replaced |
//! | `recovery` | exchanges those proofs and encrypted key share backups, even with nodes on a different cluster lock |
//! | `addresses` | keeps the peers' network addresses when operators are renumbered |
//! | `pq_keys` | carries the keepers' messages about post-quantum keys, and watches their registration |
//! | `report` | logs the progress of changes, and shows it in `phalanx status` |
//!
//! The approval rules are in the crate `reconfiguration`. Storage is in `store::changes` and `store::lock_rotation`.

pub(crate) mod addresses;
mod builders;
mod ceremony;
mod context;
mod details;
mod exchange;
mod invitations;
mod lifecycle;
mod locks;
mod pq_keys;
mod recovery;
mod replacement_proofs;
mod report;
mod signatures;
pub(crate) mod switch;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use duty::{BrakeRecord, Input};
use eth::Epoch;
use futures::FutureExt;
use futures::future::BoxFuture;
use reconfiguration::exit_record::{ExitRecord, Holder};
use reconfiguration::{Action, Content, Id, Kind, SignedMessage, State};
use store::changes::StoredPool;
use store::clock::unix_now;
use tokio::sync::{mpsc, watch};
use tokio::task::block_in_place;

use self::ceremony::{Ceremony, Ended};
pub(crate) use self::context::Context;
use self::exchange::Exchange;
use self::pq_keys::PqKeys;
use self::recovery::RecoveryProtocol;
pub(crate) use self::replacement_proofs::KnownProofs;
use self::report::Report;
use self::signatures::Combining;
use crate::directory_watch::DirectoryWatch;

/// How often the node checks for due actions, and for files written by the operator's commands.
const TICK: Duration = Duration::from_millis(500);

/// The delay before the node retries after a local failure, such as a disk error.
const RETRY: Duration = Duration::from_secs(10);

const LIFECYCLE_TASK: &str = "the node lifecycle task";

const PROOF_AND_BACKUP_EXCHANGE_TASK: &str = "the recovery task";

/// Returns the named background tasks that carry out cluster changes, such as adding an operator or rotating key shares. A task runs until
/// it is aborted, and its errors do not stop the node's duties.
///
/// `brake` reports whether signing is halted because a validator was slashed. `engine` sends inputs to the duty engine, which runs the
/// validators' duties.
pub(crate) fn tasks(
    context: Context,
    brake: watch::Receiver<BrakeRecord>,
    engine: mpsc::Sender<Input>,
) -> [(&'static str, BoxFuture<'static, ()>); 6] {
    let (files, watching) = DirectoryWatch::start(
        context.keeper.clone(),
        Duration::from_millis(context.spec.slot_duration_ms) / 2,
    );
    let lifecycle_files = files.clone();

    let context = Arc::new(context);
    let recovery_context = Arc::clone(&context);
    let pq_keys = Arc::new(PqKeys::default());
    let pq_keys_task = pq_keys::run(Arc::clone(&context), Arc::clone(&pq_keys));
    // Three of the tasks share the state of the recovery protocol, which is read from the disk only once.
    let opened_recovery =
        async move { Arc::new(block_in_place(|| RecoveryProtocol::open(recovery_context))) }.shared();
    [
        (
            // This task runs the node lifecycle, which decides when to restart, to switch to a new cluster lock, or to stop.
            LIFECYCLE_TASK,
            opened_recovery
                .clone()
                .then(|protocol| lifecycle::run(protocol, lifecycle_files, brake, engine))
                .boxed(),
        ),
        (
            "the suggested changes task",
            opened_recovery.clone().then(|protocol| follow_suggestions(protocol, files, pq_keys)).boxed(),
        ),
        (
            // This task exchanges two things with peers: encrypted backups of key shares, and proofs that a lock was replaced.
            //
            // `recovery::run` returns if its network setup fails. If this task then ended, the whole node would stop. So the task waits
            // forever instead.
            PROOF_AND_BACKUP_EXCHANGE_TASK,
            opened_recovery.then(recovery::run).then(|()| std::future::pending()).boxed(),
        ),
        ("the post-quantum keys task", pq_keys_task.boxed()),
        ("the directory watch task", watching.boxed()),
        ("the invitation task", invitations::serve(context).map(|never| match never {}).boxed()),
    ]
}

/// Syncs the cluster changes that operators have suggested with the peers, and executes the approved ones. Runs as long as the node does.
/// After an error, it reloads its state from disk and starts over.
async fn follow_suggestions(
    recovery: Arc<RecoveryProtocol>,
    mut files: DirectoryWatch,
    pq_keys: Arc<PqKeys>,
) {
    let mut report = Report::new(Arc::clone(&recovery.context));
    loop {
        // After an error, the suggestion pool is reloaded from disk. This drops any unsaved signed message, so such a message never reaches
        // a peer.
        let Err(error) = run(&recovery, &mut report, &mut files, &pq_keys).await;
        report.log_failure(&error.to_string());
        tokio::time::sleep(RETRY).await;
    }
}

/// Loads the suggested cluster changes from disk. Then, until an error occurs, syncs them and their approvals with the peers, and executes
/// the approved changes.
async fn run(
    recovery: &RecoveryProtocol,
    report: &mut Report,
    files: &mut DirectoryWatch,
    pq_keys: &PqKeys,
) -> Result<std::convert::Infallible, crate::Error> {
    let context = &recovery.context;
    let data = &context.config.data;
    let lock = Arc::clone(&context.lock);
    let mut changes = Changes {
        stored: block_in_place(|| StoredPool::open(data, lock, context.key.clone(), unix_now()))?,
        ceremony: Ceremony::new(Arc::clone(context)),
        combining: Combining::new(Arc::clone(context)),
        recorded: BTreeSet::new(),
        failed_records: BTreeSet::new(),
        recovery,
        pq_keys,
    };
    let mut exchange = Exchange::start(context).await?;
    let mut tick = store::ticks::now();
    let mut has_work = true;
    loop {
        tokio::select! {
            () = &mut tick => {
                tick = store::ticks::next(TICK);
                if files.should_read() || has_work || changes.is_active() {
                    block_in_place(|| {
                        has_work = !changes.start_due_actions()? || changes.is_active();
                        pq_keys.follow(&changes.stored.pool, unix_now());
                        context.proofs.add_reports_from(&changes.stored.pool);
                        builders::follow_peers(context, exchange.builder_reports())?;
                        report.show(&changes.stored.pool, changes.progress());
                        Ok::<_, store::Error>(())
                    })?;
                }
            }
            event = exchange.next() => {
                if !std::mem::replace(&mut has_work, true) {
                    tick = Box::pin(store::clock::next_tick(TICK));
                }
                block_in_place(|| exchange.handle(event, &mut changes.stored))?;
            }
        }
        exchange.query_if_due(&changes.stored.pool, builders::own_report(context));
        if changes.is_active() || exchange.has_query_pending() {
            store::ticks::wake();
        }
    }
}

/// The cluster changes that operators have suggested, and the work in progress on the approved ones: a key ceremony, or the combining of
/// partial signatures.
struct Changes<'a> {
    stored: StoredPool,
    ceremony: Ceremony,
    combining: Combining,
    /// The IDs of the exit requests that `record_exits` has already recorded on disk, so that later calls skip them. Each record says who
    /// may hold the signed voluntary exits from one request.
    recorded: BTreeSet<Id>,
    /// The IDs of the exit requests for which `record_exits` has failed to write to disk. The write is retried, and this set ensures that
    /// the failure is logged only once per request.
    failed_records: BTreeSet<Id>,
    recovery: &'a RecoveryProtocol,
    pq_keys: &'a PqKeys,
}

impl Changes<'_> {
    /// Starts the work that is due for suggested cluster changes, such as the key ceremony for an agreed change.
    ///
    /// Holds the file lock on the stored suggestions meanwhile, so that the operator cannot decline a change while its work is being
    /// started. Returns false, without starting anything, if a `phalanx` command holds that lock.
    fn start_due_actions(&mut self) -> Result<bool, store::Error> {
        let now = unix_now();
        // Taking the file lock would create the directory of suggestions. So skip the lock if there have been no suggestions.
        let has_work = self.stored.directory().exists() || self.ceremony.suggestion().is_some();
        if !has_work {
            return Ok(true);
        }
        let Some(_claim) = self.stored.try_claim(now)? else { return Ok(false) };
        // `sweep` deletes old suggestions, but these show who has received signed exits. So record those recipients first.
        self.record_exits();
        self.stored.sweep(now);
        self.close_suggestions(now)?;
        self.follow_ceremony(now)?;
        for action in self.stored.pool.actions(now) {
            self.start(action, now)?;
        }
        // The actions may have released signatures of further exits.
        self.record_exits();
        self.delete_consents_of_closed_suggestions(now);
        Ok(true)
    }

    /// Whether a cluster change is in progress. If so, the caller must keep polling, because the state can change without any new message,
    /// for example when a suggested change expires.
    fn is_active(&self) -> bool {
        let now = unix_now();
        self.ceremony.suggestion().is_some()
            || self.progress().is_some()
            || self
                .stored
                .pool
                .entries()
                .iter()
                .any(|entry| matches!(entry.state(now), State::Open | State::Agreed))
    }

    /// Marks each suggested cluster change as no longer pending if it has taken effect, or if a later change has superseded it.
    fn close_suggestions(&mut self, now: u64) -> Result<(), store::Error> {
        // A job also ends if later registrations are in effect. So the look at those has to follow the job's end.
        let combined = self.combining.take_finished();
        for id in self.stored.pool.overtaken(|| self.recovery.context.in_effect(), now) {
            self.stored.close_overtaken(id)?;
        }

        for id in combined {
            if self.stored.pool.entry(id).is_some_and(|entry| !entry.is_overtaken()) {
                self.stored.finish(id)?;
            }
        }
        Ok(())
    }

    /// Deletes this operator's stored approval of each suggested cluster change that is no longer pending. The partial signatures that were
    /// stored with the approval are deleted too.
    fn delete_consents_of_closed_suggestions(&mut self, now: u64) {
        let mut closed = Vec::new();
        for entry in self.stored.pool.entries() {
            let is_pending = matches!(entry.state(now), State::Open | State::Agreed);
            if entry.has_consent() && !is_pending {
                closed.push(entry.id);
            }
        }
        for id in closed {
            // The consent and the signatures are in one file, which this call deletes.
            self.stored.drop_held_signatures(id);
            if !self.recovery.context.is_sandboxed() {
                store::keys_to_import::remove_if_unused(&self.recovery.context.config.data, now);
            }
        }
    }

    /// Records on disk who may hold signed voluntary exits for the cluster's validators, and so could exit them at any time. For example,
    /// an operator may have requested pre-signed exit files.
    ///
    /// This is derived from the approved exit requests, but stored separately. The requests are deleted when the cluster lock is replaced,
    /// whereas signed exits stay valid forever.
    fn record_exits(&mut self) {
        let pool = &self.stored.pool;
        for entry in pool.entries() {
            if self.recorded.contains(&entry.id) {
                continue;
            }
            let Some(exit_holder) = Holder::of_suggestion(entry, pool.lock(), pool.me()) else { continue };
            let addition = ExitRecord::of(exit_holder, &entry.content().exits_to_sign(pool.lock()));
            match store::exit_record::add(&self.recovery.context.config.data, &addition) {
                Ok(()) => {
                    self.recorded.insert(entry.id);
                }
                Err(error) => {
                    let is_first_failure = self.failed_records.insert(entry.id);
                    if is_first_failure {
                        crate::exit_record::log_failure(&error);
                    }
                }
            }
        }
    }

    /// Executes one step of a suggested cluster change. A long step, such as a key ceremony, is only started here and continues in the
    /// background.
    fn start(&mut self, action: Action, now: u64) -> Result<(), store::Error> {
        match action {
            Action::Release(id) => match self.stored.pool.entry(id).map(reconfiguration::Entry::content) {
                Some(Content::PqKeys(_)) => self.report_pq_keys(id, now)?,
                _ => self.release_signatures(id, now)?,
            },
            Action::Combine(id) => self.apply_change(id)?,
            Action::Begin(id) => self.begin_ceremony(id)?,
            Action::CallOff(_) => self.ceremony.call_off(),
            Action::Leave(last_epoch) => {
                let mut leaves_after = self.recovery.context.leaves_after.lock();
                if leaves_after.is_none() {
                    *leaves_after = Some(last_epoch);
                }
            }
        }
        Ok(())
    }

    /// Tells the peers how the keeper's ceremony has ended, once it has.
    fn report_pq_keys(&mut self, id: Id, now: u64) -> Result<(), store::Error> {
        match self.pq_keys.stage(id) {
            Some(threshold_xmss::Stage::Complete) => self.release_signatures(id, now),
            Some(threshold_xmss::Stage::Failed(_)) => {
                let message = self.stored.pool.fail(id, now).ok();
                self.store(message)
            }
            _ => Ok(()),
        }
    }

    /// Sends the peers this operator's partial signatures on the exits or validator registrations in the cluster change `id`. `phalanx
    /// approve` created these signatures but only saved them on disk, because they must not be sent until enough operators have approved
    /// the change.
    ///
    /// If the saved signatures are unusable, notifies the peers that this node has failed to carry out the change.
    fn release_signatures(&mut self, id: Id, now: u64) -> Result<(), store::Error> {
        let held = self.stored.held_signatures(id).ok();
        let mut message = held.and_then(|signatures| self.stored.pool.release(id, signatures, now).ok());
        if message.is_none() {
            tracing::error!(topic = "change", %id, "Signatures saved by `phalanx approve` are corrupt");
            message = self.stored.pool.fail(id, now).ok();
        }
        self.store(message)
    }

    /// Carries out the cluster change `id`, which enough operators have approved.
    ///
    /// A change to the cluster's list of block builders takes effect at once. Exits and validator registrations need a validator's
    /// signature. For those, this starts combining the partial signatures that the operators have sent.
    fn apply_change(&mut self, id: Id) -> Result<(), store::Error> {
        let Some(entry) = self.stored.pool.entry(id) else { return Ok(()) };
        // A list of builders has no signatures to combine, so it takes effect at once.
        if let Content::Builders(list) = entry.content() {
            builders::adopt(&self.recovery.context, list)?;
            // A later list may have been adopted in this very round.
            if *list != self.recovery.context.chain.config.builders.list() {
                return self.stored.close_overtaken(id);
            }
            return self.stored.finish(id);
        }
        if let Content::PqKeys(_) = entry.content() {
            return self.stored.finish(id);
        }
        self.combining.start(entry);
        Ok(())
    }

    /// Begins the key ceremony for the approved cluster change `id`. Does nothing while the node runs in its sandbox, which blocks access
    /// to the key shares that the ceremony needs.
    fn begin_ceremony(&mut self, id: Id) -> Result<(), store::Error> {
        if self.recovery.context.is_sandboxed() {
            return Ok(());
        }
        self.ceremony.begin(id)?;
        self.stored.pool.set_ceremony(Some(id));
        Ok(())
    }

    /// Drives the key ceremony for an approved cluster change, and does nothing if no change needs one. Starts or resumes the ceremony's
    /// task as necessary.
    ///
    /// When the ceremony ends, this updates the change's stored state. The ceremony may have produced a new cluster lock, removed this
    /// node's operator, or failed.
    fn follow_ceremony(&mut self, now: u64) -> Result<(), store::Error> {
        // `id` names the suggested change that the ceremony carries out.
        let Some(id) = self.ceremony.suggestion() else { return Ok(()) };
        self.report_new_lock(id, now)?;
        match self.ceremony.poll(self.stored.pool.entry(id)) {
            None => Ok(()),
            // This node's operator has left the cluster.
            Some(Ended::Left(last_epoch)) => self.finish_as_leaving_operator(id, last_epoch, now),
            Some(Ended::Failed) => self.clean_up_failed_ceremony(id, now),
        }
    }

    /// Signs and stores a report that the key ceremony for change `id` has given this node a new cluster lock. The node need not have
    /// switched to that lock yet. This method does not send the report; peers receive it later with the other stored messages.
    ///
    /// Does nothing if there is no new lock yet, or if the report already exists.
    fn report_new_lock(&mut self, id: Id, now: u64) -> Result<(), store::Error> {
        let pool = &self.stored.pool;
        let Some(entry) = pool.entry(id) else { return Ok(()) };
        let has_reported = entry.said(Kind::Changed).contains(&pool.me());
        if has_reported {
            return Ok(());
        }
        let Some((_, next_lock)) = self.recovery.locks.next() else { return Ok(()) };
        let report = self.stored.pool.report_change(id, next_lock.last_epoch, now).ok();
        self.store(report)
    }

    /// Marks the cluster change `id` as done on a node whose operator that change removes. Call this after the change's key ceremony.
    ///
    /// Also signs a report that the change has happened. A node that missed the change accepts it only with such reports from several
    /// operators. The remaining operators may be too few, so the leaving operator adds a report too.
    ///
    /// The report states `last_epoch`, the last epoch in which the old key shares may sign. If that epoch is unknown, no report is signed.
    fn finish_as_leaving_operator(
        &mut self,
        id: Id,
        last_epoch: Option<Epoch>,
        now: u64,
    ) -> Result<(), store::Error> {
        // The operators prove a change with signed reports. The remaining operators may be too few for that proof, so a leaving operator
        // signs a report too.
        //
        // A report without a last epoch means that the key shares are unchanged, which would be false here. So skip the report if the last
        // epoch is unknown.
        if last_epoch.is_some() {
            let report = self.stored.pool.report_change(id, last_epoch, now).ok();
            self.store(report)?;
        }
        self.stored.finish(id)
    }

    fn clean_up_failed_ceremony(&mut self, id: Id, now: u64) -> Result<(), store::Error> {
        // Report the failure only if the operators still agree on the suggested change `id`. If the change was called off, the suggestion
        // pool already shows why.
        let is_agreed = self.stored.pool.entry(id).is_some_and(|entry| entry.state(now) == State::Agreed);
        if is_agreed {
            let message = self.stored.pool.fail(id, now).ok();
            self.store(message)?;
        }
        self.ceremony.forget()?;
        self.stored.pool.set_ceremony(None);
        Ok(())
    }

    /// Returns a status text that says what the node is waiting for, during or after a ceremony.
    fn progress(&self) -> Option<String> {
        self.recovery.context.waiting.lock().clone().or_else(|| self.ceremony.text())
    }

    /// Saves an operator's signed message about a cluster change, such as an approval, in the node's `changes` directory. Does nothing for
    /// `None`.
    fn store(&mut self, message: Option<SignedMessage>) -> Result<(), store::Error> {
        let Some(message) = message else { return Ok(()) };
        self.stored.store(&message)
    }
}
