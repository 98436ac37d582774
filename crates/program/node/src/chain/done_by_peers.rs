//! Finds the cluster's blocks, attestations and sync committee messages that are on chain although this node did not publish them.
//!
//! Peers can complete a duty without this node. Their partial signatures may have arrived here too late, or this node's beacon node may
//! have rejected the signed message. The duty engine would report such a duty as missed, so this module first tells the engine that the
//! duty was published (`Input::Published`).
//!
//! Before Gloas, it is normal for a peer to publish the cluster's block, because the node that has the execution payload does the
//! publishing. A head event reveals such a block immediately. If no head event arrives, this module requests the block's header in the last
//! sixth of the slot, because the engine reports the proposal's outcome when the slot ends.

use std::collections::BTreeSet;

use beacon::api::block::Block;
use cluster::GroupKey;
use duty::{Assignment, Duty, DutyKind, Head, Input, OpenDuty};
use eth::{Fork, Root, Slot};
use tokio::sync::mpsc;

use super::ChainClient;

impl ChainClient {
    /// Detects that a peer has published the cluster's block. If `head` is the block that the cluster agreed on for a pending proposal,
    /// returns the `Input::Published` that reports this to the duty engine.
    ///
    /// This is needed only before Gloas, when the nodes may agree on a blinded block and leave publishing to the node that built it. From
    /// Gloas on, every node publishes the block, so the result is always `None`.
    pub(crate) fn proposal_in(&self, head: &Head, open: impl FnOnce() -> Vec<OpenDuty>) -> Option<Input> {
        let spec = &self.config.spec;
        if spec.fork_at(spec.epoch_of(head.slot)) >= Fork::Gloas || !self.proposals().contains(&head.slot) {
            return None;
        }
        let proposal = open().into_iter().find(|open| open.decided_block == Some(head.root))?;
        Some(self.published_by_peer(proposal, head.root))
    }

    /// Handles the cluster's block being found on a beacon node while this node's proposal duty is still pending, which means that a peer
    /// published it. Returns the input that reports the duty as published to the duty engine. Also schedules checks that the block stays on
    /// chain, because it may still be orphaned.
    fn published_by_peer(&self, OpenDuty { duty, keys, .. }: OpenDuty, block: Root) -> Input {
        self.await_block(duty, block);
        Input::Published {
            duty,
            assignments: keys.into_iter().map(Assignment::from).collect(),
            accepted: true,
        }
    }

    /// Searches the block of `slot` for the pending duties in `open`. A duty is found if it is the proposal of that block, or if the block
    /// includes the duty's messages. Reports each duty found to the duty engine as published, through `inputs`.
    pub(crate) async fn search_block(self, slot: Slot, mut open: Vec<OpenDuty>, inputs: mpsc::Sender<Input>) {
        // By its root a block is found even if it came too late to become the head, and at any of the beacon nodes.
        if let Some(position) = open.iter().position(|open| open.duty == Duty::new(slot, DutyKind::Proposer))
            && let Some(block) = open[position].decided_block
            && let Ok(Some(_)) = self.config.client.block_header(block, |_| true).await
        {
            let proposal = open.remove(position);
            let _ = inputs.send(self.published_by_peer(proposal, block)).await;
        }
        let found = self.find_done_duties(slot, &open).await.unwrap_or_else(|error| {
            tracing::debug!(topic = "tracker", %slot, %error, "Failed to check whether peers completed pending duties");
            Vec::new()
        });
        for (duty, assignments) in found {
            let validators = assignments.len();
            tracing::info!(topic = "tracker", %duty, validators, "Duty published by peers and included on chain");
            // The runtime may have stopped.
            let _ = inputs.send(Input::Published { duty, assignments, accepted: true }).await;
        }
    }

    /// Returns the duties in `open` that the block of `slot` proves to be done. These can be the proposal of that block, and the
    /// attestations and sync committee messages that the block includes.
    ///
    /// Does not fetch the block if none of the duties could appear in it.
    pub(super) async fn find_done_duties(
        &self,
        slot: Slot,
        open: &[OpenDuty],
    ) -> Result<Vec<(Duty, Vec<Assignment>)>, beacon::Error> {
        let can_show = |OpenDuty { duty, .. }: &&OpenDuty| match duty.kind {
            DutyKind::Proposer => duty.slot == slot,
            DutyKind::SyncMessage => duty.slot.0 + 1 == slot.0,
            // Committees can keep a beacon node busy for seconds, and the next block matters more than this report.
            DutyKind::Attester => duty.slot < slot && !self.precedes_proposal(slot),
            _ => false,
        };
        let open: Vec<&OpenDuty> = open.iter().filter(can_show).collect();
        if open.is_empty() {
            return Ok(Vec::new());
        }
        let block = self.config.client.contents_if_shown(slot).await?;
        let Some(block) = block.filter(|block| block.slot() == slot) else { return Ok(Vec::new()) };
        let mut done = Vec::new();
        for &OpenDuty { duty, ref keys, decided_block } in open {
            let signers = self.signers_in(&block, duty).await?;
            let assignments: Vec<Assignment> =
                keys.intersection(&signers).copied().map(Assignment::from).collect();
            if assignments.is_empty() {
                continue;
            }
            if duty.kind != DutyKind::Proposer || self.adopt_block(duty, decided_block).await {
                done.push((duty, assignments));
            }
        }
        Ok(done)
    }

    /// Returns true if this node can count the on-chain block in the duty's slot as the cluster's proposal. The block then gets the same
    /// checks for being orphaned as one that this node published.
    ///
    /// `decided` is the block that the cluster agreed on. If it is `None`, any block in the slot counts. Returns false if the block differs
    /// from `decided`, or cannot be fetched.
    async fn adopt_block(&self, duty: Duty, decided: Option<Root>) -> bool {
        let slot = duty.slot;
        let Ok(Some(block)) = self.config.client.block_if_shown(slot).await else {
            tracing::debug!(topic = "tracker", %slot, "Failed to determine the root of the validator's block");
            return false;
        };
        if decided.is_some_and(|decided| decided != block.root) {
            return false;
        }
        self.await_block(duty, block.root);
        true
    }

    async fn signers_in(&self, block: &Block, duty: Duty) -> Result<BTreeSet<GroupKey>, beacon::Error> {
        let signers = match duty.kind {
            DutyKind::Proposer => vec![block.proposer()],
            _ => self.voters(duty, block).await?.unwrap_or_default(),
        };
        let indices = self.own_indices();
        Ok(signers.iter().filter_map(|signer| indices.get(signer).copied()).collect())
    }
}
