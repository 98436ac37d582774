//! Defines the handover, at which a cluster's old key shares expire and new shares of the same keys take over (docs/decisions/0013).

use cluster::GroupKey;
use eth::{Epoch, Root, Slot};
use serde::{Deserialize, Serialize};

use crate::{Interchange, Rejection, Signable, SignedAttestation, SignedBlock, ValidatorHistory, Watermark};

/// The last epoch in which the slashing DB lets a node's current key shares sign. After that epoch, new key shares sign for the same
/// validators.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Handover {
    /// The last epoch in which the key shares being replaced may sign. They sign no attestation with a later target, and no block in a
    /// later epoch.
    pub last_epoch: Epoch,
    /// The number of slots per epoch. Never zero.
    pub slots_per_epoch: u64,
}

/// An update to the key shares' expiry epoch in the ledger: either sets or clears it. The ledger refuses to sign after that epoch, when new
/// shares take over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HandoverChange {
    /// Sets the expiry: the slashing DB will refuse every attestation and block after the epoch `Handover::last_epoch`, because new key
    /// shares take over then.
    Promised(Handover),
    /// Removes the slashing DB's limit on the last epoch in which the key shares may sign, so that they can keep signing.
    Withdrawn,
}

impl Handover {
    /// Returns the last slot in which the key shares being replaced may sign a block.
    pub fn last_slot(self) -> Slot {
        Slot(self.last_epoch.0.saturating_add(1).saturating_mul(self.slots_per_epoch).saturating_sub(1))
    }

    /// Returns the EIP-3076 history with which the slashing DB of the new key shares starts. It keeps them from signing anything that
    /// conflicts with what the old shares signed up to `last_epoch`.
    ///
    /// The history forbids:
    ///
    /// - Blocks and attestation targets in or before `last_epoch`.
    /// - Attestation sources before `last_epoch - 1`. The old shares may have attested with source `last_epoch - 1` and target
    ///   `last_epoch`. A later attestation with a lower source would surround that one.
    ///
    /// Its genesis validators root is zero, which stands for any network.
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

    /// Refuses an attestation or block for an epoch after `self.last_epoch`. This node's key shares expire after that epoch, and new shares
    /// of the same validator keys take over.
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
