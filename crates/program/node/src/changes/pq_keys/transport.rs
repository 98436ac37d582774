//! Carries the keepers' queries and responses, in the part of each slot in which no block or attestation is due.

use std::time::Duration;

use custody::pq_keys::{Call, Overview, Reply};
use eth::{Root, Slot};
use futures::future::join_all;
use futures::{FutureExt as _, StreamExt as _};
use net::joining::{self, QueryLimits};
use qbft::PeerIndex;
use threshold_xmss::{MAX_QUERY_BYTES, MAX_RESPONSE_BYTES, Stage};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::{Context, call, ceremonies};

const SUBPROTOCOL: &str = "pq-keys/1";

/// The part of a slot in which queries start, in twelfths.
const WINDOW: (i64, i64) = (5, 11);

/// Keeps within a peer's limit of five queries a second, and a download below 14 Mbit/s.
const QUERY_GAP: Duration = Duration::from_millis(125);

/// The pause after a response without news. It doubles, up to a limit that depends on what the node is waiting for.
const FIRST_PAUSE: Duration = Duration::from_millis(250);
const PAUSE_WHILE_MAKING: Duration = Duration::from_secs(4);
const PAUSE_UNTIL_READY: Duration = Duration::from_secs(15);
const PAUSE_WHEN_READY: Duration = Duration::from_secs(300);

/// The peers' queries that wait for the keeper at once.
const CONCURRENT_QUERIES: usize = 32;

pub(super) async fn run(context: &Context, overview: &watch::Receiver<Overview>) {
    let limits = QueryLimits { query_bytes: MAX_QUERY_BYTES, response_bytes: MAX_RESPONSE_BYTES };
    let (host, mut queries) = loop {
        match joining::Host::start_with(context.subprotocol_host(SUBPROTOCOL), limits).await {
            Ok(started) => break started,
            Err(error) => {
                tracing::warn!(topic = "change", %error, "Failed to open the connection for post-quantum keys, retrying")
            }
        }
        sleep(PAUSE_UNTIL_READY).await;
    };

    let queries = futures::stream::poll_fn(move |waker| queries.poll_recv(waker)).boxed();
    let serving = queries.for_each_concurrent(CONCURRENT_QUERIES, |query| respond(context, query)).boxed();

    let carrier = Carrier { context, host, news: Notify::new() };
    let mut peers = Vec::new();
    for peer in (0..=u8::MAX).map(PeerIndex).take(context.lock.definition.operators.len()) {
        peers.extend((peer != context.me).then(|| carrier.follow(peer, overview.clone())));
    }
    tokio::join!(serving, join_all(peers));
}

async fn respond(context: &Context, query: joining::Query) {
    let reply = call(context, Call::Respond(query.from.0, query.bytes.to_vec())).await;
    query.respond(if let Reply::Bytes(response) = reply { response } else { Vec::new() });
}

struct Carrier<'a> {
    context: &'a Context,
    host: joining::Host,
    /// One peer's response can make a query to the others due.
    news: Notify,
}

impl Carrier<'_> {
    async fn follow(&self, peer: PeerIndex, mut overview: watch::Receiver<Overview>) {
        let mut pause = FIRST_PAUSE;
        loop {
            let ceremonies = ceremonies(&overview.borrow_and_update());
            let news = self.news.notified();

            let mut has_news = false;
            for ceremony in &ceremonies {
                has_news |= self.exchange(ceremony.id, peer).await;
            }
            if has_news {
                self.news.notify_waiters();
                pause = FIRST_PAUSE;
                continue;
            }

            let limit = ceremonies.iter().map(|ceremony| match ceremony.progress.stage {
                _ if ceremony.is_ready() => PAUSE_WHEN_READY,
                Stage::Complete => PAUSE_UNTIL_READY,
                _ => PAUSE_WHILE_MAKING,
            });
            pause = (2 * pause).min(limit.min().unwrap_or(PAUSE_WHEN_READY));

            sleep(FIRST_PAUSE).await;
            let change = async { tokio::select!(() = news => {}, _ = overview.changed() => {}) };
            if timeout(pause, change).await.is_ok() {
                pause = FIRST_PAUSE;
            }
        }
    }

    /// Returns whether the response was news.
    async fn exchange(&self, id: Root, peer: PeerIndex) -> bool {
        self.wait_for_window().await;
        let next = Instant::now() + QUERY_GAP;

        let mut is_news = false;
        if let Reply::Bytes(query) = call(self.context, Call::Query(id, peer.0)).await
            && let Ok(response) = self.host.query(peer, &query).await
        {
            is_news =
                matches!(call(self.context, Call::Receive(id, peer.0, response.to_vec())).await, Reply::News);
        }

        sleep_until(next).await;
        is_news
    }

    /// A transfer also rests in the slot before a proposal.
    async fn wait_for_window(&self) {
        let Context { spec, clock, chain, .. } = self.context;
        let part_of = |slot, twelfths| {
            spec.slot_start_ns(slot) + spec.slot_duration_ms as i64 * 1_000_000 / 12 * twelfths
        };

        let now = clock.now().0;
        let mut slot = spec.slot_at_ns(now);
        while now >= part_of(slot, WINDOW.1) || chain.precedes_proposal(slot) {
            slot = Slot(slot.0 + 1);
        }
        sleep(Duration::from_nanos((part_of(slot, WINDOW.0) - now).max(0).unsigned_abs())).await;
    }
}
