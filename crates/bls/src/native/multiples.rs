//! Multiplies one fixed point by many secrets, using a table of the point's multiples. This is three times as fast as double-and-add.
//!
//! A secret is written as Σ dᵢ·32ⁱ, with digits dᵢ from −16 to 15. The position i of a digit is called its *place*. For each place, the
//! table holds the point's multiples 1·32ⁱ to 16·32ⁱ.
//!
//! For each digit, a multiplication reads all 16 entries of the place and does one addition. So the running time does not depend on the
//! secret.

use std::sync::LazyLock;

use blst::{blst_fp2, blst_p1, blst_p2, blst_p2_affine, blst_scalar};
use subtle::{Choice, ConstantTimeEq};
use zeroize::Zeroizing;

use super::field;
use super::points::{Curve, G1, G2, generator};

/// Bits of a digit.
const WIDTH: usize = 5;
/// The largest absolute value of a digit. Digits range from −16 to 15.
const MAX_MAGNITUDE: usize = 1 << (WIDTH - 1);
/// The number of digit positions in a secret. 255 bits make 51 digits of 5 bits each, and a carry needs one more digit.
const PLACES: usize = 52;

/// Multiplies the generator by `secret`. The result is the secret's public key. Runs in constant time.
pub(crate) fn of_generator(secret: &blst_scalar) -> blst_p1 {
    static MULTIPLES: LazyLock<Multiples<G1>> = LazyLock::new(|| Multiples::new(&generator()));
    MULTIPLES.times(secret)
}

/// A precomputed table of one point's multiples.
pub(crate) struct Multiples<C: Curve>(Vec<C::Affine>);

impl<C: Curve> Multiples<C> {
    /// Builds a table of the multiples of `point`. The table has one row for each place of a base-32 scalar. A row holds 1 to 16 times its
    /// place's unit. The first place's unit is `point`. Building the table costs about as much as a dozen scalar multiplications.
    pub(crate) fn new(point: &C::Affine) -> Multiples<C> {
        let mut multiples = Vec::with_capacity(PLACES * MAX_MAGNITUDE);
        let mut unit = *point;
        for _ in 0..PLACES {
            let mut multiple = C::Projective::default();
            for _ in 0..MAX_MAGNITUDE {
                multiple = C::add(&multiple, &unit);
                multiples.push(multiple);
            }
            // `multiple` is now 16·unit, so doubling it gives the next place's unit, 32·unit.
            unit = C::to_affine(&[C::double(&multiple)])[0];
        }
        Multiples(C::to_affine(&multiples))
    }

    /// Multiplies the table's point by the secret. Runs in constant time.
    pub(crate) fn times(&self, secret: &blst_scalar) -> C::Projective {
        let digits = Zeroizing::new(signed_digits(&secret.b));
        // The table has one row of multiples for each digit position. The digit chooses one entry of its row.
        let rows_and_digits = self.0.chunks_exact(MAX_MAGNITUDE).zip(digits.iter());
        rows_and_digits.fold(C::Projective::default(), |sum, (multiples, digit)| {
            C::add(&sum, &choose::<C>(multiples, *digit))
        })
    }
}

impl Multiples<G2> {
    /// Multiplies the table's point by each secret. Runs in constant time, and takes two thirds of the time of calling
    /// [`times`](Multiples::times) for each secret.
    ///
    /// Each secret is written in signed base-32 digits, and each digit position (*place*) adds one term to a running sum. The sums stay in
    /// affine form, so all additions of one place can share one field inversion.
    ///
    /// The affine formula fails if the sum and the term are equal or opposite. Both are multiples of the table's point P, say s·P and t·P.
    /// Before the last place, a non-zero term is larger than the sum (at place i, |s| < 32ⁱ ≤ |t|), so the formula cannot fail. At the last
    /// place, s and t can wrap around the group order, so that place uses the complete formula.
    pub(crate) fn times_each(&self, secrets: &[&blst_scalar]) -> Vec<blst_p2> {
        let digit_lists =
            Zeroizing::new(secrets.iter().map(|secret| signed_digits(&secret.b)).collect::<Vec<_>>());
        let table_entry =
            |place: usize, digit| choose::<G2>(&self.0[place * MAX_MAGNITUDE..][..MAX_MAGNITUDE], digit);
        let mut sums = vec![blst_p2_affine::default(); secrets.len()];
        let mut terms = sums.clone();
        let mut inverses = vec![blst_fp2::default(); secrets.len()];
        // For each secret, the bitwise OR of the digits that were processed so far. While this value is zero, the sum for that secret is
        // still the identity.
        let mut digits_or = Zeroizing::new(vec![0_i8; secrets.len()]);
        for place in 0..PLACES - 1 {
            for (index, digits) in digit_lists.iter().enumerate() {
                terms[index] = table_entry(place, digits[place]);
                // The divisor term.x − sum.x is zero only if both points are the identity. In that case, use a dummy point as the sum, to
                // avoid dividing by zero.
                let are_both_identities = digits_or[index].ct_eq(&0) & digits[place].ct_eq(&0);
                let mut sum_or_dummy = sums[index];
                G2::assign_if(are_both_identities, &mut sum_or_dummy, &self.0[0]);
                // Store the difference for now. `invert_all` below replaces it with its inverse.
                inverses[index] = field::subtract(&terms[index].x, &sum_or_dummy.x);
            }
            field::invert_all(&mut inverses);
            for (index, digits) in digit_lists.iter().enumerate() {
                let are_identities = [digits_or[index].ct_eq(&0), digits[place].ct_eq(&0)];
                sums[index] = add_affine([&sums[index], &terms[index]], &inverses[index], are_identities);
                digits_or[index] |= digits[place];
            }
        }
        let add_last_place = |(sum, digits): (_, &[i8; PLACES])| {
            G2::add(&G2::to_projective(sum), &table_entry(PLACES - 1, digits[PLACES - 1]))
        };
        let products = sums.iter().zip(digit_lists.iter()).map(add_last_place).collect();
        field::erase(
            sums.iter_mut()
                .chain(&mut terms)
                .flat_map(|point| [&mut point.x, &mut point.y])
                .chain(&mut inverses),
        );
        products
    }
}

/// Adds two affine points with different x-coordinates, in constant time. `inverse` is 1/(right.x − left.x), and `are_identities` says
/// which of the points are the identity.
fn add_affine(
    [left, right]: [&blst_p2_affine; 2],
    inverse: &blst_fp2,
    are_identities: [Choice; 2],
) -> blst_p2_affine {
    let slope = field::multiply(&field::subtract(&right.y, &left.y), inverse);
    let x = field::subtract(&field::subtract(&field::square(&slope), &left.x), &right.x);
    let y = field::subtract(&field::multiply(&slope, &field::subtract(&left.x, &x)), &left.y);
    let mut sum = blst_p2_affine { x, y };
    // The formula above does not hold for the identity. If one point is the identity, the sum is the other point.
    let [is_left_identity, is_right_identity] = are_identities;
    G2::assign_if(is_left_identity, &mut sum, right);
    G2::assign_if(is_right_identity, &mut sum, left);
    sum
}

/// Converts a little-endian number to signed base-32 digits from −16 to 15, with the lowest digit first.
fn signed_digits(number: &[u8; 32]) -> [i8; PLACES] {
    let mut carry = 0;
    std::array::from_fn(|place| {
        // Each digit takes `WIDTH` (5) bits of the number. These bits can span two bytes.
        let byte = place * WIDTH / 8;
        let bit = place * WIDTH % 8;
        let next = number.get(byte + 1).copied().unwrap_or_default();
        let bits = u16::from_le_bytes([number[byte], next]) >> bit;
        let unsigned_digit = (bits & 0b1_1111) as i8;
        let digit = unsigned_digit + carry;
        // The carry is 1 if the digit is 16 or more, and 0 otherwise. The shift computes this without a branch. A carry takes 32 from this
        // digit, and adds 1 to the next digit.
        carry = (digit + MAX_MAGNITUDE as i8) >> WIDTH;
        digit - (carry << WIDTH)
    })
}

/// Looks up the table entry for a signed digit in constant time. Returns the identity for the digit zero.
fn choose<C: Curve>(multiples: &[C::Affine], digit: i8) -> C::Affine {
    // Compute the digit's absolute value without a branch. `sign` is −1 for a negative digit, and 0 otherwise.
    let sign = digit >> 7;
    let magnitude = ((digit ^ sign) - sign) as u8;
    let mut chosen = C::Affine::default();
    for (number, multiple) in (1u8..).zip(multiples) {
        C::assign_if(number.ct_eq(&magnitude), &mut chosen, multiple);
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
            let digits = signed_digits(&secret.to_blst().b);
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
