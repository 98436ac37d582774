//! Handles *migrated lines* in `phalanx.toml`. Phalanx 0.7.0 remembered command-line flags between starts, and the upgrade turns each such
//! flag into a line in that file.
//!
//! As in 0.7.0, some of these flags stop applying when a related setting changes, and the next start comments them out. For example,
//! `beacon-node-headers` stops applying when the beacon nodes change.
//!
//! If the operator edits a migrated line, it becomes an ordinary setting and is never commented out. An edited `beacon-node-headers` is
//! still sent only to the original beacon nodes, because it may contain API keys.
//!
//! Each migrated line ends in a comment with checksums of its value and of the related settings, which reveal such edits and changes. No
//! other state is needed, so this works after a crash, after a downgrade, and in a read-only file.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use clap::Arg;
use store::names;

use super::migration::{COUNTS, DEPENDENTS, MACHINE, read_for_update, write_private};
use crate::settings::beacon_nodes::{ENDPOINTS, FALLBACKS, HEADERS, SPARES};
use crate::settings::file::{self, quoted};
use crate::settings::{Origin, Setting, Settings};

pub(in crate::settings) const MARK: &str = " # migrated: ";

/// The order in which to apply the settings migrated from release 0.7.0. Settings that are not listed come last.
///
/// A migrated setting is dropped if a setting that it depends on has changed, so each one must come after its dependencies.
const ORDER: [&str; 4] = [ENDPOINTS, HEADERS, FALLBACKS, SPARES];

/// Settings that are ignored if the command line asks for the opposite:
///
/// - `no-validator-api`, if `--validator-api-address` is passed;
/// - `require-confinement` (require the sandbox), if `--confine=false` is passed.
///
/// This applies only if the upgrade from 0.7.0 added the setting to `phalanx.toml`, not if the operator wrote it.
const OVERRULED: [&str; 2] = ["no-validator-api", "require-confinement"];

/// A setting migrated from release 0.7.0 that has been read from `phalanx.toml`, but not applied yet.
///
/// It is valid only if related settings are unchanged: for example, beacon node headers are valid only for the same beacon nodes. That can
/// only be checked once all flags, environment variables and config files have been read.
pub(in crate::settings) struct Deferred {
    pub(super) setting: Setting,
    /// Checksums of `setting` and of the settings that it depends on, as they were when the upgrade from 0.7.0 added it to `phalanx.toml`.
    /// If the current values differ, `setting` may no longer apply. For example, `beacon-node-headers` depends on the list of beacon nodes.
    ///
    /// `None` if `setting` is `beacon-node-headers` and the operator has edited it, for example to rotate an API key. Edited headers still
    /// apply, but only to the original beacon nodes.
    checksums: Option<String>,
}

/// A line that the upgrade from 0.7.0 wrote into `phalanx.toml`, and that the operator has not edited.
struct Line<'a> {
    name: String,
    value: String,
    assignment: &'a str,
    checksums: &'a str,
}

impl Line<'_> {
    fn parse(text: &str) -> Option<Line<'_>> {
        let (assignment, checksums) = text.rsplit_once(MARK)?;
        let (name, value) = file::parse_toml(Path::new(""), assignment, &mut Vec::new()).ok()?.pop()?;
        checksums.starts_with(&checksum(&name, &value)).then_some(Line { name, value, assignment, checksums })
    }
}

impl Settings {
    /// Formats the `phalanx.toml` line for a command-line flag that Phalanx 0.7.0 had saved for later starts.
    ///
    /// The line ends in a comment with checksums of the value and of any related settings. A later start uses them to tell whether the line
    /// was edited or is outdated. For example, a line with beacon node headers is outdated once the beacon node URLs change.
    pub(super) fn migrated_line(&self, name: &str, value: &str) -> String {
        let mut checksums = vec![checksum(name, value)];
        checksums.extend(dependencies(name).iter().map(|other| checksum(other, &self.joined(other))));
        checksums.dedup();
        format!("{name} = {}{MARK}{}\n", quoted(value), checksums.join(" "))
    }

    /// Sets aside the migrated settings whose validity depends on other settings. A migrated setting is a command-line flag that Phalanx
    /// 0.7.0 had saved, and that the upgrade wrote into the config file. For example, migrated beacon node headers are valid only while the
    /// beacon nodes stay the same.
    ///
    /// `settings` is the content of the config file at `path`. The affected entries move from there to `self.deferred`, to be checked once
    /// all flags, environment variables and config files have been read.
    pub(in crate::settings) fn defer_migrated_lines(&mut self, path: &Path, settings: &mut Vec<Setting>) {
        let text = file::read(path).unwrap_or_default();
        let lines: Vec<Line> =
            text.lines().filter_map(Line::parse).filter(|line| is_conditional(&line.name)).collect();
        let find = |name: &str| lines.iter().find(|line| line.name == name);

        for setting in std::mem::take(settings) {
            let checksums = find(&setting.name).map(|line| line.checksums.to_owned());
            // A rotated API key is still for the same beacon nodes.
            let is_pinned = self.flag(&setting.name).and_then(Arg::get_long) == Some(HEADERS)
                && find(ENDPOINTS).is_some();
            if is_pinned || (checksums.is_some() && self.flag(&setting.name).is_some()) {
                self.deferred.push(Deferred { setting, checksums });
            } else {
                settings.push(setting);
            }
        }
    }

    /// Applies the flags that Phalanx 0.7.0 remembered between starts, and that the upgrade moved into `phalanx.toml`. They depend on other
    /// settings, so they wait in `self.deferred`. Call this after all flags, environment variables and config files have been read.
    ///
    /// A flag is skipped with a warning if the command line contradicts it, or if a related setting has changed since the upgrade. For
    /// example, `beacon-node-headers` is skipped if the beacon nodes have changed.
    ///
    /// A migrated `beacon-node-endpoints` is never applied. It only records which beacon nodes the headers were meant for.
    pub(in crate::settings) fn offer_migrated_lines(&mut self) -> anyhow::Result<()> {
        let mut lines = std::mem::take(&mut self.deferred);
        lines.sort_by_key(|line| {
            ORDER.iter().position(|name| *name == line.setting.name).unwrap_or(ORDER.len())
        });
        let has_edited_headers = lines.iter().any(|line| line.checksums.is_none());
        let mut has_other_beacon_nodes = false;

        for Deferred { setting, checksums } in lines {
            let reason = checksums.as_ref().and_then(|checksums| self.why_outdated(&setting.name, checksums));
            match reason {
                // This line has to stay, or the next start would send the edited headers to any beacon node.
                Some(_) if setting.name == ENDPOINTS && has_edited_headers => has_other_beacon_nodes = true,
                Some(reason) => {
                    self.warnings.push(format!("{setting} is ignored: it was carried over from 0.7.0, and {reason}"));
                    self.outdated.push(setting);
                }
                None if checksums.is_none() && has_other_beacon_nodes => self.warnings.push(format!(
                    "{setting} is ignored, because it was set for different beacon nodes. To use it, delete {ENDPOINTS} from that file"
                )),
                None if setting.name == ENDPOINTS => {}
                None => self.offer(vec![setting])?,
            }
        }
        Ok(())
    }

    fn why_outdated(&self, name: &str, checksums: &str) -> Option<String> {
        if self.contradicted_flags().contains(&name) {
            return Some("the command line overrides it".to_owned());
        }

        let has_changed = |other: &&&str| {
            // A removed fallback or header sends no secret to a new server. But a package may still supply a beacon node.
            let is_harmless = self.get(other).is_none() && **other != ENDPOINTS && !COUNTS.contains(&name);
            self.flag(other).is_some()
                && !is_harmless
                && !checksums.contains(&checksum(other, &self.joined(other)))
        };
        dependencies(name).iter().find(has_changed).map(|other| format!("--{other} has since changed"))
    }

    /// Returns true if the command line clears the setting `name` by passing an empty value.
    ///
    /// Phalanx 0.7.0 remembered flags between starts, and an empty value made it forget one. The upgrade moved those flags into
    /// `phalanx.toml`, so the caller gets the same effect by commenting the flag out there.
    ///
    /// A non-empty value overrides the file for one start only, and must not remove the flag from it. A later start could otherwise use the
    /// wrong slashing DB, for example.
    fn is_cleared(&self, name: &str) -> bool {
        // For some flags, such as `--graffiti`, the empty string is an ordinary value.
        let is_given_as_empty = self.get(name).is_some_and(|setting| setting.origin == Origin::Flag)
            && self.joined(name).is_empty();

        // The line of the beacon nodes only limits who gets the headers.
        name != ENDPOINTS && (is_given_as_empty || self.emptied.iter().any(|emptied| emptied == name))
    }

    /// Comments out the lines in `phalanx.toml` that no longer apply, so that they cannot take effect again. Only affects lines that
    /// Phalanx itself added when upgrading from 0.7.0.
    ///
    /// Such a line stops applying in any of these cases:
    ///
    /// - A related setting has changed, such as the beacon nodes for `beacon-node-headers`.
    /// - A command-line flag asks for the opposite.
    /// - The command line passes an empty value for the same setting.
    pub(super) fn comment_out_outdated_lines(&self, directory: &Path) {
        let own = self.outdated.iter().filter(|setting| setting.origin.is_own_file(directory));
        let mut outdated: BTreeSet<String> = own.map(|setting| setting.name.clone()).collect();

        let path = directory.join(names::CONFIGURATION);
        let text = file::read(&path).unwrap_or_default();
        let migrated = text.lines().filter_map(Line::parse).map(|line| line.name);
        outdated.extend(migrated.filter(|name| self.is_cleared(name)));
        if outdated.is_empty() {
            return;
        }

        let updated = read_for_update(&path)
            .and_then(|text| write_private(&path, &comment_out(&text, |name| outdated.contains(name)).0));
        let (path, flags) = (path.display(), super::flag_list(&outdated));
        match updated {
            Ok(()) => tracing::warn!(topic = "cmd", "Commented out flags kept by 0.7.0 in {path}: {flags}"),
            Err(error) => tracing::warn!(
                topic = "cmd",
                "Cannot comment out flags kept by 0.7.0 in {path} ({}): {flags}. Delete their lines",
                crate::errors::in_full(&error)
            ),
        }
    }
}

/// Comments out machine-specific addresses in `text`, a `phalanx.toml` from a backup that may come from another machine. Returns the new
/// text, and the commented-out addresses by flag name.
///
/// Lines that the operator wrote are left alone. Only those that Phalanx itself added when upgrading from 0.7.0 are affected.
pub(in crate::settings) fn without_machine_addresses(text: &str) -> (String, BTreeMap<String, String>) {
    comment_out(text, |name| MACHINE.contains(&name))
}

/// Comments out the settings in `text`, the content of `phalanx.toml`, whose names match `is_unwanted`. Returns the new text, and the names
/// and values of those settings.
///
/// Only lines that were added automatically during the upgrade from 0.7.0 are affected. Their trailing `# migrated:` marker is removed, so
/// a line becomes an ordinary setting if the operator uncomments it.
fn comment_out(text: &str, is_unwanted: impl Fn(&str) -> bool) -> (String, BTreeMap<String, String>) {
    let (mut updated, mut removed) = (String::new(), BTreeMap::new());
    for original in text.split_inclusive('\n') {
        match Line::parse(original).filter(|line| is_unwanted(&line.name)) {
            Some(line) => {
                updated.push_str(&format!("# {}\n", line.assignment));
                removed.insert(line.name, line.value);
            }
            None => updated.push_str(original),
        }
    }
    (updated, removed)
}

fn is_conditional(name: &str) -> bool {
    !dependencies(name).is_empty() || OVERRULED.contains(&name)
}

/// Returns the settings that the setting `name` depends on. Release 0.7.0 remembered flags between starts, and the upgrade copies them into
/// `phalanx.toml`. Such a copy of `name` stops applying if one of the returned settings changes.
fn dependencies(name: &str) -> &'static [&'static str] {
    if name == ENDPOINTS {
        return &[ENDPOINTS];
    }
    DEPENDENTS.iter().find(|(_, dependents)| dependents.contains(&name)).map_or(&[], |(settings, _)| settings)
}

pub(in crate::settings) fn checksum(name: &str, value: &str) -> String {
    // Up to 32 bytes would hash to themselves.
    const_hex::encode(&cluster::hash::hash_bytes(format!("{name:32}={value}").as_bytes())[..4])
}
