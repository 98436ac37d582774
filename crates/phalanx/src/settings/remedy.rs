//! Corrects the remedy of an error whose true cause is the place: no node is here, it has never started, or it runs already.

use std::io::ErrorKind;

use store::names;

use super::Settings;
use super::rules::Rule;
use crate::terminal::one_line;

pub(crate) const RESTORE: &str = "To bring back a node from its backup: phalanx restore FILE";

impl Settings {
    /// The text of an error, or a better one.
    pub(crate) fn with_remedy(&self, error: String) -> String {
        let (Some(directory), Some(lock)) = (self.path("data-dir"), self.path("lock-file")) else {
            return error;
        };
        let has_node = match lock.try_exists() {
            Err(cause) if cause.kind() == ErrorKind::PermissionDenied => return error,
            found => found.unwrap_or(false),
        };
        let lacks_beacon_node =
            error.contains("not provided") && error.contains("--beacon-node-endpoints <URL>");
        let has_taken_port =
            self.follows(Rule::StartsNode) && error.contains("Stop the program that uses it");
        let ledger = self.path("slashing-ledger-file").unwrap_or_else(|| lock.with_file_name(names::LEDGER));
        let has_started = directory.join(names::LAST_START).exists();
        let is_being_set_up = directory.join(names::SET_UP).exists();
        let directory = one_line(&directory.display().to_string());
        let lock = lock.display().to_string();
        let no_node = if is_being_set_up {
            format!(
                "The set-up in {directory} is not finished: see the terminal of `phalanx up`, or run that command again"
            )
        } else {
            format!(
                "There is no node in {directory}: go into the node's directory, or name it with --data-dir"
            )
        };
        let finds_no_status =
            error.contains("cannot get the node's status") && self.given("monitoring-address").is_none();
        match has_node {
            true if has_taken_port && custody::SqliteStore::is_in_use(&ledger) => {
                format!(
                    "error: the node in {directory} runs already: `phalanx status` shows it. To restart it, stop it first"
                )
            }
            // A node has its ports before it has its ledger.
            true if has_taken_port && has_started => {
                format!(
                    "{error}\nThat program may be this very node, which must not run twice: `phalanx status` shows it"
                )
            }
            true if lacks_beacon_node => {
                format!(
                    "{error}\nNo start of the node is saved in {directory}, so name its beacon node with --beacon-node"
                )
            }
            true => error,
            // A node that has only lost its lock needs the error itself.
            false if self.given("lock-file").is_some() || ledger.exists() => error,
            false if self.follows(Rule::SetsUpNode) && lacks_beacon_node => {
                format!(
                    "error: there is no node in {directory}. To set one up, name its beacon node with --beacon-node. {RESTORE}"
                )
            }
            false if self.follows(Rule::SetsUpNode) => error,
            false if error.contains(&lock) || error.contains("no slashing ledger at") || finds_no_status => {
                format!("error: {no_node}")
            }
            false if lacks_beacon_node || error.contains(&format!("{directory}/")) => {
                format!("{error}\n{no_node}")
            }
            false => error,
        }
    }
}
