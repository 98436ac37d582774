//! Commands name the files that the node cannot use.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::Path;

use crate::beacon_node::{self, HOODI};
use crate::program::{Running, create, finish, node_directory, phalanx, run_in};

const USER: u32 = 1234;

fn printed(node: &Path, words: &str) -> String {
    let said = finish(phalanx().current_dir(node).args(words.split(' ')));
    said.stdout + &said.stderr
}

#[test]
#[ignore = "takes over five seconds"]
fn backups_and_checks_name_each_damaged_file() {
    let (_place, cluster) =
        create(&["--testnet-fork-version=0x10000099", "--testnet-genesis-timestamp=1700000000"]);
    let node = cluster.join("node0");
    let damaged = [
        "builder_registrations_overrides.json",
        "peer-addresses.json",
        "former-fee-recipients.json",
        "exits/0xab-5.json",
        "complete-exits/0xab.json",
    ];
    for name in damaged {
        fs::create_dir_all(node.join(name).with_file_name("")).expect("a directory");
        fs::write(node.join(name), if name.contains("exits") { "{}" } else { "{\"cut" }).expect("written");
    }
    let beacon_node = beacon_node::start(HOODI);
    let checks = ["check", "config check"].map(|command| {
        printed(&node, &format!("{command} --beacon-node={beacon_node} --monitoring-address=127.0.0.1:0"))
    });
    fs::write(node.join("chain.json"), "").expect("written");
    fs::write(node.join("passphrase"), "a long enough passphrase").expect("written");
    let backup = printed(&node, "backup --password-file=passphrase");
    assert!(backup.contains("chain.json") && backup.starts_with("Backed up"), "{backup}");
    for text in checks.iter().chain([&backup]) {
        assert!(damaged.iter().all(|name| text.contains(name)), "{text}");
    }
}

#[test]
#[ignore = "needs root"]
fn files_of_root_in_another_users_node_are_named_if_they_lock_it_out() {
    let place = node_directory();
    let node = place.path();
    let mut files = fs::read_dir(node).expect("a directory").map(|entry| entry.expect("an entry").path());
    let why = "only root can give files to another user";
    files.try_for_each(|path| chown(path, Some(USER), None)).expect(why);
    chown(node, Some(USER), Some(USER)).expect(why);
    for (name, mode, is_named) in [
        ("phalanx.toml", 0o644, false),
        ("phalanx.toml", 0o600, true),
        ("a-backup.tar.age", 0o600, false),
        ("exits", 0o755, true),
        ("slashing-ledger.sqlite", 0o644, true),
        ("slashing-ledger.sqlite.lock", 0o644, true),
    ] {
        fs::write(node.join(name), "").expect("written");
        fs::set_permissions(node.join(name), fs::Permissions::from_mode(mode)).expect("set");
        for command in ["enr", "report"] {
            assert_eq!(
                printed(node, command).contains("`chown -R 1234`"),
                is_named,
                "{command}: {name} {mode:o}"
            );
        }
        fs::remove_file(node.join(name)).expect("removed");
    }

    let saved = node.join("last-start.toml");
    fs::write(&saved, "").and_then(|()| chown(&saved, Some(USER), None)).expect("written");
    let mut running = Running::start(&mut run_in(node, &beacon_node::start(HOODI)));
    running.wait_for("the node is running as root");
    running.wait_for("This node has not been backed up");
    assert!(saved.metadata().is_ok_and(|file| file.len() > 0 && file.uid() == USER));
}
