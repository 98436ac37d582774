//! Whose shares sign what.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bls::{PublicKey, SecretKey, Signature};
use cluster::{GroupKey, ShareKey, Signed};
use custody::{
    Error, Keyring, LedgerStore, Message, NeedsAuthorization, OrderedMessage, Signer, SignerError,
    SigningOrder, SigningPermit,
};
use eth::{
    AttestationData, CommitteeIndex, Container as _, Epoch, Fork, Genesis, Preset, PublicKeyBytes, Root,
    SignatureBytes, Slot, Spec, ValidatorRegistration, Version, registration_domain, signing_root,
};
use slashing::{DutyId, Item, Kind, Ledger, MemoryStore, Request, Signable};

use crate::setting::*;

fn secret(number: u8) -> SecretKey {
    SecretKey::from_bytes(&[number; 32]).expect("a secret key")
}

fn public(secret: &SecretKey) -> PublicKeyBytes {
    PublicKeyBytes(secret.public_key().to_bytes())
}

/// Validators whose whole secrets are 71, 72, … and this node's shares 1, 2, ….
fn lock(validators: u8) -> Vec<(GroupKey, ShareKey)> {
    let pair = |number: u8| (GroupKey(public(&secret(70 + number))), ShareKey(public(&secret(number))));
    (1..=validators).map(pair).collect()
}

pub(crate) fn spec() -> Spec {
    let genesis = Genesis {
        genesis_time: 0,
        genesis_validators_root: NETWORK,
        genesis_fork_version: Version([0, 0, 0, 1]),
    };
    Spec::local(Preset::Minimal, genesis, 12_000, Fork::Fulu)
}

fn soon() -> Instant {
    Instant::now() + Duration::from_secs(60)
}

fn vote(target: u64) -> Message {
    let mut data = AttestationData { slot: Slot(target * 8), ..AttestationData::default() };
    data.target.epoch = Epoch(target);
    Message::Duty(Signed::Attestation { data, validator: None, committee: CommitteeIndex(0) })
}

fn reveal(epoch: u64) -> Message {
    Message::Duty(Signed::Randao { epoch: Epoch(epoch) })
}

/// The request for a vote of these validators.
fn request(lock: &[(GroupKey, ShareKey)], target: u64, signing_root: Root) -> Request {
    let what = Signable::Attestation { source: Epoch(0), target: Epoch(target) };
    let items = lock.iter().map(|(key, _)| Item { key: *key, what, signing_root }).collect();
    Request { duty: DutyId { slot: Slot(target * 8), kind: Kind::Attestation }, items }
}

fn permit(lock: &[(GroupKey, ShareKey)], target: u64, signing_root: Root) -> SigningPermit {
    signing_permit(request(lock, target, signing_root))
}

fn is_by(signature: &SignatureBytes, share: &ShareKey, root: Root) -> bool {
    let key = PublicKey::from_bytes(share.0.as_bytes()).expect("a public key");
    Signature::from_bytes(&signature.0).expect("a signature").verify(root.as_bytes(), &key)
}

#[tokio::test]
async fn a_permit_is_signed_by_the_shares_it_names() {
    let lock = lock(3);
    let keyring = Arc::new(Keyring::new(&lock));
    for number in [1, 2] {
        assert_eq!(keyring.add(secret(number)).expect("of this lock"), lock[usize::from(number) - 1].0);
    }
    assert_eq!(keyring.missing(), [lock[2].0]);
    assert_eq!(keyring.validators(), [lock[0].0, lock[1].0].into());
    let root = vote(2).signing_root(&spec());
    let wanted = lock.iter().map(|(key, _)| (*key, vote(2)));
    let order = SigningOrder::permitted(permit(&lock, 2, root), OrderedMessage::all(wanted, &spec()), soon());
    let signed = keyring.sign(order).await;
    assert_eq!(signed.len(), 3);
    for (signature, (_, share)) in signed.iter().zip(&lock).take(2) {
        assert!(is_by(signature.as_ref().expect("the share is there"), share, root));
    }
    assert_eq!(signed[2], Err(SignerError::NoShare { key: lock[2].0 }));
}

/// Enough of each message that several threads sign it.
#[tokio::test]
async fn equal_messages_that_do_not_follow_each_other_keep_their_places() {
    let lock = lock(40);
    let keyring = Arc::new(Keyring::new(&lock));
    (2..=40).for_each(|number| _ = keyring.add(secret(number)).expect("of this lock"));
    let wanted = || (1..=40).flat_map(|number: u8| [(number, 7), (number, 3)]);
    let key = |number: u8| lock[usize::from(number) - 1].0;
    let order = SigningOrder::unslashable(
        wanted().map(|(number, epoch)| (key(number), reveal(epoch))),
        &spec(),
        soon(),
    );
    let expected = wanted().map(|(number, epoch)| match number {
        1 => Err(SignerError::NoShare { key: key(1) }),
        _ => {
            Ok(SignatureBytes(secret(number).sign(reveal(epoch).signing_root(&spec()).as_bytes()).to_bytes()))
        }
    });
    assert_eq!(keyring.sign(order.expect("harmless")).await, expected.collect::<Vec<_>>());
}

#[test]
fn a_permit_is_worth_what_it_grants_and_only_once() {
    let (one, other) = (lock(1), lock(2));
    let root = vote(2).signing_root(&spec());
    let wanted = [
        (one[0].0, vote(3)),   // another vote
        (other[1].0, vote(2)), // another validator
        (one[0].0, vote(2)),
        (one[0].0, vote(2)), // again
    ];
    let order = SigningOrder::permitted(permit(&one, 2, root), OrderedMessage::all(wanted, &spec()), soon());
    let ordered: Vec<_> =
        order.messages().iter().map(|message| (message.key(), message.signing_root())).collect();
    assert_eq!(ordered, [(one[0].0, root)]);
}

#[test]
fn a_permit_for_other_epochs_signs_neither_a_vote_nor_an_exit() {
    let lock = lock(1);
    for message in [vote(3), Signed::Exit(eth::VoluntaryExit::default()).into()] {
        let permit = permit(&lock, 2, message.signing_root(&spec()));
        assert_eq!(permit.granted().len(), 1, "the ledger cannot tell what a root stands for");
        let order =
            SigningOrder::permitted(permit, OrderedMessage::all([(lock[0].0, message)], &spec()), soon());
        assert!(order.messages().is_empty());
    }
}

/// The root may be that of a second block for a slot that is signed already.
#[test]
fn no_permit_can_cover_the_bare_root_of_a_block() {
    let message = Signed::BlockRoot { slot: eth::Slot(10), root: root(9) }.into();
    let ordered = OrderedMessage::all([(lock(1)[0].0, message)], &spec());
    assert_eq!(ordered[0].item(), None);
}

#[test]
fn a_ledger_in_memory_lets_no_key_share_sign() {
    let lock = lock(2);
    let (request, keyring) = (request(&lock, 2, root(1)), Keyring::new(&lock));
    keyring.add(secret(1)).expect("of this lock");
    let mut ledger = Ledger::open(MemoryStore::new(NETWORK)).expect("an empty store");
    ledger.register(lock.iter().map(|(key, _)| *key)).expect("memory");
    let permit = ledger.permit(request.clone()).expect("memory");
    assert_eq!(permit.granted().len(), 2);
    assert_eq!(MemoryStore::permit_to_sign(&mut ledger, request.clone()).expect("it is open").granted(), []);
    assert_eq!(keyring.permit_whole_keys(&permit).granted(), []);
    let whole = Keyring::of_whole_keys([secret(1), secret(72)]);
    assert_eq!(whole.permit_whole_keys(&permit).granted(), &request.items[1..]);
}

#[test]
fn exits_registrations_and_deposits_need_consent() {
    let key = lock(1)[0].0;
    for message in [
        Signed::Exit(eth::VoluntaryExit::default()).into(),
        Message::Registration(ValidatorRegistration::default()),
        Message::Deposit(eth::DepositMessage::default(), Version([0; 4])),
    ] {
        let refused = SigningOrder::unslashable([(key, reveal(1)), (key, message)], &spec(), soon());
        assert_eq!(refused.expect_err("no consent"), NeedsAuthorization::Consent);
    }
}

#[test]
fn nothing_of_an_unknown_fork_can_be_ordered() {
    let key = lock(1)[0].0;
    let spec =
        Spec { newer_fork: Some(eth::NewerFork { epoch: Epoch(2), name: "izar".to_owned() }), ..spec() };
    assert!(SigningOrder::unslashable([(key, reveal(1))], &spec, soon()).is_ok());

    let refused = SigningOrder::unslashable([(key, reveal(1)), (key, reveal(2))], &spec, soon());
    assert_eq!(refused.expect_err("its domain is unknown"), NeedsAuthorization::Upgrade);
}

#[tokio::test]
async fn harmless_messages_need_no_permit_and_slashable_ones_do() {
    let lock = lock(2);
    let (one, two) = (lock[0].0, lock[1].0);
    let refused = SigningOrder::unslashable([(one, reveal(1)), (one, vote(2))], &spec(), soon());
    assert_eq!(refused.expect_err("a vote"), NeedsAuthorization::Permit);
    let wanted = [(one, reveal(1)), (two, reveal(1)), (two, reveal(2))];
    let order = SigningOrder::unslashable(wanted, &spec(), soon()).expect("harmless");
    let expected: Vec<_> =
        order.messages().iter().map(|message| (message.key(), message.signing_root())).collect();
    let keyring = Arc::new(Keyring::new(&lock));
    keyring.add(secret(1)).expect("of this lock");
    keyring.add(secret(2)).expect("of this lock");
    let signed = keyring.sign(order).await;
    for ((key, root), signature) in expected.into_iter().zip(signed) {
        let share = lock.iter().find(|(group, _)| *group == key).expect("of this lock").1;
        assert!(is_by(&signature.expect("signs"), &share, root));
    }
}

#[test]
fn registrations_are_signed_in_the_domain_of_builders_and_duties_in_theirs() {
    let registration = ValidatorRegistration { gas_limit: 60_000_000, ..Default::default() };
    let domain = registration_domain(spec().genesis.genesis_fork_version);
    let root = Message::Registration(registration).signing_root(&spec());
    assert_eq!(root, signing_root(registration.root(), domain));
    let reveal = Signed::Randao { epoch: Epoch(1) };
    assert_eq!(Message::from(reveal.clone()).signing_root(&spec()), reveal.signing_root(&spec()));
}

#[test]
fn parts_of_an_order_know_their_places() {
    let lock = lock(3);
    let wanted = lock.iter().chain(&lock).map(|(key, _)| (*key, reveal(1)));
    let order = SigningOrder::unslashable(wanted, &spec(), soon()).expect("harmless");
    let parts = order.split(|key| *key == lock[1].0);
    assert_eq!(
        parts.values().map(|(places, _)| places.clone()).collect::<Vec<_>>(),
        [vec![0, 2, 3, 5], vec![1, 4]]
    );
    assert!(parts[&true].1.messages().iter().all(|message| message.key() == lock[1].0));
}

#[test]
fn secrets_that_do_not_belong_here_are_refused() {
    let lock = lock(2);
    let keyring = Keyring::new(&lock);
    let foreign = keyring.add(secret(9)).expect_err("another's share");
    assert!(matches!(foreign, Error::UnknownShare { share_key } if share_key.0 == public(&secret(9))));
    let whole = keyring.add(secret(71)).expect_err("the whole key");
    assert!(matches!(whole, Error::WholeKey { key } if key == lock[0].0), "{whole}");
    assert_eq!(keyring.missing().len(), 2);
}

#[test]
fn a_keyring_never_prints_its_secrets() {
    let keyring = Keyring::of_whole_keys([secret(1)]);
    assert_eq!(format!("{keyring:?}"), "Keyring of 1 of 1 validators");
    assert!(keyring.missing().is_empty());
    assert_eq!(Arc::new(keyring).name(), "this node's keystores");
}

#[test]
fn a_large_keyring_can_be_dropped() {
    // So much memory goes back to the system at once.
    let lock: Vec<_> = (0..20_000u32)
        .map(|number| {
            let mut key = [0; 48];
            key[..4].copy_from_slice(&number.to_be_bytes());
            (GroupKey(PublicKeyBytes(key)), ShareKey(PublicKeyBytes(key)))
        })
        .collect();
    assert_eq!(Keyring::new(&lock).missing().len(), lock.len());
}
