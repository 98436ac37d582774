//! The mock remote signer's own slashing protection, independent of the nodes' slashing protection databases.

use cluster::GroupKey;
use eth::{PublicKeyBytes, Root, Slot};
use slashing::{DutyId, Item, Ledger, MemoryStore, Request, Signable};

#[derive(Debug)]
pub(super) struct Protection(Ledger<MemoryStore>);

impl Protection {
    pub(super) fn new(network: Root, keys: impl IntoIterator<Item = PublicKeyBytes>) -> Protection {
        let mut ledger = Ledger::open(MemoryStore::new(network)).expect("an empty memory can be read");
        // To the signer each key is a validator.
        ledger.register(keys.into_iter().map(GroupKey)).expect("memory can be written");
        Protection(ledger)
    }

    /// Records a block or attestation that is about to be signed, or returns why signing it is unsafe.
    pub(super) fn permit(
        &mut self,
        key: PublicKeyBytes,
        what: Signable,
        signing_root: Root,
    ) -> Result<(), String> {
        let slot = match what {
            Signable::Block { slot } => slot,
            Signable::Attestation { .. } => Slot(0),
        };
        let duty = DutyId { slot, kind: what.kind() };
        let items = vec![Item { key: GroupKey(key), what, signing_root }];
        let permit = self.0.permit(Request { duty, items }).map_err(|rejection| rejection.to_string())?;
        permit.refused().first().map_or(Ok(()), |(_, rejection)| Err(rejection.to_string()))
    }
}
