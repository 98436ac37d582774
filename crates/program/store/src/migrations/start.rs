//! The settings of a start, and how the old lines depended on them.

use std::collections::{BTreeMap, BTreeSet};

use crate::config_file::{Entry, PINNED, PINNED_TO};

pub(super) const ENDPOINTS: &str = "beacon-node-endpoints";
pub(super) const FALLBACKS: &str = "fallback-beacon-node-endpoints";
pub(super) const SPARES: &str = "spare-beacon-node-endpoints";
pub(super) const HEADERS: &str = "beacon-node-headers";
pub(super) const SIGNERS: &str = "web3signer-url";

pub(super) const SIGNER_FILES: &[&str] =
    &["web3signer-ca-file", "web3signer-cert-file", "web3signer-key-file"];
pub(super) const COUNTS: &[&str] = &["beacon-node-quorum", "beacon-node-clients"];

/// The addresses that may be wrong after a restore.
pub(super) const MACHINE: &[&str] = &[
    "p2p-external-ip",
    "p2p-external-hostname",
    "p2p-tcp-address",
    "p2p-udp-address",
    "monitoring-address",
    "validator-api-address",
];

/// If one of the first settings of a pair changed, 0.7.0 forgot the flags in the second. That kept credentials from reaching other servers.
pub(super) const DEPENDENTS: [(&[&str], &[&str]); 4] = [
    (&[ENDPOINTS, FALLBACKS, SPARES], &[HEADERS]),
    (&[ENDPOINTS, FALLBACKS, SPARES], COUNTS),
    (&[HEADERS], &[FALLBACKS, SPARES]),
    (&[SIGNERS], SIGNER_FILES),
];

/// The settings that a command has loaded so far. Does not implement `Debug`, because values may be secrets.
#[derive(Clone, Default)]
pub struct Start {
    /// The values by flag name. A flag that clears a setting has an empty one.
    pub values: BTreeMap<String, String>,
    pub typed: BTreeSet<String>,
    pub from_directory: BTreeSet<String>,
    /// The node's settings that the command does not take.
    pub lacks: BTreeSet<String>,
    /// Whether the command line turns the sandbox off.
    pub is_unconfined: bool,
}

impl Start {
    pub(super) fn value(&self, name: &str) -> &str {
        self.values.get(name).map_or("", String::as_str)
    }

    /// Returns the flags that 0.7.0 forgot because of another flag on the command line.
    pub(super) fn contradicted(&self) -> Vec<&'static str> {
        let has_address =
            self.typed.contains("validator-api-address") && !self.value("validator-api-address").is_empty();
        let all = [(has_address, "no-validator-api"), (self.is_unconfined, "require-confinement")];
        all.into_iter().filter_map(|(is_contradicted, name)| is_contradicted.then_some(name)).collect()
    }
}

/// Returns the key under which a migrated setting is written. These keys keep a new API key from an old fallback, and an old key from a new
/// beacon node. 0.8.0 ignores them, so it sends nothing before it has refused the directory.
pub(super) fn key_of(name: &str) -> String {
    if [HEADERS, FALLBACKS, SPARES].contains(&name) { format!("{PINNED}{name}") } else { name.to_owned() }
}

/// Returns the setting that lists the beacon nodes of this start.
pub(super) fn pin(start: &Start) -> Entry {
    let lists = [ENDPOINTS, FALLBACKS, SPARES].map(|name| start.value(name));
    let items = lists.into_iter().filter(|list| !list.is_empty()).map(str::to_owned).collect();
    Entry { name: PINNED_TO.to_owned(), items }
}
