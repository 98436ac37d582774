//! Carries out the changes that operators suggest and approve, while the node runs (docs/protocol/changes.md).
//!
//! | module | does |
//! |---|---|
//! | this one | reads the board, and starts what it says is due |
//! | `exchange` | asks the peers for their statements, and answers them |
//! | `signatures` | combines released signatures into registrations and exits |
//! | `builders` | puts the cluster's list of builders into effect |
//! | `ceremony` | holds the ceremony over the node's own connections |
//! | `invitations` | serves the invitation of a newcomer |
//! | `life` | drives `change::life`: ends, the switch, leaving, restores, parcels, former shares and the brake's files |
//! | `locks` | the present lock and the next one |
//! | `switch` | switches to the next lock between two runs of the node |
//! | `ends` | keeps the proof that a lock has ended |
//! | `line` | exchanges that proof and the parcels of older backups, also with nodes that have another lock |
//! | `addresses` | keeps the peers' addresses across changes of their positions |
//! | `report` | the log and the status |
//!
//! **Never here:** who has to approve what, and when a node may act (`change`); the files (`store::changes`, `store::succession`).

pub(crate) mod addresses;
mod builders;
mod ceremony;
mod context;
mod ends;
mod exchange;
mod invitations;
mod life;
mod line;
mod locks;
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
use self::line::Line;
use self::report::Report;
use self::signatures::Combining;

/// How often the node looks for the files of commands, and for what is due.
const TICK: Duration = Duration::from_millis(500);

/// The pause before the node tries again what has failed for a cause of its own, such as its disk.
const RETRY: Duration = Duration::from_secs(10);

/// The tasks with their names. Each runs until it is aborted, and whatever fails in them, the node goes on with its duties. `brake` has
/// the engine's latest record.
pub(crate) fn tasks(
    context: Context,
    brake: watch::Receiver<BrakeRecord>,
    engine: mpsc::Sender<Input>,
) -> [(&'static str, BoxFuture<'static, ()>); 4] {
    let context = Arc::new(context);
    let opening = Arc::clone(&context);
    let line = async move { Arc::new(block_in_place(|| Line::open(opening))) }.shared();
    [
        ("the task of the node's life", line.clone().then(|line| life::run(line, brake, engine)).boxed()),
        ("the task that follows suggested changes", line.clone().then(follow).boxed()),
        (
            "the task that exchanges ends and parcels",
            line.then(line::run).then(|()| std::future::pending()).boxed(),
        ),
        ("the task that serves invitations", invitations::serve(context).map(|never| match never {}).boxed()),
    ]
}

async fn follow(line: Arc<Line>) {
    let mut report = Report::new(Arc::clone(&line.context));
    loop {
        // What the board had only in memory is gone with it, so no peer has a statement of this node that its disk lacks.
        let Err(error) = run(&line, &mut report).await;
        report.trouble(&error.to_string());
        tokio::time::sleep(RETRY).await;
    }
}

async fn run(line: &Line, report: &mut Report) -> Result<std::convert::Infallible, crate::Error> {
    let context = &line.context;
    let data = &context.config.data;
    let lock = Arc::clone(&context.lock);
    let mut changes = Changes {
        stored: block_in_place(|| StoredBoard::open(data, lock, context.key.clone(), unix_now()))?,
        ceremony: Ceremony::new(Arc::clone(context)),
        combining: Combining::new(Arc::clone(context)),
        recorded: BTreeSet::new(),
        line,
    };
    let mut exchange = Exchange::start(context).await?;
    let mut tick = tokio::time::interval(TICK);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = tick.tick() => {
                block_in_place(|| changes.act().map(|()| context.ends.follow(&changes.stored.board)))?;
                block_in_place(|| builders::follow_peers(context, exchange.builder_reports()))?;
                report.show(&changes.stored.board, changes.progress());
            }
            event = exchange.next() => block_in_place(|| exchange.handle(event, &mut changes.stored))?,
        }
        exchange.ask_if_due(&changes.stored.board, builders::own_report(context));
    }
}

/// The board, and the work that follows from it.
struct Changes<'a> {
    stored: StoredBoard,
    ceremony: Ceremony,
    combining: Combining,
    /// The suggestions whose exits this run has put into the record of exits.
    recorded: BTreeSet<Id>,
    line: &'a Line,
}

impl Changes<'_> {
    /// Does what is due. It has the claim meanwhile, so an operator who declines is either in time or is told that it is not.
    fn act(&mut self) -> Result<(), store::Error> {
        let now = unix_now();
        if !self.stored.directory().exists() && self.ceremony.suggestion().is_none() {
            return Ok(());
        }
        let Some(_claim) = self.stored.try_claim(now)? else { return Ok(()) };
        // The sweep forgets old suggestions, and a node that was off may have only just heard how they ended.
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
        closed.into_iter().for_each(|id| self.stored.drop_held_signatures(id));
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
            crate::exit_record::note(&self.line.context.config.data, &news);
            self.recorded.insert(entry.id);
        }
    }

    fn start(&mut self, action: Action, now: u64) -> Result<(), store::Error> {
        let board = &self.stored.board;
        match action {
            Action::Release(id) => {
                let held = self.stored.held_signatures(id).ok();
                let released = held.and_then(|held| self.stored.board.release(id, held, now).ok());
                let said = released.or_else(|| {
                    tracing::error!(topic = "change", %id, "the signatures that `phalanx approve` made are damaged");
                    self.stored.board.fail(id, now).ok()
                });
                self.store(said)?;
            }
            Action::Combine(id) => {
                let Some(entry) = board.entry(id) else { return Ok(()) };
                if let Content::Builders(list) = entry.content() {
                    builders::adopt(&self.line.context, list)?;
                    self.stored.finish(id)?;
                } else {
                    self.combining.start(entry);
                }
            }
            // The node's life restarts it first.
            Action::Begin(_) if self.line.context.open.is_none() => {}
            Action::Begin(id) => {
                self.ceremony.begin(id)?;
                self.stored.board.set_ceremony(Some(id));
            }
            Action::CallOff(_) => self.ceremony.call_off(),
            Action::Leave(last) => _ = self.line.context.leaves_after.lock().get_or_insert(last),
        }
        Ok(())
    }

    /// Keeps the ceremony running that this node has begun, and takes its result.
    fn follow_ceremony(&mut self, now: u64) -> Result<(), store::Error> {
        let Some(id) = self.ceremony.suggestion() else { return Ok(()) };
        let board = &self.stored.board;
        let is_unreported =
            board.entry(id).is_some_and(|entry| !entry.said(Kind::Changed).contains(&board.me()));
        if is_unreported && let Some(last_epoch) = self.line.locks.next().map(|(_, next)| next.last_epoch) {
            let said = self.stored.board.report_change(id, last_epoch, now).ok();
            self.store(said)?;
        }
        match self.ceremony.poll(self.stored.board.entry(id)) {
            None => {}
            Some(Ended::Left(last_epoch)) => {
                // After a large removal the remaining operators alone are too few to prove the end.
                let said =
                    last_epoch.and_then(|last| self.stored.board.report_change(id, Some(last), now).ok());
                self.store(said)?;
                self.stored.finish(id)?;
            }
            Some(Ended::Failed) => {
                // If it was called off, the board has the reason already.
                let is_agreed =
                    self.stored.board.entry(id).is_some_and(|entry| entry.state(now) == State::Agreed);
                if is_agreed {
                    let said = self.stored.board.fail(id, now).ok();
                    self.store(said)?;
                }
                self.ceremony.forget()?;
                self.stored.board.set_ceremony(None);
            }
        }
        Ok(())
    }

    /// What the node is doing for the suggestion whose ceremony it has begun, or with which it leaves.
    fn progress(&self) -> Option<String> {
        self.line.context.waiting.lock().clone().or_else(|| self.ceremony.text())
    }

    fn store(&mut self, statement: Option<Statement>) -> Result<(), store::Error> {
        let Some(statement) = statement else { return Ok(()) };
        self.stored.store(&statement)
    }
}
