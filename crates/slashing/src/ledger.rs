//! The ledger checks a request, records it durably, then permits it.

mod export;
mod handover;
mod import;
mod invariants;

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use eth::Root;

use crate::history::{History, Novelty};
use crate::{
    Batch, Behind, DutyId, Error, Floor, Handover, Item, Permit, Present, Record, Refusal, Request, Signable,
    Store, Watermark,
};

pub use import::{Conflict, Imported, Strategy};

/// Everything that a node permitted, kept in a store.
///
/// # What the caller must do
///
/// 1. [`open`](Ledger::open) the store, and use no second ledger for the same key shares. [`register`](Ledger::register) new validators,
///    since unknown ones are refused.
/// 2. Call [`set_present`](Ledger::set_present) before every [`check`](Ledger::check) and [`permit`](Ledger::permit).
/// 3. Release a signature of an attestation or a block only if a [`Permit`] grants its signing root. A successful check is no permit.
/// 4. Pass what peers have seen of this node, and this process has not sent, to [`reconcile`](Ledger::reconcile).
///
/// # What the ledger promises
///
/// An item is granted only when its record is durable, and never if it is slashable together with an earlier record. The ledger cannot
/// notice by itself that its store was replaced by an older copy.
///
/// # Reopening
///
/// After a failed write the ledger stays closed. The records may have reached the disk or not, and a later sync may not cover them (a
/// kernel may drop dirty pages after a failed one). Reopening the store reads and syncs it again, which removes the doubt. The node does
/// so before the next request:
///
/// 1. Keep a copy of [`inherited`](Ledger::inherited), and drop the closed ledger, whose store may hold a lock.
/// 2. Open the store again, and pass the copy to [`continuing`](Ledger::continuing).
/// 3. In case the store is now an older copy, [`fast_forward`](Ledger::fast_forward) to all that this process has permitted or learned
///    from peers, and repeat a promised handover.
/// 4. Set the present and the slashed validators again, since neither is stored.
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

/// The watermarks of each validator from before this process permitted anything, and what peers saw since. Only this process
/// permitted anything above them.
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
    /// Reads everything that the store keeps. These records count as [`Inherited`]. The present and the slashed validators are not set.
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
        // A map that is built at once has full nodes, and takes about half the memory of one that has grown.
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

    /// The same ledger, reopened by the same process. What this process permitted in the meantime is not inherited.
    #[must_use]
    pub fn continuing(mut self, inherited: Inherited) -> Ledger<S> {
        self.inherited = inherited;
        self
    }

    /// What to give to [`continuing`](Ledger::continuing) after the store is reopened.
    pub fn inherited(&self) -> &Inherited {
        &self.inherited
    }

    /// Adds validators. Known ones keep their history: a key is never removed and never starts again.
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

    /// Sets the current slot. From then on the ledger refuses a block after the next slot, and an attestation whose target is after the
    /// epoch of the next slot. A node calls this before every request. Without a present the ledger sets no limit in time, as in
    /// EIP-3076.
    pub fn set_present(&mut self, present: Present) {
        self.present = Some(present);
    }

    /// Replaces the set of slashed validators, for which nothing is permitted. A wrong response of a beacon node therefore counts only
    /// until the next response. The set is not stored. [`check`](Ledger::check) ignores it, so that the cluster goes on agreeing for its
    /// other validators.
    pub fn set_slashed(&mut self, validators: BTreeSet<GroupKey>) {
        self.slashed = validators;
    }

    /// Checks every item, records the permitted ones in one durable commit, then grants them.
    ///
    /// Items are checked one after the other, each against those before it. An item whose signing root is on record is granted
    /// again, without a write if nothing else is new.
    ///
    /// # Errors
    /// [`Refusal::StoreFailed`] and [`Refusal::LedgerClosed`]: nothing is granted. An item that is refused is no error;
    /// the permit lists it.
    pub fn permit(&mut self, request: Request) -> Result<Permit, Refusal> {
        self.require_open()?;
        // The ledger is closed until the commit has succeeded, because the histories below are ahead of the disk.
        self.is_closed = true;
        let duty = request.duty;
        let mut granted = vec![];
        let mut refused = vec![];
        let mut batch = Batch::default();
        for item in request.items {
            match self.judge(duty, &item) {
                _ if self.slashed.contains(&item.key) => refused.push((item.key, Refusal::ValidatorSlashed)),
                Err(refusal) => refused.push((item.key, refusal)),
                Ok(novelty) => {
                    if novelty == Novelty::New {
                        batch.records.push((item.key, self.record(&item)));
                    }
                    granted.push(item);
                }
            }
        }
        self.is_closed = false;
        self.write(&batch)?;
        Ok(Permit::new(duty, granted, refused))
    }

    /// Grants the items that are on record, and leaves out all others without a refusal. Nothing is recorded.
    ///
    /// # Errors
    /// [`Refusal::LedgerClosed`].
    pub fn permit_again(&mut self, mut request: Request) -> Result<Permit, Refusal> {
        let duty = request.duty;
        request.items.retain(|item| self.judge(duty, item) == Ok(Novelty::Repeated));
        self.permit(request)
    }

    /// For each item, in their order: whether [`permit`](Ledger::permit) would grant the item alone, if its validator is not slashed.
    ///
    /// Nothing is recorded or reserved, so a later request for a permit may still be refused. A closed ledger refuses every item.
    pub fn check(&self, request: &Request) -> Vec<Result<(), Refusal>> {
        let verdict = |item| self.require_open().and_then(|()| self.judge(request.duty, item)).map(|_| ());
        request.items.iter().map(verdict).collect()
    }

    /// The highest source, target and slot on record for a validator; `None` when it is not known here.
    pub fn watermark(&self, key: &GroupKey) -> Option<Watermark> {
        self.histories.get(key).map(History::watermark)
    }

    /// The bound below which everything is refused for a validator; `None` when it is not known here.
    pub fn floor(&self, key: &GroupKey) -> Option<Floor> {
        self.histories.get(key).map(History::floor)
    }

    /// Every validator of the ledger, in rising order.
    pub fn validators(&self) -> impl Iterator<Item = &GroupKey> {
        self.histories.keys()
    }

    /// The network the ledger belongs to.
    pub fn genesis_validators_root(&self) -> Root {
        self.genesis_validators_root
    }

    /// Whether a failed write closed the ledger: it permits nothing until it is opened again.
    pub fn is_closed(&self) -> bool {
        self.is_closed
    }

    /// Raises floors to these watermarks, for signatures that may exist without a record here (lost disk, peers that saw more).
    /// A floor is never lowered, and covers at least the validator's own records.
    ///
    /// # Errors
    /// The caller names a validator that is not known here; or the store fails, or has failed before.
    pub fn raise(&mut self, to: &[(GroupKey, Watermark)]) -> Result<(), Error> {
        let raised = to.iter().map(|(key, watermark)| {
            let history = self.histories.get(key).ok_or(Refusal::UnknownValidator)?;
            Ok((*key, Floor::from(history.watermark().raised_to(*watermark))))
        });
        let raised = raised.collect::<Result<Vec<_>, Refusal>>()?;
        self.write(&Batch { floors: raised.clone(), ..Batch::default() })?;
        for (key, floor) in raised {
            self.histories.entry(key).or_default().raise(floor);
        }
        Ok(())
    }

    /// Raises the floors of validators of which more was seen than is on record, in one durable commit, and returns these
    /// validators. Ignores unknown ones. Writes nothing if none is behind.
    ///
    /// # Errors
    /// The store fails, or has failed before.
    pub fn fast_forward(&mut self, seen: &[(GroupKey, Watermark)]) -> Result<Vec<Behind>, Error> {
        self.require_open()?;
        let behind = self.behind(seen);
        self.raise(&behind.iter().map(|one| (one.key, one.seen)).collect::<Vec<_>>())?;
        Ok(behind)
    }

    /// Records in one durable commit the watermarks that peers have seen and this process has not sent. Returns the validators whose
    /// inherited history is below these watermarks: another process has signed for them. Unknown validators are ignored.
    ///
    /// The floors of the returned validators rise. What this process was permitted up to the watermarks may conflict with signatures of
    /// the other process, so it is never permitted again. The caller must stop using such permits.
    ///
    /// It also returns the validators whose inherited vote skips an epoch, which are not [certain](Behind::is_certain). An earlier call
    /// may have raised their target without the source, and so hides that the ledger lacks a vote.
    ///
    /// # Errors
    /// The store fails, or has failed before.
    pub fn reconcile(&mut self, seen: &[(GroupKey, Watermark)]) -> Result<Vec<Behind>, Error> {
        self.require_open()?;
        let skips = |one: &Behind| {
            one.ledger.vote.is_some_and(|vote| vote.source.0.saturating_add(1) < vote.target.0)
        };
        let (behind, level): (Vec<_>, Vec<_>) = self.compare(seen).partition(Behind::is_certain);
        let mut batch = Batch::default();
        for Behind { key, ledger, seen } in &behind {
            let Some(history) = self.histories.get(key) else { continue };
            batch.floors.push((*key, history.watermark().raised_to(*seen).into()));
            let permitted_here =
                |record: &Record| ledger.is_below(record.what) && !seen.is_below(record.what);
            let forbidden = history.records().filter(permitted_here);
            batch.records.extend(forbidden.map(|record| (*key, Record { signing_root: None, ..record })));
        }
        self.write(&batch)?;
        for (key, record) in batch.records {
            self.histories.entry(key).or_default().record(record);
        }
        for (key, floor) in batch.floors {
            self.histories.entry(key).or_default().raise(floor);
        }
        behind.iter().for_each(|one| self.inherited.raise(one.key, one.seen));
        Ok(behind.into_iter().chain(level.into_iter().filter(skips)).collect())
    }

    /// The validators of which peers saw more than this process inherited.
    pub fn lacking(&self, seen: &[(GroupKey, Watermark)]) -> Vec<Behind> {
        self.compare(seen).filter(Behind::is_certain).collect()
    }

    fn compare(&self, seen: &[(GroupKey, Watermark)]) -> impl Iterator<Item = Behind> {
        let known = seen.iter().filter(|(key, _)| self.histories.contains_key(key));
        known.map(|&(key, seen)| Behind { key, ledger: self.inherited.of(&key), seen })
    }

    /// The validators of which more was seen than is on record.
    pub fn behind(&self, seen: &[(GroupKey, Watermark)]) -> Vec<Behind> {
        let behind = |(key, seen): &(GroupKey, Watermark)| {
            let ledger = self.histories.get(key)?.watermark();
            if ledger.raised_to(*seen) == ledger {
                return None;
            }
            Some(Behind { key: *key, ledger, seen: *seen })
        };
        seen.iter().filter_map(behind).collect()
    }

    /// Deletes what lies below the floors. Called about once an epoch, not while a duty waits.
    ///
    /// # Errors
    /// The store fails, or has failed before.
    pub fn compact(&mut self) -> Result<(), Error> {
        self.require_open()?;
        let floors: Vec<_> = self.histories.iter().map(|(key, history)| (*key, history.floor())).collect();
        self.is_closed = true;
        self.store.compact(&floors)?;
        self.is_closed = false;
        Ok(())
    }

    /// The store.
    pub fn store(&self) -> &S {
        &self.store
    }

    /// Returns the store, to close or reopen it.
    pub fn into_store(self) -> S {
        self.store
    }

    fn judge(&self, duty: DutyId, item: &Item) -> Result<Novelty, Refusal> {
        belongs(duty, item.what)?;
        let history = self.histories.get(&item.key).ok_or(Refusal::UnknownValidator)?;
        // The limits come before the history: an import may have added later signatures, which must not be repeated.
        if let Some(handover) = self.handover {
            handover.judge(item.what)?;
        }
        if let Some(present) = self.present {
            present.judge(item.what)?;
        }
        history.judge(item.what, item.signing_root)
    }

    fn record(&mut self, item: &Item) -> Record {
        let record = Record { what: item.what, signing_root: Some(item.signing_root) };
        let history = self.histories.entry(item.key).or_default();
        invariants::assert_not_slashable(history, &record);
        history.record(record);
        record
    }

    /// Commits a batch. The ledger is closed meanwhile, and stays closed if the store fails or panics.
    fn write(&mut self, batch: &Batch) -> Result<(), Refusal> {
        self.require_open()?;
        if batch.is_empty() {
            return Ok(());
        }
        self.is_closed = true;
        invariants::assert_only_restricts(&self.histories, batch);
        self.store.commit(batch).map_err(|error| Refusal::StoreFailed { cause: error.to_string() })?;
        self.is_closed = false;
        Ok(())
    }

    fn require_open(&self) -> Result<(), Refusal> {
        if self.is_closed { Err(Refusal::LedgerClosed) } else { Ok(()) }
    }
}

fn belongs(duty: DutyId, what: Signable) -> Result<(), Refusal> {
    let is_of_slot = match what {
        Signable::Attestation { .. } => true,
        Signable::Block { slot } => slot == duty.slot,
    };
    if what.kind() == duty.kind && is_of_slot { Ok(()) } else { Err(Refusal::DutyMismatch) }
}
