//! Polls relays over HTTP for their addresses, which can change.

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

const TIMEOUT: Duration = Duration::from_secs(10);
const MAX_RESPONSE_BYTES: usize = 64 << 10;
/// How often a relay that is configured by URL is asked over HTTP for its current peer ID and libp2p addresses.
const INTERVAL: Duration = Duration::from_secs(120);
/// The backoff after the first failed lookup. It doubles up to `INTERVAL`.
const INITIAL_BACKOFF: Duration = Duration::from_secs(1);
/// Minimum interval between warnings that a relay's peer ID and addresses cannot be fetched from its URL.
const REMIND_EVERY: Duration = Duration::from_secs(3600);

/// A resolved relay source: its index in the configuration, and the relay's peer ID and addresses.
pub(crate) type SourceResult = (usize, RelayInfo);

/// The peer IDs and addresses of the configured relays. Relays configured by multiaddr are in `known`. Relays configured by URL are polled
/// over HTTP, and the results arrive on `responses`.
pub(crate) struct Queries {
    pub(crate) known: Vec<SourceResult>,
    pub(crate) responses: mpsc::Receiver<SourceResult>,
}

impl Queries {
    pub(crate) fn start(
        config: &RelayConfig,
        tasks: &TaskTracker,
        shutdown: &CancellationToken,
    ) -> Result<Queries, reqwest::Error> {
        // The channel has room for one response per source, since each response supersedes the previous one.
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
    // Requests are rare, and a kept connection could outlive the relay's address.
    https::outward_client(config.tls.clone()).redirect(Policy::limited(3)).pool_max_idle_per_host(0).build()
}

/// Polls one relay's URL for its addresses, until the receiver of `responses` is dropped.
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
