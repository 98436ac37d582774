//! The timeline of one block proposal on this node. It is stored with the validators' reward history, so that a missed block can be
//! explained without the detailed recordings that `phalanx replay` uses.

use duty::{Duty, DutyKind, Reason};
use eth::Slot;
use qbft::PeerIndex;
use serde::{Deserialize, Serialize};

use crate::history::Steps;
use crate::observations::Observations;
use crate::words::{listed, seconds};

/// The timeline of a block proposal, in milliseconds from the start of its slot. Also records the peer names of the cluster nodes that led
/// consensus and signed the block.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BlockSteps {
    pub slot: u64,
    /// When this node first requested a block from a beacon node, in milliseconds from the start of the slot.
    pub requested_ms: Option<i64>,
    /// When any of this node's beacon nodes first returned a block, in milliseconds from the start of the slot.
    pub built_ms: Option<i64>,
    /// When the cluster agreed on which block to sign, in milliseconds from the start of the slot.
    pub decided_ms: Option<i64>,
    /// When this node signed the block with its key share, in milliseconds from the start of the slot.
    pub signed_ms: Option<i64>,
    /// When a threshold of nodes had signed the block, in milliseconds from the start of the slot.
    pub complete_ms: Option<i64>,
    /// When a beacon node accepted the signed block, or when this node saw that a peer had published it. In milliseconds from the start of
    /// the slot.
    pub published_ms: Option<i64>,
    /// The QBFT consensus round in which the cluster agreed on which block to sign. `None` if this node saw no agreement.
    pub round: Option<u64>,
    /// The name of the cluster node that first proposed the agreed block in QBFT consensus. The leaders of later rounds may have proposed
    /// the same block again.
    pub leader: Option<String>,
    /// The cluster node that was expected to lead consensus on this block: the first online node in the QBFT leader rotation. It differs
    /// from `leader` if another node took over.
    pub turn: Option<String>,
    /// The names of the cluster nodes whose partial signatures of the block have reached this node.
    pub signers: Vec<String>,
    /// Why the duty engine counted the block as missed, as the string from `Reason::code`. `None` if it reported no miss.
    pub reason: Option<String>,
    /// True if this node did not see the block published, or knows that it is missing from the chain.
    pub is_lost: bool,
    /// Whether the signed block was a builder's, which only an MEV relay could publish.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub needs_relay: bool,
    /// The other operators who did not respond or could not sign during the slot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub away: Option<String>,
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
            needs_relay: steps.needs_relay,
            away: steps.away.clone(),
        }
    }

    /// Whether a builder's block was handed over in the normal way, so that only its relay can have lost it.
    pub fn is_left_to_relay(&self) -> bool {
        self.needs_relay && self.published_ms.is_some()
    }

    /// Describes in full sentences when the block was requested, built, agreed, signed and published. Adds the reason if the block was
    /// missed.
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
        if self.needs_relay {
            text.push_str(" It was a builder's block, which only the MEV relay could publish.");
        }
        if let Some(away) = &self.away {
            text.push_str(&format!(" At that time, {away} did not respond or could not sign."));
        }
        if let Some(reason) = self.reason.as_deref().and_then(Reason::with_code) {
            text.push_str(&format!(" {}", reason.text()));
        }
        text
    }
}
