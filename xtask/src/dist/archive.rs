//! The archive: the program with the files that come with it, for any Linux.

use std::path::{Path, PathBuf};

use super::{Release, output, remake, write};

const FILES: [(&str, &str); 6] = [
    ("LICENSE-APACHE", "LICENSE-APACHE"),
    ("LICENSE-MIT", "LICENSE-MIT"),
    ("alerts.yml", "packaging/monitoring/alerts.yml"),
    ("dashboard.json", "packaging/monitoring/dashboard.json"),
    ("phalanx.service", "packaging/debian/phalanx.service"),
    ("phalanx.toml", "packaging/debian/phalanx.toml"),
];

/// Packs `phalanx-VERSION-linux-ARCHITECTURE.tar.gz`.
pub(super) fn pack(
    release: &Release,
    program: &Path,
    licences: &[u8],
    help: &[(String, Vec<u8>)],
) -> Result<PathBuf, String> {
    let name = format!("phalanx-{}-linux-{}", release.version, release.architecture);
    let tree = release.directory.join(&name);
    remake(&tree)?;
    let content = std::fs::read(program).map_err(|error| format!("{}: {error}", program.display()))?;
    write(&tree.join("phalanx"), &content, 0o755)?;
    write(&tree.join("third-party-licences.txt"), licences, 0o644)?;
    help.iter().try_for_each(|(path, content)| write(&tree.join("share").join(path), content, 0o644))?;
    for (to, from) in FILES {
        release.place(from, &tree.join(to), 0o644)?;
    }
    let archive = release.directory.join(format!("{name}.tar.gz"));
    let mut tar = release.command("tar");
    tar.args(["--create", "--sort=name", "--owner=root:0", "--group=root:0", "--format=gnu"]);
    tar.arg(format!("--mtime=@{}", release.time)).args(["--use-compress-program", "gzip -n9"]);
    output(tar.arg("--file").arg(&archive).arg("--directory").arg(&release.directory).arg(&name))?;
    std::fs::remove_dir_all(&tree).map_err(|error| format!("{}: {error}", tree.display()))?;
    Ok(archive)
}
