//! The exchange of priorities between the nodes (docs/protocol/wire.md 4.8).

use std::collections::BTreeSet;
use std::sync::Arc;

use duty::priority::{self, BUILDER, CommonPriorities, PROPOSALS, PeerPriorities, SignedPriorities, Topic};
use duty::{Content, Duty, DutyKind, Input};
use eth::Slot;

use super::World;
use super::beacon::value;
use super::fake::hash;

impl World {
    /// Collects the priorities of the peers that the node reaches. If one is missing, the node waits for it as long as it may.
    pub(super) fn exchange_priorities(&mut self, node: usize, slot: Slot, timeout_ns: i64) {
        let nodes = self.reachable_from(node).into_iter().chain([node]);
        let peers: BTreeSet<usize> = nodes.map(|node| self.nodes[node].peer).collect();
        let kinds =
            [BUILDER, "full"].into_iter().filter(|kind| self.settings.takes_builders || *kind != BUILDER);
        let topic = Topic { topic: PROPOSALS.to_owned(), priorities: kinds.map(str::to_owned).collect() };
        let duty = Duty::new(slot, DutyKind::InfoSync);
        let of_peer =
            |peer: &usize| PeerPriorities { peer_id: peer.to_string(), duty, topics: vec![topic.clone()] };
        let all: Vec<PeerPriorities> = peers.iter().map(of_peer).collect();
        let topics =
            priority::score(&all, qbft::quorum(self.settings.nodes), |topic| hash(&[topic.as_bytes()]));
        let reported = all
            .into_iter()
            .map(|preferences| SignedPriorities { preferences, signature: Vec::new() })
            .collect();
        let common = CommonPriorities { reports: reported, topics: topics.expect("each peer is there once") };
        let after_ms = match peers.len() == self.settings.nodes {
            true => 2 * self.settings.delay_ms.1,
            false => timeout_ns / 1_000_000,
        };
        self.input_in(
            node,
            after_ms,
            Input::Priorities { slot, value: value(Content::Priorities(Arc::new(common))) },
        );
    }
}
