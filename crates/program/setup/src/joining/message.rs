//! The requests and responses of the nodes while operators join, in JSON.

use cluster::Enr;
use net::peers;
use serde::{Deserialize, Serialize};

/// Addresses of one node, at most, and their longest text.
pub(super) const MAX_ADDRESSES: usize = 8;
const MAX_ADDRESS: usize = 200;

/// The most characters of a nickname.
const MAX_NICKNAME: usize = 32;

/// A node, as it presents itself. With an empty record it takes no place, and only gets the terms.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Member {
    /// Its record, which its key has signed.
    pub(super) record: String,
    /// Where it can be reached: `host:port`, or a multiaddr.
    pub(super) addresses: Vec<String>,
    /// What its operator wants to be called.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(super) nickname: String,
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
            self.record.parse().map_err(|error| format!("invalid node record (ENR): {error}"))?;
        self.addresses.retain(|address| is_usable_address(address));
        self.addresses.truncate(MAX_ADDRESSES);
        self.nickname = self.nickname.chars().take(MAX_NICKNAME).collect();
        Ok((self, record))
    }
}

/// The request of an invited node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Request {
    pub(super) member: Member,
    /// Whether it already has the terms.
    #[serde(rename = "knows_terms")]
    pub(super) knows_params: bool,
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
    #[serde(rename = "terms")]
    pub(super) params: Option<String>,
    /// The nodes that have joined, by position.
    pub(super) members: Vec<Option<Member>>,
    /// Why the set-up has ended for all.
    pub(super) stopped: Option<String>,
    /// Why this node cannot join.
    pub(super) refused: Option<String>,
    /// For how many more seconds the first operator's node waits for the missing operators.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) expires_in: Option<u32>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_that_release_8878174_lacks_are_optional() {
        let request =
            r#"{"member":{"record":"","addresses":[]},"knows_terms":false,"declines":false,"differs":false}"#;
        assert_eq!(
            serde_json::from_str::<Request>(request).expect("it is read").to_bytes(),
            request.as_bytes()
        );
        let earlier =
            r#"{"terms":null,"members":[{"record":"r","addresses":[]}],"stopped":null,"refused":null}"#;
        let mut response: Response = serde_json::from_str(earlier).expect("it is read");
        response.expires_in = Some(5);
        response.members[0].as_mut().expect("a member").nickname = "anna".to_owned();
        assert_eq!(
            serde_json::to_string(&response).expect("JSON"),
            r#"{"terms":null,"members":[{"record":"r","addresses":[],"nickname":"anna"}],"stopped":null,"refused":null,"expires_in":5}"#
        );
    }
}
