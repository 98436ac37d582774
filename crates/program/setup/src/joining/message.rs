//! The JSON requests and responses that invitees and the creator exchange during cluster setup.

use cluster::Enr;
use net::peers;
use serde::{Deserialize, Serialize};

/// Maximum number of addresses per node. `MAX_ADDRESS` limits the length of each.
pub(super) const MAX_ADDRESSES: usize = 8;
const MAX_ADDRESS: usize = 200;

/// Maximum length of a nickname, in characters.
const MAX_NICKNAME: usize = 32;

/// The details that a node sends about itself when it joins. A node that sends an empty `record` (ENR) only asks for the cluster
/// parameters, and is not added to the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Member {
    pub(super) record: String,
    /// The node's addresses. Each is `host:port` or a multiaddr.
    pub(super) addresses: Vec<String>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(super) nickname: String,
}

/// Returns true if an address from another operator is dialable, and safe to put in a list in a flag or configuration file. A multiaddr may
/// contain any character, including the comma that separates list items.
pub fn is_usable_address(address: &str) -> bool {
    let is_plain = |character: char| character.is_ascii_alphanumeric() || ".-_:/[]%".contains(character);
    address.len() <= MAX_ADDRESS
        && address.chars().all(is_plain)
        && peers::multiaddr(address).is_ok_and(|address| net::is_dialable(&address))
}

impl Member {
    /// Returns this member with sanitised fields, together with its parsed node record (ENR). Drops unusable addresses, keeps at most
    /// `MAX_ADDRESSES` of the rest, and cuts the nickname to `MAX_NICKNAME` characters. Fails if the ENR is invalid.
    pub(super) fn read(mut self) -> Result<(Member, Enr), String> {
        let record: Enr =
            self.record.parse().map_err(|error| format!("invalid node record (ENR): {error}"))?;
        self.addresses.retain(|address| is_usable_address(address));
        self.addresses.truncate(MAX_ADDRESSES);
        self.nickname = self.nickname.chars().take(MAX_NICKNAME).collect();
        Ok((self, record))
    }
}

/// An invited node's request to the node that is creating a new cluster. It asks for the cluster parameters, asks to join, or declines.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Request {
    pub(super) member: Member,
    #[serde(rename = "knows_terms")]
    pub(super) knows_params: bool,
    pub(super) declines: bool,
    /// True if the invited node refuses to join because of what the cluster's creator sent. The cluster parameters or the node list were
    /// invalid, or contradicted the invitation or an earlier response.
    #[serde(default)]
    pub(super) differs: bool,
}

impl Request {
    pub(super) fn to_bytes(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("it is representable in JSON")
    }
}

/// The response to an invited node's `Request`, sent by the node that is creating the new cluster. It reports the current state of setup.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Response {
    /// The proposed `ClusterParams`, such as the threshold and the number of validators, as JSON. `None` if the requesting node already has
    /// them.
    #[serde(rename = "terms")]
    pub(super) params: Option<String>,
    /// The new cluster's nodes, by operator index. An entry is `None` if that operator has not joined yet.
    pub(super) members: Vec<Option<Member>>,
    /// The reason why setup was aborted for all operators, if it was.
    pub(super) stopped: Option<String>,
    /// The reason why the requesting node cannot join, if it was rejected.
    pub(super) refused: Option<String>,
    /// The seconds until the first of the unused invitations expires, at which point setup stops waiting for operators to join. `None` if
    /// all have joined.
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
