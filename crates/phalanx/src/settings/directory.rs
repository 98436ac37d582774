//! Fills in the remaining settings from the files in the node's directory, and from the defaults that depend on it.

use std::path::{Path, PathBuf};

use store::config_file::is_same;
use store::migrations::{self, Start};
use store::names;

use super::location::Directory;
use super::role::Role;
use super::value::switch;
use super::{Origin, Setting, Settings};
use crate::arguments::P2P_PORT;

impl Settings {
    pub(super) fn read_directory(&mut self) -> anyhow::Result<()> {
        let directory = self.locate()?;
        // A lock or definition that is given as an argument may belong to another cluster or network.
        if self.command.starts_with("cluster ") && !self.other_words.is_empty() {
            return self.offer_last_sources();
        }
        if self.starts_node() {
            migrations::require_known_version(&directory.path)?;
        }

        let own = directory.path.join(names::CONFIGURATION);
        if own.symlink_metadata().is_ok() && !self.has_read(&own) {
            self.read_file(Origin::NodeFile(own))?;
        }
        if let Some(origin) = self.later_file.take() {
            self.read_file(origin)?;
        }
        self.read_fleet(&directory.path)?;
        let repeats = self.read_last_start(&directory.path)?;
        self.offer_last_sources()?;

        self.set_default("private-key-file", &directory.private_key());
        self.is_like_up = match self.role() {
            Role::Up => true,
            Role::ConfigCheck => self.was_started_by_up(),
            Role::Check => self.was_started_by_up() || !(repeats || directory.is_like_charons),
            Role::Run | Role::Other => false,
        };
        if self.is_like_up {
            self.set_default("p2p-tcp-address", format!("0.0.0.0:{P2P_PORT}").as_ref());
        }
        let is_needed = |path: &PathBuf| self.get("web3signer-url").is_none() || custody::has_keystores(path);
        if let Some(keystores) = self.default_keystores(&directory, repeats).filter(is_needed) {
            self.set_default("validator-keys-dir", &keystores);
        }

        self.warn_of_dropped_settings(&directory.path, repeats);
        Ok(())
    }

    pub(super) fn offer_last_sources(&mut self) -> anyhow::Result<()> {
        let start = self.start();
        for (path, entries) in self.migration.release(start, &mut self.warnings) {
            let origin = self.files.iter().find(|origin| origin.file() == Some(&path)).cloned();
            self.offer_entries(entries, &origin.unwrap_or(Origin::File(path)))?;
        }

        self.offer(self.fleet_ports.clone())?;
        self.offer(self.package_defaults.clone())?;
        self.offer_pinned()
    }

    pub(super) fn has_read(&self, path: &Path) -> bool {
        self.files.iter().filter_map(Origin::file).any(|read| is_same(read, path))
    }

    /// Describes the settings so far, for the migration of an older directory.
    pub(super) fn start(&self) -> Start {
        let mut start = Start::default();
        for Setting { name, origin, .. } in &self.taken {
            start.values.insert(name.clone(), self.joined(name));
            if *origin == Origin::Flag {
                start.typed.insert(name.clone());
            } else if origin.node_file().is_some() {
                start.from_directory.insert(name.clone());
            }
        }
        start.values.extend(self.emptied.iter().map(|name| (name.clone(), String::new())));
        start.typed.extend(self.emptied.iter().cloned());

        let of_run = self.program.find_subcommand("run").into_iter().flat_map(|run| run.get_arguments());
        start.lacks = of_run
            .filter_map(|flag| flag.get_long())
            .filter(|name| self.flag(name).is_none())
            .map(str::to_owned)
            .collect();
        start.is_unconfined = self
            .get("confine")
            .is_some_and(|it| it.origin == Origin::Flag && switch(&it.value) == Some(false));
        start
    }

    /// Returns the default for `validator-keys-dir`, if any.
    ///
    /// `phalanx run` normally has none, because it leaves signing to a separate validator client. It takes the node's own keystores only if
    /// `phalanx up` set the node up to sign, the operator pointed at its directory, and the saved settings are not reused.
    fn default_keystores(&self, directory: &Directory, repeats_last_start: bool) -> Option<PathBuf> {
        if !self.describes_node() {
            return Some(directory.keystores());
        }

        let runs_node_of_up = self.has_keystores_of_up
            && directory.is_chosen
            && !repeats_last_start
            && !self.is_settled("validator-keys-dir");
        (self.is_like_up || runs_node_of_up).then(|| directory.path.join(names::KEYSTORES))
    }

    pub(super) fn set_default(&mut self, name: &str, value: &Path) {
        if self.flag(name).is_some() && self.get(name).is_none() {
            self.taken.push(Setting::new(name, value, Origin::Default));
        }
    }
}
