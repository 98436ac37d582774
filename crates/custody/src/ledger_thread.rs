//! The thread that owns the slashing ledger. All permits go through its one queue.
//!
//! After a failed write the ledger closes itself. The thread opens it again from its file before the next request, so signing
//! resumes when the disk works again. If the file was replaced by an older copy meanwhile, the thread restores what this
//! process has permitted, learned from peers and promised.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Instant, SystemTime};

use cluster::GroupKey;
use eth::{Epoch, Slot};
use slashing::{
    Behind, Error, FormerSignatures, Handover, Inherited, Ledger, Permit, Present, Refusal, Request, Store,
    VoteMark, Watermark,
};
use tokio::sync::{mpsc, oneshot};

use crate::epoch_clock::EpochClock;
use crate::handover::{self, Command, Reply};
use crate::ledger_page::{Page, PageRequest};
use crate::permit::{LedgerStore, SigningPermit};

/// Requests that may wait for the thread. There are a handful in each slot.
const CAPACITY: usize = 256;

pub(crate) enum Message {
    Check(Request, oneshot::Sender<Vec<Result<(), Refusal>>>),
    Permit(Request, oneshot::Sender<Result<Permit, Refusal>>),
    PermitToSign(Request, oneshot::Sender<Result<SigningPermit, Refusal>>),
    FastForward(Vec<(GroupKey, Watermark)>, oneshot::Sender<Result<Vec<Behind>, Refusal>>),
    Command(Command, EpochClock, oneshot::Sender<Reply>),
    Slashed(BTreeSet<GroupKey>),
    Expire(Epoch),
    PromisedHandover(oneshot::Sender<Option<Handover>>),
    Page(PageRequest, oneshot::Sender<Page>),
    Compact,
    Close(oneshot::Sender<()>),
}

/// A sound disk takes milliseconds for the ledger's work.
const SLOW: std::time::Duration = std::time::Duration::from_secs(1);

/// Starts the thread, and returns its queue.
pub(crate) fn spawn<S, F, E>(ledger: Ledger<S>, clock: EpochClock, reopen: F) -> mpsc::Sender<Message>
where
    S: LedgerStore + Send + 'static,
    F: Fn() -> Result<Ledger<S>, E> + Send + 'static,
    E: std::fmt::Display,
{
    let (requests, mut inbox) = mpsc::channel(CAPACITY);
    let work = move || {
        let mut thread = LedgerThread::new(ledger, clock, reopen);
        while let Some(message) = inbox.blocking_recv() {
            if let Message::Close(closed) = message {
                drop(thread);
                let _ = closed.send(());
                return;
            }
            let began = Instant::now();
            thread.serve(message);
            // Checks and permits wait behind whatever the ledger does, so each kind of work counts.
            if began.elapsed() >= SLOW {
                tracing::warn!(
                    topic = "ledger",
                    took_ms = began.elapsed().as_millis(),
                    "the slashing ledger is slow, and this node neither votes nor signs meanwhile: check the load and health of its disk"
                );
            }
        }
    };
    std::thread::Builder::new().name("ledger".to_owned()).spawn(work).expect("the system has threads");
    requests
}

struct LedgerThread<S: Store, F> {
    /// `None` while it cannot be opened.
    ledger: Option<Ledger<S>>,
    reopen: F,
    clock: EpochClock,
    /// The start of the thread. Its own time runs on from there, whatever the machine's time is set to.
    started: (SystemTime, Instant),
    /// For each validator, the watermark that a reopened ledger must reach.
    known: BTreeMap<GroupKey, Watermark>,
    /// What the ledger held before this process permitted anything.
    inherited: Inherited,
    promised_handover: Option<Handover>,
    /// The proven end of the key shares.
    expiry: Option<Handover>,
    /// Validators for which the ledger held too little, not reported yet.
    unreported: Vec<Behind>,
    /// Validators that are slashed on the chain.
    slashed: BTreeSet<GroupKey>,
}

impl<S: LedgerStore, E: std::fmt::Display, F: Fn() -> Result<Ledger<S>, E>> LedgerThread<S, F> {
    fn new(ledger: Ledger<S>, clock: EpochClock, reopen: F) -> LedgerThread<S, F> {
        let known = ledger.validators().filter_map(|key| Some((*key, ledger.watermark(key)?))).collect();
        let promised_handover = ledger.handover();
        let inherited = ledger.inherited().clone();
        LedgerThread {
            ledger: Some(ledger),
            reopen,
            clock,
            started: (SystemTime::now(), Instant::now()),
            known,
            inherited,
            promised_handover,
            expiry: None,
            unreported: Vec::new(),
            slashed: BTreeSet::new(),
        }
    }

    /// The present by wall time. If that is set back for a while, the node keeps its own time, and so does the ledger.
    fn present(&self) -> Present {
        let slot = self.clock.slot_at(SystemTime::now().max(self.started.0 + self.started.1.elapsed()));
        Present { slot, slots_per_epoch: self.clock.slots_per_epoch }
    }

    fn serve(&mut self, message: Message) {
        self.reopen_if_closed();
        let present = self.present();
        let LedgerThread { ledger, known, promised_handover, unreported, slashed, expiry, .. } = self;
        if let Some(ledger) = ledger {
            ledger.set_present(present);
        }
        let ledger = ledger.as_mut();
        // The sender may be gone. Then its answer is dropped; what was recorded stays.
        match message {
            Message::Check(request, answer) => {
                let refused = || vec![Err(Refusal::LedgerClosed); request.items.len()];
                let _ = answer.send(ledger.map_or_else(refused, |ledger| ledger.check(&request)));
            }
            Message::Permit(request, answer) => {
                let permit = ledger.map_or(Err(Refusal::LedgerClosed), |ledger| {
                    // A ledger that was reopened has forgotten them.
                    ledger.set_slashed(slashed.clone());
                    ledger.permit(request)
                });
                for item in permit.iter().flat_map(|permit| permit.granted()) {
                    raise(known, item.key, Watermark::of(item.what));
                }
                let _ = answer.send(permit);
            }
            Message::PermitToSign(request, answer) => {
                let _ = answer.send(ledger.map_or(Err(Refusal::LedgerClosed), |ledger| {
                    ledger.set_slashed(slashed.clone());
                    S::permit_to_sign(ledger, request)
                }));
            }
            Message::FastForward(mut seen, answer) => {
                seen.iter_mut().for_each(|(_, mark)| *mark = within_reach(*mark, present));
                let forward = |ledger: &mut Ledger<S>| {
                    // Collected before the write: a write that fails may still reach the disk, and would hide the difference.
                    let behind = ledger.lacking(&seen);
                    unreported.retain(|earlier| behind.iter().all(|one| one.key != earlier.key));
                    unreported.extend(behind);
                    let mut found = ledger.reconcile(&seen).map_err(refusal)?;
                    found.retain(|one| !one.is_certain());
                    unreported.extend(found);
                    seen.iter().for_each(|(key, mark)| raise(known, *key, *mark));
                    Ok(std::mem::take(unreported))
                };
                let _ = answer.send(ledger.map_or(Err(Refusal::LedgerClosed), forward));
            }
            Message::Command(command, clock, answer) => {
                let reply = ledger.map_or(Err(Refusal::LedgerClosed.into()), |ledger| {
                    let reply = match expiry {
                        Some(_) => handover::execute_after_end(ledger, command, &clock)?,
                        None => handover::execute(ledger, command, &clock)?,
                    };
                    *promised_handover = ledger.handover();
                    Ok(reply)
                });
                let _ = answer.send(reply.unwrap_or_else(|error: Error| Reply::Refused(error.to_string())));
            }
            // Without a ledger the channel is dropped, which the handle reports as an error.
            Message::PromisedHandover(answer) => drop(ledger.map(|ledger| answer.send(ledger.handover()))),
            Message::Page(request, answer) => {
                drop(ledger.map(|ledger| answer.send(Page::of(ledger, request))))
            }
            Message::Expire(last_epoch) => {
                let last_epoch = expiry.map_or(last_epoch, |known| known.last_epoch.min(last_epoch));
                let end = *expiry.insert(Handover { last_epoch, slots_per_epoch: present.slots_per_epoch });
                // A failed write closes the ledger, and it is not opened again without the end.
                if let Some(Err(error)) = ledger.map(|ledger| ledger.expire(end)) {
                    tracing::error!(topic = "ledger", %error, "cannot record the end of the key shares");
                }
            }
            Message::Slashed(validators) => *slashed = validators,
            Message::Compact => {
                if let Some(Err(error)) = ledger.map(Ledger::compact) {
                    tracing::warn!(topic = "ledger", %error, "cannot compact the slashing ledger");
                }
            }
            Message::Close(_) => {}
        }
    }

    fn reopen_if_closed(&mut self) {
        if self.ledger.as_ref().is_some_and(|ledger| !ledger.is_closed()) {
            return;
        }
        // Drop the closed ledger first: it still holds the lock on the file.
        if let Some(closed) = self.ledger.take() {
            self.inherited = closed.inherited().clone();
        }
        let reopened = (self.reopen)().map_err(|error| error.to_string());
        let reopened = reopened.map(|ledger| ledger.continuing(self.inherited.clone()));
        match reopened.and_then(|ledger| self.restore(ledger)) {
            Ok(ledger) => {
                tracing::info!(topic = "ledger", "the slashing ledger is open again");
                self.ledger = Some(ledger);
            }
            Err(error) => tracing::error!(topic = "ledger", %error, "cannot open the slashing ledger"),
        }
    }

    /// Makes sure that a reopened ledger holds everything that this process relied on.
    fn restore(&mut self, mut ledger: Ledger<S>) -> Result<Ledger<S>, String> {
        let known: Vec<_> = self.known.iter().map(|(key, mark)| (*key, *mark)).collect();
        let behind = ledger.fast_forward(&known).map_err(|error| error.to_string())?;
        if let Some(end) = self.expiry {
            ledger.expire(end).map_err(|error| error.to_string())?;
        }
        if let Some(handover) = self.promised_handover {
            let promised = ledger.promise_handover(handover).map_err(|error| error.to_string())?;
            promised.map_err(|epoch| {
                format!(
                    "it has signed in epoch {epoch}, after its key shares expired in epoch {}",
                    handover.last_epoch
                )
            })?;
        }
        if !behind.is_empty() {
            let validators = behind.len();
            tracing::error!(
                topic = "ledger",
                validators,
                "an older copy replaced the slashing ledger while this node was running; the missing records are restored"
            );
            self.unreported.extend(behind);
        }
        Ok(ledger)
    }
}

/// A floor never sinks, so one that lies far ahead would stop its validator for good. The engine's own bound is slots ahead at most.
fn within_reach(mark: Watermark, present: Present) -> Watermark {
    let reach = FormerSignatures::by(
        Slot(present.slot.0.saturating_add(present.slots_per_epoch)),
        present.slots_per_epoch,
    );
    let vote = |vote: VoteMark| VoteMark {
        source: vote.source.min(reach.last_target()),
        target: vote.target.min(reach.last_target()),
    };
    Watermark { vote: mark.vote.map(vote), block: mark.block.map(|slot| slot.min(reach.last_slot())) }
}

fn raise(known: &mut BTreeMap<GroupKey, Watermark>, key: GroupKey, mark: Watermark) {
    let before = known.entry(key).or_default();
    *before = before.raised_to(mark);
}

fn refusal(error: Error) -> Refusal {
    match error {
        Error::Refused(refusal) => refusal,
        error => Refusal::StoreFailed { cause: error.to_string() },
    }
}
