//! Asks relays for their addresses over HTTP, again and again, because they move.

use std::time::Duration;

use https::{BodyError, innermost};
use reqwest::redirect::Policy;
use reqwest::{Client, Url};
use retry::Backoff;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::source::{from_address, from_response};
use super::{RelayConfig, RelayInfo, RelaySource};

/// How long an answer may take.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The largest answer, in bytes.
const MAX_RESPONSE_BYTES: usize = 64 << 10;
/// How often a relay is asked for its address.
const INTERVAL: Duration = Duration::from_secs(120);
/// The pause after the first failure; it doubles up to the interval.
const INITIAL_BACKOFF: Duration = Duration::from_secs(1);
/// How often a failure is logged.
const REMIND_EVERY: Duration = Duration::from_secs(3600);

/// What a source says: its position in the configuration, and its relay.
pub(crate) type SourceResult = (usize, RelayInfo);

/// The configured relays whose addresses are known, and the coming answers of the others.
pub(crate) struct Queries {
    pub(crate) known: Vec<SourceResult>,
    pub(crate) responses: mpsc::Receiver<SourceResult>,
}

impl Queries {
    /// Starts to ask.
    pub(crate) fn start(
        config: &RelayConfig,
        tasks: &TaskTracker,
        shutdown: &CancellationToken,
    ) -> Result<Queries, reqwest::Error> {
        // One place for each source: an answer replaces the one before.
        let (sender, responses) = mpsc::channel(config.sources.len().max(1));
        let mut known = Vec::new();
        let mut client = None;
        for (position, source) in config.sources.iter().enumerate() {
            match source {
                RelaySource::Address(address) => {
                    known.extend(from_address(address).map(|relay| (position, relay)));
                }
                RelaySource::Url(url) => {
                    let client = match &client {
                        Some(client) => Client::clone(client),
                        None => client.insert(http_client(config)?).clone(),
                    };
                    let requesting = poll_relay(client, url.clone(), position, sender.clone());
                    let shutdown = shutdown.clone();
                    tasks.spawn(async move { shutdown.run_until_cancelled(requesting).await });
                }
            }
        }
        Ok(Queries { known, responses })
    }
}

fn http_client(config: &RelayConfig) -> Result<Client, reqwest::Error> {
    https::outward_client(config.tls.clone()).redirect(Policy::limited(3)).build()
}

/// Asks until the host stops listening.
async fn poll_relay(client: Client, url: Url, position: usize, responses: mpsc::Sender<SourceResult>) {
    let relay = RelaySource::Url(url.clone());
    let mut backoff = Backoff::new(INITIAL_BACKOFF, INTERVAL);
    let mut logged = None::<Instant>;
    loop {
        let response = timeout(TIMEOUT, query_relay(&client, &url)).await;
        match response.unwrap_or_else(|_| Err("request timed out".to_owned())) {
            Ok(info) => {
                if logged.take().is_some() {
                    tracing::info!(topic = "p2p", %relay, "Relay address lookup recovered");
                }
                if responses.send((position, info)).await.is_err() {
                    return;
                }
                backoff.reset();
                sleep(INTERVAL).await;
            }
            Err(why) => {
                if logged.is_none_or(|at| at.elapsed() >= REMIND_EVERY) {
                    tracing::warn!(topic = "p2p", %relay, why, "Relay address lookup failed");
                    logged = Some(Instant::now());
                }
                sleep(backoff.next_delay()).await;
            }
        }
    }
}

async fn query_relay(client: &Client, url: &Url) -> Result<RelayInfo, String> {
    let response =
        client.get(url.clone()).send().await.map_err(|error| https::proxy::connection_failure(&error))?;
    if !response.status().is_success() {
        return Err(format!("the relay returned HTTP {}", response.status().as_u16()));
    }
    let reply = https::read_body(response, MAX_RESPONSE_BYTES).await.map_err(|error| match error {
        BodyError::TooLarge => format!("the response is larger than {MAX_RESPONSE_BYTES} bytes"),
        BodyError::Broken(error) => innermost(&error),
    })?;
    from_response(&reply).map_err(str::to_owned)
}
