//! Gets the nodes' sync committee messages onto one head, by telling the peers this node's head before its validator client signs.

use eth::{Root, Slot};
use qbft::{PeerIndex, Time};

use super::Engine;
use crate::sync_heads::Choice;
use crate::{Answer, Duty, DutyKind, Output, PeerMessage, Question, RequestId, SyncHead, To};

/// A client asks for the head to sign no earlier than this part of a slot before the messages are due, unless the slot's block has come.
const EARLY_PART: i64 = 24;

/// A node waits for another head at most this part of a slot after the messages are due. Aggregators collect them until a quarter or a
/// third of a slot after that time.
const WAITING_PART: i64 = 6;

impl Engine {
    /// Answers a request for the head. `root` is the head of the local beacon node, and is the answer unless peers need another.
    pub(super) fn ask_sync_head(
        &mut self,
        request: RequestId,
        slot: Slot,
        root: Root,
        out: &mut Vec<Output>,
    ) {
        let duty = Duty::new(slot, DutyKind::SyncMessage);
        let own = self.sync_head(root);
        let chosen = self.duties.get(&duty).and_then(|state| state.sync_heads.chosen);
        let is_due = self.now.0 >= self.window.due(duty).0.saturating_sub(self.window.slot_ns() / EARLY_PART);
        let is_open = (is_due || own.slot == Some(slot))
            && self.now < self.last_moment(duty)
            && !self.window.is_ahead(duty, self.now);
        if chosen.is_some() || !is_open || !self.is_fast() || self.view().sync_members(slot).is_empty() {
            let head = chosen.filter(|_| self.now <= self.last_moment(duty)).unwrap_or(root);
            return out.push(Output::Answer { request, answer: Answer::SyncHead(head) });
        }
        let patient_until =
            Time(self.now.max(self.window.due(duty)).0.saturating_add(self.presence.patience_ns(self.now)));
        if self.duties.state(duty).sync_heads.patient_until.is_none() {
            self.duties.state(duty).sync_heads.patient_until = Some(patient_until);
            self.claim_sync_head(duty, root, out);
        }
        self.hold(duty, request, Question::SyncHead { slot, local: root }, out);
        self.choose_sync_head(duty, out);
    }

    /// Tells the peers that this node's members would sign the block, or have signed it, unless they know that.
    pub(super) fn claim_sync_head(&mut self, duty: Duty, root: Root, out: &mut Vec<Output>) {
        if !self.is_fast() {
            return;
        }
        let (me, head) = (self.config.me, self.sync_head(root));
        let claims = &mut self.duties.state(duty).sync_heads.claims;
        if claims.get(&me).is_none_or(|claim| claim.root != root) {
            claims.insert(me, head);
            out.push(Output::SendMessage {
                to: To::All,
                message: PeerMessage::SyncHead { slot: duty.slot, head },
            });
        }
    }

    pub(super) fn sync_head_claimed(
        &mut self,
        from: PeerIndex,
        slot: Slot,
        head: SyncHead,
        out: &mut Vec<Output>,
    ) {
        let duty = Duty::new(slot, DutyKind::SyncMessage);
        self.duties.state(duty).sync_heads.claims.insert(from, head);
        self.choose_sync_head(duty, out);
    }

    /// Answers the waiting requests if the head can be chosen, and otherwise plans when to try again.
    pub(super) fn choose_sync_head(&mut self, duty: Duty, out: &mut Vec<Output>) {
        let (now, last_moment) = (self.now, self.last_moment(duty));
        let Some(state) = self.duties.get(&duty).filter(|state| !state.requests.is_empty()) else { return };
        let heads = &state.sync_heads;
        let Some(own) = heads.claims.get(&self.config.me).copied() else { return };
        let patient_until = heads.patient_until.filter(|until| now < *until);
        let unheard = self.presence.speaking(now).filter(|peer| !heads.claims.contains_key(peer));
        let chosen = heads.choose(&Choice {
            slot: duty.slot,
            own,
            unheard: patient_until.map_or(0, |_| unheard.count()),
            threshold: self.config.threshold,
            faults: qbft::faults(self.config.peers),
            is_verified: &|root| self.heads.announced(root).map(|_| self.heads.is_verified(root)),
            is_last_moment: now >= last_moment,
        });
        let state = self.duties.state(duty);
        state.sync_heads.chosen = chosen;
        state.poll_at =
            chosen.is_none().then_some(patient_until.map_or(last_moment, |until| until.min(last_moment)));
        let Some(root) = chosen else { return };
        self.claim_sync_head(duty, root, out);
        for (request, _) in self.duties.release(duty) {
            out.push(Output::Answer { request, answer: Answer::SyncHead(root) });
        }
    }

    fn sync_head(&self, root: Root) -> SyncHead {
        SyncHead { root, slot: self.heads.announced(root).map(|head| head.slot) }
    }

    fn last_moment(&self, duty: Duty) -> Time {
        Time(self.window.due(duty).0.saturating_add(self.window.slot_ns() / WAITING_PART))
    }
}
