//! Detects beacon nodes that have no peers and are stuck at an old block. From the next epoch on, such a node reports different checkpoints
//! from the other beacon nodes, which could be mistaken for a chain split.

use std::collections::BTreeSet;

use duty::beacon_nodes::{Condition, Overview, Role, Side};

/// Which of this node's beacon nodes are cut off from the network.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Isolation {
    /// The indices, in this node's beacon node list, of the isolated beacon nodes: those that have zero peers and are behind or syncing.
    pub positions: BTreeSet<usize>,
    /// True if all of this node's main (non-backup) beacon nodes are isolated. A beacon node is isolated if it has zero peers and is behind
    /// or syncing.
    pub covers_all_main: bool,
    /// True if isolated beacon nodes fully explain why the cluster's beacon nodes disagree on checkpoints, so there is no real chain split.
    ///
    /// Only this node's own beacon nodes are considered. A beacon node is isolated if it has no peers and is behind or syncing.
    pub explains_split: bool,
    /// The index of a healthy fallback that this node does not follow, although all its main beacon nodes are behind.
    pub unused_fallback: Option<usize>,
}

impl Isolation {
    /// Finds this node's isolated beacon nodes: those that have zero peers and are also behind or syncing. `peerless` holds the indices of
    /// the beacon nodes that report zero peers.
    pub(crate) fn of(overview: &Overview, peerless: &BTreeSet<usize>, me: usize) -> Isolation {
        let own = || overview.local.iter().map(|own| own.report).enumerate();
        let positions: BTreeSet<usize> = own()
            .filter(|(at, own)| {
                peerless.contains(at) && matches!(own.condition, Condition::Behind | Condition::Syncing)
            })
            .map(|(at, _)| at)
            .collect();
        let main = || own().filter(|(_, own)| own.role == Role::Main).map(|(at, _)| positions.contains(&at));

        // This node follows its main beacon nodes, even if they trail too far to be listed on a side.
        let follows_isolated = main().any(|is_isolated| is_isolated);
        let is_isolated = |side: &&Side| {
            side.nodes.iter().all(|node| usize::from(node.0) == me && follows_isolated)
                && side
                    .endpoints
                    .iter()
                    .all(|(node, id)| usize::from(node.0) == me && positions.contains(&id.0.into()))
        };
        let other_sides = overview.split.iter().filter(|side| !is_isolated(side)).count();

        let are_all_behind = own()
            .all(|(_, own)| own.role != Role::Main || own.condition != Condition::Healthy)
            && own().any(|(_, own)| own.role == Role::Main && own.condition == Condition::Behind);
        let fallback = own().find(|(_, own)| own.role != Role::Main && own.condition == Condition::Healthy);

        Isolation {
            unused_fallback: fallback.filter(|_| are_all_behind).map(|(at, _)| at),
            covers_all_main: follows_isolated && main().all(|is_isolated| is_isolated),
            explains_split: !overview.split.is_empty() && other_sides <= 1,
            positions,
        }
    }
}

#[cfg(test)]
mod tests {
    use duty::BeaconNodeId;
    use qbft::PeerIndex;

    use super::*;
    use crate::samples::degraded;

    #[test]
    fn a_healthy_fallback_is_named_only_while_no_main_beacon_node_has_the_chain() {
        use Condition::{Behind, Down, Healthy};
        for (main, fallback, expected) in [
            (Behind, Healthy, Some(1)),
            (Behind, Behind, None),
            (Healthy, Healthy, None),
            (Down, Healthy, None),
        ] {
            let mut overview = degraded();
            overview.local = vec![overview.local[0]; 2];
            (overview.local[0].report.role, overview.local[0].report.condition) = (Role::Main, main);
            (overview.local[1].report.role, overview.local[1].report.condition) = (Role::Fallback, fallback);
            assert_eq!(Isolation::of(&overview, &BTreeSet::new(), 0).unused_fallback, expected);
        }
    }

    #[test]
    fn a_split_is_explained_only_if_nothing_else_is_on_the_side_of_a_stuck_beacon_node_without_peers() {
        let explains = |peerless: &[usize], change: fn(&mut Overview)| {
            let mut overview = degraded();
            overview.split[0].nodes = vec![PeerIndex(0)];
            overview.split[0].endpoints.clear();
            change(&mut overview);
            Isolation::of(&overview, &peerless.iter().copied().collect(), 0).explains_split
        };

        assert!(explains(&[0], |_| ()));
        assert!(explains(&[0], |it| it.split[0].endpoints.push((PeerIndex(0), BeaconNodeId(0)))));

        assert!(!explains(&[], |_| ()), "it has peers");
        assert!(!explains(&[0], |it| it.local[0].report.condition = Condition::Healthy), "it gets blocks");
        assert!(
            !explains(&[0], |it| it.local[0].report.role = Role::Fallback),
            "this node does not follow it"
        );
        assert!(!explains(&[0], |it| it.split[0].nodes.push(PeerIndex(1))));
        assert!(!explains(&[0], |it| it.split[0].endpoints.push((PeerIndex(0), BeaconNodeId(1)))));
        assert!(!explains(&[0], |it| it.split[0].endpoints.push((PeerIndex(1), BeaconNodeId(0)))));
        assert!(!explains(&[0], |it| it.split.push(it.split[1].clone())), "the others disagree too");
        assert!(!explains(&[0], |it| it.split.clear()));
    }
}
