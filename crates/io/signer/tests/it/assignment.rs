//! Tests what monitoring sees of the signers' key shares.

use cluster::GroupKey;
use eth::PublicKeyBytes;
use signer::Assignment;

fn key(number: u8) -> GroupKey {
    GroupKey(PublicKeyBytes([number; 48]))
}

#[test]
fn a_validator_counts_once_while_a_signer_has_it_and_keeps_its_last_signers_name() {
    let assignment = Assignment::new(vec!["first".to_owned(), "second".to_owned()]);
    let assign = |shares: [&[u8]; 2]| {
        assignment.update(|position| shares[position].iter().copied().map(key).collect());
        (assignment.validator_count(), [1, 2, 3].map(|number| assignment.name_for(&key(number))))
    };
    let anyone = "first or second or the validator client";
    assert_eq!(assign([&[], &[]]), (0, [anyone; 3].map(String::from)));
    assert_eq!(assign([&[1], &[1, 2]]), (2, ["first", "second", anyone].map(String::from)));
    assert_eq!(assign([&[], &[1]]), (1, ["second", "second", anyone].map(String::from)));
}
