//! Which locks a start accepts as verified.

use std::fs;
use std::sync::Mutex;

use cluster::{NewCluster, RegistrationProblem};
use fixtures::cluster;
use tokio_util::sync::CancellationToken;

use super::*;

/// Signs the lock in its current state with all shares and nodes.
fn resigned(mut lock: Lock, cluster: &NewCluster) -> Lock {
    lock = lock.with_hash().expect("it hashes");
    let hash = lock.lock_hash.as_bytes();
    let shares = cluster.nodes.iter().flat_map(|node| &node.shares).map(|share| share.sign(hash));
    let sum = bls::aggregate(&shares.collect::<Vec<_>>()).expect("there are shares");
    lock.signature_aggregate = sum.to_bytes().to_vec();
    lock.node_signatures = cluster.nodes.iter().map(|node| node.key.sign(hash).to_vec()).collect();
    lock
}

fn config(place: &Path, cluster: &NewCluster, json: &[u8]) -> MembershipConfig {
    let (lock_file, private_key_file) = (place.join("lock"), place.join("key"));
    fs::write(&lock_file, json).expect("written");
    fs::write(&private_key_file, cluster.nodes[1].key.to_text().as_bytes()).expect("written");
    MembershipConfig {
        data: DataDirectory::new(lock_file, place.join("ledger")),
        private_key_file,
        wallets_verified: false,
        no_verify: false,
    }
}

#[tokio::test]
async fn a_lock_is_verified_once_and_again_when_its_file_changes() {
    let place = tempfile::tempdir().expect("a directory");
    let cluster = cluster();
    let mut json = cluster.lock.to_json();
    let config = config(place.path(), &cluster, &json);
    let is_known = || Membership::load(&config).expect("it is right").marker_to_write.is_none();
    assert!(!is_known());
    assert!(!is_known(), "its registrations were not verified");
    let ending = CancellationToken::new();
    let first = Membership::load(&config).expect("it is right");
    let registrations = first.registrations(&ending).verified().await.expect("they are right");
    assert_eq!(registrations.len(), 3);
    assert!(is_known());
    let again = Membership::load(&config).expect("it is right");
    assert_eq!(again.registrations(&ending).verified().await, Some(registrations));

    json.push(b'\n');
    fs::write(config.data.lock(), &json).expect("written");
    assert!(!is_known());
    let mut forged = cluster.lock.clone();
    forged.validators.swap(0, 1);
    fs::write(config.data.lock(), forged.to_json()).expect("written");
    assert!(matches!(Membership::load(&config), Err(Error::Invalid { what: "cluster lock", .. })));
    let trusting = MembershipConfig { no_verify: true, ..config.clone() };
    assert!(Membership::load(&trusting).expect("the operator vouches for it").marker_to_write.is_none());
    assert!(Membership::load(&config).is_err(), "a skipped check leaves no marker");
}

#[tokio::test]
async fn a_wrong_registration_stops_the_node_and_is_never_sent() {
    let place = tempfile::tempdir().expect("a directory");
    let cluster = cluster();
    let mut lock = cluster.lock.clone();
    let registration = lock.validators[2].builder_registration.as_mut().expect("there is one");
    registration.message.gas_limit += 1;
    let config = config(place.path(), &cluster, &resigned(lock, &cluster).to_json());
    let ending = CancellationToken::new();
    let registrations = Membership::load(&config).expect("all else is right").registrations(&ending);
    assert_eq!(registrations.verified().await, None);
    ending.cancelled().await;
    let rejection = registrations.require_valid().expect_err("one is wrong").to_string();
    let problem = RegistrationProblem::Signature;
    let expected = cluster::Error::Registration { validator: 2, problem }.to_string();
    assert!(rejection.contains(&expected), "{rejection}");
    assert!(
        Membership::load(&config).expect("all else is right").marker_to_write.is_some(),
        "there is no marker"
    );
}

#[test]
fn each_piece_is_worked_on_once() {
    for pieces in [0, 1, 2, 1000] {
        let done = Mutex::new(Vec::new());
        Cores.run_all(pieces, &|piece| done.lock().expect("no panic").push(piece));
        let mut done = done.into_inner().expect("no panic");
        done.sort_unstable();
        assert_eq!(done, (0..pieces).collect::<Vec<_>>());
    }
}
