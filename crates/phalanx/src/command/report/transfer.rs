//! Carries the earnings history to another operator (`report --export` and `--import`), into a backup, and out of one.

use std::fs;
use std::io;
use std::path::Path;
use std::process::{ExitCode, Stdio};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use cluster::words::count;
use earnings::{EXPORT_BYTES, ImportError, Imported, Reader};
use error_help::Explanation;
use serde::Serialize;
use setup::backup::Backup;
use store::clock::unix_now;
use store::directory;
use tokio::io::AsyncReadExt;

use super::{confine_to, in_words};
use crate::arguments::values::PathToWrite;
use crate::environment::runtime;
use crate::errors::{Help, in_full};
use crate::{json, terminal};

/// The internal first argument that makes this program export the history at the path that follows to standard output.
pub(crate) const EXPORT_TO_PARENT: &str = "--history-export";

/// That child's exit code if it has left out damaged parts.
const PARTIAL: u8 = 3;

/// How long the child may take. A crafted history could keep it busy for ever.
const TIMEOUT: Duration = Duration::from_secs(600);

/// What a backup or a restore has done with the earnings history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(in crate::command) enum Carried {
    Whole,
    /// The history lacks its damaged parts.
    Partial,
    /// The history was unusable.
    Failed,
    /// There was no history.
    None,
}

/// Runs in the child of [`exported_by_child`].
pub(crate) fn export_to_parent(history: &Path) -> ExitCode {
    let export = || {
        confine_to(history)?;
        let exported =
            Reader::open(history, unix_now()).and_then(|reader| reader.export(io::stdout().lock()));
        exported.map_err(|error| in_words(error, history))
    };
    match export() {
        Ok(exported) if exported.damaged_days > 0 || exported.damaged_rows > 0 => ExitCode::from(PARTIAL),
        Ok(_) => ExitCode::SUCCESS,
        Err(error) => {
            eprint!("{}", in_full(&error));
            ExitCode::FAILURE
        }
    }
}

/// Has a confined child export the history, because SQLite must not parse that file in a process with key shares. Warns if the export is
/// partial.
fn exported_by_child(history: &Path) -> anyhow::Result<(Vec<u8>, Carried)> {
    let mut command =
        tokio::process::Command::new(std::env::current_exe().context("cannot find the phalanx executable")?);
    command.arg(EXPORT_TO_PARENT).arg(history).env_clear().kill_on_drop(true);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());

    let run = async {
        let mut child = command.spawn().context("cannot run the phalanx executable")?;
        let (stdout, stderr) =
            child.stdout.take().zip(child.stderr.take()).context("cannot read the export")?;

        let (mut export, mut why) = (Vec::new(), Vec::new());
        stdout.take(EXPORT_BYTES as u64).read_to_end(&mut export).await?;
        ensure!(export.len() < EXPORT_BYTES, "its export is larger than {} MiB", EXPORT_BYTES >> 20);
        stderr.take(1_000).read_to_end(&mut why).await?;

        match child.wait().await?.code() {
            Some(0) => Ok((export, Carried::Whole)),
            Some(code) if code == i32::from(PARTIAL) => Ok((export, Carried::Partial)),
            _ if why.is_empty() => bail!("the export was killed"),
            _ => bail!("{}", String::from_utf8_lossy(&why)),
        }
    };
    let (export, carried) = runtime()?
        .block_on(async { tokio::time::timeout(TIMEOUT, run).await })
        .context("the export took too long")??;

    if carried == Carried::Partial {
        terminal::warning("the earnings history is partly damaged, and only its readable parts were saved");
    }
    Ok((export, carried))
}

pub(super) fn export(history: &Path, file: &PathToWrite) -> anyhow::Result<ExitCode> {
    let file = PathToWrite::new_file(Some(file), "earnings.jsonl.zst", "with --export")?;
    let (export, carried) = exported_by_child(history)?;
    directory::write_file(&file, &export, 0o644)?;

    json::set_result(serde_json::json!({ "file": file.to_string_lossy(), "earnings": carried }));
    terminal::say(&format!(
        "Exported the earnings history to {}. Another operator can fill their gaps from it with `phalanx report --import`.",
        terminal::one_line(&file.display().to_string())
    ))?;
    Ok(ExitCode::SUCCESS)
}

pub(super) fn import(history: &Path, file: &Path) -> anyhow::Result<ExitCode> {
    const WHICH_FILE: &str =
        "Use the file that another operator of this cluster has written with `phalanx report --export`";

    let export = store::cluster_files::read("the export", file, WHICH_FILE, EXPORT_BYTES)?;
    confine_to(history)?;

    let cannot_import = || format!("cannot import {}", file.display());
    let imported = match earnings::import_history(history, &export, unix_now()) {
        Err(ImportError::History(error)) if error.is_damage() => Err(in_words(error, history)),
        Err(error @ ImportError::History(_)) => Err(error).with_context(cannot_import),
        Err(error @ ImportError::Newer) => Err(error).with_context(cannot_import).help("Upgrade Phalanx"),
        imported => imported.with_context(cannot_import).help(WHICH_FILE),
    }?;

    let Imported { imported_days, unchanged_days, invalid_days } = imported;
    if invalid_days > 0 {
        terminal::warning(&format!("skipped {} in the export", count(invalid_days, "invalid day")));
    }
    json::set_result(imported);
    terminal::say(&format!(
        "Imported {}. Kept this node's figures for {}.",
        count(imported_days, "day"),
        count(unchanged_days, "day")
    ))?;
    Ok(ExitCode::SUCCESS)
}

/// Adds the history to a backup. A failure is only a warning, because it must never prevent a backup of the keys.
pub(in crate::command) fn back_up(history: &Path, backup: &mut Backup) -> Carried {
    // A node that was stopped during its first start can leave an empty file.
    if fs::metadata(history)
        .map_or_else(|error| error.kind() == io::ErrorKind::NotFound, |file| file.len() == 0)
    {
        return Carried::None;
    }

    let added = exported_by_child(history).and_then(|(export, carried)| {
        ensure!(backup.add_earnings(export), "the backup would be too large");
        Ok(carried)
    });
    added.unwrap_or_else(|error| {
        terminal::warning(&format!("the backup does not include the earnings history: {}", in_full(&error)));
        Carried::Failed
    })
}

/// Builds the history of a node whose other files are already restored. A failure is only a warning.
pub(in crate::command) fn restore(backup: &Backup, history: &Path) -> Carried {
    let Some(export) = backup.earnings() else { return Carried::None };

    let (carried, why) = match earnings::restore_history(history, export) {
        Ok(Imported { invalid_days: 0, .. }) => return Carried::Whole,
        Ok(imported) => {
            (Carried::Partial, format!("the backup has {}", count(imported.invalid_days, "invalid day")))
        }
        Err(error) => (Carried::Failed, error.to_string()),
    };
    let why = Explanation::new(format!("the earnings history was not fully restored: {why}"))
        .help("Once the node has run, fill the gaps with `phalanx report --import`");
    terminal::warning(&why.to_string());
    carried
}
