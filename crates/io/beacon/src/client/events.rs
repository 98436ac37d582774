//! Subscribes to the event stream of a chosen endpoint, or of the best-ranked one. The stream reconnects automatically, and moves to
//! another endpoint if the best one is demoted.
//!
//! An endpoint rejects the whole subscription if it does not support one of the topics. The client then probes which topics it supports,
//! and subscribes to those.
//!
//! The topics go into one comma-separated parameter, because Caplin silently ignores all but the first. The client repeats the parameter
//! only for an endpoint that accepts each topic but rejects their list.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::join_all;
use futures::stream::{BoxStream, unfold};
use futures::{Stream, StreamExt};
use reqwest::Method;
use reqwest::header::{ACCEPT, CACHE_CONTROL};
use retry::Backoff;
use tokio::time::{sleep, timeout};

use super::Client;
use super::call::Limits;
use super::endpoint::Endpoint;
use super::health::State;
use super::sse::{Event, Parser};
use super::transport::{status_problem, transport_problem};
use crate::error::{EndpointFailure, Problem};

/// The maximum number of unsupported topics that are remembered per endpoint. The bound is needed because validator clients may request any
/// topic.
const LOGGED_TOPICS_MAX: usize = 64;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EventItem {
    /// A stream was opened, and the following events come from this endpoint.
    Connected {
        /// The endpoint, without credentials.
        endpoint: String,
    },
    Event {
        name: String,
        data: String,
    },
    /// An endpoint's stream broke or could not be opened. Events may be missing until the next `Connected`. If the endpoint rejected the
    /// subscription, that has already been logged.
    Gap(EndpointFailure),
}

/// An endless stream of beacon node events, read from one endpoint at a time. Dropping it closes the connection.
pub struct Events(BoxStream<'static, EventItem>);

impl Stream for Events {
    type Item = EventItem;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<EventItem>> {
        self.0.poll_next_unpin(context)
    }
}

impl Client {
    /// Subscribes to `topics`. If the stream breaks, reconnects to the next preferred endpoint at once. If no endpoint provides the stream,
    /// retries with exponential backoff.
    pub fn events(&self, topics: &[impl AsRef<str>]) -> Events {
        let listener = Listener {
            client: self.clone(),
            topics: topics.iter().map(|topic| topic.as_ref().to_owned()).collect(),
            connection: None,
            to_try: VecDeque::from(self.order().preferred),
            delay: self.inner.config.backoff,
        };
        Events(unfold(listener, |mut listener| async { Some((listener.next().await, listener)) }).boxed())
    }

    /// Whether every beacon node in use has rejected the subscription to this event stream topic, such as `head`.
    pub(crate) fn is_refused_by_all(&self, topic: &str) -> bool {
        let mut in_use = self.inner.endpoints.iter().filter(|endpoint| !self.is_idle(endpoint.position));
        in_use.all(|endpoint| endpoint.logged_topics.lock().contains(topic))
    }
}

struct Listener {
    client: Client,
    topics: Vec<String>,
    connection: Option<Connection>,
    /// The endpoints to try next for the event stream. Once all have been tried, the listener backs off and refills the queue.
    to_try: VecDeque<Arc<Endpoint>>,
    delay: Duration,
}

struct Connection {
    endpoint: Arc<Endpoint>,
    renewals: u64,
    since: Instant,
    bytes: BoxStream<'static, Result<Bytes, reqwest::Error>>,
    parser: Parser,
    /// The maximum size of one event, in bytes.
    limit: usize,
    ready: VecDeque<Event>,
}

impl Listener {
    async fn next(&mut self) -> EventItem {
        if let Some(mut connection) = self.connection.take() {
            let position = connection.endpoint.position;
            return match unless_demoted(&self.client, position, connection.next(&self.client)).await {
                Ok(Event { name, data }) => {
                    self.connection = Some(connection);
                    EventItem::Event { name, data }
                }
                Err(problem) => self.handle_broken_stream(&connection, problem),
            };
        }
        let endpoint = self.next_endpoint().await;
        self.client.inner.metrics.request("events");
        let opening = Connection::open(&self.client, endpoint.clone(), &self.topics);
        let opened = unless_demoted(&self.client, endpoint.position, opening).await;
        if !matches!(opened, Err(Problem::TimedOut(_) | Problem::Demoted)) {
            // A timeout does not mean that the endpoint is unhealthy: a stalled chain has no events.
            self.client.update_health(&endpoint, &opened);
            self.client.log_result(
                &endpoint,
                "events",
                opened.as_ref().err().filter(|problem| !problem.is_rejection()),
            );
        }
        match opened {
            Ok(connection) => {
                self.connection = Some(connection);
                EventItem::Connected { endpoint: endpoint.name().to_owned() }
            }
            Err(problem) => {
                self.delay = problem.retry_delay(self.delay, 2 * self.client.inner.config.backoff_max);
                EventItem::Gap(endpoint.failure(problem))
            }
        }
    }

    /// Decides where to reconnect after the event stream has broken or gone silent. Returns `EventItem::Gap`, which tells the subscriber
    /// that events may be missing.
    ///
    /// If the stream lasted longer than the current backoff, the listener resets the backoff and starts again with all preferred endpoints.
    /// The endpoint that broke comes after the other healthy ones.
    ///
    /// A shorter stream resets nothing, so that an endpoint that closes each connection at once cannot cause a busy loop. The listener
    /// moves on to the next endpoint, and backs off once it has tried them all.
    ///
    /// The endpoint is never marked as unhealthy here. Proxies close streams now and then, and every stream goes silent if the chain
    /// stalls.
    fn handle_broken_stream(&mut self, connection: &Connection, problem: Problem) -> EventItem {
        if connection.since.elapsed() > self.delay {
            self.delay = self.client.inner.config.backoff;
            self.to_try = VecDeque::from(self.client.order().preferred);
            let lost = connection.endpoint.position;
            let order =
                |endpoint: &Arc<Endpoint>| (endpoint.state() != State::Healthy, endpoint.position == lost);
            self.to_try.make_contiguous().sort_by_key(order);
        }
        EventItem::Gap(connection.endpoint.failure(problem))
    }

    async fn next_endpoint(&mut self) -> Arc<Endpoint> {
        loop {
            if let Some(endpoint) = self.to_try.pop_front() {
                return endpoint;
            }
            sleep(self.delay).await;
            // The backoff may have been raised by a `Retry-After`, and doubles from there.
            self.delay = Backoff::new(self.delay, self.client.inner.config.backoff_max).delay(1);
            self.to_try = VecDeque::from(self.client.order().preferred);
        }
    }
}

/// Runs `work`, but cancels it with `Problem::Demoted` if the beacon node at `position` in the configured list is demoted to a last resort.
async fn unless_demoted<T>(
    client: &Client,
    position: usize,
    work: impl Future<Output = Result<T, Problem>>,
) -> Result<T, Problem> {
    tokio::select! {
        biased;
        () = client.until_demoted(position) => Err(Problem::Demoted),
        result = work => result,
    }
}

impl Connection {
    async fn open(
        client: &Client,
        endpoint: Arc<Endpoint>,
        topics: &[String],
    ) -> Result<Connection, Problem> {
        let response = match subscribe(client, &endpoint, &[topics.join(",")]).await {
            Err(problem) if problem.is_rejection() => {
                let offered = accepted_topics(client, &endpoint, topics).await;
                endpoint.log_missing_topics(topics, &offered, &problem);
                if offered.is_empty() {
                    return Err(problem);
                }
                match subscribe(client, &endpoint, &[offered.join(",")]).await {
                    Err(problem) if problem.is_rejection() => subscribe(client, &endpoint, &offered).await?,
                    response => response?,
                }
            }
            response => {
                let response = response?;
                let mut reported = endpoint.logged_topics.lock();
                reported.retain(|topic| !topics.contains(topic));
                response
            }
        };
        let bytes = response.bytes_stream().boxed();
        let has_slashings = topics.iter().any(|topic| topic == "attester_slashing");
        let limit = if has_slashings { Limits::SLASHING_EVENT } else { Limits::EVENT };
        let parser = Parser::new(limit);
        let renewals = endpoint.stream_renewals();
        Ok(Connection {
            endpoint,
            renewals,
            since: Instant::now(),
            bytes,
            parser,
            limit,
            ready: VecDeque::new(),
        })
    }

    async fn next(&mut self, client: &Client) -> Result<Event, Problem> {
        let idle = client.inner.config.idle_timeout;
        loop {
            client.require_same_chain(&self.endpoint).await?;
            if let Some(event) = self.ready.pop_front() {
                return Ok(event);
            }
            if self.endpoint.stream_renewals() != self.renewals {
                return Err(Problem::Broke("its name has moved to another address".to_owned()));
            }

            let chunk = match timeout(idle, self.bytes.next()).await {
                Err(_) => return Err(Problem::TimedOut(idle)),
                Ok(None) => return Err(Problem::Broke("the event stream ended".to_owned())),
                Ok(Some(chunk)) => chunk.map_err(transport_problem)?,
            };
            let pushed = self.parser.push(&chunk, &mut self.ready);
            pushed.map_err(|_| Problem::TooLarge { limit: self.limit })?;
        }
    }
}

impl Endpoint {
    /// Logs the topics that the endpoint does not support, each once.
    fn log_missing_topics(&self, requested: &[String], offered: &[String], rejection: &Problem) {
        let mut reported = self.logged_topics.lock();
        reported.retain(|topic| !offered.contains(topic));
        if reported.len() > LOGGED_TOPICS_MAX {
            reported.clear();
        }
        let refused = requested.iter().filter(|topic| !offered.contains(topic));
        let updates: Vec<_> = refused.filter(|topic| reported.insert((*topic).clone())).cloned().collect();
        match updates.join(", ") {
            _ if updates.is_empty() => {}
            topics if offered.is_empty() => {
                tracing::warn!(
                    endpoint = self.name(),
                    topics,
                    "Event stream rejected: beacon node {rejection}"
                );
            }
            topics => {
                tracing::info!(
                    endpoint = self.name(),
                    topics,
                    "Beacon node does not support these event topics, continuing without them"
                );
            }
        }
    }
}

/// Returns the topics that the endpoint accepts, by subscribing to each one separately.
async fn accepted_topics(client: &Client, endpoint: &Endpoint, topics: &[String]) -> Vec<String> {
    if topics.len() == 1 {
        return Vec::new();
    }
    let requested = topics.iter().map(|topic| async move {
        let response = request(client, endpoint, std::slice::from_ref(topic));
        match timeout(client.inner.config.timeout, response).await {
            Ok(Err(problem)) if problem.is_rejection() => None,
            // A timeout counts as accepted, because some beacon nodes do not respond until the first event. Rejections arrive at once.
            _ => Some(topic.clone()),
        }
    });
    join_all(requested).await.into_iter().flatten().collect()
}

/// Sends each element of `topics` as a parameter of its own.
async fn subscribe(
    client: &Client,
    endpoint: &Endpoint,
    topics: &[String],
) -> Result<reqwest::Response, Problem> {
    // Some beacon nodes do not respond until the first event, which may take a slot.
    let limit = client.inner.config.idle_timeout;
    timeout(limit, request(client, endpoint, topics)).await.unwrap_or(Err(Problem::TimedOut(limit)))
}

async fn request(
    client: &Client,
    endpoint: &Endpoint,
    topics: &[String],
) -> Result<reqwest::Response, Problem> {
    endpoint.verify(&client.inner).await?;
    let topics = topics.iter().map(|topic| ("topics", topic));
    let query = url::form_urlencoded::Serializer::new(String::new()).extend_pairs(topics).finish();
    // Not every server decodes the parameter before it splits the list.
    let query = query.replace("%2C", ",");
    let path = format!("/eth/v1/events?{query}");
    let request = endpoint.raw_request(Method::GET, &path).headers(endpoint.headers());
    let request = request.header(ACCEPT, "text/event-stream").header(CACHE_CONTROL, "no-cache");
    let response = request.send().await.map_err(transport_problem)?;
    if response.status().is_success() { Ok(response) } else { Err(status_problem(response).await) }
}
