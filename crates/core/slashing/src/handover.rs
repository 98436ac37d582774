//! Defines the handover, at which a cluster's old key shares expire and new shares of the same keys take over (docs/decisions/0013).

use cluster::GroupKey;
use eth::{Epoch, Root, Slot};
use serde::{Deserialize, Serialize};

use crate::{Interchange, Rejection, Signable, SignedAttestation, SignedBlock, ValidatorHistory, Watermark};

/// The point at which a ledger's key shares expire. From then on, new key shares sign for the same validators.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Handover {
    /// The last epoch of the old shares. They sign no attestation with a later target, and no block in a later epoch.
    pub last_epoch: Epoch,
    /// The number of slots per epoch. Never zero.
    pub slots_per_epoch: u64,
}

/// An update to the key shares' expiry epoch in the ledger: either sets or clears it. The ledger refuses to sign after that epoch, when new
/// shares take over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HandoverChange {
    /// The ledger will refuse every attestation and block after `last_epoch`, because new key shares take over then.
    Promised(Handover),
    /// The ledger's expiry epoch for the key shares is removed, so the shares can keep signing.
    Withdrawn,
}

impl Handover {
    /// Returns the last slot in which old shares may sign a block.
    pub fn last_slot(self) -> Slot {
        Slot(self.last_epoch.0.saturating_add(1).saturating_mul(self.slots_per_epoch).saturating_sub(1))
    }

    /// Returns the initial signing history for the new key shares. It keeps them from signing anything that conflicts with the old shares'
    /// signatures.
    ///
    /// The history forbids targets up to `last_epoch`, and blocks up to the last slot of `last_epoch`. It also forbids sources before
    /// `last_epoch - 1`. That is the highest source that the old shares can have signed, so a lower one could surround an old attestation.
    ///
    /// The history's genesis validators root is zero, which stands for any network.
    pub fn history(self, validators: impl IntoIterator<Item = GroupKey>) -> Interchange {
        let vote = SignedAttestation {
            source_epoch: Epoch(self.last_epoch.0.saturating_sub(1)),
            target_epoch: self.last_epoch,
            signing_root: None,
        };
        let block = SignedBlock { slot: self.last_slot(), signing_root: None };
        let signed = |key: GroupKey| ValidatorHistory {
            pubkey: key.0,
            signed_blocks: vec![block.clone()],
            signed_attestations: vec![vote.clone()],
        };
        Interchange::new(Root::ZERO, validators.into_iter().map(signed).collect())
    }

    /// Refuses a message whose epoch is after the last epoch of the old key shares.
    pub(crate) fn check(self, what: Signable) -> Result<(), Rejection> {
        // The new shares sign in all epochs after the handover, and have their own ledgers. If the old shares also signed in such an epoch,
        // no ledger would notice a slashable conflict between the two signatures.
        let epoch = Watermark::of(what).epoch(self.slots_per_epoch);
        if epoch > self.last_epoch {
            return Err(Rejection::SharesExpired { last_epoch: self.last_epoch });
        }
        Ok(())
    }
}
