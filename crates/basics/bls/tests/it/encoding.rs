//! Decoding accepts only valid keys and signatures.

use bls::{
    Defect, Error, PartialSignature, PublicKey, SecretKey, Signature, aggregate, aggregate_partials,
    decode_with_quorums, fast_aggregate_verify, split,
};
use sha2::{Digest, Sha256};

use crate::cluster::{ORDER_13, Validator, minus, randomness, root, share, with_torsion, wrong};

/// The order of the groups.
const ORDER: &str = "73eda753299d7d483339d80809a1d80553bda402fffe5bfeffffffff00000001";

fn bytes<const N: usize>(hex: &str) -> [u8; N] {
    const_hex::decode_to_array(hex).expect("hex of that length")
}

/// A compressed point with that x-coordinate, which for signatures is the last one encoded.
fn small_x<const N: usize>(x: u8) -> [u8; N] {
    let mut point = [0; N];
    point[0] = 0x80;
    point[N - 1] = x;
    point
}

fn identity<const N: usize>() -> [u8; N] {
    let mut point = [0; N];
    point[0] = 0xc0;
    point
}

#[test]
fn secret_keys_are_between_zero_and_the_order() {
    let order: [u8; 32] = bytes(ORDER);
    let mut below = order;
    below[31] -= 1;
    assert_eq!(SecretKey::from_bytes(&order), Err(Error::SecretKey));
    assert_eq!(SecretKey::from_bytes(&[0; 32]), Err(Error::SecretKey));
    assert_eq!(SecretKey::from_bytes(&[0xff; 32]), Err(Error::SecretKey));
    assert_eq!(*SecretKey::from_bytes(&below).expect("below the order").to_bytes(), below);
    assert_eq!(SecretKey::from_wide_be(&order), Err(Error::SecretKey));
}

#[test]
fn secret_keys_are_not_printed() {
    let secret = Validator::new(1, 1, 1).secret;
    assert_eq!(format!("{secret:?}"), "SecretKey");
}

#[test]
fn interop_keys_are_those_of_the_specifications() {
    // The first of the consensus specifications' interop keys ("mocked start").
    let hash = Sha256::digest([0u8; 32]);
    let secret = SecretKey::from_wide_le(&hash).expect("not zero");
    assert_eq!(
        const_hex::encode(secret.to_bytes().as_slice()),
        "25295f0d1d592a90b333e26e85149708208e9f8e8bc18f6c77bd62f8ad7a6866"
    );
    assert_eq!(
        const_hex::encode(secret.public_key().to_bytes()),
        "a99a76ed7796f7be22d5b7e85deeb7c5677e88e511e0b337618f8c4eb61349b4bf2d153f649f7b53359fe8b94a38e44c"
    );
}

#[test]
fn a_broken_source_of_randomness_is_noticed() {
    let mut zeros = |bytes: &mut [u8]| bytes.fill(0);
    assert_eq!(SecretKey::random(&mut zeros), Err(Error::Randomness));
    let secret = Validator::new(1, 1, 1).secret;
    assert_eq!(split(&secret, 2, 3, &mut zeros), Err(Error::Randomness));
    let mut good = randomness(7);
    assert_ne!(SecretKey::random(&mut good), SecretKey::random(&mut good));
}

#[test]
fn public_keys_outside_the_subgroup_are_refused() {
    // (0, ±2) has order 3.
    let mut order_three: [u8; 48] = small_x(0);
    assert_eq!(PublicKey::from_bytes(&order_three), Err(Error::PublicKey(Defect::Subgroup)));
    order_three[0] |= 0x20;
    assert_eq!(PublicKey::from_bytes(&order_three), Err(Error::PublicKey(Defect::Subgroup)));
    assert_eq!(PublicKey::from_bytes(&small_x(4)), Err(Error::PublicKey(Defect::Subgroup)));
}

#[test]
fn public_keys_must_be_points_in_canonical_form() {
    assert_eq!(PublicKey::from_bytes(&identity()), Err(Error::PublicKey(Defect::Identity)));
    assert_eq!(PublicKey::from_bytes(&small_x(1)), Err(Error::PublicKey(Defect::Curve)));
    assert_eq!(PublicKey::from_bytes(&[0; 48]), Err(Error::PublicKey(Defect::Encoding)));
    assert_eq!(PublicKey::from_bytes(&[0xff; 48]), Err(Error::PublicKey(Defect::Encoding)));
    let mut uncompressed = Validator::new(1, 1, 1).key.to_bytes();
    uncompressed[0] &= 0x7f;
    assert_eq!(PublicKey::from_bytes(&uncompressed), Err(Error::PublicKey(Defect::Encoding)));
    let mut marked_identity = identity();
    marked_identity[0] |= 0x20;
    assert_eq!(PublicKey::from_bytes(&marked_identity), Err(Error::PublicKey(Defect::Encoding)));
}

#[test]
fn signatures_outside_the_subgroup_are_refused() {
    assert_eq!(Signature::from_bytes(&bytes(ORDER_13)), Err(Error::Signature(Defect::Subgroup)));
    let validator = Validator::new(1, 2, 3);
    let shifted = with_torsion(&validator.partial(1, &root(1)));
    assert_eq!(Signature::from_bytes(&shifted.to_bytes()), Err(Error::Signature(Defect::Subgroup)));
    assert_eq!(shifted.to_signature(), Err(Error::Signature(Defect::Subgroup)));
    assert!(!shifted.verify(&root(1), &validator.shares[0]));
    assert!(validator.partial(1, &root(1)).verify(&root(1), &validator.shares[0]));
}

#[test]
fn signatures_must_be_points_in_canonical_form() {
    for (encoded, defect) in [
        (identity(), Defect::Identity),
        ([0; 96], Defect::Encoding),
        ([0xff; 96], Defect::Encoding),
        (small_x(0), Defect::Curve),
    ] {
        assert_eq!(Signature::from_bytes(&encoded), Err(Error::Signature(defect)));
        assert_eq!(PartialSignature::from_bytes(share(1), &encoded), Err(Error::Signature(defect)));
    }
}

#[test]
fn encodings_round_trip() {
    let validator = Validator::new(3, 2, 3);
    let signature = validator.secret.sign(&root(1));
    assert_eq!(Signature::from_bytes(&signature.to_bytes()), Ok(signature));
    assert_eq!(PublicKey::from_bytes(&validator.key.to_bytes()), Ok(validator.key.0));
    let partial = validator.partial(2, &root(1));
    assert_eq!(PartialSignature::from_bytes(share(2), &partial.to_bytes()), Ok(partial));
    assert_eq!(SecretKey::from_bytes(&validator.secret.to_bytes()), Ok(validator.secret));
}

#[test]
fn a_signature_verifies_for_its_key_and_message_only() {
    let (one, other) = (Validator::new(1, 1, 1), Validator::new(2, 1, 1));
    let signature = one.secret.sign(&root(1));
    assert!(signature.verify(&root(1), &one.key.0));
    assert!(!signature.verify(&root(2), &one.key.0));
    assert!(!signature.verify(&root(1), &other.key.0));
}

#[test]
fn an_aggregate_verifies_for_all_its_keys_and_no_fewer() {
    let signers: Vec<Validator> = (1..=3).map(|seed| Validator::new(seed, 1, 1)).collect();
    let keys: Vec<PublicKey> = signers.iter().map(|signer| signer.key.0).collect();
    let signatures: Vec<Signature> = signers.iter().map(|signer| signer.secret.sign(&root(1))).collect();
    let signature = aggregate(&signatures).expect("a sum");
    assert!(fast_aggregate_verify(&root(1), &keys, &signature));
    assert!(!fast_aggregate_verify(&root(2), &keys, &signature));
    assert!(!fast_aggregate_verify(&root(1), &keys[1..], &signature));
}

#[test]
fn sums_that_cancel_out_are_refused() {
    let (one, other) = (Validator::new(1, 1, 1), Validator::new(2, 1, 1));
    let signature = one.secret.sign(&root(1));
    let both = aggregate(&[signature, other.secret.sign(&root(1))]).expect("a sum");
    assert_eq!(minus(&both, &other.secret.sign(&root(1))), signature);

    let mut negated = signature.to_bytes();
    negated[0] ^= 0x20;
    let negated = Signature::from_bytes(&negated).expect("a point");
    assert_eq!(aggregate(&[signature, negated]), Err(Error::Signature(Defect::Identity)));
    assert_eq!(aggregate(&[]), Err(Error::Empty));

    let mut opposite = one.key.to_bytes();
    opposite[0] ^= 0x20;
    let opposite = PublicKey::from_bytes(&opposite).expect("a key");
    assert!(!fast_aggregate_verify(&root(1), &[one.key.0, opposite], &signature));
    assert!(!fast_aggregate_verify(&root(1), &[], &signature));
}

#[test]
fn a_sum_of_partials_is_checked_as_a_whole() {
    let validator = Validator::new(1, 3, 4);
    let mut partials = validator.partials(&[1, 2, 3, 4], &root(1));
    let signatures: Vec<Signature> = validator.secrets.iter().map(|(_, key)| key.sign(&root(1))).collect();
    assert_eq!(aggregate_partials(&partials), aggregate(&signatures));
    partials[2] = with_torsion(&partials[2]);
    assert_eq!(aggregate_partials(&partials), Err(Error::Signature(Defect::Subgroup)));
    assert_eq!(aggregate_partials(&[]), Err(Error::Empty));
}

#[test]
fn signatures_beside_a_quorum_s_are_decoded_as_each_alone() {
    for (threshold, count) in [(1, 2), (3, 4), (5, 7), (7, 10), (9, 13)] {
        let validators: Vec<_> = (0..7).map(|number| Validator::new(number, threshold, count)).collect();
        for (first, number) in [(1, count), (2, 1), (1, threshold + 1)] {
            let members: Vec<u8> = (first..first + threshold).collect();
            let mut quorums: Vec<_> =
                validators.iter().map(|validator| validator.partials(&members, &root(1))).collect();
            let partial = |validator: &Validator| validator.partial(number, &root(1));
            let mut signatures: Vec<_> =
                validators.iter().map(|validator| partial(validator).to_bytes()).collect();
            // Right ones, one beside a wrong quorum, and five that are wrong in all ways there are.
            quorums[1][0] = wrong(&validators[1], first);
            signatures[2] = wrong(&validators[2], number).to_bytes();
            signatures[3] = with_torsion(&partial(&validators[3])).to_bytes();
            signatures[4] = identity();
            signatures[5] = [0xff; 96];
            signatures[6][0] ^= 0x20;
            let signatures: Vec<&[u8; 96]> = signatures.iter().collect();
            let alone = signatures.iter().map(|bytes| PartialSignature::from_bytes(share(number), bytes));
            assert_eq!(decode_with_quorums(share(number), &signatures, &quorums), alone.collect::<Vec<_>>());
        }
    }
    assert!(decode_with_quorums(share(1), &[], &[]).is_empty());
}

#[test]
fn an_identity_is_no_signature_even_where_it_follows() {
    // The line through 2·S at 1 and S at 2 has nothing at 3.
    let validator = Validator::new(1, 2, 3);
    let one = validator.partial(1, &root(1)).to_signature().expect("a signature");
    let twice = aggregate(&[one, one]).expect("not the identity");
    let quorum = vec![PartialSignature::new(share(1), twice), PartialSignature::new(share(2), one)];
    let decoded = decode_with_quorums(share(3), &[&identity()], &[quorum]);
    assert_eq!(decoded, [Err(Error::Signature(Defect::Identity))]);
}
