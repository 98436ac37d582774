//! Tracks the heads that the endpoints have announced, and the one that the caller has chosen to follow. With several endpoints, validator
//! clients get only that head's events, and queries about the head go to the endpoints that have it.

use std::collections::{BTreeMap, VecDeque};
use std::time::Instant;

use eth::Root;
use futures::StreamExt;
use futures::stream::{BoxStream, unfold};
use tokio::sync::broadcast;
use tokio::sync::broadcast::error::RecvError;

use super::Client;
use super::endpoint::Endpoint;
use super::events::EventItem;
use super::ranking::Order;
use crate::api::HeadEvent;

/// The number of head events that are kept per endpoint while the caller chooses a head. Also the capacity of a validator client's event
/// queue.
const KEPT_EVENTS: usize = 32;

/// A head block's root, and whether the block is optimistic.
type Head = (Root, bool);

/// The recent head events of all endpoints, and the head that is being followed.
pub(crate) struct Heads {
    /// Each endpoint's recent head events, newest first.
    announced: Vec<VecDeque<Announcement>>,
    followed: Option<Followed>,
    listeners: broadcast::Sender<(String, String)>,
}

struct Announcement {
    position: usize,
    head: Head,
    topic: String,
    data: String,
}

/// The chain head that is currently forwarded to validator clients.
struct Followed {
    head: Head,
    /// The position of the beacon node whose head event was chosen.
    source: usize,
    since: Instant,
    /// Maps each event topic to the last event about `head` that was forwarded to validator clients: the position of the endpoint that sent
    /// it, and its data.
    sent: BTreeMap<String, (usize, String)>,
}

impl Heads {
    pub(super) fn new(endpoints: usize) -> Heads {
        Heads {
            announced: (0..endpoints).map(|_| VecDeque::new()).collect(),
            followed: None,
            listeners: broadcast::Sender::new(KEPT_EVENTS),
        }
    }

    /// Whether the endpoint's latest head is the one that this node follows. `None` if either head is unknown.
    fn is_followed_at(&self, position: usize) -> Option<bool> {
        Some(self.announced[position].front()?.head.0 == self.followed.as_ref()?.head.0)
    }
}

impl Followed {
    /// Forwards `event` to validator clients if it is about the chosen head, and no event with its topic has been forwarded for that head
    /// yet. The event may come from any endpoint, because the one that supplied the head may not support the topic.
    ///
    /// With `may_update`, also forwards an event whose data differs from the one already forwarded. From Gloas on, a head is announced
    /// again with its payload. Such an update must come from the endpoint that supplied the head or the forwarded event.
    fn offer(
        &mut self,
        event: &Announcement,
        may_update: bool,
        listeners: &broadcast::Sender<(String, String)>,
    ) {
        let is_new = self.sent.get(&event.topic).is_none_or(|(sender, sent)| {
            may_update && [*sender, self.source].contains(&event.position) && *sent != event.data
        });
        if event.head == self.head && is_new {
            self.sent.insert(event.topic.clone(), (event.position, event.data.clone()));
            // No validator client may be listening.
            let _ = listeners.send((event.topic.clone(), event.data.clone()));
        }
    }
}

impl Client {
    /// Records a head event from the endpoint at this position. `data` is the raw event data, and `head` is its parsed form.
    pub fn note_head(&self, position: usize, topic: String, data: String, head: &HeadEvent) {
        let event = Announcement { position, head: (head.block, head.execution_optimistic), topic, data };
        let Heads { announced, followed, listeners } = &mut *self.inner.heads.lock();
        if let Some(followed) = followed {
            followed.offer(&event, true, listeners);
        }
        announced[position].push_front(event);
        announced[position].truncate(KEPT_EVENTS);
    }

    /// Makes `block`, which the endpoint at position `source` has announced, the chain head that this node uses. Validator clients get head
    /// events only for that block, including the events that have already arrived.
    pub fn follow_head(&self, source: usize, block: Root, is_optimistic: bool) {
        let Heads { announced, followed, listeners } = &mut *self.inner.heads.lock();
        let head = (block, is_optimistic);
        let since = Instant::now();
        let followed = followed.insert(Followed { head, source, since, sent: BTreeMap::new() });
        for event in announced[source].iter().chain(announced.iter().flatten()) {
            followed.offer(event, false, listeners);
        }
    }

    /// Subscribes to future events with these topics, but only for the heads chosen with `follow_head`. A slow reader loses the oldest
    /// events.
    pub(crate) fn followed_heads(&self, topics: Vec<String>) -> BoxStream<'static, EventItem> {
        let events = self.inner.heads.lock().listeners.subscribe();
        let next = |(mut events, topics): (broadcast::Receiver<(String, String)>, Vec<String>)| async move {
            loop {
                match events.recv().await {
                    Ok((name, data)) if topics.contains(&name) => {
                        return Some((EventItem::Event { name, data }, (events, topics)));
                    }
                    Err(RecvError::Closed) => return None,
                    Ok(_) | Err(RecvError::Lagged(_)) => {}
                }
            }
        };
        unfold((events, topics), next).boxed()
    }

    /// Whether the endpoint's latest announced head differs from the one that this node follows.
    pub(super) fn lacks_head(&self, position: usize) -> bool {
        self.inner.heads.lock().is_followed_at(position) == Some(false)
    }

    /// Whether the endpoint is responsive and has the head that this node follows.
    ///
    /// Returns false for every endpoint once that head was chosen a slot or more ago. By then, an endpoint whose events are not arriving
    /// may have a newer head.
    pub(super) fn has_head(&self, endpoint: &Endpoint) -> bool {
        let slot = self.slot_duration();
        let is_silent = endpoint.is_silent();
        let heads = self.inner.heads.lock();
        let is_fresh = heads.followed.as_ref().is_some_and(|followed| followed.since.elapsed() < slot);
        is_fresh && !is_silent && heads.is_followed_at(endpoint.position) == Some(true)
    }

    /// Returns the order in which to query the endpoints. Those that have this node's current head block come first, even if they are
    /// normally used only as a last resort.
    pub(super) fn order_by_head(&self) -> Order {
        let Order { mut preferred, reserve } = self.order();
        let (with_head, reserve): (Vec<_>, Vec<_>) =
            reserve.into_iter().partition(|endpoint| self.has_head(endpoint));
        preferred.extend(with_head);
        preferred.sort_by_cached_key(|endpoint| !self.has_head(endpoint));
        Order { preferred, reserve }
    }
}
