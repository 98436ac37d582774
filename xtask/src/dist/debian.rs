//! The Debian package. `packaging/debian` has its description, its scripts and the files it installs.

use std::fs;
use std::path::{Path, PathBuf};

use super::{Release, output, remake, write};

/// The files that the package installs: where, from where, and with which permissions.
const FILES: [(&str, &str, u32); 10] = [
    // It may hold passwords of beacon nodes; the script after the installation lets the node read it.
    ("etc/phalanx/phalanx.toml", "packaging/debian/phalanx.toml", 0o640),
    ("usr/lib/systemd/system/phalanx.service", "packaging/debian/phalanx.service", 0o644),
    ("usr/lib/systemd/system/phalanx@.service", "packaging/debian/phalanx@.service", 0o644),
    ("usr/share/phalanx/fleet.toml", "packaging/debian/fleet.toml", 0o644),
    ("usr/share/phalanx/alerts.yml", "packaging/monitoring/alerts.yml", 0o644),
    ("usr/share/phalanx/alertmanager.yml", "packaging/monitoring/alertmanager.yml", 0o644),
    ("usr/share/phalanx/dashboard.json", "packaging/monitoring/dashboard.json", 0o644),
    ("usr/share/doc/phalanx/README.Debian", "packaging/debian/README.Debian", 0o644),
    ("usr/share/doc/phalanx/copyright", "packaging/debian/copyright", 0o644),
    ("usr/share/doc/phalanx/changelog.md", "CHANGELOG.md", 0o644),
];

const SCRIPTS: [&str; 3] = ["postinst", "prerm", "postrm"];

pub(super) fn pack(
    release: &Release,
    program: &Path,
    licences: &[u8],
    help: &[(String, Vec<u8>)],
) -> Result<PathBuf, String> {
    let tree = release.directory.join("debian");
    remake(&tree)?;
    let content = fs::read(program).map_err(|error| format!("{}: {error}", program.display()))?;
    write(&tree.join("usr/bin/phalanx"), &content, 0o755)?;
    write(&tree.join("usr/share/doc/phalanx/third-party-licences.txt"), licences, 0o644)?;
    help.iter().try_for_each(|(path, content)| write(&tree.join("usr/share").join(path), content, 0o644))?;
    for (to, from, mode) in FILES {
        release.place(from, &tree.join(to), mode)?;
    }
    let (size, sums) = (size(&tree), sums(release, &tree)?);
    write(&tree.join("DEBIAN/md5sums"), sums.as_bytes(), 0o644)?;
    write(&tree.join("DEBIAN/conffiles"), b"/etc/phalanx/phalanx.toml\n", 0o644)?;
    for script in SCRIPTS {
        let from = format!("packaging/debian/{script}");
        release.place(&from, &tree.join("DEBIAN").join(script), 0o755)?;
    }
    write(&tree.join("DEBIAN/control"), control(release, size).as_bytes(), 0o644)?;
    let package = release.directory.join(format!("phalanx_{}_{}.deb", release.version, release.architecture));
    let mut build = release.command("dpkg-deb");
    // Several threads would pack to other bytes than one.
    build.args(["--root-owner-group", "--threads-max=1", "-Zxz", "--build"]);
    output(build.arg(&tree).arg(&package))?;
    fs::remove_dir_all(&tree).map_err(|error| format!("{}: {error}", tree.display()))?;
    Ok(package)
}

fn control(release: &Release, size_kib: u64) -> String {
    crate::read(&release.root.join("packaging/debian/control"))
        .replace("@VERSION@", &release.version)
        .replace("@ARCHITECTURE@", release.architecture)
        .replace("@SIZE@", &size_kib.to_string())
}

/// The checksums with which `dpkg --verify` finds changed files. Configuration is meant to change.
fn sums(release: &Release, tree: &Path) -> Result<String, String> {
    let mut files = Vec::new();
    walk(&tree.join("usr"), &mut files);
    let names = files.iter().filter_map(|file| file.strip_prefix(tree).ok());
    output(release.command("md5sum").current_dir(tree).args(names))
}

fn size(tree: &Path) -> u64 {
    let mut files = Vec::new();
    walk(tree, &mut files);
    files.iter().flat_map(fs::metadata).map(|file| file.len().div_ceil(1024)).sum()
}

/// The files below a directory, in order.
fn walk(directory: &Path, files: &mut Vec<PathBuf>) {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    paths.sort();
    for path in paths {
        if path.is_dir() { walk(&path, files) } else { files.push(path) }
    }
}
