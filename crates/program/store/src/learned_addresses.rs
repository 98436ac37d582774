//! The network addresses that a node has learned from its connections. They let the node find a peer that has moved since setup.
//!
//! The addresses are only hints, because every connection authenticates the peer's key. So a damaged file is silently replaced, and backups
//! omit the file.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use serde::{Deserialize, Serialize};

use crate::{DataDirectory, Error, json_file, names};

/// The maximum size of the file in which a node stores the network addresses that it has learned from its peer connections.
const MAX_BYTES: usize = 1 << 20;

/// The network addresses of a node and its peers, as learned from their connections and stored on disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LearnedAddresses {
    /// The public address at which peers last saw this node.
    pub own: Option<Ipv4Addr>,
    /// Each node's multiaddrs. A node's position in the lock can shift when the operators change, so the map identifies nodes by public
    /// key.
    pub peers: BTreeMap<String, Vec<String>>,
}

impl LearnedAddresses {
    /// Reads the peers' network addresses that the node has learned from earlier connections. A missing or damaged file gives no addresses.
    pub fn read(data: &DataDirectory) -> LearnedAddresses {
        json_file::read_if_intact(&data.path(names::LEARNED_ADDRESSES), MAX_BYTES).unwrap_or_default()
    }

    pub fn write(&self, data: &DataDirectory) -> Result<(), Error> {
        json_file::write(&data.path(names::LEARNED_ADDRESSES), self, 0o644)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_form_never_changes_and_a_damaged_file_is_empty() {
        let place = tempfile::tempdir().expect("a directory");
        let (data, file) = (DataDirectory::at(place.path()), place.path().join("learned-addresses.json"));
        let json = r#"{"own":"192.0.2.1","peers":{"0x02":["/ip4/192.0.2.2/udp/3610/quic-v1"]}}"#;
        std::fs::write(&file, json).expect("written");
        LearnedAddresses::read(&data).write(&data).expect("written");
        assert_eq!(std::fs::read_to_string(&file).expect("read"), json);
        std::fs::write(&file, &json[..30]).expect("written");
        assert_eq!(LearnedAddresses::read(&data), LearnedAddresses::default());
    }
}
