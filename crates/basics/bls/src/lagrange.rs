//! Lagrange interpolation: computes a polynomial's value at one x-coordinate from its values at other x-coordinates, called *places*.
//!
//! The value at x is Σ λᵢ·yᵢ with λᵢ = Π_{j≠i} (x − xⱼ)/(xᵢ − xⱼ). Shares are numbered 1, 2, 3 …, so the weights λᵢ are fractions of small
//! integers. Over a common denominator, each weight costs a few point additions instead of a 255-bit multiplication. Only one full
//! multiplication remains, by 1/denominator, and it is skipped if the denominator is 1.

use std::iter::successors;

use crate::ShareIndex;
use crate::native::Scalar;
use crate::native::points::{Curve, SCALAR_BITS};

/// The measured cost, in point additions, of dividing a point by the common denominator of the Lagrange weights.
const DIVISION_COST: u32 = 200;

/// The maximum number of share subsets to try when searching for the one that is fastest to interpolate. After that, the best subset so far
/// is used.
const MAX_SUBSETS: usize = 256;

/// Precomputed Lagrange weights for a fixed set of shares. They interpolate the value at one x-coordinate.
pub(crate) enum Lagrange {
    /// The weights as small integers over a common denominator: λᵢ = weightᵢ / denominator.
    Small { weights: Vec<i64>, denominator: i64 },
    /// The Lagrange weights as scalars modulo the group order. Used when the weights are too large for the `i64` fractions of the `Small`
    /// variant.
    Wide { weights: Vec<Scalar> },
}

impl Lagrange {
    /// Computes the weights that interpolate from the distinct x-coordinates `places` to the x-coordinate `target`.
    pub(crate) fn new(target: u8, places: &[u8]) -> Lagrange {
        match small_weights(target, places) {
            Some((weights, denominator)) => Lagrange::Small { weights, denominator },
            None => Lagrange::Wide { weights: wide_weights(target, places) },
        }
    }

    /// Computes `count` weights: 1, `x`, `x`², and so on. Applying them to a polynomial's coefficients gives its value at `x`. These are
    /// not Lagrange weights, but they are applied in the same way.
    pub(crate) fn powers_of(x: u8, count: usize) -> Lagrange {
        let next_power = |weight: &i64| {
            weight.checked_mul(x.into()).filter(|next| next.unsigned_abs() < Digits::MAGNITUDE_LIMIT)
        };
        let weights: Vec<i64> = successors(Some(1), next_power).take(count).collect();
        if weights.len() == count {
            return Lagrange::Small { weights, denominator: 1 };
        }
        // The powers are too large for 64 bits, so compute them modulo the group order.
        let base = Scalar::from_u64(x.into());
        let weights = successors(Some(Scalar::from_u64(1)), |weight| Some(weight.multiply(&base)));
        Lagrange::Wide { weights: weights.take(count).collect() }
    }

    /// Multiplies each point by the corresponding weight in `self`, and returns the sum. This is the same computation as
    /// [`Self::interpolate`]. Use this name if the weights are not Lagrange coefficients, for example if they are the powers 1, x, x², and
    /// so on.
    pub(crate) fn weighted_sum<C: Curve>(&self, points: &[C::Affine]) -> C::Projective {
        self.interpolate::<C>(points)
    }

    /// Evaluates a polynomial at the x-coordinate that these Lagrange coefficients were computed for. `points` holds the polynomial's known
    /// values, and must be in the same order as the coefficients.
    pub(crate) fn interpolate<C: Curve>(&self, points: &[C::Affine]) -> C::Projective {
        match self {
            Lagrange::Small { weights, denominator: 1 } => sum::<C>(weights, points),
            Lagrange::Small { weights, denominator } => {
                C::divide(&sum::<C>(weights, points), denominator.unsigned_abs())
            }
            Lagrange::Wide { weights } => wide_sum::<C>(weights, points),
        }
    }

    /// Whether interpolating `points` with these Lagrange coefficients would give `claimed`. This check needs no division, so it is cheaper
    /// than interpolating.
    pub(crate) fn passes_through<C: Curve>(&self, points: &[C::Affine], claimed: &C::Affine) -> bool {
        // Check that Σ weightᵢ·pointᵢ − denominator·claimed is the identity. For `Lagrange::Wide`, the denominator is 1.
        let mut points = points.to_vec();
        points.push(*claimed);
        let difference = match self {
            Lagrange::Small { weights, denominator } => {
                let mut weights = weights.clone();
                weights.push(-denominator);
                sum::<C>(&weights, &points)
            }
            Lagrange::Wide { weights } => {
                let mut weights = weights.clone();
                let minus_one = Scalar::difference(0, 1); // 0 − 1, modulo the group order
                weights.push(minus_one);
                wide_sum::<C>(&weights, &points)
            }
        };
        C::is_identity(&difference)
    }

    /// Returns the estimated cost of an interpolation, in point additions.
    pub(crate) fn cost(&self) -> u32 {
        match self {
            Lagrange::Small { weights, denominator } => {
                let digits: Vec<Digits> = weights.iter().map(|weight| Digits::of(*weight)).collect();
                let doublings = digits.iter().map(Digits::length).max().unwrap_or(0);
                let additions: u32 = digits.iter().map(Digits::count).sum();
                let division = if *denominator == 1 { 0 } else { DIVISION_COST };
                doublings + additions + division
            }
            Lagrange::Wide { weights } => (weights.len() as u32 + 1) * DIVISION_COST,
        }
    }
}

/// A set of exactly `threshold` shares, with the weights that interpolate their values to x = 0. Do not confuse this type with a quorum in
/// the consensus protocol.
pub(crate) struct Quorum {
    pub(crate) shares: Vec<ShareIndex>,
    pub(crate) lagrange: Lagrange,
}

impl Quorum {
    /// Picks the `threshold` shares whose Lagrange interpolation is cheapest. The shares in `available` must be distinct. Returns `None` if
    /// there are too few shares.
    ///
    /// The search stops at the first subset that costs fewer than `DIVISION_COST` point additions. Searching further would take more time
    /// than it could save.
    pub(crate) fn cheapest(threshold: usize, available: &[ShareIndex]) -> Option<Quorum> {
        let mut best: Option<(u32, Quorum)> = None;
        for shares in Subsets::new(threshold, available).take(MAX_SUBSETS) {
            let lagrange = Lagrange::new(0, &numbers(&shares));
            let cost = lagrange.cost();
            if best.as_ref().is_none_or(|(lowest, _)| cost < *lowest) {
                best = Some((cost, Quorum { shares, lagrange }));
            }
            if cost < DIVISION_COST {
                break;
            }
        }
        best.map(|(_, quorum)| quorum)
    }
}

/// Returns each key share's number, which is its x-coordinate on the secret sharing polynomial.
pub(crate) fn numbers(shares: &[ShareIndex]) -> Vec<u8> {
    shares.iter().map(|share| share.number()).collect()
}

/// Returns the Lagrange weights λᵢ modulo the group order. They give a polynomial's value at `target_x` from its values at `known_xs`.
pub(crate) fn wide_weights(target_x: u8, known_xs: &[u8]) -> Vec<Scalar> {
    known_xs
        .iter()
        .map(|x| {
            let mut numerator = Scalar::from_u64(1);
            let mut denominator = Scalar::from_u64(1);
            for other in known_xs.iter().filter(|other| *other != x) {
                numerator = numerator.multiply(&Scalar::difference(target_x, *other));
                denominator = denominator.multiply(&Scalar::difference(*x, *other));
            }
            numerator.multiply(&denominator.invert())
        })
        .collect()
}

/// Returns the Lagrange weights that give a polynomial's value at x = `target` from its values at the x-coordinates `places`. The result is
/// the weights' numerators and their least common denominator, or `None` if any of these integers is too large.
fn small_weights(target: u8, places: &[u8]) -> Option<(Vec<i64>, i64)> {
    let mut fractions = Vec::with_capacity(places.len());
    let mut common_denominator: i64 = 1;
    for place in places {
        let (numerator, denominator) = fraction(target, *place, places)?;
        let missing_factor = denominator / greatest_common_divisor(common_denominator, denominator);
        common_denominator = common_denominator.checked_mul(missing_factor)?;
        fractions.push((numerator, denominator));
    }
    let weights = fractions
        .into_iter()
        .map(|(numerator, denominator)| numerator.checked_mul(common_denominator / denominator))
        .collect::<Option<Vec<i64>>>()?;
    let in_range = |integer: &i64| integer.unsigned_abs() < Digits::MAGNITUDE_LIMIT;
    if !weights.iter().all(in_range) || !in_range(&common_denominator) {
        return None;
    }
    Some((weights, common_denominator))
}

/// Returns the Lagrange weight of the point at `x`, for evaluating the polynomial at `target`. `all_xs` lists the x-coordinates of all
/// known points.
///
/// The weight is a reduced fraction with a positive denominator. Returns `None` on overflow.
fn fraction(target: u8, x: u8, all_xs: &[u8]) -> Option<(i64, i64)> {
    let mut numerator: i64 = 1;
    let mut denominator: i64 = 1;
    for other in all_xs.iter().filter(|other| **other != x) {
        numerator = numerator.checked_mul(i64::from(target) - i64::from(*other))?;
        denominator = denominator.checked_mul(i64::from(x) - i64::from(*other))?;
    }
    let divisor = greatest_common_divisor(numerator, denominator) * denominator.signum();
    Some((numerator / divisor, denominator / divisor))
}

fn greatest_common_divisor(left: i64, right: i64) -> i64 {
    let (mut left, mut right) = (left.abs(), right.abs());
    while right != 0 {
        (left, right) = (right, left % right);
    }
    left
}

/// Computes Σ weightᵢ·pointᵢ by double-and-add from the highest bit down. All terms share the doublings.
fn sum<C: Curve>(weights: &[i64], points: &[C::Affine]) -> C::Projective {
    // Each weight is written in the binary digits -1, 0 and 1. A digit 1 adds the point, and a digit -1 adds the negated point.
    let terms: Vec<(Digits, C::Affine, C::Affine)> = weights
        .iter()
        .zip(points)
        .map(|(weight, point)| (Digits::of(*weight), *point, C::negate(point)))
        .collect();
    let length = terms.iter().map(|(digits, ..)| digits.length()).max().unwrap_or(0);
    let mut total = C::Projective::default();
    for bit in (0..length).rev() {
        // The total is still zero at the highest bit, and needs no doubling there.
        if bit + 1 < length {
            total = C::double(&total);
        }
        for (digits, point, negated) in &terms {
            if (digits.plus & (1 << bit)) != 0 {
                total = C::add(&total, point);
            } else if (digits.minus & (1 << bit)) != 0 {
                total = C::add(&total, negated);
            }
        }
    }
    total
}

fn wide_sum<C: Curve>(weights: &[Scalar], points: &[C::Affine]) -> C::Projective {
    debug_assert_eq!(weights.len(), points.len());
    let mut scalars = Vec::with_capacity(weights.len() * SCALAR_BITS.div_ceil(8));
    for weight in weights {
        scalars.extend_from_slice(&weight.to_blst().b);
    }
    C::sum_of_products(points, &scalars, SCALAR_BITS)
}

/// An integer as signed binary digits: the bits of `plus` minus the bits of `minus`.
struct Digits {
    plus: u64,
    minus: u64,
}

impl Digits {
    /// The exclusive upper limit on the absolute value of an integer passed to [`Digits::of`]. The conversion to signed binary digits
    /// computes three times the value, which must fit into 64 bits.
    const MAGNITUDE_LIMIT: u64 = 1 << 62;

    /// Converts an integer to signed digits. Uses the non-adjacent form (NAF) if it has fewer non-zero digits than plain binary.
    fn of(value: i64) -> Digits {
        let magnitude = value.unsigned_abs();
        // To get the NAF of the magnitude n, compute (3n − n) / 2. Subtract bit by bit, without borrowing. A digit is +1 where only 3n has
        // a set bit, and −1 where only n has one. The shift then divides by two.
        let tripled = 3 * magnitude;
        let differing_bits = magnitude ^ tripled;
        let plus = (tripled & differing_bits) >> 1;
        let minus = (magnitude & differing_bits) >> 1;
        let mut digits = Digits { plus, minus };
        if digits.count() >= magnitude.count_ones() {
            digits = Digits { plus: magnitude, minus: 0 };
        }
        if value < 0 { Digits { plus: digits.minus, minus: digits.plus } } else { digits }
    }

    /// Returns the number of non-zero digits in this signed binary representation of an integer.
    fn count(&self) -> u32 {
        (self.plus | self.minus).count_ones()
    }

    /// Returns the number of digits, without leading zeros.
    fn length(&self) -> u32 {
        u64::BITS - (self.plus | self.minus).leading_zeros()
    }
}

/// An iterator over all subsets of one size, in lexicographic order.
struct Subsets<'a> {
    all: &'a [ShareIndex],
    /// The positions in `all` of the next subset, in ascending order. `None` after the last subset.
    next: Option<Vec<usize>>,
}

impl<'a> Subsets<'a> {
    fn new(size: usize, all: &'a [ShareIndex]) -> Subsets<'a> {
        let next = if size <= all.len() { Some((0..size).collect()) } else { None };
        Subsets { all, next }
    }
}

impl Iterator for Subsets<'_> {
    type Item = Vec<ShareIndex>;

    fn next(&mut self) -> Option<Vec<ShareIndex>> {
        let mut positions = self.next.take()?;
        let subset = positions.iter().map(|position| self.all[*position]).collect();
        let unchosen_count = self.all.len() - positions.len();
        // The position at `index` must leave room for the later positions, so it can be at most `index + unchosen_count`.
        let can_increase = |index: &usize| positions[*index] < index + unchosen_count;
        // Increment the rightmost position that still has room. Reset the later positions to the consecutive values that follow it.
        if let Some(moving) = (0..positions.len()).rev().find(can_increase) {
            let start = positions[moving] + 1;
            for (step, position) in positions[moving..].iter_mut().enumerate() {
                *position = start + step;
            }
            self.next = Some(positions);
        }
        Some(subset)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn shares(numbers: &[u8]) -> Vec<ShareIndex> {
        numbers.iter().map(|number| ShareIndex::new(*number).expect("not zero")).collect()
    }

    #[test]
    fn weights_of_the_textbook() {
        assert_eq!(small_weights(0, &[1, 2, 3]), Some((vec![3, -3, 1], 1)));
        assert_eq!(small_weights(0, &[1, 2, 4]), Some((vec![8, -6, 1], 3)));
        assert_eq!(small_weights(0, &[2, 3, 4]), Some((vec![6, -8, 3], 1)));
        assert_eq!(small_weights(4, &[1, 2, 3]), Some((vec![1, -3, 3], 1)));
    }

    #[test]
    fn small_and_wide_weights_are_the_same_fractions() {
        for places in [vec![1, 2, 4], vec![2, 5, 6, 7, 9], vec![1, 3, 4, 6, 8, 9, 10, 12, 13]] {
            for target in [0, 11] {
                let (weights, denominator) = small_weights(target, &places).expect("small enough");
                for (weight, wide) in weights.iter().zip(wide_weights(target, &places)) {
                    let scaled = wide.multiply(&Scalar::from_u64(denominator.unsigned_abs()));
                    let size = Scalar::from_u64(weight.unsigned_abs());
                    let zero = Scalar::from_u64(0);
                    let expected = if *weight < 0 { zero.subtract(&size) } else { size };
                    assert_eq!(scaled.to_blst(), expected.to_blst());
                }
            }
        }
    }

    /// `Digits` triples them.
    #[test]
    fn no_small_weight_leaves_its_range() {
        let mut seed = 1u64;
        let mut small = 0;
        for count in 3..=24 {
            for _ in 0..200 {
                let places: BTreeSet<u8> = (0..count)
                    .map(|_| {
                        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                        (seed >> 33) as u8 % 60 + 1
                    })
                    .collect();
                let places: Vec<u8> = places.into_iter().collect();
                if let Some((weights, denominator)) = small_weights(0, &places) {
                    small += 1;
                    let largest =
                        weights.iter().chain([&denominator]).map(|weight| weight.unsigned_abs()).max();
                    assert!(largest < Some(Digits::MAGNITUDE_LIMIT), "{places:?}");
                }
            }
        }
        assert!((100..4_300).contains(&small), "{small} of 4,400 sets: both kinds are there");
    }

    #[test]
    fn large_sets_go_wide() {
        let places: Vec<u8> = (100..=200).collect();
        assert!(matches!(Lagrange::new(0, &places), Lagrange::Wide { .. }));
    }

    #[test]
    fn a_cost_is_that_of_places_digits_and_a_division() {
        // 3, −3 and 1 have two places and five digits; 8, −6 and 1 have four of each, and a denominator.
        assert_eq!(Lagrange::new(0, &[1, 2, 3]).cost(), 2 + 5);
        assert_eq!(Lagrange::new(0, &[1, 2, 4]).cost(), 4 + 4 + DIVISION_COST);
        let places: Vec<u8> = (100..=200).collect();
        assert_eq!(Lagrange::new(0, &places).cost(), 102 * DIVISION_COST);
    }

    #[test]
    fn a_set_without_division_is_preferred() {
        let quorum = Quorum::cheapest(3, &shares(&[1, 2, 3, 4])).expect("enough shares");
        assert_eq!(numbers(&quorum.shares), [1, 2, 3]);
        // Of ten shares without 6 and 10, the first seven would need a division, and so would most others.
        let quorum = Quorum::cheapest(7, &shares(&[1, 2, 3, 4, 5, 7, 8, 9])).expect("enough shares");
        assert_eq!(numbers(&quorum.shares), [1, 2, 4, 5, 7, 8, 9]);
        assert!(Lagrange::new(0, &[1, 2, 3, 4, 5, 7, 8]).cost() >= DIVISION_COST);
    }

    #[test]
    fn sets_without_division_are_as_many_as_known() {
        // faults-and-limits 6.2: 3 of 4, 7 of 21, 24 of 120, 27 of 715.
        for (threshold, count, integral) in [(3, 4u8, 3), (5, 7, 7), (7, 10, 24), (9, 13, 27)] {
            let all = shares(&(1..=count).collect::<Vec<u8>>());
            let found = Subsets::new(threshold, &all)
                .filter(|subset| {
                    matches!(Lagrange::new(0, &numbers(subset)), Lagrange::Small { denominator: 1, .. })
                })
                .count();
            assert_eq!(found, integral, "{threshold} of {count}");
        }
    }

    #[test]
    fn every_subset_comes_once() {
        let all = shares(&[1, 2, 3, 4, 5]);
        let mut subsets: Vec<Vec<ShareIndex>> = Subsets::new(3, &all).collect();
        assert_eq!(subsets.len(), 10);
        subsets.sort();
        subsets.dedup();
        assert_eq!(subsets.len(), 10);
        assert_eq!(Subsets::new(6, &all).count(), 0);
        assert_eq!(Subsets::new(5, &all).count(), 1);
    }

    #[test]
    fn digits_stand_for_their_integer() {
        for value in (-1000..1000).chain([i64::from(i32::MAX), (1 << 62) - 1, 1 - (1 << 62)]) {
            let digits = Digits::of(value);
            assert_eq!(digits.plus as i64 - digits.minus as i64, value);
            assert!(digits.count() <= value.unsigned_abs().count_ones());
        }
        // 8 − 1, 32 − 1 and 16 + 4 − 1 have fewer digits than binary.
        assert_eq!([7, -31, 19, 5].map(|value| Digits::of(value).count()), [2, 2, 3, 2]);
    }
}
