//! Tracks all operators' beacon nodes, based on the reports that their nodes send. This detects chain splits. It also checks the two-client
//! rule: two different consensus clients and two different execution clients must agree on the source and target checkpoints.

use std::collections::VecDeque;

use eth::{Epoch, Slot};
use qbft::PeerIndex;

use super::clients::are_diverse;
use super::report::{BeaconReport, Checkpoints};
use crate::BeaconNodeId;

/// For how many consecutive slots the cluster's beacon nodes must report different checkpoints before that counts as a chain split. They
/// must agree for as long to end it. One slot is not enough, because a late block at the start of an epoch makes them differ for that long.
const SPLIT_SLOTS: u8 = 2;

/// How many (source, target) checkpoint pairs to remember as having passed the client diversity check. A pair passes once beacon nodes with
/// two different consensus clients and two different execution clients have reported it.
///
/// Older pairs are needed because nodes already report the next epoch's checkpoints while the previous epoch's duties are still open.
const REMEMBERED: usize = 4;

/// One side of a chain split: the nodes and beacon nodes that report the same checkpoints.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Side {
    /// The source and target checkpoints that this side of the chain split reports.
    pub checkpoints: Checkpoints,
    /// The cluster nodes on this side of the chain split. A node with several beacon nodes is on the side that wins the vote among them.
    pub nodes: Vec<PeerIndex>,
    /// The beacon nodes on this side of the chain split, each with the cluster node that it belongs to. They all report this side's source
    /// and target checkpoints.
    pub endpoints: Vec<(PeerIndex, BeaconNodeId)>,
}

/// What each cluster node, including this one, last reported about its beacon nodes: their clients, health and checkpoints. Also tracks any
/// chain split that the reports show.
#[derive(Debug)]
pub(crate) struct ClusterBeaconNodes {
    reports: Vec<Option<BeaconReport>>,
    /// For each node, the slot of the head that it reported before its current one.
    earlier_heads: Vec<Option<Slot>>,
    diverse: VecDeque<Checkpoints>,
    split: Vec<Side>,
    /// A debounce counter for the start and end of a chain split. While `split` is empty, it counts consecutive slots in which the nodes
    /// reported conflicting checkpoints. During a split, it counts consecutive slots in which they did not.
    doubts: u8,
}

impl ClusterBeaconNodes {
    pub(crate) fn new(nodes: usize) -> ClusterBeaconNodes {
        ClusterBeaconNodes {
            reports: vec![None; nodes],
            earlier_heads: vec![None; nodes],
            diverse: VecDeque::new(),
            split: Vec::new(),
            doubts: 0,
        }
    }

    pub(crate) fn reports(&self) -> &[Option<BeaconReport>] {
        &self.reports
    }

    /// Stores a cluster node's report on the state of its beacon nodes. Returns true if its source and target checkpoints differ from those
    /// in the node's previous report.
    pub(crate) fn note_report(&mut self, node: PeerIndex, mut report: BeaconReport) -> bool {
        let Some(kept) = self.reports.get_mut(usize::from(node.0)) else { return false };
        report.endpoints.truncate(BeaconReport::MOST_ENDPOINTS);
        let is_new = !kept.as_ref().is_some_and(|kept| kept.has_checkpoints_of(&report));
        let head_slot = kept.as_ref().and_then(|kept| kept.head_slot);
        if head_slot != report.head_slot {
            self.earlier_heads[usize::from(node.0)] = head_slot;
        }
        *kept = Some(report);
        is_new
    }

    /// Forgets the head and checkpoints that a disconnected node reported. The record of which consensus and execution clients it runs is
    /// kept. The node may just be restarting, which does not change the cluster's exposure to client bugs.
    pub(crate) fn disconnect(&mut self, node: PeerIndex) {
        if let Some(Some(report)) = self.reports.get_mut(usize::from(node.0)) {
            report.confirmed = None;
            report.head_slot = None;
            for endpoint in &mut report.endpoints {
                endpoint.checkpoints = None;
            }
        }
    }

    /// Whether these source and target checkpoints pass the client diversity check. Taken together, the cluster's beacon nodes that have
    /// reported the checkpoints must run at least two different consensus clients and two different execution clients.
    pub(crate) fn is_diverse(&self, checkpoints: Checkpoints) -> bool {
        let endpoints = self.reports.iter().flatten().flat_map(|report| &report.endpoints);
        let confirming = endpoints.filter(|endpoint| endpoint.checkpoints == Some(checkpoints));
        self.diverse.contains(&checkpoints) || are_diverse(confirming.map(|endpoint| endpoint.clients))
    }

    /// Returns whether at least two different consensus clients and two different execution clients have reported these checkpoints, so
    /// that a bug in one client cannot account for them.
    ///
    /// A positive result is cached, so that it still holds after the cluster's beacon nodes have moved on to newer checkpoints.
    pub(crate) fn remember_if_diverse(&mut self, checkpoints: Checkpoints) -> bool {
        let is_diverse = self.is_diverse(checkpoints);
        if is_diverse && !self.diverse.contains(&checkpoints) {
            self.diverse.push_front(checkpoints);
            self.diverse.truncate(REMEMBERED);
        }
        is_diverse
    }

    /// Returns the latest slot that the reported heads of f + 1 peers have reached, or `None` if fewer have reported. At most f nodes are
    /// faulty, so at least one of those reports is honest.
    pub(crate) fn peers_head_slot(&self, me: PeerIndex) -> Option<Slot> {
        let heads = self.heads_of_peers(me).map(|(head, _)| head);
        reached_by_more_than(qbft::faults(self.reports.len()), heads)
    }

    /// Returns the latest slot that the heads of at least n − quorum + 1 peers have reached, in a cluster of n nodes. In a cluster of four,
    /// that is two peers. Every quorum includes one of those peers, so consensus cannot go ahead without a node that has reached the slot.
    ///
    /// A head in the current slot, `present`, is ignored, and the peer's head from before that block is used instead. The new block may
    /// still be on its way to this node. After several empty slots, that short delay would make this node look several slots behind.
    pub(crate) fn unavoidable_head_slot(&self, me: PeerIndex, present: Slot) -> Option<Slot> {
        let before =
            |(head, earlier)| [Some(head), earlier].into_iter().flatten().find(|slot| *slot < present);
        let heads = self.heads_of_peers(me).filter_map(before);
        reached_by_more_than(self.reports.len() - qbft::quorum(self.reports.len()), heads)
    }

    fn heads_of_peers(&self, me: PeerIndex) -> impl Iterator<Item = (Slot, Option<Slot>)> {
        let all = self.reports.iter().zip(&self.earlier_heads).enumerate();
        let peers = all.filter(move |(node, _)| *node != usize::from(me.0));
        peers.filter_map(|(_, (report, earlier))| Some((report.as_ref()?.head_slot?, *earlier)))
    }

    /// Returns the sides of the chain split, largest first. Empty if there is no split.
    pub(crate) fn split(&self) -> &[Side] {
        &self.split
    }

    /// Whether the two cluster nodes are on different sides of a chain split. That means their beacon nodes report different source or
    /// target checkpoints for attestations.
    pub(crate) fn are_split(&self, one: PeerIndex, other: PeerIndex) -> bool {
        let side_of = |node: PeerIndex| self.split.iter().position(|side| side.nodes.contains(&node));
        side_of(one).zip(side_of(other)).is_some_and(|(one, other)| one != other)
    }

    /// Detects a chain split, by comparing the checkpoints for `epoch` that the cluster's beacon nodes report. Called once per slot.
    /// Returns true if a split has started or ended, or if one of the cluster's Phalanx nodes has changed sides.
    pub(crate) fn review(&mut self, epoch: Epoch) -> bool {
        let mut sides = self.sides(epoch);
        if sides.len() < 2 {
            sides.clear();
        }
        self.doubts = if sides.is_empty() == self.split.is_empty() { 0 } else { self.doubts + 1 };
        if (1..SPLIT_SLOTS).contains(&self.doubts) {
            return false;
        }
        self.doubts = 0;
        let before = std::mem::replace(&mut self.split, sides);
        !before.iter().map(|side| &side.nodes).eq(self.split.iter().map(|side| &side.nodes))
    }

    fn sides(&self, epoch: Epoch) -> Vec<Side> {
        let mut sides: Vec<Side> = Vec::new();
        for (node, report) in (0..=u8::MAX).map(PeerIndex).zip(&self.reports) {
            let Some(report) = report else { continue };
            let endpoints = (0..=u8::MAX).map(BeaconNodeId).zip(&report.endpoints);
            let abreast = endpoints.filter(|(_, endpoint)| !endpoint.is_trailing);
            let claims = abreast.map(|(id, endpoint)| (Some(id), endpoint.checkpoints));
            for (endpoint, checkpoints) in claims.chain([(None, report.confirmed)]) {
                let Some(checkpoints) = checkpoints.filter(|claim| claim.target.epoch == epoch) else {
                    continue;
                };
                let place =
                    sides.iter().position(|side| side.checkpoints == checkpoints).unwrap_or_else(|| {
                        sides.push(Side { checkpoints, nodes: Vec::new(), endpoints: Vec::new() });
                        sides.len() - 1
                    });
                match endpoint {
                    Some(id) => sides[place].endpoints.push((node, id)),
                    None => sides[place].nodes.push(node),
                }
            }
        }
        sides.sort_by_key(|side| std::cmp::Reverse(side.nodes.len()));
        sides
    }
}

fn reached_by_more_than(count: usize, heads: impl Iterator<Item = Slot>) -> Option<Slot> {
    let mut slots: Vec<Slot> = heads.collect();
    slots.sort_unstable();
    slots.into_iter().nth_back(count)
}

#[cfg(test)]
mod tests {
    use eth::{Checkpoint, Root};

    use super::*;

    /// Has each node report the target given by its letter, and reviews the cluster. Returns the nodes on each side if the split changed.
    fn review(cluster: &mut ClusterBeaconNodes, epoch: u64, targets: &str) -> Option<Vec<Vec<u8>>> {
        for (node, letter) in (0..).map(PeerIndex).zip(targets.bytes()) {
            let target = Checkpoint { epoch: Epoch(epoch), root: Root([letter; 32]) };
            let confirmed = Some(Checkpoints { source: Checkpoint::default(), target });
            cluster.note_report(node, BeaconReport { confirmed, ..BeaconReport::default() });
        }
        let nodes = |side: &Side| side.nodes.iter().map(|node| node.0).collect();
        cluster.review(Epoch(epoch)).then(|| cluster.split().iter().map(nodes).collect())
    }

    #[test]
    fn a_split_is_reported_in_its_second_slot_when_a_node_changes_sides_and_at_its_end() {
        let mut cluster = ClusterBeaconNodes::new(4);
        let updates =
            ["ABBB", "ABBB", "ABBB", "AABA", "AAAA", "AAAA"].map(|targets| review(&mut cluster, 1, targets));
        let sides = |most: [u8; 3], rest: u8| Some(vec![most.to_vec(), vec![rest]]);
        assert_eq!(updates, [None, sides([1, 2, 3], 0), None, sides([0, 1, 3], 2), None, Some(vec![])]);
    }

    #[test]
    fn late_blocks_and_reports_of_past_epochs_are_no_split() {
        let mut cluster = ClusterBeaconNodes::new(4);
        for (epoch, targets) in [(1, "AABB"), (1, "BBBB"), (2, "CCD"), (2, "DDD"), (2, "DDD"), (2, "DDD")] {
            assert_eq!(review(&mut cluster, epoch, targets), None, "{targets}");
        }
    }

    #[test]
    fn a_head_is_unavoidable_only_if_the_other_nodes_are_no_quorum() {
        for (nodes, needed) in [(2, 1), (3, 2), (4, 2), (5, 2), (6, 3), (7, 3)] {
            let mut cluster = ClusterBeaconNodes::new(nodes);
            let first = (1..nodes as u8).find(|peer| {
                cluster.note_report(
                    PeerIndex(*peer),
                    BeaconReport { head_slot: Some(Slot(9)), ..BeaconReport::default() },
                );
                cluster.unavoidable_head_slot(PeerIndex(0), Slot(10)).is_some()
            });
            assert_eq!(first, Some(needed), "{nodes} nodes");
        }
    }

    #[test]
    fn the_present_slots_block_after_empty_slots_is_not_yet_unavoidable() {
        let mut cluster = ClusterBeaconNodes::new(4);
        for (peer, slot) in [(1, 5), (2, 5), (1, 8), (2, 8), (1, 8)] {
            cluster.note_report(
                PeerIndex(peer),
                BeaconReport { head_slot: Some(Slot(slot)), ..BeaconReport::default() },
            );
        }
        let unavoidable = [8, 9].map(|present| cluster.unavoidable_head_slot(PeerIndex(0), Slot(present)));
        assert_eq!(unavoidable, [Some(Slot(5)), Some(Slot(8))]);
    }

    #[test]
    fn f_peers_cannot_raise_the_head_that_is_expected() {
        let mut cluster = ClusterBeaconNodes::new(4);
        let mut after = |node, slot| {
            cluster.note_report(
                PeerIndex(node),
                BeaconReport { head_slot: Some(Slot(slot)), ..BeaconReport::default() },
            );
            cluster.peers_head_slot(PeerIndex(0)).map(|slot| slot.0)
        };
        assert_eq!(
            [after(0, 99), after(1, u64::MAX), after(9, 99), after(2, 7)],
            [None, None, None, Some(7)]
        );
    }
}
