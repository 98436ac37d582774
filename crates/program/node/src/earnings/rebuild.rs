//! Rebuilds the earnings database when a node that used to run in the sandbox starts unsandboxed (docs/protocol/keeper.md).
//!
//! The sandboxed process that wrote the file may have been compromised, and could have crafted the file to exploit SQLite. Without the
//! sandbox, SQLite runs in the same process as the key shares. So the node never opens the old file. A sandboxed child process prints the
//! file's rows, and the node builds a new database from them.

use std::io::{self, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use earnings::FileError;
use store::names;

use crate::Config;
use crate::keeper::openness::{UnconfinedReason, has_run_confined};

/// An internal command-line flag that makes this program print the rows of an earnings database: `phalanx --history-rows <path>`. The flag
/// must be the first argument.
///
/// The node runs this command as a sandboxed child process, to read a database file that it does not trust.
pub const HISTORY_ROWS: &str = "--history-rows";

/// Returns the path of the earnings database if the database must be rebuilt before use. `open` is the reason why this run is not
/// sandboxed, or `None` if it is sandboxed.
///
/// A node that normally runs in the sandbox sometimes starts unsandboxed, for example for a key ceremony. SQLite then runs in the same
/// process as the key shares. A compromised earlier run could have crafted the file to exploit SQLite, so the file must be rebuilt.
///
/// The exception is `--confine=false`. Rebuilding needs a sandboxed child process, and a machine with that setting may not support the
/// sandbox.
pub(crate) fn untrusted_history(config: &Config, open: Option<&UnconfinedReason>) -> Option<PathBuf> {
    let is_untrusted =
        open.is_some_and(|open| *open != UnconfinedReason::Setting) && has_run_confined(&config.data);
    let path = config.data.path(names::EARNINGS);
    if is_untrusted && path.exists() { Some(path) } else { None }
}

/// Rebuilds the earnings database at the path `untrusted`, and resolves once the database is safe to open. Resolves immediately for `None`.
/// If the rebuild fails, logs a warning and stays pending forever.
///
/// An earlier, sandboxed run of the node may have been compromised, and could have crafted the file to exploit SQLite. This run is not
/// sandboxed and has access to the key shares, so it must not open the file. Instead, a sandboxed child process exports the rows, and this
/// process builds a new database from them.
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

/// Sandboxes the calling process, then prints the rows of the earnings database at `path` to standard output.
///
/// This runs in a child process that the node starts. A compromised earlier run of the node could have crafted the file to exploit SQLite.
/// So the node, which holds the key shares, does not parse the file itself. It builds a new database from the child's output.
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
