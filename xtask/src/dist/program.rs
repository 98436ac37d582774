//! Builds the program for the packages. Checks that it runs on the oldest system they are for, and that it is the same wherever
//! it is built.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::{Release, output};
use crate::crash_sweep::cargo;

/// The minor version of Debian 12's C library, 2.36. The packages are for this system and newer ones.
const NEWEST_LIBC: u32 = 36;

/// Variables that change what cargo builds. Those of the machine must not count.
const BUILD_VARIABLES: [&str; 11] = [
    "AWS_LC_SYS_",
    "CARGO_BUILD_",
    "CARGO_ENCODED_RUSTFLAGS",
    "CARGO_INCREMENTAL",
    "CARGO_PROFILE_",
    "CARGO_RESOLVER_",
    "CARGO_UNSTABLE_",
    "CFLAGS",
    "LIBSQLITE3_FLAGS",
    "RUSTFLAGS",
    "TARGET_CFLAGS",
];

/// Builds the program with the profile `release`, as `cargo install` does, but without its symbols.
pub(super) fn build(release: &Release) -> Result<PathBuf, String> {
    let target = ["--target", &release.target];
    // The sources must be there before their directories can be named.
    run(cargo(&release.root, ["fetch", "--locked"]).args(target))?;
    let targets = std::env::var_os("CARGO_TARGET_DIR").map(PathBuf::from);
    let mut build = cargo(&release.root, ["rustc", "--locked", "--release"]);
    build.args(["--package", "phalanx", "--bin", "phalanx"]).args(target).args(["--", "-Cstrip=symbols"]);
    let set = std::env::vars_os().map(|(name, _)| name);
    for name in set.filter(|name| BUILD_VARIABLES.iter().any(|of| name.to_string_lossy().starts_with(of))) {
        build.env_remove(name);
    }
    build.env("CARGO_ENCODED_RUSTFLAGS", flags()?);
    let (variable, linker) = cross_linker(&release.target);
    if release.target != host()? && std::env::var_os(&variable).is_none() {
        build.env(variable, linker);
    }
    run(&mut build)?;
    let targets = release.root.join(targets.unwrap_or_else(|| "target".into()));
    let built = targets.join(&release.target).join("release/phalanx");
    same_everywhere(&built, &[&targets, &release.root.join("crates")])?;
    Ok(built)
}

/// The variable that names the linker for another machine, and Debian's name of that linker. Cargo would take this machine's.
fn cross_linker(target: &str) -> (String, String) {
    let variable = format!("CARGO_TARGET_{}_LINKER", target.to_uppercase().replace('-', "_"));
    (variable, format!("{}-gcc", target.replace("-unknown", "")))
}

fn same_everywhere(program: &Path, directories: &[&Path]) -> Result<(), String> {
    let bytes = read(program)?;
    let named = directories.iter().find(|directory| {
        let name = directory.as_os_str().as_encoded_bytes();
        bytes.windows(name.len()).any(|part| part == name)
    });
    named.map_or(Ok(()), |directory| {
        Err(format!("{} names {}, and would differ elsewhere", program.display(), directory.display()))
    })
}

/// The compiler's flags. They leave the machine's paths out of the program. Cargo names the workspace's own sources by relative
/// paths already.
fn flags() -> Result<OsString, String> {
    let mut flags = OsString::new();
    for directory in sources()? {
        flags.push(if flags.is_empty() { "" } else { "\x1f" });
        flags.push("--remap-path-prefix=");
        flags.push(directory);
        flags.push("/=");
    }
    Ok(flags)
}

pub(super) fn sources() -> Result<Vec<PathBuf>, String> {
    let home = std::env::var_os("CARGO_HOME").map(PathBuf::from);
    let home = home.or_else(|| Some(PathBuf::from(std::env::var_os("HOME")?).join(".cargo")));
    let all = home.ok_or("neither CARGO_HOME nor HOME is set")?.join("registry/src");
    let entries = std::fs::read_dir(&all).map_err(|error| format!("{}: {error}", all.display()))?;
    let mut sources: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
    sources.sort();
    Ok(sources)
}

fn run(command: &mut Command) -> Result<(), String> {
    let ended = command.status().map_err(|error| format!("cannot run cargo: {error}"))?;
    if ended.success() { Ok(()) } else { Err("the program could not be built".to_owned()) }
}

pub(super) fn host() -> Result<String, String> {
    let reported = output(Command::new("rustc").arg("-vV"))?;
    let host = reported.lines().find_map(|line| line.strip_prefix("host: "));
    host.map(str::to_owned).ok_or_else(|| "rustc does not name its host".to_owned())
}

/// Checks that the program needs no newer C library than that of the oldest system.
pub(super) fn check(program: &Path) -> Result<(), String> {
    match needed_libc(&read(program)?) {
        Some(minor) if minor > NEWEST_LIBC => Err(format!(
            "{} needs glibc 2.{minor}, and Debian 12 has 2.{NEWEST_LIBC}: build it there",
            program.display()
        )),
        _ => Ok(()),
    }
}

fn read(program: &Path) -> Result<Vec<u8>, String> {
    std::fs::read(program).map_err(|error| format!("{}: {error}", program.display()))
}

/// The minor version of the newest C library whose symbols a program names.
fn needed_libc(program: &[u8]) -> Option<u32> {
    const NAME: &[u8] = b"GLIBC_2.";
    let named = program.windows(NAME.len()).enumerate().filter(|(_, bytes)| *bytes == NAME);
    let minor = |(at, _): (usize, &[u8])| {
        let digits = program[at + NAME.len()..].iter().take_while(|byte| byte.is_ascii_digit());
        digits.fold(None, |number: Option<u32>, digit| {
            number.unwrap_or(0).checked_mul(10)?.checked_add(u32::from(digit - b'0'))
        })
    };
    named.filter_map(minor).max()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_that_names_its_directory_is_refused() {
        let place = tempfile::tempdir().expect("a place");
        let program = place.path().join("program");
        std::fs::write(&program, b"panicked at /one/place/crates/basics/eth/src/lib.rs").expect("written");
        let (here, elsewhere) = (Path::new("/one/place/crates"), Path::new("/another/place/crates"));
        assert_eq!(same_everywhere(&program, &[elsewhere]), Ok(()));
        let refused = same_everywhere(&program, &[elsewhere, here]).expect_err("it names its directory");
        assert!(refused.contains("names /one/place/crates"), "{refused}");
    }

    #[test]
    fn arm64_is_linked_by_debians_cross_compiler() {
        let (variable, linker) = cross_linker("aarch64-unknown-linux-gnu");
        assert_eq!(variable, "CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER");
        assert_eq!(linker, "aarch64-linux-gnu-gcc");
    }

    #[test]
    fn the_newest_symbol_shows_the_library_that_is_needed() {
        assert_eq!(needed_libc(b"\0GLIBC_2.2.5\0GLIBC_2.34\0GLIBC_2.9\0"), Some(34));
        assert_eq!(needed_libc(b"GLIBC_2. GLIBC_PRIVATE"), None);
    }
}
