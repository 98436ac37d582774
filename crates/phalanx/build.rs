//! Embeds the git commit in the program. This script never fails a build.
//!
//! The commit gets no suffix for uncommitted changes. The node sends it to its peers, which accept only seven hex digits.

use std::path::{Path, PathBuf};
use std::process::Command;

/// The environment variable that supplies the commit when there is no repository, as in a source archive or a container.
const VARIABLE: &str = "PHALANX_GIT_COMMIT";

/// The path of the `.git` directory, relative to this package. It is passed to git explicitly. Otherwise, in an unpacked source archive,
/// git would search the parent directories and could find an unrelated repository.
const REPOSITORY: &str = "../../.git";

fn main() {
    let (commit, watched) = commit(std::env::var(VARIABLE).ok(), Path::new("."));
    // Cargo also gives this variable to the programs that it runs, so it must not look like a setting.
    println!("cargo::rustc-env=BUILT_FROM_COMMIT={commit}");
    println!("cargo::rerun-if-env-changed={VARIABLE}");
    for path in watched {
        println!("cargo::rerun-if-changed={}", path.display());
    }
}

/// Returns the first seven characters of the hash of the commit being built, or `unknown`. The hash is `named` if that is given and not
/// blank, and otherwise git's `HEAD`. Also returns the git files that Cargo must watch to notice a new commit, relative to `package`.
pub(crate) fn commit(named: Option<String>, package: &Path) -> (String, Vec<PathBuf>) {
    let (commit, watched) = match named.filter(|named| !named.trim().is_empty()) {
        Some(named) => (Some(named), Vec::new()),
        None => (git(package, &["rev-parse", "--verify", "HEAD"]), files_of_head(package)),
    };
    // Not git's own abbreviation, whose length depends on the clone and its settings.
    let short = |commit: String| commit.chars().filter(char::is_ascii_graphic).take(7).collect();
    (commit.map_or_else(|| "unknown".to_owned(), short), watched)
}

/// Returns the git files that change with `HEAD`. Missing paths are left out, because they would make cargo rebuild every time.
fn files_of_head(package: &Path) -> Vec<PathBuf> {
    let place = |name: &str| git(package, &["rev-parse", "--git-path", name]).map(PathBuf::from);
    let exists = |path: &Path| package.join(path).exists();
    let branch = git(package, &["symbolic-ref", "--quiet", "HEAD"]).and_then(|name| place(&name));
    // A packed branch has no file until its next commit makes one in this directory.
    let branch = branch.and_then(|file| file.ancestors().find(|path| exists(path)).map(Path::to_owned));
    // A repository of the format `reftable` has its branches in a directory of that name, and a worktree's HEAD in another.
    let common = git(package, &["rev-parse", "--git-common-dir"]).map(|all| Path::new(&all).join("reftable"));
    [place("HEAD"), branch, place("reftable"), common]
        .into_iter()
        .flatten()
        .filter(|path| exists(path))
        .collect()
}

fn git(package: &Path, arguments: &[&str]) -> Option<String> {
    let mut git = Command::new("git");
    let output = git.current_dir(package).args(["--git-dir", REPOSITORY]).args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok().filter(|_| output.status.success())?;
    Some(text.trim_end().to_owned())
}
