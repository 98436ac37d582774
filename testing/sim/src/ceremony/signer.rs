//! Key shares that sign while epochs pass, with the product's own slashing ledger on a disk in memory.

use std::collections::BTreeSet;

use cluster::GroupKey;
use eth::{Epoch, Root, Slot};
use slashing::{
    DutyId, Error, Fault, Handover, Item, Kind, Ledger, MemoryStore, Request, Signable, Strategy,
};

const SLOTS_PER_EPOCH: u64 = 32;

#[derive(Debug)]
pub struct Signer {
    ledger: Ledger<MemoryStore>,
    keys: Vec<GroupKey>,
    pub clock: Epoch,
    signed: BTreeSet<(Kind, Epoch)>,
}

impl Signer {
    /// Shares that have not signed yet.
    pub(crate) fn new(keys: &[GroupKey]) -> Signer {
        let mut ledger = open(MemoryStore::new(Root::ZERO));
        ledger.register(keys.iter().copied()).expect("an empty disk can be written");
        Signer { ledger, keys: keys.to_vec(), clock: Epoch(1000), signed: BTreeSet::new() }
    }

    /// New shares, with the signing history that the ceremony declares for them.
    pub(crate) fn after(keys: &[GroupKey], last: Epoch) -> Signer {
        let mut signer = Signer::new(keys);
        let history = handover(last).history(keys.iter().copied());
        signer.ledger.import(&history, Strategy::Complete).expect("an empty disk can be written");
        signer
    }

    /// Signs a vote and a block of an epoch, if the ledger permits them.
    pub fn sign(&mut self, source: Epoch, target: Epoch) {
        if self.ledger.is_closed() {
            self.power_goes(true);
        }
        let slot = Slot(target.0 * SLOTS_PER_EPOCH);
        for what in [Signable::Attestation { source, target }, Signable::Block { slot }] {
            let item = |key: &GroupKey| Item { key: *key, what, signing_root: Root([7; 32]) };
            let items = self.keys.iter().map(item).collect();
            let permit = self.ledger.permit(Request { duty: DutyId { slot, kind: what.kind() }, items });
            if permit.is_ok_and(|permit| !permit.granted().is_empty()) {
                self.signed.insert((what.kind(), target));
            }
        }
    }

    pub(crate) fn has_signed(&self, what: (Kind, Epoch)) -> bool {
        self.signed.contains(&what)
    }

    /// The last epoch in which it may have signed; none if its lock was changed before.
    pub(super) fn signed_up_to(&self) -> Option<Epoch> {
        let signed = self.ledger.signed_up_to(SLOTS_PER_EPOCH).max(self.clock);
        self.ledger.handover().is_none().then_some(signed)
    }

    /// Promises to sign nothing after this epoch. If it has signed later already, the inner error is that epoch.
    ///
    /// # Errors
    /// The disk fails; the promise may have reached it.
    pub fn promise_handover(&mut self, last: Epoch) -> Result<Result<(), Epoch>, Error> {
        self.ledger.promise_handover(handover(last))
    }

    pub(crate) fn expire(&mut self, last: Epoch) {
        self.ledger.expire(handover(last)).expect("its disk was not broken");
    }

    /// Withdraws the promise.
    ///
    /// # Errors
    /// The disk fails; the promise may still stand.
    pub(crate) fn withdraw_handover(&mut self) -> Result<(), Error> {
        self.ledger.withdraw_handover()
    }

    /// The last epoch that it has promised.
    pub fn promised(&self) -> Option<Epoch> {
        self.ledger.handover().map(|handover| handover.last_epoch)
    }

    pub(super) fn break_disk(&mut self, fault: Fault) {
        self.reopen(|mut store| {
            store.fail_next(fault);
            store
        });
    }

    pub(super) fn power_goes(&mut self, unsynced_survives: bool) {
        self.reopen(|store| store.crash(unsynced_survives));
    }

    fn reopen(&mut self, change: impl FnOnce(MemoryStore) -> MemoryStore) {
        let ledger = std::mem::replace(&mut self.ledger, open(MemoryStore::new(Root::ZERO)));
        self.ledger = open(change(ledger.into_store()));
    }
}

/// A copy of its disk.
impl Clone for Signer {
    fn clone(&self) -> Signer {
        Signer {
            ledger: open(self.ledger.store().clone()),
            keys: self.keys.clone(),
            clock: self.clock,
            signed: BTreeSet::new(),
        }
    }
}

fn open(store: MemoryStore) -> Ledger<MemoryStore> {
    Ledger::open(store).expect("what was synced can be read")
}

fn handover(last_epoch: Epoch) -> Handover {
    Handover { last_epoch, slots_per_epoch: SLOTS_PER_EPOCH }
}
