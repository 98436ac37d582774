//! Reads signing histories and checks them with the operator.

use std::io::IsTerminal;
use std::path::PathBuf;

use anyhow::{Context, anyhow, bail};
use cluster::GroupKey;
use remedy::Explanation;
use serde::Deserialize;
use slashing::{Conflict, Interchange};
use store::formats::Format;
use store::ledger_setup;

use crate::terminal;

/// Reads all named files as one history.
pub(super) fn read(named: &[PathBuf]) -> anyhow::Result<Interchange> {
    let parse = |json: &[u8]| {
        Interchange::parse(json).map_err(|error| match error {
            slashing::Error::Malformed(why) => why,
            other => other.to_string(),
        })
    };
    let mut histories = Vec::new();
    for path in files(named) {
        let read = Format::HISTORY.read(&ledger_setup::history_bytes(&path)?, parse);
        histories
            .extend(read.map_err(|why| anyhow!("signing history {} is not valid: {why}", path.display()))?);
    }
    Interchange::join(histories).with_context(|| format!("cannot merge {}", names(named)))
}

/// A sentence for each key that a validator client could not delete, if a file is its answer to that request. Call it after [`read`],
/// which limits the size of the files.
pub(super) fn failed_deletions(named: &[PathBuf]) -> Vec<String> {
    #[derive(Deserialize)]
    struct Answer {
        data: Vec<Deletion>,
    }
    #[derive(Deserialize)]
    struct Deletion {
        status: String,
        message: Option<String>,
    }
    let mut failures = Vec::new();
    for path in files(named).iter().filter(|path| path.is_file()) {
        let bytes = std::fs::read(path).unwrap_or_default();
        let answers = Format::HISTORY.documents(&bytes).into_iter().flatten();
        let deletions = answers
            .flat_map(|json| serde_json::from_str::<Answer>(&json))
            .flat_map(|answer| answer.data.into_iter().zip(1..));
        for (Deletion { status, message }, number) in
            deletions.filter(|(one, _)| ["error", "not_found"].contains(&one.status.to_lowercase().as_str()))
        {
            if !status.eq_ignore_ascii_case("error") {
                let path = path.display();
                terminal::warn([format!(
                    "{path} says that the validator client never had key {number} of the request. Stop the one that has it"
                )]);
                continue;
            }
            let why: String = message.unwrap_or_default().chars().take(200).collect();
            failures.push(format!(
                "{} says that the validator client could not delete key {number} of the request ({why:?}), so it may still sign with it",
                path.display()
            ));
        }
    }
    failures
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
    eprintln!("{silent}\n{why}");
    if std::io::stdin().is_terminal() {
        return terminal::confirm(
            "Is it certain that none of them has ever signed anything?",
            "never signed",
        );
    }
    bail!(
        Explanation::new("the history lacks these validators")
            .help(
                "Export it again, and name the files of all clients that have had their keys, comma \
                 separated"
            )
            .help("Only if they have never signed anything, add --others-never-signed")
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
