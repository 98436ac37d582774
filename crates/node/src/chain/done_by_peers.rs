//! Finds blocks, attestations and sync committee messages on the chain that this node has not published itself.
//!
//! Peers may complete a duty without this node: their partial signatures came here too late or not at all, or the local beacon node
//! accepted nothing. Such a duty is not missed. Before the engine reports the duty, it gets the same input as if this node had
//! published it.

use std::collections::{BTreeMap, BTreeSet};

use beacon::api::block::Block;
use cluster::GroupKey;
use duty::{Duty, DutyKind, Input, Notice, Seat};
use eth::{DomainType, Root, Slot};
use parking_lot::MutexGuard;
use slashing::{Request, Signable};
use tokio::sync::mpsc;

use super::ChainClient;

/// The validators whose duties are expected, and neither done nor reported as missed.
pub(super) type OpenDuties = BTreeMap<Duty, BTreeSet<GroupKey>>;

impl ChainClient {
    /// Follows which duties are open. The engine reports the end of every duty that it expects.
    pub(crate) fn noticed(&self, notice: &Notice) {
        match notice {
            Notice::Expected { duty, key }
                if matches!(duty.kind, DutyKind::Proposer | DutyKind::Attester | DutyKind::SyncMessage) =>
            {
                self.open_duties().entry(*duty).or_default().insert(*key);
            }
            Notice::Over(report) => {
                let mut open = self.open_duties();
                if open.get_mut(&report.duty).is_some_and(|keys| keys.remove(&report.key) && keys.is_empty())
                {
                    open.remove(&report.duty);
                }
            }
            _ => {}
        }
    }

    /// Notes which block the cluster has decided on, from the request for its permit.
    pub(crate) fn decided(&self, request: &Request) {
        for item in &request.items {
            if let Signable::Block { slot } = item.what {
                self.decided_blocks().insert(slot, item.signing_root);
            }
        }
    }

    /// Searches each slot's block for open duties, late in that slot. Returns when the engine has stopped.
    pub(super) async fn watch_open_duties(&self, inputs: &mpsc::Sender<Input>) {
        loop {
            let slot = self.quiet_moment().await;
            let found = self.done_in(slot).await.unwrap_or_else(|error| {
                tracing::debug!(topic = "tracker", %slot, %error, "cannot tell whether peers have done open duties");
                Vec::new()
            });
            for (duty, seats) in found {
                let validators = seats.len();
                tracing::info!(topic = "tracker", %duty, validators, "the duty is on the chain: peers have published it");
                if inputs.send(Input::Published { duty, seats, accepted: true }).await.is_err() {
                    return;
                }
            }
        }
    }

    /// The open duties that this slot's block shows to be done. The block is read only if it can show one.
    pub(super) async fn done_in(&self, slot: Slot) -> Result<Vec<(Duty, Vec<Seat>)>, beacon::Error> {
        self.decided_blocks().retain(|decided, _| *decided >= slot);
        let can_show = |duty: &Duty| match duty.kind {
            DutyKind::Proposer => duty.slot == slot,
            DutyKind::SyncMessage => duty.slot.0 + 1 == slot.0,
            _ => duty.slot < slot,
        };
        let duties: Vec<Duty> = self.open_duties().keys().copied().filter(can_show).collect();
        if duties.is_empty() {
            return Ok(Vec::new());
        }
        let block = self.config.client.block_contents(slot).await?;
        let Some(block) = block.filter(|block| block.slot() == slot) else { return Ok(Vec::new()) };
        let mut done = Vec::new();
        for duty in duties {
            let signers = self.signers_in(&block, duty).await?;
            let open = self.open_duties().get(&duty).cloned().unwrap_or_default();
            let seats: Vec<Seat> = open.intersection(&signers).copied().map(Seat::from).collect();
            if !seats.is_empty() && (duty.kind != DutyKind::Proposer || self.adopt_block(duty).await) {
                done.push((duty, seats));
            }
        }
        Ok(done)
    }

    /// Whether the slot's block counts as the cluster's proposal: any block of the validator does, unless this node knows that
    /// another was decided. It is then watched like one that this node has published, because it may still be orphaned.
    async fn adopt_block(&self, duty: Duty) -> bool {
        let (spec, slot) = (&self.config.spec, duty.slot);
        let Ok(Some(block)) = self.config.client.block_at(slot).await else {
            tracing::debug!(topic = "tracker", %slot, "cannot tell the root of the validator's block");
            return false;
        };
        let signing_root =
            eth::signing_root(block.root, spec.domain(DomainType::BeaconProposer, spec.epoch_of(slot)));
        if self.decided_blocks().get(&slot).is_some_and(|decided| *decided != signing_root) {
            tracing::error!(
                topic = "tracker", %slot, block = %block.root,
                "the beacon node has a block of the validator that the cluster did not decide on. Find out what else signs \
                 with its key"
            );
            return false;
        }
        self.await_block(duty, block.root);
        true
    }

    /// The cluster's validators whose signature for the duty is in the block.
    async fn signers_in(&self, block: &Block, duty: Duty) -> Result<BTreeSet<GroupKey>, beacon::Error> {
        let signers = match duty.kind {
            DutyKind::Proposer => vec![block.proposer()],
            _ => self.voters(duty, block).await?.unwrap_or_default(),
        };
        let indices = self.state.indices.lock();
        Ok(signers.iter().filter_map(|signer| indices.get(signer).copied()).collect())
    }

    fn decided_blocks(&self) -> MutexGuard<'_, BTreeMap<Slot, Root>> {
        self.state.decided_blocks.lock()
    }

    fn open_duties(&self) -> MutexGuard<'_, OpenDuties> {
        self.state.open_duties.lock()
    }
}
