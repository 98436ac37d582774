//! The part of the [`Driver`] that builds an `AddressSnapshot`: the known addresses of this node and its peers, and the route to each peer.

use qbft::PeerIndex;
use tokio::time::Instant;

use super::driver::Driver;
use super::links::Link;
use super::relaying::relay_name;
use crate::address::{is_loopback, is_public, socket_of};
use crate::address_snapshot::{AddressSnapshot, PeerAddresses, RendezvousPoint, Way};

impl Driver {
    pub(super) fn address_snapshot(&self) -> AddressSnapshot {
        let peers = self.members.peers.others().map(|peer| (peer, self.peer_addresses(peer)));
        AddressSnapshot {
            seen_at: self.seen_at(),
            mapping: self.mapping.borrow().clone(),
            peers: peers.collect(),
        }
    }

    pub(super) fn is_reached_from_outside(&self) -> bool {
        let mut links = self.connections.values().flat_map(|links| &links.all);
        links.any(|link| link.shows_open_port && !link.is_late(Instant::now(), &self.limits))
    }

    fn peer_addresses(&self, peer: PeerIndex) -> PeerAddresses {
        let mut learned = self.addresses.learned(peer);
        learned.retain(|address| !is_loopback(address));
        let way = |link: &Link| match link.relay() {
            None => Way::Direct,
            Some(id) => self.members.peers.index(&id).map_or_else(|| Way::Relay(relay_name(&id)), Way::Peer),
        };
        let timely = self
            .links_of(peer)
            .filter(|link| link.is_identified && !link.is_late(Instant::now(), &self.limits));
        PeerAddresses {
            learned,
            ways: timely.map(way).collect(),
            rendezvous_point: self.rendezvous_point(peer),
        }
    }

    fn rendezvous_point(&self, peer: PeerIndex) -> Option<RendezvousPoint> {
        let link = self
            .links_of(peer)
            .filter(|link| link.relays && link.is_dialled)
            .max_by_key(|link| !link.is_own_port)?;
        Some(RendezvousPoint {
            address: link.remote.clone().with_p2p(self.members.id(peer)?).ok()?,
            is_open: !link.is_own_port,
            is_public: is_public(&link.remote) || socket_of(&link.remote).is_none(),
        })
    }
}
