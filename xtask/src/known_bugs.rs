//! Bugs of other clients, built into a copy of the workspace, where each makes its test fail
//! (`docs/protocol/known-bugs.md`).

mod patches;

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use self::patches::{DIRECTORY, SEEDED, Texts, patched, patches};
use crate::sources::project_files;
use crate::{name, package_of_tests, read, target};

/// Where the copy is, below the root.
const PLACE: &str = "target/known-bugs";

/// The directories with crates, and their names in the copy. Cargo builds both workspaces in one target directory, where it distinguishes
/// crates by their paths below the root. So the two workspaces share the builds of third-party crates, but none of their own.
const RENAMED: [(&str, &str); 3] =
    [("crates", "crates-with-bugs"), ("testing", "testing-with-bugs"), ("xtask", "xtask-with-bugs")];

const USAGE: &str = "usage: cargo xtask known-bugs [PART OF A NAME] [--search WORLDS]
Builds the bugs of other clients into a copy of the workspace. There each test of known bugs must pass without its bug and
fail with it. With --search it looks for each bug in that many random worlds instead.";

/// Traces of a known bug that was not removed from the code.
const TRACES: &[&str] = &["thread::current", "known-bugs", "known_bugs", "SEEDED_BUG"];

/// Checks that the code has no traces of known bugs, and that every patch applies.
pub(crate) fn check(root: &Path, complaints: &mut Vec<String>) {
    for file in project_files(root).iter().filter(|file| is_patched(file)) {
        let text = read(&root.join(file));
        let traces = TRACES.iter().filter(|trace| text.contains(**trace));
        complaints.extend(traces.map(|trace| {
            format!("{file} contains {trace}: known bugs belong in {DIRECTORY}, not in the code")
        }));
    }
    if let Err(failures) = patched(root, &root.join(PLACE)) {
        complaints.extend(failures);
    }
}

fn is_patched(file: &str) -> bool {
    ["crates/basics/qbft/", "crates/core/slashing/", "crates/core/duty/", "crates/core/reconfiguration/"]
        .iter()
        .any(|patched| file.starts_with(patched))
}

/// Builds the bugs whose names contain the argument into a copy, and runs their tests or the search there. The exit code is
/// theirs.
pub(crate) fn run(root: &Path, arguments: impl Iterator<Item = String>) -> ExitCode {
    let Some((part, worlds)) = parse(arguments) else {
        eprintln!("{USAGE}");
        return ExitCode::from(2);
    };
    let meant = patches(root).into_iter().filter(|patch| bug(patch).contains(&part));
    let (seeded, known): (Vec<_>, Vec<_>) = meant.partition(|patch| patch.starts_with(SEEDED));
    let bugs = seeded.len() + known.len();
    if bugs == 0 {
        eprintln!("known-bugs: no patch in {DIRECTORY} is of a bug named {part}");
        return ExitCode::from(2);
    }
    let place = root.join(PLACE);
    let texts = match patched(root, &place) {
        Ok(texts) => texts,
        Err(failures) => {
            failures.iter().for_each(|failure| eprintln!("known-bugs: {failure}"));
            return ExitCode::FAILURE;
        }
    };
    let copy = place.join("workspace");
    if let Err(error) = update(root, &copy, &texts) {
        eprintln!("known-bugs: cannot copy the workspace to {}: {error}", copy.display());
        return ExitCode::FAILURE;
    }
    let cargo = || {
        let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
        cargo.current_dir(&copy).env("CARGO_TARGET_DIR", target(root));
        // Some bugs show in only a few of a sweep's worlds.
        cargo.env("PHALANX_LONG_SWEEPS", "1");
        cargo
    };
    let arguments = match &worlds {
        None => vec!["test", "--workspace", "--test", "known_bugs", "--", "--ignored"],
        Some(worlds) => {
            vec!["run", "--release", "--package", "sim", "--bin", "search_known_bugs", "--", worlds]
        }
    };
    if !known.is_empty() && !succeeds(cargo().env("PHALANX_KNOWN_BUGS", part).args(arguments)) {
        return ExitCode::FAILURE;
    }
    let survivors = seeded.iter().filter(|patch| worlds.is_none() && !is_found(root, patch, cargo));
    let survivors: Vec<String> = survivors.map(|patch| bug(patch)).collect();
    if !survivors.is_empty() {
        eprintln!(
            "known-bugs: the tests of {} do not tell the bug from the right code",
            survivors.join(", ")
        );
        return ExitCode::FAILURE;
    }
    if worlds.is_none() {
        println!("known-bugs: {bugs} tests pass without their bug and fail with it");
    }
    ExitCode::SUCCESS
}

/// Whether the test that a seeded bug's patch names passes without the bug, and fails with it.
fn is_found(root: &Path, patch: &str, cargo: impl Fn() -> Command) -> bool {
    let (text, bug) = (read(&root.join(patch)), bug(patch));
    let Some(found_by) = text.lines().find_map(|line| line.strip_prefix("found by: ")) else { return false };
    let own = bug.split("::").next().unwrap_or_default();
    let (package, test) = found_by.split_once(' ').unwrap_or((own, found_by));
    let package = package_of_tests(root, package);
    let arguments = [
        "test",
        "--package",
        "features",
        "--package",
        &package,
        "--tests",
        "--quiet",
        "--",
        "--include-ignored",
        test,
    ];
    succeeds(cargo().args(arguments)) && !succeeds(cargo().args(arguments).env("SEEDED_BUG", bug))
}

fn succeeds(command: &mut Command) -> bool {
    command.status().is_ok_and(|status| status.success())
}

/// The part of a name, empty for all, and in how many worlds to search.
fn parse(mut arguments: impl Iterator<Item = String>) -> Option<(String, Option<String>)> {
    let (mut part, mut worlds) = (None, None);
    while let Some(argument) = arguments.next() {
        match argument.as_str() {
            "--search" if worlds.is_none() => {
                worlds = Some(arguments.next().filter(|number| number.parse::<u64>().is_ok())?);
            }
            _ if argument.starts_with('-') || part.is_some() => return None,
            _ => part = Some(argument),
        }
    }
    Some((part.unwrap_or_default(), worlds))
}

/// As the tests name it, such as `qbft::DuplicatesCount`.
fn bug(patch: &str) -> String {
    name(Path::new(patch)).trim_end_matches(".patch").replacen('-', "::", 1)
}

/// Makes the copy the workspace with these texts. A file that has not changed keeps its modification time, so that cargo
/// builds only what has.
fn update(root: &Path, copy: &Path, texts: &Texts) -> io::Result<()> {
    let mut files = project_files(root);
    files.push("Cargo.lock".to_owned());
    // `git ls-files` also lists deleted files until the deletion is staged.
    files.retain(|file| root.join(file).is_file());
    let place_of = |file: &str| copy.join(path_in_copy(file));
    for file in &files {
        let mut text = texts.get(file).cloned().map_or_else(|| std::fs::read(root.join(file)), Ok)?;
        if file == "Cargo.toml" {
            text = manifest_of_copy(&String::from_utf8_lossy(&text)).into_bytes();
        }
        let to = place_of(file);
        if std::fs::read(&to).ok().as_ref() != Some(&text) {
            std::fs::create_dir_all(to.parent().unwrap_or(copy))?;
            std::fs::write(&to, text)?;
        }
    }
    remove_others(copy, &files.iter().map(|file| place_of(file)).collect())
}

fn path_in_copy(file: &str) -> PathBuf {
    for (directory, renamed) in RENAMED {
        if let Ok(below) = Path::new(file).strip_prefix(directory) {
            return Path::new(renamed).join(below);
        }
    }
    PathBuf::from(file)
}

fn manifest_of_copy(manifest: &str) -> String {
    let mut manifest = manifest.to_owned();
    for (directory, renamed) in RENAMED {
        manifest = manifest.replace(&format!("\"{directory}"), &format!("\"{renamed}"));
    }
    manifest
}

/// Removes all files but these, and the directories that are empty then: cargo takes each one in a layer's folder for a package.
fn remove_others(directory: &Path, files: &BTreeSet<PathBuf>) -> io::Result<()> {
    for entry in std::fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() {
            remove_others(&path, files)?;
        } else if !files.contains(&path) {
            std::fs::remove_file(&path)?;
        }
    }
    let is_empty = std::fs::read_dir(directory)?.next().is_none();
    if is_empty { std::fs::remove_dir(directory) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(arguments: &[&str]) -> Option<(String, Option<String>)> {
        parse(arguments.iter().map(|argument| (*argument).to_owned()))
    }

    #[test]
    fn a_name_and_a_number_of_worlds_may_be_given() {
        assert_eq!(parsed(&[]), Some((String::new(), None)));
        assert_eq!(parsed(&["qbft"]), Some(("qbft".into(), None)));
        assert_eq!(parsed(&["--search", "20", "qbft"]), Some(("qbft".into(), Some("20".into()))));
        for wrong in [&["--search"][..], &["--search", "many"], &["--help"], &["qbft", "duty"]] {
            assert_eq!(parsed(wrong), None, "{wrong:?}");
        }
    }

    #[test]
    fn a_copy_follows_the_workspace_and_leaves_alone_what_has_not_changed() {
        let place = tempfile::tempdir().expect("a directory");
        let (root, copy) = (place.path().join("root"), place.path().join("copy"));
        let write = |file: &str, text: &str| {
            std::fs::create_dir_all(root.join(file).parent().expect("it lies in the root"))
                .expect("a directory");
            std::fs::write(root.join(file), text).expect("the disk has room");
        };
        for (file, text) in [("Cargo.lock", ""), ("a/same", "1"), ("a/patched", "2"), ("b/gone", "3")] {
            write(file, text);
        }
        write("Cargo.toml", r#"members = ["crates/*", "testing/*", "xtask"]"#);
        write("crates/c", "4");
        for arguments in [&["init", "--quiet"][..], &["add", "."]] {
            assert!(
                Command::new("git").args(arguments).current_dir(&root).status().expect("git runs").success()
            );
        }
        let texts = Texts::from([("a/patched".to_owned(), b"with a bug".to_vec())]);
        update(&root, &copy, &texts).expect("it is copied");
        assert_eq!(read(&copy.join("a/patched")), "with a bug");
        assert_eq!(read(&copy.join("b/gone")), "3");
        assert_eq!(
            read(&copy.join("Cargo.toml")),
            r#"members = ["crates-with-bugs/*", "testing-with-bugs/*", "xtask-with-bugs"]"#
        );
        assert_eq!(read(&copy.join("crates-with-bugs/c")), "4");

        #[allow(clippy::disallowed_types, reason = "it sets the time of a file")]
        let long_ago = std::time::SystemTime::UNIX_EPOCH;
        for file in ["a/same", "a/patched"] {
            let file = std::fs::File::options().write(true).open(copy.join(file)).expect("it is there");
            file.set_modified(long_ago).expect("it is ours");
        }
        std::fs::remove_file(root.join("b/gone")).expect("it is there");
        write("a/patched", "other");
        update(&root, &copy, &Texts::new()).expect("it is copied");
        let modified = |file: &str| std::fs::metadata(copy.join(file)).expect("it is there").modified().ok();
        assert_eq!(modified("a/same"), Some(long_ago));
        assert_ne!(modified("a/patched"), Some(long_ago));
        assert_eq!(read(&copy.join("a/patched")), "other");
        assert!(!copy.join("b").exists());
    }
}
