//! Multi-scalar multiplication for public factors. The running time depends on the factors, so this module must never get secrets.
//!
//! Each factor is written in windowed non-adjacent form (wNAF), and the odd multiples of many points are precomputed together. For sums
//! with few terms, this takes half the time of [`Curve::sum_of_products`].

use std::sync::LazyLock;

use blst::{blst_fp, blst_fp_inverse, blst_fp_mul, blst_p1_affine, blst_scalar};

use super::Scalar;
use super::points::{Curve, G1, Z, generator};

/// The number of digits in a scalar's windowed non-adjacent form (wNAF). Scalars have at most 128 bits here, because longer ones are split
/// in two. Each bit needs one digit, and a final carry needs one more.
const PLACES: usize = 129;
/// How many multi-scalar multiplications (sums of factor·point terms) are computed in one chunk. A chunk precomputes a table of multiples
/// for each of its points, and these tables should fit in the processor's cache.
const SUMS_PER_CHUNK: usize = 32;

/// A factor in windowed non-adjacent form (wNAF), with the lowest digit first.
///
/// Each non-zero digit is odd, and its absolute value is below 2^(width−1). At least `width − 1` zeros follow each non-zero digit.
type Digits = [i8; PLACES];

/// Computes Σ factorᵢ·pointᵢ for each list of terms. The window width is tuned for factors of about 64 bits.
pub(crate) fn sums<C: Curve>(term_lists: &[Vec<(C::Affine, u128)>]) -> Vec<C::Projective> {
    const WIDTH: usize = 4;
    let mut sums = Vec::with_capacity(term_lists.len());
    for chunk in term_lists.chunks(SUMS_PER_CHUNK) {
        let points: Vec<_> = chunk.iter().flatten().map(|(point, _)| *point).collect();
        let multiples = odd_multiples::<C>(&points, WIDTH);
        // There is one table of odd multiples for each point, in the order of `points`.
        let mut tables = multiples.as_chunks::<{ 1 << (WIDTH - 2) }>().0.iter();
        for terms in chunk {
            let mut prepared = Vec::with_capacity(terms.len());
            for ((_, factor), table) in terms.iter().zip(tables.by_ref()) {
                prepared.push((table.as_slice(), digits(*factor, WIDTH)));
            }
            sums.push(add_up::<C>(&prepared));
        }
    }
    sums
}

/// The unevaluated sum `factor·point + generator_factor·G`, where G is the generator. Both scalars may have 255 bits. The point must be in
/// the subgroup.
///
/// The sum is evaluated with the GLV method (Gallant, Lambert and Vanstone, 2001). Each scalar is split into `low + high·z²`, where z is
/// the absolute value of the curve parameter. Both halves have only 128 bits. Multiplying a point `(x, y)` by z² is almost free: the result
/// is `(β·x, −y)` for a constant β.
pub(crate) struct TwoTermSum {
    pub(crate) point: blst_p1_affine,
    pub(crate) factor: Scalar,
    pub(crate) generator_factor: Scalar,
}

impl TwoTermSum {
    /// Computes `factor`·P + `generator_factor`·G for each sum. P is the sum's point, and G is the generator. The identity is returned as
    /// the default affine point.
    pub(crate) fn evaluate_all(sums: &[TwoTermSum]) -> Vec<blst_p1_affine> {
        const WIDTH: usize = 5;
        /// The wNAF window width for the generator G. A wider window needs fewer additions but a larger table. G's table is built only
        /// once, so G gets a wider window than the other points.
        const GENERATOR_WIDTH: usize = 8;
        static GENERATOR: LazyLock<[Vec<blst_p1_affine>; 2]> =
            LazyLock::new(|| with_z_squared(odd_multiples::<G1>(&[generator()], GENERATOR_WIDTH)));
        const TABLE_LENGTH: usize = 1 << (WIDTH - 2);
        let mut values = Vec::with_capacity(sums.len());
        for chunk in sums.chunks(SUMS_PER_CHUNK) {
            let points: Vec<_> = chunk.iter().map(|sum| sum.point).collect();
            // Each factor is split as low + high·z², where z is the curve constant. So each point P needs two tables. The low table has the
            // multiples of P, and the high table has the multiples of z²·P.
            let [low_tables, high_tables] = with_z_squared(odd_multiples::<G1>(&points, WIDTH));
            let tables = low_tables
                .as_chunks::<TABLE_LENGTH>()
                .0
                .iter()
                .zip(high_tables.as_chunks::<TABLE_LENGTH>().0);
            let [generator_low_table, generator_high_table] = &*GENERATOR;
            for (sum, (low_table, high_table)) in chunk.iter().zip(tables) {
                let [low, high] = halves(&sum.factor.to_blst()).map(|half| digits(half, WIDTH));
                let [generator_low, generator_high] =
                    halves(&sum.generator_factor.to_blst()).map(|half| digits(half, GENERATOR_WIDTH));
                values.push(add_up::<G1>(&[
                    (low_table, low),
                    (high_table, high),
                    (generator_low_table, generator_low),
                    (generator_high_table, generator_high),
                ]));
            }
        }
        G1::to_affine(&values)
    }
}

/// Returns the odd multiples P, 3·P, 5·P, … of each point, concatenated. Each point gets 2^(width−2) multiples.
fn odd_multiples<C: Curve>(points: &[C::Affine], width: usize) -> Vec<C::Affine> {
    let count_per_point: usize = 1 << (width - 2);
    let doubles: Vec<_> = points.iter().map(|point| C::double(&C::to_projective(point))).collect();
    let mut multiples = Vec::with_capacity(points.len() * count_per_point);
    for (point, double) in points.iter().zip(C::to_affine(&doubles)) {
        let mut multiple = C::to_projective(point);
        multiples.push(multiple);
        for _ in 1..count_per_point {
            multiple = C::add(&multiple, &double);
            multiples.push(multiple);
        }
    }
    C::to_affine(&multiples)
}

/// Computes Σ factorᵢ·pointᵢ by double-and-add. Each term holds two things: the odd multiples of the point, and the wNAF digits of the
/// factor.
fn add_up<C: Curve>(terms: &[(&[C::Affine], Digits)]) -> C::Projective {
    let has_nonzero_digit = |place: &usize| terms.iter().any(|(_, digits)| digits[*place] != 0);
    let mut sum = C::Projective::default();
    let Some(highest_place) = (0..PLACES).rfind(has_nonzero_digit) else { return sum };
    for place in (0..=highest_place).rev() {
        sum = C::double(&sum);
        for (table, digits) in terms {
            let digit = digits[place];
            if digit != 0 {
                // The table holds 1·P, 3·P, 5·P, …, so the digit d is at index |d| / 2.
                let multiple = &table[usize::from(digit.unsigned_abs()) / 2];
                sum = C::add(&sum, &C::negate_if(digit < 0, multiple));
            }
        }
    }
    sum
}

/// Converts a factor to windowed non-adjacent form (wNAF) with the given window width.
fn digits(mut factor: u128, width: usize) -> Digits {
    let mut digits = [0; PLACES];
    let mut place = 0;
    while factor != 0 {
        let zeros = factor.trailing_zeros() as usize;
        place += zeros;
        factor >>= zeros;
        // Take the lowest `width` bits. If their top bit is set, use a negative digit and carry one into the remaining bits.
        let low = (factor & ((1 << width) - 1)) as i16;
        let carry = low >> (width - 1);
        digits[place] = (low - (carry << width)) as i8;
        factor = (factor >> width) + carry as u128;
        place += width;
    }
    digits
}

/// Splits a factor into `[low, high]`, such that factor = low + high·z². Here z is the curve constant `Z`.
fn halves(factor: &blst_scalar) -> [u128; 2] {
    let mut limbs: [u64; 4] = std::array::from_fn(|limb| {
        u64::from_le_bytes(factor.b[8 * limb..][..8].try_into().expect("eight bytes"))
    });
    // Divides `limbs` by z in place, and returns the remainder.
    let mut divide_by_z = || {
        let mut remainder: u64 = 0;
        for limb in limbs.iter_mut().rev() {
            let dividend = u128::from(remainder) << 64 | u128::from(*limb);
            *limb = (dividend / u128::from(Z)) as u64;
            remainder = (dividend % u128::from(Z)) as u64;
        }
        remainder
    };
    let first_remainder = u128::from(divide_by_z());
    let second_remainder = u128::from(divide_by_z());
    let low = first_remainder + second_remainder * u128::from(Z);
    // The factor is below the group order, which is below z⁴. So the quotient is below z², and fits into the two lowest limbs.
    let high = u128::from(limbs[1]) << 64 | u128::from(limbs[0]);
    [low, high]
}

/// Returns the given points, and a second list with each point multiplied by z², where z is the absolute value of the BLS12-381 parameter
/// (`Z`). Scalars are split into `low + high·z²`, so `low` multiplies a point in the first list, and `high` its counterpart in the second.
fn with_z_squared(points: Vec<blst_p1_affine>) -> [Vec<blst_p1_affine>; 2] {
    // Multiplying by z² maps (x, y) to (β·x, −y) for a constant β. Compute β from the generator G: β = x(z²·G) / x(G).
    static BETA: LazyLock<blst_fp> = LazyLock::new(|| {
        let z = Scalar::from_u64(Z);
        let z_squared = z.multiply(&z);
        let point = G1::multiply(&G1::to_projective(&generator()), &z_squared);
        let mut inverse = blst_fp::default();
        // SAFETY: reads one field element, writes another.
        unsafe { blst_fp_inverse(&mut inverse, &generator().x) };
        multiply_in_field(&G1::to_affine(&[point])[0].x, &inverse)
    });
    let times_z_squared = |point: &blst_p1_affine| blst_p1_affine {
        x: multiply_in_field(&point.x, &BETA),
        y: G1::negate(point).y,
    };
    let images = points.iter().map(times_z_squared).collect();
    [points, images]
}

fn multiply_in_field(left: &blst_fp, right: &blst_fp) -> blst_fp {
    let mut out = blst_fp::default();
    // SAFETY: reads two field elements, writes a third.
    unsafe { blst_fp_mul(&mut out, left, right) };
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::HashedMessage;
    use crate::native::points::G2;
    use crate::native::reduce_little_endian;

    fn times<C: Curve>(point: &C::Affine, factor: &Scalar) -> C::Projective {
        C::multiply(&C::add(&C::Projective::default(), point), factor)
    }

    fn agree<C: Curve>(point: C::Affine)
    where
        C::Projective: PartialEq + std::fmt::Debug,
    {
        let factors = [0, 1, 2, 7, 8, 9, 15, 16, 0x5555_5555, u64::MAX - 1, u64::MAX];
        let other = C::to_affine(&[times::<C>(&point, &Scalar::from_u64(77))])[0];
        let all: Vec<_> = factors
            .iter()
            .flat_map(|factor| factors.map(|last| vec![(point, u128::from(*factor)), (other, last.into())]))
            .chain([vec![], vec![(point, 5)]])
            .collect();
        for (terms, sum) in all.iter().zip(sums::<C>(&all)) {
            let products =
                terms.iter().map(|(point, factor)| times::<C>(point, &Scalar::from_u64(*factor as u64)));
            let expected = products
                .fold(C::Projective::default(), |sum, product| C::add(&sum, &C::to_affine(&[product])[0]));
            assert_eq!(sum, expected);
        }
        assert!(sums::<C>(&[]).is_empty());
    }

    #[test]
    fn short_sums_are_those_of_the_products() {
        agree::<G1>(generator());
        agree::<G2>(HashedMessage::new(b"message").0);
    }

    /// Zero, one, the ends of digits and halves, carries through all places, and the largest factor.
    fn long_factors() -> Vec<Scalar> {
        let small = [0, 1, 2, 15, 16, 17, 127, 128, 129, Z - 1, Z, u64::MAX].map(Scalar::from_u64);
        let squared = Scalar::from_u64(Z).multiply(&Scalar::from_u64(Z));
        let around = [squared.subtract(&Scalar::from_u64(1)), squared.add(&Scalar::from_u64(1)), squared];
        let patterns = [0x0f, 0x10, 0x21, 0x7b, 0x84, 0xff].map(|byte| reduce_little_endian(&[byte; 32]));
        let last = Scalar::difference(0, 1);
        small.into_iter().chain(around).chain(patterns.iter().map(Scalar::from_blst)).chain([last]).collect()
    }

    #[test]
    fn long_sums_are_those_of_the_products() {
        let factors = long_factors();
        let point = G1::to_affine(&[times::<G1>(&generator(), &Scalar::from_u64(77))])[0];
        let pairs = || factors.iter().flat_map(|factor| factors.iter().map(move |other| (factor, other)));
        let sums: Vec<TwoTermSum> = pairs()
            .map(|(factor, other)| TwoTermSum {
                point,
                factor: factor.clone(),
                generator_factor: other.clone(),
            })
            .collect();
        for (value, (factor, other)) in TwoTermSum::evaluate_all(&sums).iter().zip(pairs()) {
            let generator_factor = G1::to_affine(&[times::<G1>(&generator(), other)])[0];
            let expected = G1::add(&times::<G1>(&point, factor), &generator_factor);
            let (factor, other) = (factor.to_blst().b, other.to_blst().b);
            assert_eq!(G1::add(&Default::default(), value), expected, "{factor:?} {other:?}");
        }
        assert!(TwoTermSum::evaluate_all(&[]).is_empty());
    }

    #[test]
    fn a_long_sum_that_cancels_out_is_the_identity() {
        let (factor, generator_factor) = (Scalar::from_u64(5), Scalar::difference(0, 5));
        let sum = TwoTermSum { point: generator(), factor, generator_factor };
        assert_eq!(TwoTermSum::evaluate_all(&[sum]), [blst_p1_affine::default()]);
    }
}
