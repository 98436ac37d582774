//! Decodes peers' messages outside the network tasks, with a rate limit per peer, and queues the results for the node.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use qbft::PeerIndex;
use tokio::sync::Mutex;
use tokio::time::Instant;
use wire::charon::Codec;

use crate::class::Class;
use crate::containment::contain;
use crate::event::EventQueues;
use crate::fault::PeerFault;
use crate::limits::Limits;
use crate::metrics::{FaultKind, Metrics};
use crate::peer_map::PeerMap;
use crate::rate_limit::{self, RateLimiter};

pub(crate) struct Decoder {
    pub(crate) peer_map: Arc<PeerMap>,
    pub(crate) event_queues: EventQueues,
    pub(crate) metrics: Metrics,
    codec: Arc<Codec>,
    /// One rate limiter per peer and kind of message (`Class`). Its lock is held while a message is decoded, so a peer occupies at most one
    /// thread per kind.
    limiters: BTreeMap<(PeerIndex, Class), Arc<Mutex<RateLimiter>>>,
}

/// How many requests per second one peer may send on average, in bursts of up to `QUERY_BURST`. The limit applies separately to two kinds
/// of request, and is low because their responses are expensive:
///
/// - A query for what this node has seen the peer sign. The response lists all validators. An honest peer sends one query per second during
///   startup, to detect an outdated slashing DB.
/// - An exchange of supported versions and protocols (Charon's priority protocol). The response has to be signed. An honest peer starts one
///   exchange per epoch.
const QUERIES_PER_SECOND: u32 = 4;
const QUERY_BURST: u32 = 32;

/// Messages up to this many bytes are decoded inline, not on another thread. They hold at most fifteen signatures, so decoding takes less
/// than a millisecond.
const SMALL: usize = 2 << 10;

impl Decoder {
    pub(crate) fn new(
        peer_map: Arc<PeerMap>,
        limits: &Limits,
        codec: Arc<Codec>,
        event_queues: EventQueues,
        metrics: Metrics,
    ) -> Decoder {
        let limiter = |class| match class {
            Class::Watermarks | Class::Priorities => {
                RateLimiter::new(QUERIES_PER_SECOND, QUERY_BURST, Instant::now())
            }
            _ => RateLimiter::new(limits.messages_per_second, limits.burst, Instant::now()),
        };
        let keys = peer_map.others().flat_map(|peer| Class::ALL.map(|class| (peer, class)));
        let limiters = keys.map(|key| (key, Arc::new(Mutex::new(limiter(key.1))))).collect();
        Decoder { peer_map, event_queues, metrics, codec, limiters }
    }

    /// Waits for the peer's rate limit, then decodes the message. Large messages are decoded on a blocking thread.
    pub(crate) async fn decode<T: Send + 'static>(
        &self,
        from: PeerIndex,
        class: Class,
        bytes: Bytes,
        decode: impl FnOnce(&Codec, &[u8]) -> T + Send + 'static,
    ) -> Result<T, PeerFault> {
        let limiter = self.limiters.get(&(from, class)).ok_or(PeerFault::Overrun(class))?;
        let mut limiter = Arc::clone(limiter).lock_owned().await;
        rate_limit::wait(limiter.take(bytes.len(), Instant::now())).await;
        if bytes.len() <= SMALL {
            return contain(|| decode(&self.codec, &bytes)).ok_or(PeerFault::BrokeDecoder(class));
        }
        let codec = Arc::clone(&self.codec);
        let decoded = tokio::task::spawn_blocking(move || {
            let decoded = contain(|| decode(&codec, &bytes));
            drop(limiter);
            decoded
        });
        decoded.await.ok().flatten().ok_or(PeerFault::BrokeDecoder(class))
    }

    /// Counts a peer's protocol violation in the metrics, and reports it to the node as an `Event::Fault`. If the peer is not to blame, as
    /// with a broken connection, only logs it at debug level.
    pub(crate) fn report_fault(&self, peer: PeerIndex, fault: PeerFault) {
        if !fault.is_peer_fault() {
            return tracing::debug!(peer = self.peer_map.name(peer), %fault, "Dropped message");
        }
        let kind = FaultKind { peer: self.peer_map.name(peer).to_owned(), topic: fault.class().name() };
        self.metrics.faults.get_or_create(&kind).inc();
        self.event_queues.report(peer, fault);
    }
}
