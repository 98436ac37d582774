//! Sums of multiples of points for public factors. The time depends on the factors, so this is never used for secrets.
//!
//! A factor is written with odd digits, most places being zero, and the odd multiples of many points are prepared together.
//! That saves half the time of [`Curve::multiply_each`] where a sum has few terms.

use std::sync::LazyLock;

use blst::{blst_fp, blst_fp_inverse, blst_fp_mul, blst_p1, blst_p1_affine, blst_scalar};

use super::Scalar;
use super::points::{Curve, G1, Z, generator};

/// Bits of a factor, and a carry.
const PLACES: usize = 129;
/// Sums whose points are prepared together: their multiples fit into a processor's cache.
const AT_ONCE: usize = 32;

/// What a point is multiplied by at each place, from the lowest up: zero, or odd and below 2^(width−1) in amount. At least
/// `width − 1` zeros follow each digit.
type Digits = [i8; PLACES];

/// The sums of points, each times its factor, for factors of some 64 bits.
pub(crate) fn sums<C: Curve>(all: &[Vec<(C::Affine, u128)>]) -> Vec<C::Projective> {
    const WIDTH: usize = 4;
    let sums = all.chunks(AT_ONCE).flat_map(|all| {
        let points: Vec<_> = all.iter().flatten().map(|(point, _)| *point).collect();
        let odd = odd_multiples::<C>(&points, WIDTH);
        let mut odd = odd.chunks_exact(1 << (WIDTH - 2));
        let sum = |terms: &Vec<(C::Affine, u128)>| {
            let digits = terms.iter().map(|(_, factor)| digits(*factor, WIDTH));
            // The digits first: where they end, nothing more is taken of the multiples, which go on with the next sum.
            add_up::<C>(&digits.zip(odd.by_ref()).map(|(digits, odd)| (odd, digits)).collect::<Vec<_>>())
        };
        all.iter().map(sum).collect::<Vec<_>>()
    });
    sums.collect()
}

/// The sum `factor·point + of_generator·G` with the generator G, for factors of any length. The point is in the subgroup.
///
/// With z for the amount of the curve's parameter, a factor is `low + high·z²`, both of half as many bits; and `z²·P`
/// costs next to nothing, for it is `(β·x, −y)` with `β³ = 1` (Gallant, Lambert and Vanstone, 2001).
pub(crate) struct LongSum {
    pub(crate) point: blst_p1_affine,
    pub(crate) factor: Scalar,
    pub(crate) of_generator: Scalar,
}

impl LongSum {
    /// The values of many sums; that of the identity is the default.
    pub(crate) fn values(sums: &[LongSum]) -> Vec<blst_p1_affine> {
        const WIDTH: usize = 5;
        /// Wider digits are fewer, and take more to prepare: here that is done once.
        const GENERATOR_WIDTH: usize = 8;
        static GENERATOR: LazyLock<[Vec<blst_p1_affine>; 2]> =
            LazyLock::new(|| with_z_squared(odd_multiples::<G1>(&[generator()], GENERATOR_WIDTH)));
        let values = sums.chunks(AT_ONCE).flat_map(|sums| {
            let points: Vec<_> = sums.iter().map(|sum| sum.point).collect();
            let [odd, odd_z] = with_z_squared(odd_multiples::<G1>(&points, WIDTH));
            let odd = odd.chunks_exact(1 << (WIDTH - 2)).zip(odd_z.chunks_exact(1 << (WIDTH - 2)));
            let value = |(sum, (odd, odd_z)): (&LongSum, (&[_], &[_]))| {
                let [low, high] = halves(&sum.factor.to_blst()).map(|half| digits(half, WIDTH));
                let [low_g, high_g] =
                    halves(&sum.of_generator.to_blst()).map(|half| digits(half, GENERATOR_WIDTH));
                let [odd_g, odd_zg] = &*GENERATOR;
                add_up::<G1>(&[(odd, low), (odd_z, high), (odd_g, low_g), (odd_zg, high_g)])
            };
            sums.iter().zip(odd).map(value).collect::<Vec<_>>()
        });
        G1::to_affine(&values.collect::<Vec<_>>())
    }
}

/// P, 3·P, 5·P and so on, as many as digits of that width need, for one point after the other.
fn odd_multiples<C: Curve>(points: &[C::Affine], width: usize) -> Vec<C::Affine> {
    let projective = |point| C::add(&C::Projective::default(), point);
    let twice: Vec<_> = points.iter().map(|point| C::double(&projective(point))).collect();
    let mut multiples = Vec::with_capacity(points.len() << (width - 2));
    for (point, twice) in points.iter().zip(C::to_affine(&twice)) {
        let mut multiple = projective(point);
        multiples.push(multiple);
        for _ in 1..1 << (width - 2) {
            multiple = C::add(&multiple, &twice);
            multiples.push(multiple);
        }
    }
    C::to_affine(&multiples)
}

/// Each point's odd multiples as often as its digits say.
fn add_up<C: Curve>(terms: &[(&[C::Affine], Digits)]) -> C::Projective {
    let is_used = |place: &usize| terms.iter().any(|(_, digits)| digits[*place] != 0);
    let places = (0..PLACES).rev().find(is_used).map_or(0, |highest| highest + 1);
    (0..places).rev().fold(C::Projective::default(), |sum, place| {
        let mut sum = C::double(&sum);
        for (odd, digits) in terms {
            let digit = digits[place];
            if digit != 0 {
                let multiple = &odd[usize::from(digit.unsigned_abs()) / 2];
                sum = C::add(&sum, &C::negate_if(digit < 0, multiple));
            }
        }
        sum
    })
}

fn digits(mut factor: u128, width: usize) -> Digits {
    let mut digits = [0; PLACES];
    let mut place = 0;
    while factor != 0 {
        let zeros = factor.trailing_zeros() as usize;
        place += zeros;
        factor >>= zeros;
        let low = (factor & ((1 << width) - 1)) as i16;
        let carry = low >> (width - 1);
        digits[place] = (low - (carry << width)) as i8;
        factor = (factor >> width) + carry as u128;
        place += width;
    }
    digits
}

/// The remainder and the quotient of a division by z².
fn halves(factor: &blst_scalar) -> [u128; 2] {
    let mut limbs: [u64; 4] = std::array::from_fn(|limb| {
        u64::from_le_bytes(factor.b[8 * limb..][..8].try_into().expect("eight bytes"))
    });
    let mut divide = || {
        limbs.iter_mut().rev().fold(0, |remainder, limb| {
            let dividend = u128::from(remainder) << 64 | u128::from(*limb);
            *limb = (dividend / u128::from(Z)) as u64;
            (dividend % u128::from(Z)) as u64
        })
    };
    let low = u128::from(divide()) + u128::from(divide()) * u128::from(Z);
    [low, u128::from(limbs[1]) << 64 | u128::from(limbs[0])]
}

/// The points, and z² times each.
fn with_z_squared(points: Vec<blst_p1_affine>) -> [Vec<blst_p1_affine>; 2] {
    static BETA: LazyLock<blst_fp> = LazyLock::new(|| {
        let z = Scalar::from_u64(Z);
        let point = G1::multiply(&G1::add(&blst_p1::default(), &generator()), &z.multiply(&z));
        let mut inverse = blst_fp::default();
        // SAFETY: reads one field element, writes another.
        unsafe { blst_fp_inverse(&mut inverse, &generator().x) };
        multiply(&G1::to_affine(&[point])[0].x, &inverse)
    });
    let times_z_squared =
        |point: &blst_p1_affine| blst_p1_affine { x: multiply(&point.x, &BETA), y: G1::negate(point).y };
    let images = points.iter().map(times_z_squared).collect();
    [points, images]
}

fn multiply(left: &blst_fp, right: &blst_fp) -> blst_fp {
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
        let sums: Vec<LongSum> = pairs()
            .map(|(factor, other)| LongSum { point, factor: factor.clone(), of_generator: other.clone() })
            .collect();
        for (value, (factor, other)) in LongSum::values(&sums).iter().zip(pairs()) {
            let of_generator = G1::to_affine(&[times::<G1>(&generator(), other)])[0];
            let expected = G1::add(&times::<G1>(&point, factor), &of_generator);
            let (factor, other) = (factor.to_blst().b, other.to_blst().b);
            assert_eq!(G1::add(&blst_p1::default(), value), expected, "{factor:?} {other:?}");
        }
        assert!(LongSum::values(&[]).is_empty());
    }

    #[test]
    fn a_long_sum_that_cancels_out_is_the_identity() {
        let (factor, of_generator) = (Scalar::from_u64(5), Scalar::difference(0, 5));
        let sum = LongSum { point: generator(), factor, of_generator };
        assert_eq!(LongSum::values(&[sum]), [blst_p1_affine::default()]);
    }
}
