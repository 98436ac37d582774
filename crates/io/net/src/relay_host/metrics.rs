//! Relay server metrics. They have no per-peer labels, because anyone may connect.

use std::collections::BTreeSet;

use libp2p::{PeerId, relay};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct Rejection {
    what: &'static str,
}

#[derive(Default)]
pub(super) struct Metrics {
    pub(super) connections: Gauge,
    pub(super) connections_made: Counter,
    reservations: Gauge,
    circuits: Gauge,
    circuits_made: Counter,
    refused: Family<Rejection, Counter>,
    reserved: BTreeSet<PeerId>,
}

impl Metrics {
    pub(super) fn register(to: &mut Registry) -> Metrics {
        let m = Metrics::default();
        to.register("relay_p2p_active_connections", "Open connections", m.connections.clone());
        to.register("relay_p2p_connection", "Connections established", m.connections_made.clone());
        to.register("relay_reservations", "Nodes reachable through this relay", m.reservations.clone());
        to.register("relay_active_circuits", "Open circuits between two nodes", m.circuits.clone());
        to.register("relay_circuits", "Circuits established", m.circuits_made.clone());
        to.register("relay_refused", "Rejected connections, reservations and circuits", m.refused.clone());
        m
    }

    pub(super) fn refuse(&self, what: &'static str) {
        self.refused.get_or_create(&Rejection { what }).inc();
    }

    pub(super) fn on_relay_event(&mut self, event: &relay::Event) {
        match event {
            relay::Event::ReservationReqAccepted { src_peer_id, .. } => {
                self.reserved.insert(*src_peer_id);
            }
            relay::Event::ReservationClosed { src_peer_id }
            | relay::Event::ReservationTimedOut { src_peer_id } => {
                self.reserved.remove(src_peer_id);
            }
            relay::Event::ReservationReqDenied { .. } => self.refuse("reservation"),
            relay::Event::CircuitReqDenied { .. } => self.refuse("circuit"),
            relay::Event::CircuitReqAccepted { .. } => {
                self.circuits.inc();
                self.circuits_made.inc();
            }
            relay::Event::CircuitClosed { .. } => {
                self.circuits.dec();
            }
            _ => {}
        }
        self.reservations.set(i64::try_from(self.reserved.len()).unwrap_or(i64::MAX));
    }
}
