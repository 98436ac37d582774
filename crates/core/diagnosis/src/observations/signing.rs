//! Detects validators whose attestations this node should have signed, but did not. The fault then lies with the node's signer or validator
//! client, which may be down or lack the key share.

use std::collections::BTreeMap;

use cluster::GroupKey;
use eth::Epoch;

/// The number of epochs tracked per validator: the next epoch, the current one, and the two before it.
const EPOCHS: usize = 4;

/// Tracks whether this node's key shares signed each validator's recent attestations.
///
/// A signature is expected only if the cluster agreed on the attestation and the slashing protection database allowed signing it. Otherwise
/// a missing signature is not the signer's fault.
#[derive(Debug, Default)]
pub struct SigningCoverage {
    validators: BTreeMap<GroupKey, Attestations>,
}

/// A ring buffer of one validator's attestations, indexed by `epoch % EPOCHS`. The flag is true once the attestation is signed.
#[derive(Debug, Default)]
struct Attestations([Option<(Epoch, bool)>; EPOCHS]);

impl Attestations {
    fn place(epoch: Epoch) -> usize {
        (epoch.0 % EPOCHS as u64) as usize
    }

    fn is_unsigned(&self, epoch: Epoch) -> bool {
        self.0[Attestations::place(epoch)] == Some((epoch, false))
    }
}

impl SigningCoverage {
    /// Records that this node is expected to sign these validators' attestations for `epoch`. The cluster has reached consensus on them,
    /// and slashing protection allows signing them.
    pub fn permitted(&mut self, epoch: Epoch, validators: impl IntoIterator<Item = GroupKey>) {
        self.note(epoch, validators, false);
    }

    /// Records attestations that have a valid signature from this node's key share.
    pub fn signed(&mut self, epoch: Epoch, validators: impl IntoIterator<Item = GroupKey>) {
        self.note(epoch, validators, true);
    }

    fn note(&mut self, epoch: Epoch, validators: impl IntoIterator<Item = GroupKey>, is_signed: bool) {
        for validator in validators {
            let place = &mut self.validators.entry(validator).or_default().0[Attestations::place(epoch)];
            *place = (*place).max(Some((epoch, is_signed)));
        }
    }

    /// Returns the validators for which this node's key share signed no attestation in the two epochs before `epoch`. A validator is listed
    /// only if slashing protection allowed its attestation in both epochs, so the fault lies with this node's signer or validator client.
    pub(crate) fn unsigned(&self, epoch: Epoch) -> Vec<GroupKey> {
        let Some(earlier) = epoch.0.checked_sub(2) else { return Vec::new() };
        let lacks = |known: &Attestations| (earlier..epoch.0).all(|epoch| known.is_unsigned(Epoch(epoch)));
        self.validators.iter().filter(|(_, known)| lacks(known)).map(|(key, _)| *key).collect()
    }
}

#[cfg(test)]
mod tests {
    use eth::PublicKeyBytes;

    use super::*;

    const ALL: &[u8] = &[1, 2, 3];

    /// Who is unsigned after two epochs in which these were permitted, and these signed.
    fn after(permitted: [&[u8]; 2], signed: [&[u8]; 2]) -> Vec<u8> {
        let mut signing = SigningCoverage::default();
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
    fn only_the_last_two_epochs_count_however_many_came_before() {
        let (mut signing, key) = (SigningCoverage::default(), GroupKey(PublicKeyBytes([1; 48])));
        for epoch in 0..20 {
            signing.permitted(Epoch(epoch), [key]);
            signing.signed(Epoch(epoch), (epoch % 5 == 0).then_some(key));
            signing.permitted(Epoch(epoch.saturating_sub(4)), [key]);
            assert_eq!(signing.unsigned(Epoch(epoch + 1)).len(), usize::from(epoch % 5 > 1), "{epoch}");
        }
    }

    #[test]
    fn a_signer_that_had_nothing_to_sign_lacks_no_key() {
        assert!(after([&[], &[]], [&[], &[]]).is_empty());
        assert!(after([ALL, &[]], [&[1], &[]]).is_empty());
    }
}
