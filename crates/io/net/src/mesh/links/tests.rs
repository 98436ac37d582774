//! Tests of the choice of a connection, and of the pace of pings.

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
        (link.id, Arrivals { latest: self.1, newest_stream, next_status: Some(self.1) })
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
fn run(peer: &mut Peer, seconds: u64, talking: Option<usize>, alive: &[usize]) -> (Vec<u64>, Option<u64>) {
    let (mut pings, mut moved) = (vec![0; peer.0.all.len()], None);
    for tick in 1..=2 * seconds {
        peer.1 += Duration::from_millis(500);
        let status = talking.filter(|_| tick % 2 == 0).map(|number| peer.status_on(number));
        peer.0.pace_pings(&status.into_iter().collect(), false, peer.1, &Limits::default());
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

/// Like `run`, with a status on `talking` every six seconds if that is in `alive`.
fn run_with_pauses(
    peer: &mut Peer,
    seconds: u64,
    talking: usize,
    alive: &[usize],
) -> (Vec<u64>, Option<u64>) {
    let (mut pings, mut moved) = (vec![0; peer.0.all.len()], None);
    for tick in 0..2 * seconds {
        let (id, arrivals) = peer.status_on(talking);
        let next_status = Some(peer.1 + Duration::from_secs(6));
        let status = (tick % 12 == 0 && alive.contains(&talking))
            .then_some((id, Arrivals { next_status, ..arrivals }));
        peer.0.pace_pings(&status.into_iter().collect(), true, peer.1, &Limits::default());
        if peer.0.choose(peer.1, &Limits::default()).is_some() {
            moved = moved.or(Some(500 * tick));
        }

        for number in alive {
            if !matches!(peer.0.all[*number].pinging, Pinging::Held(_)) {
                pings[*number] += 1;
                peer.0.all[*number].ping_succeeded(peer.1);
            }
        }
        peer.1 += Duration::from_millis(500);
    }
    (pings, moved)
}

#[test]
fn a_pause_needs_one_ping_a_minute_whichever_connection_the_peer_sends_on() {
    for routes in [[TCP, QUIC], [TCP, TCP], [QUIC, QUIC]] {
        for talking in [0, 1] {
            let mut peer = connected(routes);
            assert_eq!(run_with_pauses(&mut peer, 180, talking, &[0, 1]), (vec![3, 3], None));
            assert!(peer.0.are_pings_held());
        }
    }
}

#[test]
fn a_missing_status_is_noticed_after_the_pause() {
    for routes in [[TCP, QUIC], [QUIC, QUIC]] {
        let mut peer = connected(routes);
        run_with_pauses(&mut peer, 60, 0, &[0, 1]);
        assert_eq!(run_with_pauses(&mut peer, 5, 0, &[1]).1, Some(2_500));
    }
}

#[test]
fn a_node_that_ends_its_pause_leaves_a_dead_connection_at_once() {
    for (alive, moved) in [(&[1][..], Some(1_000)), (&[0, 1], None)] {
        let mut peer = connected([TCP, QUIC]);
        run_with_pauses(&mut peer, 7, 0, &[0, 1]);
        assert_eq!(run(&mut peer, 10, None, alive).1, moved);
    }
}

#[test]
fn a_peer_that_ends_its_pause_makes_the_node_leave_a_dead_connection_and_keep_a_working_one() {
    for (alive, after_probe) in [(&[1][..], (1, Some(NewSession::Stuck))), (&[0, 1], (0, None))] {
        let mut peer = connected([TCP, TCP]);
        run_with_pauses(&mut peer, 40, 1, &[0, 1]);
        // A spare that has been pinged more recently is no better for that.
        peer.0.all[1].ping_succeeded(peer.1);

        let status = peer.status_on(1);
        let pinged = peer.0.pace_pings(&[status].into(), true, peer.1, &Limits::default());
        assert_eq!((pinged.len(), peer.wait(0, &[])), (2, (0, None)));
        assert_eq!(peer.wait(1, alive), after_probe);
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
        let delayed =
            (peer.0.all[1].id, Arrivals { latest: peer.1, newest_stream: old_stream, next_status: None });
        peer.0.pace_pings(&[delayed].into(), false, peer.1, &Limits::default());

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
