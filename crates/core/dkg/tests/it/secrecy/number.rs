//! Numbers modulo the group's order, with which a listener computes: `bls` has no need to subtract or divide.

use std::collections::BTreeMap;

/// A number modulo the order of BLS12-381's groups: four words, the lowest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Number([u64; 4]);

const ORDER: [u64; 4] =
    [0xffff_ffff_0000_0001, 0x53bd_a402_fffe_5bfe, 0x3339_d808_09a1_d805, 0x73ed_a753_299d_7d48];

/// −1/order modulo 2⁶⁴, for Montgomery's multiplication.
const INVERSE: u64 = 0xffff_fffe_ffff_ffff;

/// 2⁵¹² modulo the order.
const SQUARE: Number = {
    let (mut power, mut doublings) = (Number([1, 0, 0, 0]), 0);
    while doublings < 512 {
        power = power.double();
        doublings += 1;
    }
    power
};

impl Number {
    pub(crate) const ZERO: Number = Number([0; 4]);
    pub(crate) const ONE: Number = Number([1, 0, 0, 0]);

    /// Big-endian, as all scalars travel; whatever it is, it counts modulo the order.
    pub(crate) fn from_bytes(bytes: &[u8; 32]) -> Number {
        let word = |position: usize| {
            let start = 24 - 8 * position;
            u64::from_be_bytes(bytes[start..start + 8].try_into().expect("eight bytes"))
        };
        Number([word(0), word(1), word(2), word(3)]).reduce().reduce().reduce()
    }

    pub(crate) fn to_bytes(self) -> [u8; 32] {
        let mut bytes = [0; 32];
        for (position, word) in self.0.iter().rev().enumerate() {
            bytes[8 * position..8 * position + 8].copy_from_slice(&word.to_be_bytes());
        }
        bytes
    }

    pub(crate) fn small(number: u8) -> Number {
        Number([number.into(), 0, 0, 0])
    }

    pub(crate) fn add(self, other: Number) -> Number {
        let (mut sum, mut carry) = (self.0, 0u128);
        for (word, other) in sum.iter_mut().zip(other.0) {
            carry += u128::from(*word) + u128::from(other);
            *word = carry as u64;
            carry >>= 64;
        }
        Number(sum).reduce()
    }

    pub(crate) fn minus(self) -> Number {
        if self == Number::ZERO { self } else { Number(subtract(ORDER, self.0).0) }
    }

    pub(crate) fn subtract(self, other: Number) -> Number {
        self.add(other.minus())
    }

    pub(crate) fn multiply(self, other: Number) -> Number {
        self.times(other).times(SQUARE)
    }

    /// One divided by it; nothing for zero.
    pub(crate) fn inverse(self) -> Option<Number> {
        if self == Number::ZERO {
            return None;
        }
        // By Fermat's little theorem.
        let (exponent, _) = subtract(ORDER, [2, 0, 0, 0]);
        let bits = (0..256).rev().map(|bit| exponent[bit / 64] >> (bit % 64) & 1 == 1);
        Some(bits.fold(Number::ONE, |power, is_set| {
            let square = power.multiply(power);
            if is_set { square.multiply(self) } else { square }
        }))
    }

    /// `self · other / 2²⁵⁶`.
    fn times(self, other: Number) -> Number {
        let wide = u128::from;
        let mut total = [0u64; 5];
        for factor in other.0 {
            let mut carry = 0;
            for (word, one) in total.iter_mut().zip(self.0) {
                carry += wide(*word) + wide(one) * wide(factor);
                *word = carry as u64;
                carry >>= 64;
            }
            carry += wide(total[4]);
            let top = [carry as u64, (carry >> 64) as u64];
            let multiple = total[0].wrapping_mul(INVERSE);
            let mut carry = (wide(total[0]) + wide(multiple) * wide(ORDER[0])) >> 64;
            for position in 1..4 {
                carry += wide(total[position]) + wide(multiple) * wide(ORDER[position]);
                total[position - 1] = carry as u64;
                carry >>= 64;
            }
            carry += wide(top[0]);
            total[3] = carry as u64;
            total[4] = top[1] + (carry >> 64) as u64;
        }
        Number([total[0], total[1], total[2], total[3]]).reduce()
    }

    const fn double(self) -> Number {
        let [a, b, c, d] = self.0;
        Number([a << 1, b << 1 | a >> 63, c << 1 | b >> 63, d << 1 | c >> 63]).reduce()
    }

    /// Once less the order, if it is not below it.
    const fn reduce(self) -> Number {
        let (less, is_negative) = subtract(self.0, ORDER);
        if is_negative { self } else { Number(less) }
    }
}

const fn subtract(from: [u64; 4], what: [u64; 4]) -> ([u64; 4], bool) {
    let (mut rest, mut borrow, mut position) = ([0; 4], false, 0);
    while position < 4 {
        let (once, first) = from[position].overflowing_sub(what[position]);
        let (twice, second) = once.overflowing_sub(borrow as u64);
        rest[position] = twice;
        borrow = first || second;
        position += 1;
    }
    (rest, borrow)
}

/// The value at `at` of the polynomial through these points, by Lagrange's formula.
pub(crate) fn interpolate(points: &[(u8, Number)], at: u8) -> Number {
    let weight = |place: u8| {
        let others = points.iter().map(|(other, _)| *other).filter(|other| *other != place);
        others.fold(Number::ONE, |weight, other| {
            weight.multiply(difference(at, other)).multiply(inverse_difference(place, other))
        })
    };
    points.iter().fold(Number::ZERO, |sum, (place, value)| sum.add(value.multiply(weight(*place))))
}

/// Its coefficients, the constant one first.
pub(crate) fn coefficients(points: &[(u8, Number)]) -> Vec<Number> {
    let mut sum = vec![Number::ZERO; points.len()];
    for (place, value) in points {
        let mut product = vec![*value];
        for (other, _) in points.iter().filter(|(other, _)| other != place) {
            // Times (x − other) / (place − other).
            let factor = inverse_difference(*place, *other);
            let shifted = [&[Number::ZERO][..], &product].concat();
            let lowered = product.iter().map(|one| one.multiply(Number::small(*other).minus()));
            let lowered = lowered.chain([Number::ZERO]);
            product = shifted.iter().zip(lowered).map(|(a, b)| a.add(b).multiply(factor)).collect();
        }
        sum = sum.iter().zip(product).map(|(a, b)| a.add(b)).collect();
    }
    sum
}

fn difference(one: u8, other: u8) -> Number {
    Number::small(one).subtract(Number::small(other))
}

fn inverse_difference(one: u8, other: u8) -> Number {
    thread_local! {
        static KNOWN: std::cell::RefCell<BTreeMap<u8, Number>> = const { std::cell::RefCell::new(BTreeMap::new()) };
    }
    let size = one.abs_diff(other);
    let inverse = KNOWN.with_borrow_mut(|known| {
        *known.entry(size).or_insert_with(|| Number::small(size).inverse().expect("two places differ"))
    });
    if one > other { inverse } else { inverse.minus() }
}

#[test]
fn numbers_are_those_of_the_keys() {
    let mut randomness = sim::ceremony::randomness(4);
    let mut key = || bls::SecretKey::random(&mut randomness).expect("good randomness");
    let (one, other) = (key(), key());
    let number = |key: &bls::SecretKey| Number::from_bytes(&key.to_bytes());
    let (a, b) = (number(&one), number(&other));
    assert_eq!(a.to_bytes(), *one.to_bytes());
    assert_eq!(a.add(b), number(&bls::SecretKey::sum([&one, &other]).expect("not zero")));
    assert_eq!(a.multiply(b).multiply(b.inverse().expect("not zero")), a);
    assert_eq!(a.subtract(b).add(b), a);
    let places = [1, 2].map(|place| bls::ShareIndex::new(place).expect("not zero"));
    let whole = bls::recover(&[(places[0], one), (places[1], other)]).expect("not zero");
    assert_eq!(interpolate(&[(1, a), (2, b)], 0), number(&whole));
    assert_eq!(coefficients(&[(1, a), (2, b)]), [number(&whole), b.subtract(a)]);
}
