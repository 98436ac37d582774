//! The rules for the normal case of a round: PRE_PREPARE, PREPARE and COMMIT (algorithm 2 of the IBFT paper).

use super::{Instance, Prepared, Proposal, Verdict};
use crate::{Cause, Draft, FaultKind, Kind, Message, Output, Round};

impl Instance {
    /// Stores a justified proposal (PRE_PREPARE), unless one for the same or a later round is already stored. Fails with an equivocation if
    /// the stored one is for the same round but a different value.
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

    /// Acts on the leader's justified PRE_PREPARE (IBFT paper, algorithm 2, lines 1–2). Returns false if there is no new one to act on.
    ///
    /// A proposal for the current round extends that round, to leave time for voting. The time from when the duty was due to the round's
    /// end is doubled, so a deadline at 3 s moves to 6 s. A proposal for a later round moves this node to that round, with the normal
    /// deadline.
    ///
    /// The caller is then asked to validate the value, once per value. This node's PREPARE waits for the result.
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

    /// Broadcasts a round 1 PREPARE for this node's own value, without waiting for a leader's proposal. Returns true if the PREPARE was
    /// sent. The caller must first have set the value with `Input::PrepareOwn`, and accepted it as valid.
    ///
    /// Nodes may then PREPARE different values. That is safe, because QBFT already tolerates a Byzantine leader that proposes a different
    /// value to each node.
    ///
    /// Only round 1 can do without a proposal, because it has no earlier round. A later round needs the ROUND_CHANGEs attached to the
    /// proposal, as proof that no earlier round has decided another value.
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

    /// Broadcasts a PREPARE for the current round's proposal once its value is accepted, at most once per round (IBFT paper, algorithm 2,
    /// line 3).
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

    /// Records the prepared round and value, and broadcasts a COMMIT, once a quorum has sent PREPAREs for one value in the current round
    /// (IBFT paper, algorithm 2, lines 4–7).
    ///
    /// This node need not have seen the proposal, because the quorum shows that honest peers accepted the value.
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
