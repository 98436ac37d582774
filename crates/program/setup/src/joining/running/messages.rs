//! The requests that a joining node sends to the inviting node of a running cluster, and the responses.

use cluster::NodePublicKey;
use net::joining::QueryLimits;
use qbft::PeerIndex;
use reconfiguration::SignedMessage;
use serde::{Deserialize, Serialize};

use crate::joining::message::Member;

/// The inviting node's peer index on the connection over which a joining node sends its requests. That connection has only two parties: the
/// inviter, and the joining node (`GUEST`). These indices are unrelated to the nodes' positions in the cluster.
pub(super) const INVITER: PeerIndex = PeerIndex(0);
pub(super) const GUEST: PeerIndex = PeerIndex(1);

/// The maximum chunk size when a joining node downloads a `Document`, such as the cluster lock. Together with the request rate, this bounds
/// how much of the inviting node's uplink the download can use.
pub(super) const PART_BYTES: usize = 256 << 10;

pub(super) const LIMITS: QueryLimits = QueryLimits { query_bytes: 16 << 10, response_bytes: 1 << 20 };

/// Returns the name of the channel on which the joining node talks to the inviting node. `guest` is the joining node's temporary public
/// key, which is derived from the invitation.
pub(super) fn subprotocol_name(guest: &NodePublicKey) -> String {
    format!("invitation/{}", const_hex::encode(&guest.to_bytes()[1..9]))
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Document {
    Lock,
    /// The signed builder registrations that have changed validators' fee recipients or gas limits since the cluster lock was created.
    Fees,
    /// The inviting node's record of who has received partial or complete signatures of voluntary exits. Such signatures stay valid, so
    /// their holders may be able to exit the validators later.
    ///
    /// The joining node asks for this document only if a [`JoinResponse`] says that it exists.
    ExitRecord,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Request {
    /// Requests the bytes of `document` from offset `from`. The last part is shorter than [`PART_BYTES`].
    Part { document: Document, from: usize },
    /// Asks to join the cluster or, if `declines` is true, backs out of joining. The response is a [`JoinResponse`]. After a decline, the
    /// inviting node withdraws the cluster change that would add the joining operator.
    ///
    /// The invitation is single-use. The first node whose ENR arrives uses it up, even if that node declines.
    Join { member: Member, declines: bool },
}

/// The response to `Request::Join`: the current state of the suggested cluster change that would add the joining operator.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct JoinResponse {
    /// The signed message that suggests adding the joining operator, followed by all signed messages about that suggestion, such as
    /// approvals.
    #[serde(rename = "statements")]
    pub(super) messages: Vec<SignedMessage>,
    /// The addresses of the cluster's existing nodes that the inviting node knows, as (operator index, address) pairs. Each address is
    /// `host:port` or a multiaddr.
    pub(super) peers: Vec<(u8, String)>,
    /// The reason why the requesting node cannot join, if it was rejected.
    pub(super) refused: Option<String>,
    /// True if the joining node can download [`Document::ExitRecord`] from the inviting node. That document lists who has received
    /// signatures of voluntary exits, such as another operator.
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
