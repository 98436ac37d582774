//! The BLS worker: which signatures are valid, and which shares are at fault.

use std::collections::BTreeMap;
use std::sync::Arc;

use bls::{GroupPublicKey, SecretKey, ShareIndex, SharePublicKey};
use cluster::GroupKey;
use custody::OwnSignature;
use duty::{Combine, Verification, Verify};
use eth::{PublicKeyBytes, Root, SignatureBytes};
use signer::{KeyTable, ValidatorKeys};

const ROOT: Root = Root([5; 32]);
const STRANGER: GroupKey = GroupKey(PublicKeyBytes([9; 48]));

struct Cluster {
    key: GroupKey,
    secret: SecretKey,
    shares: Vec<(ShareIndex, SecretKey)>,
    table: KeyTable,
}

fn cluster() -> Cluster {
    let secret = SecretKey::from_bytes(&[3; 32]).expect("a key");
    let mut next = 1_u8;
    let mut randomness = |bytes: &mut [u8]| {
        bytes.fill(next);
        next += 1;
    };
    let shares = bls::split(&secret, 3, 4, &mut randomness).expect("shares");
    let key = GroupKey(PublicKeyBytes(secret.public_key().to_bytes()));
    let keys = ValidatorKeys {
        group: GroupPublicKey(secret.public_key()),
        shares: shares.iter().map(|(_, share)| SharePublicKey(share.public_key())).collect(),
    };
    Cluster { key, secret, shares, table: KeyTable::new(3, BTreeMap::from([(key, keys)])) }
}

fn sign(secret: &SecretKey, root: Root) -> SignatureBytes {
    SignatureBytes(secret.sign(root.as_bytes()).to_bytes())
}

impl Cluster {
    fn partial(&self, share: usize) -> (ShareIndex, SignatureBytes) {
        let (index, secret) = &self.shares[share];
        (*index, sign(secret, ROOT))
    }

    fn combine(&self, partials: Vec<(ShareIndex, SignatureBytes)>) -> Combine {
        Combine::new(self.key, ROOT, partials)
    }

    fn verify(&self, share: Option<usize>, signature: SignatureBytes) -> Verify {
        Verify {
            key: self.key,
            share: share.map(|share| self.shares[share].0),
            signing_root: ROOT,
            signature,
        }
    }
}

#[test]
fn each_signature_is_verified_with_its_own_key() {
    let cluster = cluster();
    let share = cluster.partial(0).1;
    let whole = sign(&cluster.secret, ROOT);
    let none = ShareIndex::new(200).expect("an index");
    let items = [
        cluster.verify(Some(0), share),
        cluster.verify(Some(1), share),
        cluster.verify(None, whole),
        cluster.verify(None, share),
        cluster.verify(Some(0), SignatureBytes([0xff; 96])),
        Verify { share: Some(none), ..cluster.verify(Some(0), share) },
        Verify { key: STRANGER, ..cluster.verify(Some(0), share) },
        cluster.verify(Some(0), share),
    ];
    assert_eq!(cluster.table.verify(&items), [true, false, true, false, false, false, false, true]);
    assert!(cluster.table.verify(&[]).is_empty());
}

#[test]
fn three_of_four_partials_make_the_validators_signature() {
    let cluster = cluster();
    let partials = vec![cluster.partial(3), cluster.partial(0), cluster.partial(2)];
    let outcomes = cluster.table.combine(&[cluster.combine(partials)]);
    assert_eq!(outcomes[0].signature, Some(sign(&cluster.secret, ROOT)));
    assert!(outcomes[0].culprits.is_empty());
}

#[test]
fn wrong_and_malformed_partials_are_named_and_ignored() {
    let cluster = cluster();
    let wrong = (cluster.shares[1].0, sign(&cluster.shares[1].1, Root([6; 32])));
    let good = [cluster.partial(0), cluster.partial(2), cluster.partial(3)];
    let with_wrong = cluster.combine([&good[..], &[wrong]].concat());
    let malformed = (cluster.shares[1].0, SignatureBytes([0xff; 96]));
    let with_malformed = cluster.combine([&good[..], &[malformed]].concat());
    let outcomes = cluster.table.combine(&[with_wrong, with_malformed]);
    for outcome in outcomes {
        assert_eq!(outcome.signature, Some(sign(&cluster.secret, ROOT)));
        assert_eq!(outcome.culprits, [cluster.shares[1].0]);
    }
}

/// A committee so large that the test's proofs select no aggregator.
const NO_AGGREGATOR: Verification = Verification::IfAggregator { committee_length: u64::MAX };

#[test]
fn a_unanimous_proof_is_verified_only_if_it_selects_an_aggregator() {
    let cluster = cluster();
    // The partials agree with each other, but are for another root. Only a pairing can show that.
    let proof = |verification| Combine {
        signing_root: Root([6; 32]),
        verification,
        ..cluster.combine((0..4).map(|share| cluster.partial(share)).collect())
    };
    let items =
        [Verification::Always, NO_AGGREGATOR, Verification::IfAggregator { committee_length: 1 }].map(proof);

    let signatures: Vec<_> = cluster.table.combine(&items).iter().map(|outcome| outcome.signature).collect();

    assert_eq!(signatures, [None, Some(sign(&cluster.secret, ROOT)), None]);
}

#[test]
fn whichever_share_disputes_a_proof_is_named_and_the_proof_is_right() {
    let cluster = cluster();
    let proof = |liar: Option<usize>| {
        let mut partials: Vec<_> = (0..4).map(|share| cluster.partial(share)).collect();
        if let Some(liar) = liar {
            partials[liar].1 = sign(&cluster.shares[liar].1, Root([6; 32]));
        }
        Combine { verification: NO_AGGREGATOR, ..cluster.combine(partials) }
    };

    for liar in 0..4 {
        let outcomes = cluster.table.combine(&[None, Some(liar), None, Some(liar)].map(proof));

        let signatures: Vec<_> = outcomes.iter().map(|outcome| outcome.signature).collect();
        assert_eq!(signatures, [Some(sign(&cluster.secret, ROOT)); 4]);
        assert_eq!(outcomes[1].culprits, [cluster.shares[liar].0]);
        assert!(outcomes[0].culprits.is_empty() && outcomes[2].culprits.is_empty());
    }
}

/// The worker caches verified partials. The cache must not confirm others.
#[test]
fn the_cache_of_verified_partials_confirms_no_others() {
    let cluster = cluster();
    let verified = cluster.partial(0);
    assert_eq!(cluster.table.verify(&[cluster.verify(Some(0), verified.1)]), [true]);
    let (second, third, fourth) = (cluster.partial(1), cluster.partial(2), cluster.partial(3));
    let wrong = (verified.0, sign(&cluster.shares[0].1, Root([6; 32])));
    let borrowed = (second.0, verified.1);
    for (partials, culprits) in [
        (vec![verified, second, third], vec![]),
        (vec![wrong, second, third, fourth], vec![wrong.0]),
        (vec![verified, borrowed, third, fourth], vec![borrowed.0]),
    ] {
        let outcome = &cluster.table.combine(&[cluster.combine(partials)])[0];
        assert_eq!(outcome.signature, Some(sign(&cluster.secret, ROOT)));
        assert_eq!(outcome.culprits, culprits);
    }
}

#[test]
fn a_bad_item_does_not_affect_the_others() {
    let cluster = cluster();
    let good = || cluster.combine((0..3).map(|share| cluster.partial(share)).collect());
    let strange = Combine { key: STRANGER, ..good() };
    let few = cluster.combine(vec![cluster.partial(0)]);
    let beyond = ShareIndex::new(200).expect("an index");
    let unknown = cluster.combine(vec![(beyond, cluster.partial(0).1)]);
    let outcomes = cluster.table.combine(&[strange, good(), few, unknown, good()]);
    let made: Vec<bool> = outcomes.iter().map(|outcome| outcome.signature.is_some()).collect();
    assert_eq!(made, [false, true, false, false, true]);
}

#[test]
fn a_signature_made_here_is_not_verified_and_vouches_for_no_other() {
    let cluster = cluster();
    let made = cluster.verify(Some(0), SignatureBytes([1; 96]));
    let trust = || cluster.table.trust([(made.key, cluster.shares[0].0, made.signing_root, made.signature)]);
    trust();
    let items = [
        Verify { signing_root: Root([6; 32]), ..made },
        Verify { key: STRANGER, ..made },
        cluster.verify(Some(1), made.signature),
        cluster.verify(None, made.signature),
        cluster.verify(Some(0), SignatureBytes([2; 96])),
        made,
        cluster.verify(Some(0), cluster.partial(0).1),
        made,
    ];
    assert_eq!(cluster.table.verify(&items), [false, false, false, false, false, true, true, false]);
    // Signatures that are never handed in do not pile up.
    trust();
    let root = |number: u32| Root(std::array::from_fn(|place| number.to_le_bytes()[place % 4]));
    cluster
        .table
        .trust((0..16_384).map(|number| (STRANGER, cluster.shares[0].0, root(number), made.signature)));
    assert_eq!(cluster.table.verify(&[made]), [false]);
}

/// The table caches the hashed message of a signature created here. All three shares sign that message, so only the signing root
/// distinguishes the cases.
#[test]
fn signatures_of_a_message_signed_here_combine_for_its_root_and_for_no_other() {
    let Cluster { key, secret, shares, table } = cluster();
    let (own, own_secret) = shares[0].clone();
    let root = Root([9; 32]);
    for signing_root in [root, ROOT] {
        let (signature, message) =
            (own_secret.sign(root.as_bytes()), bls::HashedMessage::new(root.as_bytes()));
        let bytes = SignatureBytes(signature.to_bytes());
        let made =
            table.take_own(OwnSignature { key, bytes, signature, message: Arc::new((root, message)) }, own);
        // Shares 1, 2 and 4 need a division.
        let peers = [1, 3].map(|peer| (shares[peer].0, sign(&shares[peer].1, root)));
        let partials = vec![(own, made), peers[0], peers[1]];
        let outcome = table.combine(&[Combine::new(key, signing_root, partials)]).remove(0);
        let expected = if signing_root == root { (Some(sign(&secret, root)), 0) } else { (None, 3) };
        assert_eq!((outcome.signature, outcome.culprits.len()), expected);
    }
}

/// The same for the points that a verification has computed, of several roots in one batch.
#[test]
fn verified_signatures_combine_for_their_root_and_for_no_other() {
    let cluster = cluster();
    let roots = [Root([9; 32]), Root([8; 32])];
    let partials =
        |root| cluster.shares[..3].iter().map(|(share, secret)| (*share, sign(secret, root))).collect();
    let own =
        |root| Verify { signing_root: root, ..cluster.verify(Some(0), sign(&cluster.shares[0].1, root)) };
    for root in roots {
        for signing_root in roots {
            assert_eq!(cluster.table.verify(&roots.map(own)), [true; 2]);
            let item = Combine::new(cluster.key, signing_root, partials(root));
            let outcome = cluster.table.combine(&[item]).remove(0);
            let expected =
                if signing_root == root { (Some(sign(&cluster.secret, root)), 0) } else { (None, 3) };
            assert_eq!((outcome.signature, outcome.culprits.len()), expected);
        }
    }
}
