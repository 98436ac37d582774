//! Stores the full blocks that the cluster's nodes have built. Consensus runs on the blinded block, but publication needs the payload too.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use eth::Proposal;
use qbft::PeerIndex;

/// The full (unblinded) blocks known for one proposer duty.
///
/// This node keeps its own full block even if another node led the round that reached consensus. That leader may have re-proposed this
/// node's blinded block, and only this node has the payload to publish it.
#[derive(Debug, Default)]
pub(crate) struct WholeBlocks {
    /// The block that this node's beacon node built, with its payload and blobs. Consensus runs on the smaller blinded form, so the full
    /// block is kept here for publication.
    pub(crate) own: Option<Arc<Proposal>>,
    /// Whether this node has sent its own block's payload envelope to its peers (Gloas).
    pub(crate) is_sent: bool,
    /// The full blocks received from peers, at most one per peer. Later ones from the same peer are ignored. At first, only the node that
    /// built a block has its payload.
    ///
    /// - Before Gloas, this node requests a copy if the block does not appear on chain, in order to publish it.
    /// - From Gloas on, peers send their block and payload unasked, so they may arrive before consensus has decided.
    pub(crate) of_peers: BTreeMap<PeerIndex, Arc<Proposal>>,
    /// Whether this node has asked its peers for the full version of the agreed block. It does so when the block does not appear on chain
    /// in time, in order to publish it.
    pub(crate) is_requested: bool,
    /// The peers that have requested a copy of this node's block.
    pub(crate) requesters: BTreeSet<PeerIndex>,
}

/// Whether a cluster node has blinded this block and kept its payload. Publishing it then requires the full block, from this node or a
/// peer.
///
/// False if an external builder holds the payload. Always false from Gloas on, where blocks are published without their payload.
pub(crate) fn needs_payload(block: &Proposal) -> bool {
    block.is_payload_held() && block.own_payload_root().is_none()
}

impl WholeBlocks {
    /// Returns the unblinded block that this node built, if `decided`, the block that the cluster agreed on, is its blinded form.
    pub(crate) fn own_of(&self, decided: &Proposal) -> Option<&Arc<Proposal>> {
        self.own.as_ref().filter(|whole| decided.is_blinded_form_of(whole))
    }

    /// Returns the full version of `decided`, the block that the cluster agreed on, or `None` if this node does not have it. Returns
    /// `decided` itself if no cluster node blinded it. A full block that this node built is preferred to one from a peer, because from
    /// Gloas on, peers send the payload without blobs.
    pub(crate) fn whole_of<'a>(&'a self, decided: &'a Arc<Proposal>) -> Option<&'a Arc<Proposal>> {
        if decided.is_payload_held() {
            self.own.iter().chain(self.of_peers.values()).find(|whole| decided.is_blinded_form_of(whole))
        } else {
            Some(decided)
        }
    }
}
