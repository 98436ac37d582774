//! The timeline of one block proposal on this node. It is stored with the validators' reward history, so that a missed block can be
//! explained without a duty trace.

use duty::{Duty, DutyKind, Reason};
use eth::Slot;
use qbft::PeerIndex;
use serde::{Deserialize, Serialize};

use crate::history::Steps;
use crate::observations::Observations;
use crate::words::{listed, seconds};

/// The timeline of a block proposal, in milliseconds from the start of its slot. Nodes are identified by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BlockSteps {
    /// The block's slot.
    pub slot: u64,
    /// When this node requested a block from a beacon node.
    pub requested_ms: Option<i64>,
    /// When this node received the first block from a beacon node.
    pub built_ms: Option<i64>,
    /// When the cluster agreed.
    pub decided_ms: Option<i64>,
    /// When this node signed.
    pub signed_ms: Option<i64>,
    /// When enough nodes had signed.
    pub complete_ms: Option<i64>,
    /// When a beacon node accepted the block, or showed that a peer had published it.
    pub published_ms: Option<i64>,
    /// The round in which the cluster agreed.
    pub round: Option<u64>,
    /// The consensus leader that first proposed the decided block. Later leaders may have re-proposed it.
    pub leader: Option<String>,
    /// The node whose turn it was to propose: the first one in the leader order that was online.
    pub turn: Option<String>,
    /// The nodes whose signatures have arrived.
    pub signers: Vec<String>,
    /// The code of the engine's reason for counting the block as missed.
    pub reason: Option<String>,
    /// True if this node did not see the block published, or knows that it is missing from the chain.
    pub is_lost: bool,
}

impl BlockSteps {
    /// Returns the timelines of the finished block proposals in recent epochs, oldest first.
    pub fn recent(observed: &Observations) -> Vec<BlockSteps> {
        let mut blocks = Vec::new();
        for (Duty { slot, kind }, steps) in &observed.history.duties {
            if *kind == DutyKind::Proposer && steps.is_witnessed.is_some() && steps.expected > 0 {
                blocks.push(BlockSteps::of(*slot, steps, &observed.peer_names));
            }
        }
        blocks
    }

    fn of(slot: Slot, steps: &Steps, names: &[String]) -> BlockSteps {
        let name = |peer: PeerIndex| names.get(usize::from(peer.0)).cloned();
        BlockSteps {
            slot: slot.0,
            requested_ms: steps.builds.values().map(|build| build.requested_at).min(),
            built_ms: steps.fetched,
            decided_ms: steps.decided,
            signed_ms: steps.signed,
            complete_ms: steps.complete,
            published_ms: steps.published,
            round: steps.round,
            leader: steps.lead.and_then(|lead| name(lead.leader)),
            turn: steps.lead.and_then(|lead| name(lead.turn)),
            signers: steps.signers.iter().filter_map(|peer| name(PeerIndex(*peer))).collect(),
            reason: steps.missed.first().map(|reason| reason.code().to_owned()),
            is_lost: steps.succeeded() == 0,
        }
    }

    /// Describes the timeline, and the reason for a miss, in full sentences.
    pub fn text(&self) -> String {
        let steps = [
            ("requested", self.requested_ms),
            ("built", self.built_ms),
            ("agreed", self.decided_ms),
            ("signed by this node", self.signed_ms),
            ("signed by enough nodes", self.complete_ms),
            ("published", self.published_ms),
        ];
        let reached = steps.iter().rposition(|(_, time)| time.is_some()).map_or(0, |last| last + 1);
        let times = steps.iter().take(reached + 1).map(|(step, time)| match time {
            Some(ms) => format!("{step} at {}", seconds(*ms)),
            None => format!("not {step}"),
        });

        let mut text = format!("The block was {}.", listed(times));
        if let (Some(leader), Some(round)) = (&self.leader, self.round) {
            text.push_str(&format!(" It came from {leader} and was agreed in consensus round {round}."));
        }
        if !self.signers.is_empty() {
            text.push_str(&format!(" It was signed by {}.", listed(self.signers.iter().cloned())));
        }
        if let Some(reason) = self.reason.as_deref().and_then(Reason::with_code) {
            text.push_str(&format!(" {}", reason.text()));
        }
        text
    }
}
