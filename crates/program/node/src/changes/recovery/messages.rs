//! The JSON requests and responses of the recovery protocol, which updates a node that missed a cluster change or was restored from an old
//! backup.

use eth::Root;
use net::joining::{Host, QueryLimits};
use qbft::PeerIndex;
use reconfiguration::Evidence;
use reconfiguration::share_bundle::{Label, ShareBundle};
use serde::{Deserialize, Serialize};

/// The name and version of the recovery protocol on the wire. Earlier releases use this name, so it must not change.
pub(super) const SUBPROTOCOL: &str = "line/1";

pub(super) const LIMITS: QueryLimits = QueryLimits { query_bytes: 2 << 20, response_bytes: 2 << 20 };

/// The chunk size in which a restored node downloads a newer cluster lock from a peer. It is small enough that each response arrives in
/// time even over a slow uplink.
pub(super) const PART_BYTES: usize = 256 << 10;

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Request {
    /// Asks whether the cluster locks with these hashes are outdated. The response is a `RecoveryState`. It has the operators' signed
    /// reports of any cluster change that replaced one of them, and lists the encrypted copies of the sender's key shares that the receiver
    /// stores.
    #[serde(rename = "news")]
    State(Vec<Root>),
    /// Sends the receiver proof that cluster locks have been replaced. Each proof consists of the operators' signed reports of a cluster
    /// change. The response is empty.
    ///
    /// It covers only the locks for which the receiver asked for proof, by listing them in `RecoveryState::unsettled` in an earlier
    /// response.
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
    /// The hashes of the cluster locks for which the responder would like proof that their key shares were replaced. The requester follows
    /// up with any proofs that it has.
    ///
    /// The list has the responder's current and earlier locks for which it lacks that proof. The current lock also stays listed until the
    /// responder knows whether its own operator was removed. Always empty from peers on Phalanx 0.4.0.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) unsettled: Vec<Root>,
    /// The unencrypted headers of the share bundles (encrypted copies of key shares) that the responding node stores for the requester.
    #[serde(rename = "parcels")]
    pub(super) share_bundles: Vec<Label>,
    /// The hashes of the responding node's current cluster lock, and of the lock that is about to replace it, if any. The requester may
    /// upload an encrypted backup of its own key shares only for these locks.
    pub(super) locks: Vec<Root>,
}

/// The node to which a `Request` is sent, and the network host through which to send it. That host uses either the cluster's regular
/// connections, or a short-lived connection opened just for this protocol.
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
