//! The part of the libp2p swarm's event loop ([`Driver`]) that keeps *recovery links*: connections to nodes whose key shares differ from
//! this node's, because one of the two missed a resharing (docs/protocol/recovery.md).
//!
//! A recovery link carries no duty messages. It lets the outdated node learn that its key shares have been replaced. The link is kept no
//! matter which node dialled, because NAT may prevent the outdated node from dialling the up-to-date one.

use std::time::Duration;

use libp2p::swarm::ConnectionId;
use qbft::PeerIndex;
use tokio::time::Instant;

use super::driver::Driver;
use super::links::RecoveryLink;

/// Maximum lifetime of a recovery link: a connection to a node whose key shares are older or newer than this node's, over which the
/// outdated node learns that its shares have expired. The time is long enough to transfer a cluster lock with 10,000 validators.
const LONGEST: Duration = Duration::from_secs(300);

/// The time limit for a recovery link to a peer that also has a normal connection. A recovery link leads to a node with an older or newer
/// set of key shares, and lets the outdated node learn that its shares have been replaced.
///
/// A peer has both kinds of connection if its operator runs an old and a new node after a resharing. Those two nodes have the same libp2p
/// peer ID, so traffic that this node relays to that ID could reach the wrong node. That is why the limit is short.
const LONGEST_BESIDE_PEER: Duration = Duration::from_secs(10);

impl Driver {
    pub(super) fn is_recovery_link(&self, peer: PeerIndex, connection: ConnectionId) -> bool {
        self.recovery_links
            .get(&peer)
            .into_iter()
            .flatten()
            .any(|recovery_link| recovery_link.connection == connection)
    }

    /// Turns a connection into a *recovery link*, because the peer's key shares (identified by `shares`) are older or newer than this
    /// node's. Such a link carries no duty messages, and only lets the outdated node catch up. The caller has already removed it from the
    /// peer's regular connections.
    ///
    /// If the peer already has `connections_per_peer` recovery links, the new connection is closed instead. The older links stay open,
    /// because they may be transferring a cluster lock.
    pub(super) fn open_recovery_link(&mut self, peer: PeerIndex, connection: ConnectionId, shares: [u8; 8]) {
        let session = self.next_session();
        let recovery_links = self.recovery_links.entry(peer).or_default();
        if recovery_links.len() >= self.limits.connections_per_peer {
            self.swarm.close_connection(connection);
            return;
        }
        recovery_links.push(RecoveryLink { connection, shares, since: Instant::now(), session });
        self.publish_recovery_link(peer);
    }

    /// Closes and forgets this connection if it is a recovery link, which is a connection to a node whose key shares are older or newer
    /// than this node's. Does nothing for other connections. Called when a connection ends, fails a ping or reaches its maximum lifetime.
    pub(super) fn close_recovery_link(&mut self, peer: PeerIndex, connection: ConnectionId) {
        if !self.is_recovery_link(peer, connection) {
            return;
        }
        self.swarm.close_connection(connection);
        self.recovery_links
            .entry(peer)
            .or_default()
            .retain(|recovery_link| recovery_link.connection != connection);
        self.publish_recovery_link(peer);
    }

    /// Records that the operator `peer` runs a node with a different generation of key shares, as can happen after a resharing. `shares` is
    /// a hash of all the public key shares in that node's cluster lock. The hash is stored in:
    ///
    /// - `OtherShares::beside` if the operator also has a connected node of our generation, and so still counts as a cluster member;
    /// - `OtherShares::instead` otherwise.
    pub(super) fn note_other_shares(&self, peer: PeerIndex, shares: [u8; 8]) {
        let is_peer_here = self.links_of(peer).any(|link| link.is_identified);
        self.to_host.other_shares.send_if_modified(|other| {
            let peers = if is_peer_here { &mut other.beside } else { &mut other.instead };
            peers.insert(peer, shares) != Some(shares)
        });
    }

    /// Closes the recovery links that have reached their time limit. A recovery link connects a node that missed a resharing to an
    /// up-to-date peer, so that the outdated node can learn that its key shares have expired.
    ///
    /// Also refreshes each linked peer's entry in `OtherShares`. The entry depends on whether the peer's operator also has a node connected
    /// whose key shares match this node's, which can change while the link is open.
    pub(super) fn expire_recovery_links(&mut self) {
        let mut ended = Vec::new();
        for (peer, recovery_links) in &self.recovery_links {
            if let Some(latest) = recovery_links.last() {
                self.note_other_shares(*peer, latest.shares);
            }
            let longest = if self.sessions.contains_key(peer) { LONGEST_BESIDE_PEER } else { LONGEST };
            let old = recovery_links.iter().filter(|recovery_link| recovery_link.since.elapsed() >= longest);
            ended.extend(old.map(|recovery_link| (*peer, recovery_link.connection)));
        }
        for (peer, connection) in ended {
            self.close_recovery_link(peer, connection);
        }
    }

    /// Returns the peer's oldest recovery link, which is the one that new streams use. A recovery link connects two nodes from before and
    /// after a resharing, so that the outdated node can learn that its key shares have been replaced.
    pub(super) fn recovery_link_to(&self, peer: PeerIndex) -> Option<&RecoveryLink> {
        self.recovery_links.get(&peer)?.first()
    }

    fn publish_recovery_link(&mut self, peer: PeerIndex) {
        let Some(id) = self.members.id(peer) else { return };
        let connection = self.recovery_link_to(peer).map(|recovery_link| recovery_link.connection);
        self.swarm.behaviour_mut().streams.choose_recovery_link(id, connection);
        self.show_sessions();
    }
}
