//! The part of the [`Driver`] that keeps connections to nodes with other key shares (docs/protocol/recovery.md).
//!
//! Such a connection, a *meeting*, carries no duty. But one of the two nodes has ended shares and has to learn that, and this connection may
//! be the only one that their routers allow.

use std::time::Duration;

use libp2p::swarm::ConnectionId;
use qbft::PeerIndex;
use tokio::time::Instant;

use super::driver::Driver;
use super::links::RecoveryLink;

/// How long a meeting may last. That is enough for the lock of 10,000 validators.
const LONGEST: Duration = Duration::from_secs(300);

/// The same while the operator's node with this node's shares is connected too. libp2p's relay could take the wrong connection meanwhile.
const LONGEST_BESIDE_PEER: Duration = Duration::from_secs(10);

impl Driver {
    pub(super) fn is_recovery_link(&self, peer: PeerIndex, connection: ConnectionId) -> bool {
        self.recovery_links
            .get(&peer)
            .into_iter()
            .flatten()
            .any(|recovery_link| recovery_link.connection == connection)
    }

    /// Keeps this connection, which is none of the peer's links any more. Beyond the limit the older meetings stay, since one of them may be
    /// carrying a lock.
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

    /// Closes this connection if it is a meeting.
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

    /// An operator may run the nodes of old and new key shares side by side. Then the one with this node's shares stays its peer.
    pub(super) fn note_other_shares(&self, peer: PeerIndex, shares: [u8; 8]) {
        let is_peer_here = self.links_of(peer).any(|link| link.is_identified);
        self.to_host.other_shares.send_if_modified(|other| {
            let peers = if is_peer_here { &mut other.beside } else { &mut other.instead };
            peers.insert(peer, shares) != Some(shares)
        });
    }

    /// Ends the meetings whose time is over, and notices a peer of which only the node with other shares is left.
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

    /// The meeting on which subprotocols reach the peer.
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
