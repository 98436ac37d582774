//! Whether the cluster has settled which builders it asks from Gloas on, and whether its blocks get their bids.

use std::collections::BTreeSet;

use eth::Slot;
use qbft::PeerIndex;

/// What is wrong with the builders.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BuilderStatus {
    /// Whether this node takes builders' blocks, and neither the cluster nor the node's settings say which builders to ask.
    pub are_unlisted: bool,
    /// The peers that ask or trust other builders than this node.
    pub differing: BTreeSet<PeerIndex>,
    /// The nodes without `builder-api`, if they keep the others from signing builders' blocks.
    pub blocking: BTreeSet<PeerIndex>,
    /// The slot of the latest block that this node has requested, and why that block lacked builders' bids, if it did.
    latest_request: Option<(Slot, Option<LostBids>)>,
}

/// Why a block was built without the bids of builders that the node should ask.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LostBids {
    /// Too few nodes had signed the requests to the builders with these names.
    Unsigned(Vec<String>),
    /// The beacon node gave a usable block only when the request named no builder.
    Spoiled,
}

impl BuilderStatus {
    /// Notes how a request for a block has ended. If one of the node's beacon nodes has asked all builders, the slot has lost no bid.
    pub fn note_request(&mut self, slot: Slot, lost: Option<LostBids>) {
        if self.latest_request != Some((slot, None)) {
            self.latest_request = Some((slot, lost));
        }
    }

    /// Why the latest block lacked bids, if it did and its slot is not before `first`.
    pub fn lost_bids_since(&self, first: Slot) -> Option<LostBids> {
        match &self.latest_request {
            Some((slot, lost)) if *slot >= first => lost.clone(),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_bids_count_until_a_request_succeeds_or_their_slot_is_long_past() {
        let mut status = BuilderStatus::default();
        status.note_request(Slot(5), Some(LostBids::Spoiled));
        assert_eq!([5, 6].map(|first| status.lost_bids_since(Slot(first))), [Some(LostBids::Spoiled), None]);
        status.note_request(Slot(6), None);
        status.note_request(Slot(6), Some(LostBids::Spoiled));
        assert_eq!(status.lost_bids_since(Slot(0)), None, "another beacon node has asked the builders");
        status.note_request(Slot(7), Some(LostBids::Spoiled));
        assert_eq!(status.lost_bids_since(Slot(0)), Some(LostBids::Spoiled), "the second time");
    }
}
