//! The version and the commit of this program: `phalanx version`, `--version`, and the first line of a log.

use std::io::{self, Write};
use std::process::ExitCode;

pub(crate) const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Seven characters, or `unknown`. The build script finds it.
pub(crate) const COMMIT: &str = env!("BUILT_FROM_COMMIT");

/// Standard output has the version alone, because programs read all of it, its second word or its last.
pub(crate) fn run() -> anyhow::Result<ExitCode> {
    if crate::terminal::say_if_read(&format!("phalanx {VERSION}"))? {
        writeln!(io::stderr(), "commit {COMMIT}").ok();
    }
    Ok(ExitCode::SUCCESS)
}

pub(super) fn log() {
    tracing::info!(topic = "app", version = VERSION, commit = COMMIT, "Starting Phalanx");
}
