//! Tracks the connections to one peer: which one carries the messages, and how often each is pinged.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use libp2p::swarm::ConnectionId;
use libp2p::{Multiaddr, PeerId};
use tokio::time::Instant;

use super::pings::Pace;
use super::sightings::Sighting;
use crate::address::Transport;
use crate::limits::Limits;
use crate::streams::Arrivals;

/// The time that each connection has to respond to a ping after a rest, before messages may move to another.
const PROBE_TIMEOUT: Duration = Duration::from_millis(450);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Route {
    Direct(Transport),
    /// A circuit through this relay or peer.
    Through(PeerId),
}

/// Whether pings on a connection are running or suspended. They can be suspended while incoming messages already show that the connection
/// is alive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Pinging {
    Continuously,
    /// Pings the connection only until one ping succeeds, and then suspends pings. Used while incoming messages already show that the
    /// connection is alive.
    Once,
    /// Pings are suspended. The last one succeeded at this time.
    Held(Instant),
    /// Pings are suspended, but are due to resume because sending on this connection may have stopped working. One sign of that is that the
    /// peer has moved its traffic to another connection.
    Doubted,
}

pub(super) struct Link {
    pub(super) id: ConnectionId,
    pub(super) route: Route,
    /// The connection's transport. For a relayed connection, the transport used to reach the relay.
    pub(super) transport: Transport,
    pub(super) since: Instant,
    /// When a ping or a message last showed that the connection works. `None` if the peer does not support pings.
    pub(super) last_alive: Option<Instant>,
    pinging: Pinging,
    /// When the latest message arrived on one of this connection's long-lived streams, which carry many messages each. Arrivals are not
    /// tracked for protocols that open one stream per message, such as Charon's.
    last_message: Option<Instant>,
    /// When the peer's next status is due on this connection, if it has announced a pause. Until then, silence is no sign of a failure.
    pause_end: Option<Instant>,
    /// The time at which the peer last opened a stream on this connection, counting only streams that have delivered a message. The
    /// connection with the latest such time is the one that the peer currently sends on.
    newest_stream: Option<Instant>,
    pub(super) failed_pings: u32,
    pub(super) remote: Multiaddr,
    pub(super) is_dialled: bool,
    /// True if the connection's local port is this node's listen port. Only then does the port that the peer observes show where NAT maps
    /// the listen port.
    pub(super) is_own_port: bool,
    /// True if the connection proves that this node's port is reachable from another network.
    pub(super) shows_open_port: bool,
    pub(super) sighting: Option<Sighting>,
    /// True if the peer offers to act as a relay on this connection.
    pub(super) relays: bool,
    /// True once the peer's libp2p identify message has shown that the remote process is doing the same job as this one, or a compatible
    /// one (`Purpose`). For example, both are nodes of the same cluster, or both run a key ceremony.
    pub(super) is_identified: bool,
    /// True if this connection has been chosen for sending, and so may hold undelivered messages. If the connection stalls, the messages
    /// must be resent. Delivery is not tracked, so the flag is cleared only when a resend starts on another connection.
    is_used: bool,
}

impl Link {
    pub(super) fn new(
        id: ConnectionId,
        (route, transport): (Route, Transport),
        remote: Multiaddr,
        is_dialled: bool,
        now: Instant,
    ) -> Link {
        Link {
            id,
            route,
            transport,
            since: now,
            last_alive: Some(now),
            pinging: Pinging::Continuously,
            last_message: None,
            pause_end: None,
            newest_stream: None,
            failed_pings: 0,
            remote,
            is_dialled,
            is_own_port: true,
            shows_open_port: false,
            sighting: None,
            relays: false,
            is_identified: false,
            is_used: false,
        }
    }

    pub(super) fn is_relayed(&self) -> bool {
        self.relay().is_some()
    }

    pub(super) fn relay(&self) -> Option<PeerId> {
        if let Route::Through(relay) = self.route { Some(relay) } else { None }
    }

    pub(super) fn ping_succeeded(&mut self, now: Instant) {
        (self.last_alive, self.failed_pings) = (Some(now), 0);
        if self.pinging != Pinging::Continuously {
            self.pinging = Pinging::Held(now);
        }
    }

    /// Marks a connection whose pings are suspended as possibly broken, so that its pings resume. Does nothing if pings are not suspended.
    ///
    /// Pings are suspended while the peer's messages keep arriving, and each arrival advances `last_alive`. But incoming messages do not
    /// prove that sending works. So this method sets `last_alive` back to the last successful ping.
    fn doubt(&mut self) {
        if let Pinging::Held(since) = self.pinging {
            (self.last_alive, self.pinging) = (Some(since), Pinging::Doubted);
        }
    }

    /// Returns when the latest message would have arrived if the peer did not pause between its statuses.
    fn heard_at(&self, now: Instant, limits: &Limits) -> Option<Instant> {
        self.last_message.max(self.pause_end.map(|end| (end - limits.ping_interval).min(now)))
    }

    /// Returns true if a ping response is overdue. The connection is only closed much later, because the cause may be a saturated uplink
    /// rather than a dead connection.
    pub(super) fn is_late(&self, now: Instant, limits: &Limits) -> bool {
        self.last_alive
            .is_some_and(|last_alive| now > last_alive + limits.ping_interval + limits.ping_lateness)
    }
}

/// A connection to a peer whose key shares differ from this node's, because one of the two missed a resharing. It carries no duty messages,
/// and only lets the outdated node learn that its shares have been replaced.
pub(super) struct RecoveryLink {
    pub(super) connection: ConnectionId,
    /// Identifies the key shares of the node at the other end of this connection. It is the first 8 bytes of a hash of the public key
    /// shares in that node's cluster lock, as announced by that node.
    pub(super) shares: [u8; 8],
    pub(super) since: Instant,
    /// A number that is unique to this connection. A task that queries the peer watches this number, to notice when another connection
    /// replaces this one.
    pub(super) session: u64,
}

#[derive(Default)]
pub(super) struct Links {
    /// All connections to the peer, oldest first.
    pub(super) all: Vec<Link>,
    chosen: Option<(ConnectionId, Route)>,
    /// When the current session with the peer started. A new session starts whenever messages may have been lost, for example after a
    /// reconnect. The tasks that send to the peer then resend their recent messages.
    session: Option<Instant>,
    /// Whether both nodes pause between their statuses.
    is_resting: bool,
}

/// The reason why earlier messages to a peer may have been lost. Each such event starts a new *session* with the peer. The sending tasks
/// then retry their pending messages, and the duty engine resends the messages that are still needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NewSession {
    /// The peer has connected for the first time, or has reconnected. It may have restarted in between, and lost the messages sent earlier.
    Connected,
    /// A connection that has carried messages to the peer is late in responding to a ping, so those messages might not have arrived.
    /// Another connection to the peer still works, and the messages are resent over the working connection.
    Stuck,
}

impl Links {
    pub(super) fn get_mut(&mut self, id: ConnectionId) -> Option<&mut Link> {
        self.all.iter_mut().find(|link| link.id == id)
    }

    /// Returns the connection that `choose` last selected for sending messages to the peer, if it is still open.
    pub(super) fn chosen(&self) -> Option<&Link> {
        self.all.iter().find(|link| self.chosen == Some((link.id, link.route)))
    }

    /// Removes a connection. If this node sent messages on it and its pings were failing, those messages may have been lost. The peer is
    /// then treated as having reconnected, so that they are resent.
    pub(super) fn remove(&mut self, id: ConnectionId) -> Option<Link> {
        let link = self.all.extract_if(.., |link| link.id == id).next()?;
        if link.is_used && link.failed_pings > 0 {
            self.end_session();
        }
        Some(link)
    }

    /// Treats any messages sent on connection `id` as lost, so that they are resent as after a reconnect.
    ///
    /// Call this if the connection turns out to lead to the wrong node: one with the peer's ID but another set of key shares, as an
    /// operator may run after a resharing.
    pub(super) fn distrust(&mut self, id: ConnectionId) {
        if self.all.iter().any(|link| link.id == id && link.is_used) {
            self.end_session();
        }
    }

    /// Makes the peer count as reconnected (a new session) the next time that `choose` selects a connection to it. The sending tasks then
    /// resend messages that may have been lost.
    pub(super) fn end_session(&mut self) {
        self.session = None;
    }

    /// Chooses the connection that carries messages to the peer. Each criterion only breaks ties among the ones before it:
    ///
    /// 1. No overdue ping.
    /// 2. Direct rather than relayed.
    /// 3. TCP rather than QUIC. TCP runs in the kernel, which reports immediately when the peer's process exits.
    /// 4. The same relay as the previous choice.
    /// 5. Newly opened. The peer may have restarted, in which case its older connections are dead.
    /// 6. Already in use.
    ///
    /// Returns `Some` if earlier messages may have been lost and must be resent. That starts a new *session*. A connection that opens
    /// within `Limits::same_session` of a session's start does not count as newly opened, because it only shows that both sides dialled at
    /// once.
    pub(super) fn choose(&mut self, now: Instant, limits: &Limits) -> Option<NewSession> {
        let before = self.chosen.map(|(_, route)| route);
        let is_new =
            |link: &Link| self.session.is_none_or(|session| link.since >= session + limits.same_session);
        let rank = |link: &Link| {
            let is_tcp = link.route == Route::Direct(Transport::Tcp);
            let is_chosen = self.chosen == Some((link.id, link.route));
            let recency = if is_new(link) { 2 } else { u8::from(is_chosen) };
            (!link.is_late(now, limits), !link.is_relayed(), is_tcp, Some(link.route) == before, recency)
        };
        let best = self.all.iter().max_by_key(|link| rank(link))?;
        let is_stuck = !best.is_late(now, limits)
            && self.all.iter().any(|link| link.is_used && link.is_late(now, limits));
        let id = best.id;
        let route = best.route;
        let new_session = if is_new(best) {
            Some(NewSession::Connected)
        } else if is_stuck {
            Some(NewSession::Stuck)
        } else {
            None
        };
        for link in &mut self.all {
            link.is_used = link.id == id || link.is_used && new_session.is_none();
        }
        if new_session.is_some() {
            self.session = Some(now);
        }
        self.chosen = Some((id, route));
        new_session
    }

    /// Decides which of the peer's connections need pings. Returns a command for each connection whose pings must be suspended or resumed.
    /// `arrivals` has the time of the latest new message on each connection.
    ///
    /// Pings can be suspended while a Phalanx peer's status messages arrive as announced. When a status message is
    /// overdue, pings resume on all connections, including unused ones. If the connection in use turns out to be dead, this node then
    /// already knows a working replacement.
    pub(super) fn pace_pings(
        &mut self,
        arrivals: &BTreeMap<ConnectionId, Arrivals>,
        is_pausing: bool,
        now: Instant,
        limits: &Limits,
    ) -> Vec<(ConnectionId, Pace)> {
        self.note_arrivals(arrivals);
        for link in &mut self.all {
            link.last_message = link.heard_at(now, limits);
            // A node that has returned to the quick pace does not wait for the end of a peer's pause.
            link.pause_end = link.pause_end.filter(|_| is_pausing);
        }
        let is_recent = |at: &Instant| now <= *at + limits.ping_interval * 3 / 2;

        let was_resting = self.is_resting;
        self.is_resting = self.pause_end().is_some();
        if was_resting && !self.is_resting {
            self.probe_all(now, limits);
        }

        // A peer pauses only while it hears this node, so its statuses then prove both directions, whichever connections they take.
        let in_rest = self.current_receiver().and_then(|link| link.last_message).filter(|_| self.is_resting);
        let held_for =
            if self.is_resting { limits.resting_ping_interval } else { limits.quiet_ping_interval };

        // Whatever blocks the way out on a used connection may block the spares too, while the peer's messages still arrive.
        let is_sending_in_doubt = self.all.iter().any(|link| {
            let is_pinged = link.is_used && link.pinging == Pinging::Continuously;
            is_pinged && link.last_alive.is_some_and(|at| !is_recent(&at))
        });
        let on_any_connection = if is_sending_in_doubt {
            self.all.iter_mut().filter(|link| !link.is_used).for_each(Link::doubt);
            None
        } else {
            self.all.iter().filter_map(|link| link.last_message).max()
        };

        let mut changes = Vec::new();
        for link in self.all.iter_mut().filter(|link| link.last_alive.is_some()) {
            // Only TCP stalls as soon as one direction fails. Over QUIC or a relay, arriving messages say nothing about the way out.
            let evidence = match (link.is_used, link.route) {
                (false, _) => on_any_connection,
                (true, Route::Direct(Transport::Tcp)) => link.last_message.max(in_rest),
                (true, _) => in_rest,
            };
            let evidence = evidence.filter(is_recent);

            if let Pinging::Held(_) = link.pinging {
                link.last_alive = link.last_alive.max(evidence);
            }
            let (pinging, pace) = match (link.pinging, evidence) {
                (Pinging::Continuously, None) | (Pinging::Once, Some(_)) => continue,
                (Pinging::Held(since), Some(_)) if now < since + held_for => continue,
                (_, Some(_)) => (Pinging::Once, Pace::Once),
                (_, None) => (Pinging::Continuously, Pace::Continuous),
            };
            link.pinging = pinging;
            changes.push((link.id, pace));
        }
        changes
    }

    /// Has every connection pinged once more, so that messages move to a spare at once if only that one responds.
    fn probe_all(&mut self, now: Instant, limits: &Limits) {
        let late_after_probe = (now + PROBE_TIMEOUT).checked_sub(limits.ping_interval + limits.ping_lateness);
        for link in self.all.iter_mut().filter(|link| matches!(link.pinging, Pinging::Held(_))) {
            link.doubt();
            link.last_alive = link.last_alive.map(|at| late_after_probe.unwrap_or(at));
        }
    }

    /// Returns when the peer's next status is due, if it has announced a pause.
    pub(super) fn pause_end(&self) -> Option<Instant> {
        self.current_receiver()?.pause_end
    }

    pub(super) fn are_pings_held(&self) -> bool {
        self.all.iter().all(|link| matches!(link.pinging, Pinging::Held(_)))
    }

    /// Records when the latest message arrived on each connection, and checks whether the peer has switched connections.
    ///
    /// A connection's pings are suspended while the peer's messages show that it is alive. But suppose the peer stops sending on a
    /// connection that this node also sends on, and moves to another. The peer has then found the old connection broken. TCP may not
    /// notice, because a proxy can hide a one-way failure. So this node resumes pings on every connection except the peer's new one.
    fn note_arrivals(&mut self, arrivals: &BTreeMap<ConnectionId, Arrivals>) {
        let before = self.current_receiver().filter(|link| link.is_used).map(|link| link.id);
        for link in &mut self.all {
            if let Some(arrivals) = arrivals.get(&link.id) {
                link.last_message = Some(arrivals.latest);
                link.newest_stream = link.newest_stream.max(Some(arrivals.newest_stream));
                if let Some(next) = arrivals.next_status {
                    link.pause_end = Some(next).filter(|next| *next > arrivals.latest);
                }
            }
        }

        let after = self.current_receiver().map(|link| link.id);
        if before.is_none() || before == after {
            return;
        }
        for link in self.all.iter_mut().filter(|link| Some(link.id) != after) {
            (link.last_message, link.pause_end) = (None, None);
            link.doubt();
        }
    }

    /// Returns the connection that the peer currently sends on: the one on which it opened its newest stream.
    ///
    /// The most recent message is not a reliable guide. When an abandoned connection recovers, it delivers the old messages that were stuck
    /// on it.
    fn current_receiver(&self) -> Option<&Link> {
        self.all.iter().filter(|link| link.newest_stream.is_some()).max_by_key(|link| link.newest_stream)
    }

    /// Returns the connections to close because they exceed the limit: those with overdue pings first, then relayed ones, then the oldest.
    pub(super) fn superfluous(&self, now: Instant, limits: &Limits) -> Vec<ConnectionId> {
        let mut in_order: Vec<&Link> = self.all.iter().collect();
        let chosen = self.chosen().map(|link| link.id);
        in_order
            .sort_by_key(|link| (Some(link.id) == chosen, !link.is_late(now, limits), !link.is_relayed()));
        in_order
            .iter()
            .take(self.all.len().saturating_sub(limits.connections_per_peer))
            .map(|link| link.id)
            .collect()
    }
}
