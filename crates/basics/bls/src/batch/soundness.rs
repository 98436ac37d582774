//! Tests that batch verification rejects invalid signatures, even if an attacker makes their errors cancel out.

use blst::{blst_p2, min_pk};

use super::coefficients::COEFFICIENT_BYTES;
use super::{Coefficients, Entry, Verifier};
use crate::native::Scalar;
use crate::native::points::{self, Curve, G2};
use crate::{HashedMessage, SecretKey};

const MESSAGES: [&[u8]; 3] = [b"one", b"two", b"three"];

/// A small xorshift pseudo-random number generator.
struct Random(u64);

impl Random {
    /// Advances the xorshift generator, and returns a pseudo-random number below `bound`.
    fn below(&mut self, bound: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 >> 16) as usize % bound
    }

    fn seed(&mut self) -> [u8; 32] {
        std::array::from_fn(|_| self.below(256) as u8)
    }
}

/// The claim that a signer has signed a message. `signer` and `message` are indices.
#[derive(Clone, Copy)]
struct Claim {
    signer: usize,
    message: usize,
    signature: blst_p2,
}

/// A set of test keys, with each key's signature of every message.
struct Signers {
    hashes: Vec<HashedMessage>,
    keys: Vec<min_pk::PublicKey>,
    signatures: Vec<[blst_p2; MESSAGES.len()]>,
}

impl Signers {
    fn new(count: u8) -> Signers {
        let secret = |number: u8| SecretKey::from_wide_be(&[number; 40]).expect("not zero");
        // Adding an affine point to the identity converts the point to projective form.
        let to_projective = |signature: crate::Signature| G2::add(&blst_p2::default(), &signature.0.into());
        let sign_all_messages = |number| MESSAGES.map(|message| to_projective(secret(number).sign(message)));
        Signers {
            hashes: MESSAGES.map(HashedMessage::new).into(),
            keys: (1..=count).map(|number| secret(number).public_key().0).collect(),
            signatures: (1..=count).map(sign_all_messages).collect(),
        }
    }

    /// Whether batch verification accepts the signatures in `claims`, each for its claimed signer and message. `seed` determines the
    /// verifier's random coefficients.
    fn passes_batch_check(&self, claims: &[Claim], seed: [u8; 32]) -> bool {
        let mut verifier = Verifier::new(Some(Coefficients::new(seed)));
        let signatures = G2::to_affine(&claims.iter().map(|claim| claim.signature).collect::<Vec<_>>());
        let mut entries = Vec::new();
        for (&Claim { signer, message, .. }, signature) in claims.iter().zip(signatures) {
            entries.push(Entry {
                key: self.keys[signer],
                message: verifier.message_with(MESSAGES[message], Some(&self.hashes[message])),
                signature: signature.into(),
            });
        }
        // A signature that the test has corrupted can be the identity. The verifier then returns `None`, which also counts as a rejection.
        verifier.check_subgroup_and_verify_all(&entries) == Some(true)
    }
}

fn times(point: &blst_p2, factor: u64) -> blst_p2 {
    G2::multiply(point, &Scalar::from_u64(factor))
}

fn minus(left: &blst_p2, right: &blst_p2) -> blst_p2 {
    G2::add(left, &G2::negate(&G2::to_affine(&[*right])[0]))
}

/// The ways to make a batch invalid. An *error* is a curve point that is added to a valid signature.
#[derive(Clone, Copy, Debug)]
enum Wrong {
    OtherMessage,
    OtherKey,
    /// Two signatures are corrupted by opposite amounts, so that their plain sum is still valid.
    Pair,
    /// Corrupts three signatures so that their errors cancel out. A batch check that only added up the signatures would wrongly accept
    /// them.
    Triple,
    /// Adds a·P to one signature and −b·P to another, for an arbitrary curve point P and random integers a and b from 1 to 4. Batch
    /// verification multiplies each signature by a random coefficient. If those coefficients were small, the two added points could cancel
    /// out.
    WeightedPair,
}

#[test]
#[ignore = "takes over five seconds"]
fn a_wrong_signature_is_never_accepted() {
    let signers = Signers::new(50);
    let random = &mut Random(0x5eed);
    let ways = [Wrong::OtherMessage, Wrong::OtherKey, Wrong::Pair, Wrong::Triple, Wrong::WeightedPair];
    for number in 0..2_000 {
        // Every hundredth batch has at least 40 signatures, so that the batched subgroup check is tested too.
        let size = if number % 100 == 0 { 40 + random.below(10) } else { 3 + random.below(5) };
        let message_count = if number % 10 == 0 { MESSAGES.len() } else { 1 };
        // All claims are valid at first.
        let mut claims: Vec<Claim> = (0..size)
            .map(|signer| (signer, random.below(message_count)))
            .map(|(signer, message)| Claim {
                signer,
                message,
                signature: signers.signatures[signer][message],
            })
            .collect();
        if number % 200 == 0 {
            assert!(
                signers.passes_batch_check(&claims, random.seed()),
                "a valid batch of {size} was rejected"
            );
        }

        let way = ways[random.below(ways.len())];
        let first = random.below(size);
        let (second, third) = ((first + 1) % size, (first + 2) % size);
        // `Pair` and `Triple` corrupt signatures with offsets that cancel out. `WeightedPair` adds a·X to one signature and −b·X to another
        // (a, b ≤ 4). These cancel if the two batch factors have the ratio b : a, which is likely only for tiny factors.
        let offsets = [(); 2].map(|()| signers.signatures[random.below(50)][random.below(3)]);
        let mut add = |at: usize, offset: &blst_p2| {
            claims[at].signature = points::sum(&claims[at].signature, offset);
        };
        let negate = |point: &blst_p2| minus(&blst_p2::default(), point);
        match way {
            Wrong::OtherMessage => {
                let Claim { signer, message, .. } = claims[first];
                claims[first].signature = signers.signatures[signer][(message + 1) % 3];
            }
            Wrong::OtherKey => claims[first].signature = signers.signatures[second][claims[first].message],
            Wrong::Pair => {
                add(first, &offsets[0]);
                add(second, &negate(&offsets[0]));
            }
            Wrong::Triple => {
                add(first, &offsets[0]);
                add(second, &offsets[1]);
                add(third, &negate(&points::sum(&offsets[0], &offsets[1])));
            }
            Wrong::WeightedPair => {
                add(first, &times(&offsets[0], 1 + random.below(4) as u64));
                add(second, &negate(&times(&offsets[0], 1 + random.below(4) as u64)));
            }
        }
        assert!(
            !signers.passes_batch_check(&claims, random.seed()),
            "try {number}: {way:?} at {first} of {size}"
        );
    }
}

/// Shows why the seed for batch verification's random coefficients must be unpredictable. An attacker who knows the seed can craft invalid
/// signatures that pass as a batch. The same batch fails with any other seed.
#[test]
fn errors_cancel_out_only_for_a_known_seed() {
    let signers = Signers::new(3);
    let random = &mut Random(0xfeed);
    for _ in 0..20 {
        let known = random.seed();
        let coefficients = Coefficients::new(known).take(2);
        let number = |bytes: &[u8; COEFFICIENT_BYTES]| u64::from_le_bytes(*bytes);
        let mut numbers = coefficients.as_chunks::<COEFFICIENT_BYTES>().0.iter().map(number);
        let first_coefficient = numbers.next().expect("the first");
        let second_coefficient = numbers.next().expect("the second");
        let error = &signers.signatures[2][1];
        let [first, second] = [0, 1].map(|signer| signers.signatures[signer][0]);
        // With the coefficients a and b, the errors b·E and −a·E cancel out: a·b·E − b·a·E = 0.
        let first_forged = points::sum(&first, &times(error, second_coefficient));
        let second_forged = minus(&second, &times(error, first_coefficient));
        // Signers 0 and 1 both claim to have signed message 0.
        let claims = [
            Claim { signer: 0, message: 0, signature: first_forged },
            Claim { signer: 1, message: 0, signature: second_forged },
        ];
        assert!(signers.passes_batch_check(&claims, known), "made for this seed");
        let mut near = known;
        near[random.below(32)] ^= 1 << random.below(8);
        for seed in [near, random.seed(), [0; 32]] {
            assert!(!signers.passes_batch_check(&claims, seed));
        }
    }
}

/// Batch verification multiplies each signature by a random 64-bit coefficient. Checks that each bit is set in about half of these
/// coefficients.
#[test]
fn coefficients_have_all_their_bits() {
    const COUNT: usize = 4_000;
    let coefficients = Coefficients::new([9; 32]).take(COUNT);
    for bit in 0..COEFFICIENT_BYTES * 8 {
        let is_set = |coefficient: &&[u8; COEFFICIENT_BYTES]| (coefficient[bit / 8] & (1 << (bit % 8))) != 0;
        let times_set = coefficients.as_chunks::<COEFFICIENT_BYTES>().0.iter().filter(is_set).count();
        assert!(times_set.abs_diff(COUNT / 2) < 200, "bit {bit} is set in {times_set} of {COUNT}");
    }
}
