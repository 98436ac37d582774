//! Tracks the chain head that each beacon node has announced.
//!
//! Several beacon nodes may disagree on the head. Whenever this node accepts a new head block, it calls `Client::follow_head`, and that
//! block becomes the *followed* head. Validator clients get a head event only if it is about the followed head. Queries about the head go
//! to the beacon nodes that have that block.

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

/// How many recent head events are kept for each beacon node. They are buffered because the cluster node first has to choose which head to
/// forward to its validator clients.
///
/// Also used as the capacity of each validator client's event queue.
const KEPT_EVENTS: usize = 32;

/// A head block's root, and whether the block is optimistic.
type Head = (Root, bool);

/// Filters the beacon nodes' head events before they reach validator clients.
///
/// Beacon nodes can disagree on the head. So their events are buffered here, and an event is passed on only if this node adopts its block
/// by calling `Client::follow_head`.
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

/// The chain head that this node has selected from those announced by its beacon nodes. Validator clients get head events only for this
/// block.
struct Followed {
    head: Head,
    /// The beacon node whose head event was chosen for forwarding to validator clients, as an index into the configured list.
    source: usize,
    since: Instant,
    /// For each event topic, the last event about this head block that was forwarded to validator clients. Each value holds the index of
    /// the beacon node that sent the event, and the event's data.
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

    /// Whether the endpoint at `position` last announced the same block that this node currently uses as the chain head. `None` if the
    /// endpoint has announced no head, or this node has not chosen one yet.
    fn is_followed_at(&self, position: usize) -> Option<bool> {
        Some(self.announced[position].front()?.head.0 == self.followed.as_ref()?.head.0)
    }
}

impl Followed {
    /// Forwards a beacon node's head event to the validator clients, if the event is about the block that this node uses as the chain head.
    ///
    /// For each topic, such as `head` or `head_v2`, the first event about that block is forwarded. The event may come from any beacon node,
    /// because the one whose head was chosen may not support the topic.
    ///
    /// From Gloas on, a head is announced again when its payload arrives. So if `may_update` is true, a later event on the same topic is
    /// forwarded too, if both of these hold:
    ///
    /// - Its data differs from the last event forwarded on that topic.
    /// - It comes from the beacon node that sent that last event, or from the one whose head was chosen.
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

    /// Makes `block`, which the endpoint at position `source` has announced, the chain head that this node uses. `is_optimistic` is true if
    /// an execution client has not verified the block yet.
    ///
    /// From now on, the beacon nodes' head events are passed on to validator clients only if they are for that block. Matching events that
    /// arrived before this call are passed on now.
    pub fn follow_head(&self, source: usize, block: Root, is_optimistic: bool) {
        let Heads { announced, followed, listeners } = &mut *self.inner.heads.lock();
        let head = (block, is_optimistic);
        let since = Instant::now();
        let followed = followed.insert(Followed { head, source, since, sent: BTreeMap::new() });
        for event in announced[source].iter().chain(announced.iter().flatten()) {
            followed.offer(event, false, listeners);
        }
    }

    /// Subscribes to future head events on `topics`, such as `head` and `head_v2`.
    ///
    /// Beacon nodes may disagree on the head. So the stream has an event for a block only once this node has chosen that block as its chain
    /// head, with `follow_head`. A slow reader loses the oldest events.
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

    /// Whether the endpoint is responsive, and its latest head is the block last passed to `follow_head`.
    ///
    /// Returns false for every endpoint if that call was a slot or more ago. The block may be stale by then, so having it no longer shows
    /// that an endpoint is up to date.
    pub(super) fn has_head(&self, endpoint: &Endpoint) -> bool {
        let slot = self.slot_duration();
        let is_silent = endpoint.is_silent();
        let heads = self.inner.heads.lock();
        let is_fresh = heads.followed.as_ref().is_some_and(|followed| followed.since.elapsed() < slot);
        is_fresh && !is_silent && heads.is_followed_at(endpoint.position) == Some(true)
    }

    /// Returns the order in which to query the endpoints. Those whose head is the block last passed to `follow_head` come first. That
    /// includes endpoints in `Ranking::reserve`, which are otherwise queried only after the others have failed.
    pub(super) fn order_by_head(&self) -> Order {
        let Order { mut preferred, reserve } = self.order();
        let (with_head, reserve): (Vec<_>, Vec<_>) =
            reserve.into_iter().partition(|endpoint| self.has_head(endpoint));
        preferred.extend(with_head);
        preferred.sort_by_cached_key(|endpoint| !self.has_head(endpoint));
        Order { preferred, reserve }
    }
}
