//! The part of the [`Driver`] that handles libp2p identify messages. They show what the peer is running (such as a cluster node or a key
//! ceremony), its addresses, and whether it acts as a relay.

use std::time::Duration;

use libp2p::swarm::ConnectionId;
use libp2p::{PeerId, identify, relay};
use qbft::PeerIndex;
use tokio::time::Instant;

use super::driver::{AVOID_FOR, Driver};
use super::sightings::Sighting;
use crate::config::{Purpose, announced_shares};

/// How long to avoid an address after dialling it reached the wrong process. An operator's node and their key ceremony process share one
/// peer ID, so a dial can reach either.
///
/// This value applies just after startup (`Limits::eager_start`). It is short because all nodes restart together after a cluster change, so
/// the right process should soon be listening there.
const EAGER_AVOID_FOR: Duration = Duration::from_millis(200);

impl Driver {
    pub(super) fn on_identified(&mut self, id: PeerId, connection: ConnectionId, info: &identify::Info) {
        let Some(peer) = self.members.index(&id) else {
            self.relays.identified(id, &info.observed_addr);
            return self.announce_addresses();
        };
        let is_guest = self.members.is_guest(peer);
        if !is_guest && self.purpose.differs_from(&info.protocol_version) {
            return self.on_other_program(peer, id, connection, &info.protocol_version);
        }
        tracing::debug!(peer = self.members.name(peer), agent = info.agent_version, "Peer identified");
        self.addresses.learn(peer, &info.listen_addrs);
        self.count_addresses(peer);
        // Its addresses may lead to a direct connection.
        self.dial_soon(peer);
        let Some(links) = self.connections.get_mut(&peer) else { return };
        let Some(link) = links.get_mut(connection) else { return };
        // Only a connection's first identify message counts, so a peer cannot keep changing the addresses that this node announces.
        let was_identified = std::mem::replace(&mut link.is_identified, true);
        if !was_identified && !link.is_relayed() {
            link.sighting = Sighting::new(&info.observed_addr, link.is_own_port);
            self.addresses.see(peer, &link.remote, link.is_dialled);
        }
        // The cluster's messages do not depend on a guest.
        let relays = !link.is_relayed() && !is_guest && info.protocols.contains(&relay::HOP_PROTOCOL_NAME);
        let is_new_relay = relays && !link.relays;
        link.relays = relays;
        if self.to_host.other_shares.send_if_modified(|other| other.instead.remove(&peer).is_some()) {
            links.end_session();
            self.choose_connection(peer);
        }
        if is_new_relay {
            self.announce_addresses();
            self.reserve_at_peers();
            self.hurry_circuits();
        }
    }

    /// Handles a connection that has the right peer ID, but has reached the wrong program. For example, this host belongs to a node, but
    /// the remote end is the peer's key ceremony, or a node with an older or newer set of key shares. That program must not be treated as a
    /// cluster member.
    ///
    /// If the two ends are nodes with different sets of key shares, the connection stays open, but only so that the outdated node can learn
    /// that its shares have been replaced. In all other cases the connection is closed.
    fn on_other_program(
        &mut self,
        peer: PeerIndex,
        id: PeerId,
        connection: ConnectionId,
        protocol_version: &str,
    ) {
        // A node identifies itself again from time to time.
        if self.is_recovery_link(peer, connection) {
            return;
        }
        self.avoid_other_program(peer, connection);
        let (Purpose::Cluster(_), Some(shares)) = (self.purpose, announced_shares(protocol_version)) else {
            return self.close_connection(&id, connection);
        };
        self.note_other_shares(peer, shares);
        let is_open = self.links_of(peer).any(|link| link.id == connection);
        if is_open {
            if let Some(links) = self.connections.get_mut(&peer) {
                links.distrust(connection);
            }
            self.remove_link(peer, id, connection);
            self.open_recovery_link(peer, connection, shares);
        }
    }

    /// Stops dialling this connection's address for a while, because the wrong program answered there. An operator can run a node and a key
    /// ceremony as separate programs with the same libp2p peer ID. The wanted program may be listening at another of the peer's addresses.
    fn avoid_other_program(&mut self, peer: PeerIndex, connection: ConnectionId) {
        let address =
            self.links_of(peer).find(|link| link.id == connection && link.is_dialled && !link.is_relayed());
        let address = address.map(|link| link.remote.clone());
        if let Some(address) = address {
            let name = self.members.peers.operator(peer);
            let avoid_for = if self.is_eager() {
                EAGER_AVOID_FOR
            } else {
                tracing::info!(peer = name, %address, "Peer address belongs to a different program, trying its other addresses");
                AVOID_FOR
            };
            self.addresses.avoid(peer, &address, Instant::now() + avoid_for);
        }
        // Only a ceremony reads this channel.
        let _ = self.to_host.other_programs.try_send(peer);
    }
}
