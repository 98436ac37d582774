//! Applies shared settings and port assignments to a node in a fleet: a directory that holds one operator's nodes in several clusters.

mod admission;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;

use store::config_file::{flag_name, quoted};
use store::last_start::LastStart;
use store::names;

use super::beacon_nodes::ENDPOINTS;
use super::file::values_in;
use super::{Origin, Setting, Settings};
use crate::arguments::values::listen_address;
use crate::fleet::{Fleet, Ports};

const MONITORING: &str = "monitoring-address";
const ADDRESSES: [&str; 4] = ["p2p-tcp-address", "p2p-udp-address", MONITORING, "validator-api-address"];

/// The settings that must be unique to each node, and so are ignored in `fleet.toml`.
pub(crate) const OF_ONE_NODE: [&str; 12] = [
    "data-dir",
    "lock-file",
    "private-key-file",
    "slashing-ledger-file",
    "overrides-file",
    "proposer-config-file",
    "validator-keys-dir",
    "log-output-path",
    "p2p-tcp-address",
    "p2p-udp-address",
    "validator-api-address",
    MONITORING,
];

impl Settings {
    /// Reads the shared settings in `fleet.toml` and this node's assigned ports, if `directory` is part of a fleet (one operator's nodes in
    /// several clusters).
    ///
    /// From highest to lowest, the precedence is: the node's own config file, `fleet.toml`, the values saved in `last-start.toml`, the
    /// assigned ports.
    pub(super) fn read_fleet(&mut self, directory: &Path) -> anyhow::Result<()> {
        let Some((fleet, name)) = Fleet::around(directory) else { return Ok(()) };
        let path = fleet.settings_file();
        let starts = self.is_one_of(&["up", "run"]);
        let ports = if starts {
            fleet.admit(&name).map(Some)
        } else {
            fleet.ports().map(|all| all.get(&name).copied())
        };
        let ports = match ports {
            Err(error) if !self.describes_node() => {
                self.warnings.push(crate::errors::in_full(&error));
                None
            }
            ports => ports?,
        };

        let origin = Origin::NodeFile(path.clone());
        let (_, mut entries) = self.parse_file(&origin, &path)?;
        for entry in entries.extract_if(.., |entry| OF_ONE_NODE.contains(&entry.name.as_str())) {
            self.warnings
                .push(format!("ignoring {} in {origin}, because each node needs its own value", entry.name));
        }
        self.offer_entries(entries, &origin)?;

        let addresses = ports.into_iter().flat_map(|ports| {
            [
                ("p2p-tcp-address", ports.peers()),
                (MONITORING, ports.monitoring()),
                ("validator-api-address", ports.validator_api()),
            ]
        });
        for (flag, address) in addresses {
            self.fleet_ports.push(Setting::new(
                flag,
                address.to_string(),
                Origin::NodeFile(fleet.ports_file()),
            ));
        }
        Ok(())
    }
}

/// Returns the monitoring address of the node in `directory`. The address comes from the node's `phalanx.toml`, or else its
/// `last-start.toml`, or else its assigned `ports`. Returns `None` if none of them has one.
///
/// No other sources are read, because fully resolving the settings of hundreds of nodes would take seconds.
pub(crate) fn monitoring_address(directory: &Path, ports: Option<Ports>) -> Option<SocketAddr> {
    own_addresses(directory, &[MONITORING]).first().copied().or(ports.map(Ports::monitoring))
}

/// Returns the addresses that the node's `phalanx.toml` and `last-start.toml` set for these flags.
fn own_addresses(directory: &Path, flags: &[&str]) -> Vec<SocketAddr> {
    let mut settings = LastStart::read_or_default(directory).values;
    settings.extend(values_in(&directory.join(names::CONFIGURATION)));
    let lists = flags.iter().filter_map(|flag| settings.get(*flag));
    lists.flat_map(|list| list.split(',')).filter_map(|address| listen_address(address).ok()).collect()
}

/// Forgets the saved listen addresses of a node that has just joined the fleet, if its next start will not reuse them. The fleet's commands
/// would otherwise look for the node at those addresses. Returns their flags.
pub(crate) fn forget_unused_addresses(fleet: &Fleet, directory: &Path) -> anyhow::Result<Vec<&'static str>> {
    let mut configured =
        values_in(&fleet.settings_file()).chain(values_in(&directory.join(names::CONFIGURATION)));
    if !configured.any(|(name, _)| name == ENDPOINTS || name == "beacon-node") {
        return Ok(Vec::new());
    }

    let mut saved = LastStart::read_or_default(directory);
    let mut flags = ADDRESSES.to_vec();
    flags.retain(|flag| !saved.is_kept(flag) && saved.values.remove(*flag).is_some());
    if !flags.is_empty() {
        saved.write(directory)?;
    }
    Ok(flags)
}

/// The result of merging a backed-up `fleet.toml` into the current one.
pub(crate) struct Merged {
    /// The new content of `fleet.toml` after a restore from backup. Settings that only the backed-up file has come first, followed by the
    /// current file's text, unchanged.
    pub(crate) text: String,
    /// The names of the settings that the merge adds to `fleet.toml`, because only the backup has them.
    pub(crate) added: Vec<String>,
    /// The settings whose value in the backed-up `fleet.toml` differs from that in the current file. The current value is kept.
    pub(crate) differing: Vec<String>,
}

/// Merges a backup of `fleet.toml`, the settings that an operator's nodes share, into the current text `present`. If both set the same key,
/// the current value wins. Returns `None` if either text is not valid TOML.
pub(crate) fn merge(present: &str, backed_up: &str) -> Option<Merged> {
    let known: toml::Table = toml::from_str(present).ok()?;
    let known: BTreeMap<String, toml::Value> =
        known.into_iter().map(|(key, value)| (flag_name(&key), value)).collect();
    let mut lacking: toml::Table = toml::from_str(backed_up).ok()?;
    let mut differing = Vec::new();
    lacking.retain(|key, value| {
        let Some(present_value) = known.get(&flag_name(key)) else { return true };
        if present_value != value {
            differing.push(key.to_owned());
        }
        false
    });
    let added: Vec<String> = lacking.keys().cloned().collect();
    let text = if known.is_empty() {
        // The backup's comments come along.
        format!("{backed_up}\n{present}").trim_end().to_owned() + "\n"
    } else {
        let lines: String =
            lacking.iter().map(|(key, value)| format!("{} = {}\n", flag_name(key), in_toml(value))).collect();
        format!("# From the fleet's backup.\n{lines}\n{present}")
    };
    Some(Merged { text, added, differing })
}

/// Formats a setting's value, a scalar or a list of scalars, as TOML.
fn in_toml(value: &toml::Value) -> String {
    match value {
        toml::Value::Array(items) => {
            format!("[{}]", items.iter().map(in_toml).collect::<Vec<_>>().join(", "))
        }
        toml::Value::Boolean(flag) => flag.to_string(),
        toml::Value::Integer(number) => number.to_string(),
        toml::Value::Float(number) => number.to_string(),
        other => quoted(other.as_str().unwrap_or_default()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_adds_the_settings_that_a_fleet_lacks_and_changes_none() {
        let backed_up = "# Mine\nbeacon_node_endpoints = [\"http://old\"]\nnotify = [\"http://a\", \"http://b\"]\nbuilder-api = true\n";
        let merged = merge("beacon-node-endpoints = [\"http://new\"]\n", backed_up).expect("both are TOML");
        assert_eq!(
            merged.text,
            "# From the fleet's backup.\nbuilder-api = true\nnotify = [\"http://a\", \"http://b\"]\n\nbeacon-node-endpoints = [\"http://new\"]\n"
        );
        assert_eq!((merged.added.len(), merged.differing), (2, vec!["beacon_node_endpoints".to_owned()]));
        assert_eq!(merge("", backed_up).expect("both are TOML").text, backed_up);
        assert!(merge("graffiti = hello", backed_up).is_none());
    }
}
