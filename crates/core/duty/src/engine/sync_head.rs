//! Makes the nodes sign the same head in their sync committee messages. Each node sends its head to its peers before its validator client
//! signs.

use eth::{Root, Slot};
use qbft::{PeerIndex, Time};

use super::Engine;
use crate::state::PlannedStep;
use crate::sync_heads::Choice;
use crate::{
    ClientQuery, ClientResponse, Duty, DutyKind, Head, Output, PeerMessage, RequestId, SyncHead, To,
};

/// Sets how early the nodes may start to agree on the head for their sync committee messages, if the slot has no block yet: `slot duration
/// / EARLY_PART` before the messages are due. That is 0.5 s on mainnet.
///
/// A validator client that asks for the head within this margin is treated as asking at the due time. Its request then waits for the nodes
/// to agree, even if the slot's block has not arrived.
const EARLY_PART: i64 = 24;

/// Limits how long this node waits for its peers when choosing the head block for sync committee messages. The wait ends at most `slot
/// duration / WAITING_PART` after the messages are due.
///
/// That is still in time for aggregators, which collect the messages until a quarter or a third of a slot after they are due.
const WAITING_PART: i64 = 6;

impl Engine {
    /// Responds to the validator client's request for the head to sign in its sync committee messages. That is normally `root`, the local
    /// beacon node's head. Partial signatures combine only if they are for the same head, so a node with an older head may respond with its
    /// peers' head instead.
    pub(super) fn serve_sync_head(
        &mut self,
        request: RequestId,
        slot: Slot,
        root: Root,
        out: &mut Vec<Output>,
    ) {
        let duty = Duty::new(slot, DutyKind::SyncMessage);
        let root = self.freshest_head(slot, root);
        let own = self.sync_head(root);
        let chosen = self.duties.get(&duty).and_then(|state| state.sync_heads.chosen);
        let is_due = self.now >= self.earliest_sync_choice(duty);
        let is_open = (is_due || own.slot == Some(slot))
            && self.now < self.latest_sync_choice(duty)
            && !self.window.is_ahead(duty, self.now);
        if chosen.is_some() || !is_open || !self.is_fast() || self.view().sync_members(slot).is_empty() {
            let head = match chosen {
                Some(chosen) if self.now <= self.latest_sync_choice(duty) => chosen,
                _ => root,
            };
            return out.push(Output::Respond { request, response: ClientResponse::SyncHead(head) });
        }
        let wait_from = self.now.max(self.window.due(duty));
        let wait_until = Time(wait_from.0.saturating_add(self.presence.round_timeout_ns(self.now)));
        if self.duties.state(duty).sync_heads.wait_until.is_none() {
            self.duties.state(duty).sync_heads.wait_until = Some(wait_until);
            self.claim_sync_head(duty, root, out);
        }
        self.hold_request(duty, request, ClientQuery::SyncHead { slot, local: root }, out);
        self.choose_sync_head(duty, out);
    }

    /// Tells the peers that `root` is the head that this node has signed, or intends to sign, in its sync committee messages. This lets the
    /// nodes settle on the same head. Does nothing if that root was already announced.
    pub(super) fn claim_sync_head(&mut self, duty: Duty, root: Root, out: &mut Vec<Output>) {
        if !self.is_fast() {
            return;
        }
        let me = self.config.me;
        let head = self.sync_head(root);
        let claims = &mut self.duties.state(duty).sync_heads.claims;
        if claims.get(&me).is_none_or(|claim| claim.root != root) {
            claims.insert(me, head);
            out.push(Output::SendMessage {
                to: To::All,
                message: PeerMessage::SyncHead { slot: duty.slot, head },
            });
        }
    }

    pub(super) fn handle_peer_sync_head(
        &mut self,
        from: PeerIndex,
        slot: Slot,
        head: SyncHead,
        out: &mut Vec<Output>,
    ) {
        // A peer across a chain split may run the faulty client. So even f + 1 such peers do not show that a head is valid.
        if self.beacon.cluster.are_split(self.config.me, from) {
            return;
        }
        let duty = Duty::new(slot, DutyKind::SyncMessage);
        self.duties.state(duty).sync_heads.claims.insert(from, head);
        self.pass_on_peers_head(duty, out);
        self.choose_sync_head(duty, out);
    }

    /// Answers the validator client's pending requests for the head block to sign in its sync committee messages. If this node must first
    /// wait for more information, such as its peers' heads, schedules a retry instead.
    pub(super) fn choose_sync_head(&mut self, duty: Duty, out: &mut Vec<Output>) {
        let now = self.now;
        let last_moment = self.latest_sync_choice(duty);
        let Some(state) = self.duties.get(&duty).filter(|state| !state.requests.is_empty()) else { return };
        let heads = &state.sync_heads;
        let Some(own) = heads.claims.get(&self.config.me).copied() else { return };
        let wait_until = heads.wait_until.filter(|until| now < *until);
        let pending = if wait_until.is_some() {
            self.presence.speaking(now).filter(|peer| !heads.claims.contains_key(peer)).count()
        } else {
            0
        };
        let chosen = heads.choose(&Choice {
            slot: duty.slot,
            own,
            pending,
            threshold: self.config.threshold,
            faults: qbft::faults(self.config.peers),
            is_verified: &|root| self.heads.verdict(root),
            is_last_moment: now >= last_moment,
        });
        let state = self.duties.state(duty);
        state.sync_heads.chosen = chosen;
        let again_at = wait_until.map_or(last_moment, |until| until.min(last_moment));
        let Some(root) = chosen else {
            state.planned = Some((PlannedStep::ChooseSyncHead, again_at));
            return;
        };
        state.planned = None;
        self.claim_sync_head(duty, root, out);
        for (request, _) in self.duties.release(duty) {
            out.push(Output::Respond { request, response: ClientResponse::SyncHead(root) });
        }
    }

    /// Sends the validator client a head event for the slot's block, if enough peers have the block but the local beacon node does not.
    /// This happens shortly before sync committee messages are due.
    ///
    /// Some clients never request the head, and instead sign the block from their latest head event. Without this event, their partial
    /// signatures would not combine with the peers'.
    pub(super) fn pass_on_peers_head(&mut self, duty: Duty, out: &mut Vec<Output>) {
        let Some(head) = self.peers_head(duty) else { return };
        let now = self.now;
        let first_moment = self.earliest_sync_choice(duty);
        let state = self.duties.state(duty);
        if now < first_moment {
            state.planned = Some((PlannedStep::ChooseSyncHead, first_moment));
        } else if !state.sync_heads.is_passed_on {
            state.sync_heads.is_passed_on = true;
            out.push(Output::AnnounceHead(head));
        }
    }

    /// Builds a head event for the slot's block, if peers have that block and the local beacon nodes do not. The caller sends it to the
    /// validator client, so that its sync committee messages match the peers'.
    ///
    /// Returns `None` unless all of these hold:
    ///
    /// - More peers report the block than the cluster tolerates as faulty.
    /// - The remaining nodes are too few to reach the signing threshold on an older head.
    /// - The client has not yet requested or signed a head for this slot's sync committee messages.
    fn peers_head(&self, duty: Duty) -> Option<Head> {
        let heads = &self.duties.get(&duty)?.sync_heads;
        // With fewer peers than this, the older head can still reach the threshold.
        let beyond =
            qbft::faults(self.config.peers).max(self.config.peers.saturating_sub(self.config.threshold));
        let root = heads.block_named_by_more_than(duty.slot, beyond)?;
        let last = self.schedule.head().filter(|last| last.slot < duty.slot && !last.is_optimistic)?;
        let is_needed =
            !heads.claims.contains_key(&self.config.me) && !self.view().sync_members(duty.slot).is_empty();
        if !is_needed
            || !self.is_fast()
            || self.heads.verdict(root).is_some()
            || self.now >= self.latest_sync_choice(duty)
        {
            return None;
        }
        // The block most likely builds on the local head. If these roots are wrong, the client only requests its duties again.
        let spec = self.window.spec();
        let (previous_dependent_root, current_dependent_root) =
            if spec.epoch_of(last.slot) == spec.epoch_of(duty.slot) {
                (last.previous_dependent_root, last.current_dependent_root)
            } else {
                (last.current_dependent_root, last.root)
            };
        Some(Head {
            slot: duty.slot,
            root,
            previous_dependent_root,
            current_dependent_root,
            is_optimistic: false,
        })
    }

    fn earliest_sync_choice(&self, duty: Duty) -> Time {
        Time(self.window.due(duty).0.saturating_sub(self.window.slot_ns() / EARLY_PART))
    }

    fn sync_head(&self, root: Root) -> SyncHead {
        SyncHead { root, slot: self.heads.announced(root).map(|head| head.slot) }
    }

    fn latest_sync_choice(&self, duty: Duty) -> Time {
        Time(self.window.due(duty).0.saturating_add(self.window.slot_ns() / WAITING_PART))
    }
}
