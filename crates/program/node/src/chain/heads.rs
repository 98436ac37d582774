//! Listens to one beacon node's events and forwards its heads to the duty engine. Also records which of the beacon nodes' heads the engine
//! has chosen to follow. While the beacon node sends no head events, its head is polled instead.

use std::collections::BTreeMap;
use std::time::Duration;

use beacon::api::{BlockSummary, HeadEvent};
use beacon::client::{EventItem, Limits};
use diagnosis::risk::Degradation;
use duty::{BeaconNodeId, Head, Input};
use eth::Root;
use futures::{Stream, StreamExt};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use super::block_events::{self, BlockWatch};
use super::silence::Silence;
use super::{ChainClient, id, slashings};

/// How many head events may be forwarded in a burst before the rate limit applies.
const BURST: u32 = 16;

/// How many times per slot, on average, one beacon node's head events may be forwarded. Short bursts may exceed this rate. Events above the
/// limit are delayed, and only the latest of each topic is kept.
const HEADS_A_SLOT: u32 = 48;

/// The minimum interval between warnings about one beacon node's malformed events.
const BETWEEN_WARNINGS: Duration = Duration::from_secs(600);

/// How many times per slot to poll the head of a beacon node that sends no events, until it has the slot's block.
const POLLS_A_SLOT: u32 = 12;

/// The placeholder event topic for a head that was found by polling instead of arriving on the event stream. It is not a Beacon API topic,
/// so no validator client subscribes to it.
const POLLED: &str = "polled";

/// A head event: its topic, its raw data, and the parsed event.
type Announcement = (String, String, HeadEvent);

/// Rate-limits one beacon node's head events. A node that is catching up or flooding sends very many, and only the latest matters.
struct Pacer {
    /// The data of the latest event for each topic, used to drop duplicates.
    latest: BTreeMap<String, String>,
    /// The head events that the rate limit is holding back from the duty engine and validator clients: at most one per topic, in order of
    /// arrival.
    waiting: Vec<Announcement>,
    delay: Duration,
    /// The earliest time at which the `waiting` events may be forwarded.
    ///
    /// Each forwarding adds `delay` to `free_at`. After an idle period `free_at` is in the past, which allows up to `BURST` forwardings
    /// without a wait.
    free_at: Instant,
}

impl Pacer {
    fn new(slot: Duration, now: Instant) -> Pacer {
        let mut pacer =
            Pacer { latest: BTreeMap::new(), waiting: Vec::new(), delay: slot / HEADS_A_SLOT, free_at: now };
        pacer.free_at = pacer.earliest_free_at(now);
        pacer
    }

    /// Returns the earliest value that `free_at` may have at `now`. This limits a burst of head events to `BURST`.
    ///
    /// Events are forwarded whenever `free_at` is not in the future, and each forwarding adds `delay` to `free_at`. Without a lower limit,
    /// a long idle period would leave `free_at` far in the past and allow a very long burst.
    fn earliest_free_at(&self, now: Instant) -> Instant {
        now.checked_sub(self.delay * (BURST - 1)).unwrap_or(now)
    }

    fn push(&mut self, (topic, data, head): Announcement) {
        let previous = self.latest.insert(topic.clone(), data.clone());
        if previous.as_ref() != Some(&data) {
            self.waiting.retain(|(other, ..)| *other != topic);
            self.waiting.push((topic, data, head));
        }
    }

    /// Removes and returns the queued head events, for forwarding to the duty engine and validator clients. Returns nothing if the rate
    /// limit does not allow that yet, that is, before `free_at`.
    fn take(&mut self, now: Instant) -> Vec<Announcement> {
        if self.waiting.is_empty() || now < self.free_at {
            return Vec::new();
        }
        self.free_at = self.free_at.max(self.earliest_free_at(now)) + self.delay;
        std::mem::take(&mut self.waiting)
    }
}

#[derive(Default)]
pub(super) struct Heads(Mutex<Announced>);

#[derive(Default)]
struct Announced {
    followed: Option<Head>,
    payloads: BTreeMap<usize, (Root, bool)>,
    reorganisations: u32,
}

impl ChainClient {
    /// Returns the head that the engine follows.
    pub(super) fn head(&self) -> Option<Head> {
        self.state.heads.0.lock().followed
    }

    pub(super) fn set_head(&self, head: Head) {
        self.state.heads.0.lock().followed = Some(head);
    }

    pub(super) fn reorganisations(&self) -> u32 {
        self.state.heads.0.lock().reorganisations
    }

    /// Returns, by beacon node, the latest block for which it has announced whether it has the execution payload (Gloas).
    pub(super) fn announced_payloads(&self) -> BTreeMap<usize, (Root, bool)> {
        self.state.heads.0.lock().payloads.clone()
    }

    pub(super) fn note_payload(&self, position: usize, block: Root, has_payload: bool) {
        self.state.heads.0.lock().payloads.insert(position, (block, has_payload));
    }

    /// Passes the endpoint's new heads to the engine. Returns when the engine has stopped.
    pub(super) async fn watch_heads(&self, position: usize, inputs: &mpsc::Sender<Input>) {
        let client = &self.config.client;
        let spec = &self.config.spec;
        let endpoint = client.endpoints().swap_remove(position);
        let topics: Vec<&str> =
            HeadEvent::TOPICS.into_iter().chain(block_events::TOPICS).chain(slashings::TOPICS).collect();
        let mut events = client.at(position).events(&topics);
        let mut blocks = BlockWatch::new(self.config.metrics.blocks.clone());
        let mut pacer = Pacer::new(Duration::from_millis(spec.slot_duration_ms), Instant::now());
        let mut previous: Option<Head> = None;
        let mut warned_at: Option<Instant> = None;
        let mut silence = Silence::default();
        let mut polled = Box::pin(self.polled_heads(position));
        let mut silence_checks =
            self.config.clock.on_heartbeats(Duration::from_millis(spec.slot_duration_ms) / 2, spec);
        loop {
            let item = tokio::select! {
                item = events.next() => item,
                () = sleep_until(pacer.free_at), if !pacer.waiting.is_empty() => None,
                Some(head) = polled.next(), if silence.is_silent => {
                    pacer.push((POLLED.to_owned(), format!("{head:?}"), head));
                    None
                }
                _ = silence_checks.tick() => {
                    if let Some(head) = self.synced_head(position)
                        && silence.note_polled_head(head)
                    {
                        self.report_missing_events(position, &endpoint, silence.is_silent);
                    }
                    None
                }
            };
            let now = self.config.clock.now();
            let read = match item {
                Some(EventItem::Event { name, data }) if block_events::TOPICS.contains(&name.as_str()) => {
                    if name == "chain_reorg" {
                        self.state.heads.0.lock().reorganisations += 1;
                    }
                    blocks.note_event(&endpoint, (&name, &data), now, spec).map_err(truncate_error)
                }
                Some(EventItem::Event { name, data }) if slashings::TOPICS.contains(&name.as_str()) => {
                    self.note_slashing_event(&name, &data).map_err(truncate_error)
                }
                Some(EventItem::Event { name, data }) => {
                    parse_announcement(name, data).map(|event| {
                        silence.note_event(event.2.slot);
                        // A proxy may pass on old events long after the polls have shown newer heads.
                        if !silence.is_silent || previous.is_none_or(|head| head.slot <= event.2.slot) {
                            pacer.push(event);
                        }
                    })
                }
                Some(EventItem::Connected { .. }) => {
                    self.update_wanted(|wanted| wanted.connected(position));
                    if self.may_lack_fees(position) {
                        self.remind(position);
                    }
                    Ok(())
                }
                Some(EventItem::Gap(_)) => {
                    self.note_disconnected(position, self.current_slot());
                    Ok(())
                }
                None => Ok(()),
            };
            if let Err(error) = read
                && warned_at.is_none_or(|at| at.elapsed() >= BETWEEN_WARNINGS)
            {
                warned_at = Some(Instant::now());
                tracing::warn!(topic = "sse", endpoint, error, "Ignoring malformed events from beacon node");
            }
            for (topic, data, event) in pacer.take(Instant::now()) {
                if let Some(has_payload) = HeadEvent::has_payload(&data) {
                    self.note_payload(position, event.block, has_payload);
                }
                client.note_head(position, topic, data, &event);
                let head = head(event);
                // Many beacon nodes send two events for a head, one in the old format and one in the new.
                if previous == Some(head) {
                    continue;
                }
                previous = Some(head);
                blocks.note_head(&endpoint, head.root, now);
                self.config.metrics.upstream.head(&endpoint, head.slot, self.delay_of(&head));
                if inputs.send(Input::Head { source: id(position), head }).await.is_err() {
                    return;
                }
            }
        }
    }

    /// Polls the endpoint's head, and yields an event whenever it changes. The events' dependent roots are unknown, and are set to zero.
    fn polled_heads(&self, position: usize) -> impl Stream<Item = HeadEvent> + '_ {
        let delay = Duration::from_millis(self.config.spec.slot_duration_ms) / POLLS_A_SLOT;
        futures::stream::unfold(None, move |known: Option<BlockSummary>| async move {
            loop {
                tokio::time::sleep(delay).await;
                if known.is_some_and(|known| known.slot >= self.current_slot() && !known.execution_optimistic)
                {
                    continue;
                }
                let Ok(head) = self.config.client.at(position).head().await else { continue };
                if known == Some(head) {
                    continue;
                }
                let event = HeadEvent {
                    slot: head.slot,
                    block: head.root,
                    epoch_transition: false,
                    previous_duty_dependent_root: Root::ZERO,
                    current_duty_dependent_root: Root::ZERO,
                    execution_optimistic: head.execution_optimistic,
                };
                return Some((event, Some(head)));
            }
        })
    }

    fn report_missing_events(&self, position: usize, endpoint: &str, is_silent: bool) {
        if is_silent {
            self.config.status.note_degradation(Degradation::Events(position), Some(String::new()));
            tracing::warn!(
                topic = "sse",
                endpoint,
                help = "disable buffering of /eth/v1/events in any proxy in front of the beacon node",
                "No events from beacon node, polling its head instead"
            );
        } else {
            self.config.status.note_degradation(Degradation::Events(position), None);
            tracing::info!(topic = "sse", endpoint, "Beacon node event stream recovered");
        }
    }

    pub(crate) fn follow_head(&self, source: BeaconNodeId, head: Head) {
        self.config.client.follow_head(source.0.into(), head.root, head.is_optimistic);
        self.set_head(head);
        self.config.metrics.upstream.followed_head(self.delay_of(&head));
    }

    /// The time since the start of the head's slot.
    fn delay_of(&self, head: &Head) -> Duration {
        let delay_ns = self.config.clock.now().0.saturating_sub(self.config.spec.slot_start_ns(head.slot));
        Duration::from_nanos(delay_ns.max(0).unsigned_abs())
    }
}

/// Parses a head event. Rejects an oversized event, because the raw data stays in memory to be passed on to validator clients.
fn parse_announcement(topic: String, data: String) -> Result<Announcement, String> {
    if !HeadEvent::TOPICS.contains(&topic.as_str()) {
        return Err(format!("the topic {topic:.64} was not requested"));
    }
    if data.len() > Limits::SMALL {
        return Err(format!("a head event exceeds {} bytes", Limits::SMALL));
    }
    let head = HeadEvent::read(&topic, &data).map_err(truncate_error)?;
    Ok((topic, data, head))
}

/// Truncates an error message, because a parse error may quote the whole event.
fn truncate_error(error: impl ToString) -> String {
    cluster::text::shown(&error.to_string())
}

fn head(event: HeadEvent) -> Head {
    Head {
        slot: event.slot,
        root: event.block,
        previous_dependent_root: event.previous_duty_dependent_root,
        current_dependent_root: event.current_duty_dependent_root,
        is_optimistic: event.execution_optimistic,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of_slot(slot: u64) -> Announcement {
        parse_announcement("head".to_owned(), format!(r#"{{"slot":"{slot}","block":"{}"}}"#, Root::ZERO))
            .expect("a head")
    }

    #[test]
    fn of_a_flood_only_a_burst_and_four_heads_a_second_pass_and_the_last_one_always_does() {
        let start = Instant::now() + Duration::from_secs(60);
        let mut pacer = Pacer::new(Duration::from_secs(12), start);
        let mut passed = Vec::new();
        for ms in 0..12_000 {
            pacer.push(of_slot(ms));
            passed.extend(
                pacer.take(start + Duration::from_millis(ms)).into_iter().map(|event| event.2.slot.0),
            );
        }
        let expected: Vec<u64> = (0..16).chain((1..48).map(|delay| 250 * delay)).collect();
        assert_eq!(passed, expected);
        assert_eq!(pacer.take(start + Duration::from_secs(12)), [of_slot(11_999)]);
    }

    #[test]
    fn a_repeated_event_does_not_pass_and_delays_no_other() {
        let now = Instant::now() + Duration::from_secs(60);
        let mut pacer = Pacer::new(Duration::from_secs(12), now);
        let mut passed = |slot| {
            pacer.push(of_slot(slot));
            pacer.take(now).len()
        };
        assert_eq!((0..1_000).map(|_| passed(5)).sum::<usize>(), 1);
        assert_eq!(passed(6), 1);
    }

    #[test]
    fn events_of_other_topics_and_large_ones_are_refused() {
        let (_, data, _) = of_slot(5);
        assert!(parse_announcement("tails".to_owned(), data.clone()).is_err());
        assert!(parse_announcement("head".to_owned(), data + &" ".repeat(Limits::SMALL)).is_err());
    }

    #[test]
    fn the_error_about_an_unreadable_event_is_short() {
        let error =
            parse_announcement("head".to_owned(), format!("{:?}", "x".repeat(1_000))).expect_err("no head");
        assert!(error.chars().count() <= 256, "{error}");
    }
}
