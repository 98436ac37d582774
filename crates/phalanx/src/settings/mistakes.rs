//! Decides which mistakes in a config file stop a command.
//!
//! A starting node stops at an unreadable file or an invalid value, because the default is often the less safe choice. Other commands, such
//! as `status`, `exit` and `backup`, skip the broken line, because they are needed most when the node does not start.

use store::names;

use super::{Origin, Settings};
use crate::errors::wrong_usage;

/// The settings without which a node is just as safe. The addresses of peers and relays may come from other operators, who must not be able
/// to stop this node.
const HARMLESS: [&str; 8] =
    ["nickname", "graffiti", "peer-names", "log-color", "notify", "heartbeat", "p2p-peers", "p2p-relays"];

/// Without one of these, a command could work on another node or ledger.
const LOCATIONS: [&str; 3] = ["data-dir", "lock-file", "slashing-ledger-file"];

/// Treating this setting as unset would open the validator API to any client.
pub(super) const CLIENT_CA_FILE: &str = "vc-tls-client-ca-file";

impl Origin {
    /// Whether this is a file in a node's directory, or its fleet's, from wherever the command reads it.
    pub(super) fn is_of_node(&self) -> bool {
        self.node_file().is_some()
            || matches!(self, Origin::File(path) if path.with_file_name(names::LOCK).exists())
    }
}

impl Settings {
    /// Whether the command goes on, with a warning, if the value of `name` is invalid.
    pub(super) fn can_skip_value(&self, name: &str, origin: &Origin) -> bool {
        if self.describes_node() {
            origin.is_of_node() && HARMLESS.contains(&name)
        } else {
            self.can_skip_line(name, origin)
        }
    }

    /// Whether the command goes on, with a warning, if no command has the setting `name`.
    pub(super) fn can_skip_key(&self, name: &str, origin: &Origin) -> bool {
        if self.describes_node() { origin.is_of_node() } else { self.can_skip_line(name, origin) }
    }

    /// Whether the command goes on, with a warning, if it cannot parse the line with this key.
    pub(super) fn can_skip_line(&self, key: &str, origin: &Origin) -> bool {
        if self.describes_node()
            || !self.has_directory()
            || matches!(origin, Origin::Flag | Origin::Variable(_))
        {
            return false;
        }
        if origin.node_file().is_some() {
            return true;
        }

        // Without its `output-dir`, for example, `exit sign` would publish the exit.
        let meant = if self.flag(key).is_some() {
            Some(key.to_owned())
        } else {
            self.similar_flag(&self.command, key)
        };
        meant.is_none_or(|name| {
            let is_location = LOCATIONS.contains(&name.as_str());
            self.is_settled(&name) || (self.is_of_run(&name) && !is_location)
        })
    }

    /// Compose files pass an empty variable for one that is missing, so an empty client CA counts as unset unless the API has TLS.
    pub(super) fn require_client_ca(&self) -> anyhow::Result<()> {
        match &self.empty_client_ca {
            Some(setting) if self.get("vc-tls-cert-file").is_some() && self.get(CLIENT_CA_FILE).is_none() => {
                let error = error_help::Explanation::new(format!("{setting} is empty"));
                Err(wrong_usage(error.help("set it, or remove it to let any client use the validator API")))
            }
            _ => Ok(()),
        }
    }
}
