//! Combines partial signatures without a pairing, when every share has signed.

use blst::{blst_p2_affine, min_pk};

use crate::lagrange::Lagrange;
use crate::native::points::{Curve, G2};
use crate::{PartialSignature, ShareIndex};

/// The most shares that [`interpolate_unanimous`] accepts. It is the smallest prime factor of G2's cofactor. With more shares, two of
/// their indices are equal modulo that prime, and errors outside the subgroup could cancel out.
pub const MOST_UNANIMOUS: usize = 13;

/// Returns the compressed group signature if all partial signatures lie on one polynomial. `partials[i]` is that of share `i + 1`.
///
/// **The result is not verified.** It is right if at least `threshold` of the partial signatures are valid, since those determine the
/// polynomial. `decoded` is one of them that the caller has decoded already.
///
/// Returns `None` if they disagree, or unless there are more than `threshold` and at most [`MOST_UNANIMOUS`].
pub fn interpolate_unanimous(
    threshold: u8,
    partials: &[&[u8; 96]],
    decoded: Option<PartialSignature>,
) -> Option<[u8; 96]> {
    if threshold == 0 || !(usize::from(threshold) + 1..=MOST_UNANIMOUS).contains(&partials.len()) {
        return None;
    }
    let shares = partials.len() as u8;
    let bytes_of = |share: u8| partials[usize::from(share) - 1];

    // Consecutive shares have integer weights. A division would be slow, and wrong outside the subgroup.
    let last = decoded.map_or(threshold, |known| known.share().number().clamp(threshold, shares));
    let quorum: Vec<u8> = (last - threshold + 1..=last).collect();
    let mut points = Vec::with_capacity(quorum.len());
    for number in &quorum {
        let share = ShareIndex::new(*number)?;
        let known = decoded.filter(|known| known.share() == share);
        let partial = known.or_else(|| PartialSignature::from_bytes(share, bytes_of(*number)).ok())?;
        points.push(blst_p2_affine::from(*partial.point()));
    }

    let targets: Vec<u8> = (0..=shares).filter(|x| !quorum.contains(x)).collect();
    let values: Vec<_> =
        targets.iter().map(|x| Lagrange::new(*x, &quorum).interpolate::<G2>(&points)).collect();
    let mut encoded =
        G2::to_affine(&values).into_iter().map(|point| min_pk::Signature::from(point).to_bytes());

    let group = encoded.next()?;
    encoded.zip(&targets[1..]).all(|(expected, share)| expected == *bytes_of(*share)).then_some(group)
}
