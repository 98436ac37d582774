//! Carries out the changes that operators suggest and approve, while the node runs (docs/protocol/changes.md).
//!
//! | module | does |
//! |---|---|
//! | this one | reads the board of suggestions, and starts the actions that are due |
//! | `exchange` | asks the peers for their statements, and answers them |
//! | `signatures` | combines released signatures into registrations and exits |
//! | `builders` | puts the cluster's list of builders into effect |
//! | `ceremony` | holds the ceremony over the node's own connections |
//! | `invitations` | serves the invitation of a newcomer |
//! | `lifecycle` | drives the node lifecycle (`change::lifecycle`): expiry, the switch, leaving, restores, parcels, former shares and the brake |
//! | `locks` | the present lock and the next one |
//! | `switch` | switches to the next lock between two runs of the node |
//! | `ends` | keeps the proof that a lock has ended |
//! | `recovery` | the recovery protocol: exchanges that proof and the parcels, also with nodes that have another lock |
//! | `addresses` | keeps the peers' addresses across changes of their positions |
//! | `report` | the log and the status |
//!
//! The rules for approvals and actions are in the crate `change`. The files are in `store::changes` and `store::lock_rotation`.

pub(crate) mod addresses;
mod builders;
mod ceremony;
mod context;
mod ends;
mod exchange;
mod invitations;
mod lifecycle;
mod locks;
mod recovery;
mod report;
mod signatures;
pub(crate) mod switch;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use change::exit_record::{ExitRecord, Holder};
use change::{Action, Content, Id, Kind, State, Statement};
use duty::{BrakeRecord, Input};
use futures::FutureExt;
use futures::future::BoxFuture;
use store::changes::StoredBoard;
use store::clock::unix_now;
use tokio::sync::{mpsc, watch};
use tokio::task::block_in_place;
use tokio::time::MissedTickBehavior;

use self::ceremony::{Ceremony, Ended};
pub(crate) use self::context::Context;
pub(crate) use self::ends::KnownEnds;
use self::exchange::Exchange;
use self::recovery::RecoveryProtocol;
use self::report::Report;
use self::signatures::Combining;

/// How often the node checks for files that the operator's commands have written, and for actions that are due.
const TICK: Duration = Duration::from_millis(500);

/// The pause before the node retries after a local failure, such as a disk error.
const RETRY: Duration = Duration::from_secs(10);

/// Returns the background tasks that handle changes, each with its name. A task runs until it is aborted, and its errors do not stop the
/// node's duties. `brake` carries the engine's latest state of the brake.
pub(crate) fn tasks(
    context: Context,
    brake: watch::Receiver<BrakeRecord>,
    engine: mpsc::Sender<Input>,
) -> [(&'static str, BoxFuture<'static, ()>); 4] {
    let context = Arc::new(context);
    let recovery_context = Arc::clone(&context);
    // Three of the tasks share the state of the recovery protocol, which is read from the disk only once.
    let recovery =
        async move { Arc::new(block_in_place(|| RecoveryProtocol::open(recovery_context))) }.shared();
    [
        (
            "the task of the node's life",
            recovery.clone().then(|recovery| lifecycle::run(recovery, brake, engine)).boxed(),
        ),
        ("the task that follows suggested changes", recovery.clone().then(follow_suggestions).boxed()),
        (
            "the task that exchanges ends and parcels",
            recovery.then(recovery::run).then(|()| std::future::pending()).boxed(),
        ),
        ("the task that serves invitations", invitations::serve(context).map(|never| match never {}).boxed()),
    ]
}

/// Follows the suggested changes for as long as the node runs, and starts over after each error.
async fn follow_suggestions(recovery: Arc<RecoveryProtocol>) {
    let mut report = Report::new(Arc::clone(&recovery.context));
    loop {
        // After an error, the board is read from the disk again. So a statement that could not be stored is dropped, and never reaches a
        // peer.
        let Err(error) = run(&recovery, &mut report).await;
        report.log_failure(&error.to_string());
        tokio::time::sleep(RETRY).await;
    }
}

/// Loads the board, then exchanges statements with the peers and carries out the due actions until an error occurs.
async fn run(
    recovery: &RecoveryProtocol,
    report: &mut Report,
) -> Result<std::convert::Infallible, crate::Error> {
    let context = &recovery.context;
    let data = &context.config.data;
    let lock = Arc::clone(&context.lock);
    let mut changes = Changes {
        stored: block_in_place(|| StoredBoard::open(data, lock, context.key.clone(), unix_now()))?,
        ceremony: Ceremony::new(Arc::clone(context)),
        combining: Combining::new(Arc::clone(context)),
        recorded: BTreeSet::new(),
        recovery,
    };
    let mut exchange = Exchange::start(context).await?;
    let mut tick = tokio::time::interval(TICK);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = tick.tick() => {
                block_in_place(|| changes.start_due_actions().map(|()| context.ends.add_reports_from(&changes.stored.board)))?;
                block_in_place(|| builders::follow_peers(context, exchange.builder_reports()))?;
                report.show(&changes.stored.board, changes.progress());
            }
            event = exchange.next() => block_in_place(|| exchange.handle(event, &mut changes.stored))?,
        }
        exchange.ask_if_due(&changes.stored.board, builders::own_report(context));
    }
}

/// The board of suggestions, with the ceremony and the jobs that carry them out.
struct Changes<'a> {
    stored: StoredBoard,
    ceremony: Ceremony,
    combining: Combining,
    /// The suggestions whose exits this run has put into the record of exits.
    recorded: BTreeSet<Id>,
    recovery: &'a RecoveryProtocol,
}

impl Changes<'_> {
    /// Starts the actions that are due. Holds the board's file lock meanwhile, so that an operator's decline either takes effect first or
    /// is refused as too late.
    fn start_due_actions(&mut self) -> Result<(), store::Error> {
        let now = unix_now();
        if !self.stored.directory().exists() && self.ceremony.suggestion().is_none() {
            return Ok(());
        }
        let Some(_claim) = self.stored.try_claim(now)? else { return Ok(()) };
        // Exits are recorded before the sweep drops old suggestions. A node that was offline may only just have learned their outcome.
        self.record_exits();
        self.stored.sweep(now);
        for id in self.combining.finished() {
            self.stored.finish(id)?;
        }
        self.follow_ceremony(now)?;
        for action in self.stored.board.actions(now) {
            self.start(action, now)?;
        }
        self.record_exits();
        let is_closed = |entry: &&change::Entry| {
            entry.has_consent() && !matches!(entry.state(now), State::Open | State::Agreed)
        };
        let closed: Vec<Id> =
            self.stored.board.entries().into_iter().filter(is_closed).map(|entry| entry.id).collect();
        for id in closed {
            self.stored.drop_held_signatures(id);
        }
        Ok(())
    }

    /// The board ends with its lock, so the lasting record takes over who has got signatures of exits.
    fn record_exits(&mut self) {
        let board = &self.stored.board;
        for entry in board.entries() {
            if self.recorded.contains(&entry.id) {
                continue;
            }
            let Some(holder) = Holder::after(entry, board.lock(), board.me()) else { continue };
            let news = ExitRecord::of(holder, &entry.content().signed_exits(board.lock()));
            crate::exit_record::note(&self.recovery.context.config.data, &news);
            self.recorded.insert(entry.id);
        }
    }

    /// Starts or carries out one action that the board has returned.
    fn start(&mut self, action: Action, now: u64) -> Result<(), store::Error> {
        let board = &self.stored.board;
        match action {
            Action::Release(id) => {
                let held = self.stored.held_signatures(id).ok();
                let mut statement = held.and_then(|held| self.stored.board.release(id, held, now).ok());
                if statement.is_none() {
                    tracing::error!(topic = "change", %id, "the signatures that `phalanx approve` made are damaged");
                    statement = self.stored.board.fail(id, now).ok();
                }
                self.store(statement)?;
            }
            Action::Combine(id) => {
                let Some(entry) = board.entry(id) else { return Ok(()) };
                if let Content::Builders(list) = entry.content() {
                    builders::adopt(&self.recovery.context, list)?;
                    self.stored.finish(id)?;
                } else {
                    self.combining.start(entry);
                }
            }
            // A confined node cannot hold a ceremony. The node lifecycle first restarts it without confinement.
            Action::Begin(_) if self.recovery.context.open.is_none() => {}
            Action::Begin(id) => {
                self.ceremony.begin(id)?;
                self.stored.board.set_ceremony(Some(id));
            }
            Action::CallOff(_) => self.ceremony.call_off(),
            Action::Leave(last) => _ = self.recovery.context.leaves_after.lock().get_or_insert(last),
        }
        Ok(())
    }

    /// Keeps this node's ceremony running, and reports its result on the board.
    fn follow_ceremony(&mut self, now: u64) -> Result<(), store::Error> {
        let Some(id) = self.ceremony.suggestion() else { return Ok(()) };
        let board = &self.stored.board;
        let is_unreported =
            board.entry(id).is_some_and(|entry| !entry.said(Kind::Changed).contains(&board.me()));
        if is_unreported && let Some(last_epoch) = self.recovery.locks.next().map(|(_, next)| next.last_epoch)
        {
            let statement = self.stored.board.report_change(id, last_epoch, now).ok();
            self.store(statement)?;
        }
        match self.ceremony.poll(self.stored.board.entry(id)) {
            None => {}
            Some(Ended::Left(last_epoch)) => {
                // A leaving operator reports the end too. After a large removal, the remaining operators alone are too few to prove it.
                let statement =
                    last_epoch.and_then(|last| self.stored.board.report_change(id, Some(last), now).ok());
                self.store(statement)?;
                self.stored.finish(id)?;
            }
            Some(Ended::Failed) => {
                // If the ceremony was called off, the board already shows why, and no statement of failure is needed.
                let is_agreed =
                    self.stored.board.entry(id).is_some_and(|entry| entry.state(now) == State::Agreed);
                if is_agreed {
                    let statement = self.stored.board.fail(id, now).ok();
                    self.store(statement)?;
                }
                self.ceremony.forget()?;
                self.stored.board.set_ceremony(None);
            }
        }
        Ok(())
    }

    /// Describes what the node waits for during or after a ceremony, for the status.
    fn progress(&self) -> Option<String> {
        self.recovery.context.waiting.lock().clone().or_else(|| self.ceremony.text())
    }

    fn store(&mut self, statement: Option<Statement>) -> Result<(), store::Error> {
        let Some(statement) = statement else { return Ok(()) };
        self.stored.store(&statement)
    }
}
