//! 0.8.0 moved the flags that 0.7.0 kept into `phalanx.toml`. It ended each line in a comment with checksums of the line's value and of the
//! settings that it depends on, and ignored the line once those had changed. The checksums are evaluated one last time here. Each line then
//! becomes an ordinary setting, or is commented out.

use std::collections::BTreeSet;
use std::path::PathBuf;

use super::start::{COUNTS, DEPENDENTS, ENDPOINTS, FALLBACKS, HEADERS, SPARES, Start, key_of, pin};
use crate::config_file::{self, Entry};
use crate::last_start::line;

const MARK: &str = " # migrated: ";

/// Each of these comes before the lines that depend on it.
const ORDER: [&str; 4] = [ENDPOINTS, HEADERS, FALLBACKS, SPARES];

/// A marked line that the operator has not edited.
struct Line<'a> {
    entry: Entry,
    assignment: &'a str,
    checksums: &'a str,
}

impl Line<'_> {
    fn parse(text: &str) -> Option<Line<'_>> {
        let (assignment, checksums) = text.rsplit_once(MARK)?;
        let entry = config_file::parse(assignment).ok()?.pop()?;
        let is_intact = checksums.starts_with(&checksum(&entry.name, &entry.value()));
        is_intact.then_some(Line { entry, assignment, checksums })
    }

    fn is_conditional(&self) -> bool {
        let name = self.entry.name.as_str();
        !dependencies(name).is_empty() || ["no-validator-api", "require-confinement"].contains(&name)
    }

    fn why_outdated(&self, start: &Start) -> Option<String> {
        let name = self.entry.name.as_str();
        if start.contradicted().contains(&name) {
            return Some("the command line overrides it".to_owned());
        }

        let changed = dependencies(name).iter().find(|other| {
            let now = start.value(other);
            // A removed fallback or header sends no secret to a new server. But a package may still supply a beacon node.
            let is_harmless = now.is_empty() && **other != ENDPOINTS && !COUNTS.contains(&name);
            !start.lacks.contains(**other) && !is_harmless && !self.checksums.contains(&checksum(other, now))
        });
        changed.map(|other| format!("--{other} has since changed"))
    }
}

/// A config file from a directory that has not been migrated.
pub(super) struct MarkedFile {
    pub(super) path: PathBuf,
    pub(super) text: String,
    pub(super) entries: Vec<Entry>,
    /// The settings that are taken out until all other sources are known.
    pub(super) held: BTreeSet<String>,
    pub(super) dropped: BTreeSet<String>,
    pin: Option<Entry>,
}

impl MarkedFile {
    pub(super) fn new(path: PathBuf, text: &str, entries: Vec<Entry>) -> MarkedFile {
        let conditional = text.lines().filter_map(Line::parse).filter(Line::is_conditional);
        let mut held: BTreeSet<String> = conditional.map(|line| line.entry.name).collect();

        // The line of the beacon nodes never applied. It limited who gets the headers, also after the operator had edited those.
        if held.contains(ENDPOINTS) && entries.iter().any(|entry| entry.name == HEADERS) {
            held.insert(HEADERS.to_owned());
        }
        MarkedFile { path, text: text.to_owned(), entries, held, dropped: BTreeSet::new(), pin: None }
    }

    pub(super) fn marked(&self) -> impl Iterator<Item = Entry> {
        self.text.lines().filter_map(Line::parse).map(|line| line.entry)
    }

    pub(super) fn release(&mut self, start: &mut Start, warnings: &mut Vec<String>) -> Vec<Entry> {
        let mut lines = Vec::from_iter(self.text.lines().filter_map(Line::parse));
        lines.sort_by_key(|line| {
            ORDER.iter().position(|name| *name == line.entry.name).unwrap_or(ORDER.len())
        });

        let mut former_beacon_nodes = None;
        for line in &lines {
            let (name, value) = (&line.entry.name, line.entry.value());
            let why_outdated = line.why_outdated(start).filter(|_| line.is_conditional());
            let is_cleared = start.typed.contains(name) && start.value(name).is_empty();
            // As an ordinary line, it would outrank the fleet's or the saved value. Pinned headers keep their low rank.
            let is_masked = line.is_conditional()
                && name != HEADERS
                && start.from_directory.contains(name)
                && start.value(name) != value;

            if name == ENDPOINTS {
                former_beacon_nodes = why_outdated.map(|_| line.entry.items.clone());
            } else if let Some(why) = why_outdated {
                if !start.lacks.contains(name) {
                    let path = self.path.display();
                    warnings.push(format!(
                        "{name} in {path} is ignored: it was carried over from 0.7.0, and {why}"
                    ));
                }
            } else if !is_cleared && !is_masked {
                start.values.entry(name.clone()).or_insert(value);
                continue;
            }
            self.dropped.insert(name.clone());
        }

        let mut released = self.entries.clone();
        released.retain(|entry| self.held.contains(&entry.name) && !self.dropped.contains(&entry.name));
        released.iter_mut().for_each(|entry| entry.name = key_of(&entry.name));
        if released.iter().any(|entry| entry.name.starts_with(config_file::PINNED)) {
            let now = pin(start);
            self.pin = Some(Entry { items: former_beacon_nodes.unwrap_or(now.items), ..now });
        }
        released.extend(self.pin.clone());
        released
    }

    /// Returns the file's text without marks. Call [`MarkedFile::release`] first.
    pub(super) fn converted(&self) -> String {
        let mut text = String::new();
        for original in self.text.split_inclusive('\n') {
            let marked = Line::parse(original);
            let plain = marked.as_ref().map_or(original.to_owned(), |line| format!("{}\n", line.assignment));
            let Some((key, value)) = plain.split_once('=') else {
                text += &plain;
                continue;
            };

            let name = config_file::flag_name(key.trim().trim_matches(['"', '\'']));
            if marked.is_some() && self.dropped.contains(&name) {
                text += &format!("# {plain}");
            } else if self.held.contains(&name) && key_of(&name) != name {
                text += &format!("{} ={value}", key_of(&name));
            } else {
                text += &plain;
            }
        }

        if let Some(pin) = &self.pin {
            text += if text.ends_with('\n') { "" } else { "\n" };
            text += &line(&pin.name, &pin.value());
        }
        text
    }
}

fn dependencies(name: &str) -> &'static [&'static str] {
    if name == ENDPOINTS {
        return &[ENDPOINTS];
    }
    DEPENDENTS.iter().find(|(_, dependents)| dependents.contains(&name)).map_or(&[], |(servers, _)| servers)
}

fn checksum(name: &str, value: &str) -> String {
    // Up to 32 bytes would hash to themselves.
    const_hex::encode(&cluster::hash::hash_bytes(format!("{name:32}={value}").as_bytes())[..4])
}
