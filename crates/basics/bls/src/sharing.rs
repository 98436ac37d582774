//! Shamir's secret sharing: splits a key, recovers it, and checks the public keys of a sharing.

use crate::lagrange::{self, Lagrange};
use crate::native::Scalar;
use crate::native::points::G1;
use crate::{Error, GroupPublicKey, Polynomial, PublicKey, SecretKey, ShareIndex, SharePublicKey};

/// Splits a key into `shares` shares. Any `threshold` shares can sign for the key, and fewer shares reveal nothing about it.
///
/// Share `i` is the value at `i` of a polynomial of degree `threshold − 1`. The polynomial's value at 0 is the key, and its other
/// coefficients are drawn from `randomness`, which must be unpredictable.
///
/// # Errors
/// [`Error::Threshold`]: `threshold` is not from 1 to `shares`. [`Error::Randomness`]: `randomness` is broken.
pub fn split(
    secret: &SecretKey,
    threshold: u8,
    shares: u8,
    randomness: &mut dyn FnMut(&mut [u8]),
) -> Result<Vec<(ShareIndex, SecretKey)>, Error> {
    check_threshold(threshold, shares)?;
    let polynomial = Polynomial::through(secret, threshold, randomness)?;
    (1..=shares)
        .filter_map(ShareIndex::new)
        .map(|share| polynomial.share(share).map(|key| (share, key)))
        .collect()
}

/// Reconstructs a secret key from its shares. With fewer shares than the threshold, the result is a wrong key and not an error. So the
/// caller must compare the result's public key with the group key.
///
/// # Errors
/// There are no shares, a share is given twice, or the result is zero.
pub fn recover(shares: &[(ShareIndex, SecretKey)]) -> Result<SecretKey, Error> {
    let share_numbers = distinct_share_numbers(shares.iter().map(|(share, _)| *share))?;
    let weights = lagrange::wide_weights(0, &share_numbers);
    let secret = shares
        .iter()
        .zip(&weights)
        .fold(Scalar::from_u64(0), |total, ((_, key), weight)| total.add(&key.to_scalar().multiply(weight)));
    SecretKey::from_scalar(&secret)
}

/// Computes the group's public key from the first `threshold` entries of `shares`.
///
/// # Errors
/// There are no shares, a share is given twice, or `threshold` is not between 1 and the number of shares. [`Error::PublicKey`]: the result
/// is the identity, so the keys are not a valid sharing.
pub fn interpolate_public(shares: &[(ShareIndex, PublicKey)], threshold: u8) -> Result<PublicKey, Error> {
    let share_numbers = distinct_share_numbers(shares.iter().map(|(share, _)| *share))?;
    let count = u8::try_from(shares.len()).map_err(|_| Error::TooManyShares { count: shares.len() })?;
    check_threshold(threshold, count)?;
    let threshold = usize::from(threshold);
    let points: Vec<_> = shares[..threshold].iter().map(|(_, key)| key.0.into()).collect();
    let sum = Lagrange::new(0, &share_numbers[..threshold]).interpolate::<G1>(&points);
    PublicKey::from_projective(&sum)
}

/// Checks that any `threshold` of the shares can sign for the group key.
///
/// The shares are in order from share 1. They must lie on one polynomial of degree `threshold − 1`, whose value at 0 is the group key.
///
/// # Errors
/// [`Error::ForeignShare`] and [`Error::ForeignGroup`]: the sharing was made wrongly or altered. [`Error::Threshold`]: `threshold` is not
/// from 1 to the number of shares. [`Error::TooManyShares`]: there are more than 255 shares.
pub fn check_sharing(group: &GroupPublicKey, shares: &[SharePublicKey], threshold: u8) -> Result<(), Error> {
    let count = u8::try_from(shares.len()).map_err(|_| Error::TooManyShares { count: shares.len() })?;
    check_threshold(threshold, count)?;
    // The first `threshold` shares determine the polynomial. Every other share, and the group key, must lie on that polynomial.
    let share_numbers: Vec<u8> = (1..=threshold).collect();
    let (first_keys, rest) = shares.split_at(usize::from(threshold));
    let point_of = |key: &PublicKey| blst::blst_p1_affine::from(key.0);
    let first_points: Vec<_> = first_keys.iter().map(|key| point_of(&key.0)).collect();
    let other_shares = (1..=count).filter_map(ShareIndex::new).skip(share_numbers.len());
    for (share, key) in other_shares.zip(rest) {
        let lagrange = Lagrange::new(share.number(), &share_numbers);
        if !lagrange.passes_through::<G1>(&first_points, &point_of(&key.0)) {
            return Err(Error::ForeignShare(share));
        }
    }
    if Lagrange::new(0, &share_numbers).passes_through::<G1>(&first_points, &point_of(&group.0)) {
        Ok(())
    } else {
        Err(Error::ForeignGroup)
    }
}

fn check_threshold(threshold: u8, shares: u8) -> Result<(), Error> {
    if (1..=shares).contains(&threshold) { Ok(()) } else { Err(Error::Threshold { threshold, shares }) }
}

/// Returns the shares' numbers in the given order. Fails if there are no shares, or if a share occurs twice.
fn distinct_share_numbers(shares: impl Iterator<Item = ShareIndex>) -> Result<Vec<u8>, Error> {
    let mut share_numbers = Vec::new();
    for share in shares {
        if share_numbers.contains(&share.number()) {
            return Err(Error::DuplicateShare(share));
        }
        share_numbers.push(share.number());
    }
    if share_numbers.is_empty() { Err(Error::Empty) } else { Ok(share_numbers) }
}
