//! 0.7.0 kept the flags of `phalanx up` in `last-start.toml`, and applied them to every later start. They move into `phalanx.toml`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::start::{DEPENDENTS, ENDPOINTS, MACHINE, SIGNER_FILES, Start};
use crate::last_start::{LastStart, line, list_line};
use crate::names;

/// The key of `last-start.toml` that lists the flags which could not be moved yet.
const UNMIGRATED: &str = "unmigrated-flags";

const BY_UP: &str = "# Started by `phalanx up`.";
const FROM_FLAGS: &str = "# From flags:";
const OWN_FILE: &str = "# In phalanx.toml: ";
const RESTORED: &str = "# Restored from a backup.";

/// If one of the TLS files is missing, the address alone would expose the API without TLS.
const VALIDATOR_API: &[&str] =
    &["vc-tls-cert-file", "vc-tls-key-file", "vc-tls-client-ca-file", "validator-api-address"];

/// The flags in `last-start.toml` that have yet to be moved.
#[derive(Clone, Default)]
pub(crate) struct KeptFlags {
    pub(super) names: BTreeSet<String>,
    /// The servers that `phalanx.toml` named at the last start. They show whether kept credentials would now go to another server.
    pub(super) own_file: BTreeMap<String, String>,
}

impl KeptFlags {
    pub(crate) fn to_toml(&self) -> String {
        if self.names.is_empty() {
            return String::new();
        }
        let notes = self.own_file.iter().map(|(name, value)| format!("{OWN_FILE}{}", line(name, value)));
        notes.chain([list_line(UNMIGRATED, &self.names)]).collect()
    }

    pub(crate) fn contains(&self, name: &str) -> bool {
        self.names.contains(name)
    }

    pub(super) fn forget_addresses(&mut self) {
        self.names.retain(|name| !MACHINE.contains(&name.as_str()));
    }
}

/// Adds what releases up to 0.7.0 recorded in the comments of `text`. Those releases wrote no `started-by`.
pub(crate) fn complete_last_start(start: &mut LastStart, text: &str, has_started_by: bool) {
    let has_line = |wanted: &str| text.lines().any(|line| line == wanted);
    let unmigrated = start.values.remove(UNMIGRATED).unwrap_or_default();

    if has_started_by {
        start.kept.names = unmigrated.split_terminator(',').map(str::to_owned).collect();
    } else if let Some(list) = text.lines().find_map(|line| line.strip_prefix(FROM_FLAGS)) {
        start.from_flags = list.split_whitespace().map(str::to_owned).collect();
        start.kept.names = start.from_flags.clone();
    } else {
        // 0.6.0 kept no flags and did not list them. Anything that is neither a default nor from a file may have been one.
        let given = start.values.iter().filter(|(name, value)| !is_default(name, value));
        start.from_flags = &given.map(|(name, _)| name.clone()).collect::<BTreeSet<_>>() - &start.from_files;
    }
    start.is_by_up |= !has_started_by && has_line(BY_UP);

    if has_line(RESTORED) {
        start.kept.forget_addresses();
    }
    for note in text.lines().filter_map(|line| line.strip_prefix(OWN_FILE)) {
        start.kept.own_file.extend(toml::from_str::<BTreeMap<String, String>>(note).unwrap_or_default());
    }
}

fn is_default(name: &str, value: &str) -> bool {
    match name {
        "private-key-file" => value == format!("./{}", names::PRIVATE_KEY),
        "p2p-tcp-address" => value == "0.0.0.0:3610",
        _ => name == "validator-keys-dir",
    }
}

/// Returns the kept flags that 0.7.0 would have applied to this start. The alert flags are left out, because `up` still reuses them.
pub(super) fn in_effect(last: &LastStart, directory: &Path, start: &Start) -> BTreeSet<String> {
    let mut kept = last.values.clone();
    kept.retain(|name, _| last.kept.names.contains(name) && !start.values.contains_key(name));

    let mut dropped = vec![ENDPOINTS, "private-key-file", "notify", "heartbeat"];
    dropped.extend(start.contradicted());
    for (servers, dependents) in DEPENDENTS {
        let has_changed = servers.iter().any(|name| {
            let previous = last.values.get(*name).or(last.kept.own_file.get(*name));
            start.values.get(*name).is_some_and(|now| now != previous.map_or("", String::as_str))
        });
        if has_changed {
            dropped.extend(dependents);
        }
    }

    for (name, value) in &kept {
        let path = directory.join(value);
        if name == "validator-keys-dir" && path == directory.join(names::KEYSTORES) {
            dropped.push(name);
        } else if is_missing_file(name, &path) {
            dropped.push(name);
            let groups = [SIGNER_FILES, VALIDATOR_API].into_iter();
            dropped.extend(groups.filter(|group| group.contains(&name.as_str())).flatten());
        }
    }
    kept.keys().filter(|name| !dropped.contains(&name.as_str())).cloned().collect()
}

pub(super) fn is_path(name: &str) -> bool {
    ["-file", "-dir", "-path"].iter().any(|end| name.ends_with(end))
}

fn is_missing_file(name: &str, path: &Path) -> bool {
    match name {
        // The node must never carry on with another ledger or other fee recipients.
        "slashing-ledger-file" | "overrides-file" => false,
        "log-output-path" => !path.with_file_name("").is_dir(),
        _ => is_path(name) && !path.exists(),
    }
}
