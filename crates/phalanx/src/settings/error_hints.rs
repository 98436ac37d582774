//! Improves an error's message or help text when the real cause is the state of the data directory: it has no node, the node has never
//! started, or it is already running.

use std::io::ErrorKind;
use std::path::PathBuf;

use clap::error::{ContextKind, ContextValue};
use error_help::{About, Explanation};
use store::names;

use super::Settings;
use super::beacon_nodes::ENDPOINTS;
use super::role::Role;

pub(crate) const RESTORE: &str = "To restore a node from a backup: phalanx restore FILE";

/// The paths of the node's directory, cluster lock and ledger according to the settings, and whether a node exists there.
struct Place {
    directory: PathBuf,
    lock: PathBuf,
    ledger: PathBuf,
    has_node: bool,
    /// True if `directory` does not seem to belong to a node at all: there is neither a cluster lock nor a slashing DB, and `lock-file` is
    /// not set. An error about a missing lock or slashing DB is then replaced with "No node found".
    is_vacant: bool,
}

impl Place {
    fn no_node(&self) -> Explanation {
        let directory = self.directory.display();
        if self.directory.join(names::SET_UP).exists() {
            return Explanation::new(format!("Setup has not finished in {directory}"))
                .help("check the terminal running `phalanx up`, or run that command again");
        }
        Explanation::new(format!("No node found in {directory}"))
            .help("change to the node's data directory, or set it with --data-dir")
    }

    fn with_taken_port(&self, error: Explanation) -> Explanation {
        if custody::SqliteStore::is_in_use(&self.ledger) {
            return Explanation::new(format!("the node in {} is already running", self.directory.display()))
                .help("Check it with `phalanx status`")
                .help("To restart it, stop it first");
        }
        // A node has its ports before it has its ledger.
        if self.directory.join(names::LAST_START).exists() {
            return error.help(
                "The other program may be another instance of this node, which must never run twice. Check with `phalanx status`",
            );
        }
        error
    }
}

impl Settings {
    /// Rewords `error`, or adds help to it, if the likely cause is the state of the data directory:
    ///
    /// - If the directory has no node's files, a missing cluster lock, slashing DB or node status becomes "No node found".
    /// - If a starting node finds its port taken, the error says whether the same node is, or may be, running already.
    pub(crate) fn with_help(&self, error: Explanation) -> Explanation {
        let Some(place) = self.place() else { return error };
        if place.has_node && *error.about == About::TakenPort && self.starts_node() {
            return place.with_taken_port(error);
        }
        if !place.is_vacant || self.role() == Role::Up {
            return error;
        }

        match &*error.about {
            About::MissingLedger(_) => place.no_node(),
            About::MissingStatus if self.given("monitoring-address").is_none() => place.no_node(),
            About::File(file) if *file == place.lock => place.no_node(),
            About::File(file) if file.starts_with(&place.directory) && *file != place.directory => {
                error.help(place.no_node().to_string())
            }
            _ => error,
        }
    }

    /// Returns help text if clap's error `usage` says that `--beacon-node` is required.
    ///
    /// A node saves its settings when it starts, so the operator can normally omit the flag. The help says why that did not work: the data
    /// directory has no saved settings, or has no node's files at all. Returns `None` for other errors, or if the reason is unclear.
    pub(crate) fn help_for_missing_beacon_node(&self, usage: &clap::Error) -> Option<String> {
        let place = self.place()?;
        if !self.lacks_beacon_node(usage) {
            return None;
        }

        if place.has_node {
            let directory = place.directory.display();
            return Some(format!(
                "No saved settings found in {directory}, so set the beacon node with --beacon-node"
            ));
        }
        if place.is_vacant { Some(place.no_node().to_string()) } else { None }
    }

    /// Returns the error to show when `phalanx up` is run without `--beacon-node`, and no Phalanx node has been set up in the data
    /// directory. Returns `None` for any other usage error.
    pub(crate) fn missing_node_to_set_up(&self, usage: &clap::Error) -> Option<Explanation> {
        let place = self.place()?;
        if !place.is_vacant || self.role() != Role::Up || !self.lacks_beacon_node(usage) {
            return None;
        }

        let error = Explanation::new(format!(
            "no beacon node given, and no existing node found in {}",
            place.directory.display()
        ));
        Some(error.help("To set up a node, pass its beacon node with --beacon-node").help(RESTORE))
    }

    /// Returns true if the error is about a missing beacon node flag. Compares against the flag's usage string, with its `<URL>`
    /// placeholder, because clap's error does not contain the flag's ID.
    fn lacks_beacon_node(&self, usage: &clap::Error) -> bool {
        let Some(ContextValue::Strings(missing)) = usage.get(ContextKind::InvalidArg) else { return false };
        usage.kind() == clap::error::ErrorKind::MissingRequiredArgument
            && missing.contains(&format!("--{ENDPOINTS} <URL>"))
    }

    /// Returns the paths at which the current subcommand expects the node's data directory, cluster lock and slashing DB. The result also
    /// says whether the lock file exists, which shows that a node has been set up.
    ///
    /// Returns `None` if the subcommand does not operate on a node, or has no permission to look for the lock.
    fn place(&self) -> Option<Place> {
        let directory = self.path("data-dir")?;
        let lock = self.path("lock-file")?;
        let has_node = match lock.try_exists() {
            Err(cause) if cause.kind() == ErrorKind::PermissionDenied => return None,
            found => found.unwrap_or(false),
        };

        let ledger = self.path("slashing-ledger-file").unwrap_or_else(|| lock.with_file_name(names::LEDGER));
        let is_vacant = !has_node && self.given("lock-file").is_none() && !ledger.exists();
        Some(Place { directory, lock, ledger, has_node, is_vacant })
    }
}
