//! Lets nodes skip a round before its timer expires, but only if a quorum requests it. A node's skip request is called a *wish*.
//!
//! A ROUND_CHANGE is binding: its sender no longer votes in the round that it left. So a node that left early on its own suspicion would be
//! missing from that round's quorum. A SKIP is not binding, so a node can send one on any suspicion. To the algorithm, a skip is just an
//! early timeout.

use super::Instance;
use crate::{Cause, Output, PeerIndex, Role, Round};

impl Instance {
    /// Returns the later round that this node has asked its peers to skip to (see [`Output::Skip`]), if it has not entered that round yet.
    pub fn wish(&self) -> Option<Round> {
        Some(self.wishes[usize::from(self.me.0)]).filter(|wish| *wish > self.round && !self.decided)
    }

    /// Handles a request by the node `from` to move to `round` without waiting for the round timer. The move happens only once a quorum has
    /// requested it.
    ///
    /// - If `from` is this node, the caller is making a request of its own. It is counted, and sent to the peers.
    /// - If `from` is a peer, its request is counted. If the instance has already decided, the peer is sent the proof of the decision
    ///   instead.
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

    /// Sends this node's own request to skip to a later round, once f + 1 nodes have asked for that round. At least one of them is honest.
    ///
    /// This keeps honest nodes together. Any quorum of requests includes f + 1 honest ones, which make every honest node ask too. So if one
    /// honest node sees a quorum, all see one a round trip later.
    pub(super) fn upon_wishes_of_others(&mut self, out: &mut Vec<Output>) -> bool {
        self.wished_by(self.config.faults() + 1).is_some_and(|round| self.request_skip(round, out))
    }

    /// Moves to a later round before the timer expires, once a quorum has asked to skip to that round. This is an extension to QBFT. As
    /// after a timeout, the node resets the timer and broadcasts a ROUND_CHANGE.
    pub(super) fn upon_quorum_of_wishes(&mut self, out: &mut Vec<Output>) -> bool {
        let Some(round) = self.wished_by(self.config.quorum()) else {
            return false;
        };
        self.enter(round, Cause::Skips, out);
        self.broadcast_round_change(out);
        true
    }

    /// Sends the proof of the decision (a quorum of COMMITs) to peers that may have missed it. `decided` is the round that reached the
    /// decision.
    ///
    /// A peer may have missed the decision if it has asked for a later round. Both a ROUND_CHANGE and a SKIP message count as asking.
    pub(super) fn resend_to_skippers_after(&mut self, decided: Round, out: &mut Vec<Output>) {
        for (peer, wish) in (0..=u8::MAX).map(PeerIndex).zip(self.wishes.clone()) {
            if peer != self.me && wish > decided && self.resends.grant(peer, wish) {
                self.send_proof(peer, out);
            }
        }
    }

    /// Asks the peers to move to `round` without waiting for the timer, by sending a SKIP message (an extension to QBFT). Returns true if
    /// it was sent.
    ///
    /// Sends nothing if this node has already reached `round`, or has already asked to skip at least that far.
    fn request_skip(&mut self, round: Round, out: &mut Vec<Output>) -> bool {
        let is_new = round > self.wish().unwrap_or(self.round);
        if is_new {
            self.note_wish(self.me, round);
            out.push(Output::Skip(round));
        }
        is_new
    }

    /// Returns the highest future round that at least `nodes` nodes are willing to skip to. A skip request for a later round also counts
    /// for the earlier ones.
    fn wished_by(&self, nodes: usize) -> Option<Round> {
        let later = || self.wishes.iter().copied().filter(|wish| *wish > self.round);
        later().filter(|round| later().filter(|wish| wish >= round).count() >= nodes).max()
    }
}
