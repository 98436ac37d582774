//! Notifies the operator of problems through ntfy, Telegram, Discord, Slack or a webhook (docs/operate/alerts.md).
//!
//! 1. Once a second, the node's facts and its verdict (both from `diagnosis`) are turned into a `Situation`: the problems and events that
//!    currently deserve an alert.
//! 2. `AlertScheduler` decides which alerts to send, and when.
//! 3. Each *receiver*, a configured destination for alerts, has an `Outbox` that delivers the messages to its service.
//! 4. Once a message is delivered, `alerts.json` records what was sent.
//!
//! Alerting only reads the node's status. Each receiver has its own task, so a slow one delays neither a duty nor another receiver.

mod delivery;
mod dry_run;
#[cfg(test)]
mod loss_tests;
mod message;
mod receiver;
#[cfg(test)]
mod recurring_tests;
mod scheduler;
mod situation;

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use diagnosis::risk::Risk;
use diagnosis::status::Level;
use eth::Slot;
use https::web;
use store::DataDirectory;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use url::Url;

use self::delivery::Outbox;
pub use self::dry_run::DryRun;
use self::message::{Alert, Message, State};
pub use self::receiver::{Receiver, shown_webhook};
use self::scheduler::{AlertScheduler, Memory};
use self::situation::{Situation, Sources};
use crate::monitor::Monitor;

/// The maximum number of alert receivers, and also of heartbeat URLs.
pub const MOST_RECEIVERS: usize = 8;

const BETWEEN_STEPS: Duration = Duration::from_secs(1);
const BETWEEN_HEARTBEATS: Duration = Duration::from_secs(60);

/// The maximum size of the HTTP response to a heartbeat, the periodic request that the node sends to an uptime monitor such as
/// Healthchecks.
const HEARTBEAT_RESPONSE_BYTES: usize = 64 << 10;

/// Where alerts and heartbeats are sent. Does not implement `Debug`, because the URLs are secrets.
#[derive(Clone, Default)]
pub struct Config {
    /// The alert receivers. Each one gets every message.
    pub receivers: Vec<Receiver>,
    /// The heartbeat URLs. Each is requested once a minute while the node can perform its duties.
    pub heartbeats: Vec<Url>,
}

/// A handle to a node's alerting tasks. They start before the node has connected to a beacon node.
#[derive(Clone, Default)]
pub struct Alerts(Arc<Shared>);

#[derive(Default)]
struct Shared {
    /// The running node's monitor. Unset until the node has finished starting.
    node: OnceLock<Monitor>,
    has_beacon_node: AtomicBool,
    is_working: AtomicBool,
}

impl Alerts {
    /// Starts the alerting tasks, which run until shutdown. `sender` identifies this node and its cluster. The record of sent alerts is
    /// stored next to the slashing ledger.
    pub fn start(
        config: &Config,
        sender: &str,
        data: &DataDirectory,
        shutdown: &CancellationToken,
    ) -> Alerts {
        let alerts = Alerts::default();
        if config.receivers.is_empty() && config.heartbeats.is_empty() {
            return alerts;
        }
        let file = data.path(store::names::ALERTS);
        // Without the file, ongoing problems are reported once more.
        let stored =
            std::fs::read(&file).ok().and_then(|bytes| serde_json::from_slice::<Memory>(&bytes).ok());
        let (memory, to_store) = watch::channel(stored);
        let delivered = Arc::new(AtomicU64::new(0));
        let mut outboxes = Vec::new();
        for receiver in &config.receivers {
            let outbox = Arc::new(Outbox::default());
            outboxes.push(Arc::clone(&outbox));
            let deliver = outbox.deliver(receiver.clone(), message::inert(sender), Arc::clone(&delivered));
            tokio::spawn(shutdown.clone().run_until_cancelled_owned(deliver));
        }
        for url in &config.heartbeats {
            let beat = alerts.clone().beat(url.clone(), BETWEEN_HEARTBEATS);
            tokio::spawn(shutdown.clone().run_until_cancelled_owned(beat));
        }
        tokio::spawn(shutdown.clone().run_until_cancelled_owned(store_memory(
            file,
            to_store,
            warn_unless_stored,
        )));
        tokio::spawn(
            shutdown
                .clone()
                .run_until_cancelled_owned(alerts.clone().run_scheduler(outboxes, delivered, memory)),
        );
        alerts
    }

    /// Clears the alert that the node is waiting for a beacon node. This does not mean that startup is complete: a joining operator's node
    /// may still have to wait for the epoch in which its key shares take effect.
    pub fn note_beacon_node_online(&self) {
        self.0.has_beacon_node.store(true, Ordering::Relaxed);
    }

    pub fn watch(&self, monitor: Monitor) {
        let _ = self.0.node.set(monitor);
    }

    async fn run_scheduler(
        self,
        outboxes: Vec<Arc<Outbox>>,
        delivered: Arc<AtomicU64>,
        stored: watch::Sender<Option<Memory>>,
    ) {
        let began = Instant::now();
        let began_s = store::clock::unix_now();
        let mut scheduler = AlertScheduler::new(stored.borrow().clone(), began_s);
        let mut sent = 0;
        let mut blind_until = Slot(0);
        loop {
            store::ticks::next(BETWEEN_STEPS).await;
            self.note_failed_receivers(&outboxes);
            // A jump in the wall clock must neither resolve a problem nor delay a message.
            let now = began_s + began.elapsed().as_secs();
            let message = self.with_situation(blind_until, |situation| {
                blind_until = situation.blind_until;
                self.0.is_working.store(situation.is_working, Ordering::Relaxed);
                scheduler.step(now, situation)
            });
            if let Some(message) = message {
                sent += 1;
                outboxes.iter().for_each(|outbox| outbox.put(message.clone(), sent));
            }
            // Alerts that no receiver has received are not stored, so they are sent again after a restart.
            if delivered.load(Ordering::Relaxed) == sent
                && stored.borrow().as_ref() != Some(scheduler.memory())
            {
                stored.send_replace(Some(scheduler.memory().clone()));
            }
        }
    }

    fn with_situation<T>(&self, blind_until: Slot, take: impl FnOnce(&Situation) -> T) -> T {
        let Some(monitor) = self.0.node.get() else {
            return take(&Situation::starting(self.0.has_beacon_node.load(Ordering::Relaxed)));
        };
        let spec = &monitor.spec;
        let earnings = monitor.node.earnings.summary();
        let validators = Arc::clone(&monitor.observed().validators);
        let own_exits = monitor.observed().exits.own();
        take(&Situation::of(Sources {
            facts: monitor.facts(),
            peer_names: &monitor.identity.peers,
            spec,
            slot: spec.slot_at_ns(monitor.clock.now().0),
            blind_until,
            earnings: earnings.as_deref(),
            fees: monitor.node.earnings.fees(),
            validators: &validators,
            own_exits,
        }))
    }

    /// Records failing receivers in the node's status, because such a receiver cannot report its own failure to the operator.
    fn note_failed_receivers(&self, outboxes: &[Arc<Outbox>]) {
        let Some(monitor) = self.0.node.get() else { return };
        for (position, outbox) in outboxes.iter().enumerate() {
            let has_failed = outbox.has_failed_lately();
            monitor.observed().note_risk(Risk::AlertUndelivered(position), has_failed);
        }
    }

    async fn beat(self, url: Url, delay: Duration) {
        loop {
            while !self.0.is_working.load(Ordering::Relaxed) {
                store::clock::next_tick(BETWEEN_STEPS).await;
            }
            let next = sleep(delay);
            if let Err(why) = heartbeat(&url).await {
                tracing::warn!(
                    topic = "alerts",
                    receiver = shown_webhook(&url),
                    why,
                    "Failed to send heartbeat"
                );
            }
            next.await;
        }
    }
}

/// Writes the record of sent alerts to `file` whenever it changes. A hung disk blocks only this task.
async fn store_memory(
    file: PathBuf,
    mut memory: watch::Receiver<Option<Memory>>,
    report: impl Fn(Result<(), store::Error>),
) {
    while memory.changed().await.is_ok() {
        let Ok(json) = serde_json::to_vec(&*memory.borrow_and_update()) else { continue };
        let file = file.clone();
        let written =
            tokio::task::spawn_blocking(move || store::directory::replace_file(&file, &json, 0o600)).await;
        if let Ok(written) = written {
            report(written);
        }
    }
}

fn warn_unless_stored(written: Result<(), store::Error>) {
    if let Err(error) = written {
        tracing::warn!(topic = "alerts", %error, "Failed to save alert state, so alerts may repeat after a restart");
    }
}

async fn heartbeat(url: &Url) -> Result<(), String> {
    let response =
        web::get(url, HEARTBEAT_RESPONSE_BYTES).await.map_err(|why| receiver::without_subdomain(why, url))?;
    // The hosted Healthchecks service returns status 200 even when it drops a heartbeat. The body is not shown, because it could echo the
    // URL.
    let why = match response.trim_ascii() {
        b"OK (not found)" => "the service does not recognise this check; copy its URL again",
        b"OK (rate limited)" => {
            "the service dropped the heartbeat because this check is rate limited; give each node its own check"
        }
        other if other.starts_with(b"OK (") => {
            "the service did not count the heartbeat; review the check's settings there"
        }
        _ => return Ok(()),
    };
    Err(why.to_owned())
}

/// Sends a test message to each receiver and a heartbeat to each heartbeat URL. Returns each URL, with its secrets removed, and its result.
pub async fn try_all(config: &Config, sender: &str) -> Vec<(String, Result<(), String>)> {
    let alert = Alert {
        key: "test".to_owned(),
        state: State::Event,
        level: Level::Good,
        title: "Phalanx test alert".to_owned(),
        help: "Alerts are working. No action needed.".to_owned(),
    };
    let message = Message::new(store::clock::unix_now(), vec![alert], None);
    let sender = message::inert(sender);
    let messages = config.receivers.iter().map(async |receiver| {
        (
            receiver.to_string(),
            delivery::send(receiver, &message, &sender).await.map_err(|failure| failure.why),
        )
    });
    let heartbeats = config
        .heartbeats
        .iter()
        .map(async |url| (format!("heartbeat {}", shown_webhook(url)), heartbeat(url).await));
    let (messages, heartbeats) =
        tokio::join!(futures::future::join_all(messages), futures::future::join_all(heartbeats));
    [messages, heartbeats].concat()
}
