//! Finds validators for which nothing signs with this node's key shares.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use eth::Epoch;
use parking_lot::{Mutex, MutexGuard};

/// The next epoch, the current one, and the two before it.
const EPOCHS: usize = 4;

/// By epoch: the validators whose attestation lacks only the signature of this node's share. Where the cluster decided nothing,
/// or the ledger refused, the signer is not at fault.
#[derive(Debug, Default)]
pub struct SigningCoverage {
    epochs: Mutex<BTreeMap<Epoch, Attesting>>,
}

#[derive(Debug, Default)]
struct Attesting {
    permitted: BTreeSet<GroupKey>,
    signed: BTreeSet<GroupKey>,
}

impl SigningCoverage {
    /// Records attestations that are decided and permitted.
    pub fn permitted(&self, epoch: Epoch, validators: impl IntoIterator<Item = GroupKey>) {
        let mut epochs = self.epochs();
        epochs.entry(epoch).or_default().permitted.extend(validators);
        while epochs.len() > EPOCHS {
            epochs.pop_first();
        }
    }

    /// Records attestations that have a valid signature of this node's share.
    pub fn signed(&self, epoch: Epoch, validators: impl IntoIterator<Item = GroupKey>) {
        if let Some(attesting) = self.epochs().get_mut(&epoch) {
            attesting.signed.extend(validators);
        }
    }

    /// The validators that could attest in each of the last two epochs, and for which nothing was signed in either.
    pub(crate) fn unsigned(&self, epoch: Epoch) -> Vec<GroupKey> {
        let epochs = self.epochs();
        let before = |count| epoch.0.checked_sub(count).and_then(|epoch| epochs.get(&Epoch(epoch)));
        let (Some(last), Some(earlier)) = (before(1), before(2)) else { return Vec::new() };
        let is_unsigned = |key: &&GroupKey| !last.signed.contains(key) && !earlier.signed.contains(key);
        last.permitted.intersection(&earlier.permitted).filter(is_unsigned).copied().collect()
    }

    fn epochs(&self) -> MutexGuard<'_, BTreeMap<Epoch, Attesting>> {
        self.epochs.lock()
    }
}

#[cfg(test)]
mod tests {
    use eth::PublicKeyBytes;

    use super::*;

    const ALL: &[u8] = &[1, 2, 3];

    /// Who is unsigned after two epochs in which these were permitted, and these signed.
    fn after(permitted: [&[u8]; 2], signed: [&[u8]; 2]) -> Vec<u8> {
        let signing = SigningCoverage::default();
        let key = |validator: &u8| GroupKey(PublicKeyBytes([*validator; 48]));
        for ((epoch, permitted), signed) in (5..).map(Epoch).zip(permitted).zip(signed) {
            signing.permitted(epoch, permitted.iter().map(key));
            signing.signed(epoch, signed.iter().map(key));
        }
        signing.unsigned(Epoch(7)).iter().map(|key| key.0.0[0]).collect()
    }

    #[test]
    fn a_signer_that_never_signs_for_a_validator_is_noticed() {
        assert_eq!(after([ALL, ALL], [&[1, 2], &[1, 2]]), [3]);
        assert_eq!(after([ALL, ALL], [&[], &[]]), ALL, "it is away, or all its signatures are wrong");
        assert!(after([ALL, ALL], [&[1, 2], &[1, 3]]).is_empty(), "each validator signed once");
        assert!(after([ALL, ALL], [ALL, ALL]).is_empty());
    }

    #[test]
    fn a_signer_that_had_nothing_to_sign_lacks_no_key() {
        assert!(after([&[], &[]], [&[], &[]]).is_empty());
        assert!(after([ALL, &[]], [&[1], &[]]).is_empty());
    }
}
