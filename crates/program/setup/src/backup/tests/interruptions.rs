//! Crash tests for a restore, a lock switch and a catch-up. Each operation is killed or made to fail at each of its file operations, and a
//! retry must then leave the same files as an uninterrupted run.
//!
//! The test runs itself under strace, which injects a fault into one system call of the operation.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use cluster::NewCluster;
use custody::{Protection, SqliteStore};
use eth::{Epoch, Root};
use slashing::{Handover, Ledger};
use store::DataDirectory;
use store::directory::NodeFiles;
use store::lock_rotation::{LockRotation, NodePaths};
use store::{cluster_files, names};

use super::{HANDOVER, Node, QUICK, SIGNED, next_cluster, passphrase, write_node};
use crate::backup::archive::{Sealed, seal};
use crate::backup::error::Error;
use crate::backup::restore::restore;

/// The step that this process makes in its current directory, and the chain's slots in an epoch.
const STEP: &str = "INTERRUPTED_STEP";

/// The calls that change the disk, by their names on all architectures. A new file is empty at its first write.
const CALLS: &str =
    "?mkdir,mkdirat,write,pwrite64,fsync,fdatasync,?rename,?renameat,renameat2,?unlink,unlinkat,?rmdir";

/// Only every `EVERY`th system call is interrupted. Set `PHALANX_KILL_EVERY=1` to test all of them, as the release check does.
const EVERY: usize = 7;

type Failure = Box<dyn std::error::Error>;

fn history(next: &NewCluster, slots_per_epoch: u64) -> slashing::Interchange {
    Handover { last_epoch: Epoch(9), slots_per_epoch }
        .history(next.lock.validators.iter().map(|validator| validator.group_key))
}

/// Does what is left of a step, as the command or the node's next start does.
fn make(step: &str, place: &Path, slots_per_epoch: u64) -> Result<(), Failure> {
    let node = place.join("node");
    let paths = NodePaths::new(&DataDirectory::at(&node), None);
    let lock_rotation = LockRotation::of(&paths.data);
    match step {
        "restore" if !paths.data.lock().exists() => {
            let backup = Sealed::read(&place.join("backup"))?.open(&passphrase())?;
            match restore(&backup, &node) {
                // The error message instructs the operator to inspect the leftover draft directory and delete it.
                Err(Error::Store(store::Error::Leftover { path })) => {
                    fs::remove_dir_all(path).map(|()| restore(&backup, &node))??
                }
                restored => restored?,
            };
        }
        "recover" if !lock_rotation.directory().exists() => {
            let next = next_cluster();
            let files = NodeFiles {
                lock: &next.lock,
                new_validators: 0,
                network: &next.network,
                key: &next.nodes[2].key,
                shares: &next.nodes[2].shares.clone().into(),
                history: Some(&history(&next, slots_per_epoch)),
                protection: Protection::Insecure,
                passphrase: None,
            };
            lock_rotation.recover(&cluster_files::load_lock(paths.data.lock())?, &files, Some(b"{}"))?;
        }
        "switch" if lock_rotation.next_lock()?.is_some() => {
            lock_rotation.switch(&paths, &cluster_files::load_key(&node.join(names::PRIVATE_KEY))?)?
        }
        "switch" => lock_rotation.clear_leftovers(),
        _ => {}
    }
    Ok(())
}

fn files(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).expect("a directory").map(|entry| entry.expect("an entry").path());
    paths.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

/// What each file means. Keystores have random salts, and the draft of a single file is never read.
fn meaning(place: &Path) -> BTreeMap<PathBuf, String> {
    let of_file = |path: PathBuf| {
        let name = path.file_name()?.to_str()?;
        let text = match name {
            _ if name.contains(".draft-")
                || name.ends_with(".lock")
                || name.ends_with(names::LEDGER_LOG_SUFFIX) =>
            {
                return None;
            }
            // A switch goes on if it cannot carry these over. The node then vouches for nothing from before.
            "witness.json" | "witness.draft" => return None,
            _ if name.starts_with("keystore-") => {
                let opened = custody::load_directory(path.parent()?).expect("all keystores open");
                format!(
                    "{:?}",
                    opened.iter().find(|one| one.path == path).map(|one| one.secret.public_key().to_bytes())
                )
            }
            names::LEDGER => {
                let ledger =
                    Ledger::open(SqliteStore::open_unowned(&path).expect("a ledger")).expect("it loads");
                format!("{} {:?}", ledger.export().to_json(), ledger.handover())
            }
            _ => String::from_utf8_lossy(&fs::read(&path).expect("a file")).into_owned(),
        };
        Some((path.strip_prefix(place).ok()?.to_owned(), text))
    };
    files(place).into_iter().filter_map(of_file).collect()
}

/// Makes the step on a copy of the directory in another process, and returns the copy with the names of that process's calls.
fn traced(step: &str, before: &Path, injection: Option<String>) -> (tempfile::TempDir, Vec<String>) {
    let place = tempfile::tempdir().expect("a directory");
    assert!(
        Command::new("cp")
            .arg("-a")
            .arg(before.join("."))
            .arg(place.path())
            .status()
            .expect("cp runs")
            .success()
    );
    let (log, mut strace) = (tempfile::NamedTempFile::new().expect("a file"), Command::new("strace"));
    strace.args(["-f", &format!("--trace={CALLS}")]).args(injection).arg("-o").arg(log.path());
    strace.arg(std::env::current_exe().expect("this test")).args(["interruptions::", "--include-ignored"]);
    strace.env(STEP, step).current_dir(place.path()).output().expect("strace runs");
    let lines = fs::read_to_string(log.path()).expect("the log");
    (
        place,
        lines
            .lines()
            .filter_map(|line| Some(line.split_whitespace().nth(1)?.split_once('(')?.0.to_owned()))
            .collect(),
    )
}

/// Disturbs each call of the step in turn. Returns the directory of the undisturbed run.
fn sweep(step: &str, before: &Path, fault: &str, slots_per_epoch: u64) -> tempfile::TempDir {
    let order = format!("{step} {slots_per_epoch}");
    let (after, calls) = traced(&order, before, None);
    let (expected, mut counts, mut unfinished) = (meaning(after.path()), BTreeMap::new(), 0);
    let every =
        std::env::var("PHALANX_KILL_EVERY").ok().and_then(|every| every.parse().ok()).unwrap_or(EVERY);
    for (position, call) in calls.into_iter().enumerate() {
        let number = *counts.entry(call.clone()).and_modify(|count| *count += 1).or_insert(1);
        if position % every != 0 {
            continue;
        }
        let (place, _) = traced(&order, before, Some(format!("--inject={call}:{fault}:when={number}")));
        unfinished += usize::from(files(place.path()).len() != files(after.path()).len());
        let point = format!("{step} with {fault} at {call} {number}");
        make(step, place.path(), slots_per_epoch).expect(&point);
        let found = meaning(place.path());
        assert_eq!(
            found.keys().chain(expected.keys()).find(|name| found.get(*name) != expected.get(*name)),
            None,
            "{point}"
        );
    }
    assert!(unfinished > 1, "only {unfinished} runs of {step} were disturbed");
    after
}

#[tokio::test]
#[ignore = "needs strace"]
async fn a_step_that_is_disturbed_at_any_file_operation_and_repeated_ends_like_an_undisturbed_one() {
    if let Some((step, slots_per_epoch)) = std::env::var(STEP).unwrap_or_default().split_once(' ') {
        return drop(make(step, Path::new("."), slots_per_epoch.parse().expect("a number")));
    }
    let traced = Command::new("strace").arg("true").output().expect("strace is installed");
    assert!(traced.status.success(), "strace does not work here");
    for (fault, slots_per_epoch) in [("signal=SIGKILL", 32), ("error=ENOSPC", 20)] {
        let (node, start) = (Node::new(None), tempfile::tempdir().expect("a directory"));
        let mut ledger = node.open(&node.sources.data);
        ledger.raise(&[(node.keys()[0], SIGNED)]).expect("written");
        assert_eq!(
            ledger.promise_handover(Handover { slots_per_epoch, ..HANDOVER }).expect("written"),
            Ok(())
        );
        drop(ledger);
        fs::write(
            start.path().join("backup"),
            seal(&node.backup().await, &passphrase(), QUICK).expect("sealed").bytes(),
        )
        .expect("written");
        let sweep = |step, before: &Path| sweep(step, before, fault, slots_per_epoch);
        let restored = sweep("restore", start.path());
        sweep("switch", sweep("recover", restored.path()).path());

        let (lock_rotation, next) =
            (LockRotation::of(&DataDirectory::at(&restored.path().join("node"))), next_cluster());
        lock_rotation.begin(reconfiguration::Id(Root([1; 32])), &node.cluster.lock).expect("written");
        write_node(&lock_rotation.output(), &next, &history(&next, slots_per_epoch), None);
        sweep("switch", restored.path());
    }
}
