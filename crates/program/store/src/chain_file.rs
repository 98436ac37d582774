//! Provides the chain's constants before any beacon node is queried. They come from a built-in table, or from a file next to the slashing
//! ledger.
//!
//! The constants are not stored in the ledger, so that commands can read them while the node has the ledger locked.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use cluster::Network;
use error_help::Explanation;
use eth::{Announcement, Epoch, Genesis, KnownChain, Spec, Version};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{DataDirectory, Error, directory, names};

/// The maximum size of `chain.json`, which stores the chain's constants and fork schedule. It is normally about 8 kB.
const MAX_BYTES: u64 = 1 << 20;

#[derive(Clone, Debug)]
pub struct ChainFile {
    path: PathBuf,
}

/// The JSON content of the chain file. `genesis` and `spec` use the same format as the Beacon API.
#[derive(Serialize, Deserialize)]
struct Content {
    genesis: Genesis,
    settled_epoch: Epoch,
    spec: BTreeMap<String, Value>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    announcements: Vec<Announcement>,
}

/// Returns the built-in constants of the public network with this genesis fork version, if there are any.
pub fn built_in(network: Version) -> Option<KnownChain> {
    Network::from_fork_version(network)?.chain()
}

impl ChainFile {
    /// Returns a handle for `chain.json` in this data directory. The file stores the chain's constants and fork schedule.
    pub fn of(data: &DataDirectory) -> ChainFile {
        ChainFile { path: data.path(names::CHAIN) }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the constants and forks of the chain with this genesis fork version. They come from the built-in table of public networks,
    /// or from `chain.json`. Returns `None` if neither has the chain.
    ///
    /// If both have the chain:
    ///
    /// - A file with a different genesis validators root is assumed to describe a test chain, and is used unchanged.
    /// - Any other file is used only if it has the built-in constants and agrees on the forks that are known to be final. Such a file can
    ///   add forks that this release does not know.
    ///
    /// # Errors
    /// The chain is not built in, and the file is damaged or belongs to another network.
    pub fn known(&self, network: Version) -> Result<Option<KnownChain>, Error> {
        let read_result = self.read(network);
        let Some(built_in_chain) = built_in(network) else { return read_result };
        let stored = match read_result {
            Ok(Some(stored)) => stored,
            Ok(None) => return Ok(Some(built_in_chain)),
            Err(error) => {
                self.warn_that_ignored(&error.to_string());
                return Ok(Some(built_in_chain));
            }
        };
        let is_test_chain = stored.spec.genesis.genesis_validators_root
            != built_in_chain.spec.genesis.genesis_validators_root;
        if is_test_chain {
            return Ok(Some(stored));
        }
        if let Err(contradiction) = built_in_chain.admit(&stored.spec) {
            self.warn_that_ignored(&contradiction.to_string());
            return Ok(Some(built_in_chain));
        }
        // Each fork schedule is final up to its `settled` epoch. The stored and built-in schedules agree, so use the later epoch.
        let settled = stored.settled.max(built_in_chain.settled);
        Ok(Some(KnownChain { settled, ..stored }))
    }

    /// Logs why the built-in constants are used instead of this file.
    fn warn_that_ignored(&self, why: &str) {
        let path = self.path.display();
        tracing::warn!(topic = "app", %path, why, "Replacing the stored chain config with the built-in one");
    }

    fn read(&self, network: Version) -> Result<Option<KnownChain>, Error> {
        let what = "the saved chain config";
        let path = self.path.clone();
        let invalid = |why: String| {
            Error::Invalid {
            what,
            path: path.clone(),
            why: Explanation::new(why.to_string())
                .help("Delete the file, and the next start will fetch the chain config from --beacon-node-endpoints"),
        }
        };
        let cannot_read =
            |cause| Error::Read { what, path: path.clone(), cause, help: "Check the file's permissions" };
        match fs::metadata(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(cause) => return Err(cannot_read(cause)),
            Ok(file) if file.len() > MAX_BYTES => {
                return Err(invalid(format!(
                    "its size of {} bytes exceeds the limit of {MAX_BYTES}",
                    file.len()
                )));
            }
            Ok(_) => {}
        }
        let json = fs::read(&path).map_err(cannot_read)?;
        parse(&json, network).map(Some).map_err(invalid)
    }

    /// Stores the chain's constants at the node's start. Call this after checking that the slashing protection database belongs to the same
    /// network, and before anything is signed.
    ///
    /// If the constants are built into Phalanx or the file already exists, a failed write is harmless. The function then logs a warning and
    /// returns `Ok`.
    ///
    /// # Errors
    /// The file is missing and cannot be written, and the constants are not built in.
    pub fn write_at_start(&self, chain: &KnownChain) -> Result<(), Error> {
        let is_built_in = built_in(chain.spec.genesis.genesis_fork_version).is_some();
        let Err(error) = self.write(chain) else { return Ok(()) };
        // A failed write is harmless if the constants are built in or already stored. The node then still has them at its next start.
        let are_constants_available = is_built_in || self.path.exists();
        if !are_constants_available {
            return Err(error);
        }
        warn_of_disk(&error);
        Ok(())
    }

    /// Replaces the file atomically and durably.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn write(&self, chain: &KnownChain) -> Result<(), Error> {
        directory::replace_file(&self.path, to_json(chain).as_bytes(), 0o644)
    }
}

/// Serialises `chain` as the content of `chain.json`, the file in which the node stores the chain's genesis data and spec.
pub fn to_json(chain: &KnownChain) -> String {
    let spec = chain.spec.to_api().into_iter().map(|(key, value)| (key, Value::from(value))).collect();
    let content = Content {
        genesis: chain.spec.genesis,
        settled_epoch: chain.settled,
        spec,
        announcements: chain.announcements.clone(),
    };
    serde_json::to_string_pretty(&content).expect("text and numbers always make JSON")
}

/// Parses the output of [`to_json`]. Checks that the chain's genesis fork version is `network`.
///
/// # Errors
/// The content is too long, is damaged, or belongs to another network.
pub fn parse(json: &[u8], network: Version) -> Result<KnownChain, String> {
    if json.len() as u64 > MAX_BYTES {
        return Err(format!("its size of {} bytes exceeds the limit of {MAX_BYTES}", json.len()));
    }
    let Content { genesis, settled_epoch, spec, announcements } =
        serde_json::from_slice(json).map_err(|error| error.to_string())?;
    if genesis.genesis_fork_version != network {
        let found = genesis.genesis_fork_version;
        return Err(format!("its genesis fork version is {found}, but the cluster lock has {network}"));
    }
    let spec = Spec::from_api(&spec, genesis).map_err(|error| error.to_string())?;
    Ok(KnownChain { spec, settled: settled_epoch, announcements })
}

/// Logs that `chain.json`, which caches the chain's constants and fork schedule, could not be written.
pub fn warn_of_disk(error: &dyn std::fmt::Display) {
    tracing::warn!(topic = "app", %error, "Failed to save the fork schedule, will fetch it again on the next start");
}
