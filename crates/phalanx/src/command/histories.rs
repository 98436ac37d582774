//! Reads signing histories and checks them with the operator.

use std::io::IsTerminal;
use std::path::PathBuf;

use anyhow::{Context, bail};
use cluster::GroupKey;
use slashing::{Conflict, Interchange};
use store::ledger_setup;

use crate::terminal;

/// Reads all named files as one history.
pub(super) fn read(named: &[PathBuf]) -> anyhow::Result<Interchange> {
    let histories = files(named).into_iter().map(|path| ledger_setup::read_history(&path));
    let histories = histories.collect::<Result<Vec<_>, _>>()?;
    Interchange::join(histories).with_context(|| format!("cannot merge {}", names(named)))
}

/// Splits names at commas, unless a file has the whole name.
fn files(named: &[PathBuf]) -> Vec<PathBuf> {
    let split = |name: &PathBuf| match name.to_str().filter(|text| text.contains(',') && !name.exists()) {
        Some(text) => {
            text.split(',').map(str::trim).filter(|part| !part.is_empty()).map(PathBuf::from).collect()
        }
        None => vec![name.clone()],
    };
    named.iter().flat_map(split).collect()
}

/// The files as a list for messages.
pub(super) fn names(named: &[PathBuf]) -> String {
    files(named).iter().map(|path| path.display().to_string()).collect::<Vec<_>>().join(", ")
}

/// Warns of signatures that contradict each other.
pub(super) fn warn_of(conflicts: &[Conflict]) {
    for conflict in conflicts {
        eprintln!("warning: {}: {}. Conflicting signatures may exist already", conflict.key, conflict.why);
    }
}

/// Asks the operator to confirm that validators without a signature in the history have never signed.
pub(super) fn confirm_never_signed(keys: &[GroupKey], is_confirmed: bool) -> anyhow::Result<()> {
    if keys.is_empty() {
        return Ok(());
    }
    let silent = format!("the signing history has no signature of these validators:\n{}", list(keys));
    if is_confirmed {
        eprintln!("{silent}\nThey count as validators that have never signed anything.");
        return Ok(());
    }
    let why = "Some clients export empty lists for validators that have signed, and validators were slashed because of \
         that.";
    if std::io::stdin().is_terminal() {
        eprintln!("{silent}\n{why}");
        return terminal::confirm(
            "Is it certain that none of them has ever signed anything?",
            "never signed",
        );
    }
    bail!(
        "{silent}\n{why} Export the history again, and name the files of all clients that have had these keys, comma \
         separated. Only if they have never signed anything, add --others-never-signed"
    )
}

pub(super) fn list(keys: &[GroupKey]) -> String {
    keys.iter().map(|key| format!("  {key}")).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comma_separates_files_unless_it_is_in_a_name() {
        let place = std::env::temp_dir().join(format!("phalanx,{}", std::process::id()));
        std::fs::write(&place, "").expect("a file");
        assert_eq!(
            files(&["a, b".into(), "c".into(), place.clone()]),
            ["a".into(), "b".into(), "c".into(), place.clone()]
        );
        std::fs::remove_file(place).expect("it was there");
    }
}
