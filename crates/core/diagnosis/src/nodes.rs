//! Assesses which nodes can sign the next duty. This one assessment determines the cluster's fault tolerance, whether it is safe to restart
//! this node, and when an alert counts as resolved. Each node also reports its own ability to sign to its peers
//! (docs/protocol/diagnosis.md).

use wire::charon::Ability;

use crate::beacon_nodes as words;
use crate::facts::{Age, Facts, Wait};
use crate::readiness::Readiness;
use crate::status::{NodeState, NodeVerdict};
use crate::words::capitalized;

/// A peer counts as not signing once it has missed several attestations in a row, spanning at least this many slots from the first to the
/// last. One or two signatures may simply be lost in transit.
const UNSIGNED_SLOTS: u64 = 3;

/// An assessment of whether each node in the cluster can sign the next duty. It also counts the nodes that can sign, are starting, or are
/// reachable.
pub(crate) struct Nodes {
    /// Whether each node can sign the next duty, in operator order.
    pub(crate) all: Vec<NodeVerdict>,
    pub(crate) able: usize,
    pub(crate) starting: usize,
    /// The number of reachable nodes: this node, plus the connected peers that respond.
    pub(crate) reached: usize,
    needed: usize,
    pub(crate) has_quorum: bool,
    /// True if this node has just started, and has not yet connected to all peers.
    pub(crate) is_connecting: bool,
    pub(crate) stands_still: bool,
}

impl Nodes {
    pub(crate) fn assess(facts: &Facts) -> Nodes {
        let positions = 0..facts.nodes.len();
        let is_reached =
            |at: &usize| *at == facts.me || (facts.nodes[*at].is_connected && !facts.nodes[*at].is_silent);
        let reached = positions.clone().filter(is_reached).count();
        let has_quorum = reached >= facts.needed;
        let all: Vec<NodeVerdict> = positions.clone().map(|at| assess_node(facts, at, has_quorum)).collect();
        let counted = |state| all.iter().filter(|node| node.state == state).count();
        let able = counted(NodeState::Able);
        // A node whose beacon node lags can still sign what others propose, so the duties have the last word.
        let has_missed = match facts.attestations.first() {
            Some(latest) => latest.succeeded == 0 && !(latest.is_unknown && latest.is_signed),
            None => facts.active > 0 && able + counted(NodeState::BeaconNodeFailing) < facts.needed,
        };
        Nodes {
            able,
            starting: counted(NodeState::Starting),
            reached,
            needed: facts.needed,
            has_quorum,
            is_connecting: positions.clone().any(|at| is_unmet(facts, at)),
            stands_still: !has_quorum || (able < facts.needed && has_missed),
            all,
        }
    }

    /// Returns true if the nodes that this node cannot reach could form a quorum without it.
    pub(crate) fn may_others_have_quorum(&self) -> bool {
        self.all.len() - self.reached >= self.needed
    }

    /// Returns true if too few nodes can sign, even counting those that are still starting.
    pub(crate) fn are_too_few(&self) -> bool {
        self.able + self.starting < self.needed
    }
}

/// Returns what this node reports to its peers about itself: whether it can sign, is still starting, or is unable to sign.
pub fn own_ability(facts: &Facts) -> Ability {
    match Nodes::assess(facts).all[facts.me].state {
        NodeState::Starting => Ability::Waits,
        // A node does not blame itself for missing peers, but it cannot sign without them.
        NodeState::Able if facts.readiness.is_ready() => Ability::Signs,
        _ => Ability::Unable,
    }
}

/// Formats the operator and the state of their node as the start of a sentence.
pub(crate) fn in_words(node: &NodeVerdict) -> String {
    capitalized(&format!("{} {}", node.operator, node.text))
}

/// Returns true if this node is not ready because it has too few peers. That is the cluster's problem, rather than this node's.
pub(crate) fn waits_for_peers(readiness: Readiness, has_quorum: bool) -> bool {
    readiness == Readiness::TooFewPeers || (readiness == Readiness::LedgerUnwitnessed && !has_quorum)
}

/// Returns true if the peer has not connected yet, but this node started too recently to count it as offline.
pub(crate) fn is_unmet(facts: &Facts, position: usize) -> bool {
    let node = &facts.nodes[position];
    let is_known = position == facts.me || node.is_connected || node.has_reported || node.has_other_lock;
    !is_known && facts.nodes[facts.me].age == Age::Connecting
}

fn assess_node(facts: &Facts, position: usize, has_quorum: bool) -> NodeVerdict {
    let node = &facts.nodes[position];
    let is_me = position == facts.me;
    let is_unable = if is_me {
        node.says_unable || (!facts.readiness.is_ready() && !waits_for_peers(facts.readiness, has_quorum))
    } else {
        // Without a quorum every node says so. No wait after a start lasts until the node is settled.
        (node.says_unable || (node.is_waiting && node.age == Age::Settled)) && has_quorum
    };
    let failing = node.beacon_node.filter(|condition| words::next_step(*condition).is_some());
    let unsigned: Vec<u64> =
        node.signed.iter().take_while(|(_, has_signed)| !has_signed).map(|(slot, _)| slot.0).collect();
    let is_not_signing = matches!(unsigned[..], [last, .., first] if last - first + 1 >= UNSIGNED_SLOTS);
    let is_starting = match node.age {
        _ if is_me && facts.wait == Some(Wait::NewShares) => true,
        _ if is_me && facts.wait.is_some() => has_quorum || node.age == Age::Connecting,
        _ if is_me => node.is_waiting && !is_unable,
        _ if node.is_waiting && facts.may_peers_be_checking => true,
        // Its report may still be about the missing quorum.
        _ if is_unable && facts.is_quorum_new => true,
        Age::Connecting => is_unable || node.is_waiting || !unsigned.is_empty(),
        Age::Waiting => !is_unable && (node.is_waiting || !unsigned.is_empty()),
        Age::Settled => false,
    };
    let (state, text) = match failing {
        _ if node.has_other_lock => (NodeState::OtherLock, "is using a different cluster lock".to_owned()),
        _ if is_unmet(facts, position) => (NodeState::Starting, "has not connected yet".to_owned()),
        _ if !is_me && !node.is_connected => (NodeState::Disconnected, "is offline".to_owned()),
        _ if !is_me && node.is_silent => (NodeState::Silent, "is not responding".to_owned()),
        _ if node.is_shutting_down => (NodeState::Starting, "is shutting down".to_owned()),
        Some(condition) => (
            NodeState::BeaconNodeFailing,
            format!("has a beacon node that is {}", words::condition(condition)),
        ),
        None if is_starting => (NodeState::Starting, "is starting".to_owned()),
        None if is_unable => (NodeState::Unable, "is online but unable to sign".to_owned()),
        None if is_not_signing && !is_me => (NodeState::NotSigning, "is not signing".to_owned()),
        None => (NodeState::Able, "works".to_owned()),
    };
    NodeVerdict { operator: node.operator.clone(), state, text }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::facts::Tally;
    use crate::samples::{healthy, tally};

    #[test]
    fn too_few_able_nodes_are_a_standstill_unless_the_cluster_has_signed() {
        for (is_unknown, is_signed, expected) in
            [(true, true, false), (true, false, true), (false, true, true)]
        {
            let mut facts =
                Facts { attestations: vec![Tally { is_unknown, is_signed, ..tally(9, 0) }], ..healthy(4) };
            facts.nodes[1..3].iter_mut().for_each(|node| node.says_unable = true);
            assert_eq!(Nodes::assess(&facts).stands_still, expected, "{is_unknown} {is_signed}");
        }
    }

    #[test]
    fn peers_that_share_the_doppelganger_check_are_starting_however_long_they_have_run() {
        for (may_peers_be_checking, are_too_few) in [(true, false), (false, true)] {
            let mut facts = Facts { may_peers_be_checking, ..healthy(4) };
            facts.nodes[1..].iter_mut().for_each(|node| node.is_waiting = true);
            assert_eq!(Nodes::assess(&facts).are_too_few(), are_too_few);
        }
    }

    #[test]
    fn the_others_may_have_a_quorum_only_if_enough_of_them_are_out_of_reach() {
        for (reached, expected) in [(0, true), (1, false)] {
            let mut facts = healthy(4);
            facts.nodes[1 + reached..].iter_mut().for_each(|node| node.is_connected = false);
            assert_eq!(Nodes::assess(&facts).may_others_have_quorum(), expected);
        }

        // Of seven nodes, five are needed.
        let mut facts = healthy(7);
        facts.nodes[2..].iter_mut().for_each(|node| node.is_connected = false);
        assert!(Nodes::assess(&facts).may_others_have_quorum());
    }
}
