//! Handles *migrated lines* in `phalanx.toml`. Phalanx 0.7.0 remembered command-line flags between starts, and the upgrade turns each such
//! flag into a line in that file.
//!
//! As in 0.7.0, some of these lines stop applying when a related setting changes. For example, `beacon-node-headers` stops applying when
//! the beacon nodes change. The node then ignores the line, and comments it out if the file is writable.
//!
//! A line that the operator edits becomes an ordinary setting, and is never commented out. There is one restriction: edited headers still
//! go only to the original beacon nodes, because headers may contain API keys.
//!
//! To detect such changes and edits, each line ends in a comment with checksums of its value and of the related settings. No other state is
//! needed, so detection works after a crash, after a downgrade, and in a read-only file.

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

/// The settings that a command-line flag with a different name can override. `no-validator-api` is overridden by `--validator-api-address`,
/// and `require-confinement` by `--confine=false`.
///
/// This applies only to lines in `phalanx.toml` that were generated from flags that Phalanx 0.7.0 remembered between starts. Those lines
/// keep the behaviour that the flags had in 0.7.0. A line that the operator wrote stays in effect.
const OVERRULED: [&str; 2] = ["no-validator-api", "require-confinement"];

/// A setting migrated from release 0.7.0 that has been read from `phalanx.toml`, but not applied yet.
///
/// It is valid only if related settings are unchanged: for example, beacon node headers are valid only for the same beacon nodes. That can
/// only be checked once all flags, environment variables and config files have been read.
pub(in crate::settings) struct Deferred {
    pub(super) setting: Setting,
    /// The checksums from the comment at the end of this setting's line in `phalanx.toml`. They record the values that related settings had
    /// at the upgrade from 0.7.0. If one of those values has changed, this setting may be ignored (see `why_outdated`).
    ///
    /// `None` for a `beacon-node-headers` line that the operator has edited, for example to rotate an API key. The checksums on the
    /// `beacon-node-endpoints` line are checked instead, so that the headers still go only to the original beacon nodes.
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
    /// Formats the `phalanx.toml` line for a flag that Phalanx 0.7.0 remembered between starts.
    ///
    /// The line ends in a comment with checksums of its own value, and of the settings that it depends on. A later start uses the checksums
    /// to detect two kinds of change:
    ///
    /// - If the operator has edited the value, the line becomes an ordinary setting. Edited `beacon-node-headers` still go only to the
    ///   original beacon nodes.
    /// - Otherwise, the line is ignored if a dependency has changed. For example, headers with an API key must not go to a new beacon node.
    pub(super) fn migrated_line(&self, name: &str, value: &str) -> String {
        let mut checksums = vec![checksum(name, value)];
        checksums.extend(dependencies(name).iter().map(|other| checksum(other, &self.joined(other))));
        checksums.dedup();
        format!("{name} = {}{MARK}{}\n", quoted(value), checksums.join(" "))
    }

    /// Moves the settings that may be outdated from `settings` to `self.deferred`, to be checked once all other settings are known.
    /// `settings` was read from the config file at `path`, which is not modified.
    ///
    /// This concerns lines that the upgrade from Phalanx 0.7.0 generated, which end in a `# migrated:` comment. Some of them depend on
    /// other settings. For example, `beacon-node-headers` is valid only for the beacon nodes that the node used at the upgrade.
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

    /// Applies the settings in `self.deferred` that are still valid. These are lines that the upgrade from Phalanx 0.7.0 wrote into
    /// `phalanx.toml`. Call this after all flags, environment variables and config files have been read.
    ///
    /// A line is skipped with a warning if the command line contradicts it, or if a setting that it depends on has changed since the
    /// upgrade.
    ///
    /// A migrated `beacon-node-endpoints` line is never applied. It only records which beacon nodes may receive `beacon-node-headers`.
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
    /// Phalanx 0.7.0 remembered flags between starts, and an empty value made it forget one. The remembered flags are now lines in
    /// `phalanx.toml`, so a true result means that the flag's line should be commented out.
    ///
    /// A non-empty value does not count, because it overrides the line for one start only. If the line for `slashing-ledger-file` were
    /// commented out then, the next start without the flag would use the wrong slashing DB.
    fn is_cleared(&self, name: &str) -> bool {
        // For some flags, such as `--graffiti`, the empty string is an ordinary value.
        let is_given_as_empty = self.get(name).is_some_and(|setting| setting.origin == Origin::Flag)
            && self.joined(name).is_empty();

        // The line of the beacon nodes only limits who gets the headers.
        name != ENDPOINTS && (is_given_as_empty || self.emptied.iter().any(|emptied| emptied == name))
    }

    /// Comments out the outdated lines among those that the upgrade from Phalanx 0.7.0 wrote into `phalanx.toml`. Ignoring such a line for
    /// this start is not enough, because the line could take effect again at a later start.
    ///
    /// A line is outdated in any of these cases:
    ///
    /// - A related setting has changed, such as the beacon nodes for `beacon-node-headers`.
    /// - A command-line flag contradicts the line, as `--validator-api-address` contradicts `no-validator-api`.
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

/// Comments out listen and external addresses in `text`, a `phalanx.toml` from a backup, because they may be wrong on a new machine.
/// Returns the new text, and the commented-out addresses by flag name.
///
/// This affects only the lines that the upgrade from Phalanx 0.7.0 made from remembered flags. That release also dropped remembered
/// addresses after a restore, but kept the lines that the operator wrote.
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

/// Returns the settings that the setting `name` depends on. For example, `beacon-node-headers` depends on the settings that list the beacon
/// nodes.
///
/// If the upgrade from Phalanx 0.7.0 wrote `name` into `phalanx.toml`, that line is ignored once one of these settings gets a different
/// value.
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
