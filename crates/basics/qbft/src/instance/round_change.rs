//! Algorithm 3: nodes change rounds and send the next leader what it may propose.

use super::{Instance, Verdict, blame};
use crate::{Cause, Draft, FaultKind, Hash, Kind, Message, Missing, Output, Round};

impl Instance {
    /// Keeps a justified ROUND_CHANGE. The PREPAREs in its justification count like any others.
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

    /// Algorithm 3:1–4, upon the timer: r ← r + 1; set the timer; broadcast ROUND_CHANGE.
    pub(super) fn upon_timeout(&mut self, out: &mut Vec<Output>) {
        let round = self.round;
        let leader = self.config.leader(self.round);
        let missing = self.missing();
        out.push(Output::RoundTimedOut { round, leader, missing });
        self.enter(round.next(), Cause::Timeout, out);
        self.broadcast_round_change(out);
    }

    /// Algorithm 3:5–9, upon f + 1 peers with a ROUND_CHANGE for later rounds, of which one at least is honest:
    /// r ← the smallest round among the highest of each; set the timer; broadcast ROUND_CHANGE.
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

    /// Algorithm 1:13 and 3:11–16, when this node leads and has a value: broadcast PRE_PREPARE, once in a round.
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

    /// What this node may propose in the current round, with its justification.
    ///
    /// In round 1 it is the own value. Later rounds need a quorum of ROUND_CHANGEs. If one of them is prepared, it is the highest
    /// prepared value, which may have been decided; otherwise the own one. Each ROUND_CHANGE was checked when it arrived, so any
    /// quorum satisfies JustifyRoundChange (algorithm 4:1).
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

/// Algorithm 4, HighestPrepared: the ROUND_CHANGE with the highest prepared round, if any is prepared.
fn highest_prepared<'a>(round_changes: impl Iterator<Item = &'a Message>) -> Option<&'a Message> {
    round_changes.filter(|message| message.prepared_round > 0).max_by_key(|message| message.prepared_round)
}
