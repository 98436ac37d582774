//! The requests and responses of the recovery protocol, which are encoded as JSON.

use eth::Root;
use net::joining::{Host, QueryLimits};
use qbft::PeerIndex;
use reconfiguration::Evidence;
use reconfiguration::share_bundle::{Label, ShareBundle};
use serde::{Deserialize, Serialize};

/// The wire name and version of the recovery protocol, in which nodes exchange share bundles and proofs that a cluster lock was replaced.
/// Earlier releases use this name, so it must not change.
pub(super) const SUBPROTOCOL: &str = "line/1";

pub(super) const LIMITS: QueryLimits = QueryLimits { query_bytes: 2 << 20, response_bytes: 2 << 20 };

/// The chunk size in which a restored node downloads a newer cluster lock from a peer. It is small enough that each response arrives in
/// time even over a slow uplink.
pub(super) const PART_BYTES: usize = 256 << 10;

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Request {
    /// Asks whether the cluster locks with these hashes were replaced. The response is a `RecoveryState`, which holds any proofs of that
    /// and lists the encrypted key shares that the receiver stores for the sender.
    #[serde(rename = "news")]
    State(Vec<Root>),
    /// Delivers proofs that cluster locks were replaced. The receiver has listed these locks in `RecoveryState::unsettled`, because it
    /// believes that they are still current. The response is empty.
    #[serde(rename = "ends")]
    Proofs(Evidence),
    /// Requests that the receiver store the sender's share bundle. The response is empty.
    Keep(Box<ShareBundle>),
    /// Requests the encrypted copy of the sender's key shares that the receiver stores on the sender's behalf. The hash identifies the
    /// cluster lock that the shares belong to.
    #[serde(rename = "parcel")]
    ShareBundle(Root),
    /// Requests up to [`PART_BYTES`] of a lock file. A node responds only if it stores an encrypted copy of the requester's key shares for
    /// that lock.
    Lock { hash: Root, offset: u64 },
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct RecoveryState {
    /// The responding node's proofs that the cluster has moved on to a newer lock, for the lock hashes in `Request::State`.
    #[serde(flatten)]
    pub(super) evidence: Evidence,
    /// The hashes of the responding node's cluster locks that it believes are still current. If the requester can prove that one of these
    /// locks was replaced, it sends the proof. Always empty in release 0.4.0.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) unsettled: Vec<Root>,
    /// The unencrypted headers of the share bundles (encrypted copies of key shares) that the responding node stores for the requester.
    #[serde(rename = "parcels")]
    pub(super) share_bundles: Vec<Label>,
    /// The hashes of the cluster locks for which the responding node will store encrypted key shares: its current lock, and the one that is
    /// about to replace it.
    pub(super) locks: Vec<Root>,
}

/// The target of a recovery request: a connected peer, or a node reached over a short-lived connection (a visit).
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
