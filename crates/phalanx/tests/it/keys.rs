//! `phalanx keys`, and the ways in which a passphrase arrives.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::fd::FromRawFd;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::ptr::null_mut;

use signer::Passphrase;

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

/// The number of files of a directory whose keystores open like this.
fn files_that_open(directory: &Path, passphrase: Option<&str>) -> usize {
    let passphrase = passphrase.map(|text| Passphrase::new(text.to_owned()));
    assert_eq!(signer::load_directory_with(directory, passphrase.as_ref()).expect("they open").len(), 1);
    fs::read_dir(directory).expect("a directory").count()
}

fn of_node(cluster: &Path) -> PathBuf {
    cluster.join("node0/validator_keys")
}

#[test]
fn keystores_get_a_passphrase_from_a_file_and_open_with_a_credential() {
    let (place, cluster) = create(&[]);
    let place = place.path();
    let passwords = |more: &[&str]| {
        let mut check = phalanx();
        check
            .current_dir(cluster.join("node0"))
            .args(["check", "--validator-keys-dir=validator_keys"])
            .args(more);
        check.args(["--lock-file=cluster-lock.json", "--private-key-file=charon-enr-private-key"]);
        let nowhere = beacon_node::nowhere();
        check.args(["--beacon-node-endpoints", &nowhere, "--p2p-tcp-address=127.0.0.1:0"]);
        let said = finish(check.args(["--monitoring-address", &nowhere.replace("http://", "")]));
        said.stdout.lines().find(|line| line.contains("passwords:")).expect(&said.stderr).to_owned()
    };
    assert!(passwords(&[]).contains("1 of 1 keystores lie beside them"));
    finish(&mut keys(place, &["encrypt"])).refused(&["without a terminal", "--new-password-file"]);
    fs::write(place.join("validator-keys-password"), format!("{PHRASE}\r\n")).expect("written");
    let said = finish(&mut keys(place, &["encrypt", "--new-password-file=validator-keys-password"])).well();
    assert!(
        said.stdout.contains("are encrypted under the passphrase in validator-keys-password"),
        "{}",
        said.stdout
    );
    assert!(!said.stdout.contains(PHRASE) && !said.stderr.contains(PHRASE));
    assert_eq!(files_that_open(&of_node(&cluster), Some(PHRASE)), 1);

    assert!(passwords(&["--validator-keys-password-file=../../validator-keys-password"]).starts_with("good"));
    fs::write(cluster.join("node0/beside"), PHRASE).expect("written");
    assert!(passwords(&["--validator-keys-password-file=beside"]).contains("lies beside the keystores"));

    finish(&mut keys(place, &["password-files"])).refused(&["--validator-keys-password-file"]);
    finish(keys(place, &["password-files", "--output-dir=copy"]).env("CREDENTIALS_DIRECTORY", place)).well();
    assert_eq!(files_that_open(&place.join("copy"), None), 2);
    assert_eq!(fs::read_dir(of_node(&cluster)).expect("a directory").count(), 1);
}

/// A program on a terminal of its own.
struct AtTerminal {
    child: Child,
    terminal: File,
    shown: Vec<u8>,
}

impl AtTerminal {
    fn start(mut command: Command) -> AtTerminal {
        let (mut ours, mut theirs) = (0, 0);
        // SAFETY: the call writes two descriptors, which nothing else owns.
        let (terminal, side) = unsafe {
            assert_eq!(libc::openpty(&raw mut ours, &raw mut theirs, null_mut(), null_mut(), null_mut()), 0);
            (File::from_raw_fd(ours), File::from_raw_fd(theirs))
        };
        // Copies are closed in the programs of other tests.
        let copy = |file: &File| file.try_clone().expect("a copy");
        command.stdin(copy(&side)).stdout(copy(&side)).stderr(copy(&side));
        // SAFETY: both calls may be made between fork and exec.
        unsafe {
            command.pre_exec(|| match libc::setsid() < 0 || libc::ioctl(0, libc::TIOCSCTTY as _, 0) < 0 {
                true => Err(io::Error::last_os_error()),
                false => Ok(()),
            });
        }
        AtTerminal {
            child: command.spawn().expect("the program starts"),
            terminal: copy(&terminal),
            shown: Vec::new(),
        }
    }

    fn answer(&mut self, question: &str, typed: &str) -> &mut AtTerminal {
        let (before, mut byte) = (self.shown.len(), [0]);
        while !self.shown[before..].ends_with(question.as_bytes()) {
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
fn a_passphrase_is_typed_unseen_twice_when_it_is_new_and_again_when_it_is_wrong() {
    let (place, cluster) = create(&[]);
    let (new, again, present, line) =
        ("of the keystores: ", "again: ", "validator_keys: ", format!("{PHRASE}\n"));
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
