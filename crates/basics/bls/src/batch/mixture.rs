//! Computes the sum of signatures, each multiplied by a random factor, for batch verification. This sum is called a *mixture*. Computing it
//! also checks that all signatures are in the subgroup, with only 18 checks for the whole batch.
//!
//! Each factor has 18 digits in base 13, each from −6 to 6. For each digit position, the signatures are weighted by their digit at that
//! position and added up. Each of these 18 independent sums gets a subgroup check, and together they form the mixture.
//!
//! A bad signature has a component outside the subgroup. That component's order is at least 13, the smallest prime factor of the curve's
//! cofactor. So at most one of a digit's 13 values can hide it from a check, whatever the other signatures are. The chance that all 18
//! checks miss it is at most 13⁻¹⁸, which is below 2⁻⁶⁶.

use blst::{MultiPoint, blst_p2, blst_p2_affine};

use crate::native::points::{self, Curve, G2};

/// The number base of the random scalars that multiply the signatures in batch verification.
///
/// Each scalar has 18 digits. For each digit position, the signatures are added up with their digits as weights, and the sum gets a
/// subgroup check. So a batch of any size needs only 18 checks.
///
/// One check misses a signature outside the subgroup with probability at most 1/13. A larger base would not lower that bound, because 13 is
/// the smallest prime factor of the G2 cofactor.
pub(super) const BASE: u8 = 13;
const LARGEST: u8 = BASE / 2;
const PLACES: usize = 18;

/// The random scalar that multiplies one signature in batch verification, so that invalid signatures cannot cancel each other out.
///
/// It is stored as 18 signed digits, each from −6 to 6, lowest first. Its value is the sum of `digit[j] * 13^j`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Factor([i8; PLACES]);

impl Factor {
    /// The number of bits needed for the absolute value of a `Factor`, the signed random scalar that multiplies one signature of a batch.
    /// Its 18 signed base-13 digits give a magnitude below 13¹⁸ / 2, which fits in 66 bits.
    pub(super) const BITS: usize = 66;

    /// Builds the random scalar that multiplies one signature in batch verification. The scalar is written in base 13 (`BASE`), with digits
    /// from −6 to 6.
    ///
    /// `next_value` is called once per digit, lowest first, and must return a random value from 0 to 12. The digit is that value minus 6.
    pub(super) fn new(mut next_value: impl FnMut() -> u8) -> Factor {
        Factor(std::array::from_fn(|_| next_value() as i8 - LARGEST as i8))
    }

    /// Returns `(is_negative, magnitude)` for this random batch verification scalar. The magnitude is its absolute value, in little-endian
    /// bytes.
    pub(super) fn sign_and_magnitude(&self) -> (bool, [u8; Factor::BITS.div_ceil(8)]) {
        let mut value: i128 = 0;
        for digit in self.0.iter().rev() {
            value = value * i128::from(BASE) + i128::from(*digit);
        }
        let mut magnitude = [0; _];
        magnitude.copy_from_slice(&value.unsigned_abs().to_le_bytes()[..Factor::BITS.div_ceil(8)]);
        (value < 0, magnitude)
    }
}

/// Returns Σ factorᵢ·signatureᵢ, or `None` if a signature is outside the subgroup. The signatures must be on the curve.
///
/// Each random factor has 18 digits in base 13. For each digit position, the signatures are summed with their digits as weights. That gives
/// 18 independent random sums, and each sum gets a subgroup check.
///
/// The smallest prime that divides the curve's cofactor is 13. So a signature outside the subgroup passes one check with a probability of
/// at most 1/13, and almost never passes all 18.
pub(super) fn mix(signatures: &[blst_p2_affine], factors: &[Factor]) -> Option<blst_p2> {
    let mut total = blst_p2::default();
    // Start at the highest digit position, and combine the 18 sums by Horner's rule.
    for place in (0..PLACES).rev() {
        let sum = sum_at(place, signatures, factors);
        if !G2::is_in_subgroup(&sum) {
            return None;
        }
        total = points::sum(&times_thirteen(&total), &sum);
    }
    Some(total)
}

/// Multiplies a point by 13, as 8·P + 4·P + P.
fn times_thirteen(point: &blst_p2) -> blst_p2 {
    let four = G2::double(&G2::double(point));
    points::sum(&points::sum(&G2::double(&four), &four), point)
}

/// Returns the sum of `signatures`, each weighted by one digit of its random scalar in `factors`: the digit at position `place`.
///
/// The scalars have 18 digits, so a batch has 18 such sums. A subgroup check on each sum replaces the subgroup checks on the individual
/// signatures.
fn sum_at(place: usize, signatures: &[blst_p2_affine], factors: &[Factor]) -> blst_p2 {
    // Bucket i collects the signatures whose digit is ±(i + 1). Signatures with a negative digit are negated.
    let mut buckets: [Vec<blst_p2_affine>; LARGEST as usize] = Default::default();
    for (signature, Factor(digits)) in signatures.iter().zip(factors) {
        let digit = digits[place];
        if let Some(index) = usize::from(digit.unsigned_abs()).checked_sub(1) {
            buckets[index].push(if digit < 0 { G2::negate(signature) } else { *signature });
        }
    }
    // The bucket of digit d must count d times. So go from the highest digit down to 1. Each step adds one bucket to `running`, and then
    // adds `running` to `total`. The bucket of digit d is part of `running` for the last d steps.
    let mut running = blst_p2::default();
    let mut total = blst_p2::default();
    for bucket in buckets.iter().rev() {
        if !bucket.is_empty() {
            // blst adds a whole slice of points faster than one point at a time.
            let bucket_sum = bucket.add();
            running = points::sum(&running, &bucket_sum);
        }
        total = points::sum(&total, &running);
    }
    total
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::HashedMessage;
    use crate::batch::Coefficients;

    /// The order of the curve of signatures over that of the subgroup, big-endian.
    const COFACTOR: &str = "5d543a95414e7f1091d50792876a202cd91de4547085abaa68a205b2e5a7ddfa628f1cb4d9e82ef2\
         1537e293a6691ae1616ec6e786f0c70cf1c38e31c7238e5";

    fn signatures(count: u8) -> Vec<blst_p2_affine> {
        (0..count).map(|number| HashedMessage::new(&[number]).0).collect()
    }

    /// The combination by other means.
    fn combination(signatures: &[blst_p2_affine], factors: &[Factor]) -> blst_p2 {
        let (mut points, mut amounts) = (Vec::new(), Vec::new());
        for (signature, factor) in signatures.iter().zip(factors) {
            let (is_negative, amount) = factor.sign_and_magnitude();
            points.push(if is_negative { G2::negate(signature) } else { *signature });
            amounts.extend(amount);
        }
        points.mult(&amounts, Factor::BITS)
    }

    #[test]
    fn it_is_the_combination_that_the_factors_say() {
        for count in [1, 2, 7, 60] {
            let signatures = signatures(count);
            let factors = Coefficients::new([count; 32]).factors(signatures.len());
            let total = mix(&signatures, &factors).expect("they are in the subgroup");
            assert_eq!(total, combination(&signatures, &factors));
        }
    }

    #[test]
    fn each_digit_is_as_likely_as_any_other() {
        const FACTORS: usize = 20_000;
        let mut counts = [0u32; BASE as usize];
        for Factor(digits) in Coefficients::new([9; 32]).factors(FACTORS) {
            digits.iter().for_each(|digit| counts[(digit + LARGEST as i8) as usize] += 1);
        }
        let expected = (FACTORS * PLACES) as f64 / f64::from(BASE);
        // Five standard deviations are 3 %. Bytes that are not cut off at a multiple of 13 would prefer digits by 5 %.
        for (digit, count) in counts.iter().enumerate() {
            let excess = f64::from(*count) / expected - 1.0;
            assert!(excess.abs() < 0.03, "digit {digit}: {excess}");
        }
    }

    #[test]
    fn the_largest_factor_has_as_many_bits_as_are_counted() {
        let most = u128::from(BASE).pow(PLACES as u32) / 2;
        assert_eq!(most.ilog2() + 1, Factor::BITS as u32);
        for (digit, is_negative) in [(0, true), (BASE - 1, false)] {
            let (sign, amount) = Factor::new(|| digit).sign_and_magnitude();
            assert_eq!((sign, &amount[..]), (is_negative, &most.to_le_bytes()[..amount.len()]));
        }
    }

    #[test]
    fn signatures_that_are_equal_or_cancel_out_are_added_rightly() {
        let one = signatures(3);
        let all: Vec<_> = one.iter().chain(&one).copied().chain(one.iter().map(G2::negate)).collect();
        // Enough of each digit that all the ways of adding many at once are taken.
        let all = all.repeat(40);
        let factors = Coefficients::new([7; 32]).factors(all.len());
        assert_eq!(mix(&all, &factors), Some(combination(&all, &factors)));
    }

    #[test]
    fn a_digit_has_as_many_values_as_the_cofactor_s_smallest_prime() {
        let remainder = |prime: u32| {
            let digits = COFACTOR.chars().map(|digit| digit.to_digit(16).expect("a digit"));
            digits.fold(0, |remainder, digit| (remainder * 16 + digit) % prime)
        };
        assert!((2..BASE).all(|smaller| remainder(smaller.into()) != 0));
        assert_eq!(remainder(BASE.into()), 0);
    }
}
