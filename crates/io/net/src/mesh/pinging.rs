//! Sets the pace of pings on each connection, and acts on their results.

use std::collections::BTreeMap;

use libp2p::swarm::ConnectionId;
use libp2p::{PeerId, ping};
use qbft::PeerIndex;
use tokio::time::Instant;

use super::driver::Driver;
use crate::streams::Arrivals;

impl Driver {
    pub(super) fn pace_pings(&mut self, peer: PeerIndex, arrivals: &BTreeMap<ConnectionId, Arrivals>) {
        let (Some(id), Some(links)) = (self.members.id(peer), self.connections.get_mut(&peer)) else {
            return;
        };

        let received_before = links.chosen().and_then(|link| link.last_alive);
        let is_pausing = self.swarm.behaviour().streams.traffic.is_pausing();
        for (connection, pace) in links.pace_pings(arrivals, is_pausing, Instant::now(), &self.limits) {
            self.swarm.behaviour_mut().ping.set_pace(id, connection, pace);
        }

        let (pause_end, is_alive) =
            (links.pause_end(), links.chosen().and_then(|link| link.last_alive) > received_before);
        *self.metrics_of(peer).pause_ends.get_or_create(&self.label(peer)).lock() = pause_end;
        if is_alive {
            self.on_sign_of_life(&id, peer);
        }
    }

    /// Called when a ping or a message shows that the connection used for sending to the peer works.
    fn on_sign_of_life(&mut self, id: &PeerId, peer: PeerIndex) {
        self.metrics_of(peer).signs_of_life.get_or_create(&self.label(peer)).inc();
        self.close_replaced_circuits(id, peer);
        self.renew_circuits(peer);
    }

    pub(super) fn on_ping(&mut self, event: &ping::Event) {
        let Some(peer) = self.members.index(&event.peer) else {
            return self.on_relay_ping(event.peer, event.connection, event.result.is_ok());
        };
        if event.result.is_err() {
            self.close_recovery_link(peer, event.connection);
        }
        let Some(link) = self.link_mut(peer, event.connection) else { return };
        match &event.result {
            Ok(_) => link.ping_succeeded(Instant::now()),
            Err(ping::Failure::Unsupported) => {
                link.last_alive = None;
                return;
            }
            Err(_) => link.failed_pings += 1,
        }
        let failed_pings = link.failed_pings;
        // The metrics describe the way that messages take, and not a spare one.
        let is_chosen = self.connections[&peer].chosen().is_some_and(|chosen| chosen.id == event.connection);
        let label = self.label(peer);
        let metrics = self.metrics_of(peer);
        match &event.result {
            Ok(round_trip) if is_chosen => {
                metrics.pinged(&label, *round_trip);
                self.on_sign_of_life(&event.peer, peer);
            }
            Ok(_) => {}
            Err(error) => {
                tracing::debug!(peer = label.peer, %error, "Ping failed");
                metrics.ping_errors.get_or_create(&label).inc();
                if is_chosen {
                    metrics.ping_success.get_or_create(&label).set(0);
                }
                if failed_pings >= self.limits.ping_failures {
                    self.close_connection(&event.peer, event.connection);
                }
            }
        }
    }
}
