//! The part of the [`Driver`] that opens and closes subprotocols. A subprotocol is a named set of streams that lets another task, such as a
//! key ceremony, share the node's connections.
//!
//! This module also manages *guests*: peers from outside the cluster that are connected only to take part in a subprotocol.

use std::time::Duration;

use libp2p::PeerId;
use libp2p::swarm::ConnectionId;
use qbft::PeerIndex;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::driver::Driver;
use crate::address::is_dialable;
use crate::error::Error;
use crate::event::ConnectedPeers;
use crate::streams::Inbound;
use crate::subprotocol::{MAX_GUESTS, MAX_SUBPROTOCOLS, Opening, Request};
use crate::visitors::Visitors;

/// How long to stay connected to a non-member of the cluster after the last task that involves it has ended. An example is a joining
/// operator after a key ceremony.
///
/// That operator's traffic to the other operators may be relayed by this node. If this node finishes the ceremony first, it still has to
/// relay the final messages.
const LINGER: Duration = Duration::from_secs(2);

impl Driver {
    pub(super) fn on_request(&mut self, request: Request) {
        // A reply fails only when the caller has given up.
        match request {
            Request::Open(subprotocol, reply) => drop(reply.send(self.open_subprotocol(subprotocol))),
            Request::Follow(mapping) => self.mapping = mapping,
            Request::Recall(peer, addresses) => {
                self.addresses.recall(peer, &addresses);
                self.dial_soon(peer);
            }
            Request::Snapshot(reply) => drop(reply.send(self.address_snapshot())),
            Request::Addresses(peer, reply) => {
                let mut addresses = self.addresses.of(peer);
                addresses.retain(|address| is_dialable(address) && !self.members.is_guest(peer));
                drop(reply.send(addresses));
            }
        }
    }

    fn open_subprotocol(&mut self, subprotocol: Opening) -> Result<mpsc::Receiver<Inbound>, Error> {
        // A subprotocol of this name may have been shut down a moment ago.
        self.close_subprotocols();
        let new: Vec<PeerId> = subprotocol
            .peers
            .keys()
            .copied()
            .filter(|id| self.members.index(id).is_none() && !self.visitors().contains(id))
            .collect();
        let free: Vec<PeerIndex> =
            self.members.free().take(MAX_GUESTS - self.members.guests().count()).collect();
        let rejections = [
            (
                self.subprotocols.iter().any(|open| open.name == subprotocol.name),
                "one with this name is already open",
            ),
            (self.subprotocols.len() >= MAX_SUBPROTOCOLS, "too many are open"),
            (new.len() > free.len(), "too many peers from outside the cluster are invited"),
            (new.iter().any(|id| self.relays.configured().contains(id)), "one of its peers is a relay"),
        ];
        if let Some((_, why)) = rejections.into_iter().find(|(applies, _)| *applies) {
            return Err(Error::Subprotocol(why));
        }
        for (id, peer) in new.into_iter().zip(free) {
            self.members.add_guest(peer, id);
            self.swarm.behaviour_mut().gate.allow(id);
        }
        self.schedule_dials();
        for (id, (_, addresses)) in &subprotocol.peers {
            let Some(peer) = self.members.index(id) else { continue };
            // Where the cluster's peers are dialled is not a subprotocol's business.
            if self.members.is_guest(peer) {
                self.addresses.add(peer, addresses);
                self.departures.remove(&peer);
            }
            self.dial_soon(peer);
        }
        let subprotocols = self.swarm.behaviour().streams.subprotocols();
        let inbound = subprotocols.open(
            &subprotocol.name,
            subprotocol.protocols.clone(),
            subprotocol.peers.keys().copied(),
        );
        self.subprotocol_ends.push(subprotocol.shutdown.clone().cancelled_owned());
        self.subprotocols.push(subprotocol);
        self.show_sessions();
        Ok(inbound)
    }

    /// Removes the subprotocols that have shut down. A subprotocol is a side channel on this host's connections, for a task such as a key
    /// ceremony.
    ///
    /// Peers from outside the cluster are connected only for such tasks. Those that take part in no remaining one are scheduled for
    /// disconnection.
    pub(super) fn close_subprotocols(&mut self) {
        for subprotocol in self.subprotocols.extract_if(.., |subprotocol| subprotocol.shutdown.is_cancelled())
        {
            self.swarm.behaviour().streams.subprotocols().close(&subprotocol.name);
        }
        let has_subprotocol =
            |id: &PeerId| self.subprotocols.iter().any(|subprotocol| subprotocol.peers.contains_key(id));
        for (peer, _) in self.members.guests().filter(|(_, id)| !has_subprotocol(id)) {
            self.departures.entry(peer).or_insert(Instant::now() + LINGER);
        }
    }

    /// Disconnects the guests whose last side channel closed at least `LINGER` ago. A guest is a peer from outside the cluster that is
    /// connected only for side channels, such as a key ceremony's.
    pub(super) fn remove_guests(&mut self) {
        let now = Instant::now();
        for (peer, _) in self.departures.extract_if(.., |_, due| *due <= now).collect::<Vec<_>>() {
            if let Some(id) = self.members.id(peer) {
                self.remove_guest(peer, id);
            }
        }
    }

    fn remove_guest(&mut self, peer: PeerIndex, id: PeerId) {
        self.swarm.behaviour_mut().gate.forbid(&id);
        for connection in self.links_of(peer).map(|link| link.id).collect::<Vec<_>>() {
            self.close_connection(&id, connection);
        }
        // This also ends its dials. An error means that it was not connected.
        let _ = self.swarm.disconnect_peer_id(id);
        self.dials.retain(|_, dial| dial.peer != peer);
        self.tcp.forget(peer);
        self.quic.forget(peer);
        self.circuits.forget(peer);
        self.addresses.forget(peer);
        self.members.remove_guest(peer);
    }

    pub(super) fn visitors(&self) -> &Visitors {
        &self.swarm.behaviour().gate.visitors
    }

    /// Closes the visitor connections that have reached their time limit. A visitor is a node that connects briefly to ask whether the
    /// cluster has a newer cluster lock. Also closes `replaced`, if given: the oldest connection of a visitor that has opened too many.
    pub(super) fn end_visits(&mut self, replaced: Option<ConnectionId>) {
        for connection in self.visitors().take_ended(Instant::now()).into_iter().chain(replaced) {
            self.swarm.close_connection(connection);
        }
    }

    /// Updates the watch channels that list the connected peers. Each peer is listed with its session number, which changes when messages
    /// to it may have been lost, as after a reconnect.
    ///
    /// The node's channel lists only cluster peers. Each other task that uses the node's connections, such as a key ceremony, has a channel
    /// that lists its own participants.
    pub(super) fn show_sessions(&self) {
        let replace =
            |shown: &mut ConnectedPeers, now: ConnectedPeers| std::mem::replace(shown, now) != *shown;
        let own = self.sessions.iter().filter(|(peer, _)| !self.members.is_guest(**peer));
        let own = own.map(|(peer, session)| (*peer, *session)).collect();
        self.to_host.connected.send_if_modified(|shown| replace(shown, own));
        for subprotocol in &self.subprotocols {
            let session = |id| {
                let peer = self.members.index(id)?;
                match self.sessions.get(&peer) {
                    None if subprotocol.has_recovery_links => Some(self.recovery_link_to(peer)?.session),
                    session => session.copied(),
                }
            };
            let now = subprotocol
                .peers
                .iter()
                .filter_map(|(id, (index, _))| Some((*index, session(id)?)))
                .collect();
            subprotocol.connected.send_if_modified(|shown| replace(shown, now));
        }
    }
}
