//! The state of each peer in the ceremony, and the task that reports changes of it to the node.
//!
//! Only the latest state is kept, so frequent changes do not fill a queue.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use qbft::PeerIndex;
use tokio::sync::mpsc::error::SendError;
use tokio::sync::{mpsc, watch};

use super::Event;
use super::inbox::Inbox;
use crate::peer_map::PeerMap;

/// What this node knows about one peer in a key ceremony, such as whether it is connected and which step it has reached.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PeerState {
    pub(crate) is_connected: bool,
    /// The ID of the libp2p stream that the peer opened to report its key ceremony progress to this node, if there is one. A newer stream
    /// has a higher ID.
    pub(crate) reports: Option<u64>,
    /// The ID of the outbound stream on which this node sends its ceremony progress reports to the peer, and reads the peer's responses.
    /// `None` until the peer has accepted a report on that stream, and again after the stream ends.
    pub(crate) responses: Option<u64>,
    /// Whether the peer was accepted as a participant, because its latest progress report showed that it is in the same key ceremony as
    /// this node.
    pub(crate) is_admitted: bool,
    /// The ceremony step that the peer last reported.
    pub(crate) step: u64,
    pub(crate) name: Option<(String, String)>,
    /// Why the peer is not in this node's key ceremony, such as a version mismatch. The reason may come from the peer, or from this node's
    /// own checks.
    pub(crate) rejection: Option<String>,
    pub(crate) abort_reason: Option<String>,
    /// Whether the peer knows why we aborted the ceremony.
    pub(crate) knows_our_abort: bool,
    /// Whether the peer has reported that it is done with the key ceremony, and this node has acknowledged that report. `knows_we_left` is
    /// the reverse: whether the peer has acknowledged that this node is done.
    pub(crate) has_left: bool,
    pub(crate) knows_we_left: bool,
}

impl PeerState {
    /// Returns the IDs of the inbound and outbound streams on which the peer and this node report their ceremony steps to each other.
    /// Returns `None` if either is missing, which means that the peer has not joined.
    pub(crate) fn session(&self) -> Option<(u64, u64)> {
        self.reports.zip(self.responses)
    }

    /// Records why the peer is currently not in this key ceremony, unless a reason is already recorded. The reason is cleared if the peer
    /// joins later.
    pub(crate) fn refuse(&mut self, why: &str) {
        self.rejection.get_or_insert_with(|| why.to_owned());
    }

    /// Whether this node can leave the key ceremony without waiting any longer for this peer.
    ///
    /// - If this node has aborted the ceremony (`is_failed`), the peer must know of the abort, or have no stream open on which this node
    ///   could tell it.
    /// - Otherwise the peer must have finished. If it is still connected, it must also know that this node has finished.
    pub(crate) fn has_finished(&self, is_failed: bool) -> bool {
        if is_failed {
            self.knows_our_abort || self.reports.is_none()
        } else {
            self.has_left && (self.knows_we_left || !self.is_connected)
        }
    }
}

pub(crate) type PeerStates = BTreeMap<PeerIndex, PeerState>;

/// The ceremony state of every peer, which tasks can update and watch. Clones share the table.
#[derive(Clone)]
pub(crate) struct PeerTable {
    peer_states: watch::Sender<PeerStates>,
    sessions: Arc<AtomicU64>,
}

impl PeerTable {
    pub(crate) fn new(peer_map: &PeerMap) -> PeerTable {
        let peer_states = peer_map.others().map(|peer| (peer, PeerState::default())).collect();
        PeerTable { peer_states: watch::Sender::new(peer_states), sessions: Arc::default() }
    }

    pub(crate) fn new_session(&self) -> u64 {
        self.sessions.fetch_add(1, Ordering::Relaxed)
    }

    pub(crate) fn watch(&self) -> watch::Receiver<PeerStates> {
        self.peer_states.subscribe()
    }

    pub(crate) fn of(&self, peer: PeerIndex) -> PeerState {
        self.peer_states.borrow().get(&peer).cloned().unwrap_or_default()
    }

    pub(crate) fn change(&self, peer: PeerIndex, change: impl FnOnce(&mut PeerState)) {
        self.peer_states.send_if_modified(|all| {
            let Some(peer) = all.get_mut(&peer) else { return false };
            let before = peer.clone();
            change(peer);
            if peer.session().is_some() {
                peer.rejection = None;
            }
            *peer != before
        });
    }
}

/// The size in bytes above which a received message is forwarded to the node only once the channel to the node is empty. This stops large
/// messages from piling up in that channel.
const LARGE: usize = 64 << 10;

/// Forwards peer state changes and inbox messages to the node as events, until the receiver is dropped.
pub(crate) async fn forward_events(peers: PeerTable, inbox: Arc<Inbox>, node: mpsc::Sender<Event>) {
    let mut peer_states = peers.watch();
    let mut known = PeerStates::new();
    loop {
        let (events, _reserved) = tokio::select! {
            Ok(()) = peer_states.changed() => {
                let current = peer_states.borrow_and_update().clone();
                let events = differences(&known, &current);
                known = current;
                (events, None)
            }
            (incoming, reserved) = inbox.next() => (vec![Event::Message(incoming)], Some(reserved)),
        };
        for event in events {
            if send(&node, event).await.is_err() {
                return;
            }
        }
    }
}

/// Sends an event as soon as the channel has room for it. An event with a message larger than `LARGE` waits until the channel is empty,
/// which limits the memory used by queued messages.
async fn send(node: &mpsc::Sender<Event>, event: Event) -> Result<(), SendError<()>> {
    let is_large = matches!(&event, Event::Message(incoming) if incoming.bytes.len() > LARGE);
    let room = if is_large { node.max_capacity() } else { 1 };
    node.reserve_many(room).await?.next().expect("there is room").send(event);
    Ok(())
}

fn differences(known: &PeerStates, current: &PeerStates) -> Vec<Event> {
    let unknown = PeerState::default();
    let changes = |(peer, now): (&PeerIndex, &PeerState)| {
        events_of_change(*peer, known.get(peer).unwrap_or(&unknown), now)
    };
    current.iter().flat_map(changes).collect()
}

fn events_of_change(peer: PeerIndex, before: &PeerState, now: &PeerState) -> Vec<Event> {
    let mut events = Vec::new();
    if now.name != before.name
        && let Some((nickname, version)) = now.name.clone()
    {
        events.push(Event::Named { peer, nickname, version });
    }
    if now.step != before.step {
        events.push(Event::Reached { peer, step: now.step });
    }
    if now.session() != before.session() {
        if before.session().is_some() {
            events.push(Event::Left(peer));
        }
        if now.session().is_some() {
            events.push(Event::Joined(peer));
        }
    }
    if now.rejection != before.rejection
        && let Some(why) = now.rejection.clone()
    {
        events.push(Event::Refused { peer, why });
    }
    if now.abort_reason != before.abort_reason
        && let Some(why) = now.abort_reason.clone()
    {
        events.push(Event::GaveUp { peer, why });
    }
    events
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;
    use wire::ceremony::{Channel, IncomingMessage};

    const PEER: PeerIndex = PeerIndex(2);

    fn events(before: PeerState, now: PeerState) -> Vec<Event> {
        differences(&PeerStates::from([(PEER, before)]), &PeerStates::from([(PEER, now)]))
    }

    #[test]
    fn a_peer_has_joined_when_both_directions_work() {
        let half = PeerState { reports: Some(1), ..PeerState::default() };
        let whole = PeerState { responses: Some(2), ..half.clone() };
        assert!(events(PeerState::default(), half.clone()).is_empty());
        assert_eq!(events(half.clone(), whole.clone()), [Event::Joined(PEER)]);
        assert_eq!(events(whole, half), [Event::Left(PEER)]);
    }

    #[test]
    fn large_frames_go_to_the_node_one_by_one() {
        let (events, mut node) = mpsc::channel(4);
        let incoming = |length| {
            let bytes = vec![0; length];
            Event::Message(IncomingMessage { from: PEER, channel: Channel::Shares, bytes, request_id: None })
        };
        let send = |length| send(&events, incoming(length)).now_or_never().is_some();
        assert!(send(LARGE + 1) && send(LARGE) && !send(LARGE + 1));
        assert!(node.try_recv().is_ok() && !send(LARGE + 1), "one is still in the channel");
        assert!(node.try_recv().is_ok() && send(LARGE + 1));
    }

    #[test]
    fn a_quick_restart_of_a_peer_is_reported_as_left_and_joined() {
        let before = PeerState { reports: Some(1), responses: Some(2), step: 4, ..PeerState::default() };
        let now = PeerState { reports: Some(5), step: 0, ..before.clone() };
        let again = [Event::Reached { peer: PEER, step: 0 }, Event::Left(PEER), Event::Joined(PEER)];
        assert_eq!(events(before, now), again);
    }
}
