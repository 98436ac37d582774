//! The requests and responses of the recovery protocol, which are encoded as JSON.

use eth::Root;
use net::joining::{Host, QueryLimits};
use qbft::PeerIndex;
use reconfiguration::Evidence;
use reconfiguration::share_bundle::{Label, ShareBundle};
use serde::{Deserialize, Serialize};

/// The name and version of the recovery protocol on the wire. Released nodes use this name, so it must stay.
pub(super) const SUBPROTOCOL: &str = "line/1";

pub(super) const LIMITS: QueryLimits = QueryLimits { query_bytes: 2 << 20, response_bytes: 2 << 20 };

/// A cluster lock is downloaded in parts of this size, so that each response arrives in time even over a slow uplink.
pub(super) const PART_BYTES: usize = 256 << 10;

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Request {
    /// Asks for [`News`] about these locks.
    #[serde(rename = "news")]
    State(Vec<Root>),
    /// Carries evidence that cluster locks were replaced. The receiver has asked about these locks in [`News::unsettled`]. The response is
    /// empty.
    #[serde(rename = "ends")]
    Proofs(Evidence),
    /// Asks the receiver to store the sender's parcel. The response is empty.
    Keep(Box<ShareBundle>),
    /// Asks the receiver to return the sender's *parcel*, an encrypted backup of key shares. The hash says which cluster lock the shares
    /// belong to.
    #[serde(rename = "parcel")]
    ShareBundle(Root),
    /// Asks for up to [`PART_BYTES`] of a lock file. A node answers only if it holds the asking node's parcel for that lock.
    Lock { hash: Root, offset: u64 },
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct RecoveryState {
    /// The responding node's proofs that the requested locks were replaced.
    #[serde(flatten)]
    pub(super) evidence: Evidence,
    /// The sender's locks that have not been replaced, as far as the sender knows. The receiver may have proof that one of these locks was
    /// replaced. It then sends that proof back. The list is empty in release 0.4.0.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) unsettled: Vec<Root>,
    /// The labels of the parcels that the responding node stores for the asking node.
    #[serde(rename = "parcels")]
    pub(super) share_bundles: Vec<Label>,
    /// The locks for which the responding node accepts parcels: its present and its next lock.
    pub(super) locks: Vec<Root>,
}

/// A node to which requests can be sent: a connected peer, or a node that is being visited.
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
