//! Rebuilds the earnings database when a node that used to run in the sandbox starts without it (docs/protocol/keeper.md).
//!
//! The sandboxed process that wrote the file may have been compromised. SQLite is a large parser written in C, and would now run in the
//! same process as the key shares. So the node never opens the old file. A sandboxed child process prints its rows, and the node builds a
//! new database from them.

use std::io::{self, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use earnings::FileError;
use store::names;

use crate::Config;
use crate::keeper::openness::{UnconfinedReason, has_run_confined};

/// The first command-line argument that makes this program print the rows of an earnings history. The second argument is the history's
/// path.
pub const HISTORY_ROWS: &str = "--history-rows";

/// Returns the path of the earnings database if it must be rebuilt before use, and otherwise `None`. `open` says why the node is running
/// without its sandbox, and is `None` if it is sandboxed.
///
/// A rebuild is needed if the node has run sandboxed before, but now runs without the sandbox, for example for a key ceremony. A
/// compromised earlier run could have crafted the file to exploit SQLite, which would now have access to the key shares.
///
/// The rebuild is skipped if the operator turned the sandbox off. It needs a sandbox itself, which that system may not support.
pub(crate) fn untrusted_history(config: &Config, open: Option<&UnconfinedReason>) -> Option<PathBuf> {
    let is_untrusted =
        open.is_some_and(|open| *open != UnconfinedReason::Setting) && has_run_confined(&config.data);
    let path = config.data.path(names::EARNINGS);
    if is_untrusted && path.exists() { Some(path) } else { None }
}

/// Rebuilds the earnings database at the path `untrusted`, and returns once it is safe to open. Returns immediately for `None`. Never
/// returns if the rebuild fails.
///
/// A compromised sandboxed node could have crafted the file to exploit SQLite. So a node that now runs without the sandbox, with access to
/// the key shares, must not open it. Instead, a sandboxed child process prints the rows, and this process builds a new database from them.
pub(crate) async fn until_trusted(untrusted: Option<PathBuf>) {
    let Some(path) = untrusted else { return };
    let rebuilt = tokio::task::spawn_blocking(move || rebuild(&path)).await;
    if let Err(error) = rebuilt.unwrap_or_else(|error| Err(io::Error::from(error).into())) {
        tracing::warn!(
            topic = "tracker", %error,
            "Cannot read the earnings history safely, so earnings tracking is paused until the node is sandboxed again (duties are not affected)"
        );
        std::future::pending().await
    }
}

fn rebuild(path: &Path) -> Result<(), FileError> {
    let mut command = Command::new("/proc/self/exe");
    command.arg(HISTORY_ROWS).arg(path).env_clear();
    let mut reader = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
    let rows = reader.stdout.take().ok_or(FileError::Damaged)?;
    let end_reader = || {
        reader.kill()?;
        reader.wait().map(drop)
    };
    earnings::import_rows(path, BufReader::new(rows), end_reader)
}

/// Sandboxes this process, then exports the rows of the earnings database at `path` to standard output. A compromised earlier run of the
/// node could have crafted that file. So the node rebuilds the database from this output, and SQLite never parses the file in the process
/// that holds the key shares.
///
/// # Errors
/// The process cannot be sandboxed, or the database cannot be read.
pub fn write_history_rows(path: &Path) -> Result<(), FileError> {
    if let Some(why) = sandbox::blocker()? {
        return Err(io::Error::other(why).into());
    }
    // SQLite writes to the file when it undoes an interrupted change.
    let files = earnings::files(path);
    sandbox::confine_if_supported(|path| {
        if files.iter().any(|file| file == path) { Some(sandbox::Right::Write) } else { None }
    })?;
    earnings::export_rows(path, io::BufWriter::new(io::stdout().lock()))
}
