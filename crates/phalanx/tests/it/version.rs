//! The version and the commit: what the program shows, and how its build script finds the commit.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;

use crate::program::{Said, phalanx, run};

#[path = "../../build.rs"]
#[allow(dead_code, clippy::print_stdout, reason = "cargo calls its `main`, and reads what that prints")]
mod script;

const VERSION: &str = env!("CARGO_PKG_VERSION");
const COMMIT: &str = env!("BUILT_FROM_COMMIT");

#[test]
fn standard_output_has_the_version_and_standard_error_the_commit() {
    for word in ["version", "--version", "-V"] {
        let said = run([word]).well();
        assert_eq!(said.stdout, format!("phalanx {VERSION}\n"));
        assert_eq!(said.stderr, format!("commit {COMMIT}\n"));
    }
}

#[test]
fn the_first_line_of_the_log_has_version_and_commit_also_if_the_start_fails() {
    let place = tempfile::tempdir().expect("a directory");
    // The relay cannot make its directory, and the node has no lock.
    fs::write(place.path().join("file"), "").expect("written");
    for command in [["run", "--beacon-node-endpoints=http://127.0.0.1:1"], ["relay", "--data-dir=file"]] {
        let output = phalanx().current_dir(place.path()).args(command).arg("--log-format=json").output();
        let said = Said::from(output.expect("the program starts"));
        let first = said.stderr.lines().next().unwrap_or_default();
        let first: serde_json::Value = serde_json::from_str(first).expect("a line of the log");
        assert_eq!((&first["version"], &first["commit"]), (&VERSION.into(), &COMMIT.into()), "{first}");
    }
}

fn git(directory: &Path, arguments: &str) -> String {
    let mut git = Command::new("git");
    git.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path))).current_dir(directory);
    git.args(["-c", "user.name=A", "-c", "user.email=a@example.org"]).args(arguments.split(' '));
    Said::from(git.output().expect("git is installed")).well().stdout
}

/// Makes a commit, and returns its first seven digits.
fn commit(root: &Path) -> String {
    git(root, "commit --allow-empty --message=more");
    git(root, "rev-parse HEAD")[..7].to_owned()
}

fn package(root: &Path) -> PathBuf {
    let package = root.join("crates/phalanx");
    fs::create_dir_all(&package).expect("made");
    package
}

fn all_in(path: PathBuf) -> Vec<PathBuf> {
    let entries = fs::read_dir(&path).into_iter().flatten().flatten();
    entries.flat_map(|entry| all_in(entry.path())).chain([path]).collect()
}

/// Whether cargo would run the script again after this step: a watched path is newer then, or is gone.
fn is_noticed(root: &Path, step: impl FnOnce()) -> bool {
    let package = package(root);
    let (_, watched) = script::commit(None, &package);
    let files = || watched.iter().flat_map(|path| all_in(package.join(path)));
    for file in files() {
        File::open(file).and_then(|file| file.set_modified(SystemTime::UNIX_EPOCH)).expect("it exists");
    }
    step();
    files()
        .any(|file| fs::metadata(file).and_then(|file| file.modified()).ok() != Some(SystemTime::UNIX_EPOCH))
}

#[test]
fn the_build_follows_every_commit_and_nothing_else_in_a_clone_and_in_a_worktree() {
    let place = tempfile::tempdir().expect("a directory");
    let (clone, worktree) = (place.path().join("clone"), place.path().join("worktree"));
    git(place.path(), "init clone");
    commit(&clone);
    git(&clone, "worktree add -b of/worktree ../worktree");
    for root in [&clone, &worktree] {
        for before in ["status", "pack-refs --all", "checkout --detach"] {
            git(root, before);
            assert!(!is_noticed(root, || _ = git(root, "status")), "after {before}");
            let mut made = String::new();
            assert!(is_noticed(root, || made = commit(root)), "after {before}");
            assert_eq!(script::commit(None, &package(root)).0, made);
        }
    }
}

#[test]
fn a_source_archive_does_not_take_the_commit_of_a_repository_around_it() {
    let place = tempfile::tempdir().expect("a directory");
    git(place.path(), "init");
    assert_eq!(script::commit(None, &package(place.path())).0, "unknown", "there is no commit yet");
    commit(place.path());
    assert_eq!(script::commit(None, &package(&place.path().join("archive"))), ("unknown".to_owned(), vec![]));
}

#[test]
fn the_variable_comes_before_the_repository_unless_it_is_empty() {
    let place = tempfile::tempdir().expect("a directory");
    git(place.path(), "init");
    let (made, package) = (commit(place.path()), package(place.path()));
    assert_eq!(script::commit(Some("0123abcdef\n".to_owned()), &package), ("0123abc".to_owned(), vec![]));
    assert_eq!(script::commit(Some(String::new()), &package).0, made);
}
