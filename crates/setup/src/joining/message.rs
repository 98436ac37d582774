//! The requests and responses of the nodes while operators join, in JSON.

use cluster::Enr;
use net::peers;
use serde::{Deserialize, Serialize};

/// Addresses of one node, at most, and their longest text.
pub(super) const MAX_ADDRESSES: usize = 8;
const MAX_ADDRESS: usize = 200;

/// A node, as it presents itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Member {
    /// Its record, which its key has signed.
    pub(super) record: String,
    /// Where it can be reached: `host:port`, or a multiaddr.
    pub(super) addresses: Vec<String>,
}

/// Whether an address that another operator has sent can be dialled, and can stand in a list of a flag or of a
/// configuration file. A multiaddr may contain any character, such as the comma that ends an item of a list.
pub fn is_usable_address(address: &str) -> bool {
    let is_plain = |character: char| character.is_ascii_alphanumeric() || ".-_:/[]%".contains(character);
    address.len() <= MAX_ADDRESS
        && address.chars().all(is_plain)
        && peers::multiaddr(address).is_ok_and(|address| net::is_dialable(&address))
}

impl Member {
    /// The record, and only addresses that can be used.
    pub(super) fn read(mut self) -> Result<(Member, Enr), String> {
        let record: Enr =
            self.record.parse().map_err(|error| format!("its node record is invalid: {error}"))?;
        self.addresses.retain(|address| is_usable_address(address));
        self.addresses.truncate(MAX_ADDRESSES);
        Ok((self, record))
    }
}

/// The request of an invited node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Request {
    pub(super) member: Member,
    /// Whether it already has the terms.
    pub(super) knows_terms: bool,
    /// Whether its operator refuses what all would agree on.
    pub(super) declines: bool,
    /// Whether it declines because the terms or the nodes are not those that it received before.
    #[serde(default)]
    pub(super) differs: bool,
}

impl Request {
    pub(super) fn to_bytes(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("it is representable in JSON")
    }
}

/// The response of the first operator's node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Response {
    /// The terms, if the node asked for them.
    pub(super) terms: Option<String>,
    /// The nodes that have joined, by position.
    pub(super) members: Vec<Option<Member>>,
    /// Why the set-up has ended for all.
    pub(super) stopped: Option<String>,
    /// Why this node cannot join.
    pub(super) refused: Option<String>,
}
