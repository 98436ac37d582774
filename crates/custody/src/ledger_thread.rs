//! The thread that owns the slashing ledger. All permits go through its one queue.
//!
//! After a failed write, the ledger closes itself. The thread reopens the file before the next request, so signing resumes when the disk
//! works again. If an older copy has replaced the file meanwhile, the thread restores what this process has permitted, learned from peers
//! and promised.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Instant, SystemTime};

use cluster::GroupKey;
use eth::{Epoch, Slot};
use slashing::{
    AttestationEpochs, Behind, Error, FormerSignatures, Handover, Inherited, Ledger, Permit, Present,
    Refusal, Request, Store, Watermark,
};
use tokio::sync::{mpsc, oneshot};

use crate::epoch_clock::EpochClock;
use crate::handover::{self, Command, Reply};
use crate::ledger_page::{Page, PageRequest};
use crate::permit::{LedgerStore, SigningPermit};

/// The capacity of the thread's queue. A node makes only a few requests per slot.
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

/// The duration at which a ledger operation is logged as slow. A healthy disk needs only milliseconds.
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
            // Time every kind of message, because checks and permits have to wait behind all of them.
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
    /// The ledger, or `None` while its file cannot be opened.
    ledger: Option<Ledger<S>>,
    reopen: F,
    clock: EpochClock,
    /// The system time and the monotonic time at the thread's start. Together they give a clock that is never set back.
    started: (SystemTime, Instant),
    /// For each validator, the watermark that a reopened ledger must reach.
    known: BTreeMap<GroupKey, Watermark>,
    /// What the ledger held before this process permitted anything.
    inherited: Inherited,
    promised_handover: Option<Handover>,
    /// The last epoch of the key shares, once that epoch is proven.
    expiry: Option<Handover>,
    /// The validators for which the ledger was behind, until they are reported to the node.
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

    /// Returns the current slot by the system clock. If that clock has been set back, uses the time elapsed since the thread's start
    /// instead.
    fn present(&self) -> Present {
        let (start_time, start_instant) = self.started;
        let now = SystemTime::now().max(start_time + start_instant.elapsed());
        let slot = self.clock.slot_at(now);
        Present { slot, slots_per_epoch: self.clock.slots_per_epoch }
    }

    /// Handles one message. A reply is dropped if its receiver has gone, but whatever the ledger has recorded stays recorded.
    fn serve(&mut self, message: Message) {
        self.reopen_if_closed();
        let present = self.present();
        if let Some(ledger) = &mut self.ledger {
            ledger.set_present(present);
        }
        match message {
            Message::Check(request, answer) => {
                let verdicts = match &self.ledger {
                    Some(ledger) => ledger.check(&request),
                    None => vec![Err(Refusal::LedgerClosed); request.items.len()],
                };
                let _ = answer.send(verdicts);
            }
            Message::Permit(request, answer) => {
                let _ = answer.send(self.permit(request));
            }
            Message::PermitToSign(request, answer) => {
                let _ = answer.send(self.permit_to_sign(request));
            }
            Message::FastForward(seen, answer) => {
                let _ = answer.send(self.fast_forward(seen, present));
            }
            Message::Command(command, clock, answer) => {
                let reply =
                    self.execute(command, &clock).unwrap_or_else(|error| Reply::Refused(error.to_string()));
                let _ = answer.send(reply);
            }
            // Without a ledger, the next two messages get no reply, which the handle reports as an error.
            Message::PromisedHandover(answer) => {
                if let Some(ledger) = &self.ledger {
                    let _ = answer.send(ledger.handover());
                }
            }
            Message::Page(request, answer) => {
                if let Some(ledger) = &self.ledger {
                    let _ = answer.send(Page::of(ledger, request));
                }
            }
            Message::Expire(last_epoch) => self.expire(last_epoch, present),
            Message::Slashed(validators) => self.slashed = validators,
            Message::Compact => {
                if let Some(ledger) = &mut self.ledger
                    && let Err(error) = ledger.compact()
                {
                    tracing::warn!(topic = "ledger", %error, "cannot compact the slashing ledger");
                }
            }
            Message::Close(_) => {}
        }
    }

    /// Asks the ledger for a permit, and remembers the granted items in case the ledger has to be reopened.
    fn permit(&mut self, request: Request) -> Result<Permit, Refusal> {
        let ledger = self.ledger.as_mut().ok_or(Refusal::LedgerClosed)?;
        // Set the slashed validators each time, because a reopened ledger has forgotten them.
        ledger.set_slashed(self.slashed.clone());
        let permit = ledger.permit(request)?;
        for item in permit.granted() {
            raise(&mut self.known, item.key, Watermark::of(item.what));
        }
        Ok(permit)
    }

    /// Returns a signing permit for the items that the ledger has already recorded, except for slashed validators.
    fn permit_to_sign(&mut self, request: Request) -> Result<SigningPermit, Refusal> {
        let ledger = self.ledger.as_mut().ok_or(Refusal::LedgerClosed)?;
        ledger.set_slashed(self.slashed.clone());
        S::permit_to_sign(ledger, request)
    }

    /// Raises the ledger to the signatures that peers have `seen`. Returns the validators for which the ledger was behind.
    fn fast_forward(
        &mut self,
        mut seen: Vec<(GroupKey, Watermark)>,
        present: Present,
    ) -> Result<Vec<Behind>, Refusal> {
        for (_, mark) in &mut seen {
            *mark = within_reach(*mark, present);
        }
        let ledger = self.ledger.as_mut().ok_or(Refusal::LedgerClosed)?;

        // Note what the ledger lacks before writing. A failed write may still reach the disk, and would then hide the difference.
        let lacking = ledger.lacking(&seen);
        self.unreported.retain(|earlier| lacking.iter().all(|behind| behind.key != earlier.key));
        self.unreported.extend(lacking);

        let mut uncertain = ledger.reconcile(&seen).map_err(refusal)?;
        uncertain.retain(|behind| !behind.is_certain());
        self.unreported.extend(uncertain);
        for (key, mark) in seen {
            raise(&mut self.known, key, mark);
        }
        Ok(std::mem::take(&mut self.unreported))
    }

    /// Executes a ceremony's command, and remembers the resulting promise in case the ledger has to be reopened.
    fn execute(&mut self, command: Command, clock: &EpochClock) -> Result<Reply, Error> {
        let ledger = self.ledger.as_mut().ok_or(Refusal::LedgerClosed)?;
        let reply = match self.expiry {
            Some(_) => handover::execute_after_end(ledger, command, clock)?,
            None => handover::execute(ledger, command, clock)?,
        };
        self.promised_handover = ledger.handover();
        Ok(reply)
    }

    /// Records the last epoch in which the key shares may sign. A later call can only lower that epoch.
    fn expire(&mut self, last_epoch: Epoch, present: Present) {
        let last_epoch = self.expiry.map_or(last_epoch, |known| known.last_epoch.min(last_epoch));
        let end = Handover { last_epoch, slots_per_epoch: present.slots_per_epoch };
        self.expiry = Some(end);
        // A failed write is safe: it closes the ledger, and `restore` records the last epoch before the ledger is used again.
        if let Some(ledger) = &mut self.ledger
            && let Err(error) = ledger.expire(end)
        {
            tracing::error!(topic = "ledger", %error, "cannot record the end of the key shares");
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

    /// Reapplies this process's watermarks, last epoch and promise to a reopened ledger, whose file may have been replaced by an older
    /// copy.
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

/// Caps a watermark at one epoch after the present.
///
/// The ledger's floors never decrease, so a watermark far in the future would stop its validator permanently. An honest engine never
/// reports more than a few slots ahead.
fn within_reach(mark: Watermark, present: Present) -> Watermark {
    let reach = FormerSignatures::by(
        Slot(present.slot.0.saturating_add(present.slots_per_epoch)),
        present.slots_per_epoch,
    );
    let vote = |vote: AttestationEpochs| AttestationEpochs {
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
