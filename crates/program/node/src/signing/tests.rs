//! Keystores that are right, wrong and another's.

mod reports;

use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bls::SecretKey;
use cluster::NewCluster;
use custody::{Message, Protection, SigningOrder, write_directory};
use eth::{Epoch, Fork, Genesis, Preset, Root, Spec, Version};
use fixtures::cluster;
use store::cluster_files::Membership;

use super::*;
use crate::Error;
use crate::keeper::keystores::Keystores;
use crate::testing::{config, in_memory, no_keeper, vote, vote_request};

struct World {
    place: tempfile::TempDir,
    cluster: NewCluster,
    membership: Membership,
}

/// Node 1 of a cluster with three validators.
fn world() -> World {
    let (place, cluster) = (tempfile::tempdir().expect("a directory"), cluster());
    let config = config(place.path(), &cluster, &cluster.lock.to_json());
    let membership = Membership::load(&config.membership()).expect("it is right");
    World { place, cluster, membership }
}

fn spec() -> Spec {
    let genesis = Genesis {
        genesis_time: 0,
        genesis_validators_root: Root::ZERO,
        genesis_fork_version: Version([0; 4]),
    };
    Spec::local(Preset::Minimal, genesis, 12_000, Fork::Fulu)
}

impl World {
    fn read(&self, secrets: &[SecretKey]) -> Result<Keystores, Error> {
        let directory = self.place.path().join("keys");
        let _ = fs::remove_dir_all(&directory);
        fs::create_dir(&directory).expect("made");
        write_directory(&directory, secrets, Protection::Insecure).expect("written");
        Keystores::read(&directory, None, &self.membership.shares(), self.place.path().join("key-cache"))
    }

    fn own(&self, validator: usize) -> SecretKey {
        self.cluster.nodes[1].shares[validator].clone()
    }
}

#[tokio::test]
async fn the_own_client_gets_only_the_permits_that_the_engine_has() {
    let key = cluster::GroupKey(eth::PublicKeyBytes([1; 48]));
    let place = tempfile::tempdir().expect("a directory");
    let owner =
        custody::Owner { genesis_validators_root: Root::ZERO, lock_hash: Root::ZERO, validators: vec![key] };
    let file = custody::SqliteStore::create(&place.path().join("ledger"), &owner).expect("a new ledger");
    let (ledger, clock) =
        (slashing::Ledger::open(file).expect("it loads"), store::clock::EpochClock::of(&spec()));
    let custody = custody::Custody::start(ledger, clock, || Err("it never closes"));
    let permits = ClientPermits { ledger: custody.handle(), shares: None };
    let granted = async || permits.permit(vote_request(key, 1)).await.expect("it is open").granted().len();
    assert_eq!(granted().await, 0);
    assert_eq!(vote(&permits.ledger, key, 1).await, Ok(()));
    assert_eq!(granted().await, 1);
}

#[test]
fn a_keystore_of_another_node_does_not_keep_the_others_from_signing() {
    let world = world();
    let keystores = world.read(&[world.own(0), world.cluster.nodes[2].shares[1].clone(), world.own(2)]);
    let keystores = keystores.expect("two are right");
    let (signer, is_reported) = (in_memory(&[]), AtomicBool::new(false));
    keystores.hand_to(&signer, Arc::new(spec()));
    let is_used_early = AtomicBool::new(false);
    let usable = || is_used_early.store(!signer.validators().is_empty(), Ordering::Relaxed);
    keystores.decrypt(usable, || is_reported.store(true, Ordering::Relaxed));
    assert!(is_used_early.into_inner(), "a key share does not wait for the others");
    assert_eq!(signer.validators(), [0, 2].map(|at| world.cluster.lock.validators[at].group_key).into());
    assert!(is_reported.into_inner());
}

#[test]
fn keystores_that_cannot_sign_here_are_refused_by_name() {
    let world = world();
    let refused = |secrets: &[SecretKey]| world.read(secrets).err().expect("refused").to_string();
    let whole = SecretKey::from_wide_be(&[1]).expect("the first validator's whole key");
    let whole = refused(&[world.own(1), whole]);
    assert!(whole.contains("full key") && whole.contains("keystore-insecure-1.json"), "{whole}");
    let foreign = refused(&[world.cluster.nodes[2].shares[1].clone()]);
    assert!(
        foreign.contains("does not belong to this node") && foreign.contains("keystore-insecure-0.json"),
        "{foreign}"
    );
    assert!(refused(&[]).contains("--validator-keys-dir"));
}

#[tokio::test]
async fn each_validator_is_signed_for_by_a_signer_that_has_its_share() {
    let world = world();
    let spec = spec();
    let keys: Vec<_> = world.cluster.lock.validators.iter().map(|validator| validator.group_key).collect();
    let [first, second] = [[0, 1], [1, 2]].map(|validators| {
        let keyring = Arc::new(custody::Keyring::new(&world.membership.shares()));
        for validator in validators {
            keyring.add(world.own(validator)).expect("its share");
        }
        keyring
    });
    let signers = Signers::new(vec![Arc::new(first), Arc::new(second)]);
    signers.set_validators([(eth::ValidatorIndex(7), keys[2])].into());
    assert!(signers.sign_for(eth::ValidatorIndex(7)) && !signers.sign_for(eth::ValidatorIndex(8)));
    let reveal = Message::Duty(duty::Signed::Randao { epoch: Epoch(1) });
    let wanted = keys.iter().rev().map(|key| (*key, reveal.clone()));
    let order = SigningOrder::unslashable(wanted, &spec, Instant::now() + Duration::from_secs(60));
    let order = order.expect("it cannot be slashed");
    let root = order.messages()[0].signing_root();
    let signed = signers.sign(order).await;
    for (signature, validator) in signed.iter().zip([2, 1, 0]) {
        let expected = world.own(validator).sign(root.as_bytes()).to_bytes();
        assert_eq!(signature.as_ref().expect("signed").0, expected, "validator {validator}");
    }
}

#[tokio::test]
async fn the_worker_is_informed_what_the_keystores_sign() {
    let world = world();
    let keystores = world.read(&[world.own(0)]).expect("it is right");
    // The worker of this test has other keys, so it accepts nothing that it has to verify.
    let keys = Arc::new(signer::KeyTable::new(3, Default::default()));
    let custody = in_memory(&[]);
    keystores.hand_to(&custody, Arc::new(spec()));
    let signer = OwnShares {
        keeper: no_keeper(),
        custody: custody.handle(),
        keys: Arc::clone(&keys),
        share: world.membership.share,
        held: Default::default(),
    };
    keystores.decrypt(|| {}, || {});
    let key = world.cluster.lock.validators[0].group_key;
    let reveal = [(key, Message::Duty(duty::Signed::Randao { epoch: Epoch(1) }))];
    let order = SigningOrder::unslashable(reveal, &spec(), Instant::now() + Duration::from_secs(60));
    let order = order.expect("it cannot be slashed");
    let signing_root = order.messages()[0].signing_root();
    let signature = signer.sign(order).await.remove(0).expect("signed");
    let item = [duty::Verify { key, share: bls::ShareIndex::new(2), signing_root, signature }];
    assert_eq!(keys.verify(&item), [true]);
    assert_eq!(world.membership.key_table().verify(&item), [true], "it is valid indeed");
}
