//! Keystores as validator clients and the deposit tool leave them.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use custody::{Error, Keystore, Passphrase, Protection, has_keystores, load_directory, load_directory_with};

use crate::keystore_directory::secrets;
use crate::setting::fast_directory;

const PASSWORD: &str = "pass: w\u{f6}rd";

/// Writes files. `KEY` stands for the public key, and `KEYSTORE` and `PASSWORD` for those.
fn write(root: &Path, files: &[(&str, &str)]) {
    let secret = secrets(1).remove(0);
    let key = const_hex::encode(secret.public_key().to_bytes());
    let keystore = Keystore::encrypt(&secret, PASSWORD, Protection::Insecure).expect("encrypts").to_json();
    for (name, content) in files {
        let path = root.join(name.replace("KEY", &key));
        let content =
            content.replace("KEYSTORE", &keystore).replace("KEY", &key).replace("PASSWORD", PASSWORD);
        fs::create_dir_all(path.parent().expect("below the root")).expect("made");
        fs::write(path, content.replace("ROOT", root.to_str().expect("text"))).expect("written");
    }
}

#[test]
fn each_clients_keystores_are_found_from_their_directory_and_from_above() {
    let inline = "---\n- enabled: true\n  voting_public_key: \"0xKEY\"\n  description: \"\"\n  voting_keystore_password: \"PASSWORD\"\n";
    let by_path = "- enabled: true\n  voting_public_key: 0xKEY\n  other: [a]\n  voting_keystore_password_path: ROOT/elsewhere\n";
    let layouts: [(&str, &[(&str, &str)]); 8] = [
        (
            "validators",
            &[("validators/0xKEY/voting-keystore.json", "KEYSTORE"), ("secrets/0xKEY", "PASSWORD")],
        ),
        (
            "validators",
            &[
                ("validators/0xKEY/keystore-m_1.json", "KEYSTORE"),
                ("validators/validator_definitions.yml", inline),
            ],
        ),
        (
            "validators",
            &[
                ("validators/0xKEY/a.json", "KEYSTORE"),
                ("validators/validator_definitions.yml", by_path),
                ("elsewhere", "PASSWORD"),
            ],
        ),
        // Lodestar, with the file that was imported.
        (
            "keystores",
            &[
                ("keystores/0xKEY/voting-keystore.json", "KEYSTORE"),
                ("secrets/0xKEY", "PASSWORD\n"),
                ("keystores/0.json", "KEYSTORE"),
            ],
        ),
        // Nimbus, with a validator of a remote signer.
        (
            "validators",
            &[
                ("validators/0xKEY/keystore.json", "KEYSTORE"),
                ("secrets/0xKEY", "PASSWORD"),
                ("validators/0x1/remote_keystore.json", "{}"),
            ],
        ),
        ("keys", &[("keys/a/one.json", "KEYSTORE"), ("passwords/a/one.txt", "\u{feff}PASSWORD\r\n")]),
        (
            "validator/key-manager/local",
            &[
                ("validator/key-manager/local/KEY.json", "KEYSTORE"),
                ("validator/key-manager/local-passwords/KEY.txt", "PASSWORD"),
            ],
        ),
        (
            "validator_keys",
            &[
                ("validator_keys/keystore.json", "KEYSTORE"),
                ("validator_keys/keystore.txt", "pass: wo\u{308}rd"),
            ],
        ),
    ];
    for (directory, files) in layouts {
        let root = fast_directory();
        write(root.path(), files);
        write(&root.path().join(directory), &[("deposit_data-1.json", "[]"), ("settings.json", "{")]);
        for named in [root.path().join(directory), root.path().to_owned()] {
            let loaded = load_directory(&named).unwrap_or_else(|error| panic!("{files:?}: {error}"));
            assert_eq!(
                loaded.into_iter().map(|loaded| loaded.secret).collect::<Vec<_>>(),
                secrets(1),
                "{files:?}"
            );
        }
    }
}

#[test]
fn the_deposit_tools_keystores_open_with_the_passphrase() {
    let root = fast_directory();
    write(
        root.path(),
        &[("keystore-m_12381_3600_0_0_0-1700000000.json", "KEYSTORE"), ("deposit_data-1.json", "[]")],
    );
    let refused = load_directory(root.path()).expect_err("no password").to_string();
    assert!(refused.contains("--validator-keys-password-file"), "{refused}");
    let passphrase = Passphrase::new(PASSWORD.to_owned());
    assert_eq!(load_directory_with(root.path(), Some(&passphrase)).expect("it opens").len(), 1);
    assert!(!format!("{passphrase:?}").contains("pass:"));
}

#[test]
fn backups_withdrawal_keys_and_what_is_too_deep_are_not_taken() {
    let root = fast_directory();
    write(
        root.path(),
        &[
            ("0xKEY/withdrawal-keystore.json", "KEYSTORE"),
            (".old/a.json", "KEYSTORE"),
            ("0x1/0x2/0x3/0x4/0x5/a.json", "KEYSTORE"),
            ("moved-away/keystore-0.json", "KEYSTORE"),
        ],
    );
    assert!(!has_keystores(root.path()));
    write(
        root.path(),
        &[("keystore-0.json", "KEYSTORE"), ("keystore-0.txt", "PASSWORD"), ("backup/keystore-0.json", "{")],
    );
    assert_eq!(load_directory(root.path()).expect("only the first").len(), 1);
}

#[test]
fn links_are_followed_and_a_circle_of_them_ends() {
    let root = fast_directory();
    write(
        root.path(),
        &[("real/keystore.json", "KEYSTORE"), ("real/keystore.txt", "PASSWORD"), ("named/notes", "")],
    );
    for (target, link) in
        [("real", "named/keys"), ("named", "real/validators"), ("gone", "named/dangling.json")]
    {
        symlink(root.path().join(target), root.path().join(link)).expect("a link");
    }
    assert_eq!(load_directory(&root.path().join("named")).expect("it opens").len(), 1);
}

#[test]
fn a_damaged_keystore_below_and_an_endless_password_are_named() {
    let root = fast_directory();
    write(root.path(), &[("0xKEY/voting-keystore.json", "{"), ("long", &"a".repeat(70_000))]);
    assert!(matches!(load_directory(root.path()), Err(Error::Keystore { .. })));
    assert!(matches!(Passphrase::read(&root.path().join("long")), Err(Error::LongPassword { .. })));
}

#[test]
fn a_key_that_lighthouse_has_disabled_is_left_out_and_named() {
    let root = fast_directory();
    let definitions =
        "- enabled: false\n  voting_public_key: 0xKEY\n  voting_keystore_password: \"PASSWORD\"\n";
    write(
        root.path(),
        &[("validators/0xKEY/a.json", "KEYSTORE"), ("validators/validator_definitions.yml", definitions)],
    );
    let (found, left_out) = custody::KeystoreDirectory::read(root.path(), None).expect("readable");
    assert!(found.declared().next().is_none() && matches!(left_out[..], [Error::Disabled { .. }]));
}

#[test]
fn definitions_that_are_not_understood_leave_no_key_and_name_their_line() {
    let cases = [
        ("- enabled: false\n\tvoting_public_key: 0xKEY\n", "line 2"),
        ("- enabled: no\n  voting_public_key: 0xKEY\n", "line 1"),
        ("---\n- enable: false\n  voting_public_key: 0xKEY\n", "line 2"),
        ("- enabled: false\n  voting_public_key: 0x12\n", "line 1"),
        ("- enabled: false\n  voting_public_key: 0xKEY\n  enabled: true\n", "line 3"),
        ("enabled: false\nvoting_public_key: 0xKEY\n", "line 1"),
        ("- - enabled: false\n    voting_public_key: 0xKEY\n", "line 1"),
        ("", "line 1"),
    ];
    let keystore = [("validators/0xKEY/a.json", "KEYSTORE"), ("secrets/0xKEY", "PASSWORD")];
    for (definitions, line) in cases {
        let root = fast_directory();
        write(root.path(), &keystore);
        write(root.path(), &[("validators/validator_definitions.yml", definitions)]);

        let said = load_directory(root.path()).map(drop).expect_err(definitions).to_string();
        assert!(said.contains("validator_definitions.yml") && said.contains(line), "{definitions:?}: {said}");
    }

    let root = fast_directory();
    write(root.path(), &keystore);
    let path = root.path().join("validators/validator_definitions.yml");
    std::os::unix::fs::symlink("not-mounted", &path).expect("linked");
    assert!(matches!(load_directory(root.path()), Err(Error::Definitions { .. })));

    fs::remove_file(&path).expect("removed");
    fs::write(&path, "---\n[]\n").expect("written");
    assert!(load_directory(root.path()).is_ok(), "an empty list disables nothing");
}
