//! Keystores and signatures as those of a cluster's key shares.

use bls::ShareIndex;
use cluster::{GroupKey, Network, NewCluster, Options, Secrets, Signed, create};
use custody::{
    Consent, Error, Keyring, KeystoreDirectory, Protection, ShareDirectory, share_keys, write_directory,
};
use eth::{Address, Epoch, ValidatorIndex, VoluntaryExit};

use crate::keyring::spec;
use crate::setting::fast_directory;

fn cluster() -> (NewCluster, Vec<GroupKey>) {
    let options =
        Options::new(Network::from_name("hoodi").expect("known"), 4, Address([1; 20]), Address([2; 20]));
    let mut randomness = |bytes: &mut [u8]| getrandom::fill(bytes).expect("randomness");
    let cluster = create(&options, Secrets::New(2), &mut randomness).expect("good options");
    let keys = cluster.lock.validators.iter().map(|validator| validator.group_key).collect();
    (cluster, keys)
}

fn share(number: u8) -> ShareIndex {
    ShareIndex::new(number).expect("not zero")
}

/// Keystores of both shares of the first node, and of the second node's share of the first validator.
fn keystores(cluster: &NewCluster) -> tempfile::TempDir {
    let (place, secrets) =
        (fast_directory(), [&cluster.nodes[0].shares[..], &cluster.nodes[1].shares[..1]].concat());
    write_directory(place.path(), &secrets, Protection::Insecure).expect("written");
    place
}

#[test]
fn each_node_gets_a_keyring_of_its_shares_of_the_wanted_validators() {
    let (cluster, keys) = cluster();
    let place = keystores(&cluster);
    let directory = ShareDirectory { path: place.path(), passphrase: None, key_cache: None };
    let missing = |wanted: &[GroupKey]| -> Vec<_> {
        let mut problems = Vec::new();
        let keyrings = directory.keyrings(&cluster.lock, &wanted.iter().copied().collect(), &mut problems);
        assert_eq!(problems, [""; 0]);
        keyrings.expect("no whole key").iter().map(|(index, keyring)| (*index, keyring.missing())).collect()
    };
    assert_eq!(missing(&keys), [(share(1), vec![]), (share(2), vec![keys[1]])]);
    assert_eq!(missing(&keys[1..]), [(share(1), vec![keys[0]])]);
    directory.require_all_of(&cluster.lock, share(1)).expect("both are there");
    let lacking = directory.require_all_of(&cluster.lock, share(2));
    assert!(matches!(lacking, Err(Error::ShareLacks { key }) if key == keys[1]), "{lacking:?}");
}

#[test]
fn a_keyring_takes_only_the_shares_of_its_node_and_the_other_files_are_named() {
    let (cluster, keys) = cluster();
    let place = keystores(&cluster);
    let (found, _) = KeystoreDirectory::read(place.path(), None).expect("it is there");
    let (keyring, results) =
        (Keyring::new(&share_keys(&cluster.lock, share(2))), parking_lot::Mutex::new(Vec::new()));
    found.decrypt_into(&keyring, 1, |added| results.lock().push(added));
    let results = results.into_inner();
    assert!(
        matches!(results[..], [Err(Error::InFile { .. }), Err(Error::InFile { .. }), Ok(key)] if key == keys[0]),
        "{results:?}"
    );
    assert_eq!(keyring.missing(), [keys[1]]);
    let declared = found.declared().map(|(path, key)| (path.to_owned(), key.expect("it names its key")));
    assert_eq!(found.opened_keys(2), declared.collect());
}

#[test]
fn only_the_own_signature_of_an_exit_is_consent_to_it() {
    let (cluster, keys) = cluster();
    let exit = |epoch| VoluntaryExit { epoch: Epoch(epoch), validator_index: ValidatorIndex(7) };
    let signed = |node: usize, validator: usize, epoch| {
        let root = Signed::Exit(exit(epoch)).signing_root(&spec());
        eth::SignatureBytes(cluster.nodes[node].shares[validator].sign(root.as_bytes()).to_bytes())
    };
    // By another node, for another validator, for another epoch, no signature at all, and the right one.
    let signatures =
        [signed(1, 1, 5), signed(2, 0, 5), signed(2, 1, 6), eth::SignatureBytes::ZERO, signed(2, 1, 5)];
    let exits =
        signatures.map(|signature| (keys[1], eth::SignedVoluntaryExit { message: exit(5), signature }));
    assert_eq!(Consent::signed_before(&exits[..4], &cluster.lock, share(3), &spec()).messages(), []);
    assert_eq!(
        Consent::signed_before(&exits, &cluster.lock, share(3), &spec()).messages(),
        [(keys[1], exit(5))]
    );
}
