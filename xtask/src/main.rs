//! Architecture invariants as a test, and the pages and reports that are made from the code.
//!
//! - `cargo xtask tidy` fails when the sources and documents are not as ARCHITECTURE.md says;
//! - `cargo xtask release-check` runs the checks that are too slow for every commit (`docs/develop/testing.md`);
//! - `cargo xtask reasons` writes `docs/operate/reasons.md`;
//! - `cargo xtask flags` writes `docs/operate/flags.md`;
//! - `cargo xtask external-names` writes `xtask/external-names.txt`;
//! - `cargo xtask crash-sweep` kills nodes at their system calls (`docs/develop/crash-sweep.md`);
//! - `cargo xtask known-bugs` has tests fail with bugs that other clients had (`docs/protocol/known-bugs.md`);
//! - `cargo xtask mutants` has tests notice changes of the safety code (`docs/develop/testing.md`);
//! - `cargo xtask dist` makes the packages (`docs/operate/install.md`);
//! - `cargo xtask coverage` names what simulated worlds never run (`docs/protocol/simulator.md`).

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a command line tool speaks on its terminal")]

mod coverage;
mod crash_sweep;
mod cycles;
mod dist;
mod error_types;
mod external_names;
mod flags;
mod keys;
mod known_bugs;
mod layers;
mod mutants;
mod pages;
mod reasons;
mod references;
mod release_check;
mod sources;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// These crates of `testing` are collections of small programs. They may use every crate, and no rule covers them.
const LOOSE_PROGRAMS: [&str; 2] = ["fuzz", "tools"];

fn main() -> ExitCode {
    let root =
        Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("xtask lies in the workspace").to_owned();
    match std::env::args().nth(1).as_deref() {
        Some("tidy") => tidy(&root),
        Some("release-check") => release_check::run(&root, std::env::args().skip(2)),
        Some("reasons") => write_reasons(&root),
        Some("flags") => flags::write(&root),
        Some("external-names") => external_names::write(&root),
        Some("crash-sweep") => crash_sweep::run(&root, std::env::args().skip(2)),
        Some("known-bugs") => known_bugs::run(&root, std::env::args().skip(2)),
        Some("mutants") => mutants::run(&root, std::env::args().skip(2)),
        Some("dist") => dist::run(&root, std::env::args().skip(2)),
        Some("coverage") => coverage::run(&root, std::env::args().skip(2)),
        _ => {
            eprintln!(
                "usage: cargo xtask tidy | release-check [--again | --status] [STEP…] | reasons | flags | external-names | crash-sweep [--every N] [--help] | known-bugs [NAME] | mutants [--crate NAME] [--part K/N] [--minutes N | --seconds N] | coverage [--seeds N] | dist [--target TRIPLE] [--program FILE]"
            );
            ExitCode::from(2)
        }
    }
}

/// Checks every invariant and names all that is broken.
fn tidy(root: &Path) -> ExitCode {
    let mut complaints = Vec::new();
    layers::check(root, &mut complaints);
    error_types::check(root, &mut complaints);
    external_names::check(root, &mut complaints);
    keys::check(root, &mut complaints);
    cycles::check(root, &mut complaints);
    known_bugs::check(root, &mut complaints);
    sources::check(root, &mut complaints);
    pages::check(root, &mut complaints);
    reasons::check(root, &mut complaints);
    references::check(root, &mut complaints);
    for complaint in &complaints {
        eprintln!("tidy: {complaint}");
    }
    if complaints.is_empty() {
        println!("tidy: all rules hold");
        ExitCode::SUCCESS
    } else {
        eprintln!("tidy: {} complaints", complaints.len());
        ExitCode::FAILURE
    }
}

fn write_reasons(root: &Path) -> ExitCode {
    match std::fs::write(root.join(reasons::PAGE), reasons::render()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("cannot write {}: {error}", reasons::PAGE);
            ExitCode::FAILURE
        }
    }
}

fn target(root: &Path) -> PathBuf {
    root.join(std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into()))
}

/// The directories of the crates that the architecture's rules cover.
fn packages(root: &Path) -> Vec<PathBuf> {
    let mut packages = Vec::new();
    let mut directories = ["crates", "testing"].map(|directory| root.join(directory)).to_vec();
    directories.extend(subdirectories(&root.join("crates")).filter(|path| !is_package(path)));
    for directory in directories {
        packages.extend(subdirectories(&directory).filter(|path| is_package(path)));
    }
    packages.retain(|package| !LOOSE_PROGRAMS.contains(&name(package).as_str()));
    packages.sort();
    packages
}

fn subdirectories(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = std::fs::read_dir(directory).expect("the workspace has this directory");
    entries.flatten().map(|entry| entry.path()).filter(|path| path.is_dir())
}

fn is_package(directory: &Path) -> bool {
    directory.join("Cargo.toml").exists()
}

fn package_directory(root: &Path, package: &str) -> Option<PathBuf> {
    packages(root).into_iter().find(|directory| name(directory) == package)
}

fn package_of_tests(root: &Path, name: &str) -> String {
    if package_directory(root, name).is_some_and(|directory| is_package(&directory.join("tests"))) {
        format!("{name}-tests")
    } else {
        name.to_owned()
    }
}

/// A path relative to the root, such as `crates/basics/eth`.
fn location(root: &Path, path: &Path) -> String {
    path.strip_prefix(root).unwrap_or(path).display().to_string()
}

fn name(path: &Path) -> String {
    path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default()
}

fn read(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_default()
}
