//! The whole blocks that belong to the blinded ones of a slot.

use std::collections::BTreeMap;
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
    /// The block with its envelope that each peer has sent first (Gloas). It may arrive before the decision does.
    pub(crate) of_peers: BTreeMap<PeerIndex, Arc<Proposal>>,
}

impl WholeBlocks {
    /// This node's own whole block, if it is the decided one.
    pub(crate) fn own_of(&self, decided: &Proposal) -> Option<&Arc<Proposal>> {
        self.own.as_ref().filter(|whole| decided.is_blinded_form_of(whole))
    }

    /// The decided block with its payload, if that is here. This node's own copy comes first, because only that one has the blobs.
    pub(crate) fn whole_of<'a>(&'a self, decided: &'a Arc<Proposal>) -> Option<&'a Arc<Proposal>> {
        match decided.is_payload_held() {
            true => {
                self.own.iter().chain(self.of_peers.values()).find(|whole| decided.is_blinded_form_of(whole))
            }
            false => Some(decided),
        }
    }
}
