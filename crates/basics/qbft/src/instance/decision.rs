//! Decides a value, and sends the proof to peers that missed the decision (the end of algorithms 2 and 3 of the IBFT paper).

use super::{Instance, Proof, blame};
use crate::ballots::Ballots;
use crate::{Draft, FaultKind, Hash, Kind, Message, Output, PeerIndex, Round, justification};

impl Instance {
    /// Stores a COMMIT from any round. If it completes a quorum, that quorum becomes the proof of the decision.
    pub(super) fn keep_commit(&mut self, message: Message) -> Result<(), FaultKind> {
        let round = message.round;
        self.commits.keep(message)?;
        if let Some((value, commits)) = self.commits.quorum(round, self.config.quorum()) {
            self.proof.get_or_insert(Proof { round, value, commits });
        }
        Ok(())
    }

    /// Stores the COMMIT quorum from a DECIDED message as the proof of the decision.
    pub(super) fn keep_decided(&mut self, message: Message) -> Result<(), FaultKind> {
        let value = message.value.ok_or(FaultKind::NoValue)?;
        self.proof.get_or_insert(Proof { round: message.round, value, commits: message.justification });
        Ok(())
    }

    /// Decides a value if a quorum of nodes has sent COMMITs for that value in the same round, which need not be the current round. Returns
    /// true if it decided.
    ///
    /// See the IBFT paper, algorithm 2, lines 8–10.
    pub(super) fn upon_quorum_of_commits(&mut self, out: &mut Vec<Output>) -> bool {
        let Some(Proof { round, value, .. }) = self.proof else {
            return false;
        };
        self.decide(value, round, out);
        true
    }

    /// Decides `value` without a quorum of COMMITs. The caller must know that an honest peer has decided `value`, for example from the
    /// peers' partial signatures.
    ///
    /// Without the COMMITs, this node cannot tell in which round the peer decided. So `Output::Decide` carries this node's current round.
    pub(super) fn follow(&mut self, value: Hash, out: &mut Vec<Output>) {
        if self.started && !self.decided {
            self.decide(value, self.round, out);
        }
    }

    fn decide(&mut self, value: Hash, round: Round, out: &mut Vec<Output>) {
        assert!(!self.decided, "an instance decides once");
        self.decided = true;
        out.push(Output::Decide { value, round, leader: self.config.leader(round) });
        self.resend_to_skippers_after(round, out);
        self.forget_all_but_the_proof();
    }

    /// Handles a message that arrives after the decision.
    ///
    /// The sender of a ROUND_CHANGE is sent the COMMIT quorum, a limited number of times (IBFT paper, algorithm 3, line 17). A valid
    /// DECIDED message for a different value is reported as a fault. Other messages are ignored.
    pub(super) fn resend_decision(&mut self, message: &Message, out: &mut Vec<Output>) {
        let Message { kind, source, round, .. } = *message;
        if kind == Kind::RoundChange && source != self.me && self.resends.grant(source, round) {
            self.send_proof(source, out);
        }
        if kind == Kind::Decided && self.is_conflicting(message) {
            blame(source, FaultKind::ConflictingDecision, out);
        }
    }

    pub(super) fn send_proof(&self, peer: PeerIndex, out: &mut Vec<Output>) {
        if let Some(Proof { round, value, commits }) = &self.proof {
            let draft = Draft::of_value(Kind::Decided, *round, *value, commits.clone());
            out.push(Output::Send(peer, draft));
        }
    }

    fn is_conflicting(&self, decided: &Message) -> bool {
        self.proof.as_ref().is_some_and(|proof| decided.value != Some(proof.value))
            && justification::validate(&self.config, decided).is_ok()
    }

    fn forget_all_but_the_proof(&mut self) {
        self.prepares = Ballots::default();
        self.commits = Ballots::default();
        self.round_changes = Ballots::default();
        self.verdicts.clear();
        self.prepared = None;
        self.proposal = None;
    }
}
