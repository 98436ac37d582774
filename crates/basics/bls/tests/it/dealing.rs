//! Distributed keys of several dealers.

use bls::{
    Commitment, Error, GroupPublicKey, Polynomial, Proof, PublicKey, SecretKey, are_proved, check_sharing,
    recover,
};
use proptest::prelude::*;

use crate::cluster::{randomness, share};

fn deal(dealers: u8, threshold: u8) -> Vec<Polynomial> {
    let polynomial = |dealer: u8| Polynomial::random(threshold, &mut randomness(dealer.into()));
    (1..=dealers).map(|dealer| polynomial(dealer).expect("good randomness")).collect()
}

/// A member's share: the sum of what all dealers gave it.
fn sum(polynomials: &[Polynomial], member: u8) -> SecretKey {
    let parts = polynomials.iter().map(|polynomial| polynomial.share(share(member)).expect("not zero"));
    SecretKey::sum(parts.collect::<Vec<_>>().iter()).expect("not zero")
}

#[test]
fn shares_of_all_dealers_add_up_to_one_sharing() {
    for (members, threshold) in [(4, 3), (7, 5), (10, 7)] {
        let polynomials = deal(members, threshold);
        let commitments: Vec<_> = polynomials.iter().map(|one| one.commitment().expect("points")).collect();
        let together = Commitment::sum(&commitments.iter().collect::<Vec<_>>()).expect("a commitment");
        let secrets: Vec<_> =
            (1..=members).map(|member| (share(member), sum(&polynomials, member))).collect();
        let keys: Vec<_> =
            (1..=members).map(|member| together.share_key(share(member)).expect("a key")).collect();
        assert_eq!(together.points().len(), usize::from(threshold));
        assert_eq!(together.points()[0], together.constant());
        for ((member, secret), key) in secrets.iter().zip(&keys) {
            assert!(together.confirms(*member, secret));
            assert_eq!(secret.public_key(), key.0);
        }
        assert_eq!(check_sharing(&GroupPublicKey(together.constant()), &keys, threshold), Ok(()));
        let whole = recover(&secrets[1..=usize::from(threshold)]).expect("enough shares");
        assert_eq!(whole.public_key(), together.constant());
    }
}

#[test]
fn a_wrong_share_is_not_confirmed() {
    let polynomials = deal(2, 3);
    let commitment = polynomials[0].commitment().expect("points");
    let right = polynomials[0].share(share(1)).expect("not zero");
    assert!(commitment.confirms(share(1), &right));
    assert!(!commitment.confirms(share(2), &right), "another member's");
    assert!(
        !commitment.confirms(share(1), &polynomials[1].share(share(1)).expect("not zero")),
        "another dealer's"
    );
}

fn is_proved(dealer: u8, commitment: &Commitment, proof: &Proof) -> bool {
    are_proved(share(dealer), &[(commitment, proof)]) == [true]
}

#[test]
fn a_proof_holds_for_its_dealer_and_commitment_only() {
    let polynomials = deal(2, 3);
    let commitments: Vec<_> = polynomials.iter().map(|one| one.commitment().expect("points")).collect();
    let proof = polynomials[0].prove(&commitments[0], share(1), &mut randomness(9)).expect("good randomness");
    assert!(is_proved(1, &commitments[0], &proof));
    assert!(!is_proved(2, &commitments[0], &proof), "another dealer");
    assert!(!is_proved(1, &commitments[1], &proof), "another commitment");
    for byte in [0, 31] {
        let mut altered = proof;
        altered.response[byte] ^= 1;
        assert!(!is_proved(1, &commitments[0], &altered));
        let mut altered = proof;
        altered.challenge[byte] ^= 1;
        assert!(!is_proved(1, &commitments[0], &altered));
    }
    let nonsense = Proof { challenge: [0xff; 32], response: [0; 32] };
    assert!(!is_proved(1, &commitments[0], &nonsense));
}

#[test]
fn among_many_proofs_those_that_are_wrong_are_found() {
    let polynomials = deal(70, 2);
    let commitments: Vec<_> = polynomials.iter().map(|one| one.commitment().expect("points")).collect();
    let prove = |(polynomial, commitment): (&Polynomial, _)| {
        polynomial.prove(commitment, share(1), &mut randomness(9)).expect("good randomness")
    };
    let mut proofs: Vec<Proof> = polynomials.iter().zip(&commitments).map(prove).collect();
    proofs[3].challenge = [0xff; 32];
    proofs[31].response = [0; 32];
    proofs[64] = proofs[65];
    let openings: Vec<_> = commitments.iter().zip(&proofs).collect();
    let wrong = are_proved(share(1), &openings).into_iter().zip(0..).filter(|(is_right, _)| !is_right);
    assert_eq!(wrong.map(|(_, position)| position).collect::<Vec<_>>(), [3, 31, 64]);
    assert!(are_proved(share(1), &[]).is_empty());
}

#[test]
fn a_dealer_cannot_prove_a_key_that_cancels_the_others_out() {
    // Without knowing the secret behind it, an earlier proof is all it could show.
    let polynomials = deal(2, 3);
    let honest = polynomials[0].commitment().expect("points");
    let commitment = polynomials[1].commitment().expect("points");
    let proof = polynomials[1].prove(&commitment, share(2), &mut randomness(3)).expect("good randomness");
    let rogue = Commitment::new(vec![honest.constant(); 3]).expect("not empty");
    assert!(!is_proved(2, &rogue, &proof));
}

#[test]
fn shares_that_are_split_again_give_the_same_key() {
    // Three of four, of which members 1, 2 and 4 deal, become four of six.
    let old = &deal(1, 3)[0];
    let dealers = [1, 2, 4].map(share);
    let resharing = dealers.map(|dealer| {
        let secret = old.share(dealer).expect("not zero");
        Polynomial::through(&secret, 4, &mut randomness(dealer.number().into())).expect("good randomness")
    });
    let commitments = resharing.each_ref().map(|polynomial| polynomial.commitment().expect("points"));
    let dealt: Vec<_> = dealers.into_iter().zip(&commitments).collect();
    let together = Commitment::interpolate(&dealt).expect("a commitment");
    assert_eq!(together.constant(), old.commitment().expect("points").constant());
    let secrets: Vec<_> = (1..=6)
        .map(|member| {
            let parts = dealers.iter().zip(&resharing);
            let parts = parts.map(|(dealer, dealt)| (*dealer, dealt.share(share(member)).expect("not zero")));
            (share(member), recover(&parts.collect::<Vec<_>>()).expect("enough shares"))
        })
        .collect();
    assert!(secrets.iter().all(|(member, secret)| together.confirms(*member, secret)));
    let whole = recover(&secrets[2..]).expect("enough shares");
    assert_eq!(whole.public_key(), together.constant());
    let mixed = [&[(share(1), old.share(share(1)).expect("not zero"))], &secrets[1..4]].concat();
    assert_ne!(
        recover(&mixed).expect("some key").public_key(),
        together.constant(),
        "old and new do not mix"
    );
}

#[test]
fn a_commitment_has_a_point() {
    let commitment = deal(1, 3)[0].commitment().expect("no coefficient is zero");
    assert_eq!(commitment.points().len(), 3);
    assert_eq!(commitment.points()[0], commitment.constant());
    assert_eq!(Commitment::new(Vec::<PublicKey>::new()), Err(Error::Empty));
}

/// The powers of the share's number do not fit into 64 bits.
#[test]
fn a_long_commitment_confirms_the_share_with_the_highest_number() {
    let polynomial = &deal(1, 12)[0];
    let commitment = polynomial.commitment().expect("no coefficient is zero");
    assert!(commitment.confirms(share(255), &polynomial.share(share(255)).expect("not zero")));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    #[test]
    fn commitments_speak_of_every_member(threshold in 1u8..=60, member in 1u8..=255, seed: u64) {
        let polynomial = Polynomial::random(threshold, &mut randomness(seed)).expect("good randomness");
        let commitment = polynomial.commitment().expect("points");
        prop_assert!(commitment.confirms(share(member), &polynomial.share(share(member)).expect("not zero")));
    }
}
