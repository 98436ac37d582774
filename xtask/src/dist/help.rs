//! The manual pages and the completions of shells, which the program itself writes.

use std::fs;
use std::path::Path;

use super::{Release, output, program};
use crate::crash_sweep::cargo;

/// Each shell, and where it looks for completions below `share`.
const SHELLS: [(&str, &str); 3] = [
    ("bash", "bash-completion/completions/phalanx"),
    ("zsh", "zsh/vendor-completions/_phalanx"),
    ("fish", "fish/vendor_completions.d/phalanx.fish"),
];

/// The files with their places below `share`.
pub(super) fn collect(release: &Release, packed: &Path) -> Result<Vec<(String, Vec<u8>)>, String> {
    // A program for another machine does not run here.
    let is_native = release.target == program::host()?;
    let phalanx = || match is_native {
        true => release.command(&Path::new(".").join(packed).to_string_lossy()),
        false => cargo(&release.root, ["run", "--locked", "--package", "phalanx", "--bin", "phalanx", "--"]),
    };
    let mut files = Vec::new();
    for (shell, place) in SHELLS {
        files.push((place.to_owned(), output(phalanx().args(["completions", shell]))?.into_bytes()));
    }
    let pages = release.directory.join("man1");
    let failed = |error| format!("{}: {error}", pages.display());
    output(phalanx().arg("manual").arg(&pages))?;
    for entry in fs::read_dir(&pages).map_err(failed)? {
        let page = entry.map_err(failed)?.path();
        files.push((format!("man/man1/{}", crate::name(&page)), fs::read(&page).map_err(failed)?));
    }
    fs::remove_dir_all(&pages).map_err(failed)?;
    Ok(files)
}
