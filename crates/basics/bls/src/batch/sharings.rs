//! Decodes the public keys of many validators at once, and checks that each validator's share keys match its group key.
//!
//! Any `threshold` share keys determine all other keys of a validator. So only the first `threshold` share keys are decoded and get a
//! subgroup check. The other keys are interpolated, which is cheaper, and their encodings are compared with the given bytes. The comparison
//! is sound because a point has only one encoding.

use blst::{blst_p1_affine, min_pk};

use super::Coefficients;
use super::keys::are_all_nonzero_in_subgroup;
use crate::lagrange::Lagrange;
use crate::native::points::{Curve, G1};
use crate::{GroupPublicKey, PublicKey, SharePublicKey};

/// One validator's public key and the public keys of its key shares, as compressed BLS points.
#[derive(Clone, Debug)]
pub struct CompressedSharing<'a> {
    /// The validator's public key (the group key).
    pub group: &'a [u8; 48],
    /// The public keys of the validator's shares, in order from share 1.
    pub shares: Vec<&'a [u8; 48]>,
}

/// Decodes the keys of all validators. Returns `None` if [`PublicKey::from_bytes`] or [`check_sharing`](crate::check_sharing) would reject
/// any key. The caller can then use those functions to find the invalid key.
///
/// `seed` must be cryptographic randomness that is drawn after the keys are known. An attacker who can predict the seed can get points
/// outside the subgroup accepted.
pub fn decode_sharings(
    threshold: u8,
    sharings: &[CompressedSharing<'_>],
    seed: [u8; 32],
) -> Option<Vec<(GroupPublicKey, Vec<SharePublicKey>)>> {
    let Some(first) = sharings.first() else { return Some(Vec::new()) };
    let count = u8::try_from(first.shares.len()).ok()?;
    if !(1..=count).contains(&threshold) {
        return None;
    }
    if sharings.iter().any(|sharing| sharing.shares.len() != usize::from(count)) {
        return None;
    }

    // Decode only the first `threshold` share keys of each validator. They determine all its other keys.
    let x_coordinates: Vec<u8> = (1..=threshold).collect();
    let threshold = usize::from(threshold);
    let mut decoded = Vec::new();
    for sharing in sharings {
        for key in &sharing.shares[..threshold] {
            decoded.push(blst_p1_affine::from(min_pk::PublicKey::uncompress(*key).ok()?));
        }
    }
    if !are_all_nonzero_in_subgroup(&decoded, &mut Coefficients::new(seed)) {
        return None;
    }

    // Interpolate each validator's remaining share keys, and then its group key at x = 0.
    let targets = (1..=count).skip(threshold).chain([0]);
    let interpolations: Vec<Lagrange> = targets.map(|target| Lagrange::new(target, &x_coordinates)).collect();
    let mut computed = Vec::new();
    for points in decoded.chunks_exact(threshold) {
        computed.extend(interpolations.iter().map(|lagrange| lagrange.interpolate::<G1>(points)));
    }
    let computed = G1::to_affine(&computed);

    // Compare each interpolated key with the bytes that were given for it.
    let per_validator = decoded.chunks_exact(threshold).zip(computed.chunks_exact(interpolations.len()));
    sharings
        .iter()
        .zip(per_validator)
        .map(|(sharing, (decoded, computed))| confirm_keys(sharing, decoded, computed))
        .collect()
}

/// Checks a validator's interpolated public keys against the compressed keys in `sharing`. Returns the group key and all share keys if they
/// match.
///
/// `decoded` holds the keys of the first few shares, which were decompressed directly. `computed` holds the keys that were interpolated
/// from those: the remaining share keys, then the group key.
fn confirm_keys(
    sharing: &CompressedSharing<'_>,
    decoded: &[blst_p1_affine],
    computed: &[blst_p1_affine],
) -> Option<(GroupPublicKey, Vec<SharePublicKey>)> {
    let mut keys: Vec<PublicKey> = decoded.iter().map(|point| PublicKey((*point).into())).collect();
    let encodings = sharing.shares[decoded.len()..].iter().copied().chain([sharing.group]);
    for (point, encoding) in computed.iter().zip(encodings) {
        let key = PublicKey((*point).into());
        let is_identity = *point == blst_p1_affine::default();
        if is_identity || key.to_bytes() != *encoding {
            return None;
        }
        keys.push(key);
    }
    let group = GroupPublicKey(keys.pop()?);
    Some((group, keys.iter().copied().map(SharePublicKey).collect()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{SecretKey, ShareIndex, check_sharing, split};

    const SEED: [u8; 32] = [5; 32];

    type Keys = (GroupPublicKey, Vec<SharePublicKey>);

    fn keys(validators: u8, threshold: u8, shares: u8) -> Vec<Keys> {
        let mut counter = 0u8;
        let mut randomness = move |bytes: &mut [u8]| {
            counter = counter.wrapping_add(1);
            bytes.fill(counter);
        };
        let secrets = (1..=validators).map(|number| SecretKey::from_wide_be(&[number]).expect("not zero"));
        let keys = secrets.map(|secret| {
            let shares = split(&secret, threshold, shares, &mut randomness).expect("a good threshold");
            let key = |(_, share): &(ShareIndex, SecretKey)| SharePublicKey(share.public_key());
            (GroupPublicKey(secret.public_key()), shares.iter().map(key).collect())
        });
        keys.collect()
    }

    type Written = ([u8; 48], Vec<[u8; 48]>);

    fn written(keys: &[Keys]) -> Vec<Written> {
        let write = |(group, shares): &Keys| {
            (group.to_bytes(), shares.iter().map(SharePublicKey::to_bytes).collect())
        };
        keys.iter().map(write).collect()
    }

    fn decode(threshold: u8, written: &[Written]) -> Option<Vec<Keys>> {
        let sharings = written
            .iter()
            .map(|(group, shares)| CompressedSharing { group, shares: shares.iter().collect() });
        decode_sharings(threshold, &sharings.collect::<Vec<_>>(), SEED)
    }

    #[test]
    fn the_keys_are_those_of_each_alone() {
        // With 60 places the weights leave the small integers.
        for (validators, threshold, shares) in
            [(0, 3, 4), (1, 3, 4), (60, 3, 4), (20, 9, 13), (3, 1, 1), (3, 4, 4), (2, 60, 64)]
        {
            let keys = keys(validators, threshold, shares);
            assert_eq!(decode(threshold, &written(&keys)), Some(keys), "{threshold} of {shares}");
        }
    }

    #[test]
    fn no_wrong_key_is_taken() {
        let keys = keys(40, 3, 4);
        let right = written(&keys);
        let (other, mut identity, mut negated) = (right[7].0, [0; 48], right[3].1[3]);
        identity[0] = 0xc0;
        negated[0] ^= 0x20;
        for wrong in [other, identity, negated, [0; 48], [0xff; 48]] {
            let mut group = right.clone();
            group[3].0 = wrong;
            assert_eq!(decode(3, &group), None);
            for share in 0..4 {
                let mut shares = right.clone();
                shares[3].1[share] = wrong;
                assert_eq!(decode(3, &shares), None, "share {share}");
            }
        }
        for threshold in [0, 2, 5] {
            assert_eq!(decode(threshold, &right), None, "threshold {threshold}");
        }
        let mut shorter = right;
        shorter[39].1.pop();
        assert_eq!(decode(3, &shorter), None);
    }

    #[test]
    fn it_agrees_with_the_check_of_one_sharing() {
        let mut keys = keys(2, 3, 4);
        let foreign = keys[1].1[2];
        keys[0].1[2] = foreign;
        assert!(check_sharing(&keys[0].0, &keys[0].1, 3).is_err());
        assert_eq!(decode(3, &written(&keys)), None);
        assert_eq!(decode(3, &written(&keys[1..])), Some(keys[1..].to_vec()));
    }
}
