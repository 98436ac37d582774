//! The check e(g, Σ rᵢ·Sᵢ) = Π e(Σ rᵢ·Kᵢ, H(m)) over signatures Sᵢ with keys Kᵢ, one factor per message m.
//!
//! With random 64-bit rᵢ it holds for a batch with an invalid signature with a probability of 2⁻⁶⁴. It does not detect parts
//! of a signature outside the subgroup, whose order has small factors. So every signature must also be checked for the
//! subgroup, one by one or by the sums of the combination (`mixture.rs`).

use std::collections::BTreeMap;

use blst::{MultiPoint, blst_fp12, blst_p1_affine, blst_p2, blst_p2_affine, min_pk};

use super::Coefficients;
use super::coefficients::COEFFICIENT_BYTES;
use super::mixture::{Factor, mix};
use crate::HashedMessage;
use crate::native::points::{self, Curve, G1, G2};
use crate::native::public_multiples;
use crate::signature::is_identity;

/// Failed batches up to this size are verified one by one: halving further would save nothing.
const SINGLY: usize = 8;

/// Signatures from which on it costs less to check sums of them for the subgroup than each.
const MANY: usize = 40;

/// Terms of a sum up to which it costs less to prepare all sums' points together.
const FEW: usize = 4;

/// One signature to verify. The key is in its subgroup and not the identity, and so is the signature where nothing else
/// is said.
#[derive(Clone, Copy)]
pub(crate) struct Entry {
    pub(crate) key: min_pk::PublicKey,
    /// The message's number, from [`Verifier::message`].
    pub(crate) message: usize,
    pub(crate) signature: min_pk::Signature,
}

/// The result for one entry.
#[derive(Clone, Copy, Default)]
pub(crate) struct Verdict {
    pub(crate) holds: bool,
    /// The checks its signature went through, alone or with others.
    pub(crate) checks: usize,
}

/// Verifies signatures over messages that it hashes once each.
pub(crate) struct Verifier<'a> {
    /// Without coefficients nothing is verified jointly.
    coefficients: Option<Coefficients>,
    numbers: BTreeMap<&'a [u8], usize>,
    hashes: Vec<blst_p2_affine>,
}

impl<'a> Verifier<'a> {
    pub(crate) fn new(coefficients: Option<Coefficients>) -> Verifier<'a> {
        Verifier { coefficients, numbers: BTreeMap::new(), hashes: Vec::new() }
    }

    /// The number under which this verifier knows the message.
    pub(crate) fn message(&mut self, message: &'a [u8]) -> usize {
        self.message_with(message, None)
    }

    /// The same for a message whose hash may be known.
    pub(crate) fn message_with(&mut self, message: &'a [u8], hashed: Option<&HashedMessage>) -> usize {
        *self.numbers.entry(message).or_insert_with(|| {
            self.hashes.push(hashed.copied().unwrap_or_else(|| HashedMessage::new(message)).0);
            self.hashes.len() - 1
        })
    }

    /// The hash of the message with that number.
    pub(crate) fn hash(&self, message: usize) -> HashedMessage {
        HashedMessage(self.hashes[message])
    }

    /// Whether all entries hold, in one check.
    pub(crate) fn all_hold(&mut self, entries: &[Entry]) -> bool {
        match (entries, &mut self.coefficients) {
            ([], _) => true,
            ([entry], _) => self.holds(entry),
            (_, None) => entries.iter().all(|entry| self.holds(entry)),
            (_, Some(coefficients)) => {
                let scalars = coefficients.take(entries.len());
                self.combination_holds(entries, &scalars)
            }
        }
    }

    /// The same for signatures of which nothing is known but that they are on the curve. None if one is the identity or
    /// outside the subgroup.
    pub(crate) fn all_hold_unchecked(&mut self, entries: &[Entry]) -> Option<bool> {
        match &mut self.coefficients {
            Some(coefficients) if entries.len() >= MANY => {
                if entries.iter().any(|entry| is_identity(&entry.signature)) {
                    return None;
                }
                let factors = coefficients.factors(entries.len());
                let mixture = mix(&signatures(entries), &factors)?;
                let (entries, amounts) = with_amounts(entries, &factors);
                Some(self.combination_is(&mixture, &entries, &amounts, Factor::BITS))
            }
            _ => entries.iter().all(|entry| is_sound(&entry.signature)).then(|| self.all_hold(entries)),
        }
    }

    /// Which entries hold, of which nothing is known but that their signatures are on the curve.
    pub(crate) fn judge_unchecked(&mut self, entries: &[Entry]) -> Vec<bool> {
        let all_hold = self.all_hold_unchecked(entries);
        if all_hold == Some(true) {
            return vec![true; entries.len()];
        }
        // Where all are in the subgroup that is known already, but it costs little beside the search.
        let sound: Vec<bool> = entries.iter().map(|entry| is_sound(&entry.signature)).collect();
        let checked: Vec<Entry> =
            entries.iter().zip(&sound).filter(|(_, sound)| **sound).map(|(entry, _)| *entry).collect();
        let mut verdicts = self.judge(&checked).into_iter();
        sound.into_iter().map(|sound| sound && verdicts.next().is_some_and(|verdict| verdict.holds)).collect()
    }

    /// Which entries hold. Costs one check if all do.
    pub(crate) fn judge(&mut self, entries: &[Entry]) -> Vec<Verdict> {
        let mut verdicts = vec![Verdict::default(); entries.len()];
        if self.coefficients.is_some() && entries.len() > 1 {
            self.judge_jointly(entries, &mut verdicts);
        } else {
            self.judge_singly(entries, &mut verdicts);
        }
        verdicts
    }

    fn judge_jointly(&mut self, entries: &[Entry], verdicts: &mut [Verdict]) {
        verdicts.iter_mut().for_each(|verdict| verdict.checks += 1);
        if self.all_hold(entries) {
            verdicts.iter_mut().for_each(|verdict| verdict.holds = true);
        } else {
            self.find_false(entries, verdicts);
        }
    }

    /// Halves entries that do not hold together until they are few, then checks each. No signer is blamed by
    /// inference.
    fn find_false(&mut self, entries: &[Entry], verdicts: &mut [Verdict]) {
        if entries.len() <= SINGLY {
            return self.judge_singly(entries, verdicts);
        }
        let middle = entries.len() / 2;
        let (left, right) = verdicts.split_at_mut(middle);
        self.judge_jointly(&entries[..middle], left);
        if left.iter().all(|verdict| verdict.holds) {
            // So what is false is on the right, and checking that half as a whole can be left out.
            self.find_false(&entries[middle..], right);
        } else {
            self.judge_jointly(&entries[middle..], right);
        }
    }

    fn judge_singly(&self, entries: &[Entry], verdicts: &mut [Verdict]) {
        for (entry, verdict) in entries.iter().zip(verdicts) {
            verdict.checks += 1;
            verdict.holds = self.holds(entry);
        }
    }

    fn holds(&self, entry: &Entry) -> bool {
        balanced(&[self.hashes[entry.message]], &[entry.key.into()], &entry.signature.into())
    }

    /// `scalars` holds one coefficient per entry.
    fn combination_holds(&self, entries: &[Entry], scalars: &[u8]) -> bool {
        let bits = COEFFICIENT_BYTES * 8;
        let mixture = signatures(entries).mult(scalars, bits);
        self.combination_is(&mixture, entries, scalars, bits)
    }

    /// Whether the entries' keys and messages ask for that combination of their signatures, with scalars of so many bits.
    fn combination_is(&self, mixture: &blst_p2, entries: &[Entry], scalars: &[u8], bits: usize) -> bool {
        let signature: blst_p2_affine = min_pk::AggregateSignature::from(*mixture).to_signature().into();
        let terms = || entries.iter().zip(scalars.chunks_exact(bits.div_ceil(8)));
        // e(K, H)·e(K′, H) = e(K + K′, H).
        let mut by_message: BTreeMap<usize, Terms<G1>> = BTreeMap::new();
        for (entry, scalar) in terms() {
            by_message.entry(entry.message).or_default().push(entry.key.into(), scalar);
        }
        if by_message.len() > 1 {
            // e(K, H)·e(K, H′) = e(K, H + H′). Adding up hashes costs more, so there must be fewer keys by far.
            let mut by_key: BTreeMap<[u64; 6], (blst_p1_affine, Terms<G2>)> = BTreeMap::new();
            for (entry, scalar) in terms() {
                let key: blst_p1_affine = entry.key.into();
                // A key and its opposite have the same x.
                let (first, hashes) = by_key.entry(key.x.l).or_insert_with(|| (key, Terms::default()));
                hashes.push(G2::negate_if(*first != key, &self.hashes[entry.message]), scalar);
            }
            if 2 * by_key.len() <= by_message.len() {
                let (keys, hashes): (Vec<_>, Vec<_>) = by_key.into_values().unzip();
                return balanced(&sums(&hashes, bits), &keys, &signature);
            }
        }
        let (messages, keys): (Vec<_>, Vec<_>) = by_message.into_iter().unzip();
        let hashes: Vec<_> = messages.into_iter().map(|message| self.hashes[message]).collect();
        balanced(&hashes, &sums(&keys, bits), &signature)
    }
}

/// Points and what each is multiplied by, little-endian and one after another.
struct Terms<C: Curve>(Vec<C::Affine>, Vec<u8>);

impl<C: Curve> Default for Terms<C> {
    fn default() -> Terms<C> {
        Terms(Vec::new(), Vec::new())
    }
}

impl<C: Curve> Terms<C> {
    fn push(&mut self, point: C::Affine, scalar: &[u8]) {
        self.0.push(point);
        self.1.extend_from_slice(scalar);
    }

    /// The points, each with its scalar of so many bytes.
    fn pairs(&self, bytes: usize) -> Vec<(C::Affine, u128)> {
        let number =
            |scalar: &[u8]| scalar.iter().rev().fold(0, |number, byte| number << 8 | u128::from(*byte));
        self.0.iter().copied().zip(self.1.chunks_exact(bytes).map(number)).collect()
    }
}

/// The sum of each. None is empty.
fn sums<C: Curve>(all: &[Terms<C>], bits: usize) -> Vec<C::Affine> {
    let sums: Vec<C::Projective> = if all.iter().all(|Terms(points, _)| points.len() <= FEW) {
        public_multiples::sums::<C>(
            &all.iter().map(|terms| terms.pairs(bits.div_ceil(8))).collect::<Vec<_>>(),
        )
    } else {
        all.iter().map(|Terms(points, scalars)| C::multiply_each(points, scalars, bits)).collect()
    };
    C::to_affine(&sums)
}

/// The factors' amounts one after another, and the entries with the opposite key where a factor is below zero.
fn with_amounts(entries: &[Entry], factors: &[Factor]) -> (Vec<Entry>, Vec<u8>) {
    let mut amounts = Vec::new();
    let signed = |(entry, factor): (&Entry, &Factor)| {
        let (is_negative, amount) = factor.parts();
        amounts.extend(amount);
        let key = if is_negative { G1::negate(&entry.key.into()).into() } else { entry.key };
        Entry { key, ..*entry }
    };
    (entries.iter().zip(factors).map(signed).collect(), amounts)
}

fn signatures(entries: &[Entry]) -> Vec<blst_p2_affine> {
    entries.iter().map(|entry| entry.signature.into()).collect()
}

/// Whether the signature, which is on the curve, is in the subgroup and not the identity.
pub(crate) fn is_sound(signature: &min_pk::Signature) -> bool {
    signature.validate(true).is_ok()
}

/// Whether e(g, signature) = Π e(keyᵢ, hashᵢ). Never for the identity, in which pairings would say nothing:
/// sums of keys or hashes reach it by chance only, and then the entries are verified one by one.
fn balanced(hashes: &[blst_p2_affine], keys: &[blst_p1_affine], signature: &blst_p2_affine) -> bool {
    let identity = blst_p2_affine::default();
    if *signature == identity || hashes.contains(&identity) || keys.contains(&blst_p1_affine::default()) {
        return false;
    }
    let left = blst_fp12::miller_loop(signature, &points::generator());
    let right = blst_fp12::miller_loop_n(hashes, keys);
    blst_fp12::finalverify(&left, &right)
}
