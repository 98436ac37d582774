//! The journal of a key ceremony.

use std::fs;

use cluster::NodeKey;
use custody::{CeremonyJournal, Entry, Error, Passphrase};
use eth::Root;
use zeroize::Zeroizing;

const CEREMONY: Root = Root([7; 32]);

fn key(number: u8) -> NodeKey {
    NodeKey::from_bytes(&[number; 32]).expect("a key")
}

fn entry(text: &str) -> Entry {
    Zeroizing::new(text.as_bytes().to_vec())
}

#[test]
fn entries_are_read_in_order() {
    let place = tempfile::tempdir().expect("a temporary directory");
    let path = place.path().join("journal");
    let (mut journal, known) = CeremonyJournal::open(&path, &key(1), None, CEREMONY).expect("a new journal");
    assert!(known.is_empty());
    journal.append(&[entry("first"), entry("second")]).expect("written");
    journal.append(&[entry("third")]).expect("written");
    // A killed process leaves it like this: with its log, and not closed.
    let copy = place.path().join("copy");
    fs::copy(&path, &copy).expect("copied");
    fs::copy(place.path().join("journal-wal"), place.path().join("copy-wal")).expect("copied");
    let (_, known) = CeremonyJournal::open(&copy, &key(1), None, CEREMONY).expect("an open journal");
    assert_eq!(known, [entry("first"), entry("second"), entry("third")]);
}

#[test]
fn its_entries_are_encrypted() {
    let place = tempfile::tempdir().expect("a temporary directory");
    let path = place.path().join("journal");
    let secret = "a secret nobody else may read";
    let (mut journal, _) = CeremonyJournal::open(&path, &key(1), None, CEREMONY).expect("a new journal");
    journal.append(&[entry(secret)]).expect("written");
    for file in fs::read_dir(place.path()).expect("a directory") {
        let bytes = fs::read(file.expect("a file").path()).expect("readable");
        assert!(!bytes.windows(secret.len()).any(|window| window == secret.as_bytes()));
    }
}

#[test]
fn another_ceremonys_and_another_nodes_journal_are_refused() {
    let place = tempfile::tempdir().expect("a temporary directory");
    let path = place.path().join("journal");
    let (mut journal, _) = CeremonyJournal::open(&path, &key(1), None, CEREMONY).expect("a new journal");
    journal.append(&[entry("mine")]).expect("written");
    let rejection = |key: u8, ceremony| match CeremonyJournal::open(&path, &self::key(key), None, ceremony) {
        Err(error @ Error::Journal { .. }) => error.to_string(),
        _ => panic!("it is refused"),
    };
    assert!(rejection(1, CEREMONY).contains("another process"));
    drop(journal);
    assert!(rejection(2, CEREMONY).contains("a different passphrase or node key"));
    assert!(rejection(1, Root([8; 32])).contains("a different key ceremony"));
}

#[test]
fn it_is_removed_after_the_ceremony() {
    let place = tempfile::tempdir().expect("a temporary directory");
    let path = place.path().join("journal");
    let (mut journal, _) = CeremonyJournal::open(&path, &key(1), None, CEREMONY).expect("a new journal");
    journal.append(&[entry("mine")]).expect("written");
    journal.remove().expect("removed");
    assert_eq!(fs::read_dir(place.path()).expect("a directory").count(), 0);
}

#[test]
#[ignore = "takes over five seconds"]
fn the_nodes_key_does_not_open_a_journal_that_began_with_a_passphrase() {
    let place = tempfile::tempdir().expect("a temporary directory");
    let passphrase = Passphrase::new("of the keystores".to_owned());
    let open = |name: &str, passphrase| {
        CeremonyJournal::open(&place.path().join(name), &key(1), passphrase, CEREMONY)
    };
    for (name, at_first) in [("with", Some(&passphrase)), ("without", None)] {
        open(name, at_first).expect("a new journal").0.append(&[entry("mine")]).expect("written");
        assert_eq!(open(name, Some(&passphrase)).expect("it resumes").1, [entry("mine")]);
    }
    let refused = open("with", None).err().expect("refused").to_string();
    assert!(refused.contains("--validator-keys-password-file"), "{refused}");
}
