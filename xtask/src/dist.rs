//! Packages for operators without a compiler: the program as an archive and as a Debian package, with the licences of what is in
//! it, a list of all its parts (SBOM), and checksums.
//!
//! The same program packs to the same bytes in any directory: all times are that of the commit, and all files belong to root.
//! docs/operate/install.md says how to use the packages.

mod archive;
mod debian;
mod help;
mod licences;
mod program;
mod sbom;

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use crate::read;

const USAGE: &str = "usage: cargo xtask dist [--target TRIPLE] [--program FILE]

Packs the program for this machine, or for the target TRIPLE. With --program it packs FILE instead of building.";

/// Where the packages go, below the root.
const DIRECTORY: &str = "target/packages";

const TARGETS: [(&str, &str); 2] =
    [("x86_64-unknown-linux-gnu", "amd64"), ("aarch64-unknown-linux-gnu", "arm64")];

#[derive(Debug, Default, PartialEq, Eq)]
struct Options {
    target: Option<String>,
    program: Option<PathBuf>,
}

impl Options {
    fn parse(mut arguments: impl Iterator<Item = String>) -> Option<Options> {
        let mut options = Options::default();
        while let Some(argument) = arguments.next() {
            match (argument.as_str(), arguments.next()?) {
                ("--target", target) => options.target = Some(target),
                ("--program", file) => options.program = Some(file.into()),
                _ => return None,
            }
        }
        Some(options)
    }
}

struct Release {
    root: PathBuf,
    version: String,
    target: String,
    architecture: &'static str,
    /// The time of the commit, in seconds since 1970.
    time: String,
    directory: PathBuf,
}

pub(crate) fn run(root: &Path, arguments: impl Iterator<Item = String>) -> ExitCode {
    let Some(options) = Options::parse(arguments) else {
        eprintln!("{USAGE}");
        return ExitCode::from(2);
    };
    match pack(root, &options) {
        Ok(files) => {
            for file in files {
                let size = fs::metadata(&file).map_or(0, |file| file.len());
                println!("{:6.1} MB  {}", size as f64 / 1e6, file.display());
            }
            ExitCode::SUCCESS
        }
        Err(why) => {
            eprintln!("dist: {why}");
            ExitCode::FAILURE
        }
    }
}

fn pack(root: &Path, options: &Options) -> Result<Vec<PathBuf>, String> {
    let release = Release::new(root, options.target.clone(), root.join(DIRECTORY))?;
    let program = match &options.program {
        Some(program) => program.clone(),
        None => program::build(&release)?,
    };
    program::check(&program)?;
    remake(&release.directory)?;
    let parts = licences::parts(&release)?;
    let licences = licences::collect(&parts)?;
    let help = help::collect(&release, &program)?;
    let mut files = vec![
        debian::pack(&release, &program, &licences, &help)?,
        archive::pack(&release, &program, &licences, &help)?,
        sbom::pack(&release, &parts)?,
    ];
    files.push(checksums(&release, &files)?);
    Ok(files)
}

impl Release {
    fn new(root: &Path, target: Option<String>, directory: PathBuf) -> Result<Release, String> {
        let target = match target {
            Some(target) => target,
            None => program::host()?,
        };
        let architecture = TARGETS.iter().find(|(name, _)| *name == target).map(|(_, debian)| *debian);
        let known = TARGETS.map(|(name, _)| name).join(" and ");
        Ok(Release {
            root: root.to_owned(),
            version: version(root).ok_or("Cargo.toml names no version")?,
            architecture: architecture.ok_or(format!("there are packages for {known}, not for {target}"))?,
            target,
            time: time(root)?,
            directory,
        })
    }

    /// A command that gives what it makes the time of the commit, in one language and time zone.
    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.env("SOURCE_DATE_EPOCH", &self.time).env("LC_ALL", "C").env("TZ", "UTC");
        command
    }

    fn place(&self, from: &str, to: &Path, mode: u32) -> Result<(), String> {
        write(to, &fs::read(self.root.join(from)).map_err(|error| format!("{from}: {error}"))?, mode)
    }
}

pub(crate) fn version(root: &Path) -> Option<String> {
    let manifest = read(&root.join("Cargo.toml"));
    let line = manifest.lines().find(|line| line.starts_with("version = "))?;
    line.split('"').nth(1).map(str::to_owned)
}

/// The time of all files: that of the variable for reproducible builds, or of the commit.
fn time(root: &Path) -> Result<String, String> {
    if let Ok(time) = std::env::var("SOURCE_DATE_EPOCH") {
        return Ok(time);
    }
    let mut log = Command::new("git");
    let time = output(log.current_dir(root).args(["log", "-1", "--format=%ct"]))
        .map_err(|why| format!("{why}\noutside a git repository, set SOURCE_DATE_EPOCH"))?;
    Ok(time.trim().to_owned())
}

/// Writes a file and the directories it needs, with fixed permissions.
fn write(path: &Path, content: &[u8], mode: u32) -> Result<(), String> {
    let failed = |error: std::io::Error| format!("{}: {error}", path.display());
    let missing: Vec<&Path> = path.ancestors().skip(1).take_while(|directory| !directory.exists()).collect();
    for directory in missing.into_iter().rev() {
        fs::create_dir(directory).map_err(failed)?;
        fs::set_permissions(directory, fs::Permissions::from_mode(0o755)).map_err(failed)?;
    }
    fs::write(path, content).map_err(failed)?;
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).map_err(failed)
}

/// Makes an empty directory.
fn remake(directory: &Path) -> Result<(), String> {
    let failed = |error| format!("{}: {error}", directory.display());
    if directory.exists() {
        fs::remove_dir_all(directory).map_err(failed)?;
    }
    fs::create_dir_all(directory).map_err(failed)?;
    fs::set_permissions(directory, fs::Permissions::from_mode(0o755)).map_err(failed)
}

fn output(command: &mut Command) -> Result<String, String> {
    let name = command.get_program().to_string_lossy().into_owned();
    let ended = command.output().map_err(|error| format!("cannot run {name}: {error}"))?;
    if !ended.status.success() {
        return Err(format!("{name} failed: {}", String::from_utf8_lossy(&ended.stderr).trim()));
    }
    Ok(String::from_utf8_lossy(&ended.stdout).into_owned())
}

fn checksums(release: &Release, files: &[PathBuf]) -> Result<PathBuf, String> {
    let names: Vec<String> = files.iter().map(|file| crate::name(file)).collect();
    let sums = output(release.command("sha256sum").current_dir(&release.directory).args(names))?;
    let path = release.directory.join("SHA256SUMS");
    write(&path, sums.as_bytes(), 0o644)?;
    Ok(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn root() -> &'static Path {
        Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("it lies in the workspace")
    }

    #[test]
    fn options_have_values() {
        let parse = |arguments: &[&str]| Options::parse(arguments.iter().map(ToString::to_string));
        assert_eq!(parse(&[]), Some(Options::default()));
        let target = Some("aarch64-unknown-linux-gnu".to_owned());
        assert_eq!(
            parse(&["--target", "aarch64-unknown-linux-gnu"]),
            Some(Options { target, program: None })
        );
        for wrong in [&["--target"][..], &["--help"], &["--help", "me"]] {
            assert_eq!(parse(wrong), None, "{wrong:?}");
        }
    }

    fn packed(directory: &Path) -> (Release, Vec<PathBuf>) {
        let mut release =
            Release::new(root(), Some("x86_64-unknown-linux-gnu".to_owned()), directory.join("packages"))
                .expect("a release");
        release.time = "1700000000".to_owned();
        let program = directory.join("program");
        write(&program, b"#!/bin/sh\n", 0o700).expect("written");
        remake(&release.directory).expect("a directory");
        let licences = b"licences".to_vec();
        let help = [("man/man1/phalanx.1".to_owned(), b"page".to_vec())];
        let files = vec![
            debian::pack(&release, &program, &licences, &help).expect("a Debian package"),
            archive::pack(&release, &program, &licences, &help).expect("an archive"),
        ];
        (release, files)
    }

    #[test]
    fn the_packages_are_complete_and_the_same_in_every_directory() {
        if Command::new("dpkg-deb").arg("--version").output().is_err() {
            println!("skipped: there is no dpkg-deb");
            return;
        }
        let (one, other) = (tempfile::tempdir().expect("a place"), tempfile::tempdir().expect("a place"));
        let (release, files) = packed(one.path());
        for (file, again) in files.iter().zip(packed(other.path()).1) {
            assert!(fs::read(file).expect("made") == fs::read(&again).expect("made"), "{}", again.display());
        }
        let listed = output(release.command("dpkg-deb").arg("--contents").arg(&files[0])).expect("a package");
        for line in [
            "drwxr-xr-x root/root",
            "-rwxr-xr-x root/root        10 2023-11-14 22:13 ./usr/bin/phalanx",
            "./usr/lib/systemd/system/phalanx.service",
            "./etc/phalanx/phalanx.toml",
            "./usr/share/man/man1/phalanx.1",
            "./usr/share/phalanx/alerts.yml",
            "./usr/share/phalanx/dashboard.json",
        ] {
            assert!(listed.contains(line), "{line} in\n{listed}");
        }
        let reported = output(release.command("dpkg-deb").arg("--info").arg(&files[0])).expect("a package");
        for line in [&format!("Version: {}", release.version), "Architecture: amd64", "conffiles"] {
            assert!(reported.contains(line), "{line} in\n{reported}");
        }
        let sums = checksums(&release, &files).expect("checksums");
        assert_eq!(read(&sums).lines().count(), files.len());
    }
}
