//! `phalanx completions` and `phalanx manual`, which generate the shell completions and man pages that ship in the packages.

use std::path::Path;
use std::process::ExitCode;

use anyhow::Context;

use crate::arguments::help;
use crate::terminal;

pub(crate) fn completions(shell: clap_complete::Shell) -> anyhow::Result<ExitCode> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut help::command(false), "phalanx", &mut script);
    terminal::say(String::from_utf8_lossy(&script).trim_end())?;
    Ok(ExitCode::SUCCESS)
}

/// Writes `phalanx.1`, and a page for each command.
pub(crate) fn write(directory: &Path) -> anyhow::Result<ExitCode> {
    std::fs::create_dir_all(directory)
        .and_then(|()| clap_mangen::generate_to(help::command(false), directory))
        .with_context(|| format!("cannot write the man pages to {}", directory.display()))?;
    Ok(ExitCode::SUCCESS)
}
