//! Tracks peers' pending requests for this node's signature during a key ceremony. Before a peer broadcasts a message, every operator must
//! sign (endorse) it, to show that all of them saw the same content.
//!
//! A request stays pending until this node's ceremony code supplies the signature. At most one request is pending per peer and message type
//! (`Topic`).

use std::collections::BTreeMap;

use dkg::{RequestId, Topic};
use parking_lot::{Mutex, MutexGuard};
use qbft::PeerIndex;
use tokio::sync::oneshot;

type Signature = [u8; 65];

#[derive(Default)]
pub(crate) struct EndorsementRequests(Mutex<Requests>);

#[derive(Default)]
struct Requests {
    next: u64,
    open: BTreeMap<(PeerIndex, Topic), (RequestId, oneshot::Sender<Signature>)>,
}

impl EndorsementRequests {
    /// Registers a peer's request for this node to sign a message of type `topic`, which the peer wants to broadcast in the key ceremony.
    /// Returns the ID to pass to `respond`, and a receiver for the signature. The peer's earlier request for the same type, if any, is
    /// dropped without a response.
    pub(crate) fn take(&self, from: PeerIndex, topic: Topic) -> (RequestId, oneshot::Receiver<Signature>) {
        let mut requests = self.lock();
        let request_id = RequestId(requests.next);
        requests.next += 1;
        let (response, receiver) = oneshot::channel();
        requests.open.insert((from, topic), (request_id, response));
        (request_id, receiver)
    }

    pub(crate) fn respond(&self, request_id: RequestId, signature: Signature) {
        let mut requests = self.lock();
        let responded = requests.open.extract_if(.., |_, (open, _)| *open == request_id).next();
        if let Some((_, (_, response))) = responded {
            // Sending fails only when the peer is gone.
            let _ = response.send(signature);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Requests> {
        // A panic cannot leave the map inconsistent, because every change is a single call.
        self.0.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_latest_request_of_a_topic_is_served() {
        let endorsement_requests = EndorsementRequests::default();
        let (old, mut pending) = endorsement_requests.take(PeerIndex(1), Topic::FrostKeys);
        let (new, mut receiver) = endorsement_requests.take(PeerIndex(1), Topic::FrostKeys);
        endorsement_requests.respond(old, [1; 65]);
        endorsement_requests.respond(new, [2; 65]);
        endorsement_requests.respond(RequestId(u64::MAX), [3; 65]);
        assert!(pending.try_recv().is_err());
        assert_eq!(receiver.try_recv(), Ok([2; 65]));
    }
}
