//! Finds blocks and votes on the chain that this node has not published itself.
//!
//! Peers may complete a duty without this node: their partial signatures came here too late or not at all, or its own beacon node
//! took nothing. Such a duty is not missed. The engine is told before it reports the duty, as if this node had published it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{MutexGuard, PoisonError};

use beacon::api::block::Block;
use cluster::GroupKey;
use duty::{Duty, DutyKind, Input, Notice, Seat};
use eth::Slot;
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
            if !seats.is_empty() {
                done.push((duty, seats));
            }
        }
        Ok(done)
    }

    /// The cluster's validators whose signature for the duty is in the block.
    async fn signers_in(&self, block: &Block, duty: Duty) -> Result<BTreeSet<GroupKey>, beacon::Error> {
        let signers = match duty.kind {
            DutyKind::Proposer => vec![block.proposer()],
            _ => self.voters(duty, block).await?.unwrap_or_default(),
        };
        let indices = self.state.indices.lock().unwrap_or_else(PoisonError::into_inner);
        Ok(signers.iter().filter_map(|signer| indices.get(signer).copied()).collect())
    }

    fn open_duties(&self) -> MutexGuard<'_, OpenDuties> {
        self.state.open_duties.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
