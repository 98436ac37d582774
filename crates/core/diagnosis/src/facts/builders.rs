//! Tracks whether the cluster's nodes agree on using builders, and on which builders to use after Gloas.

use std::collections::{BTreeMap, BTreeSet};

use qbft::PeerIndex;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BuilderStatus {
    /// True if this node accepts builder blocks, but has no builders to request bids from. Neither the builder list shared by the cluster
    /// nor this node's own settings name any.
    pub are_unlisted: bool,
    pub differing: BTreeSet<PeerIndex>,
    /// The nodes that keep the cluster from signing builder blocks, because they have `builder-api` off. Empty if enough nodes have it on
    /// to sign without them.
    pub blocking: BTreeSet<PeerIndex>,
    pub configured: Vec<String>,
    /// The largest promise that counts, for each of `configured`.
    pub trusted_gwei: BTreeMap<String, u64>,
    /// Whether this node's operator has set `builder-api`, to either value.
    pub has_own_setting: bool,
    /// True if this node requests only locally built blocks.
    pub is_off: bool,
    /// Whether each peer actually uses builders. Omits peers that have not reported yet.
    ///
    /// This can differ from the peer's `builder-api` setting. A peer that leaves the setting unset uses builders once more than half of all
    /// operators have set it to `true`.
    pub peers: BTreeMap<PeerIndex, bool>,
}

impl BuilderStatus {
    /// Returns `Some(true)` if more than half of this node's peers use builders, but this node does not because its `builder-api` is unset.
    /// `peers` is the number of other nodes in the cluster, whether or not they have reported.
    ///
    /// Returns `None` while the result still depends on peers that have not reported.
    pub(crate) fn is_left_out(&self, peers: usize) -> Option<bool> {
        let using = self.peers.values().filter(|is_on| **is_on).count();
        let not_using = self.peers.len() - using;

        if self.has_own_setting || !self.is_off || 2 * not_using >= peers {
            Some(false)
        } else {
            (2 * using > peers).then_some(true)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_node_without_a_setting_is_left_out_and_only_by_most_of_its_peers() {
        let is_left_out = |has_own_setting, is_off, reports: &str| {
            let known = (1..).map(PeerIndex).zip(reports.chars()).filter(|(_, report)| *report != '?');
            let peers = known.map(|(peer, report)| (peer, report == '+')).collect();
            BuilderStatus { has_own_setting, is_off, peers, ..BuilderStatus::default() }
                .is_left_out(reports.len())
        };

        assert_eq!(
            ["+++", "++?", "+--", "++--", "+-?", "???"].map(|reports| is_left_out(false, true, reports)),
            [Some(true), Some(true), Some(false), Some(false), None, None]
        );
        assert_eq!(["++??", "+??", "+++???"].map(|reports| is_left_out(false, true, reports)), [None; 3]);
        assert_eq!([is_left_out(true, true, "+++"), is_left_out(false, false, "+++")], [Some(false); 2]);
    }
}
