//! The format of `last-start.toml`: flag names with their values, and a few keys that record where the values came from.
//!
//! Releases up to 0.7.0 recorded the sources in comments. Those comments are still written, so that an operator can downgrade.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use store::names;

use crate::arguments::P2P_PORT;
use crate::settings::file::{self, quoted};

const HEAD: &str =
    "# Written at each start of the node, for the other commands. Put your own settings in phalanx.toml.\n";

const STARTED_BY: &str = "started-by";
const FROM_FLAGS: &str = "from-flags";
const FROM_FILES: &str = "from-files";
const UNMIGRATED: &str = "unmigrated-flags";

const OLD_BY_UP: &str = "# Started by `phalanx up`.";
const OLD_FROM_FLAGS: &str = "# From flags:";
const OLD_OWN_FILE: &str = "# In phalanx.toml: ";
const OLD_RESTORED: &str = "# Restored from a backup.";

/// The contents of `last-start.toml`: the settings that the node last started with. Does not implement `Debug`, because values may be
/// secrets.
#[derive(Clone, Default)]
pub(in crate::settings) struct LastStart {
    /// The value of each setting at the node's last start, by flag name. Relative paths are resolved against the node's directory.
    pub(in crate::settings) values: BTreeMap<String, String>,
    /// True if the node was started by `phalanx up`, false if by `phalanx run`.
    pub(super) is_by_up: bool,
    /// The names of the settings that came from a command line.
    pub(super) from_flags: BTreeSet<String>,
    /// The names of the settings that came from a source that is read again at each start, such as a config file.
    pub(super) from_files: BTreeSet<String>,
    pub(super) legacy: Legacy,
}

/// Release 0.7.0 saved the command-line flags of `phalanx up` and reused them at later starts. This is the state needed to move those flags
/// into `phalanx.toml`. Empty once they have all been moved.
#[derive(Clone, Default)]
pub(super) struct Legacy {
    /// The names of the command-line flags that release 0.7.0 saved for reuse by later runs of `phalanx up`, and that have not yet been
    /// moved into `phalanx.toml`.
    pub(super) flags: BTreeSet<String>,
    /// The beacon node and remote signer settings that `phalanx.toml` had at the last start, by flag name.
    ///
    /// Comparing them with the current settings shows whether the operator has switched servers. If so, flags meant for the old server,
    /// such as HTTP headers, must not be moved from `last-start.toml` into `phalanx.toml`.
    pub(super) own_file: BTreeMap<String, String>,
    /// Whether the file with the saved flags, `last-start.toml`, was restored from a backup. If so, its machine-specific addresses are not
    /// reused.
    pub(super) is_restored: bool,
}

impl LastStart {
    /// Reads `last-start.toml` in a node's directory. Returns `None` if it does not exist.
    pub(super) fn read(directory: &Path, warnings: &mut Vec<String>) -> anyhow::Result<Option<LastStart>> {
        let path = directory.join(names::LAST_START);
        if !path.is_file() {
            return Ok(None);
        }
        LastStart::parse(&path, &file::read(&path)?, warnings).map(Some)
    }

    fn parse(path: &Path, text: &str, warnings: &mut Vec<String>) -> anyhow::Result<LastStart> {
        let mut values: BTreeMap<_, _> = file::parse_toml(path, text, warnings)?.into_iter().collect();

        // Earlier releases saved `--graffiti=` as an empty value.
        values.retain(|_, value| !value.is_empty());
        let mut list = |key| -> BTreeSet<String> {
            values.remove(key).iter().flat_map(|list| list.split(',')).map(str::to_owned).collect()
        };
        let (from_flags, from_files, unmigrated) = (list(FROM_FLAGS), list(FROM_FILES), list(UNMIGRATED));
        let started_by = values.remove(STARTED_BY);

        let mut start = LastStart { values, from_flags, from_files, ..LastStart::default() };
        match started_by {
            Some(command) => {
                start.is_by_up = command == "up";
                start.legacy.flags = unmigrated;
            }
            None => start.read_old_comments(text),
        }
        if !start.legacy.flags.is_empty() {
            start.legacy.read_old_comments(text);
        }
        Ok(start)
    }

    /// Reads `last-start.toml` in a node's directory, treating a missing or unreadable file as empty.
    pub(in crate::settings) fn read_or_default(directory: &Path) -> LastStart {
        LastStart::read(directory, &mut Vec::new()).ok().flatten().unwrap_or_default()
    }

    fn read_old_comments(&mut self, text: &str) {
        self.is_by_up = text.lines().any(|line| line == OLD_BY_UP);
        if let Some(list) = text.lines().find_map(|line| line.strip_prefix(OLD_FROM_FLAGS)) {
            self.from_flags = list.split_whitespace().map(str::to_owned).collect();
            self.legacy.flags = self.from_flags.clone();
            return;
        }

        // 0.6.0 kept no flags and did not list them. Anything that is neither a default nor from a file may have been one.
        let is_default = |name: &str, value: &str| match name {
            "private-key-file" => value == format!("./{}", names::PRIVATE_KEY),
            "p2p-tcp-address" => value == format!("0.0.0.0:{P2P_PORT}"),
            _ => name == "validator-keys-dir",
        };
        for (name, value) in &self.values {
            if !is_default(name, value) && !self.from_files.contains(name) {
                self.from_flags.insert(name.clone());
            }
        }
    }

    pub(super) fn to_toml(&self) -> String {
        let list =
            |names: &BTreeSet<String>| Vec::from_iter(names.iter().map(|name| quoted(name))).join(", ");
        let mut lines = Vec::new();

        if self.is_by_up {
            lines.push(OLD_BY_UP.to_owned());
        }
        lines.push(format!("{OLD_FROM_FLAGS} {}", Vec::from_iter(self.from_flags.iter().cloned()).join(" ")));
        for (name, value) in &self.legacy.own_file {
            lines.push(format!("{OLD_OWN_FILE}{name} = {}", quoted(value)));
        }

        lines.push(format!("{STARTED_BY} = {}", quoted(if self.is_by_up { "up" } else { "run" })));
        lines.push(format!("{FROM_FLAGS} = [{}]", list(&self.from_flags)));
        lines.push(format!("{FROM_FILES} = [{}]", list(&self.from_files)));
        if !self.legacy.flags.is_empty() {
            lines.push(format!("{UNMIGRATED} = [{}]", list(&self.legacy.flags)));
        }
        lines.extend(self.values.iter().map(|(name, value)| format!("{name} = {}", quoted(value))));

        format!("{HEAD}{}\n", lines.join("\n"))
    }
}

impl Legacy {
    fn read_old_comments(&mut self, text: &str) {
        self.is_restored = text.lines().any(|line| line == OLD_RESTORED);

        for note in text.lines().filter_map(|line| line.strip_prefix(OLD_OWN_FILE)) {
            self.own_file.extend(toml::from_str::<BTreeMap<String, String>>(note).unwrap_or_default());
        }
    }
}

/// Returns `text`, the content of `last-start.toml`, with `flags` (names and values) added. A flag that the file already has keeps its
/// value. Returns `None` if `text` is invalid.
///
/// The added flags are recorded as if Phalanx 0.7.0 had remembered them, so a later `phalanx up` can migrate them into `phalanx.toml`.
pub(in crate::settings) fn with_unmigrated_flags(
    text: &str,
    flags: &BTreeMap<String, String>,
) -> Option<String> {
    let mut start = LastStart::parse(Path::new(names::LAST_START), text, &mut Vec::new()).ok()?;
    for (name, value) in flags {
        if !start.values.contains_key(name) {
            start.values.insert(name.clone(), value.clone());
            start.from_flags.insert(name.clone());
            start.legacy.flags.insert(name.clone());
        }
    }
    Some(start.to_toml())
}

/// Marks `text`, the content of `last-start.toml`, as restored from a backup.
///
/// `phalanx up` checks for the mark when it moves flags remembered by Phalanx 0.7.0 into `phalanx.toml`. If the mark is present, network
/// addresses are not moved, because the backup may come from another machine.
pub(in crate::settings) fn mark_restored(text: &mut String) {
    if !text.lines().any(|line| line == OLD_RESTORED) {
        text.insert_str(0, &format!("{OLD_RESTORED}\n"));
    }
}
