//! The thread that owns the ledger. All requests for permission to sign a block or an attestation go through its one queue.
//!
//! After a failed write, the database closes itself. The thread reopens the file before the next request, so signing resumes when the disk
//! works again.
//!
//! While the database was closed, its file may have been replaced by an older copy. So the thread remembers the highest epochs and slot
//! that each validator has signed. It also remembers the last epoch in which the key shares may sign, if one is set. The thread writes
//! these values into the reopened database.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Instant, SystemTime};

use cluster::GroupKey;
use eth::{Epoch, Slot};
use slashing::{
    AttestationEpochs, Behind, Error, Handover, Inherited, Ledger, Permit, Present, PreviousSignatures,
    Rejection, Request, Store, Watermark,
};
use tokio::sync::{mpsc, oneshot};

use crate::epoch_clock::EpochClock;
use crate::handover::{self, Command, Reply};
use crate::ledger_page::{Page, PageRequest};
use crate::permit::{LedgerStore, SigningPermit};

/// The capacity of the thread's queue. A node makes only a few requests per slot.
const CAPACITY: usize = 256;

pub(crate) enum Message {
    Check(Request, oneshot::Sender<Vec<Result<(), Rejection>>>),
    Permit(Request, oneshot::Sender<Result<Permit, Rejection>>),
    PermitToSign(Request, oneshot::Sender<Result<SigningPermit, Rejection>>),
    FastForward(Vec<(GroupKey, Watermark)>, oneshot::Sender<Result<Vec<Behind>, Rejection>>),
    Command(Command, EpochClock, oneshot::Sender<Reply>),
    Slashed(BTreeSet<GroupKey>),
    Expire(Epoch),
    /// Adds validators that sign only with post-quantum keys.
    Register(BTreeSet<GroupKey>, oneshot::Sender<bool>),
    PromisedHandover(oneshot::Sender<Option<Handover>>),
    Page(PageRequest, oneshot::Sender<Page>),
    Compact,
    Close(oneshot::Sender<()>),
}

/// A ledger operation that takes this long is logged as slow. A healthy disk needs only milliseconds.
const SLOW: std::time::Duration = std::time::Duration::from_secs(1);

/// Starts the thread that owns `ledger`, and returns the channel for sending requests to that thread.
pub(crate) fn spawn<S, F, E>(ledger: Ledger<S>, clock: EpochClock, reopen: F) -> mpsc::Sender<Message>
where
    S: LedgerStore + Send + 'static,
    F: Fn() -> Result<Ledger<S>, E> + Send + 'static,
    E: std::fmt::Display,
{
    let (requests, mut inbox) = mpsc::channel(CAPACITY);
    let work = move || {
        let mut state = LedgerThread::new(ledger, clock, reopen);
        while let Some(message) = inbox.blocking_recv() {
            if let Message::Close(closed) = message {
                // Close the ledger's file before replying, so that the caller can open the file at once.
                drop(state);
                let _ = closed.send(());
                return;
            }
            let began = Instant::now();
            state.serve(message);
            // A slow message of any kind delays the permit requests that wait behind it. So measure how long every message takes.
            if began.elapsed() >= SLOW {
                tracing::warn!(
                    topic = "ledger",
                    took_ms = began.elapsed().as_millis(),
                    help = "check the disk's load and health",
                    "Slashing DB is slow, which holds up consensus and signing"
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
    /// Each validator's *watermark*: the highest epochs and slot that the validator is known to have signed. When the ledger is reopened,
    /// these values are written back to it, in case the file has lost records.
    watermarks: BTreeMap<GroupKey, Watermark>,
    /// For each validator, the highest source epoch, target epoch and block slot that were signed outside this process, for example before
    /// a restart. This process's own signatures never raise these values.
    inherited: Inherited,
    /// The last epoch in which the key shares may sign, if a key ceremony has set one so that new shares can take over. It can be removed
    /// again if that ceremony is abandoned.
    promised_handover: Option<Handover>,
    /// The last epoch in which this node's key shares may sign. It is set once the cluster is known to have moved on to a newer cluster
    /// lock, and can never be removed.
    ///
    /// In contrast, `promised_handover` holds the provisional last epoch that a key ceremony sets, which can be removed if the ceremony is
    /// abandoned.
    expiry: Option<Handover>,
    /// The validators whose slashing DB records turned out to be incomplete, held until the next `fast_forward` call returns them to its
    /// caller.
    ///
    /// Records turn out to be incomplete when a peer has seen this node sign a message that the DB lacks, or when the reopened file is an
    /// older copy.
    unreported: Vec<Behind>,
    /// Validators that are slashed on the chain.
    slashed: BTreeSet<GroupKey>,
}

impl<S: LedgerStore, E: std::fmt::Display, F: Fn() -> Result<Ledger<S>, E>> LedgerThread<S, F> {
    fn new(ledger: Ledger<S>, clock: EpochClock, reopen: F) -> LedgerThread<S, F> {
        let watermarks = ledger.validators().filter_map(|key| Some((*key, ledger.watermark(key)?))).collect();
        let promised_handover = ledger.handover();
        let inherited = ledger.inherited().clone();
        LedgerThread {
            ledger: Some(ledger),
            reopen,
            clock,
            started: (SystemTime::now(), Instant::now()),
            watermarks,
            inherited,
            promised_handover,
            expiry: None,
            unreported: Vec::new(),
            slashed: BTreeSet::new(),
        }
    }

    /// Returns the current slot. The system clock may have been set back, so the time is also computed from the monotonic clock: the
    /// thread's start time plus the time elapsed since. The later of the two times counts.
    fn present(&self) -> Present {
        let (start_time, start_instant) = self.started;
        let now = SystemTime::now().max(start_time + start_instant.elapsed());
        let slot = self.clock.slot_at(now);
        Present { slot, slots_per_epoch: self.clock.slots_per_epoch }
    }

    /// Handles one request from the thread's queue. If the caller no longer waits for the reply, the reply is dropped, but any records that
    /// the request wrote stay in the slashing protection database.
    fn serve(&mut self, message: Message) {
        self.reopen_if_closed();
        // Pass the current slot to the ledger, because it rejects slots in the future.
        let present = self.present();
        if let Some(ledger) = &mut self.ledger {
            ledger.set_present(present);
        }
        match message {
            Message::Check(request, response) => {
                let verdicts = match &self.ledger {
                    Some(ledger) => ledger.check(&request),
                    None => vec![Err(Rejection::LedgerClosed); request.items.len()],
                };
                let _ = response.send(verdicts);
            }
            Message::Permit(request, response) => {
                let _ = response.send(self.permit(request));
            }
            Message::PermitToSign(request, response) => {
                let _ = response.send(self.permit_to_sign(request));
            }
            Message::FastForward(seen, response) => {
                let _ = response.send(self.fast_forward(seen, present));
            }
            Message::Command(command, clock, response) => {
                let reply =
                    self.execute(command, &clock).unwrap_or_else(|error| Reply::Refused(error.to_string()));
                let _ = response.send(reply);
            }
            // If the ledger is closed, the two arms below send no reply. The handle reports the missing reply as an error.
            Message::PromisedHandover(response) => {
                if let Some(ledger) = &self.ledger {
                    let _ = response.send(ledger.handover());
                }
            }
            Message::Page(request, response) => {
                if let Some(ledger) = &self.ledger {
                    let _ = response.send(Page::of(ledger, request));
                }
            }
            Message::Expire(last_epoch) => self.expire(last_epoch, present),
            Message::Slashed(validators) => self.slashed = validators,
            Message::Register(validators, response) => {
                let _ = response
                    .send(self.ledger.as_mut().is_some_and(|ledger| ledger.register(validators).is_ok()));
            }
            Message::Compact => {
                if let Some(ledger) = &mut self.ledger
                    && let Err(error) = ledger.compact()
                {
                    tracing::warn!(topic = "ledger", %error, "Failed to compact the slashing DB");
                }
            }
            // The loop in `spawn` handles this message, and never passes it here.
            Message::Close(_) => {}
        }
    }

    /// Asks the slashing protection database for permission to sign. Also keeps each validator's highest permitted epochs and slot in
    /// memory. They are written back if the database is reopened after a failure, in case it has lost records.
    fn permit(&mut self, request: Request) -> Result<Permit, Rejection> {
        let ledger = self.ledger.as_mut().ok_or(Rejection::LedgerClosed)?;
        // The ledger forgets the slashed validators when it is reopened, so set them every time.
        ledger.set_slashed(self.slashed.clone());
        let permit = ledger.permit(request)?;
        for item in permit.granted() {
            raise_watermark(&mut self.watermarks, item.key, Watermark::of(item.what));
        }
        Ok(permit)
    }

    /// Returns permission to sign the blocks and attestations in `request`. The permission covers only messages that the slashing DB has
    /// already recorded, and none for slashed validators. This method records nothing itself.
    ///
    /// A message that is not covered is no error. The call fails only if the DB is closed.
    fn permit_to_sign(&mut self, request: Request) -> Result<SigningPermit, Rejection> {
        let ledger = self.ledger.as_mut().ok_or(Rejection::LedgerClosed)?;
        ledger.set_slashed(self.slashed.clone());
        S::permit_to_sign(ledger, request)
    }

    /// Brings the slashing DB up to date with what peers have seen this node sign. `seen` has each validator's highest signed source epoch,
    /// target epoch and block slot. Each value is first capped at one epoch from now.
    ///
    /// Returns two kinds of validator:
    ///
    /// - Those for which the DB lacked a signature. The DB now refuses to sign at or below `seen`.
    /// - Those whose highest source in the DB is more than one epoch below the highest target. That is unusual on a healthy chain, so the
    ///   DB's source may be outdated. The caller should check whether any peer has seen a higher source.
    fn fast_forward(
        &mut self,
        mut seen: Vec<(GroupKey, Watermark)>,
        present: Present,
    ) -> Result<Vec<Behind>, Rejection> {
        for (_, mark) in &mut seen {
            *mark = cap_at_one_epoch_ahead(*mark, present);
        }
        let ledger = self.ledger.as_mut().ok_or(Rejection::LedgerClosed)?;

        // The write below might report a failure and still reach the disk. A retry would then no longer notice that the ledger was behind
        // `seen`. So before the write, save the affected validators in `unreported`.
        let certainly_behind = ledger.lacking(&seen);
        insert_or_replace(&mut self.unreported, certainly_behind);
        // `reconcile` stores `seen`. It returns the validators for which the ledger is certainly or possibly behind. The certain cases are
        // already in `unreported`, so add only the possible ones.
        let reconciled = ledger.reconcile(&seen).map_err(rejection)?;
        let possibly_behind = reconciled.into_iter().filter(|behind| !behind.is_ledger_behind());
        self.unreported.extend(possibly_behind);
        for (key, mark) in seen {
            raise_watermark(&mut self.watermarks, key, mark);
        }
        Ok(std::mem::take(&mut self.unreported))
    }

    /// Executes a command from a key ceremony that is replacing this node's key shares. The command queries the slashing protection
    /// database, or sets or removes the shares' expiry: the last epoch in which they may sign.
    ///
    /// Once the cluster has moved to a new cluster lock (see `Self::expire`), no command can remove the expiry.
    fn execute(&mut self, command: Command, clock: &EpochClock) -> Result<Reply, Error> {
        let ledger = self.ledger.as_mut().ok_or(Rejection::LedgerClosed)?;
        // `expiry` is set once there is proof that the cluster lock was replaced. From then on, the last signing epoch is permanent, and no
        // command can withdraw it.
        let reply = match self.expiry {
            Some(_) => handover::execute_after_expiry(ledger, command, clock)?,
            None => handover::execute(ledger, command, clock)?,
        };
        // Remember the promised handover, to write it back if the ledger is reopened.
        self.promised_handover = ledger.handover();
        Ok(reply)
    }

    /// Permanently stops this node's key shares from signing blocks and attestations after epoch `requested`. Call this when the cluster
    /// has moved to a new cluster lock. If this method is called several times, the earliest epoch applies.
    fn expire(&mut self, requested: Epoch, present: Present) {
        let last_epoch = self.expiry.map_or(requested, |earlier| earlier.last_epoch.min(requested));
        // The ledger stores an expiry as a `Handover`.
        let expiry = Handover { last_epoch, slots_per_epoch: present.slots_per_epoch };
        self.expiry = Some(expiry);
        // If the write fails, the ledger closes. `restore` repeats the write when the ledger is reopened.
        if let Some(ledger) = &mut self.ledger
            && let Err(error) = ledger.expire(expiry)
        {
            tracing::error!(topic = "ledger", %error, "Failed to record key share expiry");
        }
    }

    fn reopen_if_closed(&mut self) {
        let is_closed = self.ledger.as_ref().is_none_or(|ledger| ledger.is_closed());
        if !is_closed {
            return;
        }
        // Drop the closed ledger first: it still holds the lock on the file.
        if let Some(closed) = self.ledger.take() {
            self.inherited = closed.inherited().clone();
        }
        match self.reopen_and_restore() {
            Ok(ledger) => {
                tracing::info!(topic = "ledger", "Slashing DB reopened");
                self.ledger = Some(ledger);
            }
            Err(error) => tracing::error!(topic = "ledger", %error, "Failed to open the slashing DB"),
        }
    }

    /// Reopens the slashing DB's file. In case the file has lost records, writes back the highest signed epochs and slots that this thread
    /// remembers.
    ///
    /// The reopened DB keeps `self.inherited` as its baseline: the highest values signed before this process began. The node detects lost
    /// records by comparing that baseline with what peers have seen it sign. A baseline read from the file now would be too high. For
    /// example, this process's record for epoch 11 would hide that epoch 10 is missing.
    fn reopen_and_restore(&mut self) -> Result<Ledger<S>, String> {
        let reopened = (self.reopen)().map_err(|error| error.to_string())?;
        // `inherited` is what the ledger held when this process started. The rollback check needs that state. The reopened ledger would
        // also count this process's own signatures as inherited, so give it the original `inherited`.
        let continued = reopened.continuing(self.inherited.clone());
        // Write back this process's records too, in case the file has lost them.
        self.restore(continued)
    }

    /// Repairs a reopened slashing protection database, whose file may have been replaced by an older copy. Writes back what this thread
    /// remembers:
    ///
    /// - The highest epochs and slot that each validator has signed.
    /// - Any cutoff epoch after which the key shares must not sign. `promised_handover` is a cutoff that a key ceremony has set, and may
    ///   still cancel. `expiry` is a permanent cutoff, set after the cluster has moved to a new lock.
    fn restore(&mut self, mut ledger: Ledger<S>) -> Result<Ledger<S>, String> {
        let watermarks: Vec<_> = self.watermarks.iter().map(|(key, mark)| (*key, *mark)).collect();
        let behind = ledger.fast_forward(&watermarks).map_err(|error| error.to_string())?;
        if let Some(expiry) = self.expiry {
            ledger.expire(expiry).map_err(|error| error.to_string())?;
        }
        if let Some(handover) = self.promised_handover {
            let acceptance = ledger.promise_handover(handover).map_err(|error| error.to_string())?;
            // The ledger refuses if the shares have already signed after `handover.last_epoch`.
            acceptance.map_err(|epoch| {
                format!(
                    "it signed in epoch {epoch}, after its key shares expired in epoch {}",
                    handover.last_epoch
                )
            })?;
        }
        if !behind.is_empty() {
            let validators = behind.len();
            tracing::error!(
                topic = "ledger",
                validators,
                "Slashing DB was replaced with an older copy while the node was running; the missing records have been restored"
            );
            // Keep these validators for the reply to the node's next `fast_forward` request.
            self.unreported.extend(behind);
        }
        Ok(ledger)
    }
}

/// Lowers any epoch or slot in `mark` that is more than one epoch in the future to that limit. `mark` is a peer's report of the highest
/// epochs and slot that this node has signed.
///
/// The slashing DB never again signs below the reported values. So without the cap, a false report far in the future would stop the
/// validator permanently. An honest report is at most a few slots ahead of this node's clock, so the cap does not change it.
fn cap_at_one_epoch_ahead(mark: Watermark, present: Present) -> Watermark {
    let one_epoch_ahead = Slot(present.slot.0.saturating_add(present.slots_per_epoch));
    // The highest target epoch and block slot that an honest node can have signed by `one_epoch_ahead`.
    let limits = PreviousSignatures::by(one_epoch_ahead, present.slots_per_epoch);
    let cap_epochs = |epochs: AttestationEpochs| AttestationEpochs {
        source: epochs.source.min(limits.last_target()),
        target: epochs.target.min(limits.last_target()),
    };
    Watermark { vote: mark.vote.map(cap_epochs), block: mark.block.map(|slot| slot.min(limits.last_slot())) }
}

/// Merges `newer` into `list`. If a validator is in both, only its entry from `newer` is kept.
///
/// Each entry is a validator for which peers have seen signatures from this node that may be missing from its slashing protection database.
fn insert_or_replace(list: &mut Vec<Behind>, newer: Vec<Behind>) {
    let is_superseded = |earlier: &Behind| newer.iter().any(|behind| behind.key == earlier.key);
    list.retain(|earlier| !is_superseded(earlier));
    list.extend(newer);
}

/// Raises the validator's highest signed epochs and slot to at least `mark`.
fn raise_watermark(watermarks: &mut BTreeMap<GroupKey, Watermark>, key: GroupKey, mark: Watermark) {
    let stored = watermarks.entry(key).or_default();
    *stored = stored.raised_to(mark);
}

fn rejection(error: Error) -> Rejection {
    match error {
        Error::Refused(rejection) => rejection,
        error => Rejection::StoreFailed { cause: error.to_string() },
    }
}
