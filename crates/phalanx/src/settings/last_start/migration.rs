//! Migrates saved flags from release 0.7.0, so that an upgrade does not change the node's settings. That release stored the flags of
//! `phalanx up` in `last-start.toml` and reused them at later starts. This module moves them into the config file, `phalanx.toml`.
//!
//! The config file is written first, and `last-start.toml` is updated afterwards, so a crash in between loses nothing. A flag that cannot
//! be moved stays in effect, and the next start tries again.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::ensure;
use store::names;

use super::record::{LastStart, Legacy};
use crate::settings::beacon_nodes::{ENDPOINTS, FALLBACKS, HEADERS, SPARES};
use crate::settings::file;
use crate::settings::value::{is, is_path, switch};
use crate::settings::{Origin, Setting, Settings};

const HEAD: &str =
    "# Flags that Phalanx 0.7.0 kept from earlier starts. Delete a line to turn its setting off.";

const SIGNERS: &str = "web3signer-url";
const SIGNER_FILES: &[&str] = &["web3signer-ca-file", "web3signer-cert-file", "web3signer-key-file"];

/// The flags for the validator API's three TLS files and its listen address.
///
/// The upgrade from Phalanx 0.7.0 moves remembered flags into `phalanx.toml`, but drops a flag whose file no longer exists. If a TLS file
/// is missing, the upgrade drops this whole group. Keeping only the address could expose the API to other machines without TLS.
const VALIDATOR_API: &[&str] =
    &["vc-tls-cert-file", "vc-tls-key-file", "vc-tls-client-ca-file", "validator-api-address"];

pub(super) const MACHINE: &[&str] = &[
    "p2p-external-ip",
    "p2p-external-hostname",
    "p2p-tcp-address",
    "p2p-udp-address",
    "monitoring-address",
    "validator-api-address",
];

/// The flags that are valid only for one particular list of beacon nodes, such as the count of beacon nodes that must agree.
///
/// Release 0.7.0 saved flags for reuse at the next start. Saved values of these flags are dropped if the list of beacon nodes has changed.
pub(super) const COUNTS: &[&str] = &["beacon-node-quorum", "beacon-node-clients"];

/// Dependencies between the command-line flags that Phalanx 0.7.0 saved for later starts, as `(settings, dependents)` pairs. If any of the
/// `settings` changes, the saved values of the `dependents` stop applying. This keeps credentials, such as beacon node headers, from being
/// sent to a different server.
pub(super) const DEPENDENTS: [(&[&str], &[&str]); 4] = [
    (&[ENDPOINTS, FALLBACKS, SPARES], &[HEADERS]),
    (&[ENDPOINTS, FALLBACKS, SPARES], COUNTS),
    (&[HEADERS], &[FALLBACKS, SPARES]),
    (&[SIGNERS], SIGNER_FILES),
];

impl Settings {
    /// Returns the names of the flags that Phalanx 0.7.0 remembered, and that should still apply to this start. That release saved the
    /// flags of `phalanx up` for later starts, and `last` is the saved record.
    ///
    /// The result leaves out flags that are already set in another way, such as by being passed again. It also leaves out those that 0.7.0
    /// would have forgotten, such as the headers for a beacon node that has been replaced.
    pub(super) fn flags_kept_by_0_7(&self, last: &LastStart, directory: &Path) -> BTreeSet<String> {
        let mut kept = last.values.clone();
        kept.retain(|name, _| last.legacy.flags.contains(name) && !self.is_settled(name));
        kept.retain(|name, _| !self.deferred.iter().any(|line| line.setting.name == *name));

        let mut dropped = vec!["private-key-file"];
        if last.legacy.is_restored {
            dropped.extend(MACHINE);
        }
        for (settings, dependents) in DEPENDENTS {
            if settings.iter().any(|name| self.has_changed(name, last)) {
                dropped.extend(dependents);
            }
        }
        dropped.extend(self.contradicted_flags());

        for (name, value) in &kept {
            let is_unwanted = match name.as_str() {
                "confine" | "doppelganger-epochs" => self.turns_protection_off(name, value),
                // This is the default of `up`.
                "validator-keys-dir" => directory.join(value) == directory.join(names::KEYSTORES),
                _ => false,
            };
            if is_unwanted {
                dropped.push(name);
            } else if self.is_missing_file(name, &directory.join(value)) {
                dropped.push(name);
                let groups = [SIGNER_FILES, VALIDATOR_API].into_iter();
                dropped.extend(groups.filter(|group| group.contains(&name.as_str())).flatten());
            }
        }
        kept.keys().filter(|name| !dropped.contains(&name.as_str())).cloned().collect()
    }

    /// Returns the names of the settings that the command line contradicts, whether or not those settings are set:
    ///
    /// - `no-validator-api`, if `--validator-api-address` is passed;
    /// - `require-confinement` (require the sandbox), if `--confine=false` is passed.
    ///
    /// Callers use the list to drop flags that Phalanx 0.7.0 remembered from an earlier start.
    pub(super) fn contradicted_flags(&self) -> Vec<&'static str> {
        let typed = |name| self.get(name).filter(|setting| setting.origin == Origin::Flag);
        let mut contradicted = Vec::new();
        if typed("validator-api-address").is_some() {
            contradicted.push("no-validator-api");
        }
        if typed("confine").is_some_and(|setting| switch(&setting.value) == Some(false)) {
            contradicted.push("require-confinement");
        }
        contradicted
    }

    fn has_changed(&self, name: &str, last: &LastStart) -> bool {
        let previous = last.values.get(name).or(last.legacy.own_file.get(name));
        self.is_settled(name) && previous.map_or("", String::as_str) != self.joined(name)
    }

    fn is_missing_file(&self, name: &str, path: &Path) -> bool {
        match name {
            // The node must never carry on with another slashing DB or other fee recipients.
            "slashing-ledger-file" | "overrides-file" => false,
            "log-output-path" => !path.with_file_name("").is_dir(),
            _ => self.flag(name).is_some_and(is::<PathBuf>) && !path.exists(),
        }
    }

    /// Returns a note that lists the flags which Phalanx 0.7.0 saved from earlier starts, and which have not been moved into `phalanx.toml`
    /// yet. These flags are in effect although they appear neither on the command line nor in a config file. `None` if there are none.
    pub(in crate::settings) fn unmigrated_note(&self, directory: &Path) -> Option<String> {
        if self.unmigrated.is_empty() {
            return None;
        }
        Some(format!(
            "Flags kept by 0.7.0 are still in effect: {}. To drop one, delete its line in {}",
            super::flag_list(&self.unmigrated),
            directory.join(names::LAST_START).display()
        ))
    }

    /// Notes in `start`, the new content of `last-start.toml`, which flags from Phalanx 0.7.0 still have to be moved into `phalanx.toml`. A
    /// flag that is no longer in use is left out.
    ///
    /// Release 0.7.0 remembered flags in `last-start.toml`. As long as `phalanx up` is run without a beacon node, it reuses that file, so
    /// the move can wait. Once the operator names a beacon node, the file's settings are dropped. The note tells `up` which flags to move
    /// at that point, so that they are not lost.
    pub(super) fn postpone_migration(&self, start: &mut LastStart) {
        let Legacy { flags, own_file, .. } = &self.last_start.legacy;
        let is_reused = |name: &&String| {
            self.get(name).is_some_and(|setting| matches!(setting.origin, Origin::LastStart(_)))
                && *name != ENDPOINTS
                && !super::CARRIED_OVER.contains(&name.as_str())
        };

        let flags: BTreeSet<String> = flags.iter().filter(is_reused).cloned().collect();
        if start.is_by_up && !flags.is_empty() {
            start.legacy = Legacy { flags, own_file: own_file.clone(), is_restored: false };
        }
    }

    /// Moves the flags that release 0.7.0 saved between starts into the node's `phalanx.toml`, and removes them from `start`, the new
    /// content of `last-start.toml`.
    ///
    /// A flag cannot be moved if `phalanx.toml` has conflicting settings or cannot be updated. It then stays in `start`, marked so that the
    /// next start tries again.
    pub(super) fn migrate(&self, start: &mut LastStart, directory: &Path) {
        let mut flags = start.values.clone();
        flags.retain(|name, _| self.unmigrated.contains(name));
        if flags.is_empty() {
            return;
        }

        let path = directory.join(names::CONFIGURATION);
        let (moved, reason) = match self.append(&path, &flags) {
            Ok(moved) => (moved, "it has conflicting settings".to_owned()),
            Err(error) => (BTreeSet::new(), crate::errors::in_full(&error)),
        };
        if !moved.is_empty() {
            tracing::warn!(
                topic = "cmd",
                "Moved flags kept by 0.7.0 into {}: {}. To drop one, delete its line there",
                path.display(),
                super::flag_list(&moved)
            );
        }

        // A copy in the last start would bring back a line that the operator deletes.
        start.values.retain(|name, _| !moved.contains(name));
        start.from_flags.retain(|name| !moved.contains(name));

        let left: BTreeSet<String> = flags.into_keys().filter(|name| !moved.contains(name)).collect();
        if left.is_empty() {
            return;
        }
        tracing::warn!(
            topic = "cmd",
            "Cannot move flags kept by 0.7.0 into {} ({reason}). They stay in effect: {}. Add each to your command line or \
             configuration file, or delete its line in {}",
            path.display(),
            super::flag_list(&left),
            directory.join(names::LAST_START).display()
        );
        let compared = [FALLBACKS, SPARES, HEADERS, SIGNERS].into_iter();
        let unsaved = compared.filter(|name| self.get(name).is_some() && !start.values.contains_key(*name));
        let own_file = unsaved.map(|name| (name.to_owned(), self.joined(name))).collect();
        start.legacy = Legacy { flags: left, own_file, is_restored: false };
    }

    /// Appends the flags to the config file, skipping any that would have no effect there, and returns the names of those appended.
    /// Existing lines are never changed.
    fn append(&self, path: &Path, flags: &BTreeMap<String, String>) -> anyhow::Result<BTreeSet<String>> {
        let mut text = read_for_update(path)?;
        let present = file::parse_toml(path, &text, &mut Vec::new())?;
        let has_key = |name: &str| {
            present.iter().any(|(key, _)| self.flag(key).and_then(clap::Arg::get_long) == Some(name))
        };

        let mut lines = flags.clone();
        lines.retain(|name, _| !has_key(name));
        let all = present.iter().cloned().chain(lines.clone());
        let all: Vec<_> =
            all.map(|(key, value)| Setting::new(&key, value, Origin::NodeFile(path.into()))).collect();
        lines.retain(|name, _| !self.is_for_other_beacon_nodes(name, &all));
        let moved: BTreeSet<String> = lines.keys().cloned().collect();
        if moved.is_empty() {
            return Ok(moved);
        }

        // Headers contain API keys. With their beacon nodes next to them, they go to no others, even after an edit or a downgrade.
        let is_from_fleet = self.get(ENDPOINTS).is_some_and(|setting| setting.origin.node_file().is_some());
        if moved.contains(HEADERS) && !has_key(ENDPOINTS) && !is_from_fleet {
            lines.insert(ENDPOINTS.to_owned(), self.joined(ENDPOINTS));
        }

        if !text.is_empty() {
            text.push_str(if text.ends_with('\n') { "\n" } else { "\n\n" });
        }
        text.push_str(&format!("{HEAD}\n"));
        // In the file of --config-file, relative paths start in the working directory.
        let is_named = self.path("config-file").is_some_and(|named| file::is_same(&named, path));
        for (name, mut value) in lines {
            if is_named && self.flag(&name).is_some_and(is_path) {
                value = std::path::absolute(path.with_file_name("").join(value))?.display().to_string();
            }
            text.push_str(&self.migrated_line(&name, &value));
        }
        write_private(path, &text)?;
        Ok(moved)
    }
}

/// Reads the node's `phalanx.toml` before rewriting it. Returns an empty string if it does not exist, and fails if it is read-only or not a
/// regular file.
pub(super) fn read_for_update(path: &Path) -> anyhow::Result<String> {
    let Ok(metadata) = path.symlink_metadata() else { return Ok(String::new()) };

    // Other nodes may share a link's target. And a rename would replace a file that the operator has write-protected.
    ensure!(metadata.is_file(), "it is not a regular file");
    let is_writable = fs::OpenOptions::new().write(true).open(path).is_ok();
    ensure!(is_writable && !metadata.permissions().readonly(), "it is read-only");
    file::read(path)
}

pub(super) fn write_private(path: &Path, text: &str) -> anyhow::Result<()> {
    ensure!(text.len() as u64 <= file::MAX_BYTES, "it would be too large");

    // Values may be secrets, and a file that is a mount point keeps its mode when it is overwritten.
    if path.exists() {
        fs::set_permissions(path, fs::Permissions::from_mode(0o600))?;
    }
    store::directory::replace_file(path, text.as_bytes(), 0o600)?;
    store::directory::give_to_owner_of_parent(path);
    Ok(())
}
