//! The whole blocks that belong to the blinded ones of a slot.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use eth::Proposal;
use qbft::PeerIndex;

/// The whole blocks of one proposal. They outlast the decision, because another leader may have proposed this node's block again.
#[derive(Debug, Default)]
pub(crate) struct WholeBlocks {
    /// The block that this node has blinded, with its payload and blobs.
    pub(crate) own: Option<Arc<Proposal>>,
    /// Whether this node has sent that block's payload envelope to its peers (Gloas).
    pub(crate) is_sent: bool,
    /// The block with its envelope that each peer has sent first (Gloas). It may arrive before the decision does. Before Gloas,
    /// the copy that this node has requested.
    pub(crate) of_peers: BTreeMap<PeerIndex, Arc<Proposal>>,
    /// Whether this node has requested a copy of the decided block.
    pub(crate) is_requested: bool,
    /// The peers that have requested a copy of this node's block.
    pub(crate) requesters: BTreeSet<PeerIndex>,
}

/// Whether the block can be published only with the payload that a node holds. From Gloas on a block is published without its payload.
pub(crate) fn needs_payload(block: &Proposal) -> bool {
    block.is_payload_held() && block.own_payload_root().is_none()
}

impl WholeBlocks {
    /// This node's own whole block, if it is the decided one.
    pub(crate) fn own_of(&self, decided: &Proposal) -> Option<&Arc<Proposal>> {
        self.own.as_ref().filter(|whole| decided.is_blinded_form_of(whole))
    }

    /// The decided block with its payload, if that is here. This node's own copy comes first, because envelopes travel without blobs.
    pub(crate) fn whole_of<'a>(&'a self, decided: &'a Arc<Proposal>) -> Option<&'a Arc<Proposal>> {
        if decided.is_payload_held() {
            self.own.iter().chain(self.of_peers.values()).find(|whole| decided.is_blinded_form_of(whole))
        } else {
            Some(decided)
        }
    }
}
