//! Stores the full blocks, with payloads, that correspond to a slot's blinded blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use eth::Proposal;
use qbft::PeerIndex;

/// The full (unblinded) blocks known for one proposer duty. They are kept after consensus decides, whichever node led the deciding round.
/// QBFT can make a later leader re-propose this node's blinded block, and only this node has its payload.
#[derive(Debug, Default)]
pub(crate) struct WholeBlocks {
    /// The full version of the block that this node blinded, with its payload and blobs.
    pub(crate) own: Option<Arc<Proposal>>,
    /// Whether this node has sent its own block's payload envelope to its peers (Gloas).
    pub(crate) is_sent: bool,
    /// The first full block received from each peer. From Gloas on, this is the block with its payload envelope, and may arrive before
    /// consensus has decided. Before Gloas, a peer sends its full block only when this node requests it in order to publish it.
    pub(crate) of_peers: BTreeMap<PeerIndex, Arc<Proposal>>,
    /// Whether this node has requested a copy of the decided block.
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
    /// Returns this node's own full block, if it matches the decided one.
    pub(crate) fn own_of(&self, decided: &Proposal) -> Option<&Arc<Proposal>> {
        self.own.as_ref().filter(|whole| decided.is_blinded_form_of(whole))
    }

    /// Returns the decided block together with its payload, if this node has both. This node's own copy is preferred to a peer's, because a
    /// payload envelope from a peer comes without blobs.
    pub(crate) fn whole_of<'a>(&'a self, decided: &'a Arc<Proposal>) -> Option<&'a Arc<Proposal>> {
        if decided.is_payload_held() {
            self.own.iter().chain(self.of_peers.values()).find(|whole| decided.is_blinded_form_of(whole))
        } else {
            Some(decided)
        }
    }
}
