//! The JSON requests and responses of the recovery protocol, which updates a node that missed a cluster change or was restored from an old
//! backup.

use eth::Root;
use net::joining::{Host, QueryLimits};
use qbft::PeerIndex;
use reconfiguration::Evidence;
use reconfiguration::share_bundle::{Label, ShareBundle};
use serde::{Deserialize, Serialize};

/// The name and version of the recovery protocol on the wire.
pub(super) const SUBPROTOCOL: &str = "line/1";

pub(super) const LIMITS: QueryLimits = QueryLimits { query_bytes: 2 << 20, response_bytes: 2 << 20 };

/// The chunk size in which a restored node downloads a newer cluster lock from a peer. It is small enough that each response arrives in
/// time even over a slow uplink.
pub(super) const PART_BYTES: usize = 256 << 10;

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Request {
    /// Asks whether the cluster locks with these hashes have been replaced by newer locks.
    ///
    /// The receiver responds with a `RecoveryState`. For each replaced lock, the response has the operators' signed reports of the
    /// replacement. The response also lists the encrypted copies of the sender's key shares that the receiver stores.
    #[serde(rename = "news")]
    State(Vec<Root>),
    /// Delivers proof that some cluster locks have been replaced. A proof is a set of reports, each signed by an operator, which say that a
    /// cluster change has produced a newer lock.
    ///
    /// A node sends this request after a peer has asked for such proofs in `RecoveryState::unsettled`. The request covers only the locks
    /// that the peer listed there. The response is empty.
    #[serde(rename = "ends")]
    Proofs(Evidence),
    /// Asks the receiver to store an encrypted copy of the sender's key shares. The sender can fetch it again after a restore from an old
    /// backup. The response is empty.
    Keep(Box<ShareBundle>),
    /// Requests the encrypted copy of the sender's key shares that the receiver stores on the sender's behalf. The hash identifies the
    /// cluster lock that the shares belong to.
    #[serde(rename = "parcel")]
    ShareBundle(Root),
    /// Requests up to [`PART_BYTES`] of the cluster lock file with this `hash`, starting at byte `offset`. A node that is recovering its
    /// key shares needs the lock that they belong to. The receiver responds only if it stores an encrypted copy of the requester's shares
    /// for that lock.
    Lock { hash: Root, offset: u64 },
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct RecoveryState {
    /// The operators' signed reports that a cluster lock was replaced by a newer one. They cover only the locks that the requester named in
    /// its `Request::State`.
    #[serde(flatten)]
    pub(super) evidence: Evidence,
    /// The hashes of the cluster locks for which the responding node wants proof that their key shares were replaced. The receiver should
    /// send any such proofs that it has, because the responding node may have missed a cluster change.
    ///
    /// The list has the responding node's current and earlier locks that lack such a proof. The current lock is also listed while that node
    /// does not know whether a change has removed its operator.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) unsettled: Vec<Root>,
    /// The unencrypted headers of the share bundles (encrypted copies of key shares) that the responding node stores for the requester.
    #[serde(rename = "parcels")]
    pub(super) share_bundles: Vec<Label>,
    /// The hashes of the responder's current cluster lock, and of the lock that it is about to switch to, if any.
    ///
    /// The requester can ask the responder to store an encrypted copy of the requester's key shares. The responder rejects the copy unless
    /// the shares belong to one of these locks.
    pub(super) locks: Vec<Root>,
}

/// The destination of a `Request`: a peer, and the local libp2p host that is connected to that peer.
///
/// The host uses either the cluster's regular connections, or a short-lived connection opened just for the recovery protocol.
#[derive(Clone, Copy)]
pub(super) struct Recipient<'a> {
    pub(super) host: &'a Host,
    pub(super) peer: PeerIndex,
}

impl Recipient<'_> {
    /// Sends a request and returns the response. Returns `None` if the node does not respond, for example because it runs an earlier
    /// release.
    pub(super) async fn send(self, request: &Request) -> Option<Vec<u8>> {
        let bytes = serde_json::to_vec(request).ok()?;
        let response = self.host.query(self.peer, &bytes).await.ok()?;
        Some(response.into())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_messages_keep_their_form() {
        let lock = Root([1; 32]);
        assert_eq!(json!(Request::State(vec![lock])), json!({ "news": [lock] }));
        assert_eq!(json!(RecoveryState::default()), json!({ "reports": [], "parcels": [], "locks": [] }));
        assert_eq!(
            json!(RecoveryState { unsettled: vec![lock], ..RecoveryState::default() })["unsettled"],
            json!([lock])
        );
        assert_eq!(json!(Request::Proofs(Evidence::default())), json!({ "ends": { "reports": [] } }));
        assert_eq!(json!(Request::ShareBundle(lock)), json!({ "parcel": lock }));
        assert_eq!(
            json!(Request::Lock { hash: lock, offset: 7 }),
            json!({ "lock": { "hash": lock, "offset": 7 } })
        );
    }
}
