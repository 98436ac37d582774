//! One point times many secrets: sums of its multiples from a table, which takes a third of the time that doubling does.
//!
//! A secret is Σ dᵢ·32ⁱ with digits dᵢ from −16 to 15, and the table holds j·32ⁱ·P for each place i and size j. Every
//! entry of a place is read whatever the digit, and each place costs one addition, so the time tells nothing.

use std::sync::LazyLock;

use blst::{blst_fp2, blst_p1, blst_p2, blst_p2_affine, blst_scalar};
use subtle::{Choice, ConstantTimeEq};
use zeroize::Zeroizing;

use super::field;
use super::points::{Curve, G1, G2, generator};

/// Bits of a digit.
const WIDTH: usize = 5;
const LARGEST: usize = 1 << (WIDTH - 1);
/// Digits of 255 bits and a carry.
const PLACES: usize = 52;

/// The generator times the secret: its public key. Takes the same time for every secret.
pub(crate) fn of_generator(secret: &blst_scalar) -> blst_p1 {
    static MULTIPLES: LazyLock<Multiples<G1>> = LazyLock::new(|| Multiples::new(&generator()));
    MULTIPLES.times(secret)
}

/// Multiples of one point.
pub(crate) struct Multiples<C: Curve>(Vec<C::Affine>);

impl<C: Curve> Multiples<C> {
    /// Costs as much as a dozen multiplications.
    pub(crate) fn new(point: &C::Affine) -> Multiples<C> {
        let mut multiples = Vec::with_capacity(PLACES * LARGEST);
        let mut unit = *point;
        for _ in 0..PLACES {
            let mut multiple = C::Projective::default();
            for _ in 0..LARGEST {
                multiple = C::add(&multiple, &unit);
                multiples.push(multiple);
            }
            // The largest is half of the next place's unit.
            unit = C::to_affine(&[C::double(&multiple)])[0];
        }
        Multiples(C::to_affine(&multiples))
    }

    /// The point times the secret. Takes the same time for every secret.
    pub(crate) fn times(&self, secret: &blst_scalar) -> C::Projective {
        let digits = Zeroizing::new(digits(&secret.b));
        let places = self.0.chunks_exact(LARGEST).zip(digits.iter());
        places.fold(C::Projective::default(), |sum, (multiples, digit)| {
            C::add(&sum, &choose::<C>(multiples, *digit))
        })
    }
}

impl Multiples<G2> {
    /// The point times each secret, in two thirds of the time of [`times`](Multiples::times) for each. Takes the same time for all secrets.
    ///
    /// The sums stay affine, and the additions of one place share their inversion. The formula needs two points that are neither equal nor
    /// opposite, and they never are: the digits below place i add up to less than 32ⁱ in amount, a digit that is not zero to at least that,
    /// and both together to less than the group's order. Only the last place could exceed it, so it is added with the complete formula.
    pub(crate) fn times_each(&self, secrets: &[&blst_scalar]) -> Vec<blst_p2> {
        let digits = Zeroizing::new(secrets.iter().map(|secret| digits(&secret.b)).collect::<Vec<_>>());
        let term = |place: usize, digit| choose::<G2>(&self.0[place * LARGEST..][..LARGEST], digit);
        let mut sums = vec![blst_p2_affine::default(); secrets.len()];
        let (mut terms, mut inverses) = (sums.clone(), vec![blst_fp2::default(); secrets.len()]);
        // While all digits so far are zero, a sum is the identity.
        let mut lower_digits = Zeroizing::new(vec![0_i8; secrets.len()]);
        for place in 0..PLACES - 1 {
            for (at, digits) in digits.iter().enumerate() {
                terms[at] = term(place, digits[place]);
                // No point of the subgroup has x = 0, as the identity has here. So only two identities would have no inverse.
                let mut other = sums[at];
                G2::assign_if(lower_digits[at].ct_eq(&0) & digits[place].ct_eq(&0), &mut other, &self.0[0]);
                inverses[at] = field::subtract(&terms[at].x, &other.x);
            }
            field::invert_all(&mut inverses);
            for (at, digits) in digits.iter().enumerate() {
                let are_identities = [lower_digits[at].ct_eq(&0), digits[place].ct_eq(&0)];
                sums[at] = add_affine([&sums[at], &terms[at]], &inverses[at], are_identities);
                lower_digits[at] |= digits[place];
            }
        }
        let finish = |(sum, digits): (_, &[i8; PLACES])| {
            G2::add(&G2::add(&blst_p2::default(), sum), &term(PLACES - 1, digits[PLACES - 1]))
        };
        let products = sums.iter().zip(digits.iter()).map(finish).collect();
        field::erase(
            sums.iter_mut()
                .chain(&mut terms)
                .flat_map(|point| [&mut point.x, &mut point.y])
                .chain(&mut inverses),
        );
        products
    }
}

/// The sum of two points with different x, given one over the second x minus the first. Either may be the identity.
fn add_affine(
    [left, right]: [&blst_p2_affine; 2],
    inverse: &blst_fp2,
    are_identities: [Choice; 2],
) -> blst_p2_affine {
    let slope = field::multiply(&field::subtract(&right.y, &left.y), inverse);
    let x = field::subtract(&field::subtract(&field::square(&slope), &left.x), &right.x);
    let y = field::subtract(&field::multiply(&slope, &field::subtract(&left.x, &x)), &left.y);
    let mut sum = blst_p2_affine { x, y };
    G2::assign_if(are_identities[0], &mut sum, right);
    G2::assign_if(are_identities[1], &mut sum, left);
    sum
}

/// The digits of a little-endian number, the lowest first.
fn digits(number: &[u8; 32]) -> [i8; PLACES] {
    let mut carry = 0;
    std::array::from_fn(|place| {
        let (byte, bit) = (place * WIDTH / 8, place * WIDTH % 8);
        let next = number.get(byte + 1).copied().unwrap_or_default();
        let bits = u16::from_le_bytes([number[byte], next]) >> bit;
        let digit = (bits & (2 * LARGEST as u16 - 1)) as i8 + carry;
        // From 16 on the digit is taken from the next place.
        carry = (digit + LARGEST as i8) >> WIDTH;
        digit - (carry << WIDTH)
    })
}

/// The multiple of that digit; the identity for zero.
fn choose<C: Curve>(multiples: &[C::Affine], digit: i8) -> C::Affine {
    let sign = digit >> 7;
    let size = ((digit ^ sign) - sign) as u8;
    let mut chosen = C::Affine::default();
    for (number, multiple) in (1u8..).zip(multiples) {
        C::assign_if(number.ct_eq(&size), &mut chosen, multiple);
    }
    C::negate_if(sign != 0, &chosen)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::HashedMessage;
    use crate::native::{Scalar, reduce_little_endian};

    /// Zero, the ends of a digit's range, carries through all places, and the largest secret.
    fn secrets() -> Vec<Scalar> {
        let small = [0, 1, 15, 16, 17, 31, 32, 33, u64::MAX].map(Scalar::from_u64);
        let patterns = [0x0f, 0x10, 0x21, 0x7b, 0x84, 0xff].map(|byte| reduce_little_endian(&[byte; 32]));
        let last = Scalar::difference(0, 1);
        small.into_iter().chain(patterns.iter().map(Scalar::from_blst)).chain([last]).collect()
    }

    fn agrees<C: Curve>(point: &C::Affine)
    where
        C::Projective: PartialEq + std::fmt::Debug,
    {
        let multiples = Multiples::<C>::new(point);
        let projective = C::add(&C::Projective::default(), point);
        for secret in secrets() {
            let scalar = secret.to_blst();
            assert_eq!(multiples.times(&scalar), C::multiply(&projective, &secret), "{:?}", scalar.b);
        }
    }

    #[test]
    fn a_sum_of_multiples_is_the_product() {
        agrees::<G1>(&generator());
        agrees::<G2>(&HashedMessage::new(b"message").0);
    }

    #[test]
    fn many_secrets_at_once_give_what_each_gives_alone() {
        let multiples = Multiples::<G2>::new(&HashedMessage::new(b"message").0);
        // Powers of two have zeros in all places below or above one, and the ends of the group's order have the largest sums.
        let powers =
            std::iter::successors(Some(Scalar::from_u64(1)), |power| Some(power.add(power))).take(260);
        let around = powers.flat_map(|power| {
            [Scalar::from_u64(0).subtract(&power), power.subtract(&Scalar::from_u64(1)), power]
        });
        let secrets: Vec<blst_scalar> =
            secrets().into_iter().chain(around).map(|secret| secret.to_blst()).collect();
        let secrets: Vec<&blst_scalar> = secrets.iter().collect();
        for count in [0, 1, 2, secrets.len()] {
            let alone: Vec<blst_p2> = secrets[..count].iter().map(|secret| multiples.times(secret)).collect();
            assert_eq!(multiples.times_each(&secrets[..count]), alone);
        }
    }

    #[test]
    fn digits_stand_for_their_number() {
        for secret in secrets() {
            let digits = digits(&secret.to_blst().b);
            assert!(digits.iter().all(|digit| (-16..16).contains(digit)));
            let base = Scalar::from_u64(32);
            let value = digits.iter().rev().fold(Scalar::from_u64(0), |value, digit| {
                let shifted =
                    Scalar::from_u64((i64::from(*digit) + 16) as u64).subtract(&Scalar::from_u64(16));
                value.multiply(&base).add(&shifted)
            });
            assert_eq!(value.to_blst(), secret.to_blst());
        }
    }
}
