//! Rebuilds an earnings history that a sandboxed node wrote, so that an unsandboxed node never opens it with SQLite
//! (docs/protocol/keeper.md).
//!
//! SQLite is a large parser written in C, and would run in the same process as the key shares. So a sandboxed instance of this program
//! reads the file, and the node builds a new one from the plain rows.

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

/// Returns the path of the earnings database if it must be rebuilt before use. `open` is the reason why the node runs unsandboxed, if it
/// does.
///
/// A rebuild is needed if the node has run sandboxed before and now runs unsandboxed, for example for a key ceremony. A compromised node
/// could have crafted the file, and SQLite would now parse it in the process that holds the key shares.
///
/// The exception is when the operator has disabled the sandbox. The rebuild itself needs a sandbox, which the system may not support, so
/// the file is then used as it is.
pub(crate) fn untrusted_history(config: &Config, open: Option<&UnconfinedReason>) -> Option<PathBuf> {
    let is_untrusted =
        open.is_some_and(|open| *open != UnconfinedReason::Setting) && has_run_confined(&config.data);
    let path = config.data.path(names::EARNINGS);
    if is_untrusted && path.exists() { Some(path) } else { None }
}

/// Rebuilds the earnings database at `untrusted`, if any, and returns once it is safe to open. Never returns if the rebuild fails.
///
/// The file is untrusted because a sandboxed node wrote it, and that node may have been compromised. A sandboxed process reads its rows,
/// and a new database is built from them.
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

/// Sandboxes this process, then exports the rows of the earnings database at `path` to standard output. The node rebuilds the database from
/// this output, so that SQLite never parses the untrusted file in the process that holds the key shares.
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
