//! Decides whether a node accepts builder blocks. It uses the operator's setting if there is one, and otherwise follows the majority of the
//! cluster.
//!
//! A joining operator or a restored node often has no setting. If two of four nodes defaulted to off, the cluster could not sign any
//! builder block.

use std::collections::{BTreeMap, BTreeSet};

use qbft::PeerIndex;

/// Whether a node accepts builder blocks, and where that setting came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BuilderStance {
    /// The node's operator has explicitly set whether to accept builder blocks. True if the node accepts them.
    Chosen(bool),
    /// The operator has not set whether to accept builder blocks, so the node follows the other operators. It accepts builder blocks if
    /// more than half of all operators have enabled them explicitly. The `bool` is whether the node accepts them at present.
    Followed(bool),
}

impl BuilderStance {
    fn is_on(self) -> bool {
        matches!(self, BuilderStance::Chosen(true) | BuilderStance::Followed(true))
    }
}

#[derive(Clone, Debug)]
pub struct BuilderSetting {
    me: PeerIndex,
    nodes: usize,
    /// Whether each known node, including this one, accepts builder blocks, and whether its operator set that explicitly. A peer's entry is
    /// kept while the peer is offline.
    stances: BTreeMap<PeerIndex, BuilderStance>,
}

impl BuilderSetting {
    /// Starts tracking which of the cluster's nodes accept builder blocks.
    ///
    /// `own` is whether this node's operator has enabled or disabled them. If it is `None`, the node follows its peers. It then starts from
    /// `learned`, the value that it had adopted from them before its last restart.
    pub fn new(me: PeerIndex, nodes: usize, own: Option<bool>, learned: bool) -> BuilderSetting {
        let stance = own.map_or(BuilderStance::Followed(learned), BuilderStance::Chosen);
        BuilderSetting { me, nodes, stances: [(me, stance)].into() }
    }

    pub fn is_on(&self) -> bool {
        self.stances[&self.me].is_on()
    }

    /// Records a peer's builder setting. If this node's operator has chosen no setting, this node then follows the majority:
    ///
    /// - On, if more than half of all operators have explicitly enabled builder blocks.
    /// - Off, if the peers that report no such explicit opt-in make up at least half of the cluster.
    /// - Otherwise unchanged.
    ///
    /// A single peer must never be able to turn builder blocks on. Before Gloas, nodes do not check that a builder block pays the
    /// validator's fee recipient. So a consensus leader could pass off its own block as a builder's and keep the fees.
    pub fn note_peer(&mut self, peer: PeerIndex, stance: BuilderStance) {
        if peer == self.me {
            return;
        }
        self.stances.insert(peer, stance);
        if let BuilderStance::Chosen(_) = self.stances[&self.me] {
            return;
        }

        // If followers counted, they would keep each other on after the last operator has removed the setting.
        let choosing = self.stances.values().filter(|stance| **stance == BuilderStance::Chosen(true)).count();
        let other_peers = self.stances.len() - 1 - choosing;
        if 2 * choosing > self.nodes {
            self.stances.insert(self.me, BuilderStance::Followed(true));
        } else if 2 * other_peers >= self.nodes {
            self.stances.insert(self.me, BuilderStance::Followed(false));
        }
    }

    /// Returns the nodes that keep the cluster from signing builder blocks. These are the nodes known to have builder blocks off, whether
    /// by their operator's choice or by default.
    ///
    /// The result is empty if the remaining nodes can still reach `threshold`, or if no operator has asked for builder blocks.
    pub fn blocking_nodes(&self, threshold: usize) -> BTreeSet<PeerIndex> {
        let refusing = self.nodes_without_builders();
        let leave_too_few = refusing.len() > self.nodes.saturating_sub(threshold);
        let are_wanted = self.stances.values().any(|stance| *stance == BuilderStance::Chosen(true));
        if leave_too_few && are_wanted { refusing } else { BTreeSet::new() }
    }

    fn nodes_without_builders(&self) -> BTreeSet<PeerIndex> {
        self.stances.iter().filter(|(_, stance)| !stance.is_on()).map(|(node, _)| *node).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns node 0's setting after its peers have reported `+` (on), `-` (off), `f` (on, by following) or `?` (no report).
    fn after(own: Option<bool>, learned: bool, peers: &str) -> BuilderSetting {
        let mut setting = BuilderSetting::new(PeerIndex(0), peers.len() + 1, own, learned);
        for (peer, reported) in (1..).zip(peers.chars()).filter(|(_, reported)| *reported != '?') {
            let stance = if reported == 'f' {
                BuilderStance::Followed(true)
            } else {
                BuilderStance::Chosen(reported == '+')
            };
            setting.note_peer(PeerIndex(peer), stance);
        }
        setting
    }

    #[test]
    fn a_node_without_a_setting_follows_more_than_half_of_the_nodes() {
        let clusters = ["+++", "++", "++++--", "++-", "++?", "+-", "+"];
        assert_eq!(
            clusters.map(|peers| after(None, false, peers).is_on()),
            [true, true, true, false, false, false, false]
        );
    }

    #[test]
    fn what_was_learned_holds_until_half_of_the_nodes_contradict_it() {
        assert_eq!(
            ["???", "-??", "++-", "+--"].map(|peers| after(None, true, peers).is_on()),
            [true, true, true, false]
        );
    }

    #[test]
    fn followers_neither_switch_builders_on_nor_keep_them_on() {
        assert!(!after(None, false, "++f").is_on());
        assert_eq!(
            ["++f", "+ff", "fff", "ff?"].map(|peers| after(None, true, peers).is_on()),
            [true, false, false, false]
        );
    }

    #[test]
    fn a_follower_with_builders_blocks_nobody_and_is_blocked_by_nobody() {
        assert!(after(Some(true), false, "+ff").blocking_nodes(3).is_empty());
        assert!(after(None, false, "--f").blocking_nodes(3).is_empty());
    }

    #[test]
    fn an_own_setting_holds_against_all_peers() {
        assert!(!after(Some(false), true, "+++").is_on());
        assert!(after(Some(true), false, "---").is_on());
    }

    #[test]
    fn nodes_are_named_only_if_they_keep_the_others_from_builders() {
        let blocking =
            |own, peers| Vec::from_iter(after(own, false, peers).blocking_nodes(3).iter().map(|node| node.0));
        assert_eq!(blocking(Some(true), "+--"), [2, 3]);
        assert_eq!(blocking(None, "++-"), [0, 3]);
        assert!(blocking(Some(true), "++-").is_empty() && blocking(None, "---").is_empty());
    }
}
