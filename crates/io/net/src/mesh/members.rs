//! The nodes that the swarm stays connected to: the cluster's peers, and any *guests*. A guest is an outsider that takes part in one task,
//! such as a joining operator in a key ceremony.

use std::collections::BTreeMap;
use std::sync::Arc;

use libp2p::PeerId;
use qbft::PeerIndex;

use crate::peer_map::PeerMap;

/// The name that the log shows for any guest, which is a peer from outside the cluster.
const GUEST: &str = "guest";

/// Maps indices to a host's cluster peers and its guests (peers from outside the cluster). Each guest gets an index that no cluster peer
/// uses. A guest's index is only meaningful inside `Driver`, the task that owns the connections.
pub(super) struct Members {
    pub(super) peers: Arc<PeerMap>,
    guests: BTreeMap<PeerIndex, PeerId>,
}

impl Members {
    pub(super) fn new(peers: Arc<PeerMap>) -> Members {
        Members { peers, guests: BTreeMap::new() }
    }

    pub(super) fn id(&self, peer: PeerIndex) -> Option<PeerId> {
        self.peers.id(peer).or_else(|| self.guests.get(&peer).copied())
    }

    pub(super) fn index(&self, id: &PeerId) -> Option<PeerIndex> {
        self.peers.index(id).or_else(|| self.guests().find(|(_, guest)| guest == id).map(|(peer, _)| peer))
    }

    pub(super) fn name(&self, peer: PeerIndex) -> &str {
        if self.is_guest(peer) { GUEST } else { self.peers.name(peer) }
    }

    pub(super) fn is_guest(&self, peer: PeerIndex) -> bool {
        self.guests.contains_key(&peer)
    }

    /// Returns the other cluster members, followed by the guests: outsiders such as a joining operator in a key ceremony.
    pub(super) fn all(&self) -> Vec<PeerIndex> {
        self.peers.others().chain(self.guests.keys().copied()).collect()
    }

    pub(super) fn guests(&self) -> impl Iterator<Item = (PeerIndex, PeerId)> + '_ {
        self.guests.iter().map(|(peer, id)| (*peer, *id))
    }

    /// Returns the `PeerIndex` values that are not assigned to any node, highest first. An outsider, such as a joining operator in a key
    /// ceremony, temporarily gets one of them.
    pub(super) fn free(&self) -> impl Iterator<Item = PeerIndex> + '_ {
        (0..=u8::MAX).rev().map(PeerIndex).filter(|peer| self.id(*peer).is_none())
    }

    pub(super) fn add_guest(&mut self, peer: PeerIndex, id: PeerId) {
        self.guests.insert(peer, id);
    }

    pub(super) fn remove_guest(&mut self, peer: PeerIndex) {
        self.guests.remove(&peer);
    }
}
