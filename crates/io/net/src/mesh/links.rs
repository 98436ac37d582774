//! Tracks the connections to one peer: which one carries the messages, and how often each is pinged.

use std::collections::BTreeMap;

use libp2p::swarm::ConnectionId;
use libp2p::{Multiaddr, PeerId};
use tokio::time::Instant;

use super::pings::Pace;
use super::sightings::Sighting;
use crate::address::Transport;
use crate::limits::Limits;
use crate::streams::Arrivals;

/// The route of a connection: direct or relayed.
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

/// The state of one connection to a peer.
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
    /// The time at which the peer last opened a stream on this connection, counting only streams that have delivered a message. The
    /// connection with the latest such time is the one that the peer currently sends on.
    newest_stream: Option<Instant>,
    pub(super) failed_pings: u32,
    /// The peer's address on this connection.
    pub(super) remote: Multiaddr,
    /// True if this node dialled the connection.
    pub(super) is_dialled: bool,
    /// True if the connection's local port is this node's listen port. Only then does the port that the peer observes show where NAT maps
    /// the listen port.
    pub(super) is_own_port: bool,
    /// True if the connection proves that this node's port is reachable from another network.
    pub(super) shows_open_port: bool,
    /// This node's address as observed by the peer on this connection.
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

/// The live connections of a peer.
#[derive(Default)]
pub(super) struct Links {
    /// All connections to the peer, oldest first.
    pub(super) all: Vec<Link>,
    chosen: Option<(ConnectionId, Route)>,
    /// When the current session with the peer started. A new session starts whenever messages may have been lost, for example after a
    /// reconnect. The tasks that send to the peer then resend their recent messages.
    session: Option<Instant>,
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
    /// A Phalanx peer sends a status message every second, so pings can be suspended while those messages arrive. When a status message is
    /// overdue, pings resume on all connections, including unused ones. If the connection in use turns out to be dead, this node then
    /// already knows a working replacement.
    pub(super) fn pace_pings(
        &mut self,
        arrivals: &BTreeMap<ConnectionId, Arrivals>,
        now: Instant,
        limits: &Limits,
    ) -> Vec<(ConnectionId, Pace)> {
        self.note_arrivals(arrivals);
        let is_recent = |at: &Instant| now <= *at + limits.ping_interval * 3 / 2;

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
                (true, Route::Direct(Transport::Tcp)) => link.last_message,
                (true, _) => None,
            };
            let evidence = evidence.filter(is_recent);

            if let Pinging::Held(_) = link.pinging {
                link.last_alive = link.last_alive.max(evidence);
            }
            let (pinging, pace) = match (link.pinging, evidence) {
                (Pinging::Continuously, None) | (Pinging::Once, Some(_)) => continue,
                (Pinging::Held(since), Some(_)) if now < since + limits.quiet_ping_interval => continue,
                (_, Some(_)) => (Pinging::Once, Pace::Once),
                (_, None) => (Pinging::Continuously, Pace::Continuous),
            };
            link.pinging = pinging;
            changes.push((link.id, pace));
        }
        changes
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
            }
        }

        let after = self.current_receiver().map(|link| link.id);
        if before.is_none() || before == after {
            return;
        }
        for link in self.all.iter_mut().filter(|link| Some(link.id) != after) {
            link.last_message = None;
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

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const TCP: Route = Route::Direct(Transport::Tcp);
    const QUIC: Route = Route::Direct(Transport::Quic);

    /// A peer's connections, numbered from 0, on a clock of whole seconds.
    struct Peer(Links, Instant);

    impl Peer {
        fn new() -> Peer {
            Peer(Links::default(), Instant::now())
        }

        fn connect(&mut self, route: Route) -> (usize, Option<NewSession>) {
            let id = ConnectionId::new_unchecked(self.0.all.len());
            self.0.all.push(Link::new(id, (route, Transport::Tcp), Multiaddr::empty(), true, self.1));
            self.wait(0, &[])
        }

        /// Returns the arrival of a status on this connection. The peer opens a new stream whenever it changes the connection.
        fn status_on(&self, number: usize) -> (ConnectionId, Arrivals) {
            let link = &self.0.all[number];
            let is_same = self.0.all.iter().all(|other| other.newest_stream <= link.newest_stream);
            let newest_stream = link.newest_stream.filter(|_| is_same).unwrap_or(self.1);
            (link.id, Arrivals { latest: self.1, newest_stream })
        }

        /// Advances time while the `responding` connections respond to pings. Returns the chosen connection.
        fn wait(&mut self, seconds: u64, responding: &[usize]) -> (usize, Option<NewSession>) {
            self.1 += Duration::from_secs(seconds);
            responding.iter().for_each(|number| self.0.all[*number].last_alive = Some(self.1));
            let session = self.0.choose(self.1, &Limits::default());
            let chosen = self.0.chosen().expect("there is one").id;
            (self.0.all.iter().position(|link| link.id == chosen).expect("it is live"), session)
        }
    }

    /// Runs the driver's ticks. The peer sends a status every second on `talking`, and the connections in `alive` respond to pings. Returns
    /// each connection's pings, and the milliseconds until the messages moved to another connection.
    fn run(
        peer: &mut Peer,
        seconds: u64,
        talking: Option<usize>,
        alive: &[usize],
    ) -> (Vec<u64>, Option<u64>) {
        let (mut pings, mut moved) = (vec![0; peer.0.all.len()], None);
        for tick in 1..=2 * seconds {
            peer.1 += Duration::from_millis(500);
            let status = talking.filter(|_| tick % 2 == 0).map(|number| peer.status_on(number));
            peer.0.pace_pings(&status.into_iter().collect(), peer.1, &Limits::default());
            if peer.0.choose(peer.1, &Limits::default()).is_some() {
                moved = moved.or(Some(500 * tick));
            }

            for (number, link) in peer.0.all.iter_mut().enumerate() {
                let is_due =
                    link.pinging == Pinging::Once || (link.pinging == Pinging::Continuously && tick % 2 == 0);
                if is_due && alive.contains(&number) {
                    pings[number] += 1;
                    link.ping_succeeded(peer.1);
                }
            }
        }
        (pings, moved)
    }

    fn connected(routes: [Route; 2]) -> Peer {
        let mut peer = Peer::new();
        routes.into_iter().for_each(|route| _ = peer.connect(route));
        peer
    }

    #[test]
    fn statuses_replace_pings_except_on_a_used_connection_that_they_do_not_prove() {
        let relay = || Route::Through(PeerId::random());
        for (routes, talking, pings) in [
            ([TCP, QUIC], Some(0), [4, 4]),
            ([TCP, QUIC], Some(1), [60, 4]),
            ([QUIC, QUIC], Some(0), [60, 4]),
            ([relay(), relay()], Some(0), [60, 4]),
            // Charon sends no statuses.
            ([TCP, QUIC], None, [60, 60]),
        ] {
            assert_eq!(run(&mut connected(routes), 60, talking, &[0, 1]), (pings.into(), None), "{routes:?}");
        }
    }

    #[test]
    fn a_dead_connection_is_left_as_soon_with_statuses_as_with_pings_alone() {
        for talking in [Some(0), None] {
            let mut peer = connected([TCP, QUIC]);
            run(&mut peer, 20, talking, &[0, 1]);
            assert_eq!(run(&mut peer, 5, None, &[1]).1, Some(3_500), "{talking:?}");
        }
    }

    #[test]
    fn a_tcp_connection_that_only_receives_is_left_after_the_next_quiet_ping() {
        let mut peer = connected([TCP, QUIC]);
        run(&mut peer, 2, Some(0), &[0, 1]);
        assert_eq!(run(&mut peer, 30, Some(0), &[1]).1, Some(17_500));
    }

    #[test]
    fn messages_follow_a_peer_that_has_left_a_tcp_connection_that_only_receives() {
        let mut peer = connected([TCP, QUIC]);
        peer.connect(QUIC);
        run(&mut peer, 2, Some(0), &[0, 1, 2]);

        // The peer gets no more statuses, and moves to the spare that still works.
        assert_eq!(run(&mut peer, 3, Some(0), &[1]).1, None);
        assert_eq!(run(&mut peer, 1, Some(1), &[1]).1, Some(1_000));
        assert_eq!(peer.wait(0, &[]), (1, None));
    }

    #[test]
    fn delayed_messages_on_a_recovered_connection_do_not_start_a_session() {
        for spare in [QUIC, TCP] {
            let mut peer = connected([TCP, spare]);
            let old_stream = peer.1;
            run(&mut peer, 1, Some(1), &[0, 1]);
            run(&mut peer, 10, Some(0), &[0, 1]);
            let (in_use, _) = peer.wait(0, &[]);
            assert_eq!(in_use, 0);

            peer.1 += Duration::from_millis(500);
            let delayed = (peer.0.all[1].id, Arrivals { latest: peer.1, newest_stream: old_stream });
            peer.0.pace_pings(&[delayed].into(), peer.1, &Limits::default());

            assert_eq!(peer.wait(0, &[]), (0, None), "{spare:?}");
            assert_eq!(run(&mut peer, 5, Some(0), &[0, 1]).1, None, "{spare:?}");
        }
    }

    #[test]
    fn messages_skip_a_tcp_spare_that_only_receives() {
        let mut peer = connected([TCP, TCP]);
        peer.connect(QUIC);
        run(&mut peer, 20, Some(1), &[0, 1, 2]);

        assert_eq!(run(&mut peer, 5, Some(1), &[2]).1, Some(3_500));
        assert_eq!(peer.wait(0, &[]), (2, None));
    }

    #[test]
    fn messages_return_to_a_working_tcp_connection_that_the_peer_has_left() {
        let mut peer = connected([TCP, QUIC]);
        run(&mut peer, 10, Some(0), &[0, 1]);
        run(&mut peer, 2, Some(1), &[0, 1]);

        for talking in [0, 1, 0, 1] {
            assert_eq!(run(&mut peer, 1, Some(talking), &[0, 1]).1, None);
            assert_eq!(peer.wait(0, &[]), (0, None));
        }
    }

    #[test]
    fn messages_never_move_to_a_spare_that_died_while_it_was_not_pinged() {
        let mut peer = connected([TCP, QUIC]);
        run(&mut peer, 5, Some(0), &[0, 1]);
        run(&mut peer, 5, Some(0), &[0]);
        assert_eq!(run(&mut peer, 20, None, &[]).1, None);
    }

    #[test]
    fn a_spare_connection_changes_nothing_until_the_chosen_one_is_late() {
        let relay = || Route::Through(PeerId::random());
        for (first, spare) in [(TCP, QUIC), (QUIC, relay()), (relay(), relay())] {
            let mut peer = Peer::new();
            assert_eq!(peer.connect(first), (0, Some(NewSession::Connected)));
            peer.wait(60, &[0]);
            assert_eq!(peer.connect(spare), (0, None));
            assert_eq!(peer.wait(3, &[1]), (0, None));
            assert!(matches!(peer.wait(1, &[1]), (1, Some(_))));
            assert_eq!(peer.wait(1, &[1]), (1, None));
        }
    }

    #[test]
    fn messages_leave_a_late_connection_that_was_chosen_earlier_in_the_session() {
        let mut peer = Peer::new();
        peer.connect(QUIC);
        assert_eq!(peer.connect(TCP), (1, None));
        assert_eq!(peer.wait(4, &[1]), (1, Some(NewSession::Stuck)));
        assert_eq!(peer.wait(4, &[1]), (1, None));
    }

    #[test]
    fn nothing_is_repeated_while_all_connections_are_late() {
        let mut peer = Peer::new();
        peer.connect(TCP);
        peer.connect(QUIC);
        assert_eq!(peer.wait(9, &[]), (0, None));
        assert_eq!(peer.wait(1, &[0, 1]), (0, None));
    }

    #[test]
    fn a_peer_that_connects_again_may_have_restarted() {
        for route in [TCP, QUIC, Route::Through(PeerId::random())] {
            let mut peer = Peer::new();
            peer.connect(route);
            assert_eq!(peer.connect(route), (0, None), "both sides have dialled");
            peer.wait(5, &[0, 1]);
            assert_eq!(peer.connect(route), (2, Some(NewSession::Connected)));
        }
    }

    #[test]
    fn messages_leave_a_connection_that_turns_out_to_lead_to_another_node() {
        let mut peer = Peer::new();
        peer.connect(TCP);
        assert_eq!(peer.connect(TCP), (0, None));
        peer.0.distrust(ConnectionId::new_unchecked(0));
        peer.0.remove(ConnectionId::new_unchecked(0));
        assert_eq!(peer.wait(0, &[]), (0, Some(NewSession::Connected)));
    }

    #[test]
    fn the_limit_spares_the_chosen_connection() {
        let mut peer = Peer::new();
        for route in [TCP, QUIC, QUIC, Route::Through(PeerId::random()), QUIC, QUIC] {
            peer.connect(route);
        }
        assert_eq!(peer.0.superfluous(peer.1, &Limits::default()), [3, 1].map(ConnectionId::new_unchecked));
    }
}
