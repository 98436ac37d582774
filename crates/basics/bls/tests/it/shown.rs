//! Logs and messages show keys and signatures, but no secrets.

use bls::{Defect, Error, HashedMessage, Polynomial, PublicKey, Signature, combine};

use crate::cluster::{Validator, randomness, root, share};

fn hex(bytes: &[u8]) -> String {
    format!("0x{}", const_hex::encode(bytes))
}

#[test]
fn keys_and_signatures_are_shown_as_on_the_chain() {
    let validator = Validator::new(1, 2, 3);
    let partials = validator.partials(&[1, 3], &root(1));
    let signature = combine(2, &validator.key, &validator.shares, &root(1), &partials).signature;
    let signature = signature.expect("enough");
    assert_eq!(format!("{:?}", validator.key.0), hex(&validator.key.to_bytes()));
    assert_eq!(format!("{:?}", signature.signature()), hex(&signature.to_bytes()));
    assert_eq!(format!("{signature:?}"), hex(&signature.to_bytes()));
    assert_eq!(format!("{:?}", partials[1]), format!("share 3: {}", hex(&partials[1].to_bytes())));
    assert_eq!(share(7).to_string(), "7");
}

#[test]
fn secrets_are_not_shown() {
    let polynomial = Polynomial::random(3, &mut randomness(1)).expect("a good source");
    assert_eq!(format!("{polynomial:?}"), "Polynomial of 3 coefficients");
    assert_eq!(format!("{:?}", HashedMessage::new(b"message")), "HashedMessage");
}

#[test]
fn what_is_wrong_with_a_point_is_said() {
    let said = |error: Error| error.to_string();
    let of_key = |bytes| said(PublicKey::from_bytes(&bytes).expect_err("no key"));
    let (mut identity, mut nowhere) = ([0; 48], [0; 48]);
    (identity[0], nowhere[0], nowhere[47]) = (0xc0, 0x80, 1);
    assert!(of_key(identity).contains("is the identity"));
    assert!(of_key(nowhere).contains("is not on the curve"));
    assert!(of_key([0; 48]).contains("is not a canonical compressed point"));
    assert!(said(Error::Signature(Defect::Subgroup)).contains("is not in the prime order subgroup"));
    assert!(Signature::from_bytes(&[0xff; 96]).is_err_and(|error| said(error).contains("the sender")));
}
