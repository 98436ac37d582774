//! Tests that what a running node reports to its peers about its backup matches the file that `phalanx backup` wrote.

use std::fs;
use std::path::Path;
use std::process::Command;

use custody::{Keystore, Passphrase};
use eth::{PublicKeyBytes, Root};
use serde_json::Value;
use setup::backup::{Backup, Sealed};
use store::{DataDirectory, backups, names, recovery};

use crate::beacon_node::{self, HOODI};
use crate::process::wait_until;
use crate::program::{Running, create, finish, keys, phalanx, run_in, variables};
use crate::run_ends::{free_address, get};

const PASSPHRASE: &str = "a sample, and no secret";

/// Waits until the node with this monitoring address knows whether operator 1 has a backup.
fn has_backup_by(address: &str) -> bool {
    let mut reported = None;
    wait_until(|| {
        let status: Value = serde_json::from_str(&get(address, "/status.json").1).unwrap_or_default();
        reported = status["peers"][1]["has_backup"].as_bool();
        reported.is_some()
    });
    reported == Some(true)
}

/// How many of the two shares of operator 1 come out of the backup's keystores.
fn shares_in(backup: &Backup, node: &Path) -> usize {
    let open = |number: usize| {
        let file = |ending: &str| backup.file(&format!("{}/keystore-{number}.{ending}", names::KEYSTORES));
        let share =
            Keystore::from_json(file("json")?).ok()?.decrypt(str::from_utf8(file("txt")?).ok()?).ok()?;
        Some(PublicKeyBytes(share.public_key().to_bytes()).to_string())
    };
    let shares: Vec<String> = (0..2).filter_map(open).collect();
    (0..2).filter(|validator| shares.contains(&keys(node, *validator).1[1])).count()
}

#[test]
#[ignore = "takes over five seconds"]
fn a_node_notifies_its_peers_of_a_backup_only_while_the_latest_file_has_all_its_shares() {
    let ((place, cluster), url) = (create(&["--num-validators=2"]), beacon_node::start(HOODI));
    let (node, p2p, monitoring) = (cluster.join("node1"), free_address(), free_address());
    let data = DataDirectory::at(&node);
    let lock_hash = store::cluster_files::load_lock(data.lock()).expect("a lock").lock_hash;
    let start = |directory: &Path, flags: [&str; 4]| {
        let mut running = Running::start(run_in(directory, &url).args(flags));
        running.wait_for("Node started");
        running
    };
    let _running = start(&node, ["--p2p-tcp-address", &p2p, "--monitoring-address", &monitoring]);
    // A peer queries the backup state as soon as it connects, and then only at long intervals.
    let is_reported = |expected: bool, case: &str| {
        wait_until(|| has_backup_by(&monitoring) == expected);
        let (peers, own) = (format!("1={p2p}"), free_address());
        let peer = start(&cluster.join("node0"), ["--p2p-peers", &peers, "--monitoring-address", &own]);
        assert_eq!(has_backup_by(&own), expected, "{case}");
        peer.end("TERM");
    };
    let (file, password) = (place.path().join("backup.tar.age"), place.path().join("password"));
    fs::write(&password, PASSPHRASE).expect("written");
    let backup = |keystores: &Path, flags: &[&str]| {
        let mut command = phalanx();
        command.current_dir(&node).arg("backup").arg(&file).args(["--data-dir", "."]).args(flags);
        command.arg("--password-file").arg(&password).arg("--validator-keys-dir").arg(keystores);
        command
    };
    let (all, one, none) = (node.join(names::KEYSTORES), place.path().join("one"), place.path().join("none"));
    [&one, &none].iter().for_each(|directory| fs::create_dir(directory).expect("made"));
    for name in ["keystore-insecure-1.json", "keystore-insecure-1.txt"] {
        fs::copy(all.join(name), one.join(name)).expect("copied");
    }

    // The limit lets a note through, and no backup.
    let (whole, mut cut_off) = (backup(&all, &[]), Command::new("/bin/sh"));
    cut_off.args(["-c", "trap '' XFSZ; ulimit -f 2; exec \"$@\"", "sh"]).arg(whole.get_program());
    cut_off.args(whole.get_args()).current_dir(&node).env_clear().envs(variables(&whole));
    for (mut command, cause) in [(cut_off, "cannot write"), (backup(&one, &[]), "--without-key-shares")] {
        finish(&mut command).refused(&[cause]);
        let notes = ["last-backup", "backed-up-shares", names::RECOVERY_KEYS];
        assert!(!file.exists() && !notes.iter().any(|name| node.join(name).exists()), "{cause}");
    }

    let remote = format!("--web3signer-url={}", beacon_node::nowhere());
    // The last two numbers are the shares in the file, and the backups that the node then encrypts its share bundles to.
    for (keystores, flags, shares, recipients) in [
        (&all, &[][..], 2, 1),
        (&one, &["--without-key-shares"], 1, 2),
        (&none, &[&remote, "--only-this"], 0, 1),
    ] {
        finish(&mut backup(keystores, flags)).well();
        let opened =
            Sealed::read(&file).and_then(|sealed| sealed.open(&Passphrase::new(PASSPHRASE.to_owned())));
        let (opened, noted) = (opened.expect("it opens"), recovery::read_keys(&data));
        assert_eq!(shares_in(&opened, &node), shares, "{flags:?}");
        assert_eq!(opened.file(names::RECOVERY_KEYS), Some(&noted.to_json()[..]), "{flags:?}");
        assert_eq!(noted.recipients(Root::ZERO, false).len(), recipients, "{flags:?}");
        is_reported(shares == 2, &format!("{flags:?}"));
        fs::remove_file(&file).expect("it was there");
        // The next response differs, so it cannot come from an earlier read of the disk.
        backups::note_backup(&data, lock_hash, &[lock_hash]).expect("written");
        wait_until(|| has_backup_by(&monitoring));
    }
    backups::note_backup(&data, Root([1; 32]), &[Root([1; 32])]).expect("written");
    is_reported(false, "the backup is of an older lock");
}
