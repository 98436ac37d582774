//! The heads that the endpoints have announced, and the one that the caller follows. With several endpoints validator clients get the
//! events of that head alone, and queries about the head go to the endpoints that have it.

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

/// How many head events of an endpoint are kept for the caller's decision, and how many may wait for a validator client.
const KEPT_EVENTS: usize = 32;

/// A block, and whether it is optimistic.
type Head = (Root, bool);

/// The head events of all endpoints.
pub(crate) struct Heads {
    /// By endpoint, the latest first.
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

struct Followed {
    head: Head,
    /// The endpoint whose announcement is followed.
    source: usize,
    since: Instant,
    /// By topic, whose event validator clients have got for it, and its data.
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

    /// Whether the endpoint's latest head is the followed one. `None` if one of the two is not known.
    fn is_followed_at(&self, position: usize) -> Option<bool> {
        Some(self.announced[position].front()?.head.0 == self.followed.as_ref()?.head.0)
    }
}

impl Followed {
    /// Passes on the first event of each topic for this head. Any endpoint's will do, since the source may lack a topic. With
    /// `may_update` a changed event of that endpoint or the source passes too: from Gloas on the head is announced again with its payload.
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
    /// Notes a head event of the endpoint at this position: its topic, its data, and what that says.
    pub fn note_head(&self, position: usize, topic: String, data: String, head: &HeadEvent) {
        let event = Announcement { position, head: (head.block, head.execution_optimistic), topic, data };
        let Heads { announced, followed, listeners } = &mut *self.inner.heads.lock();
        if let Some(followed) = followed {
            followed.offer(&event, true, listeners);
        }
        announced[position].push_front(event);
        announced[position].truncate(KEPT_EVENTS);
    }

    /// Follows a head that the endpoint at this position has announced.
    pub fn follow_head(&self, source: usize, block: Root, is_optimistic: bool) {
        let Heads { announced, followed, listeners } = &mut *self.inner.heads.lock();
        let head = (block, is_optimistic);
        let since = Instant::now();
        let followed = followed.insert(Followed { head, source, since, sent: BTreeMap::new() });
        for event in announced[source].iter().chain(announced.iter().flatten()) {
            followed.offer(event, false, listeners);
        }
    }

    /// The events of followed heads with these topics, from now on. A slow reader loses the oldest ones.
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

    /// Whether the endpoint has announced another head than the followed one.
    pub(super) fn lacks_head(&self, position: usize) -> bool {
        self.inner.heads.lock().is_followed_at(position) == Some(false)
    }

    /// Whether the endpoint answers and has the followed head. That holds for a slot, because an endpoint whose events do not arrive
    /// may have a newer head by then.
    pub(super) fn has_head(&self, endpoint: &Endpoint) -> bool {
        let slot = self.slot_duration();
        let is_silent = endpoint.is_silent();
        let heads = self.inner.heads.lock();
        let is_fresh = heads.followed.as_ref().is_some_and(|followed| followed.since.elapsed() < slot);
        is_fresh && !is_silent && heads.is_followed_at(endpoint.position) == Some(true)
    }

    /// The order in which those of the reserve that have the followed head are preferred too.
    pub(super) fn order_by_head(&self) -> Order {
        let Order { mut preferred, reserve } = self.order();
        let (with_head, reserve): (Vec<_>, Vec<_>) =
            reserve.into_iter().partition(|endpoint| self.has_head(endpoint));
        preferred.extend(with_head);
        preferred.sort_by_cached_key(|endpoint| !self.has_head(endpoint));
        Order { preferred, reserve }
    }
}
