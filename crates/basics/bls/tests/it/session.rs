//! Keys for a single ceremony.

use bls::SecretKey;

use crate::cluster::randomness;

fn keys() -> [SecretKey; 3] {
    [1, 2, 3].map(|number| SecretKey::random(&mut randomness(number)).expect("good randomness"))
}

#[test]
fn two_owners_agree_and_a_third_does_not() {
    let [one, other, third] = keys();
    let shared = one.agree(&other.public_key()).expect("a point");
    assert_eq!(shared, other.agree(&one.public_key()).expect("a point"));
    assert_ne!(shared, third.agree(&one.public_key()).expect("a point"));
}

#[test]
fn signatures_of_a_ceremony_hold_nowhere_else() {
    let [one, other, _] = keys();
    let signature = one.sign_basic(b"a deal");
    assert!(signature.verify_basic(b"a deal", &one.public_key()));
    assert!(!signature.verify_basic(b"a deal", &other.public_key()));
    assert!(!signature.verify_basic(b"another deal", &one.public_key()));
    assert!(!signature.verify(b"a deal", &one.public_key()), "the chain's tag is another");
    assert!(!one.sign(b"a deal").verify_basic(b"a deal", &one.public_key()));
}
