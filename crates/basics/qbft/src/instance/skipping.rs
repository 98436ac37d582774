//! Skipping rounds together: nodes leave a round before its timer ends, but only when a quorum wants to.
//!
//! A ROUND_CHANGE binds its sender, which no longer votes in the round that it has left. A node that left early on its own suspicion would
//! be lost to the quorum. A SKIP binds nobody, so a node can send it on any suspicion. To the algorithm a skip is an early timeout.

use super::Instance;
use crate::{Cause, Output, PeerIndex, Role, Round};

impl Instance {
    /// The round that this node has asked for with [`Output::Skip`], if it has not entered that round yet.
    pub fn wish(&self) -> Option<Round> {
        Some(self.wishes[usize::from(self.me.0)]).filter(|wish| *wish > self.round && !self.decided)
    }

    /// Keeps a peer's wish, or makes this node's own. After the decision a peer gets the proof, as it does for a ROUND_CHANGE.
    pub(super) fn receive_skip(&mut self, from: PeerIndex, round: Round, out: &mut Vec<Output>) {
        if !self.config.has(from) {
            return;
        }
        if from == self.me {
            if self.started && !self.decided && self.config.role == Role::Voter {
                self.request_skip(round, out);
            }
        } else if !self.decided {
            self.note_wish(from, round);
        } else if self.resends.grant(from, round) {
            self.send_proof(from, out);
        }
    }

    pub(super) fn note_wish(&mut self, peer: PeerIndex, round: Round) {
        let wish = &mut self.wishes[usize::from(peer.0)];
        *wish = round.max(*wish);
    }

    /// Upon f + 1 wishes for a later round, of which one at least is honest: ask for that round too.
    ///
    /// So if one honest node sees a quorum of wishes, all honest nodes see one a round trip later.
    pub(super) fn upon_wishes_of_others(&mut self, out: &mut Vec<Output>) -> bool {
        self.wished_by(self.config.faults() + 1).is_some_and(|round| self.request_skip(round, out))
    }

    /// Upon a quorum of wishes for a later round: r ← that round; set the timer; broadcast ROUND_CHANGE.
    pub(super) fn upon_quorum_of_wishes(&mut self, out: &mut Vec<Output>) -> bool {
        let Some(round) = self.wished_by(self.config.quorum()) else {
            return false;
        };
        self.enter(round, Cause::Skips, out);
        self.broadcast_round_change(out);
        true
    }

    /// Gives the proof to the peers that had left the decided round, or asked to, before this node decided.
    pub(super) fn resend_to_skippers_after(&mut self, decided: Round, out: &mut Vec<Output>) {
        for (peer, wish) in (0..=u8::MAX).map(PeerIndex).zip(self.wishes.clone()) {
            if peer != self.me && wish > decided && self.resends.grant(peer, wish) {
                self.send_proof(peer, out);
            }
        }
    }

    /// Sends a SKIP, unless this node has entered or asked for that round or a later one. True if it was sent.
    fn request_skip(&mut self, round: Round, out: &mut Vec<Output>) -> bool {
        let is_new = round > self.wish().unwrap_or(self.round);
        if is_new {
            self.note_wish(self.me, round);
            out.push(Output::Skip(round));
        }
        is_new
    }

    /// The highest round after the current one for which, or beyond which, so many nodes have asked.
    fn wished_by(&self, nodes: usize) -> Option<Round> {
        let later = || self.wishes.iter().copied().filter(|wish| *wish > self.round);
        later().filter(|round| later().filter(|wish| wish >= round).count() >= nodes).max()
    }
}
