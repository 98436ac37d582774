//! The settings with which the node last started. Other commands find the node by them, and a start that names no beacon node
//! repeats them. If one is named, `up` keeps the earlier flags, and `run` reads nothing, so a flag that was taken away stays away. If the
//! beacon node comes from a file or a variable, the operator has typed nothing anew, and a warning names what is dropped.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, absolute};

use clap::Arg;
use store::names;

use super::beacon_nodes::ENDPOINTS;
use super::file::{self, quoted};
use super::kept_flags::{FROM_FLAGS, flags_in};
use super::rules::Rule;
use super::value::{is_path, switch};
use super::{Origin, Setting, Settings};

const HEAD: &str = "# Written at each start of the node, for the other commands. Your own settings belong into phalanx.toml.\n";

/// The line that marks a start by `phalanx up`. It is a comment, because earlier releases warn of a key that they do not know.
const BY_UP: &str = "# Started by `phalanx up`.\n";

/// The key that lists which settings came from configuration files.
const FROM_FILES: &str = "from-files";

/// What finds this file, and confirmations that hold for one start.
const NOT_SAVED: [&str; 6] =
    ["config-file", "data-dir", "lock-file", "trust-ledger", "after-charon", "no-verify"];

/// Flags whose default is a file in the node's directory.
const BESIDE_LOCK: [(&str, &str); 2] =
    [("slashing-ledger-file", names::LEDGER), ("overrides-file", names::FEE_OVERRIDES)];

impl Settings {
    /// Returns whether the last start is repeated.
    pub(super) fn read_last_start(&mut self, path: &Path) -> anyhow::Result<bool> {
        let starts = self.follows(Rule::StartsNode);
        let repeats = !starts || self.get(ENDPOINTS).is_none();
        let acts_as_up = self.follows(Rule::SetsUpNode) || self.follows(Rule::FollowsLastStart);
        let keeps_flags = acts_as_up && self.was_started_by_up(&path.with_file_name(""));
        if !path.is_file() || !(repeats || keeps_flags) {
            return Ok(false);
        }
        let mut saved: BTreeMap<String, String> = match file::read_toml(path, &mut self.warnings) {
            Ok(saved) => saved.into_iter().collect(),
            Err(error) => {
                self.warnings.push(crate::errors::in_full(&error));
                return Ok(false);
            }
        };
        let from_files = saved.remove(FROM_FILES).unwrap_or_default();
        self.last_flags = flags_in(path, &saved, &from_files);
        // The operator may have removed them from the file since.
        if starts
            && self.files.iter().any(|read| !file::is_same(read, &path.with_file_name(names::CONFIGURATION)))
        {
            saved.retain(|name, _| !from_files.split(',').any(|listed| listed == name));
        }
        // A service that uses `run` leaves the keystores to a validator client, also after a set-up by `up`.
        if self.is_one_of(&["run"])
            && !self.package_defaults.is_empty()
            && file::read(path).is_ok_and(|text| text.contains(BY_UP))
        {
            saved.remove("validator-keys-dir");
        }
        if !repeats {
            self.keep_only_flags(path, &mut saved);
        } else if self.get(ENDPOINTS).is_some()
            && saved.get(ENDPOINTS).map(String::as_str) != Some(&self.joined(ENDPOINTS))
        {
            // Headers have access keys, which must not go to another beacon node.
            saved.retain(|name, _| !name.contains("beacon-node"));
        }
        let saved = saved.iter().filter(|(name, _)| !NOT_SAVED.contains(&name.as_str()));
        self.offer(
            saved.map(|(name, value)| Setting::new(name, value, Origin::LastStart(path.into()))).collect(),
        )?;
        Ok(repeats)
    }

    /// Earlier releases wrote no mark. There it is a node that `phalanx up` made, and that has signed with keystores.
    pub(super) fn was_started_by_up(&self, directory: &Path) -> bool {
        let text = file::read(&directory.join(names::LAST_START)).unwrap_or_default();
        text.contains(BY_UP)
            || (self.has_keystores_of_up && saved(directory).contains_key("validator-keys-dir"))
    }

    /// Whether the file at which a start has failed is a path that does not exist, among settings that have changed since the last start. With
    /// unchanged settings, or without the node's own files, a disk may only be mounted late.
    pub(crate) fn is_mistyped_path(&self, file: &Path) -> bool {
        let Some(directory) = self.path("data-dir") else { return false };
        if !self.follows(Rule::StartsNode) {
            return false;
        }
        let changed_at = |name| directory.join(name).metadata().and_then(|file| file.modified()).ok();
        let saved = saved(&directory);
        let is_new = |setting: &Setting| match (saved.get(&setting.name), &setting.origin) {
            (Some(value), _) => absolute(directory.join(value)).ok() != absolute(&setting.value).ok(),
            // The settings of the node's own file are not saved.
            (None, origin) if origin.is_own_file(&directory) => changed_at(names::LAST_START)
                .is_none_or(|started| changed_at(names::CONFIGURATION) > Some(started)),
            (None, _) => true,
        };
        let is_mistyped = |setting: &Setting| {
            let path = Path::new(&setting.value);
            let is_missing =
                path.try_exists().is_ok_and(|exists| !exists) && file.starts_with(&*path.to_string_lossy());
            setting.origin != Origin::Default
                && !["private-key-file", "slashing-ledger-file"].contains(&setting.name.as_str())
                && self.flag(&setting.name).is_some_and(is_path)
                && is_missing
                && is_new(setting)
        };
        self.path("lock-file").is_some_and(|lock| lock.exists()) && self.taken.iter().any(is_mistyped)
    }

    /// Names the settings of the last start that this one goes without. It needs the defaults, since those were saved too.
    pub(super) fn warn_of_dropped_settings(&mut self, directory: &Path) {
        if !self.follows(Rule::StartsNode) {
            return;
        }
        let is_stored = |it: &&Setting| !matches!(it.origin, Origin::Flag | Origin::LastStart(_));
        let Some(beacon_node) = self.get(ENDPOINTS).filter(is_stored) else { return };
        let mut saved = saved(directory);
        let from_files = saved.remove(FROM_FILES).unwrap_or_default();
        let (now, _) = self.to_save(directory);
        let is_dropped = |(name, value): &(&String, &String)| {
            let is_decided = self.given(name).is_some() || self.emptied.contains(name);
            let was_in_file = from_files.split(',').any(|listed| listed == *name);
            let is_in_effect = |flag: &Arg| match (now.get(name.as_str()), flag.get_default_values()) {
                (Some(now), _) if is_path(flag) => directory.join(now) == directory.join(value),
                (Some(now), _) => now == *value,
                (None, [default]) if flag.is_require_equals_set() => {
                    switch(default) == switch(value.as_ref())
                }
                (None, [default]) => *default == ***value,
                (None, _) => BESIDE_LOCK
                    .iter()
                    .any(|(flag, file)| flag == name && directory.join(file) == directory.join(value)),
            };
            self.flag(name).is_some_and(|flag| !is_in_effect(flag)) && !is_decided && !was_in_file
        };
        let dropped: Vec<String> =
            saved.iter().filter(is_dropped).map(|(name, _)| format!("--{name}")).collect();
        if !dropped.is_empty() {
            self.warnings.push(format!(
                "{beacon_node} names the beacon node, so the last start is not repeated, and the node goes without its {}. Write \
                 what it still needs into {}",
                dropped.join(", "),
                directory.join(names::CONFIGURATION).display()
            ));
        }
    }

    /// Whether this is the node's own directory of keystores, and not a copy that was named for this command alone.
    pub(crate) fn is_own_keystores(&self, named: &Path) -> bool {
        const FLAG: &str = "validator-keys-dir";
        if !self
            .given(FLAG)
            .is_some_and(|setting| matches!(setting.origin, Origin::Flag | Origin::Variable(_)))
        {
            return true;
        }
        let directory = self.path("data-dir").unwrap_or_default();
        let files = [names::LAST_START, names::CONFIGURATION].into_iter();
        let mut saved = files
            .flat_map(|name| file::read_toml(&directory.join(name), &mut Vec::new()).unwrap_or_default());
        let own = saved.find(|(name, _)| name == FLAG).map(|(_, value)| value);
        file::is_same(named, &directory.join(own.as_deref().unwrap_or(names::KEYSTORES)))
    }

    /// Writes the file. Only its owner can read it, because addresses and headers may have secrets. A node runs without it too.
    pub(crate) fn save(&self) {
        let Some(directory) = self.path("data-dir") else { return };
        let path = directory.join(names::LAST_START);
        if let Some(Origin::LastStart(_)) = self.get(ENDPOINTS).map(|setting| &setting.origin) {
            tracing::info!(
                topic = "cmd",
                "no beacon node is named, so the settings in {} are used",
                path.display()
            );
        }
        if let Some(kept) = self.kept_flags(&path) {
            tracing::info!(topic = "cmd", "{kept}");
        }
        // A file that is mounted by itself is overwritten in place, and would keep its mode. Mostly there is none yet.
        let _ = std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600));
        if let Err(error) =
            store::directory::replace_file(&path, self.saved_text(&directory).as_bytes(), 0o600)
        {
            tracing::info!(topic = "cmd", %error, "other commands cannot learn this start's settings, and need its flags");
        }
    }

    fn saved_text(&self, directory: &Path) -> String {
        let (values, from_files) = self.to_save(directory);
        let mark = if self.follows(Rule::SetsUpNode) { BY_UP } else { "" };
        let is_flag = |name: &&str| self.get(name).is_some_and(|setting| self.is_from_flag(setting));
        let flags: Vec<&str> = values.keys().copied().filter(is_flag).collect();
        let mut text = format!(
            "{HEAD}{mark}{FROM_FLAGS} {}\n{}{FROM_FILES} = [{}]\n",
            flags.join(" "),
            self.notes_of_own_file(directory),
            from_files.join(", ")
        );
        for (name, value) in values {
            writeln!(text, "{name} = {}", quoted(&value)).expect("a string takes all");
        }
        text
    }

    /// The values by their names, and the quoted names of those that come from files.
    fn to_save(&self, directory: &Path) -> (BTreeMap<&str, String>, Vec<String>) {
        let whole = |path: &Path| absolute(path).unwrap_or_else(|_| path.into());
        let mut values = BTreeMap::new();
        let mut from_files = Vec::new();
        for Setting { name, value, origin } in &self.taken {
            // Every command reads the node's own file. The beacon nodes are saved to tell whose the saved headers are.
            let is_in_directory = match origin {
                _ if name == ENDPOINTS => false,
                Origin::NodeFile(_) => true,
                Origin::File(path) => {
                    name != "validator-keys-dir" && file::is_same(path, &directory.join(names::CONFIGURATION))
                }
                _ => false,
            };
            let is_fleeting =
                name == "validator-keys-password-file" && !is_lasting_file(&whole(value.as_ref()));
            if is_in_directory || is_fleeting || !self.is_of_run(name) || NOT_SAVED.contains(&name.as_str()) {
                continue;
            }
            if self.flag(name).is_some_and(is_path) {
                // What is inside the directory moves with it.
                let value = whole(value.as_ref());
                let inside = value.strip_prefix(whole(directory)).map(|inside| Path::new(".").join(inside));
                values.insert(name.as_str(), inside.unwrap_or(value).display().to_string());
            } else {
                values.insert(name.as_str(), self.joined(name));
            }
            // A package passes its variables at every start, so one that is gone was removed on purpose.
            let is_read_anew = matches!(origin, Origin::File(_) | Origin::CharonFile(_))
                || (matches!(origin, Origin::Variable(_)) && !self.package_defaults.is_empty());
            if is_read_anew {
                from_files.push(quoted(name));
            }
        }
        (values, from_files)
    }
}

/// The first beacon node with which the node in this directory last started.
pub(crate) fn first_beacon_node(directory: &Path) -> Option<url::Url> {
    saved(directory).get(ENDPOINTS)?.split(',').next()?.parse().ok()
}

/// The settings of the last start. None if their file cannot be read.
fn saved(directory: &Path) -> BTreeMap<String, String> {
    file::read_toml(&directory.join(names::LAST_START), &mut Vec::new()).into_iter().flatten().collect()
}

/// Whether another process finds the same content there. From `/dev/stdin` it would take its own input for the passphrase.
fn is_lasting_file(path: &Path) -> bool {
    let is_of_process =
        path.starts_with("/proc") || (path.starts_with("/dev") && !path.starts_with("/dev/shm"));
    path.is_file() && !is_of_process
}
