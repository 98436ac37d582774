//! Tracks the chain's head. Lets duties wait for a slot's block to arrive, or for the execution client to verify an optimistic head.

use eth::{Root, Slot};

use crate::{Client, Failure, Node};

/// How many times per slot to poll the head while it is optimistic. No event announces that the execution client has verified it.
const QUERIES_A_SLOT: i64 = 24;

/// The chain's head block as reported to the validator client, with the dependent roots that show whether a reorg has changed the duties.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Head {
    pub slot: Slot,
    pub block: Root,
    /// The root of the block that determines the attester duties of the head's epoch. That block is the last one before the previous epoch,
    /// and the Beacon API calls the root `previous_duty_dependent_root`. Zero if the head was reported without this root.
    pub previous_dependent_root: Root,
    /// The root of the block that determines the attester duties for the epoch after the head's epoch. That block is the last one before
    /// the head's epoch, and the Beacon API calls it `current_duty_dependent_root`. Zero if the node does not report it.
    pub current_dependent_root: Root,
    /// Whether the execution client has not verified the block yet.
    pub is_optimistic: bool,
}

impl<N: Node> Client<N> {
    /// Waits until the slot's block is the head, or until `due_ns` after the start of the slot.
    pub(crate) async fn until_head(&self, slot: Slot, due_ns: i64) {
        let mut heads = self.heads.subscribe();
        tokio::select! {
            _ = heads.wait_for(|head| head.slot >= slot && slot > Slot(0)) => {}
            () = self.parts.clock.until(self.parts.spec.slot_start_ns(slot) + due_ns) => {}
        }
    }

    /// Returns the head as soon as it is known to be verified. Fails if that does not happen by the end of the slot.
    ///
    /// Light clients trust the sync committee without executing blocks, so its members sign nothing while their head is optimistic
    /// (`sync/optimistic.md` of the consensus specification).
    pub(crate) async fn verified_head(&self, slot: Slot) -> Result<Root, Failure> {
        let end_ns = self.parts.spec.slot_start_ns(Slot(slot.0 + 1));
        let mut heads = self.heads.subscribe();
        let announced = async {
            heads.wait_for(|head| head.slot == slot && !head.is_optimistic).await.map(|head| head.block)
        };
        tokio::select! {
            biased;
            Ok(block) = announced => Ok(block),
            requested = self.poll_until_verified(slot, end_ns) => requested,
            () = self.parts.clock.until(end_ns) => Err(Failure::NoHead),
        }
    }

    async fn poll_until_verified(&self, slot: Slot, end_ns: i64) -> Result<Root, Failure> {
        let spec = &self.parts.spec;
        let clock = &self.parts.clock;
        // The last moment at which a message still reaches the aggregators before their contributions are due.
        let due_ns = spec.slot_start_ns(slot) + spec.contribution_due_ns(slot) - spec.slot_duration_ns() / 12;
        loop {
            let response = self.parts.node.head().await;
            let announced = *self.heads.borrow();
            let now_ns = clock.now_ns();
            // The response may come from another beacon node that does not have the slot's block yet. That block is worth waiting for.
            let awaits_other = |block| announced.slot == slot && announced.block != block && now_ns < due_ns;
            let why = match response {
                Ok(block) if awaits_other(block) => Failure::HeadOptimistic,
                Ok(block) => return Ok(block),
                Err(error) => error.into(),
            };
            let again_ns = now_ns + spec.slot_duration_ns() / QUERIES_A_SLOT;
            if again_ns >= end_ns {
                return Err(why);
            }
            clock.until(again_ns).await;
        }
    }
}
