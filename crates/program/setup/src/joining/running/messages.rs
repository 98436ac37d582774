//! What a newcomer asks the node that has invited it, and the answers.

use cluster::NodePublicKey;
use net::joining::QueryLimits;
use qbft::PeerIndex;
use reconfiguration::SignedMessage;
use serde::{Deserialize, Serialize};

use crate::joining::message::Member;

/// The two peers of the subprotocol.
pub(super) const INVITER: PeerIndex = PeerIndex(0);
pub(super) const GUEST: PeerIndex = PeerIndex(1);

/// The bytes of a document in one answer. With the rate of questions, this bounds what a guest takes of a node's uplink.
pub(super) const PART_BYTES: usize = 256 << 10;

pub(super) const LIMITS: QueryLimits = QueryLimits { query_bytes: 16 << 10, response_bytes: 1 << 20 };

/// The subprotocol of the invitation with this key.
pub(super) fn subprotocol_name(guest: &NodePublicKey) -> String {
    format!("invitation/{}", const_hex::encode(&guest.to_bytes()[1..9]))
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Document {
    /// The cluster lock.
    Lock,
    /// The signed registrations that have replaced those of the lock.
    Fees,
    /// Who has got signatures of exits. A node of release 0.4.0 does not answer, so it is asked for only after [`JoinResponse`] names it.
    ExitRecord,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Request {
    /// The answer is the bytes from there on. The last part is shorter than [`PART_BYTES`].
    Part { document: Document, from: usize },
    /// The answer is a [`JoinResponse`]. The first record that comes uses the invitation up.
    Join { member: Member, declines: bool },
}

/// Where the suggestion of a newcomer stands.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct JoinResponse {
    /// The suggestion, and then all that was said about it.
    #[serde(rename = "statements")]
    pub(super) messages: Vec<SignedMessage>,
    /// Addresses, each with the position of its operator.
    pub(super) peers: Vec<(u8, String)>,
    /// Why this node cannot join.
    pub(super) refused: Option<String>,
    /// Whether there is a [`Document::ExitRecord`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) has_exit_record: bool,
}

pub(super) fn to_json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("it is representable in JSON")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_encodings_never_change() {
        for json in [
            r#"{"part":{"document":"lock","from":0}}"#,
            r#"{"part":{"document":"fees","from":262144}}"#,
            r#"{"part":{"document":"exit_record","from":0}}"#,
            r#"{"join":{"member":{"record":"enr:a","addresses":["a:1"]},"declines":false}}"#,
        ] {
            assert_eq!(to_json(&serde_json::from_str::<Request>(json).expect("it is read")), json.as_bytes());
        }
        for json in [
            r#"{"statements":[],"peers":[[2,"a:1"]],"refused":null}"#,
            r#"{"statements":[],"peers":[],"refused":null,"has_exit_record":true}"#,
        ] {
            assert_eq!(
                to_json(&serde_json::from_str::<JoinResponse>(json).expect("it is read")),
                json.as_bytes()
            );
        }
        let key = cluster::NodeKey::from_bytes(&[1; 32]).expect("a key").public_key();
        assert_eq!(subprotocol_name(&key), "invitation/1b84c5567b126440");
    }
}
