//! Stores the full blocks that the cluster's nodes have built. Consensus runs on the blinded block, but publication needs the payload too.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use eth::Proposal;
use qbft::PeerIndex;

/// The full (unblinded) blocks that this node holds for one proposer duty: the one that it built, and any that peers have sent.
///
/// This node keeps its own block even after another node takes over as consensus leader. QBFT can make the new leader propose this node's
/// blinded block again. If that block is decided, only this node has the payload to publish it.
#[derive(Debug, Default)]
pub(crate) struct WholeBlocks {
    /// The block that this node's beacon node built, with its payload and blobs. Consensus runs on the smaller blinded form, so the full
    /// block is kept here for publication.
    pub(crate) own: Option<Arc<Proposal>>,
    /// Whether this node has sent its own block's payload envelope to its peers (Gloas).
    pub(crate) is_sent: bool,
    /// The full blocks that peers have sent for this duty, at most one per peer. The cluster agrees on a blinded block, so this is how the
    /// payload gets from the node that built the block to this node.
    ///
    /// - Before Gloas, this node requests the full block if the block does not appear on chain, in order to publish it.
    /// - From Gloas on, the node that built the block sends it unasked. The block may arrive before this node has seen consensus decide.
    pub(crate) of_peers: BTreeMap<PeerIndex, Arc<Proposal>>,
    /// Whether this node has asked its peers for the full version of the agreed block. It does so when the block does not appear on chain
    /// in time, in order to publish it.
    pub(crate) is_requested: bool,
    pub(crate) requesters: BTreeSet<PeerIndex>,
    /// From Izar on: the block with its attestations, which a peer has sent at this node's request.
    pub(crate) copy: Option<Arc<Proposal>>,
}

/// Whether a cluster node has blinded this block and kept its payload. Publishing it then requires the full block, from this node or a
/// peer.
///
/// False if an external builder holds the payload. Always false from Gloas on, where blocks are published without their payload.
pub(crate) fn needs_payload(block: &Proposal) -> bool {
    block.is_payload_held() && block.own_payload_root().is_none()
}

impl WholeBlocks {
    /// Whether only another node can publish the block `decided`.
    pub(crate) fn lacks_part_of(&self, decided: &Arc<Proposal>) -> bool {
        match decided.lacks_attestations() {
            true => self.with_attestations(decided).is_none(),
            false => needs_payload(decided) && self.whole_of(decided).is_none(),
        }
    }

    /// From Izar on, returns the block `decided` with its attestations.
    pub(crate) fn with_attestations(&self, decided: &Proposal) -> Option<&Arc<Proposal>> {
        self.own.iter().chain(&self.copy).find(|block| block.block_root() == decided.block_root())
    }

    /// Returns the unblinded block that this node built, if `decided`, the block that the cluster agreed on, is its blinded form.
    pub(crate) fn own_of(&self, decided: &Proposal) -> Option<&Arc<Proposal>> {
        self.own.as_ref().filter(|whole| decided.is_blinded_form_of(whole))
    }

    /// Returns the block `decided` with its payload restored, or `None` if this node does not have the payload.
    ///
    /// A node blinds a locally built block to keep consensus messages small, and only such a block needs restoring. Any other block is
    /// returned unchanged, including an external builder's blinded block.
    ///
    /// This node's own full block is preferred to a peer's copy, because from Gloas on a peer's copy has no blobs.
    pub(crate) fn whole_of<'a>(&'a self, decided: &'a Arc<Proposal>) -> Option<&'a Arc<Proposal>> {
        if decided.is_payload_held() {
            self.own.iter().chain(self.of_peers.values()).find(|whole| decided.is_blinded_form_of(whole))
        } else {
            Some(decided)
        }
    }
}
