//! One block or payload on its way to the beacon nodes.

use std::sync::LazyLock;

use eth::Root;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::api::{MediaType, may_be_importing};
use crate::client::call::Call;
use crate::error::Problem;

/// A block or payload that is being sent to all endpoints.
pub(super) struct Publication {
    pub(super) published: Published,
    pub(super) ssz: Call,
    /// Whether this is a blinded block, which the beacon node forwards to an MEV relay for publishing. An empty 202 response then counts as
    /// success, although the beacon node has not imported the block.
    pub(super) is_for_relay: bool,
    /// Whether the request has all the data that a beacon node needs to broadcast the block or payload.
    ///
    /// False for a blinded block, which needs a connection to the builder's relay. Also false for a payload without blobs, which needs a
    /// beacon node that has the blobs. Even a healthy beacon node may reject these two, so such a rejection is not reported as a fault.
    pub(super) is_complete: bool,
    /// The request in JSON. It is only encoded if an endpoint needs it, because encoding a block as JSON is expensive.
    pub(super) json: LazyLock<Call, Box<dyn FnOnce() -> Call + Send>>,
    /// The end of the duty. No request starts after this time.
    pub(super) until: Instant,
    /// Signals full success: cancelled once a beacon node in `Ranking::preferred` has the block or payload.
    ///
    /// A beacon node that is known to lack this node's chain head does not count, because it may accept a block that it cannot verify. But
    /// if all preferred beacon nodes lack the head, any of them counts.
    pub(super) done: CancellationToken,
    /// Signals partial success: cancelled as soon as any beacon node has accepted the block or payload, or turns out to have it already.
    pub(super) taken: CancellationToken,
}

/// Identifies the block or payload that is being published, by its block root.
#[derive(Clone, Copy)]
pub(super) enum Published {
    Block(Root),
    PayloadOf(Root),
}

impl Publication {
    /// Whether `problem` proves that the endpoint is faulty. False for any error that a working beacon node could return, for example for
    /// an invalid block or one that another node has already published.
    pub(super) fn is_failure(&self, problem: &Problem) -> bool {
        match problem {
            Problem::Status { code: 401 | 403 | 413, .. } => true,
            Problem::Status { .. } | Problem::TimedOut(_) => self.is_complete && !problem.may_be_duplicate(),
            _ => false,
        }
    }

    /// Whether `problem` would point to a faulty beacon node if it lasted. A brief error proves nothing, because the beacon node may be
    /// busy importing the same block from another cluster node. The caller checks the duration.
    ///
    /// True for a broken connection, and for an error response whose text does not suggest such an import. Always false for a blinded block
    /// or a payload without blobs, which even a healthy beacon node may reject.
    pub(super) fn is_failure_if_lasting(&self, problem: &Problem) -> bool {
        match problem {
            Problem::Status { message, .. } => self.is_complete && !may_be_importing(message),
            Problem::Broke(_) => self.is_complete,
            _ => false,
        }
    }

    pub(super) fn call(&self, media: MediaType) -> &Call {
        match media {
            MediaType::Ssz => &self.ssz,
            MediaType::Json => &self.json,
        }
    }

    pub(super) fn new(
        published: Published,
        ssz: Call,
        json: impl FnOnce() -> Vec<u8> + Send + 'static,
        until: Instant,
    ) -> Publication {
        let call = ssz.clone();
        let in_json = move || Call { body: Some((MediaType::Json, json().into())), ..call };
        let done = CancellationToken::new();
        let taken = CancellationToken::new();
        Publication {
            published,
            ssz,
            is_for_relay: false,
            is_complete: true,
            json: LazyLock::new(Box::new(in_json)),
            until,
            done,
            taken,
        }
    }
}
