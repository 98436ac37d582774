//! The slashing protection ledger. It checks each signing request, stores a durable record, and only then permits the signature.

mod export;
mod handover;
mod import;
mod invariants;

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use eth::{Epoch, Root};

use crate::history::{History, Novelty};
use crate::{
    Batch, Behind, DutyId, Error, Floor, Handover, Item, Permit, Present, Record, Rejection, Request,
    Signable, Store, Watermark,
};

pub use import::{Conflict, Imported, Strategy};

/// The slashing protection database: the attestations and blocks that a node has been permitted to sign, kept durably in a [`Store`].
///
/// # What the caller must do
///
/// 1. [`open`](Ledger::open) the store, and never use a second database for the same key shares. [`register`](Ledger::register) new
///    validators, since unknown ones are refused.
/// 2. Pass the current slot to [`set_present`](Ledger::set_present) before every [`check`](Ledger::check) and [`permit`](Ledger::permit).
/// 3. Release an attestation or block signature only if a [`Permit`] grants its signing root. A successful check is not enough.
/// 4. Ask the peers what they have seen this node sign, and pass the result to [`reconcile`](Ledger::reconcile). This catches the database
///    up if it is an old copy. Leave out what the running process has signed, or those signatures would be mistaken for another process's.
///
/// # Guarantees
///
/// An attestation or block is permitted only after its record is durable, and never if it would form a slashable pair with an earlier
/// record. The database cannot detect by itself that its store was replaced by an older copy.
///
/// # Reopening
///
/// After a failed write the database stays closed, because the records may or may not be on disk. A second sync does not help, since a
/// kernel may drop unwritten pages when a sync fails. To sign again, reopen the database:
///
/// 1. Copy [`inherited`](Ledger::inherited), the highest epochs and slots that were signed outside this process, such as before a restart.
///    Drop the closed `Ledger` to release the file lock.
/// 2. Open the store again, and pass the copy to [`continuing`](Ledger::continuing).
/// 3. Call [`fast_forward`](Ledger::fast_forward) with everything that this process has permitted or learned from peers, in case the store
///    has lost records.
/// 4. If this process has set the last epoch in which the key shares may sign (`expire` or `promise_handover`), set it again.
/// 5. Set the current slot ([`set_present`](Ledger::set_present)) and the slashed validators ([`set_slashed`](Ledger::set_slashed)) again,
///    because neither is stored.
#[derive(Debug)]
pub struct Ledger<S> {
    store: S,
    genesis_validators_root: Root,
    histories: BTreeMap<GroupKey, History>,
    inherited: Inherited,
    handover: Option<Handover>,
    present: Option<Present>,
    /// The validators that are slashed on the chain.
    slashed: BTreeSet<GroupKey>,
    is_closed: bool,
}

/// Each validator's highest source epoch, target epoch and block slot that were signed outside this process, such as before a restart.
///
/// Peers' reports are compared with these values to detect an outdated slashing DB. This process's own signatures never raise the values,
/// so a new record for epoch 11 cannot hide a missing one for epoch 10.
///
/// The values are read from the DB at startup. They rise when a history is imported, or when peers report signatures that the DB lacks. So
/// any DB record above them was made by this process.
#[derive(Clone, Debug, Default)]
pub struct Inherited(BTreeMap<GroupKey, Watermark>);

impl Inherited {
    fn of(&self, key: &GroupKey) -> Watermark {
        self.0.get(key).copied().unwrap_or_default()
    }

    fn raise(&mut self, key: GroupKey, mark: Watermark) {
        let known = self.0.entry(key).or_default();
        *known = known.raised_to(mark);
    }
}

impl<S: Store> Ledger<S> {
    /// Opens the slashing DB by reading everything in the store. All stored records are treated as signed before this process started
    /// ([`Inherited`]).
    ///
    /// The opened database knows neither the current slot nor which validators are slashed. The caller has to set both.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn open(mut store: S) -> Result<Ledger<S>, Error> {
        let contents = store.load()?;
        let mut histories = BTreeMap::<GroupKey, History>::new();
        for (key, floor) in &contents.validators {
            histories.entry(*key).or_default().raise(*floor);
        }
        for (key, record) in &contents.records {
            histories.entry(*key).or_default().record(*record);
        }
        invariants::assert_all_read(&histories, &contents);
        // Collecting the map again packs its B-tree nodes, which roughly halves its memory.
        let histories: BTreeMap<GroupKey, History> = histories.into_iter().collect();
        let genesis_validators_root = contents.genesis_validators_root;
        let inherited =
            Inherited(histories.iter().map(|(key, history)| (*key, history.watermark())).collect());
        let handover = contents.handover;
        Ok(Ledger {
            store,
            genesis_validators_root,
            histories,
            inherited,
            handover,
            present: None,
            slashed: BTreeSet::new(),
            is_closed: false,
        })
    }

    /// Carries `inherited` over from a closed `Ledger`. Call this when the same process reopens the slashing DB.
    ///
    /// `inherited` holds the highest epochs and slots that were signed outside this process, such as before a restart. Peers' reports are
    /// compared with these values to detect missing records. `open` assumes that all stored records come from outside this process, which
    /// is wrong after a reopen.
    #[must_use]
    pub fn continuing(mut self, inherited: Inherited) -> Ledger<S> {
        self.inherited = inherited;
        self
    }

    /// Returns the highest epochs and slots that the slashing DB knows were signed outside this process, such as before a restart. If peers
    /// have seen another process sign higher ones, the DB is missing a record.
    ///
    /// If this process reopens the DB, it must pass the value to [`continuing`](Ledger::continuing). Otherwise its own records would count
    /// as well, and a new record for epoch 11 would hide a missing one for epoch 10.
    pub fn inherited(&self) -> &Inherited {
        &self.inherited
    }

    /// Adds validators to the ledger. A validator that is already registered keeps its history.
    ///
    /// # Errors
    /// The store fails, or has failed before.
    pub fn register(&mut self, keys: impl IntoIterator<Item = GroupKey>) -> Result<(), Error> {
        let is_new = |key: &GroupKey| !self.histories.contains_key(key);
        let validators: Vec<_> = keys.into_iter().filter(is_new).collect();
        self.write(&Batch { validators: validators.clone(), ..Batch::default() })?;
        for key in validators {
            self.histories.entry(key).or_default();
        }
        Ok(())
    }

    /// Sets the current slot. A node calls this before every request.
    ///
    /// The ledger then refuses blocks that are more than one slot ahead. It also refuses attestations whose target is later than the next
    /// slot's epoch. Until the first call, the ledger has no such limit, as in EIP-3076.
    pub fn set_present(&mut self, present: Present) {
        self.present = Some(present);
    }

    /// Stores the set of validators that the beacon node reports as slashed. [`permit`](Ledger::permit), which grants permission to sign,
    /// refuses these validators. Each call replaces the whole set, and the set is never written to disk. So a wrong report lasts only until
    /// the next report.
    ///
    /// [`check`](Ledger::check), the dry run used during consensus, does not refuse them. The cluster agrees on one value for all
    /// validators of a duty, and a node votes for that value only if it passes `check`. If `check` refused a slashed validator, the other
    /// validators would miss the duty too.
    pub fn set_slashed(&mut self, validators: BTreeSet<GroupKey>) {
        self.slashed = validators;
    }

    /// Checks each attestation or block in `request` against the slashing rules, and records the safe ones in one durable commit. Only then
    /// returns the `Permit` that allows signing them.
    ///
    /// Each message is also checked against the earlier messages in the request. One whose signing root is already recorded is allowed
    /// again, and needs no write.
    ///
    /// # Errors
    /// [`Rejection::StoreFailed`] and [`Rejection::LedgerClosed`]: nothing may be signed. A refused message is not an error, but is listed
    /// in the `Permit`.
    pub fn permit(&mut self, request: Request) -> Result<Permit, Rejection> {
        self.require_open()?;
        // The loop updates the histories in memory before the disk has the records. After a panic, memory and disk would disagree. So mark
        // the ledger as closed until the loop has ended.
        self.is_closed = true;
        let duty = request.duty;
        let mut granted = vec![];
        let mut refused = vec![];
        let mut batch = Batch::default();
        for item in request.items {
            if self.slashed.contains(&item.key) {
                refused.push((item.key, Rejection::ValidatorSlashed));
                continue;
            }
            match self.check_item(duty, &item) {
                Err(rejection) => refused.push((item.key, rejection)),
                Ok(Novelty::Repeated) => granted.push(item),
                Ok(Novelty::New) => {
                    let record = self.record(&item);
                    batch.records.push((item.key, record));
                    granted.push(item);
                }
            }
        }
        self.is_closed = false;
        // The records must be durable before the permit exists. Otherwise a crash could make the node forget a signature.
        self.write(&batch)?;
        Ok(Permit::new(duty, granted, refused))
    }

    /// Grants permission to sign again those messages in `request` that the slashing DB has already recorded. Unlike `permit`, this
    /// silently drops all other messages, and records nothing new.
    ///
    /// # Errors
    /// [`Rejection::LedgerClosed`] if an earlier write failed and the slashing DB has not been reopened.
    pub fn permit_again(&mut self, mut request: Request) -> Result<Permit, Rejection> {
        let duty = request.duty;
        request.items.retain(|item| self.check_item(duty, item) == Ok(Novelty::Repeated));
        self.permit(request)
    }

    /// A dry run of [`permit`](Ledger::permit): checks whether the slashing DB would allow each attestation or block in `request` to be
    /// signed. Each is checked on its own, and the results are in request order. Ignores whether validators are slashed.
    ///
    /// Nothing is recorded or reserved, so a later call to `permit` may still refuse. If the DB was closed after a failed write, every
    /// message is refused.
    pub fn check(&self, request: &Request) -> Vec<Result<(), Rejection>> {
        let check_item = |item: &Item| {
            self.require_open()?;
            self.check_item(request.duty, item)?;
            Ok(())
        };
        request.items.iter().map(check_item).collect()
    }

    /// Returns the validator's highest recorded source epoch, target epoch and block slot, or `None` for an unknown validator.
    pub fn watermark(&self, key: &GroupKey) -> Option<Watermark> {
        self.histories.get(key).map(History::watermark)
    }

    /// Returns the validator's lower bounds for signing, or `None` for an unknown validator. A new block's slot and a new attestation's
    /// target epoch must be above their bounds. The source epoch may equal its bound.
    pub fn floor(&self, key: &GroupKey) -> Option<Floor> {
        self.histories.get(key).map(History::floor)
    }

    /// Returns the highest target epoch among all validators' attestation records. Floors do not count.
    pub fn last_attested(&self) -> Option<Epoch> {
        self.histories.values().filter_map(History::last_attested).max()
    }

    /// Returns the keys of all validators in the ledger, in ascending order.
    pub fn validators(&self) -> impl Iterator<Item = &GroupKey> {
        self.histories.keys()
    }

    /// Returns the genesis validators root of the ledger's network.
    pub fn genesis_validators_root(&self) -> Root {
        self.genesis_validators_root
    }

    /// Whether the ledger was closed after a failed write. A closed ledger permits nothing until it is reopened.
    pub fn is_closed(&self) -> bool {
        self.is_closed
    }

    /// Raises each validator's lower bound for signing to the epochs and slot in `to`. Where the validator has already signed a higher
    /// epoch or slot, that one becomes the bound instead. A bound is never lowered.
    ///
    /// This protects against signatures that are missing from the slashing DB, for example after a lost disk.
    ///
    /// # Errors
    /// A validator is unknown, or the store fails now or has failed before.
    pub fn raise(&mut self, to: &[(GroupKey, Watermark)]) -> Result<(), Error> {
        let mut raised = Vec::new();
        for (key, watermark) in to {
            let history = self.histories.get(key).ok_or(Rejection::UnknownValidator)?;
            let floor = Floor::from(history.watermark().raised_to(*watermark));
            raised.push((*key, floor));
        }
        self.write(&Batch { floors: raised.clone(), ..Batch::default() })?;
        for (key, floor) in raised {
            self.histories.entry(key).or_default().raise(floor);
        }
        Ok(())
    }

    /// Catches the slashing DB up with `seen`, which gives the highest source epoch, target epoch and block slot that each validator is
    /// known to have signed.
    ///
    /// Where `seen` exceeds a validator's records, raises its lower bound for signing to match, and returns that validator. All changes are
    /// written in one commit. Unknown validators are ignored.
    ///
    /// # Errors
    /// The store fails, or has failed before.
    pub fn fast_forward(&mut self, seen: &[(GroupKey, Watermark)]) -> Result<Vec<Behind>, Error> {
        self.require_open()?;
        let behind = self.behind(seen);
        let floors: Vec<_> = behind.iter().map(|validator| (validator.key, validator.seen)).collect();
        self.raise(&floors)?;
        Ok(behind)
    }

    /// Updates the slashing DB with what peers saw these key shares sign in another process, for example before a restart. `seen` has each
    /// validator's highest epochs and slot. It is compared only with the records that this process did not make ([`Inherited`]). Writes one
    /// durable commit, and ignores unknown validators.
    ///
    /// Returns two groups of validators, in this order:
    ///
    /// 1. Those for which the DB was missing a signature ([`Behind::is_ledger_behind`]). The DB now refuses to sign at or below `seen`. The
    ///    caller must discard any permits that it already has for such messages.
    /// 2. Those whose source epoch in the DB is more than one epoch before the target. Nothing is written for them. Such a gap can remain
    ///    if an earlier `seen` had a newer target but no newer source. The caller should check whether any peer reports a higher source.
    ///
    /// # Errors
    /// The store fails, or has failed before.
    pub fn reconcile(&mut self, seen: &[(GroupKey, Watermark)]) -> Result<Vec<Behind>, Error> {
        self.require_open()?;
        let (behind, others): (Vec<_>, Vec<_>) =
            self.compare_with_inherited(seen).partition(Behind::is_ledger_behind);
        let mut batch = Batch::default();
        for validator in &behind {
            let Some(history) = self.histories.get(&validator.key) else { continue };
            let new_floor = Floor::from(history.watermark().raised_to(validator.seen));
            batch.floors.push((validator.key, new_floor));
            for record in history.records() {
                if may_conflict_with_other_process(record.what, validator.ledger, validator.seen) {
                    // Store the record again without its signing root, so that the ledger refuses to sign even the same message again.
                    batch.records.push((validator.key, Record { signing_root: None, ..record }));
                }
            }
        }
        self.write(&batch)?;
        for (key, record) in batch.records {
            self.histories.entry(key).or_default().record(record);
        }
        for (key, floor) in batch.floors {
            self.histories.entry(key).or_default().raise(floor);
        }
        for validator in &behind {
            self.inherited.raise(validator.key, validator.seen);
        }
        let possibly_behind = others.into_iter().filter(|validator| skips_an_epoch(validator.ledger));
        Ok(behind.into_iter().chain(possibly_behind).collect())
    }

    /// Returns the validators for which the slashing DB is missing one of this node's signatures. `seen` has the highest epochs and slots
    /// that peers have seen this node sign.
    ///
    /// The comparison ignores records that the running process has added. Suppose that the DB lost a record for epoch 10, and the process
    /// has since signed for epoch 11. Counting the new record would make the DB look up to date.
    pub fn lacking(&self, seen: &[(GroupKey, Watermark)]) -> Vec<Behind> {
        let comparisons = self.compare_with_inherited(seen);
        comparisons.filter(Behind::is_ledger_behind).collect()
    }

    /// For each known validator, pairs what peers have seen this node sign (`seen`) with what the slashing DB has recorded. Both are given
    /// as the highest source epoch, target epoch and block slot.
    ///
    /// Records that the running process has added are left out. Suppose that the DB lost a record for epoch 10, and the process has since
    /// signed for epoch 11. Counting the new record would make the DB look up to date.
    fn compare_with_inherited(&self, seen: &[(GroupKey, Watermark)]) -> impl Iterator<Item = Behind> {
        let known = seen.iter().filter(|(key, _)| self.histories.contains_key(key));
        known.map(|&(key, watermark)| Behind { key, ledger: self.inherited.of(&key), seen: watermark })
    }

    /// Returns the validators for which `seen`, such as a peer's report of what this node has signed, has a higher source epoch, target
    /// epoch or block slot than the slashing DB. Unknown validators are ignored.
    pub fn behind(&self, seen: &[(GroupKey, Watermark)]) -> Vec<Behind> {
        let mut behind = Vec::new();
        for &(key, watermark) in seen {
            let Some(history) = self.histories.get(&key) else { continue };
            let comparison = Behind { key, ledger: history.watermark(), seen: watermark };
            if comparison.is_ledger_behind() {
                behind.push(comparison);
            }
        }
        behind
    }

    /// Deletes the stored records below each validator's *floor*, the low watermark below which the ledger refuses all new messages anyway.
    /// Call this about once an epoch, while no duty waits for the ledger.
    ///
    /// # Errors
    /// The store fails, or has failed before.
    pub fn compact(&mut self) -> Result<(), Error> {
        self.require_open()?;
        let floors: Vec<_> = self.histories.iter().map(|(key, history)| (*key, history.floor())).collect();
        // If the store fails or panics, the ledger stays closed.
        self.is_closed = true;
        self.store.compact(&floors)?;
        self.is_closed = false;
        Ok(())
    }

    /// Returns the storage backend that persists the slashing DB's records.
    pub fn store(&self) -> &S {
        &self.store
    }

    /// Consumes the ledger and returns its store, so that the caller can close or reopen it.
    pub fn into_store(self) -> S {
        self.store
    }

    /// Checks whether the attestation or block in `item` may be signed. It must match `duty`, and must not conflict with the validator's
    /// history. It must also lie neither after the key shares' expiry epoch nor too far ahead of the current slot, if those are set.
    fn check_item(&self, duty: DutyId, item: &Item) -> Result<Novelty, Rejection> {
        check_matches_duty(duty, item.what)?;
        let history = self.histories.get(&item.key).ok_or(Rejection::UnknownValidator)?;
        // The history allows a recorded message to be signed again. But an import can record a message that lies beyond the time limits. So
        // check the time limits first, even for a recorded message.
        if let Some(handover) = self.handover {
            handover.check(item.what)?;
        }
        if let Some(present) = self.present {
            present.check(item.what)?;
        }
        history.check(item.what, item.signing_root)
    }

    /// Adds `item`, an attestation or block to be signed, to its validator's history in memory. Returns the history entry that the caller
    /// must write to the store.
    fn record(&mut self, item: &Item) -> Record {
        let record = Record { what: item.what, signing_root: Some(item.signing_root) };
        let history = self.histories.entry(item.key).or_default();
        invariants::assert_not_slashable(history, &record);
        history.record(record);
        record
    }

    /// Commits a batch to the store. If the store fails or panics, the ledger is left closed. A closed ledger permits no signing until it
    /// is reopened.
    fn write(&mut self, batch: &Batch) -> Result<(), Rejection> {
        self.require_open()?;
        if batch.is_empty() {
            return Ok(());
        }
        self.is_closed = true;
        invariants::assert_only_restricts(&self.histories, batch);
        self.store.commit(batch).map_err(|error| Rejection::StoreFailed { cause: error.to_string() })?;
        self.is_closed = false;
        Ok(())
    }

    fn require_open(&self) -> Result<(), Rejection> {
        if self.is_closed { Err(Rejection::LedgerClosed) } else { Ok(()) }
    }
}

/// Whether this process recorded `message`, and another process with the same key shares may have signed a conflicting message. The other
/// process may have run earlier, or may still be running.
///
/// `inherited` is the highest target epoch and slot that the slashing DB has from other processes. So a record above `inherited` must come
/// from this process. `seen_by_peers` is the highest target epoch and slot that peers saw the other process sign.
///
/// For example, if `inherited` has target 10 and `seen_by_peers` has target 12, this is true for attestations with target 11 or 12.
fn may_conflict_with_other_process(
    message: Signable,
    inherited: Watermark,
    seen_by_peers: Watermark,
) -> bool {
    // Only this process can have recorded a message above the inherited watermark.
    let was_permitted_here = inherited.is_below(message);
    // The other process may have signed any target or slot up to `seen_by_peers`. So a message is safe only if its target or slot is
    // higher.
    let is_safe = seen_by_peers.is_below(message);
    was_permitted_here && !is_safe
}

/// Whether a validator's highest signed source epoch is more than one epoch before its highest signed target. On a healthy chain the two
/// are consecutive, so a gap suggests that the validator has signed a higher source than the slashing DB knows.
///
/// Such a gap can arise when the node recovers lost records from its peers. One peer's word can raise the target, but raising the source
/// takes f + 1 peers, where f is the number of faulty nodes tolerated.
fn skips_an_epoch(watermark: Watermark) -> bool {
    watermark.vote.is_some_and(|vote| vote.source.0.saturating_add(1) < vote.target.0)
}

/// Checks that the message is of the kind that the duty calls for. A block must also be for the duty's slot.
fn check_matches_duty(duty: DutyId, what: Signable) -> Result<(), Rejection> {
    let slot_matches = match what {
        Signable::Attestation { .. } => true,
        Signable::Block { slot } => slot == duty.slot,
    };
    if what.kind() == duty.kind && slot_matches { Ok(()) } else { Err(Rejection::DutyMismatch) }
}
