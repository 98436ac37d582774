//! Exchanges statements with the peers. This node asks for the statements that it lacks, and answers the peers' requests.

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

/// The name and version of the subprotocol that exchanges statements.
const SUBPROTOCOL: &str = "changes/1";

/// The pause before this node asks a peer again, if neither of them has new statements. The node keeps asking only because a message might
/// have been lost.
const IDLE_INTERVAL: Duration = Duration::from_secs(60);

/// The pause before retrying a peer that did not answer. The peer might be starting up or running an older release.
const RETRY_DELAY: Duration = Duration::from_secs(15);

/// The shortest pause between two questions to a peer. Without it, a peer could flood this node with answers and signatures.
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
    /// This node's question to its peers, from the last call of `query_if_due`. A question lists the node's statements, so any new statement
    /// changes the question.
    previous_query: Option<Query>,
    /// The builders that the peers have reported in their questions.
    builder_reports: PeerReports,
}

/// When a connected peer was last asked, and when to ask it again.
struct Peer {
    last_query_at: Option<Instant>,
    is_in_flight: bool,
    /// The time from the last question to the next.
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

    /// Waits for a peer's question, or for the answer to one of this node's questions.
    pub(super) async fn next(&mut self) -> Event {
        tokio::select! {
            Some(query) = self.queries.recv() => Event::Query(query),
            // A panicked request task is ignored.
            Some(Ok(response)) = self.in_flight.join_next() => response,
            // The host has shut down and no answer is ready, so there is no event to return.
            else => std::future::pending().await,
        }
    }

    /// Handles a question or an answer from a peer. For a question, sends an answer. For an answer, adds its statements to the board.
    pub(super) fn handle(&mut self, event: Event, stored: &mut StoredPool) -> Result<(), store::Error> {
        match event {
            Event::Query(query) => {
                self.respond_to_query(query, &stored.pool);
                Ok(())
            }
            Event::Responded(from, response) => self.store_response(from, response, stored),
        }
    }

    /// Sends a peer the statements that it lacks. The request's bytes are a [`Query`], which lists the statements that the peer has.
    fn respond_to_query(&mut self, request: joining::Query, pool: &SuggestionPool) {
        let Ok(query) = serde_json::from_slice::<Query>(&request.bytes) else { return };
        // If the peer has statements that we lack, shorten the pause before our next question to that peer.
        if query.has_more_than(&Query::of(pool)) {
            self.peers.entry(request.from).and_modify(|peer| peer.interval = MIN_INTERVAL);
        }
        self.builder_reports.note(request.from, query.builders.clone());
        let missing_messages = query.response(pool);
        let response = serde_json::to_vec(&missing_messages).expect("statements always make JSON");
        request.respond(response);
    }

    /// Adds the statements of a peer's answer to the board, and stores those that are new. `answer` is `None` if the peer gave none.
    fn store_response(
        &mut self,
        from: PeerIndex,
        response: Option<Vec<SignedMessage>>,
        stored: &mut StoredPool,
    ) -> Result<(), store::Error> {
        if let Some(peer) = self.peers.get_mut(&from) {
            peer.is_in_flight = false;
            if response.is_none() {
                // The peer did not answer. It might still be starting up, so retry soon.
                peer.interval = peer.interval.min(RETRY_DELAY);
            }
        }
        for message in response.into_iter().flatten().take(RESPONSE_MESSAGES) {
            match stored.pool.take(message.clone(), unix_now()) {
                Ok(true) => stored.store(&message)?,
                Ok(false) => {}
                Err(why) => {
                    tracing::debug!(topic = "change", peer = %from, %why, "Rejected a peer's message about a suggested cluster change");
                    // An honest peer never sends a forged or impossible statement. After one such statement, skip the peer's remaining
                    // statements.
                    if matches!(why, Rejection::Forged | Rejection::Impossible(_)) {
                        break;
                    }
                }
            }
        }
        Ok(())
    }

    /// Asks each connected peer for the statements that this node lacks. The same peer is asked again only after a pause.
    ///
    /// A question lists this node's statements, so the peer can tell which statements each side lacks. The pause is shorter if this node
    /// has a new statement.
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
                // This question will bring both nodes up to date. So the next question can wait for the long `IDLE_INTERVAL`, unless
                // something changes.
                *peer = Peer { last_query_at: Some(now), is_in_flight: true, interval: IDLE_INTERVAL };
                self.send_query(index, &query);
            }
        }
        self.previous_query = Some(query);
    }

    /// Sends the question in the background. The answer comes back as an [`Event`].
    fn send_query(&mut self, peer: PeerIndex, query: &Query) {
        let host = Arc::clone(&self.host);
        let request = serde_json::to_vec(query).expect("a list always makes JSON");
        self.in_flight.spawn(async move {
            let response = host.query(peer, &request).await.ok();
            Event::Responded(peer, response.and_then(|json| parse_messages(&json)))
        });
    }
}

/// Parses the statements of an answer. Skips any statement that cannot be parsed, because it may come from a later release.
fn parse_messages(response: &[u8]) -> Option<Vec<SignedMessage>> {
    let items: Vec<&serde_json::value::RawValue> = serde_json::from_slice(response).ok()?;
    let parsed =
        items.into_iter().take(RESPONSE_MESSAGES).filter_map(|item| serde_json::from_str(item.get()).ok());
    Some(parsed.collect())
}
