//! Keystores under one passphrase, and the way there and back.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use custody::{
    Error, Passphrase, Protection, convert_directory, load_directory_with, write_directory,
    write_directory_unless_stopped,
};
use tempfile::TempDir;

use crate::keystore_directory::secrets;
use crate::setting::fast_directory;

fn phrase(text: &str) -> Passphrase {
    Passphrase::new(text.to_owned())
}

fn written(passphrase: Option<&Passphrase>) -> TempDir {
    let place = fast_directory();
    write_directory_unless_stopped(
        place.path(),
        &secrets(2),
        Protection::Insecure,
        passphrase,
        &AtomicBool::new(false),
    )
    .expect("written");
    place
}

fn files(directory: &Path) -> BTreeMap<String, Vec<u8>> {
    let entries = fs::read_dir(directory).expect("a directory").map(|entry| entry.expect("an entry"));
    entries
        .map(|entry| {
            (entry.file_name().into_string().expect("text"), fs::read(entry.path()).unwrap_or_default())
        })
        .collect()
}

fn opens(directory: &Path, passphrase: Option<&Passphrase>) -> bool {
    load_directory_with(directory, passphrase)
        .is_ok_and(|loaded| loaded.into_iter().map(|one| one.secret).eq(secrets(2)))
}

fn field(keystore: &[u8], pointer: &str) -> serde_json::Value {
    serde_json::from_slice::<serde_json::Value>(keystore)
        .expect("JSON")
        .pointer(pointer)
        .expect("a field")
        .clone()
}

const NAMES: [&str; 2] = ["keystore-insecure-0.json", "keystore-insecure-1.json"];

#[test]
#[ignore = "takes over five seconds"]
fn a_directory_goes_to_a_passphrase_and_back() {
    let (place, passphrase, steps) = (written(None), phrase("one for all"), AtomicUsize::new(0));
    let before = files(place.path());
    let progress = |done, all| {
        assert_eq!(all, 6);
        steps.fetch_max(done, Ordering::Relaxed);
    };
    assert_eq!(convert_directory(place.path(), None, Some(&passphrase), progress).expect("converted"), 2);
    assert_eq!(steps.into_inner(), 6);
    let after = files(place.path());
    assert!(after.keys().eq(NAMES));
    let [first, second] = NAMES.map(|name| &after[name]);
    assert_eq!(field(first, "/crypto/kdf/params/n"), 262_144);
    assert_eq!(field(first, "/crypto/kdf"), field(second, "/crypto/kdf"));
    assert_ne!(field(first, "/crypto/cipher/params/iv"), field(second, "/crypto/cipher/params/iv"));
    assert_eq!(field(first, "/uuid"), field(&before[NAMES[0]], "/uuid"));

    convert_directory(place.path(), Some(&passphrase), None, |_, _| {}).expect("converted");
    assert!(files(place.path()).keys().eq(before.keys()) && opens(place.path(), None));
}

#[test]
fn a_conversion_that_cannot_be_made_changes_nothing() {
    let (old, new) = (phrase("old"), phrase("new"));
    let place = written(Some(&old));
    fs::write(place.path().join("passphrase"), "new").expect("written");
    let (inside, before) =
        (Passphrase::read(&place.path().join("passphrase")).expect("text"), files(place.path()));
    for (old, new, part) in [
        (&phrase("wrong"), &new, "wrong password"),
        (&old, &phrase("\n"), "is empty"),
        (&old, &inside, "move it somewhere else"),
    ] {
        let refused =
            convert_directory(place.path(), Some(old), Some(new), |_, _| {}).expect_err(part).to_string();
        assert!(refused.contains(part) && files(place.path()) == before, "{refused}");
    }
    let other = fs::File::open(place.path()).expect("a directory");
    other.lock().expect("locked");
    let refused = convert_directory(place.path(), Some(&old), None, |_, _| {}).expect_err("in use");
    assert!(refused.to_string().contains("another process"), "{refused}");

    let client = fast_directory();
    fs::create_dir(client.path().join("0x1")).expect("made");
    write_directory(&client.path().join("0x1"), &secrets(1), Protection::Insecure).expect("written");
    assert!(matches!(
        convert_directory(client.path(), None, Some(&new), |_, _| {}),
        Err(Error::Conversion { .. })
    ));
}

#[test]
#[ignore = "takes over five seconds"]
fn whatever_a_kill_leaves_opens_whole_and_is_tidied_by_the_next_conversion() {
    let (old, new) = (phrase("old"), phrase("new"));
    let converted = files(written(Some(&new)).path());
    let put = |directory: &Path, count: usize| {
        fs::create_dir_all(directory).expect("made");
        for (name, bytes) in converted.iter().take(count) {
            let _ = fs::remove_file(directory.join(name));
            fs::write(directory.join(name), bytes).expect("written");
        }
    };
    // How many new keystores are in the draft, among those that count, and in place.
    for (drafted, committed, placed) in [(1, 0, 0), (2, 0, 0), (0, 2, 0), (1, 2, 1), (0, 2, 2), (1, 0, 2)] {
        let place = written(Some(&old));
        for (directory, count) in [(".converting", drafted), (".converted", committed), ("", placed)] {
            if count > 0 {
                put(&place.path().join(directory), count);
            }
        }
        let (counts, other) = if committed + placed > 0 { (&new, &old) } else { (&old, &new) };
        assert!(
            opens(place.path(), Some(counts)) && !opens(place.path(), Some(other)),
            "{drafted} {committed} {placed}"
        );
        convert_directory(place.path(), Some(counts), None, |_, _| {}).expect("converted");
        assert!(
            files(place.path()).len() == 4 && opens(place.path(), None),
            "{drafted} {committed} {placed}"
        );
    }
}

#[test]
fn a_password_file_that_is_left_over_does_not_hide_the_passphrase() {
    let passphrase = phrase("one for all");
    let place = written(Some(&passphrase));
    assert!(files(place.path()).keys().eq(NAMES));
    fs::write(place.path().join("keystore-insecure-0.txt"), "an old one").expect("written");
    assert!(opens(place.path(), Some(&passphrase)));
}
