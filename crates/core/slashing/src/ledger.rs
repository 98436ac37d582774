//! The slashing protection ledger. It checks each signing request, stores a durable record, and only then permits the signature.

mod export;
mod handover;
mod import;
mod invariants;

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use eth::Root;

use crate::history::{History, Novelty};
use crate::{
    Batch, Behind, DutyId, Error, Floor, Handover, Item, Permit, Present, Record, Rejection, Request,
    Signable, Store, Watermark,
};

pub use import::{Conflict, Imported, Strategy};

/// The slashing protection database: the attestations and blocks that a node has permitted, kept durably in a [`Store`].
///
/// # What the caller must do
///
/// 1. [`open`](Ledger::open) the store, and never use a second ledger for the same key shares. [`register`](Ledger::register) new
///    validators, since unknown ones are refused.
/// 2. Call [`set_present`](Ledger::set_present) before every [`check`](Ledger::check) and [`permit`](Ledger::permit).
/// 3. Release an attestation or block signature only if a [`Permit`] grants its signing root. A successful check is not a permit.
/// 4. Query the peers for the signatures that they have seen from this node. Leave out the signatures that this process has sent, and pass
///    the rest to [`reconcile`](Ledger::reconcile).
///
/// # Guarantees
///
/// The ledger permits an attestation or block only after its record is durable. It never permits one that would form a slashable pair with
/// an earlier record. The ledger cannot detect by itself that its store was replaced by an older copy.
///
/// # Reopening
///
/// After a failed write the ledger stays closed, because it is unknown whether the records are on disk. A second sync does not help, since
/// a kernel may drop unwritten pages when a sync fails. Reopening the store reads and syncs it again, which removes the doubt. The node
/// does so before the next request:
///
/// 1. Keep a copy of [`inherited`](Ledger::inherited). Drop the closed ledger, so that its store releases the file lock.
/// 2. Open the store again, and pass the copy to [`continuing`](Ledger::continuing).
/// 3. The store may now be an older copy. So call [`fast_forward`](Ledger::fast_forward) with everything that this process has permitted or
///    learned from peers.
/// 4. If the key shares had a last epoch, store that epoch again.
/// 5. Call [`set_present`](Ledger::set_present) and [`set_slashed`](Ledger::set_slashed) again, because their values are not stored.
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

/// For each validator, the highest epochs and slot that were signed outside this process, such as before a restart.
///
/// The values are copied from the ledger at startup. Imports and reports from peers raise them, but this process's own signatures do not.
/// So a ledger record above these values must be this process's own.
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
    /// Opens a ledger by reading everything in the store. The stored records count as signatures of earlier processes ([`Inherited`]).
    ///
    /// The new ledger knows neither the current slot nor which validators are slashed. The caller has to set both.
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

    /// Makes this ledger the successor of a closed ledger in the same process. Call this after reopening the store.
    ///
    /// `inherited` comes from the closed ledger, and says what other processes signed. Without it, the reopened ledger would attribute this
    /// process's own records to other processes.
    #[must_use]
    pub fn continuing(mut self, inherited: Inherited) -> Ledger<S> {
        self.inherited = inherited;
        self
    }

    /// Returns the highest epochs and slots that were signed outside this process, such as before a restart. Peers' reports are compared
    /// with these values to detect missing records.
    ///
    /// Pass them to [`continuing`](Ledger::continuing) after the store is reopened. Otherwise the reopened ledger would count this
    /// process's own records among them, which could hide a missing record.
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

    /// Stores the set of validators that the beacon node reports as slashed. [`permit`](Ledger::permit) refuses these validators. Each call
    /// replaces the whole set, and the set is never written to disk. So a wrong report lasts only until the next report.
    ///
    /// [`check`](Ledger::check) does not refuse these validators. All validators of a duty share one consensus value, and a node votes for
    /// that value only if it passes `check`. If `check` refused a slashed validator, the other validators would miss the duty too.
    pub fn set_slashed(&mut self, validators: BTreeSet<GroupKey>) {
        self.slashed = validators;
    }

    /// Checks every item, and records the permitted items in one durable commit. Grants them only after that commit.
    ///
    /// Each item is also checked against the earlier items of the request. An item whose signing root is already recorded is granted again,
    /// and needs no write.
    ///
    /// # Errors
    /// [`Rejection::StoreFailed`] and [`Rejection::LedgerClosed`]: nothing is granted. A refused item is not an error, but is listed in the
    /// permit.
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

    /// Like `permit`, but only for messages that the ledger has already recorded, so that they can be signed again. Other items in
    /// `request` are silently dropped. Nothing new is recorded.
    ///
    /// # Errors
    /// [`Rejection::LedgerClosed`].
    pub fn permit_again(&mut self, mut request: Request) -> Result<Permit, Rejection> {
        let duty = request.duty;
        request.items.retain(|item| self.check_item(duty, item) == Ok(Novelty::Repeated));
        self.permit(request)
    }

    /// Checks each item on its own, to see whether [`permit`](Ledger::permit) would grant it. Returns the results in the order of the
    /// items. Ignores whether validators are slashed.
    ///
    /// Nothing is recorded or reserved, so a later request for a permit may still be refused. A closed ledger refuses every item.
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

    /// Returns the limit below which the validator may sign nothing new, or `None` for an unknown validator.
    pub fn floor(&self, key: &GroupKey) -> Option<Floor> {
        self.histories.get(key).map(History::floor)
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

    /// Raises each validator's floor to the given watermark, or to the validator's highest record if that is higher. This protects against
    /// signatures that are missing from the ledger, for example after a lost disk. A floor is never lowered.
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

    /// Makes the ledger refuse to sign at or below the epochs and slot in `seen`, for each validator where they exceed the ledger's
    /// records. Returns those validators. All changes are written in one commit. Unknown validators are ignored.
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

    /// Updates the ledger, in one durable commit, with signatures that another process has made with this node's key shares. `seen` has
    /// that process's highest epochs and slots, as peers report them. Unknown validators are ignored.
    ///
    /// Compares `seen` with the ledger's highest epochs and slots, leaving out this process's own records ([`Inherited`]). Returns two
    /// groups of validators, in this order:
    ///
    /// 1. *Certainly behind*: `seen` is higher than the ledger's values, and [`Behind::is_ledger_behind`] is true. From now on, the ledger
    ///    refuses to sign at or below `seen`. It may already have permitted such messages, and the caller must stop using those permits.
    /// 2. *Possibly behind*: the ledger's highest source epoch is more than one epoch below its highest target epoch. Nothing is written.
    ///    The caller should check whether any peer reports a higher source.
    ///
    /// The second case can arise when an earlier report raised only the target. The caller accepts a target from a single peer. It requires
    /// f + 1 peers for a source, because a false source could block attestations for a long time.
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

    /// Returns the validators for which peers have seen signatures that are missing from the ledger.
    ///
    /// The comparison ignores what this process has signed, whereas [`behind`](Ledger::behind) includes it. Only the highest epochs and
    /// slots are compared, so a recent record of this process would hide the fact that an older signature is missing.
    pub fn lacking(&self, seen: &[(GroupKey, Watermark)]) -> Vec<Behind> {
        let comparisons = self.compare_with_inherited(seen);
        comparisons.filter(Behind::is_ledger_behind).collect()
    }

    /// Pairs each known validator's entry in `seen` with the ledger's highest epochs and slot. [`Behind::is_ledger_behind`] then says
    /// whether the ledger lags.
    ///
    /// `seen` describes what other processes, such as an earlier run of this node, have signed with the same key shares. So the ledger's
    /// side leaves out this process's own records (see [`Inherited`]). Those newer records would hide a missing signature.
    fn compare_with_inherited(&self, seen: &[(GroupKey, Watermark)]) -> impl Iterator<Item = Behind> {
        let known = seen.iter().filter(|(key, _)| self.histories.contains_key(key));
        known.map(|&(key, watermark)| Behind { key, ledger: self.inherited.of(&key), seen: watermark })
    }

    /// Returns the validators for which `seen` has a higher source, target or slot than the ledger.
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

    /// Returns the store.
    pub fn store(&self) -> &S {
        &self.store
    }

    /// Consumes the ledger and returns its store, so that the caller can close or reopen it.
    pub fn into_store(self) -> S {
        self.store
    }

    /// Checks one item against its duty, two time limits, and the validator's history. One limit is the last epoch in which the key shares
    /// may sign (`handover`). The other is the current slot (`present`).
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

    /// Adds the item to its validator's history in memory, and returns the record that has to be written to the store.
    fn record(&mut self, item: &Item) -> Record {
        let record = Record { what: item.what, signing_root: Some(item.signing_root) };
        let history = self.histories.entry(item.key).or_default();
        invariants::assert_not_slashable(history, &record);
        history.record(record);
        record
    }

    /// Commits a batch. Marks the ledger as closed during the commit, so that it stays closed if the store fails or panics.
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

/// Whether `message`, a record from the ledger, was added by this process and may conflict with a signature of another process that has the
/// same key shares. True if its target epoch or slot meets both conditions:
///
/// - It is above `inherited`, the highest that the ledger has from outside this process. So this process must have added it.
/// - It is at or below `seen_by_peers`, the highest that the peers have seen the other process sign.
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

/// Whether the watermark's source epoch is more than one epoch before its target epoch.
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
