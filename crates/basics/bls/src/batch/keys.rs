//! Decodes many public keys at once.
//!
//! The subgroup check is the slowest part of decoding a point. For many points, it is enough to check the sums of 64 random subsets.
//! Suppose one point is outside the subgroup. Each subset includes that point with probability one half. A subset's sum cannot pass the
//! check both with and without that point. So all 64 checks miss the point with probability at most 2⁻⁶⁴.

use blst::{BLST_ERROR, MultiPoint, blst_p1_affine, min_pk};

use super::Coefficients;
use super::coefficients::COEFFICIENT_BYTES;
use crate::native::points::{Curve, G1};
use crate::{Defect, Error, PublicKey};

/// The number of keys at which the batched subgroup check becomes faster than checking each key.
const MIN_KEYS_FOR_BATCHED_CHECK: usize = 100;

/// Decodes many keys at once, which is faster than calling [`PublicKey::from_bytes`] for each key. The results are in the order of the
/// keys.
///
/// `seed` must be fresh cryptographic randomness for every call. If the seed is predictable, an attacker can make this function accept
/// points outside the subgroup.
pub fn decode_keys(keys: &[[u8; 48]], seed: [u8; 32]) -> Vec<Result<PublicKey, Error>> {
    let points: Vec<_> = keys.iter().map(|key| min_pk::PublicKey::uncompress(key)).collect();
    let on_curve: Vec<blst_p1_affine> = points.iter().flatten().map(|point| (*point).into()).collect();
    let identity = blst_p1_affine::default();
    let passed_batch_check = on_curve.len() >= MIN_KEYS_FOR_BATCHED_CHECK
        && !on_curve.contains(&identity)
        && are_in_subgroup(&on_curve, &mut Coefficients::new(seed));
    // If the batched check was skipped or has failed, check each point by itself.
    let validate = |point: Result<min_pk::PublicKey, BLST_ERROR>| {
        let point = point?;
        if !passed_batch_check {
            point.validate()?;
        }
        Ok(PublicKey(point))
    };
    points
        .into_iter()
        .map(|point| validate(point).map_err(|error: BLST_ERROR| Error::PublicKey(Defect::from(error))))
        .collect()
}

/// Whether all points are in the subgroup and none is the identity. The points must be on the curve.
///
/// A long list gets a faster, randomised check, which misses a bad point with probability at most 2⁻⁶⁴. `coefficients` supplies the
/// randomness, and must be unpredictable to an attacker.
pub(super) fn are_all_nonzero_in_subgroup(
    points: &[blst_p1_affine],
    coefficients: &mut Coefficients,
) -> bool {
    if points.len() < MIN_KEYS_FOR_BATCHED_CHECK {
        return points.iter().all(|point| min_pk::PublicKey::from(*point).validate().is_ok());
    }
    !points.contains(&blst_p1_affine::default()) && are_in_subgroup(points, coefficients)
}

/// Whether all points are in the subgroup. The function picks 64 random subsets of the points, and checks the sum of each subset. The
/// points must be on the curve.
fn are_in_subgroup(points: &[blst_p1_affine], coefficients: &mut Coefficients) -> bool {
    // Each point gets one random coefficient, which serves as its 64-bit mask.
    let coefficients = coefficients.take(points.len());
    // Bit i of a point's mask says whether the point is in subset i.
    let masks: Vec<u64> = coefficients
        .as_chunks::<COEFFICIENT_BYTES>()
        .0
        .iter()
        .map(|bytes| u64::from_le_bytes(*bytes))
        .collect();
    (0..u64::BITS).all(|bit| {
        let members = points.iter().zip(&masks).filter(|(_, mask)| (*mask >> bit) & 1 == 1);
        let subset: Vec<blst_p1_affine> = members.map(|(point, _)| *point).collect();
        subset.is_empty() || G1::is_in_subgroup(&subset.add())
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SecretKey;

    const SEED: [u8; 32] = [3; 32];

    fn keys(count: u8) -> Vec<[u8; 48]> {
        let secret = |number: u8| SecretKey::from_wide_be(&[number]).expect("not zero");
        (1..=count).map(|number| secret(number).public_key().to_bytes()).collect()
    }

    /// A point of the curve outside the subgroup: hardly any x belongs to one inside.
    fn outside() -> [u8; 48] {
        let encodings = (1..).map(|x| {
            let mut bytes = [0; 48];
            (bytes[0], bytes[47]) = (0x80, x);
            bytes
        });
        let on_curve = |bytes: &[u8; 48]| min_pk::PublicKey::uncompress(bytes).is_ok();
        encodings.into_iter().find(on_curve).expect("every other x belongs to a point")
    }

    #[test]
    fn many_keys_are_decoded_like_each_alone() {
        for count in [0, 1, 99, 100, 250] {
            let keys = keys(count);
            let alone: Vec<_> = keys.iter().map(PublicKey::from_bytes).collect();
            assert!(alone.iter().all(Result::is_ok));
            assert_eq!(decode_keys(&keys, SEED), alone);
        }
    }

    #[test]
    fn among_many_those_that_are_no_keys_are_found() {
        let (mut identity, mut nowhere) = ([0; 48], outside());
        identity[0] = 0xc0;
        while min_pk::PublicKey::uncompress(&nowhere).is_ok() {
            nowhere[47] += 1;
        }
        for (bytes, defect) in
            [(outside(), Defect::Subgroup), (identity, Defect::Identity), (nowhere, Defect::Curve)]
        {
            let mut keys = keys(200);
            keys[70] = bytes;
            let decoded = decode_keys(&keys, SEED);
            assert_eq!(decoded[70], Err(Error::PublicKey(defect)));
            assert_eq!(decoded.iter().filter(|key| key.is_err()).count(), 1);
        }
    }

    #[test]
    fn points_outside_the_subgroup_do_not_make_up_for_each_other() {
        let outside = min_pk::PublicKey::uncompress(&outside()).expect("on the curve").into();
        let opposite = G1::negate(&outside);
        let points = [outside, opposite].repeat(60);
        assert!(!are_in_subgroup(&points, &mut Coefficients::new(SEED)));
    }
    #[test]
    fn one_point_that_is_no_key_is_found_among_few_and_many() {
        let point = |bytes: &[u8; 48]| min_pk::PublicKey::uncompress(bytes).expect("on the curve").into();
        for count in [3, 150] {
            let keys: Vec<blst_p1_affine> = keys(count).iter().map(point).collect();
            assert!(are_all_nonzero_in_subgroup(&keys, &mut Coefficients::new(SEED)));
            for wrong in [point(&outside()), blst_p1_affine::default()] {
                let mut keys = keys.clone();
                keys[1] = wrong;
                assert!(!are_all_nonzero_in_subgroup(&keys, &mut Coefficients::new(SEED)));
            }
        }
    }

    /// With one sum in two the pair would be overlooked every other time, with sixty-four never.
    #[test]
    fn two_points_outside_the_subgroup_are_found_with_every_seed() {
        let outside: blst_p1_affine = min_pk::PublicKey::uncompress(&outside()).expect("on the curve").into();
        let points = [outside, G1::negate(&outside)];
        for seed in 0..200 {
            assert!(!are_in_subgroup(&points, &mut Coefficients::new([seed; 32])), "seed {seed}");
        }
    }
}
