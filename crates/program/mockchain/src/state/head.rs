//! Inserts a validated block into the mock chain's block tree, updates the head, and produces the resulting beacon node events.

use eth::{Epoch, Root, SignedProposal};

use super::super::constants::{BODIES_KEPT, EPOCHS_KEPT};
use super::super::event::{Event, Reorganization};
use super::super::message_log::Proposed;
use super::super::tree::Block;
use super::ChainState;
use super::blocks::Arrival;

impl ChainState {
    pub(super) fn append(&mut self, arrival: &Arrival<'_>, block: Block) -> Vec<Event> {
        let (root, slot) = (block.root, block.header.slot);
        self.note_proposal(arrival, &block);
        let old_head = self.tree.head().clone();
        let leads = self.tree.insert(block);
        self.leave(root, slot, &arrival.content.exits);
        self.apply_slashings(slot);
        let mut events = vec![Event::Block { slot, block: root }];
        if leads {
            events.extend(self.reorganize(&old_head));
            self.settle(&old_head);
            let head = self.tree.head();
            events.push(self.head_event(head));
            if head.finality.finalized != old_head.finality.finalized {
                let (checkpoint, state) = (head.finality.finalized, head.header.state_root);
                events.push(Event::Finalized { checkpoint, state });
            }
        }
        events.extend(self.reveal_of_builder(root, arrival.at_ns));
        self.forget_old();
        events
    }

    /// Stores the body of a recent block. The body comes without its blobs, because they are large.
    pub(crate) fn keep_body(&mut self, body: SignedProposal) {
        self.bodies.push_back(body);
        if self.bodies.len() > BODIES_KEPT {
            self.bodies.pop_front();
        }
    }

    fn note_proposal(&mut self, arrival: &Arrival<'_>, block: &Block) {
        let slot = block.header.slot;
        let proposed = Proposed {
            arrived_ns: arrival.at_ns - self.spec.slot_start_ns(slot),
            imported_ns: arrival.verified_ns - self.spec.slot_start_ns(slot),
            root: block.root,
            proposer: block.header.proposer_index,
            fee_recipient: arrival.content.payload.fee_recipient(),
            blinded: arrival.blinded
                || block.promised.as_ref().is_some_and(|promised| promised.payload.builder.is_some()),
            blobs: arrival.content.payload.blobs(),
        };
        self.messages.proposals.entry(slot).or_insert(proposed);
    }

    /// Returns a reorg event if the new head does not descend from `old_head`.
    ///
    /// A test can schedule a reorg in `Scenario::reorg`. If this is that reorg, and it changes the duties' dependent root, the validators
    /// are also assigned new duties from the next epoch on.
    fn reorganize(&mut self, old_head: &Block) -> Option<Event> {
        let head = self.tree.head();
        let (slot, new_head, new_state) = (head.header.slot, head.root, head.header.state_root);
        if self.tree.is_on_branch(&old_head.root, &new_head) {
            return None;
        }
        let epoch = self.spec.epoch_of(slot);
        let fork = self.tree.last_in_common(&old_head.root, &new_head);
        if self.scenario.reorg.is_some_and(|reorg| reorg.at <= slot && old_head.header.slot < reorg.at) {
            let depends_on = |tip: &Root| self.tree.dependent_root_on(tip, Some(epoch));
            if depends_on(&old_head.root) != depends_on(&new_head) {
                self.schedule.reshuffle(Epoch(epoch.0 + 1));
            }
        }
        Some(Event::Reorg(Reorganization {
            slot,
            epoch,
            depth: old_head.header.slot.0 - fork.0,
            old_head: old_head.root,
            new_head,
            old_state: old_head.header.state_root,
            new_state,
        }))
    }

    pub(crate) fn head_event(&self, head: &Block) -> Event {
        let epoch = self.spec.epoch_of(head.header.slot);
        let parent = self.tree.any_block(&head.header.parent_root);
        Event::Head {
            slot: head.header.slot,
            block: head.root,
            state: head.header.state_root,
            epoch_transition: parent.is_some_and(|parent| self.spec.epoch_of(parent.header.slot) < epoch),
            previous_duty_dependent_root: self
                .tree
                .dependent_root_on(&head.root, epoch.0.checked_sub(1).map(Epoch)),
            current_duty_dependent_root: self.tree.dependent_root_on(&head.root, Some(epoch)),
            fork: self.fork_of(head.header.slot),
            has_payload: head.has_payload(),
        }
    }

    fn forget_old(&mut self) {
        let epoch = self.spec.epoch_of(self.tree.head().header.slot);
        let last = |ago: u64| Epoch(epoch.0.saturating_sub(ago));
        let (unincludable, ancient) = (self.spec.first_slot(last(1)), last(EPOCHS_KEPT));
        self.pool.forget_before(unincludable);
        self.aggregate_pool.forget_before(unincludable);
        self.sync_pool.forget_before(unincludable);
        self.payload_pool.forget_before(unincludable);
        self.forget_preferences_before(last(1));
        self.known.forget_before(unincludable);
        self.xmss.forget_before(self.spec.first_slot(ancient));
        self.built.retain(|_, proposal| proposal.slot() >= unincludable);
        self.messages.forget_before(self.spec.first_slot(ancient), ancient);
    }
}
