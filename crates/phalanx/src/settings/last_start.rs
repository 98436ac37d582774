//! Saves the settings of the node's last start in `last-start.toml`. Commands such as `phalanx status` read the file to learn the node's
//! addresses and paths.
//!
//! The next start may reuse the saved settings too. That depends on whether the operator names a beacon node, by flag, environment variable
//! or config file:
//!
//! - Without a beacon node, the start repeats the last one. It reuses the saved settings, except values that disable a safety feature, such
//!   as `--confine=false`.
//! - With a beacon node, the new settings count as complete. `phalanx run` reuses nothing. `phalanx up` reuses only the alert flags,
//!   because nobody would notice if alerts stopped.
//!
//! A warning names each saved setting that the operator may have dropped by accident.

use std::collections::BTreeSet;
use std::path::{Path, absolute};

use clap::Arg;
use store::last_start::LastStart;
use store::names;

use super::beacon_nodes::ENDPOINTS;
use super::file;
use super::role::Role;
use super::value::{is_path, switch};
use super::{Origin, Setting, Settings};
use crate::arguments::protections;
use crate::errors::explain;

/// The flags that are never saved in `last-start.toml`.
///
/// The first three flags say where the node's files are, so they are needed before `last-start.toml` can be found. With the other three,
/// the operator waives a safety check, which must apply to one start only.
const NOT_SAVED: [&str; 6] =
    ["config-file", "data-dir", "lock-file", "trust-ledger", "after-charon", "no-verify"];

/// The alert flags, which `phalanx up` reuses from the node's last start even if it discards the other saved settings. Nobody would notice
/// if alerts stopped because the operator forgot to repeat these flags.
const CARRIED_OVER: [&str; 2] = ["notify", "heartbeat"];

/// Pairs of a flag and its default file name, for the slashing DB and the fee recipient overrides. By default, both files are next to the
/// cluster lock.
const BESIDE_LOCK: [(&str, &str); 2] =
    [("slashing-ledger-file", names::LEDGER), ("overrides-file", names::FEE_OVERRIDES)];

impl Settings {
    /// Applies reusable settings from `last-start.toml`, where the node saved the settings of its last start. Returns false if the file is
    /// missing or unreadable, or if the node is being configured afresh. Returns true otherwise.
    ///
    /// A command that starts the node counts as a fresh configuration if the operator names a beacon node. The saved settings are then
    /// dropped. The exception is `phalanx up` after a start by `up`, which keeps the alert flags.
    pub(super) fn read_last_start(&mut self, directory: &Path) -> anyhow::Result<bool> {
        let repeats = !self.starts_node() || self.get(ENDPOINTS).is_none();
        self.last_start = match LastStart::read(directory).map_err(anyhow::Error::from) {
            Ok(Some(last)) => last,
            Ok(None) => return Ok(false),
            Err(error) if repeats && self.starts_node() => {
                return Err(explain(&error)
                    .help("or start once with all of the node's flags, including --beacon-node")
                    .into());
            }
            Err(error) => {
                self.warnings.push(crate::errors::in_full(&error));
                return Ok(false);
            }
        };

        let mut carried = BTreeSet::new();
        if matches!(self.role(), Role::Up | Role::ConfigCheck) && self.was_started_by_up() {
            let start = self.start();
            carried.clone_from(self.migration.keep_flags(&self.last_start, directory, &start));
            carried.extend(
                self.last_start
                    .from_flags
                    .iter()
                    .filter(|name| CARRIED_OVER.contains(&name.as_str()))
                    .cloned(),
            );
        }

        let mut values = self.last_start.values.clone();
        values.retain(|name, value| {
            let is_carried = carried.contains(name) && !self.turns_protection_off(name, value);
            !NOT_SAVED.contains(&name.as_str())
                && if repeats { self.reuses(name, value, directory) } else { is_carried }
        });

        let origin = Origin::LastStart(directory.join(names::LAST_START));
        self.offer(values.iter().map(|(name, value)| Setting::new(name, value, origin.clone())).collect())?;
        Ok(repeats)
    }

    /// Whether to reuse a setting that was saved at the node's last start.
    ///
    /// Beacon node settings are not reused if the beacon nodes have changed, because headers may contain API keys. A command that starts
    /// the node also skips:
    ///
    /// - A value that disables a safety feature.
    /// - A value that came from a config file, if this start reads a config file other than the node's `phalanx.toml`. Reusing the value
    ///   could bring back a line that the operator has deleted.
    /// - The `validator-keys-dir` saved by `phalanx up`, if the node now starts with `phalanx run` as the service of an OS package. That
    ///   service leaves the keystores to a validator client.
    fn reuses(&self, name: &str, value: &str, directory: &Path) -> bool {
        let last = &self.last_start;

        // Headers contain API keys, which must not go to another beacon node.
        let has_others =
            self.get(ENDPOINTS).is_some() && last.values.get(ENDPOINTS) != Some(&self.joined(ENDPOINTS));
        if name.contains("beacon-node") && has_others {
            return false;
        }
        if !self.starts_node() {
            return true;
        }

        // The operator may have removed it from the file since.
        if last.from_files.contains(name) && self.files.iter().any(|read| !read.is_own_file(directory)) {
            return false;
        }
        // A service that uses `run` leaves the keystores to a validator client, also after a set-up by `up`.
        let is_run_service = self.is_one_of(&["run"]) && !self.package_defaults.is_empty();
        if name == "validator-keys-dir" && is_run_service && last.is_by_up {
            return false;
        }
        !self.turns_protection_off(name, value)
    }

    fn turns_protection_off(&self, name: &str, value: &str) -> bool {
        let Some(number) = switch(value.as_ref()).map(u64::from).or(value.parse().ok()) else { return false };
        let Some(run) = self.program.find_subcommand("run") else { return false };
        protections::of(run.clone()).contains(&(name.to_owned(), number))
    }

    /// Returns true if the node was last started by `phalanx up`.
    ///
    /// A `phalanx run` that signed with the keystores which `up` had set up counts too.
    pub(super) fn was_started_by_up(&self) -> bool {
        self.last_start.is_by_up
            || (self.has_keystores_of_up && self.last_start.values.contains_key("validator-keys-dir"))
    }

    /// Warns about each setting of the node's last start that this start loses, such as a flag that the operator did not pass again.
    /// `repeats` says whether this start reuses the saved settings.
    ///
    /// Call this after the defaults are set. `last-start.toml` contains default values too, and those would otherwise look lost.
    pub(super) fn warn_of_dropped_settings(&mut self, directory: &Path, repeats: bool) {
        if !self.starts_node() {
            return;
        }
        let own_file = directory.join(names::CONFIGURATION);

        let mut warnings = Vec::new();
        for (name, value) in &self.last_start.values {
            if !self.is_dropped(name, value, directory) {
                continue;
            }
            let reason = match self.get(ENDPOINTS) {
                _ if self.turns_protection_off(name, value) => "it disables a safety feature".to_owned(),
                Some(source) if !repeats => format!("{} sets a beacon node", source.origin),
                _ => continue,
            };
            let instead =
                self.given(name).map(|setting| format!(", so {setting} applies")).unwrap_or_default();
            warnings.push(format!(
                "not reusing --{name} from the last start, because {reason}{instead}. To make it permanent, set {name} in {}",
                own_file.display()
            ));
        }

        self.warnings.extend(warnings);
    }

    /// Returns true if the operator may have lost a setting by accident: the `value` saved at the node's last start is not in effect now,
    /// and nothing shows that this was intended. A typical case is a flag that was passed at the last start and left out this time.
    ///
    /// Returns false if the operator gave a new or empty value, or edited the config file that supplied the old one.
    fn is_dropped(&self, name: &str, value: &str, directory: &Path) -> bool {
        let Some(flag) = self.flag(name) else { return false };
        let is_replaced = self.given(name).is_some_and(|setting| {
            setting.origin == Origin::Flag || !self.last_start.from_flags.contains(name)
        });
        let is_deliberate = is_replaced
            || name == ENDPOINTS
            || self.emptied.iter().any(|emptied| emptied == name)
            || self.last_start.from_files.contains(name);

        !is_deliberate && !self.is_in_effect(flag, name, value, directory)
    }

    fn is_in_effect(&self, flag: &Arg, name: &str, value: &str, directory: &Path) -> bool {
        if is_path(flag) {
            let default = BESIDE_LOCK.iter().find(|(flag, _)| *flag == name);
            let now = self.path(name).or(default.map(|(_, file)| directory.join(file)));
            return now.is_some_and(|now| absolute(now).ok() == absolute(directory.join(value)).ok());
        }

        let now = match (self.get(name), flag.get_default_values()) {
            (Some(_), _) => self.joined(name),
            (None, [default]) => default.to_string_lossy().into_owned(),
            (None, _) => return false,
        };
        now == value || (flag.is_require_equals_set() && switch(now.as_ref()) == switch(value.as_ref()))
    }

    /// Returns true if a typo is the likely reason why startup could not access `file`. That is assumed if the setting that leads to `file`
    /// has changed since the last start, and names a path that does not exist.
    ///
    /// Returns false if that setting is unchanged, or if the cluster lock is missing too. In those cases a disk may simply not be mounted
    /// yet.
    pub(crate) fn is_mistyped_path(&self, file: &Path) -> bool {
        let Some(directory) = self.path("data-dir") else { return false };
        if !self.starts_node() {
            return false;
        }
        let changed_at = |name| directory.join(name).metadata().and_then(|file| file.modified()).ok();
        // This start may have replaced the file since it was read.
        let saved = LastStart::read_or_default(&directory).values;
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

    /// Returns true if `named` is the keystore directory that the node normally uses. Returns false if a flag or environment variable
    /// points this command at a different directory, such as a copy of the keystores.
    pub(crate) fn is_own_keystores(&self, named: &Path) -> bool {
        const FLAG: &str = "validator-keys-dir";
        if !self
            .given(FLAG)
            .is_some_and(|setting| matches!(setting.origin, Origin::Flag | Origin::Variable(_)))
        {
            return true;
        }
        let directory = self.path("data-dir").unwrap_or_default();
        let own_file = file::values_in(&directory.join(names::CONFIGURATION));
        let mut saved = self.last_start.values.clone().into_iter().chain(own_file);
        let own = saved.find(|(name, _)| name == FLAG).map(|(_, value)| value);
        store::config_file::is_same(named, &directory.join(own.as_deref().unwrap_or(names::KEYSTORES)))
    }

    /// Writes `last-start.toml`, and finishes the directory's migration. A failure is only logged, since the node can run without either.
    pub(crate) fn save(&self) {
        let Some(directory) = self.path("data-dir") else { return };
        self.log_reused_flags(&directory.join(names::LAST_START));

        if let Err(error) = self.migration.commit(&directory, self.to_save(&directory)) {
            tracing::info!(topic = "cmd", %error, "Failed to save settings; other commands will need the same flags");
        }
    }

    fn log_reused_flags(&self, path: &Path) {
        let reused = self.taken.iter().filter(|setting| matches!(setting.origin, Origin::LastStart(_)));
        let mut names: BTreeSet<String> = reused.map(|setting| setting.name.clone()).collect();
        if names.contains(ENDPOINTS) {
            tracing::info!(topic = "cmd", "No beacon node given, reusing the settings in {}", path.display());
        }

        names.retain(|name| {
            name != ENDPOINTS && self.last_start.from_flags.contains(name) && !self.migration.keeps(name)
        });
        if !names.is_empty() {
            tracing::info!(
                topic = "cmd",
                "Reusing flags from the last start: {}. To drop one, delete its line in {}",
                flag_list(&names),
                path.display()
            );
        }
    }

    fn to_save(&self, directory: &Path) -> LastStart {
        let whole = |path: &Path| absolute(path).unwrap_or_else(|_| path.into());
        let mut start = LastStart::default();
        start.is_by_up = self.role() == Role::Up;
        for Setting { name, value, origin } in &self.taken {
            // Every command reads the node's own file anyway. The beacon nodes are still saved, to record which ones the saved headers are
            // for.
            let is_in_directory = match origin {
                _ if name == ENDPOINTS => false,
                Origin::NodeFile(_) => true,
                Origin::File(_) => name != "validator-keys-dir" && origin.is_own_file(directory),
                _ => false,
            };
            let is_fleeting =
                name == "validator-keys-password-file" && !is_lasting_file(&whole(value.as_ref()));
            let is_saved = self.is_of_run(name) && !NOT_SAVED.contains(&name.as_str());
            if is_in_directory || is_fleeting || !is_saved || self.joined(name).is_empty() {
                continue;
            }

            if self.flag(name).is_some_and(is_path) {
                // What is inside the directory moves with it.
                let value = whole(value.as_ref());
                let inside = value.strip_prefix(whole(directory)).map(|inside| Path::new(".").join(inside));
                start.values.insert(name.clone(), inside.unwrap_or(value).display().to_string());
            } else {
                start.values.insert(name.clone(), self.joined(name));
            }

            let source = match origin {
                Origin::Flag => &mut start.from_flags,
                Origin::LastStart(_) if self.last_start.from_flags.contains(name) => &mut start.from_flags,
                Origin::File(_) | Origin::CharonFile(_) => &mut start.from_files,
                // A package passes its variables at every start, so one that is gone was removed on purpose.
                Origin::Variable(_) if !self.package_defaults.is_empty() => &mut start.from_files,
                _ => continue,
            };
            source.insert(name.clone());
        }
        start
    }
}

impl Origin {
    /// Returns true if the source is the `phalanx.toml` in the node's directory.
    fn is_own_file(&self, directory: &Path) -> bool {
        match self {
            Origin::File(path) | Origin::NodeFile(path) => {
                store::config_file::is_same(path, &directory.join(names::CONFIGURATION))
            }
            _ => false,
        }
    }
}

/// Returns the first beacon node URL in this directory's `last-start.toml`.
pub(crate) fn first_beacon_node(directory: &Path) -> Option<url::Url> {
    LastStart::read_or_default(directory).values.get(ENDPOINTS)?.split(',').next()?.parse().ok()
}

/// Formats flag names for a message. Values are left out because they may be secrets.
fn flag_list(names: &BTreeSet<String>) -> String {
    Vec::from_iter(names.iter().map(|name| format!("--{name}"))).join(", ")
}

/// Returns true if another process would read the same content from this path. That is not so for `/dev/stdin`, for example: if it were
/// saved as the passphrase file, a later process would read its own standard input as the passphrase.
fn is_lasting_file(path: &Path) -> bool {
    let is_of_process =
        path.starts_with("/proc") || (path.starts_with("/dev") && !path.starts_with("/dev/shm"));
    path.is_file() && !is_of_process
}
