//! The worker's shortcuts against plain verification: own signatures that it trusts, signatures that it has decoded before, and
//! keys that it decodes late.

use std::time::{Duration, Instant};

use cluster::NewCluster;
use duty::{Combine, Signed, Verify};
use eth::{Epoch, Fork, Genesis, Preset, Root, Spec, Version};
use fixtures::cluster;

use super::*;

fn spec() -> Spec {
    let genesis = Genesis {
        genesis_time: 0,
        genesis_validators_root: Root::ZERO,
        genesis_fork_version: Version([0; 4]),
    };
    Spec::local(Preset::Minimal, genesis, 12_000, Fork::Fulu)
}

/// A validator, a node and one of two messages.
type Place = (usize, usize, u64);

fn places() -> impl Iterator<Item = Place> {
    (0..3)
        .flat_map(|validator| (0..2).flat_map(move |node| (0..2).map(move |epoch| (validator, node, epoch))))
}

fn reveal(epoch: u64) -> Signed {
    Signed::Randao { epoch: Epoch(epoch) }
}

fn signed(cluster: &NewCluster, (validator, node, epoch): Place) -> Verify {
    let signing_root = reveal(epoch).signing_root(&spec());
    Verify {
        key: cluster.lock.validators[validator].group_key,
        share: ShareIndex::new(node as u8 + 1),
        signing_root,
        signature: SignatureBytes(
            cluster.nodes[node].shares[validator].sign(signing_root.as_bytes()).to_bytes(),
        ),
    }
}

/// The keyring of the second node signs for three validators, and lacks the key share of one after the other.
#[tokio::test]
async fn a_trusted_signature_counts_for_its_own_validator_share_and_message_only() {
    let cluster = cluster();
    let shares: Vec<_> = cluster.lock.validators.iter().map(|one| (one.group_key, one.shares[1])).collect();
    for missing in 0..3 {
        let (place, mut held) = (tempfile::tempdir().expect("a directory"), cluster.nodes[1].shares.clone());
        held.remove(missing);
        custody::write_directory(place.path(), &held, custody::Protection::Insecure).expect("written");
        let (keyring, custody) = (custody::NodeKeyring::new(&shares), crate::testing::in_memory(&[]));
        keyring.fill(&custody::KeystoreDirectory::read(place.path(), None).expect("read").0, 1, drop);
        custody.set_keyring_and_spec(&keyring, Arc::new(spec()));
        // This worker has no keys, so it accepts only what it trusts.
        let keys = Arc::new(KeyTable::new(3, Default::default()));
        let signer = OwnShares {
            keeper: crate::testing::no_keeper(),
            held: Mutex::default(),
            custody: custody.handle(),
            keys: Arc::clone(&keys),
            share: ShareIndex::new(2).expect("not zero"),
        };
        let ordered = [(0, 1, 0), (1, 1, 1), (2, 1, 0)];
        let messages = ordered.map(|(validator, _, epoch)| (shares[validator].0, reveal(epoch).into()));
        let order = SigningOrder::unslashable(messages, &spec(), Instant::now() + Duration::from_secs(60));
        signer.sign(order.expect("they cannot be slashed")).await;
        for made in ordered {
            let signature = signed(&cluster, made).signature;
            let items: Vec<Verify> =
                places().map(|place| Verify { signature, ..signed(&cluster, place) }).collect();
            let expected: Vec<bool> = places().map(|place| place == made && made.0 != missing).collect();
            assert_eq!(keys.verify(&items), expected, "{made:?}, without the share of {missing}");
        }
    }
}

/// All three validators attest. The ledger has recorded the first two, and the keeper holds the key shares of the last two.
#[tokio::test]
async fn an_attestation_is_signed_without_a_permit_only_with_a_record_and_a_key_share() {
    let cluster = cluster();
    let shares: Vec<_> = cluster.lock.validators.iter().map(|one| (one.group_key, one.shares[1])).collect();
    let validators: Vec<GroupKey> = shares.iter().map(|(key, _)| *key).collect();
    let place = tempfile::tempdir().expect("a directory");
    let keystores = place.path().join("keys");
    std::fs::create_dir(&keystores).expect("made");
    custody::write_directory(&keystores, &cluster.nodes[1].shares[1..], custody::Protection::Insecure)
        .expect("written");
    let keyring = custody::NodeKeyring::new(&shares);
    keyring.fill(&custody::KeystoreDirectory::read(&keystores, None).expect("read").0, 1, drop);
    let owner = custody::Owner {
        genesis_validators_root: Root::ZERO,
        lock_hash: Root::ZERO,
        validators: validators.clone(),
    };
    let file = custody::SqliteStore::create(&place.path().join("ledger"), &owner).expect("a new ledger");
    let ledger = slashing::Ledger::open(file).expect("it loads");
    let clock = store::clock::EpochClock::of(&spec());
    let custody = custody::Custody::start(ledger, clock, || Err("it never closes"));
    custody.set_keyring_and_spec(&keyring, Arc::new(spec()));

    let data = eth::AttestationData {
        slot: eth::Slot(8),
        index: eth::CommitteeIndex(0),
        beacon_block_root: Root([1; 32]),
        source: eth::Checkpoint { epoch: Epoch(0), root: Root::ZERO },
        target: eth::Checkpoint { epoch: Epoch(1), root: Root([1; 32]) },
    };
    let attestation = Signed::Attestation { data, validator: None, committee: eth::CommitteeIndex(0) };
    let messages: Vec<(GroupKey, Message)> =
        validators.iter().map(|key| (*key, attestation.clone().into())).collect();
    let recorded = custody::OrderedMessage::all(messages[..2].to_vec(), &spec());
    let request = slashing::Request {
        duty: slashing::DutyId { slot: data.slot, kind: slashing::Kind::Attestation },
        items: recorded.iter().filter_map(custody::OrderedMessage::item).collect(),
    };
    assert_eq!(custody.permit(request).await.expect("it is open").granted().len(), 2);

    let signer = OwnShares {
        keeper: crate::testing::no_keeper(),
        held: Mutex::new(custody.validators()),
        custody: custody.handle(),
        keys: Arc::new(KeyTable::new(3, Default::default())),
        share: ShareIndex::new(2).expect("not zero"),
    };
    let signature = cluster.nodes[1].shares[1].sign(attestation.signing_root(&spec()).as_bytes());
    let expected = BTreeMap::from([(validators[1], SignatureBytes(signature.to_bytes()))]);
    assert_eq!(signer.sign_recorded(&messages[1..]).await, expected);
    // The first validator's share is in another signer, whose failure must not hold back the own signatures.
    assert_eq!(signer.sign_recorded(&messages).await, BTreeMap::new());
}

#[test]
fn trusted_and_other_signatures_in_one_batch_each_get_their_own_verdict() {
    let cluster = cluster();
    let right: Vec<Verify> = places().map(|place| signed(&cluster, place)).collect();
    for shift in 0..3 {
        let keys = KeyTable::of_verified(&cluster.lock);
        // By turns: trusted, valid, and with the signature of the item after it.
        let turn = |place: usize| (place + shift) % 3;
        let own = right.iter().enumerate().filter(|(place, _)| turn(*place) == 0);
        keys.trust(
            own.map(|(_, one)| (one.key, one.share.expect("a share"), one.signing_root, one.signature)),
        );
        let item = |place: usize| {
            let signature = right[(place + usize::from(turn(place) == 2)) % right.len()].signature;
            Verify { signature, ..right[place] }
        };
        let items: Vec<Verify> = (0..right.len()).map(item).collect();
        let expected: Vec<bool> = (0..right.len()).map(|place| turn(place) != 2).collect();
        assert_eq!(keys.verify(&items), expected, "shift {shift}");
        assert_eq!(keys.verify(&items), expected, "shift {shift}, now that it has seen them");
    }
}

#[test]
fn whatever_was_verified_last_combining_gives_the_validators_signature_and_names_the_wrong_share() {
    let cluster = cluster();
    let keys = KeyTable::of_verified(&cluster.lock);
    let partial = |node: usize, signature| (ShareIndex::new(node as u8 + 1).expect("not zero"), signature);
    let right = |node: usize| partial(node, signed(&cluster, (0, node, 0)).signature);
    let Verify { key, signing_root, .. } = signed(&cluster, (0, 0, 0));
    let whole = bls::SecretKey::from_wide_be(&[1]).expect("the first validator's whole key");
    let expected = SignatureBytes(whole.sign(signing_root.as_bytes()).to_bytes());
    for place in places().filter(|(validator, ..)| *validator < 2) {
        let last = signed(&cluster, place);
        assert_eq!(keys.verify(&[last]), [true]);
        for first in [right(0), partial(0, last.signature)] {
            let partials = vec![first, right(1), right(2), right(3)];
            let outcome = keys.combine(&[Combine::new(key, signing_root, partials)]).remove(0);
            let culprits = if first == right(0) { vec![] } else { vec![first.0] };
            assert_eq!((outcome.signature, outcome.culprits), (Some(expected), culprits), "after {place:?}");
        }
    }
}
