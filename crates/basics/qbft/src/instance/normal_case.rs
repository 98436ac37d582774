//! Algorithm 2: PRE_PREPARE, PREPARE and COMMIT.

use super::{Instance, Prepared, Proposal, Verdict};
use crate::{Cause, Draft, FaultKind, Kind, Message, Output, Round};

impl Instance {
    /// Keeps the first justified proposal of the highest round. A different one of that round is equivocation.
    pub(super) fn keep_pre_prepare(&mut self, message: &Message) -> Result<(), FaultKind> {
        let value = message.value.ok_or(FaultKind::NoValue)?;
        let round = message.round;
        match self.proposal {
            Some(known) if known.round == round && known.value != value => {
                Err(FaultKind::Equivocation(Kind::PrePrepare, round))
            }
            Some(known) if known.round >= round => Ok(()),
            _ => {
                self.proposal = Some(Proposal { round, value, considered: false });
                Ok(())
            }
        }
    }

    /// Algorithm 2:1–2, upon a valid PRE_PREPARE of the leader such that JustifyPrePrepare: set the timer.
    ///
    /// A proposal of the current round doubles the timer. For one of a later round this node enters that round, with its plain timer.
    /// The PREPARE waits for a verdict on the value, which is requested once.
    pub(super) fn upon_justified_pre_prepare(&mut self, out: &mut Vec<Output>) -> bool {
        let current = self.round;
        let Some(proposal) = self.proposal.as_mut().filter(|p| !p.considered && p.round >= current) else {
            return false;
        };
        proposal.considered = true;
        let Proposal { round, value, .. } = *proposal;
        if round == current {
            self.doubled = true;
        } else {
            self.enter(round, Cause::Proposal, out);
        }
        self.verdicts.entry(value).or_insert_with(|| {
            out.push(Output::Check { value, round });
            Verdict::Pending
        });
        true
    }

    /// In round 1, when this node's own value is accepted: broadcast PREPARE, once.
    ///
    /// Peers cannot tell this from a leader that has proposed another value to each node, which the algorithm tolerates. Later rounds need
    /// a proposal, because only its justification shows that no other value may have been decided.
    pub(super) fn upon_accepted_own_vote(&mut self, out: &mut Vec<Output>) -> bool {
        let round = Round::FIRST;
        if self.round != round {
            return false;
        }
        let Some(value) = self.own_vote else {
            return false;
        };
        let is_due =
            self.verdicts.get(&value) == Some(&Verdict::Accepted) && self.sent.may_send(Kind::Prepare, round);
        if is_due {
            self.broadcast(Draft::of_value(Kind::Prepare, round, value, Vec::new()), out);
        }
        is_due
    }

    /// Algorithm 2:3, when the value is accepted and its round is current: broadcast PREPARE, once in a round.
    pub(super) fn upon_accepted_proposal(&mut self, out: &mut Vec<Output>) -> bool {
        let Some(Proposal { round, value, .. }) = self.proposal.filter(|p| p.round == self.round) else {
            return false;
        };
        if self.verdicts.get(&value) != Some(&Verdict::Accepted) || !self.sent.may_send(Kind::Prepare, round)
        {
            return false;
        }
        self.broadcast(Draft::of_value(Kind::Prepare, round, value, Vec::new()), out);
        true
    }

    /// Algorithm 2:4–7, upon a quorum of PREPAREs of the current round and one value: pr, pv ← these; broadcast COMMIT.
    ///
    /// This needs no proposal. The quorum shows that honest peers accepted the value.
    pub(super) fn upon_quorum_of_prepares(&mut self, out: &mut Vec<Output>) -> bool {
        let round = self.round;
        if self.prepared.as_ref().is_some_and(|prepared| prepared.round == round) {
            return false;
        }
        let Some((value, quorum)) = self.prepares.quorum(round, self.config.quorum()) else {
            return false;
        };
        self.prepared = Some(Prepared { round, value, quorum });
        if self.sent.may_send(Kind::Commit, round) {
            self.broadcast(Draft::of_value(Kind::Commit, round, value, Vec::new()), out);
        }
        true
    }
}
