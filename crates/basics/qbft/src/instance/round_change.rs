//! The round change rules, by which nodes move to a later round and its leader learns what it may propose (algorithm 3 of the IBFT paper).

use super::{Instance, Verdict, blame};
use crate::{Cause, Draft, FaultKind, Hash, Kind, Message, Missing, Output, Round};

impl Instance {
    /// Stores a justified ROUND_CHANGE. The PREPAREs in its justification count as if they had been received directly.
    pub(super) fn keep_round_change(
        &mut self,
        message: Message,
        out: &mut Vec<Output>,
    ) -> Result<(), FaultKind> {
        if message.prepared_round >= self.round.number() {
            for prepare in &message.justification {
                self.prepares.keep(prepare.clone()).unwrap_or_else(|kind| blame(prepare.source, kind, out));
            }
        }
        if message.source != self.me {
            self.note_wish(message.source, message.round);
        }
        self.round_changes.keep(message)
    }

    /// Moves to the next round and broadcasts a ROUND_CHANGE when the round timer expires (algorithm 3:1–4).
    pub(super) fn upon_timeout(&mut self, out: &mut Vec<Output>) {
        let round = self.round;
        let leader = self.config.leader(self.round);
        let missing = self.missing();
        out.push(Output::RoundTimedOut { round, leader, missing });
        self.enter(round.next(), Cause::Timeout, out);
        self.broadcast_round_change(out);
    }

    /// Catches up once f + 1 peers, and so at least one honest peer, have sent ROUND_CHANGEs for later rounds (algorithm 3:5–9). Moves to
    /// the lowest of those peers' latest rounds, resets the timer, and broadcasts a ROUND_CHANGE.
    pub(super) fn upon_round_changes_of_others(&mut self, out: &mut Vec<Output>) -> bool {
        let rounds = || self.round_changes.latest_after(self.round).map(|message| message.round);
        let Some(smallest) = rounds().min() else { return false };
        if rounds().count() <= self.config.faults() {
            return false;
        }
        self.enter(smallest, Cause::RoundChanges, out);
        self.broadcast_round_change(out);
        true
    }

    /// Broadcasts a PRE_PREPARE if this node leads the round and has a value, at most once per round (algorithms 1:13 and 3:11–16).
    pub(super) fn upon_leading(&mut self, out: &mut Vec<Output>) -> bool {
        let round = self.round;
        if self.config.leader(round) != self.me || !self.sent.may_send(Kind::PrePrepare, round) {
            return false;
        }
        let Some((value, justification)) = self.choice() else {
            return false;
        };
        self.broadcast(Draft::of_value(Kind::PrePrepare, round, value, justification), out);
        true
    }

    /// Returns the value that this node may propose in the current round, with its justification.
    ///
    /// In round 1, that is this node's own value. Later rounds need a quorum of ROUND_CHANGEs. If any of them has a prepared value, the one
    /// with the highest prepared round is chosen, because it may have been decided. Otherwise this node's own value is chosen.
    ///
    /// Each ROUND_CHANGE was checked when it arrived, so any quorum satisfies `JustifyRoundChange` (IBFT paper, algorithm 4, line 1).
    fn choice(&self) -> Option<(Hash, Vec<Message>)> {
        if self.round == Round::FIRST {
            return Some((self.input?, Vec::new()));
        }
        let round_changes = || self.round_changes.of(self.round);
        if round_changes().count() < self.config.quorum() {
            return None;
        }
        let proof = round_changes().map(Message::bare);
        match highest_prepared(round_changes()) {
            None => Some((self.input?, proof.collect())),
            Some(highest) => {
                Some((highest.prepared_value?, proof.chain(highest.justification.iter().cloned()).collect()))
            }
        }
    }

    pub(super) fn broadcast_round_change(&mut self, out: &mut Vec<Output>) {
        let round = self.round;
        if !self.sent.may_send(Kind::RoundChange, round) {
            return;
        }
        let (prepared_round, prepared_value, justification) = match &self.prepared {
            None => (0, None, Vec::new()),
            Some(prepared) => (prepared.round.number(), Some(prepared.value), prepared.quorum.clone()),
        };
        let kind = Kind::RoundChange;
        self.broadcast(
            Draft { kind, round, value: None, prepared_round, prepared_value, justification },
            out,
        );
    }

    fn missing(&self) -> Missing {
        if self.prepared.as_ref().is_some_and(|prepared| prepared.round == self.round) {
            return Missing::Commits;
        }
        // A node that has prepared its own value did not wait for the leader, which is therefore not to blame.
        if self.own_vote.is_some()
            && self.round == Round::FIRST
            && !self.sent.may_send(Kind::Prepare, self.round)
        {
            return Missing::Prepares;
        }
        match self.proposal.filter(|proposal| proposal.round == self.round) {
            None => Missing::Proposal,
            Some(proposal) if self.verdicts.get(&proposal.value) != Some(&Verdict::Accepted) => {
                Missing::Verdict
            }
            Some(_) => Missing::Prepares,
        }
    }
}

/// Returns the ROUND_CHANGE with the highest prepared round, or `None` if none has a prepared value (HighestPrepared in algorithm 4).
fn highest_prepared<'a>(round_changes: impl Iterator<Item = &'a Message>) -> Option<&'a Message> {
    round_changes.filter(|message| message.prepared_round > 0).max_by_key(|message| message.prepared_round)
}
