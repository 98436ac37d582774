//! The events that the chain emits, and their encoding for the Beacon API's event stream.

use eth::{
    Attestation, Checkpoint, Epoch, Fork, Hash32, PayloadAttestationMessage, Root,
    SignedContributionAndProof, SignedProposerPreferences, SignedVoluntaryExit, SingleAttestation, Slot,
    ValidatorIndex,
};
use serde_json::{Value, json};

/// An event that the chain publishes to its subscribers and on the Beacon API's event stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    Head {
        /// The head block's slot.
        slot: Slot,
        /// The head block's root.
        block: Root,
        /// The head block's state root.
        state: Root,
        /// Whether the head is the first block of its epoch.
        epoch_transition: bool,
        /// The dependent root of this epoch's attester duties.
        previous_duty_dependent_root: Root,
        /// The dependent root of the next epoch's attester duties, despite the `current` in its name. The name comes from the Beacon API's
        /// `head` event; `head_v2` calls it `next_epoch_dependent_root`.
        current_duty_dependent_root: Root,
        fork: Fork,
        has_payload: bool,
    },
    Block {
        slot: Slot,
        block: Root,
    },
    Finalized {
        checkpoint: Checkpoint,
        /// The state root of the head block whose import caused the finalization, not that of the finalized block.
        state: Root,
    },
    /// The new head is on another branch than the old one. A `Head` event follows.
    Reorg(Reorganization),
    SingleAttestation(SingleAttestation),
    /// An aggregate attestation was accepted. Unaggregated attestations use `SingleAttestation`.
    Attestation(Attestation),
    Contribution(SignedContributionAndProof),
    Exit(SignedVoluntaryExit),
    /// The next block will slash this validator.
    Slashing(ValidatorIndex),
    /// A block's payload has arrived. Since Gloas, the payload is published after the block.
    Payload {
        slot: Slot,
        block: Root,
        builder_index: u64,
        block_hash: Hash32,
        /// The updated `Head` event, if the payload's block is the chain head. The Beacon API's `head_v2` event says whether the head's
        /// payload has arrived, so it is sent again now that it has.
        head: Option<Box<Event>>,
    },
    PayloadVote(Fork, PayloadAttestationMessage),
    Preferences(Fork, SignedProposerPreferences),
}

/// A chain reorg: the head has switched to another branch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reorganization {
    pub slot: Slot,
    pub epoch: Epoch,
    /// The number of slots from the common ancestor to the old head.
    pub depth: u64,
    pub old_head: Root,
    pub new_head: Root,
    pub old_state: Root,
    pub new_state: Root,
}

/// All event topics of the Beacon API. This chain never emits most of them.
const TOPICS: [&str; 26] = [
    "attestation",
    "attester_slashing",
    "blob_sidecar",
    "block",
    "block_gossip",
    "bls_to_execution_change",
    "chain_reorg",
    "contribution_and_proof",
    "data_column_sidecar",
    "execution_payload",
    "execution_payload_available",
    "execution_payload_bid",
    "execution_payload_gossip",
    "fast_confirmation",
    "finalized_checkpoint",
    "head",
    "head_v2",
    "light_client_finality_update",
    "light_client_optimistic_update",
    "payload_attestation_message",
    "payload_attributes",
    "proposer_preferences",
    "proposer_slashing",
    "single_attestation",
    "sync_committee_contribution",
    "voluntary_exit",
];

impl Event {
    pub(crate) fn is_topic(topic: &str) -> bool {
        TOPICS.contains(&topic)
    }

    pub fn topic(&self) -> &'static str {
        match self {
            Event::Head { .. } => "head",
            Event::Block { .. } => "block",
            Event::Finalized { .. } => "finalized_checkpoint",
            Event::Reorg(_) => "chain_reorg",
            Event::SingleAttestation(_) => "single_attestation",
            Event::Attestation(_) => "attestation",
            Event::Contribution(_) => "contribution_and_proof",
            Event::Exit(_) => "voluntary_exit",
            Event::Slashing(_) => "attester_slashing",
            Event::Payload { .. } => "execution_payload",
            Event::PayloadVote(..) => "payload_attestation_message",
            Event::Preferences(..) => "proposer_preferences",
        }
    }

    /// Returns the block that a beacon node must have seen before it can announce this event.
    pub(crate) fn block(&self) -> Option<Root> {
        match self {
            Event::Head { block, .. } | Event::Block { block, .. } | Event::Payload { block, .. } => {
                Some(*block)
            }
            Event::Reorg(reorg) => Some(reorg.new_head),
            _ => None,
        }
    }

    /// Returns the server-sent events that announce this event, each as a topic and its data.
    pub(crate) fn sse_events(&self) -> Vec<(&'static str, Value)> {
        let mut sse_events = vec![(self.topic(), self.to_json())];
        match self {
            Event::Head { .. } => sse_events.extend(self.head_v2()),
            Event::Payload { slot, block, head, .. } => {
                sse_events
                    .push(("execution_payload_available", json!({ "slot": slot, "block_root": block })));
                sse_events.extend(head.as_ref().and_then(|head| head.head_v2()));
            }
            _ => {}
        }
        sse_events
    }

    /// Converts a `Head` event into the topic and JSON data of the Beacon API's `head_v2` event. Returns `None` for any other event.
    /// `head_v2` also says whether the head's execution payload has arrived, so the chain sends it both for a new head and when that
    /// payload arrives.
    fn head_v2(&self) -> Option<(&'static str, Value)> {
        let Event::Head { fork, has_payload, .. } = self else { return None };
        let mut head = self.to_json();
        for (old, new) in [
            ("previous_duty_dependent_root", "current_epoch_dependent_root"),
            ("current_duty_dependent_root", "next_epoch_dependent_root"),
        ] {
            let root = head.as_object_mut().and_then(|head| head.remove(old));
            head[new] = json!(root);
        }
        head["payload_status"] = json!(if *has_payload { "full" } else { "empty" });
        Some(("head_v2", json!({ "version": fork, "data": head })))
    }

    pub fn to_json(&self) -> Value {
        match self {
            Event::Head {
                slot,
                block,
                state,
                epoch_transition,
                previous_duty_dependent_root,
                current_duty_dependent_root,
                ..
            } => json!({
                "slot": slot,
                "block": block,
                "state": state,
                "epoch_transition": epoch_transition,
                "previous_duty_dependent_root": previous_duty_dependent_root,
                "current_duty_dependent_root": current_duty_dependent_root,
                "execution_optimistic": false,
            }),
            Event::Block { slot, block } => {
                json!({ "slot": slot, "block": block, "execution_optimistic": false })
            }
            Event::Finalized { checkpoint, state } => json!({
                "block": checkpoint.root,
                "state": state,
                "epoch": checkpoint.epoch,
                "execution_optimistic": false,
            }),
            Event::Reorg(reorg) => reorg.to_json(),
            Event::SingleAttestation(attestation) => json!(attestation),
            Event::Attestation(attestation) => json!(attestation),
            Event::Contribution(contribution) => json!(contribution),
            Event::Exit(exit) => json!(exit),
            Event::Slashing(validator) => {
                let vote = |head| {
                    let data =
                        eth::AttestationData { beacon_block_root: Root([head; 32]), ..Default::default() };
                    json!({ "attesting_indices": [validator], "data": data, "signature": eth::SignatureBytes::ZERO })
                };
                json!({ "attestation_1": vote(1), "attestation_2": vote(2) })
            }
            Event::Payload { slot, block, builder_index, block_hash, .. } => json!({
                "slot": slot,
                "builder_index": builder_index.to_string(),
                "block_hash": block_hash,
                "block_root": block,
                "execution_optimistic": false,
            }),
            Event::PayloadVote(fork, vote) => json!({ "version": fork, "data": vote }),
            Event::Preferences(fork, preferences) => json!({ "version": fork, "data": preferences }),
        }
    }
}

impl Reorganization {
    fn to_json(self) -> Value {
        json!({
            "slot": self.slot,
            "depth": self.depth.to_string(),
            "old_head_block": self.old_head,
            "new_head_block": self.new_head,
            "old_head_state": self.old_state,
            "new_head_state": self.new_state,
            "epoch": self.epoch,
            "execution_optimistic": false,
        })
    }
}
