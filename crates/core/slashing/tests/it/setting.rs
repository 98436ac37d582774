//! Helpers for tests.

use cluster::GroupKey;
use eth::{Epoch, PublicKeyBytes, Root, Slot};
use slashing::{
    AttestationEpochs, DutyId, Item, Kind, Ledger, MemoryStore, Permit, Rejection, Request, Signable, Store,
    Watermark,
};

pub(crate) const NETWORK: Root = Root([7; 32]);

pub(crate) fn key(number: u8) -> GroupKey {
    GroupKey(PublicKeyBytes([number; 48]))
}

pub(crate) fn root(number: u8) -> Root {
    Root([number; 32])
}

pub(crate) fn ledger_of(keys: impl IntoIterator<Item = GroupKey>) -> Ledger<MemoryStore> {
    let mut ledger = Ledger::open(MemoryStore::new(NETWORK)).expect("a fresh memory store loads");
    ledger.register(keys).expect("a memory store commits");
    ledger
}

pub(crate) fn vote(key: GroupKey, source: u64, target: u64, signing_root: Root) -> Item {
    Item { key, what: Signable::Attestation { source: Epoch(source), target: Epoch(target) }, signing_root }
}

pub(crate) fn block(key: GroupKey, slot: u64, signing_root: Root) -> Item {
    Item { key, what: Signable::Block { slot: Slot(slot) }, signing_root }
}

/// The watermark of votes up to these epochs.
pub(crate) fn votes(source: u64, target: u64) -> Watermark {
    Watermark { vote: Some(AttestationEpochs { source: Epoch(source), target: Epoch(target) }), block: None }
}

/// A request with the slot and kind of its items.
pub(crate) fn request(items: Vec<Item>) -> Request {
    let duty = match items.first().map(|item| item.what) {
        Some(Signable::Block { slot }) => DutyId { slot, kind: Kind::Block },
        Some(Signable::Attestation { target, .. }) => {
            DutyId { slot: Slot(target.0.wrapping_mul(32)), kind: Kind::Attestation }
        }
        None => DutyId { slot: Slot(0), kind: Kind::Attestation },
    };
    Request { duty, items }
}

pub(crate) fn permit<S: Store>(ledger: &mut Ledger<S>, items: Vec<Item>) -> Permit {
    ledger.permit(request(items)).expect("the store works")
}

/// Requests a permit for one item and returns the result. The item is recorded if it is granted.
pub(crate) fn sign<S: Store>(ledger: &mut Ledger<S>, item: Item) -> Result<(), Rejection> {
    let permit = permit(ledger, vec![item]);
    match permit.refused() {
        [] => {
            assert_eq!(permit.granted(), [item]);
            Ok(())
        }
        [(key, rejection)] => {
            assert_eq!((*key, permit.granted()), (item.key, [].as_slice()));
            Err(rejection.clone())
        }
        more => panic!("one item, several verdicts: {more:?}"),
    }
}

/// Returns the rejection code for the item, or `granted`.
pub(crate) fn verdict<S: Store>(ledger: &mut Ledger<S>, item: Item) -> &'static str {
    sign(ledger, item).map_or_else(|rejection| rejection.code(), |()| "granted")
}
