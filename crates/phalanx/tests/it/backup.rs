//! `phalanx backup` and `phalanx restore`.

use std::fs;
use std::path::Path;

use crate::beacon_node::{self, HOODI};
use crate::program::{Running, Said, create, finish, keys, phalanx, run_in, slashing};
use crate::run_ends::free_address;

const PASSPHRASE: &str = "a sample, and no secret\n";

fn with_passphrase(directory: &Path, words: &[&str], passphrase: &str) -> Said {
    let file = tempfile::NamedTempFile::new().expect("a file");
    fs::write(file.path(), passphrase).expect("written");
    finish(phalanx().current_dir(directory).args(words).arg("--password-file").arg(file.path()))
}

#[test]
#[ignore = "takes over five seconds"]
fn a_running_node_is_backed_up_and_two_commands_start_it_elsewhere() {
    let (old, cluster) = create(&["--num-validators=2"]);
    let (node, new) = (cluster.join("node1"), tempfile::tempdir().expect("a directory"));
    let mut command = run_in(&node, &beacon_node::start(HOODI));
    command.arg("--slashing-ledger-file").arg(old.path().join("ledger"));
    command.arg("--validator-keys-dir").arg(node.join("validator_keys"));
    let mut running = Running::start(command.arg(format!("--p2p-tcp-address={}", free_address())));
    running.wait_for("This node has not been backed up. Run `phalanx backup`");

    let key = keys(&node, 1).0;
    assert!(slashing(&node, &["show"]).well().stdout.contains(&key));
    let exported = slashing(&node, &["export", "-"]).well();
    assert!(exported.stdout.contains(&key) && exported.stderr.contains("the node is running"));
    let file = new.path().join("backup.tar.age").display().to_string();
    let made = with_passphrase(&node, &["backup", &file], PASSPHRASE).well();
    assert!(made.stdout.starts_with(&format!("Backed up operator 1 with 2 validators to {file}.\n")));
    assert_eq!(made.stderr, "");
    with_passphrase(&node, &["backup", &file], PASSPHRASE)
        .refused(&["already exists and will not be overwritten"]);
    running.end("KILL");
    drop(old);

    let restored = with_passphrase(new.path(), &["restore", &file], PASSPHRASE).well();
    assert!(
        restored.stdout.contains("\n  phalanx up\n") && restored.stderr.is_empty(),
        "{}",
        restored.stderr
    );
    let mut running = Running::start(phalanx().current_dir(new.path()).args(["up", "--trust-ledger"]));
    running.wait_for("Key shares loaded");
    let (code, said) = running.end("TERM");
    assert!(code == Some(0) && said.contains("Restored from backup"), "{said}");
    assert!(said.contains("Ignoring --trust-ledger") && !said.contains("New backup needed"), "{said}");
}

#[test]
#[ignore = "takes over five seconds"]
fn a_backup_without_key_shares_has_to_be_confirmed() {
    let (place, cluster) = create(&["--num-validators=1"]);
    let (node, file) = (cluster.join("node1"), place.path().join("backup.tar.age"));
    fs::remove_dir_all(node.join("validator_keys")).expect("it was there");
    let words = ["backup", file.to_str().expect("text"), "--data-dir", ".", "--without-key-shares"];
    with_passphrase(&node, &words[..4], PASSPHRASE).refused(&["backup failed", "--without-key-shares"]);
    assert!(!file.exists() && !node.join("last-backup").exists());
    assert!(
        with_passphrase(&node, &words, PASSPHRASE).well().stderr.contains("does not include the key shares")
    );
}

/// The sample pins the format: later releases have to restore it.
#[test]
#[ignore = "takes over five seconds"]
fn the_first_format_is_restored_once_and_only_with_its_passphrase() {
    let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/samples/backup-format-1.tar.age");
    let place = tempfile::tempdir().expect("a directory");
    let restore = |file: &str, passphrase| with_passphrase(place.path(), &["restore", file], passphrase);
    restore(sample, "another").refused(&["failed to restore", "wrong passphrase"]);
    restore(concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml"), PASSPHRASE)
        .refused(&["not a Phalanx backup"]);
    finish(phalanx().current_dir(place.path()).args(["restore", sample])).refused(&["--password-file"]);
    assert_eq!(fs::read_dir(place.path()).expect("readable").count(), 0);

    let said = restore(sample, PASSPHRASE).well().stdout;
    let expected = "Restored operator 0 with 1 validator to .charon from the backup made at 2026-12-26 15:18:23 UTC.\nMake sure the old node \
         never runs again, then start this one:\n\n  phalanx up --beacon-node URL\n";
    assert_eq!(said, expected);
    let shown = slashing(&place.path().join(".charon"), &["show"]).well().stdout;
    assert!(shown.split_whitespace().rev().take(3).eq(["170", "5", "4"]), "{shown}");
    restore(sample, PASSPHRASE).refused(&[".charon is not empty", "never overwrites"]);
}

/// The sample was made between a ceremony and its switch.
#[test]
#[ignore = "takes over five seconds"]
fn the_second_format_is_restored_with_its_next_lock_and_no_confirmation_withdraws_its_promise() {
    let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/samples/backup-format-2.tar.age");
    let place = tempfile::tempdir().expect("a directory");
    assert_eq!(with_passphrase(place.path(), &["restore", sample], PASSPHRASE).well().stderr, "");
    let node = place.path().join(".charon");
    assert!(node.join(".phalanx.next/recovered").exists());
    assert_eq!(
        custody::load_directory(&node.join(".phalanx.next/node/validator_keys")).expect("they open").len(),
        2
    );
    assert_eq!(fs::read_to_string(node.join("backed-up-shares")).expect("it is noted").lines().count(), 2);
    assert!(slashing(&node, &["resume", "--no-new-shares"]).well().stdout.starts_with("You have confirmed"));
    assert!(slashing(&node, &["show"]).well().stdout.contains("key shares expire after epoch"));
}

#[test]
#[ignore = "needs root"]
fn a_restore_as_root_into_another_users_directory_says_who_owns_the_files() {
    let (place, cluster) = create(&[]);
    std::os::unix::fs::chown(place.path(), Some(1234), None)
        .expect("only root can give files to another user");
    let file = place.path().join("backup.tar.age").display().to_string();
    with_passphrase(&cluster.join("node0"), &["backup", &file], PASSPHRASE).well();
    assert!(
        with_passphrase(place.path(), &["restore", &file], PASSPHRASE)
            .well()
            .stderr
            .contains("`chown -R 1234`")
    );
}

/// The sample pins the format: it has the token of a keymanager.
#[test]
#[ignore = "takes over five seconds"]
fn the_fifth_format_is_restored_with_its_token() {
    let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/samples/backup-format-5.tar.age");
    let place = tempfile::tempdir().expect("a directory");
    with_passphrase(place.path(), &["restore", sample], PASSPHRASE).well();
    let token = place.path().join(".charon").join(setup::backup::named_file("switch-keymanager-token-file"));
    assert_eq!(fs::read_to_string(token).expect("it is restored"), "a sample token\n");
}

/// The sample pins the format: it has the cluster's builders.
#[test]
fn the_sixth_format_is_restored_with_its_builders() {
    let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/samples/backup-format-6.tar.age");
    let place = tempfile::tempdir().expect("a directory");
    with_passphrase(place.path(), &["restore", sample], PASSPHRASE).well();
    let list = store::builders::read_stored(&store::DataDirectory::at(&place.path().join(".charon")));
    assert_eq!(list.builders.iter().map(|builder| builder.name()).collect::<Vec<_>>(), ["relay.example"]);
}

/// The sample files pin the formats: a backup from a cluster's first day, and its share bundle after resharing.
#[test]
#[ignore = "takes over five seconds"]
fn the_third_format_is_restored_with_a_bundle_that_fits_it_and_with_no_other() {
    let place = tempfile::tempdir().expect("a directory");
    let restore = |names: [&str; 3]| {
        let [backup, bundle, lock] =
            names.map(|name| format!("{}/tests/samples/{name}", env!("CARGO_MANIFEST_DIR")));
        with_passphrase(
            place.path(),
            &["restore", &backup, "--parcel", &bundle, "--lock-file", &lock],
            PASSPHRASE,
        )
    };
    let (backup, bundle, lock) = ("backup-format-3.tar.age", "parcel.json", "lock-of-parcel.json");
    restore([backup, lock, lock]).refused(&["failed to restore", "not an encrypted share bundle"]);
    restore(["backup-format-1.tar.age", bundle, lock]).refused(&["an earlier release"]);
    assert_eq!(fs::read_dir(place.path()).expect("readable").count(), 0);
    assert!(
        restore([backup, bundle, lock])
            .well()
            .stdout
            .starts_with("The encrypted share bundle contains key shares for 2 validators.")
    );
    assert!(!store::recovery::read_keys(&store::DataDirectory::at(&place.path().join(".charon"))).is_empty());
}
