//! The handle signs on no caller's word.

use std::sync::Arc;

use bls::SecretKey;
use cluster::{GroupKey, ShareKey, Signed};
use custody::{
    Custody, EpochClock, KeystoreDirectory, Message, NodeKeyring, OrderedMessage, Owner, Protection,
    SqliteStore,
};
use eth::{
    AttestationData, Checkpoint, Epoch, Fork, Genesis, Preset, PublicKeyBytes, Root, Slot, Spec,
    ValidatorIndex, Version, VoluntaryExit,
};
use slashing::{DutyId, Kind, Ledger, Request};

const KEY: GroupKey = GroupKey(PublicKeyBytes([1; 48]));
const STRANGER: GroupKey = GroupKey(PublicKeyBytes([2; 48]));

fn vote(head: u8) -> Message {
    let target = Checkpoint { epoch: Epoch(1), root: Root::ZERO };
    let data =
        AttestationData { slot: Slot(8), beacon_block_root: Root([head; 32]), target, ..Default::default() };
    Signed::Attestation { data, validator: None, committee: Default::default() }.into()
}

#[tokio::test]
async fn it_signs_what_the_ledgers_file_has_and_what_needs_no_proof_and_nothing_else() {
    let genesis = Genesis {
        genesis_time: 0,
        genesis_validators_root: Root::ZERO,
        genesis_fork_version: Version([0; 4]),
    };
    let spec = Arc::new(Spec::local(Preset::Minimal, genesis, 12_000, Fork::Fulu));
    let (place, secret) =
        (tempfile::tempdir().expect("a directory"), SecretKey::from_wide_be(&[7]).expect("a key"));
    let owner = Owner { genesis_validators_root: Root::ZERO, lock_hash: Root::ZERO, validators: vec![KEY] };
    let file = SqliteStore::create(&place.path().join("ledger"), &owner).expect("a new ledger");
    let custody = Custody::start(Ledger::open(file).expect("it loads"), EpochClock::of(&spec), || {
        Err("it never closes")
    });
    let reveal = Message::from(Signed::Randao { epoch: Epoch(1) });
    let exit = Signed::Exit(VoluntaryExit { epoch: Epoch(1), validator_index: ValidatorIndex(0) });
    let bare_root = Signed::BlockRoot { slot: Slot(8), root: Root::ZERO };
    let mut messages =
        [vote(1), vote(2), reveal.clone(), exit.into(), bare_root.into()].map(|one| (KEY, one)).to_vec();
    messages.push((STRANGER, reveal));
    let outcomes = async || {
        let checked = |(made, (_, message)): (
            Result<custody::OwnSignature, custody::SignerError>,
            &(GroupKey, Message),
        )| match made {
            Ok(made) if made.signature == secret.sign(message.signing_root(&spec).as_bytes()) => "signed",
            Ok(_) => "wrong",
            Err(error) => error.code(),
        };
        custody.sign(messages.clone()).await.into_iter().zip(&messages).map(checked).collect::<Vec<_>>()
    };
    assert_eq!(outcomes().await, ["no_share"; 6]);

    custody::write_directory(place.path(), std::slice::from_ref(&secret), Protection::Insecure)
        .expect("written");
    let keyring = NodeKeyring::new(&[(KEY, ShareKey(PublicKeyBytes(secret.public_key().to_bytes())))]);
    custody.set_keyring_and_spec(&keyring, Arc::clone(&spec));
    keyring.fill(&KeystoreDirectory::read(place.path(), None).expect("read").0, 1, drop);
    let refused = "not_permitted";
    let without_permit = [refused, refused, "signed", refused, refused, "no_share"];
    assert_eq!(outcomes().await, without_permit);

    let items =
        OrderedMessage::all([(KEY, vote(1))], &spec).iter().filter_map(OrderedMessage::item).collect();
    let request = Request { duty: DutyId { slot: Slot(8), kind: Kind::Attestation }, items };
    assert_eq!(custody.permit(request).await.expect("it is open").granted().len(), 1);
    assert_eq!(outcomes().await, ["signed", refused, "signed", refused, refused, "no_share"]);

    custody.set_slashed([KEY].into()).await;
    assert_eq!(outcomes().await, without_permit);
    custody.set_slashed([].into()).await;
    custody.close().await;
    assert_eq!(outcomes().await, without_permit);
}
