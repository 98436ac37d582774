//! Reads and merges slashing protection histories (EIP-3076 interchange files). Also warns about conflicting signatures in them, and asks
//! the operator to confirm that validators without a history have never signed.

use std::io::IsTerminal;
use std::path::PathBuf;

use anyhow::{Context, anyhow, bail};
use cluster::GroupKey;
use error_help::Explanation;
use serde::Deserialize;
use slashing::{Conflict, Interchange};
use store::client_stores::ClientStore;
use store::formats::Format;
use store::ledger_setup;

use crate::terminal;

/// Reads the given files and merges them into one signing history.
pub(super) fn read(named: &[PathBuf]) -> anyhow::Result<Interchange> {
    read_files(named).map_err(|error| {
        let is_unusable = |path: &PathBuf| read_files(std::slice::from_ref(path)).is_err();
        let mut stores =
            named.iter().filter(|path| path.exists()).filter_map(|path| Some((path, ClientStore::at(path)?)));
        let Some((path, store)) = stores.find(|(path, _)| is_unusable(path)) else { return error };

        let ClientStore { client, export, .. } = store;
        Explanation::new(format!(
            "{} holds {client}'s own slashing protection data, not an EIP-3076 file",
            path.display()
        ))
        .help(format!(
            "Stop {client}, and export the data with its usual network and data directory flags: `{export}`"
        ))
        .into()
    })
}

fn read_files(named: &[PathBuf]) -> anyhow::Result<Interchange> {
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

/// Returns a message for each key that a validator client failed to delete, and so may still be signing with.
///
/// An operator can export a signing history by saving the response to the keymanager API's `DELETE /eth/v1/keystores`. That response also
/// has the status of each deletion. This function looks for such responses among the history files in `named`, and skips other files. A key
/// that the client never had only causes a printed warning.
///
/// Call this after [`read`], which limits the size of the files.
pub(super) fn failed_deletions(named: &[PathBuf]) -> Vec<String> {
    #[derive(Deserialize)]
    struct Response {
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
        let responses = Format::HISTORY.documents(&bytes).into_iter().flatten();
        let deletions = responses
            .flat_map(|json| serde_json::from_str::<Response>(&json))
            .flat_map(|response| response.data.into_iter().zip(1..));
        for (Deletion { status, message }, number) in
            deletions.filter(|(one, _)| ["error", "not_found"].contains(&one.status.to_lowercase().as_str()))
        {
            if !status.eq_ignore_ascii_case("error") {
                let path = path.display();
                terminal::warn([format!(
                    "{path} shows that the validator client never had key {number} in the request. Stop the client that does have it"
                )]);
                continue;
            }
            let why: String = message.unwrap_or_default().chars().take(200).collect();
            failures.push(format!(
                "{} shows that the validator client failed to delete key {number} in the request ({why:?}), so it may still be signing \
                 with that key",
                path.display()
            ));
        }
    }
    failures
}

/// Splits path arguments at commas, unless a file exists with the unsplit name.
fn files(named: &[PathBuf]) -> Vec<PathBuf> {
    let split = |name: &PathBuf| match name.to_str().filter(|text| text.contains(',') && !name.exists()) {
        Some(text) => {
            text.split(',').map(str::trim).filter(|part| !part.is_empty()).map(PathBuf::from).collect()
        }
        None => vec![name.clone()],
    };
    named.iter().flat_map(split).collect()
}

pub(super) fn names(named: &[PathBuf]) -> String {
    files(named).iter().map(|path| path.display().to_string()).collect::<Vec<_>>().join(", ")
}

pub(super) fn warn_of(conflicts: &[Conflict]) {
    for conflict in conflicts {
        eprintln!("warning: {}: {}. Conflicting signatures may already exist", conflict.key, conflict.why);
    }
}

/// Prompts the operator to confirm that the validators in `keys`, which have no signatures in the supplied slashing protection history,
/// have never signed. Skips the prompt if `is_confirmed`, which means that the operator passed `--others-never-signed`.
pub(super) fn confirm_never_signed(keys: &[GroupKey], is_confirmed: bool) -> anyhow::Result<()> {
    if keys.is_empty() {
        return Ok(());
    }
    let silent = format!("the signing history contains no signatures for these validators:\n{}", list(keys));
    if is_confirmed {
        eprintln!("{silent}\nThey will be treated as never having signed anything.");
        return Ok(());
    }
    let why =
        "Some clients export empty histories for validators that have signed, and this has caused slashings.";
    eprintln!("{silent}\n{why}");
    if std::io::stdin().is_terminal() {
        return terminal::confirm(
            "Are you certain that none of these validators has ever signed anything?",
            "never signed",
        );
    }
    bail!(
        Explanation::new("these validators are missing from the signing history")
            .help(
                "Export the history again, and pass the files from every client that has had these keys, comma-separated"
            )
            .help("Add --others-never-signed only if they have never signed anything")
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
