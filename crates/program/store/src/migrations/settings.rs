//! Converts `phalanx.toml` and `last-start.toml`. Whether an old line applied depended on the other settings, so the conversion runs while
//! those are loaded, and gives the result that 0.8.0 gave for the same start.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf, absolute};

use super::kept_flags::{self, KeptFlags};
use super::marked_lines::MarkedFile;
use super::start::{ENDPOINTS, FALLBACKS, HEADERS, MACHINE, SIGNERS, SPARES, Start, key_of, pin};
use super::{escape_del, is_current, record_version, why_not_writable};
use crate::config_file::{self, Entry, PINNED, PINNED_TO, is_same};
use crate::last_start::{LastStart, line, write_private};
use crate::{Error, names};

const HEAD: &str =
    "# Flags that Phalanx 0.7.0 kept from earlier starts. Delete a line to turn its setting off.\n";

/// The conversion of the files that one command reads. It does nothing for an up-to-date directory.
#[derive(Default)]
pub struct Migration {
    files: Vec<MarkedFile>,
    kept: BTreeSet<String>,
    start: Start,
}

impl Migration {
    /// Takes the settings out of `entries` that can only be judged once the other sources are known. `text` is the file's content.
    pub fn hold(&mut self, path: &Path, text: &str, entries: &mut Vec<Entry>) {
        if !is_current(&path.with_file_name("")) {
            let file = MarkedFile::new(path.to_owned(), text, entries.clone());
            entries.retain(|entry| !file.held.contains(&entry.name));
            self.files.push(file);
        }
    }

    /// Returns the saved flags that apply to `phalanx up` even if it names a beacon node.
    pub fn keep_flags(&mut self, last: &LastStart, directory: &Path, start: &Start) -> &BTreeSet<String> {
        self.kept = kept_flags::in_effect(last, directory, start);
        for entry in self.files.iter().flat_map(|file| &file.entries) {
            self.kept.remove(entry.name.strip_prefix(PINNED).unwrap_or(&entry.name));
        }
        &self.kept
    }

    pub fn keeps(&self, name: &str) -> bool {
        self.kept.contains(name)
    }

    /// Returns the held settings that apply, with the path of their file. Call this after the saved settings are loaded.
    pub fn release(&mut self, start: Start, warnings: &mut Vec<String>) -> Vec<(PathBuf, Vec<Entry>)> {
        self.start = start;
        self.files
            .iter_mut()
            .map(|file| (file.path.clone(), file.release(&mut self.start, warnings)))
            .collect()
    }

    /// Writes the converted `phalanx.toml`, then `saved` as `last-start.toml`, and then the directory's version. If `phalanx.toml` cannot be
    /// rewritten, the old settings stay in effect, and the next start tries again.
    ///
    /// # Errors
    /// One of the other two files cannot be written.
    pub fn commit(&self, directory: &Path, mut saved: LastStart) -> Result<(), Error> {
        let path = directory.join(names::CONFIGURATION);
        let mut flags = saved.values.clone();
        flags.retain(|name, _| self.kept.contains(name) && saved.from_flags.contains(name));

        let outcome = self.rewrite(&path, &flags);
        if let Err(why) = &outcome {
            tracing::warn!(
                topic = "cmd", path = %path.display(), why,
                help = "make the file writable for one start",
                "Cannot update the config file; its settings stay in effect"
            );
        }

        // A copy among the saved settings would bring back a line that the operator deletes.
        for name in outcome.iter().flatten() {
            flags.remove(name);
            saved.values.remove(name);
            saved.from_flags.remove(name);
        }
        if !flags.is_empty() {
            let mut own_file = self.start.values.clone();
            own_file.retain(|name, _| {
                [FALLBACKS, SPARES, HEADERS, SIGNERS].contains(&name.as_str())
                    && !saved.values.contains_key(name)
            });
            saved.kept = KeptFlags { names: flags.into_keys().collect(), own_file };
            tracing::warn!(
                topic = "cmd",
                flags = list(&saved.kept.names),
                help = "add each to your command line or config file, or delete its line in last-start.toml",
                "Flags kept by 0.7.0 are still in effect"
            );
        }
        saved.write(directory)?;

        if outcome.is_ok() && !is_current(directory) { record_version(directory) } else { Ok(()) }
    }

    /// Returns the flags that it has moved into the file.
    fn rewrite(&self, path: &Path, flags: &BTreeMap<String, String>) -> Result<BTreeSet<String>, String> {
        let own = self.files.iter().find(|file| is_same(&file.path, path));
        if own.is_none() && flags.is_empty() {
            return Ok(BTreeSet::new());
        }
        let original = match path.symlink_metadata() {
            Ok(_) => config_file::read(path).map_err(|error| error.to_string())?,
            Err(_) => String::new(),
        };

        let mut text = own.map_or_else(|| original.clone(), MarkedFile::converted);
        let moved = self.append(path, &mut text, flags)?;
        if text == own.map_or(original.as_str(), |own| &own.text) {
            return Ok(moved);
        }
        if own.is_some_and(|own| own.text != escape_del(&original)) {
            return Err("it has changed since the node read it".to_owned());
        }
        if let Some(why) =
            why_not_writable(path).or((text.len() > config_file::MAX_BYTES).then_some("it is too large"))
        {
            return Err(why.to_owned());
        }

        write_private(path, &text).map_err(|error| error.to_string())?;
        tracing::info!(topic = "cmd", path = %path.display(), added = list(&moved), "Updated the config file for this release");
        Ok(moved)
    }

    /// Appends the flags that have the same effect in the file, and returns their names.
    fn append(
        &self,
        path: &Path,
        text: &mut String,
        flags: &BTreeMap<String, String>,
    ) -> Result<BTreeSet<String>, String> {
        let present = config_file::parse(text).map_err(|error| error.to_string())?;
        let has_other_beacon_nodes = present.iter().any(|entry| {
            [ENDPOINTS, "beacon-node", FALLBACKS, SPARES].contains(&entry.name.as_str())
                && entry.value() != self.start.value(&entry.name)
        });

        let mut flags = flags.clone();
        flags.retain(|name, _| !(has_other_beacon_nodes && name.contains("beacon-node")));
        flags.retain(|name, _| present.iter().all(|entry| entry.name != *name && entry.name != key_of(name)));
        if flags.is_empty() {
            return Ok(BTreeSet::new());
        }

        if !text.is_empty() {
            text.push_str(if text.ends_with('\n') { "\n" } else { "\n\n" });
        }
        text.push_str(HEAD);
        // In the file of --config-file, relative paths start in the working directory.
        let is_named = is_same(self.start.value("config-file").as_ref(), path);
        for (name, value) in &flags {
            let whole =
                absolute(path.with_file_name(value)).ok().filter(|_| is_named && kept_flags::is_path(name));
            text.push_str(&line(
                &key_of(name),
                &whole.map_or(value.clone(), |whole| whole.display().to_string()),
            ));
        }
        if flags.keys().any(|name| key_of(name) != *name)
            && present.iter().all(|entry| entry.name != PINNED_TO)
        {
            text.push_str(&line(PINNED_TO, &pin(&self.start).value()));
        }
        Ok(flags.into_keys().collect())
    }
}

/// Converts the `phalanx.toml` and `last-start.toml` of a backup, as for a start that repeats the last one. Marked addresses move to the
/// saved settings, so that they are dropped if the operator configures the node afresh on a new machine.
///
/// Returns the addresses that are lost because there are no saved settings. An invalid file is left alone.
pub fn for_restore(own: &mut String, last_start: &mut String) -> Vec<String> {
    let mut saved = LastStart::parse(last_start).ok().filter(|_| !last_start.is_empty());
    let mut lost = Vec::new();

    *own = escape_del(own);
    if let Ok(entries) = config_file::parse(own) {
        let mut file = MarkedFile::new(names::CONFIGURATION.into(), own, entries);
        let values = saved.as_ref().map(|saved| saved.values.clone()).unwrap_or_default();
        let mut start =
            Start { from_directory: values.keys().cloned().collect(), values, ..Start::default() };
        for entry in file.entries.iter().filter(|entry| !file.held.contains(&entry.name)) {
            start.values.entry(entry.name.clone()).or_insert(entry.value());
        }
        file.release(&mut start, &mut Vec::new());

        for address in Vec::from_iter(file.marked().filter(|entry| MACHINE.contains(&entry.name.as_str()))) {
            file.dropped.insert(address.name.clone());
            match &mut saved {
                Some(saved) => {
                    saved.values.entry(address.name.clone()).or_insert(address.value());
                    saved.from_flags.insert(address.name);
                }
                None => lost.push(address.name),
            }
        }
        *own = file.converted();
    }

    if let Some(mut saved) = saved {
        saved.kept.forget_addresses();
        *last_start = saved.to_toml();
    }
    lost
}

fn list(names: &BTreeSet<String>) -> String {
    Vec::from_iter(names.iter().cloned()).join(", ")
}
