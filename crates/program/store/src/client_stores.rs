//! Recognises a validator client's own slashing protection database by its name, so that an error can say how to export it.

use std::path::Path;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientStore {
    pub client: &'static str,
    /// The command that writes the database's content as an EIP-3076 file.
    pub export: &'static str,
    names: &'static [&'static str],
}

/// The subdirectories of a client's data directory that may hold its database.
const PLACES: [&str; 4] = ["", "validators", "validator", "direct"];

impl ClientStore {
    pub const ALL: [ClientStore; 5] = [
        ClientStore {
            client: "Lighthouse",
            export: "lighthouse account validator slashing-protection export history.json",
            names: &["slashing_protection.sqlite"],
        },
        ClientStore {
            client: "Lodestar",
            export: "lodestar validator slashing-protection export --file history.json",
            names: &["validator-db"],
        },
        ClientStore {
            client: "Nimbus",
            export: "nimbus_beacon_node slashingdb export history.json",
            names: &["slashing_protection.sqlite3"],
        },
        ClientStore {
            client: "Prysm",
            export: "validator slashing-protection-history export --datadir DIR --slashing-protection-export-dir .",
            names: &["validator.db", "validator-client-data"],
        },
        ClientStore {
            client: "Teku",
            export: "teku slashing-protection export --to history.json",
            names: &["slashprotection"],
        },
    ];

    /// Returns the database that `path` is, is a file of, or contains.
    pub fn at(path: &Path) -> Option<ClientStore> {
        let matches = |name: &&str| {
            path.ancestors().take(2).any(|path| path.ends_with(name))
                || PLACES.iter().any(|place| path.join(place).join(name).exists())
        };
        ClientStore::ALL.into_iter().find(|store| store.names.iter().any(matches))
    }
}
