//! `phalanx keys`, and the ways in which a passphrase arrives.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use custody::Passphrase;

use crate::beacon_node;
use crate::program::{create, finish, phalanx};

const PHRASE: &str = "seven owls at dusk";

fn keys(place: &Path, arguments: &[&str]) -> Command {
    let mut command = phalanx();
    command
        .current_dir(place)
        .arg("keys")
        .args(arguments)
        .arg("--validator-keys-dir=cluster/node0/validator_keys");
    command
}

fn files_that_open(directory: &Path, passphrase: Option<&str>) -> usize {
    let passphrase = passphrase.map(|text| Passphrase::new(text.to_owned()));
    assert_eq!(custody::load_directory_with(directory, passphrase.as_ref()).expect("they open").len(), 1);
    fs::read_dir(directory).expect("a directory").count()
}

fn of_node(cluster: &Path) -> PathBuf {
    cluster.join("node0/validator_keys")
}

#[test]
#[ignore = "takes over five seconds"]
fn keystores_get_a_passphrase_from_a_file_and_open_with_a_credential() {
    let (place, cluster) = create(&[]);
    let place = place.path();
    let passwords = |more: &[&str]| {
        let mut check = phalanx();
        check
            .current_dir(cluster.join("node0"))
            .args(["check", "--json", "--validator-keys-dir=validator_keys"])
            .args(more);
        check.args(["--lock-file=cluster-lock.json", "--private-key-file=charon-enr-private-key"]);
        let nowhere = beacon_node::nowhere();
        check.args(["--beacon-node-endpoints", &nowhere, "--p2p-tcp-address=127.0.0.1:0"]);
        let said = finish(check.args(["--monitoring-address", &nowhere.replace("http://", "")]));
        let findings: Vec<serde_json::Value> = serde_json::from_str(&said.stdout).expect(&said.stderr);
        let finding = findings.iter().find(|finding| finding["subject"] == "passwords").expect(&said.stdout);
        ["verdict", "text"].map(|key| finding[key].as_str().expect(key)).join(": ")
    };
    assert!(passwords(&[]).starts_with("good: stored unencrypted next to the keystores"));
    finish(&mut keys(place, &["encrypt"])).refused(&["without a terminal", "--new-password-file"]);
    fs::write(place.join("validator-keys-password"), format!("{PHRASE}\r\n")).expect("written");
    let said = finish(&mut keys(place, &["encrypt", "--new-password-file=validator-keys-password"])).well();
    assert!(
        said.stdout.contains("are now encrypted with the passphrase in validator-keys-password"),
        "{}",
        said.stdout
    );
    assert!(!said.stdout.contains(PHRASE) && !said.stderr.contains(PHRASE));
    assert_eq!(files_that_open(&of_node(&cluster), Some(PHRASE)), 1);
    let keystore = fs::metadata(of_node(&cluster).join("keystore-insecure-0.json")).expect("it is there");
    assert_eq!(keystore.permissions().mode() & 0o777, 0o400);

    assert!(passwords(&["--validator-keys-password-file=../../validator-keys-password"]).starts_with("good"));
    fs::write(cluster.join("node0/beside"), PHRASE).expect("written");
    assert!(
        passwords(&["--validator-keys-password-file=beside"]).contains("is stored next to the keystores")
    );

    finish(&mut keys(place, &["password-files"])).refused(&["--validator-keys-password-file"]);
    finish(keys(place, &["password-files", "--output-dir=copy"]).env("CREDENTIALS_DIRECTORY", place)).well();
    assert_eq!(files_that_open(&place.join("copy"), None), 2);
    assert_eq!(fs::read_dir(of_node(&cluster)).expect("a directory").count(), 1);
}

struct AtTerminal {
    child: Child,
    terminal: File,
    shown: Vec<u8>,
}

impl AtTerminal {
    fn start(command: Command) -> AtTerminal {
        let (child, terminal) = crate::terminal::start(command);
        AtTerminal { child, terminal, shown: Vec::new() }
    }

    fn answer(&mut self, prompt: &str, typed: &str) -> &mut AtTerminal {
        let (before, mut byte) = (self.shown.len(), [0]);
        while !self.shown[before..].ends_with(prompt.as_bytes()) {
            self.terminal
                .read_exact(&mut byte)
                .unwrap_or_else(|_| panic!("{}", String::from_utf8_lossy(&self.shown)));
            self.shown.push(byte[0]);
        }
        self.terminal.write_all(typed.as_bytes()).expect("typed");
        self
    }

    fn ended(&mut self) -> Option<i32> {
        // Reading fails when the program has ended.
        let _ = self.terminal.read_to_end(&mut self.shown);
        assert!(!String::from_utf8_lossy(&self.shown).contains("owls"), "what is typed is not shown");
        self.child.wait().expect("it ends").code()
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn a_passphrase_is_typed_unseen_twice_when_it_is_new_and_again_when_it_is_wrong() {
    let (place, cluster) = create(&[]);
    let (new, again, present, line) =
        ("for the keystores: ", "Repeat the passphrase: ", "validator_keys: ", format!("{PHRASE}\n"));
    let start = |command| AtTerminal::start(keys(place.path(), &[command]));
    assert_eq!(start("encrypt").answer(new, "owls\u{3}").ended(), Some(1));
    assert_eq!(files_that_open(&of_node(&cluster), None), 2);
    let mut encrypt = start("encrypt");
    encrypt.answer(new, &line).answer(again, "six owls\n");
    assert_eq!(encrypt.answer(new, &line).answer(again, &line).ended(), Some(0));
    assert_eq!(fs::read_dir(of_node(&cluster)).expect("a directory").count(), 1);
    assert_eq!(start("password-files").answer(present, "six owls\n").answer(present, &line).ended(), Some(0));
    assert_eq!(files_that_open(&of_node(&cluster), None), 2);
}

#[test]
#[ignore = "takes over five seconds"]
fn combine_prompts_again_for_a_node_with_another_passphrase() {
    let (place, cluster) = create(&[]);
    for (node, passphrase) in [("node0", PHRASE), ("node1", "eight owls at dawn")] {
        fs::write(place.path().join("new"), passphrase).expect("written");
        finish(phalanx().current_dir(cluster.join(node)).args([
            "keys",
            "encrypt",
            "--new-password-file=../../new",
        ]))
        .well();
    }
    let mut combine = phalanx();
    combine.current_dir(place.path()).args([
        "combine",
        "--yes",
        "--cluster-dir=cluster",
        "--output-dir=whole",
    ]);
    let mut combine = AtTerminal::start(combine);
    combine.answer("node0/validator_keys: ", &format!("{PHRASE}\n"));
    assert_eq!(combine.answer("node1/validator_keys: ", "eight owls at dawn\n").ended(), Some(0));
}

#[test]
fn a_node_at_a_terminal_outlives_sighup_and_ends_with_the_terminal() {
    let place = crate::program::node_directory();
    let mut command = crate::program::run_in(place.path(), &beacon_node::start(beacon_node::HOODI));
    // SAFETY: the call may be made between fork and exec. The tests themselves may run under `nohup`.
    unsafe {
        command.pre_exec(|| {
            libc::signal(libc::SIGHUP, libc::SIG_DFL);
            Ok(())
        });
    }
    let mut node = AtTerminal::start(command);
    node.answer("Node started", "");
    assert!(
        Command::new("kill")
            .args(["-s", "HUP", &node.child.id().to_string()])
            .status()
            .expect("kill is there")
            .success()
    );
    node.answer("Ignoring SIGHUP", "");
    let AtTerminal { mut child, terminal, .. } = node;
    drop(terminal);
    crate::process::wait_until(|| child.try_wait().expect("it is ours").is_some());
}
