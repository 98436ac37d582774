//! Keystores with separate salts are slow only once, and their key cache can do no harm.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use bls::SecretKey;
use cluster::{GroupKey, ShareKey};
use custody::{Keyring, Keystore, KeystoreDirectory, Passphrase, Protection};
use eth::PublicKeyBytes;
use tempfile::TempDir;

fn secret(number: u8) -> SecretKey {
    SecretKey::from_wide_be(&[1, number]).expect("it is not zero")
}

struct Node(TempDir);

impl Node {
    /// Three keystores as Charon writes them, each with its own salt and password file.
    fn new() -> Node {
        let node = Node(tempfile::tempdir().expect("a directory"));
        (0..3).for_each(|number| node.write(number, &format!("password {number}")));
        node
    }

    fn file(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn write(&self, number: u8, password: &str) {
        let keystore =
            Keystore::encrypt(&secret(number), password, Protection::Insecure).expect("it encrypts");
        fs::write(self.file(&format!("keystore-{number}.json")), keystore.to_json()).expect("written");
        fs::write(self.file(&format!("keystore-{number}.txt")), password).expect("written");
    }

    /// Returns how many decryption keys the cache has given, and how many keystores have opened.
    fn start(&self, passphrase: Option<&str>) -> (usize, usize) {
        let passphrase = passphrase.map(|text| Passphrase::new(text.to_owned()));
        let (found, _) = KeystoreDirectory::read(self.0.path(), passphrase.as_ref()).expect("it is there");
        let cached = found.load_key_cache(&self.file("key-cache"));
        let opened = found.opened_keys(1).len();
        found.save_key_cache(&self.file("key-cache")).expect("written");
        (cached, opened)
    }

    fn cache(&self) -> Option<Vec<u8>> {
        fs::read(self.file("key-cache")).ok()
    }
}

#[test]
fn the_second_start_takes_all_keys_from_the_cache_and_leaves_it_alone() {
    let node = Node::new();
    assert_eq!(node.start(None), (0, 3));
    let first = node.cache();
    assert_eq!(node.start(None), (3, 3));
    assert_eq!(node.cache(), first);
    assert_eq!(node.file("key-cache").metadata().expect("it is there").mode() & 0o777, 0o600);
}

#[test]
fn an_added_keystore_joins_the_cache_and_a_deleted_one_ends_it() {
    let node = Node::new();
    node.start(None);
    node.write(3, "another");
    assert_eq!([node.start(None), node.start(None)], [(3, 4), (4, 4)]);
    fs::remove_file(node.file("keystore-1.json")).expect("it was there");
    assert_eq!([node.start(None), node.start(None)], [(0, 3), (3, 3)]);
}

#[test]
fn the_cache_opens_only_with_every_password() {
    for number in 0..3 {
        let node = Node::new();
        node.start(None);
        fs::write(node.file(&format!("keystore-{number}.txt")), "a guess").expect("written");
        assert_eq!(node.start(None), (0, 2));
    }
}

#[test]
fn a_mistyped_passphrase_opens_nothing_and_costs_no_cache() {
    let node = Node::new();
    for number in 0..3 {
        node.write(number, "right");
        fs::remove_file(node.file(&format!("keystore-{number}.txt"))).expect("it was there");
    }
    fs::write(node.file("keystore-0.txt"), "a stale password").expect("written");
    let starts = [Some("right"), Some("wrong"), None, Some("right")].map(|passphrase| node.start(passphrase));
    assert_eq!(starts, [(0, 3), (0, 0), (0, 0), (3, 3)]);
}

#[test]
fn any_damage_costs_only_one_slow_start() {
    let node = Node::new();
    node.start(None);
    let whole = node.cache().expect("it is written");
    let mut damaged = vec![whole.repeat(2)];
    for position in 0..whole.len() {
        let mut flipped = whole.clone();
        flipped[position] ^= 1;
        damaged.extend([flipped, whole[..position].to_vec()]);
    }
    for bytes in damaged {
        fs::write(node.file("key-cache"), bytes).expect("written");
        assert_eq!(node.start(None), (0, 3));
    }
    assert_eq!(node.start(None), (3, 3));
}

#[test]
fn keystores_that_are_written_together_need_no_cache() {
    let node = Node::new();
    node.start(None);
    custody::convert_directory(node.0.path(), None, None, |_, _| {}).expect("they open");
    assert_eq!((node.start(None), node.cache()), ((0, 3), None));
}

/// The sample was made from the format's description, and not by this crate. Its keystores have two costs, so it opens only if the cache's
/// key goes through both.
#[test]
fn a_cache_of_the_first_format_opens() {
    let sample = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/key_cache");
    let (found, _) =
        KeystoreDirectory::read(&sample, Some(&Passphrase::new("a sample".to_owned()))).expect("it is there");
    assert_eq!(found.load_key_cache(&sample.join("key-cache")), 3);
    assert_eq!(found.opened_keys(1).len(), 3);
}

#[test]
fn urgent_validators_are_decrypted_next_and_no_keystore_twice() {
    let node = Node::new();
    node.write(3, "another");
    let validator = |number| GroupKey(PublicKeyBytes([number; 48]));
    let share = |number| ShareKey(PublicKeyBytes(secret(number).public_key().to_bytes()));
    let keyring = Keyring::new(&[0, 1, 2, 3].map(|number| (validator(number), share(number))));
    let (found, _) = KeystoreDirectory::read(node.0.path(), None).expect("it is there");
    let order = Mutex::new(Vec::new());
    found.decrypt_into(&keyring, 1, |added| {
        order.lock().expect("nothing panics").push(added.expect("it opens"));
        found.urgent_validators().replace([9, 0, 3, 2].map(validator).into());
    });
    assert_eq!(order.into_inner().expect("nothing panics"), [0, 3, 2, 1].map(validator));
}
