//! Simulated disks of ledgers, and their faults.

use cluster::GroupKey;
use eth::{Root, Slot, Spec};
use slashing::{DutyId, Fault, Handover, Item, Ledger, MemoryStore, Present, Request, Signable, Strategy};

use super::World;
use super::fake::{key, keys};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disk {
    /// It can be read and written.
    Good,
    /// It can be read but not written.
    Full,
    /// It writes, but a sync fails.
    Unsynced,
    /// It cannot be read, or its data is known to be damaged.
    Unreadable,
}

/// A ledger without records.
pub(super) fn empty(spec: &Spec, validators: u8) -> Ledger<MemoryStore> {
    let store = MemoryStore::new(spec.genesis.genesis_validators_root);
    let mut ledger = Ledger::open(store).expect("an empty disk can be read");
    ledger.register(keys(validators)).expect("an empty disk can be written");
    ledger
}

pub(super) fn is_durable(ledger: Option<&Ledger<MemoryStore>>, key: &GroupKey, root: Root) -> bool {
    ledger.is_some_and(|ledger| ledger.store().is_durable(key, root))
}

impl World {
    /// Cuts the power. A random part of the unsynced writes survives.
    pub(super) fn lose_power(&mut self, node: usize) {
        let Some(ledger) = self.nodes[node].ledger.take() else { return };
        let store = ledger.into_store();
        let survivors = self.random.below(store.unsynced() + 1);
        self.reopen(node, store.crash_after(survivors));
    }

    fn reopen(&mut self, node: usize, store: MemoryStore) {
        let ledger = Ledger::open(store).expect("what was synced can be read");
        self.checks.reopened(node, |key, (what, _)| {
            let slot = match what {
                Signable::Block { slot } => slot,
                Signable::Attestation { target, .. } => self.spec.first_slot(target),
            };
            let other = Item { key: *key, what, signing_root: Root([0xee; 32]) };
            let request = Request { duty: DutyId { slot, kind: what.kind() }, items: vec![other] };
            ledger.check(&request).iter().all(Result::is_err)
        });
        self.nodes[node].ledger = Some(ledger);
    }

    /// Returns the node's ledger, reopened if it closed itself, and set to the time of the node's clock. Returns `None` while the disk is
    /// unreadable.
    pub(super) fn open_ledger(&mut self, node: usize) -> Option<&mut Ledger<MemoryStore>> {
        let disk = self.nodes[node].disk;
        let is_closed = self.nodes[node].ledger.as_ref().is_some_and(Ledger::is_closed);
        let fault = match disk {
            Disk::Unreadable => return None,
            Disk::Good => None,
            Disk::Full => Some(Fault::Write),
            Disk::Unsynced => Some(Fault::Sync),
        };
        if is_closed || fault.is_some() {
            let closed = self.nodes[node].ledger.take()?;
            let inherited = closed.inherited().clone();
            let mut store = closed.into_store();
            if let Some(fault) = fault {
                store.fail_next(fault);
            }
            self.reopen(node, store);
            let reopened = self.nodes[node].ledger.take();
            self.nodes[node].ledger = reopened.map(|ledger| ledger.continuing(inherited));
        }
        let slot = self.spec.slot_at_ns(self.nodes[node].clock.local(self.now).0);
        let slashed = self.nodes[node].beacon.reports_slashing.then(|| key(0));
        let ledger = self.nodes[node].ledger.as_mut()?;
        ledger.set_slashed(slashed.into_iter().collect());
        ledger.set_present(Present { slot, slots_per_epoch: self.spec.slots_per_epoch });
        Some(ledger)
    }

    /// Ends the node's key shares with the current epoch. With new shares, it restarts on a new ledger, and need not ask its peers first.
    pub(crate) fn switch_shares(&mut self, node: usize, has_new_shares: bool) {
        let handover = Handover {
            last_epoch: self.spec.epoch_of(self.slot()),
            slots_per_epoch: self.spec.slots_per_epoch,
        };
        if !has_new_shares {
            return self.ledger(node).expire(handover).expect("the disk is good");
        }

        let was_running = self.nodes[node].engine.is_some();
        if was_running {
            self.crash(node);
        }
        let mut history = handover.history(keys(self.settings.validators));
        history.metadata.genesis_validators_root = self.spec.genesis.genesis_validators_root;
        let mut ledger = empty(&self.spec, self.settings.validators);
        ledger.import(&history, Strategy::Complete).expect("the disk is good");
        self.nodes[node].ledger = Some(ledger);

        if was_running {
            self.nodes[node].rollback_check.trusts_ledger = true;
            self.start(node);
            self.nodes[node].rollback_check.trusts_ledger = false;
        }
    }

    /// Returns the node's ledger, in which a test may record anything. The node resets the ledger's time before each use.
    pub fn ledger(&mut self, node: usize) -> &mut Ledger<MemoryStore> {
        let ledger = self.nodes[node].ledger.as_mut().expect("a node has a ledger");
        ledger.set_present(Present { slot: Slot(u64::MAX), slots_per_epoch: self.spec.slots_per_epoch });
        ledger
    }
}
