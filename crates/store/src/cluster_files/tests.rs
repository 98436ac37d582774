//! Which locks a start accepts as verified.

use std::fs;
use std::time::Duration;

use cluster::{Network, NewCluster, RegistrationProblem, Secrets};

use super::*;

pub(crate) fn cluster() -> NewCluster {
    let mut counter = 0u8;
    let mut randomness = |bytes: &mut [u8]| {
        for byte in bytes {
            counter = counter.wrapping_mul(5).wrapping_add(7);
            *byte = counter;
        }
    };
    let network = Network::from_name("hoodi").expect("it is known");
    let options = cluster::Options::new(network, 4, Address([1; 20]), Address([2; 20]));
    let keys = (1..=3).map(|number| bls::SecretKey::from_wide_be(&[number]).expect("not zero")).collect();
    cluster::create(&options, Secrets::Existing(keys), &mut randomness).expect("a cluster")
}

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

pub(crate) fn config(place: &Path, cluster: &NewCluster, json: &[u8]) -> Config {
    let file = |name: &str| place.join(name);
    fs::write(file("lock"), json).expect("written");
    fs::write(file("key"), cluster.nodes[1].key.to_text().as_bytes()).expect("written");
    let anywhere = ([127, 0, 0, 1], 0).into();
    Config {
        lock_file: file("lock"),
        private_key_file: file("key"),
        ledger_file: file("ledger"),
        signing_history_file: file("history"),
        beacon_node_endpoints: Vec::new(),
        fallback_beacon_node_endpoints: Vec::new(),
        beacon_node_headers: Vec::new(),
        beacon_node_timeout: Duration::ZERO,
        beacon_node_submit_timeout: Duration::ZERO,
        overrides_file: None,
        validator_keys_dir: None,
        validator_keys_password_file: None,
        remote_signers: Vec::new(),
        doppelganger_epochs: 2,
        validator_api_address: Some(anywhere),
        validator_api_tls: None,
        monitoring_address: anywhere,
        p2p_tcp_addresses: Vec::new(),
        p2p_external: Vec::new(),
        p2p_udp_addresses: Vec::new(),
        p2p_relays: Vec::new(),
        p2p_peers: Vec::new(),
        builder_api: false,
        builder_boost_factor: None,
        builder_urls: Vec::new(),
        builder_min_bid: 0,
        graffiti: None,
        record_minutes: 0,
        nickname: String::new(),
        peer_names: Vec::new(),
        is_after_charon: false,
        trusts_ledger: false,
        wallets_verified: false,
        no_verify: false,
        version: String::new(),
        git_hash: String::new(),
        execution_node: None,
        log_counters: crate::logging::Counters::default(),
    }
}

#[tokio::test]
async fn a_lock_is_verified_once_and_again_when_its_file_changes() {
    let place = tempfile::tempdir().expect("a directory");
    let cluster = cluster();
    let mut json = cluster.lock.to_json();
    let config = config(place.path(), &cluster, &json);
    let is_known = || Membership::load(&config).expect("it is right").marker.is_none();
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
    fs::write(&config.lock_file, &json).expect("written");
    assert!(!is_known());
    let mut forged = cluster.lock.clone();
    forged.validators.swap(0, 1);
    fs::write(&config.lock_file, forged.to_json()).expect("written");
    assert!(matches!(Membership::load(&config), Err(Error::Invalid { what: "cluster lock", .. })));
    let trusting = Config { no_verify: true, ..config.clone() };
    assert!(Membership::load(&trusting).expect("the operator vouches for it").marker.is_none());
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
    let refusal = registrations.require_valid().expect_err("one is wrong").to_string();
    let problem = RegistrationProblem::Signature;
    let expected = cluster::Error::Registration { validator: 2, problem }.to_string();
    assert!(refusal.contains(&expected), "{refusal}");
    assert!(Membership::load(&config).expect("all else is right").marker.is_some(), "there is no marker");
}
