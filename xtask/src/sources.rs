//! Checks rules for all source files.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::layers::is_pure;
use crate::{location, name, packages, read};

/// Longer than this, a file has two subjects.
const MAX_LINES: usize = 600;

/// Uses of the clock, the disk and the network in the core that clippy does not find.
const WORLD: &[&str] = &[
    "std::fs",
    "TcpStream",
    "UdpSocket",
    "std::env::var",
    "std::process",
    "println!",
    "eprintln!",
    "async fn",
];

/// Ways to a socket or another process that the standard library, tokio and the C library offer to `custody`.
const SOCKETS: &[&str] =
    &["net::", "Tcp", "Udp", "UnixStream", "UnixListener", "UnixDatagram", "socket(", "process::Command"];

/// Where the JSON of other programs is read, below `crates`.
const READS_OTHERS: &[&str] = &[
    "io/beacon/src",
    "io/custody/src/keystore",
    "io/https/src",
    "program/node/src/chain",
    "program/setup/src/keymanager.rs",
    "io/signer/src",
    "core/slashing/src/interchange",
    "core/wire/src/charon",
];

/// The crates that call C libraries. They deny `unsafe` outside the modules that say why they need it; all others forbid it.
const WITH_UNSAFE: &[&str] = &["bls", "sandbox", "custody", "node", "phalanx"];

/// The crates for which `Cargo.toml` switches debug assertions off.
const WITHOUT_DEBUG_ASSERTIONS: &[&str] =
    &["reconfiguration", "duty", "eth", "qbft", "sim", "slashing", "threshold-xmss"];

/// Words that no file of the project may contain: marks of unfinished work and paths of one machine.
fn unwanted() -> Vec<String> {
    ["todo", "unimplemented"]
        .iter()
        .map(|word| format!("{word}!("))
        .chain([["/wo", "rk/"].concat()])
        .collect()
}

pub(crate) fn check(root: &Path, complaints: &mut Vec<String>) {
    for package in packages(root) {
        check_crate_docs(root, &package, complaints);
        check_unsafe(root, &package, complaints);
        for file in sources(&package.join("src")) {
            check_source(root, &package, &file, complaints);
        }
    }
    let unwanted = unwanted();
    for file in project_files(root) {
        let text = read(&root.join(&file));
        for word in unwanted.iter().filter(|word| text.contains(word.as_str())) {
            complaints.push(format!("{file} contains {word}"));
        }
    }
}

/// A crate's `lib.rs` says what the crate is and what is never in it.
fn check_crate_docs(root: &Path, package: &Path, complaints: &mut Vec<String>) {
    let library = package.join("src/lib.rs");
    if library.exists() && !read(&library).contains("Never here") {
        complaints.push(format!("{}/src/lib.rs does not say what is never here", location(root, package)));
    }
}

fn check_unsafe(root: &Path, package: &Path, complaints: &mut Vec<String>) {
    let name = name(package);
    let level = if WITH_UNSAFE.contains(&name.as_str()) { "deny" } else { "forbid" };
    let file = if package.join("src/lib.rs").exists() { "src/lib.rs" } else { "src/main.rs" };
    let attribute = format!("#![{level}(unsafe_code)]");
    if !read(&package.join(file)).lines().any(|line| line == attribute) {
        complaints.push(format!("{}/{file} lacks {attribute}", location(root, package)));
    }
}

fn check_source(root: &Path, package: &Path, file: &Path, complaints: &mut Vec<String>) {
    let text = read(file);
    let shown = location(root, file);
    if !text.starts_with("//!") {
        complaints.push(format!("{shown} does not begin with what it is (`//!`)"));
    }
    let lines = text.lines().count();
    if lines > MAX_LINES {
        complaints.push(format!("{shown} has {lines} lines, more than {MAX_LINES}: it has two subjects"));
    }
    if WITHOUT_DEBUG_ASSERTIONS.contains(&name(package).as_str()) && text.contains("debug_assert") {
        complaints.push(format!("{shown} has a debug assertion, which no profile of this crate checks"));
    }
    if READS_OTHERS.iter().any(|place| shown.starts_with(&format!("crates/{place}"))) {
        let complaint =
            |field| format!("{shown}: `{field}` may be absent, so it may be null too: see `eth::optional`");
        complaints.extend(refusing_null(&text).map(complaint));
    }
    let (rule, unwanted) = match name(package).as_str() {
        "custody" => ("knows no network", SOCKETS),
        _ if is_pure(root, package) => ("does no I/O", WORLD),
        _ => return,
    };
    let code = text.split("#[cfg(test)]").next().unwrap_or_default();
    let in_code =
        |word: &&&str| code.lines().any(|line| line.contains(**word) && !line.trim().starts_with("//"));
    for word in unwanted.iter().filter(in_code) {
        complaints.push(format!("{shown} {rule} and may not use {word}"));
    }
}

/// The fields that have a default, and would refuse `null`. The name of a reader that takes it has `or_`, as in `or_default`.
fn refusing_null(text: &str) -> impl Iterator<Item = &str> {
    text.split("#[serde(").skip(1).filter_map(|rest| {
        let (attribute, rest) = rest.split_once(")]")?;
        let field = rest.lines().map(str::trim).find(|line| !line.is_empty())?;
        let has_default = attribute.split(',').any(|part| part.trim().starts_with("default"));
        let takes_null =
            field.contains(": Option<") || attribute.contains("::or_") || attribute.contains("_or_");
        (has_default && !takes_null).then_some(field)
    })
}

/// Whether a file is by its name compiled only for tests.
pub(crate) fn is_test(path: &str) -> bool {
    path.trim_end_matches(".rs").split('/').any(|part| ["tests", "testing", "fixtures"].contains(&part))
}

pub(crate) fn sources(directory: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for path in std::fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path()) {
        if path.is_dir() {
            found.extend(sources(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.push(path);
        }
    }
    found
}

/// The files that git does not ignore, except the lock file. A new file counts, or it would pass the check before its commit unseen.
pub(crate) fn project_files(root: &Path) -> Vec<String> {
    let arguments = ["ls-files", "--cached", "--others", "--exclude-standard"];
    let listed = Command::new("git").args(arguments).current_dir(root).output();
    let text = listed.map(|output| String::from_utf8_lossy(&output.stdout).into_owned()).unwrap_or_default();
    text.lines().filter(|file| *file != "Cargo.lock").map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_new_file_is_checked_before_git_knows_it() {
        let root = tempfile::tempdir().expect("a directory");
        for (file, text) in [(".gitignore", "ignored"), ("ignored", ""), ("new.py", "")] {
            std::fs::write(root.path().join(file), text).expect("the disk has room");
        }
        let init = super::Command::new("git").args(["init", "--quiet"]).current_dir(&root).status();
        assert!(init.expect("git runs").success());

        assert_eq!(super::project_files(root.path()), [".gitignore", "new.py"]);
    }

    #[test]
    fn a_field_with_a_default_has_to_take_null() {
        let text = "#[serde(default)]\n a: bool,\n#[serde(default)]\n b: Option<u8>,\n#[serde(rename = \"x\")]\n c: u8,\n\
                    #[serde(\n default,\n deserialize_with = \"eth::optional::or_zero\"\n)]\n d: u64,\n";
        assert_eq!(super::refusing_null(text).collect::<Vec<_>>(), ["a: bool,"]);
    }
}
