//! Syncs suggested cluster changes and the operators' signed responses to them, such as approvals, with the peers. The node requests the
//! messages that it is missing, and serves the peers' requests.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use net::joining::{self, QueryLimits};
use qbft::PeerIndex;
use reconfiguration::builders::{BuilderReport, PeerReports};
use reconfiguration::limits::{MAX_RESPONSE_BYTES, QUERY_BYTES, RESPONSE_MESSAGES};
use reconfiguration::{Query, Rejection, SignedMessage, SuggestionPool};
use store::changes::StoredPool;
use store::clock::unix_now;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::context::Context;

/// The name and version of the protocol with which peers sync the cluster changes that operators have suggested, and their approvals. It
/// runs over the node's existing connections.
const SUBPROTOCOL: &str = "changes/1";

/// How often to ask a peer for missing messages about suggested cluster changes, while neither side has new ones. This polling only guards
/// against a lost message.
const IDLE_INTERVAL: Duration = Duration::from_secs(300);

/// The delay before retrying a peer that did not respond. The peer might be starting up or running Charon.
const RETRY_DELAY: Duration = Duration::from_secs(15);

/// The minimum interval between two requests to a peer for messages about suggested cluster changes. A peer triggers a request by claiming
/// to have new messages. Without this limit, it could flood this node with responses and signatures to verify.
const MIN_INTERVAL: Duration = Duration::from_secs(1);

pub(super) enum Event {
    Query(joining::Query),
    Responded(PeerIndex, Option<Vec<SignedMessage>>),
}

pub(super) struct Exchange {
    host: Arc<joining::Host>,
    cluster: net::Host,
    queries: mpsc::Receiver<joining::Query>,
    in_flight: JoinSet<Event>,
    peers: BTreeMap<PeerIndex, Peer>,
    /// The last query that this node built to fetch messages about cluster changes from its peers. A query lists the messages that the node
    /// already has, so that peers send only the rest. Comparing it with the next query shows whether the node has gained a message.
    previous_query: Option<Query>,
    /// The block builder configuration that each peer sent with its latest `Query`. The node uses these reports to adopt a newer builder
    /// list, and to show which peers use different builders.
    builder_reports: PeerReports,
}

/// When a connected peer was last polled for suggested cluster changes and approvals, and when to poll it again.
struct Peer {
    last_query_at: Option<Instant>,
    is_in_flight: bool,
    /// How long to wait after `last_query_at` before asking this peer again for messages about suggested cluster changes.
    interval: Duration,
}

impl Exchange {
    pub(super) async fn start(context: &Context) -> Result<Exchange, net::Error> {
        let limits = QueryLimits { query_bytes: QUERY_BYTES, response_bytes: MAX_RESPONSE_BYTES };
        let (host, queries) =
            joining::Host::start_with(context.subprotocol_host(SUBPROTOCOL), limits).await?;
        let host = Arc::new(host);
        let cluster = context.host.clone();
        Ok(Exchange {
            host,
            cluster,
            queries,
            in_flight: JoinSet::new(),
            peers: BTreeMap::new(),
            previous_query: None,
            builder_reports: PeerReports::default(),
        })
    }

    pub(super) fn builder_reports(&self) -> &PeerReports {
        &self.builder_reports
    }

    /// Whether a query is only waiting for the minimum interval to pass.
    pub(super) fn has_query_pending(&self) -> bool {
        self.peers.values().any(|peer| peer.interval == MIN_INTERVAL)
    }

    /// Waits for a query from a peer, or for the response to one of this node's queries.
    pub(super) async fn next(&mut self) -> Event {
        tokio::select! {
            Some(query) = self.queries.recv() => Event::Query(query),
            // A panicked request task is ignored.
            Some(Ok(response)) = self.in_flight.join_next() => response,
            // The host has shut down and no response is ready, so there is no event to return.
            else => std::future::pending().await,
        }
    }

    /// Handles one step of syncing suggested cluster changes with a peer: responds to the peer's query, or stores the signed messages from
    /// the peer's response.
    pub(super) fn handle(&mut self, event: Event, stored: &mut StoredPool) -> Result<(), store::Error> {
        match event {
            Event::Query(query) => {
                self.respond_to_query(query, &stored.pool);
                Ok(())
            }
            Event::Responded(from, response) => self.store_response(from, response, stored),
        }
    }

    /// Sends a peer the signed messages about cluster changes, such as suggestions and approvals, that the peer is missing. The request
    /// body is a [`Query`], which lists the messages that the peer has.
    fn respond_to_query(&mut self, request: joining::Query, pool: &SuggestionPool) {
        let Ok(query) = serde_json::from_slice::<Query>(&request.bytes) else { return };
        // If the peer has messages that we are missing, query it sooner.
        if query.has_more_than(&Query::of(pool)) {
            self.peers.entry(request.from).and_modify(|peer| peer.interval = MIN_INTERVAL);
        }
        if let Some(report) = &query.builders {
            self.builder_reports.note(request.from, report.clone());
        }
        let missing_messages = query.response(pool);
        let response = serde_json::to_vec(&missing_messages).expect("statements always make JSON");
        request.respond(response);
    }

    /// Stores a peer's response to our request for missing messages, such as suggested cluster changes and their approvals. Valid new
    /// messages are added to `stored` and written to disk. `response` is `None` if the peer did not respond.
    fn store_response(
        &mut self,
        from: PeerIndex,
        response: Option<Vec<SignedMessage>>,
        stored: &mut StoredPool,
    ) -> Result<(), store::Error> {
        if let Some(peer) = self.peers.get_mut(&from) {
            peer.is_in_flight = false;
            if response.is_none() {
                // The peer did not respond. It might still be starting up, so retry soon.
                peer.interval = peer.interval.min(RETRY_DELAY);
            }
        }
        for message in response.into_iter().flatten().take(RESPONSE_MESSAGES) {
            match stored.pool.take(message.clone(), unix_now()) {
                Ok(true) => stored.store(&message)?,
                Ok(false) => {}
                Err(why) => {
                    tracing::debug!(topic = "change", peer = %from, %why, "Rejected a peer's message about a suggested cluster change");
                    // An honest peer never sends a forged or impossible message, so skip the rest of this peer's messages.
                    if matches!(why, Rejection::Forged | Rejection::Impossible(_)) {
                        break;
                    }
                }
            }
        }
        Ok(())
    }

    /// Polls the connected peers for the signed messages that this node is missing, such as an operator's suggestion or approval of a
    /// cluster change. Skips a peer whose polling interval has not elapsed. The interval is shorter if this node has a new message.
    ///
    /// A query lists the messages that this node has, so the peer can work out what each side is missing. It also carries `builders`, this
    /// node's builder configuration, so the peer can catch up or detect a mismatch.
    pub(super) fn query_if_due(&mut self, pool: &SuggestionPool, builders: BuilderReport) {
        let mut query = Query::of(pool);
        query.builders = Some(builders);
        let connected = self.cluster.connected();
        let now = Instant::now();
        let has_query_changed = self.previous_query.as_ref() != Some(&query);
        self.peers.retain(|index, peer| connected.contains(index) || peer.is_in_flight);
        for index in connected {
            let peer = self.peers.entry(index).or_insert(Peer {
                last_query_at: None,
                is_in_flight: false,
                interval: MIN_INTERVAL,
            });
            if has_query_changed {
                peer.interval = MIN_INTERVAL;
            }
            let is_backoff_over =
                peer.last_query_at.is_none_or(|last_query_at| now >= last_query_at + peer.interval);
            if is_backoff_over && !peer.is_in_flight {
                // This query will bring both nodes up to date, so the next one can wait for the long `IDLE_INTERVAL` unless something
                // changes.
                *peer = Peer { last_query_at: Some(now), is_in_flight: true, interval: IDLE_INTERVAL };
                self.send_query(index, &query);
            }
        }
        self.previous_query = Some(query);
    }

    /// Asks `peer`, in the background, for the messages about cluster changes that this node is missing. The response arrives as an
    /// [`Event`].
    fn send_query(&mut self, peer: PeerIndex, query: &Query) {
        let host = Arc::clone(&self.host);
        let request = serde_json::to_vec(query).expect("a list always makes JSON");
        self.in_flight.spawn(async move {
            let response = host.query(peer, &request).await.ok();
            Event::Responded(peer, response.and_then(|json| parse_messages(&json)))
        });
    }
}

/// Parses the signed messages in a response. Skips any that cannot be parsed, because they may come from a later release.
fn parse_messages(response: &[u8]) -> Option<Vec<SignedMessage>> {
    let items: Vec<&serde_json::value::RawValue> = serde_json::from_slice(response).ok()?;
    let parsed =
        items.into_iter().take(RESPONSE_MESSAGES).filter_map(|item| serde_json::from_str(item.get()).ok());
    Some(parsed.collect())
}
