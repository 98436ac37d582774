//! The version and the commit of this program: `phalanx version`, `--version`, and the first line of a log.

use std::io::{self, Write};
use std::process::ExitCode;

pub(crate) const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The seven-character Git commit hash, or `unknown`. Set by the build script.
pub(crate) const COMMIT: &str = env!("BUILT_FROM_COMMIT");

/// Prints `phalanx VERSION` to stdout, and the commit to stderr.
///
/// Users' scripts read the version from stdout. Some compare the whole output, and some take its last word. Adding the commit there would
/// break them.
pub(crate) fn run() -> anyhow::Result<ExitCode> {
    if crate::terminal::say_if_read(&format!("phalanx {VERSION}"))? {
        writeln!(io::stderr(), "commit {COMMIT}").ok();
    }
    Ok(ExitCode::SUCCESS)
}

pub(super) fn log() {
    tracing::info!(topic = "app", version = VERSION, commit = COMMIT, "Starting Phalanx");
}
