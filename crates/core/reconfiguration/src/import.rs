//! The suggestion to bring validators with existing keys into a running cluster (docs/decisions/0022).

use std::collections::BTreeSet;

use cluster::{GroupKey, Lock, ValidatorAddresses};
use eth::{Address, Epoch};
use qbft::PeerIndex;
use serde::{Deserialize, Serialize};
use slashing::Interchange;

use crate::limits::{CLOCK_TOLERANCE_S, NEW_VALIDATORS};
use crate::rejection::Rejection;

/// Validators whose existing keys one operator splits for the cluster. The suggestion holds nothing secret: the ceremony deals the shares.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Import {
    /// The position in the lock of the operator that has the full keys.
    pub dealer: u8,
    /// The timestamp of the validators' builder registrations, in Unix seconds.
    pub timestamp: u64,
    /// The validators, in the order in which the new lock appends them.
    pub validators: Vec<ImportedValidator>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ImportedValidator {
    pub public_key: GroupKey,
    pub fee_recipient: Address,
    /// The withdrawal address for the lock. Each approving operator compares it with the chain.
    pub withdrawal: Address,
}

impl Import {
    pub fn keys(&self) -> impl Iterator<Item = GroupKey> {
        self.validators.iter().map(|validator| validator.public_key)
    }

    pub(crate) fn change(&self) -> dkg::Change {
        let with_addresses = |validator: &ImportedValidator| {
            let ImportedValidator { public_key, fee_recipient, withdrawal } = *validator;
            (
                public_key,
                ValidatorAddresses { fee_recipient: fee_recipient.into(), withdrawal: withdrawal.into() },
            )
        };
        dkg::Change::ImportValidators(dkg::Import {
            dealer: PeerIndex(self.dealer),
            validators: self.validators.iter().map(with_addresses).collect(),
            registered_at: self.timestamp,
        })
    }

    /// Checks the validators and their addresses. `created` is the time of the suggestion, in Unix seconds.
    pub(crate) fn check(&self, lock: &Lock, created: u64) -> Result<(), Rejection> {
        let refuse = |why: String| Err(Rejection::Impossible(why));
        if !(1..=NEW_VALIDATORS).contains(&self.validators.len()) {
            return refuse(format!("a suggestion can add 1 to {NEW_VALIDATORS} validators"));
        }
        if self.timestamp > created.saturating_add(CLOCK_TOLERANCE_S) {
            return refuse(
                "its builder registrations are dated in the future: check this machine's clock".to_owned(),
            );
        }

        let present: BTreeSet<GroupKey> =
            lock.validators.iter().map(|validator| validator.group_key).collect();
        let mut listed = BTreeSet::new();
        for ImportedValidator { public_key, fee_recipient, withdrawal } in &self.validators {
            if present.contains(public_key) {
                return refuse(format!("validator {public_key} is already in the cluster"));
            }
            if !listed.insert(public_key) {
                return refuse(format!("it lists validator {public_key} twice"));
            }
            if fee_recipient.is_zero() || withdrawal.is_zero() {
                return refuse("no one controls the zero address, so the funds would be lost".to_owned());
            }
        }
        Ok(())
    }
}

/// Returns a validator whose history the cluster's ledgers may not cover, with the last epoch in that history.
///
/// The ledgers refuse everything up to an epoch that the ceremony sets, [`dkg::NOTICE_EPOCHS`] after its own. So they cover a history that
/// ends in the next epoch or earlier, even if the operators' clocks differ.
pub fn history_ahead(history: &Interchange, now: Epoch, slots_per_epoch: u64) -> Option<(GroupKey, Epoch)> {
    history.data.iter().find_map(|validator| {
        let votes = validator.signed_attestations.iter().map(|vote| vote.source_epoch.max(vote.target_epoch));
        let blocks = validator.signed_blocks.iter().map(|block| Epoch(block.slot.0 / slots_per_epoch));

        let last = votes.chain(blocks).max()?;
        (last.0 > now.0.saturating_add(1)).then_some((GroupKey(validator.pubkey), last))
    })
}

#[cfg(test)]
mod tests {
    use eth::PublicKeyBytes;
    use slashing::Handover;

    use super::*;

    #[test]
    fn an_attestation_or_a_block_after_the_next_epoch_is_not_covered() {
        let key = GroupKey(PublicKeyBytes([1; 48]));
        let whole = Handover { last_epoch: Epoch(9), slots_per_epoch: 32 }.history([key]);
        let (mut votes, mut blocks) = (whole.clone(), whole);
        votes.data[0].signed_blocks.clear();
        blocks.data[0].signed_attestations.clear();

        for history in [votes, blocks] {
            assert_eq!(history_ahead(&history, Epoch(8), 32), None);
            assert_eq!(history_ahead(&history, Epoch(7), 32), Some((key, Epoch(9))));
        }
    }
}
