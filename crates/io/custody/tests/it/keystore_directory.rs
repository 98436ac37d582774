//! Directories of key shares, as `create cluster` writes and a node reads them.

use std::fs;
use std::sync::Mutex;

use bls::SecretKey;
use cluster::{GroupKey, ShareKey};
use custody::{
    Error, Keyring, Keystore, KeystoreDirectory, KeystoreFault, Passphrase, Protection, load_directory,
    write_directory,
};
use eth::PublicKeyBytes;

use crate::setting::fast_directory;

pub(crate) fn secrets(count: u8) -> Vec<SecretKey> {
    (1..=count).map(|number| SecretKey::from_bytes(&[number; 32]).expect("a secret key")).collect()
}

#[test]
fn what_is_written_is_read_in_the_order_of_the_numbers() {
    let cases =
        [(Protection::Insecure, 12, "keystore-insecure-0.json"), (Protection::Pbkdf2, 1, "keystore-0.json")];
    for (protection, count, first) in cases {
        let directory = fast_directory();
        write_directory(directory.path(), &secrets(count), protection).expect("writes");
        assert!(directory.path().join(first).exists());
        let loaded = load_directory(directory.path()).expect("reads");
        let read: Vec<_> = loaded.iter().map(|keystore| keystore.secret.clone()).collect();
        assert_eq!(read, secrets(count));
        assert_eq!(loaded[0].path, directory.path().join(first));
    }
}

#[test]
fn keystores_of_a_seed_are_read_in_the_order_of_their_keys() {
    let directory = fast_directory();
    write_directory(directory.path(), &secrets(12), Protection::Insecure).expect("writes");
    // All keys of one run have its time in common.
    for number in 0..12 {
        let name = |extension| format!("keystore-m_12381_3600_{number}_0_0-1700000000.{extension}");
        for extension in ["json", "txt"] {
            let written = directory.path().join(format!("keystore-insecure-{number}.{extension}"));
            fs::rename(written, directory.path().join(name(extension))).expect("renames");
        }
    }
    let loaded = load_directory(directory.path()).expect("reads");
    assert_eq!(loaded.into_iter().map(|keystore| keystore.secret).collect::<Vec<_>>(), secrets(12));
}

#[cfg(unix)]
#[test]
fn keystores_and_passwords_are_written_read_only() {
    use std::os::unix::fs::PermissionsExt as _;
    let directory = fast_directory();
    write_directory(directory.path(), &secrets(1), Protection::Insecure).expect("writes");
    for (name, mode) in [("keystore-insecure-0.json", 0o444), ("keystore-insecure-0.txt", 0o400)] {
        let found = fs::metadata(directory.path().join(name)).expect("exists").permissions().mode();
        assert_eq!(found & 0o777, mode, "{name}");
    }
    let password = fs::read_to_string(directory.path().join("keystore-insecure-0.txt")).expect("readable");
    assert!(password.len() == 32 && password.chars().all(|digit| digit.is_ascii_hexdigit()));
}

#[test]
fn existing_keystores_are_never_overwritten() {
    let directory = fast_directory();
    write_directory(directory.path(), &secrets(1), Protection::Insecure).expect("writes");
    let before = fs::read(directory.path().join("keystore-insecure-0.json")).expect("readable");
    let refused =
        write_directory(directory.path(), &secrets(1), Protection::Insecure).expect_err("there is one");
    assert!(refused.to_string().contains("keystore-insecure-0.json"), "{refused}");
    assert_eq!(fs::read(directory.path().join("keystore-insecure-0.json")).expect("readable"), before);
}

#[test]
fn the_file_at_fault_is_named() {
    let directory = fast_directory();
    write_directory(directory.path(), &secrets(3), Protection::Insecure).expect("writes");
    let password = directory.path().join("keystore-insecure-1.txt");
    fs::remove_file(&password).expect("removes");
    let refused = load_directory(directory.path()).expect_err("no password");
    assert!(refused.to_string().contains("keystore-insecure-1.txt"), "{refused}");
    assert!(matches!(refused, Error::NoPassword { .. }), "{refused}");

    fs::create_dir(&password).expect("creates");
    let refused = load_directory(directory.path()).expect_err("a directory");
    assert!(matches!(refused, Error::Io { .. }), "{refused}");
    fs::remove_dir(&password).expect("removes");

    fs::write(&password, "a wrong one").expect("writes");
    let refused = load_directory(directory.path()).expect_err("a wrong password");
    let Error::Keystore { path, fault } = &refused else { panic!("{refused}") };
    assert_eq!(
        (path.file_name(), &**fault),
        (Some("keystore-insecure-1.json".as_ref()), &KeystoreFault::WrongPassword)
    );
    assert!(!refused.to_string().contains("a wrong one"), "no password in an error");

    fs::write(&password, [0xff; 32]).expect("writes");
    let refused = load_directory(directory.path()).expect_err("no text");
    assert!(refused.to_string().contains("keystore-insecure-1.txt"), "{refused}");

    fs::write(directory.path().join("keystore-7.json"), "{").expect("writes");
    let refused = load_directory(directory.path()).expect_err("no keystore");
    assert!(refused.to_string().contains("keystore-7.json"), "{refused}");

    fs::write(directory.path().join("keystore-7.json"), " ".repeat(1_000_000)).expect("writes");
    let refused = load_directory(directory.path()).expect_err("too long");
    assert!(refused.to_string().contains("larger than 65536 bytes"), "{refused}");
}

#[test]
fn files_at_fault_are_reported_and_the_others_decrypted() {
    let directory = fast_directory();
    let path = |name: &str| directory.path().join(name);
    write_directory(directory.path(), &secrets(3), Protection::Insecure).expect("writes");
    fs::write(path("keystore-9.json"), "{").expect("writes");
    // This one has no password of its own, and the next a wrong one.
    fs::rename(path("keystore-insecure-1.txt"), path("password")).expect("renames");
    fs::remove_file(path("keystore-insecure-2.txt")).expect("removes");
    fs::write(path("keystore-insecure-2.txt"), "a wrong one").expect("writes");
    // Keystores that are written together share their password, so the passphrase would open this one too.
    let apart = Keystore::encrypt(&secrets(3)[2], "another", Protection::Insecure).expect("encrypts");
    fs::remove_file(path("keystore-insecure-2.json")).expect("removes");
    fs::write(path("keystore-insecure-2.json"), apart.to_json()).expect("writes");

    let passphrase = Passphrase::read(&path("password")).expect("text");
    let (found, broken) = KeystoreDirectory::read(directory.path(), Some(&passphrase)).expect("reads");
    let [broken] = &broken[..] else { panic!("{broken:?}") };
    assert!(broken.to_string().contains("keystore-9.json"), "{broken}");
    let public = |secret: &SecretKey| PublicKeyBytes(secret.public_key().to_bytes());
    let declared: Vec<_> = found.declared().map(|(_, key)| key.expect("declared")).collect();
    assert_eq!(declared, secrets(3).iter().map(public).collect::<Vec<_>>());

    let decrypted = Mutex::new(Vec::new());
    let validators: Vec<_> = declared.iter().map(|key| (GroupKey(*key), ShareKey(*key))).collect();
    let keyring = Keyring::new(&validators);
    found.decrypt_into(&keyring, 2, |result| decrypted.lock().expect("no panic").push(result));
    let (ready, refused): (Vec<_>, Vec<_>) =
        decrypted.into_inner().expect("no panic").into_iter().partition(Result::is_ok);
    assert_eq!((ready.len(), keyring.missing()), (2, vec![validators[2].0]));
    let expected = ["keystore-insecure-0.json", "keystore-insecure-1.json"].map(path);
    assert_eq!(found.opened_keys(2), expected.into_iter().zip(declared).collect());
    let [Err(refused)] = &refused[..] else { panic!("{refused:?}") };
    assert!(refused.to_string().contains("keystore-insecure-2.json"), "{refused}");
}

#[test]
fn a_password_is_read_as_it_was_saved_and_keeps_its_spaces() {
    let directory = fast_directory();
    let (secret, password) = (secrets(1).remove(0), " pass  wörd🔑 ");
    let keystore = Keystore::encrypt(&secret, password, Protection::Insecure).expect("encrypts");
    fs::write(directory.path().join("keystore-0.json"), keystore.to_json()).expect("writes");
    let file = directory.path().join("keystore-0.txt");
    let line = format!("\u{feff}{password}\r\n");
    for saved in [
        password.as_bytes().to_vec(),
        line.as_bytes().to_vec(),
        line.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        line.encode_utf16().flat_map(u16::to_be_bytes).collect(),
    ] {
        fs::write(&file, &saved).expect("writes");
        let loaded = load_directory(directory.path()).expect("the right password");
        assert_eq!(loaded[0].secret, secret, "{saved:?}");
    }
    fs::write(&file, password.trim()).expect("writes");
    load_directory(directory.path()).expect_err("its spaces belong to it");
    for (wrong, part) in
        [(" password\n", "starts or ends with a space"), ("\r\n", "is empty"), ("", "is empty")]
    {
        fs::write(&file, wrong).expect("writes");
        let refused = load_directory(directory.path()).expect_err("a wrong password").to_string();
        assert!(refused.contains(part) && !refused.contains("password\n"), "{refused}");
    }
    fs::write(&file, b" pass  w\xf6rd").expect("writes");
    let refused = load_directory(directory.path()).expect_err("a code page").to_string();
    assert!(refused.contains("keystore-0.txt") && refused.contains("save the file as UTF-8"), "{refused}");
}

#[test]
fn a_missing_directory_is_an_error_and_an_empty_one_is_not() {
    let directory = fast_directory();
    assert_eq!(load_directory(directory.path()).expect("reads").len(), 0);
    fs::write(directory.path().join("notes.json"), "not a keystore's name").expect("writes");
    assert_eq!(load_directory(directory.path()).expect("reads").len(), 0);
    let refused = load_directory(&directory.path().join("nowhere")).expect_err("missing");
    assert!(refused.to_string().contains("nowhere"), "{refused}");
}

#[test]
fn keystores_that_are_written_together_share_password_and_salt_and_still_need_their_own_file() {
    let directory = fast_directory();
    write_directory(directory.path(), &secrets(3), Protection::Pbkdf2).expect("writes");
    let read = |name: &str| fs::read_to_string(directory.path().join(name)).expect("it is there");
    let crypto =
        |name| serde_json::from_str::<serde_json::Value>(&read(name)).expect("JSON")["crypto"].take();
    let [first, last] = ["keystore-0.json", "keystore-2.json"].map(crypto);
    assert!(first["kdf"] == last["kdf"] && first["cipher"]["params"] != last["cipher"]["params"]);
    assert_eq!(read("keystore-0.txt"), read("keystore-2.txt"));
    let loaded = load_directory(directory.path()).expect("reads");
    assert_eq!(loaded.into_iter().map(|keystore| keystore.secret).collect::<Vec<_>>(), secrets(3));

    fs::remove_file(directory.path().join("keystore-2.txt")).expect("removed");
    fs::write(directory.path().join("keystore-2.txt"), "another").expect("written");
    assert!(load_directory(directory.path()).is_err());
}
