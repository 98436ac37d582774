//! Verifies many signatures Sᵢ with keys Kᵢ at once: e(g, Σ rᵢ·Sᵢ) = Π e(Σ rᵢ·Kᵢ, H(m)). The product has one pairing per message m.
//!
//! With random 64-bit coefficients rᵢ, a batch with an invalid signature passes with probability 2⁻⁶⁴. But a signature may have a component
//! outside the subgroup. Such a component can have a small order, and the check does not reliably detect it. So every signature also needs
//! a subgroup check, either by itself or in a batch (`mixture.rs`).

use std::collections::BTreeMap;

use blst::{MultiPoint, blst_fp12, blst_p1_affine, blst_p2, blst_p2_affine, min_pk};

use super::Coefficients;
use super::coefficients::COEFFICIENT_BYTES;
use super::mixture::{Factor, mix};
use crate::HashedMessage;
use crate::native::points::{self, Curve, G1, G2};
use crate::native::public_multiples;
use crate::signature::is_identity;

/// A failed batch of at most this size is verified one signature at a time, because further bisection would save nothing.
const MAX_VERIFIED_SINGLY: usize = 8;

/// The number of signatures at which the batched subgroup check becomes faster than checking each signature.
const MIN_FOR_BATCHED_SUBGROUP_CHECK: usize = 40;

/// The largest multi-scalar multiplication, in number of points, for which `public_multiples::sums` is faster than blst.
const MAX_TERMS_OF_SHORT_SUM: usize = 4;

/// One signature to verify, with its key and message.
///
/// The key must be in the subgroup and must not be the identity. The same holds for the signature, except in the `check_subgroup_*`
/// methods, which check it themselves.
#[derive(Clone, Copy)]
pub(crate) struct Entry {
    pub(crate) key: min_pk::PublicKey,
    /// The index of the signed message, as returned by [`Verifier::message`].
    pub(crate) message: usize,
    pub(crate) signature: min_pk::Signature,
}

/// The result of verifying one entry's signature.
#[derive(Clone, Copy, Default)]
pub(crate) struct Verdict {
    pub(crate) holds: bool,
    /// How many pairing checks, batched or individual, included this signature. This shows how much work its verification took.
    pub(crate) checks: usize,
}

/// Verifies signatures singly or in batches, and hashes each distinct message only once.
pub(crate) struct Verifier<'a> {
    /// The random coefficients for batch checks. With `None`, each signature is verified by itself.
    coefficients: Option<Coefficients>,
    message_numbers: BTreeMap<&'a [u8], usize>,
    hashes: Vec<blst_p2_affine>,
}

impl<'a> Verifier<'a> {
    /// Creates a verifier with no registered messages. Without `coefficients` for batch checks, it verifies each signature individually.
    pub(crate) fn new(coefficients: Option<Coefficients>) -> Verifier<'a> {
        Verifier { coefficients, message_numbers: BTreeMap::new(), hashes: Vec::new() }
    }

    /// Registers a message, and returns the index by which entries refer to it.
    pub(crate) fn message(&mut self, message: &'a [u8]) -> usize {
        self.message_with(message, None)
    }

    /// Registers a message, and returns its index. If `hashed` is given, the message is not hashed again.
    pub(crate) fn message_with(&mut self, message: &'a [u8], hashed: Option<&HashedMessage>) -> usize {
        *self.message_numbers.entry(message).or_insert_with(|| {
            let hashed = hashed.copied().unwrap_or_else(|| HashedMessage::new(message));
            self.hashes.push(hashed.0);
            self.hashes.len() - 1
        })
    }

    /// Looks up the hash of a registered message. The hash is a curve point.
    pub(crate) fn hash(&self, message_number: usize) -> HashedMessage {
        HashedMessage(self.hashes[message_number])
    }

    /// Whether the signatures of all entries are valid. Checking all entries at once needs random coefficients. If the verifier has no
    /// source of such coefficients, it checks each entry separately.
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

    /// Checks that every signature is in the subgroup and is not the identity. Returns `None` if that check fails. Otherwise returns
    /// whether all signatures are valid.
    pub(crate) fn check_subgroup_and_verify_all(&mut self, entries: &[Entry]) -> Option<bool> {
        if entries.len() >= MIN_FOR_BATCHED_SUBGROUP_CHECK
            && let Some(coefficients) = &mut self.coefficients
        {
            if entries.iter().any(|entry| is_identity(&entry.signature)) {
                return None;
            }
            // `mix` multiplies each signature by a random factor, and adds the products. It also does the subgroup check.
            let factors = coefficients.factors(entries.len());
            let signature_sum = mix(&signatures(entries), &factors)?;
            // `verify_mixture` takes only unsigned factors, so for a negative factor negate the key instead: (-k)·P = k·(-P).
            let (adjusted_entries, magnitudes) = move_signs_to_keys(entries, &factors);
            return Some(self.verify_mixture(&signature_sum, &adjusted_entries, &magnitudes, Factor::BITS));
        }
        if entries.iter().all(|entry| is_nonzero_in_subgroup(&entry.signature)) {
            Some(self.all_hold(entries))
        } else {
            None
        }
    }

    /// Returns whether each entry's signature is in the subgroup and valid.
    pub(crate) fn check_subgroup_and_verify_each(&mut self, entries: &[Entry]) -> Vec<bool> {
        let all_hold = self.check_subgroup_and_verify_all(entries);
        if all_hold == Some(true) {
            return vec![true; entries.len()];
        }
        // The batch has failed the subgroup check (`None`) or the pairing check (`Some(false)`). A signature is invalid if it is outside
        // the subgroup or is the identity. Verify only the other signatures.
        let positions: Vec<usize> = (0..entries.len())
            .filter(|position| is_nonzero_in_subgroup(&entries[*position].signature))
            .collect();
        let in_subgroup: Vec<Entry> = positions.iter().map(|position| entries[*position]).collect();
        let mut are_valid = vec![false; entries.len()];
        for (position, verdict) in positions.into_iter().zip(self.verify(&in_subgroup)) {
            are_valid[position] = verdict.holds;
        }
        are_valid
    }

    /// Returns a verdict for each entry. If all signatures are valid, a single batch check is enough.
    pub(crate) fn verify(&mut self, entries: &[Entry]) -> Vec<Verdict> {
        let mut verdicts = vec![Verdict::default(); entries.len()];
        if self.coefficients.is_some() && entries.len() > 1 {
            self.verify_batch(entries, &mut verdicts);
        } else {
            self.verify_each(entries, &mut verdicts);
        }
        verdicts
    }

    /// Verifies the entries as one batch, and searches for the invalid entries if the batch fails.
    fn verify_batch(&mut self, entries: &[Entry], verdicts: &mut [Verdict]) {
        verdicts.iter_mut().for_each(|verdict| verdict.checks += 1);
        if self.all_hold(entries) {
            verdicts.iter_mut().for_each(|verdict| verdict.holds = true);
        } else {
            self.find_invalid(entries, verdicts);
        }
    }

    /// Finds the invalid entries of a failed batch by bisection. An entry is marked as invalid only after it has failed a check by itself.
    fn find_invalid(&mut self, entries: &[Entry], verdicts: &mut [Verdict]) {
        if entries.len() <= MAX_VERIFIED_SINGLY {
            return self.verify_each(entries, verdicts);
        }
        let middle = entries.len() / 2;
        let (left, right) = verdicts.split_at_mut(middle);
        // If the batch check of a half fails, `verify_batch` calls `find_invalid` on that half.
        self.verify_batch(&entries[..middle], left);
        if left.iter().all(|verdict| verdict.holds) {
            // The left half is valid, so the right half must have an invalid entry. Skip the batch check of the right half.
            self.find_invalid(&entries[middle..], right);
        } else {
            self.verify_batch(&entries[middle..], right);
        }
    }

    fn verify_each(&self, entries: &[Entry], verdicts: &mut [Verdict]) {
        for (entry, verdict) in entries.iter().zip(verdicts) {
            verdict.checks += 1;
            verdict.holds = self.holds(entry);
        }
    }

    fn holds(&self, entry: &Entry) -> bool {
        pairings_match(&[self.hashes[entry.message]], &[entry.key.into()], &entry.signature.into())
    }

    /// Whether a random linear combination of the signatures in `entries` verifies against their keys and messages. `coefficients` has
    /// `COEFFICIENT_BYTES` random bytes for each entry.
    fn combination_holds(&self, entries: &[Entry], coefficients: &[u8]) -> bool {
        let bits = COEFFICIENT_BYTES * 8;
        let signature_sum = signatures(entries).mult(coefficients, bits);
        self.verify_mixture(&signature_sum, entries, coefficients, bits)
    }

    /// Runs the batch's pairing check. `mixture` is the weighted sum of the entries' signatures. The weights are in `scalars`, and `bits`
    /// is the bit length of each weight.
    fn verify_mixture(&self, mixture: &blst_p2, entries: &[Entry], scalars: &[u8], bits: usize) -> bool {
        let signature: blst_p2_affine = min_pk::AggregateSignature::from(*mixture).to_signature().into();
        let terms = || entries.iter().zip(scalars.chunks_exact(bits.div_ceil(8)));
        // Entries with the same message share one pairing, because e(K, H)·e(K′, H) = e(K + K′, H).
        let mut by_message: BTreeMap<usize, Terms<G1>> = BTreeMap::new();
        for (entry, scalar) in terms() {
            by_message.entry(entry.message).or_default().push(entry.key.into(), scalar);
        }
        if by_message.len() > 1 {
            // Entries with the same key can share a pairing instead, because e(K, H)·e(K, H′) = e(K, H + H′). Adding hashes is slower than
            // adding keys. So group by key only if that at least halves the number of pairings.
            let mut by_key: BTreeMap<[u64; 6], (blst_p1_affine, Terms<G2>)> = BTreeMap::new();
            for (entry, scalar) in terms() {
                let key: blst_p1_affine = entry.key.into();
                // The keys K and −K have the same x-coordinate, so they fall into one group. The group stores only its first key. If this
                // entry's key is the negation of the stored key, negate the hash, because e(−K, H) = e(K, −H).
                let x_coordinate = key.x.l;
                let (stored_key, hash_terms) =
                    by_key.entry(x_coordinate).or_insert_with(|| (key, Terms::default()));
                let is_negated = *stored_key != key;
                hash_terms.push(G2::negate_if(is_negated, &self.hashes[entry.message]), scalar);
            }
            if 2 * by_key.len() <= by_message.len() {
                let (keys, hash_terms): (Vec<_>, Vec<_>) = by_key.into_values().unzip();
                return pairings_match(&sums(&hash_terms, bits), &keys, &signature);
            }
        }
        let (messages, key_terms): (Vec<_>, Vec<_>) = by_message.into_iter().unzip();
        let hashes: Vec<_> = messages.into_iter().map(|message| self.hashes[message]).collect();
        pairings_match(&hashes, &sums(&key_terms, bits), &signature)
    }
}

/// The terms of a multi-scalar multiplication: the points, and their concatenated little-endian scalars.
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

    /// Returns the terms of the sum Σ scalarᵢ·pointᵢ as `(point, scalar)` pairs. The scalars are decoded from little-endian integers of
    /// `scalar_length` bytes each.
    fn pairs(&self, scalar_length: usize) -> Vec<(C::Affine, u128)> {
        let Terms(points, scalar_bytes) = self;
        let from_little_endian =
            |scalar: &[u8]| scalar.iter().rev().fold(0, |value, byte| value << 8 | u128::from(*byte));
        let scalars = scalar_bytes.chunks_exact(scalar_length).map(from_little_endian);
        points.iter().copied().zip(scalars).collect()
    }
}

/// Computes Σ scalarᵢ·pointᵢ for each list of terms. No list may be empty.
fn sums<C: Curve>(term_lists: &[Terms<C>], bits: usize) -> Vec<C::Affine> {
    let are_all_lists_short =
        term_lists.iter().all(|Terms(points, _)| points.len() <= MAX_TERMS_OF_SHORT_SUM);
    let sums: Vec<C::Projective> = if are_all_lists_short {
        let pairs: Vec<_> = term_lists.iter().map(|terms| terms.pairs(bits.div_ceil(8))).collect();
        public_multiples::sums::<C>(&pairs)
    } else {
        term_lists.iter().map(|Terms(points, scalars)| C::sum_of_products(points, scalars, bits)).collect()
    };
    C::to_affine(&sums)
}

/// Makes the batch's random scalars (`factors`) non-negative, by negating the public key of each entry whose scalar is negative. Returns
/// the adjusted entries, and the concatenated bytes of the scalars' absolute values.
fn move_signs_to_keys(entries: &[Entry], factors: &[Factor]) -> (Vec<Entry>, Vec<u8>) {
    let mut adjusted_entries = Vec::with_capacity(entries.len());
    let mut magnitudes = Vec::new();
    for (entry, factor) in entries.iter().zip(factors) {
        let (is_negative, magnitude) = factor.sign_and_magnitude();
        magnitudes.extend(magnitude);
        let key = if is_negative { G1::negate(&entry.key.into()).into() } else { entry.key };
        adjusted_entries.push(Entry { key, ..*entry });
    }
    (adjusted_entries, magnitudes)
}

fn signatures(entries: &[Entry]) -> Vec<blst_p2_affine> {
    entries.iter().map(|entry| entry.signature.into()).collect()
}

/// Whether the signature is in the subgroup and is not the identity. The caller must have checked that the signature is on the curve.
pub(crate) fn is_nonzero_in_subgroup(signature: &min_pk::Signature) -> bool {
    signature.validate(true).is_ok()
}

/// Whether e(g, signature) = Π e(keyᵢ, hashᵢ).
///
/// Returns false if any point is the identity, because a pairing with the identity proves nothing. In a batch, the keys and the signature
/// are randomly weighted sums, which can be the identity by chance. The caller then verifies the entries separately.
fn pairings_match(hashes: &[blst_p2_affine], keys: &[blst_p1_affine], signature: &blst_p2_affine) -> bool {
    let identity = blst_p2_affine::default();
    if *signature == identity || hashes.contains(&identity) || keys.contains(&blst_p1_affine::default()) {
        return false;
    }
    let left = blst_fp12::miller_loop(signature, &points::generator());
    let right = blst_fp12::miller_loop_n(hashes, keys);
    blst_fp12::finalverify(&left, &right)
}
