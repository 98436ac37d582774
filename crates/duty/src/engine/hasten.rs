//! The two rules by which a cluster of the fast protocol saves time: a first round without a leader, and rounds that are skipped together.

use std::collections::BTreeMap;

use qbft::{Hash, PeerIndex, Round, Time};

use super::Engine;
use crate::agreement::{Agreement, ValueStatus};
use crate::{Duty, DutyKind, Notice, Output, SkipCause};

/// How long after the start of the slot a leader may take to propose its block, however soon this node has its own.
const BUILD_BUDGET_MS: i64 = 500;

/// The same if the cluster takes blocks of builders: the whole first round of the timer. Beacon nodes wait up to a second for bids, and
/// whoever leads in place of a skipped leader can keep the block's fees.
const BUILD_BUDGET_WITH_BUILDERS_MS: i64 = 1_500;

/// The least patience with a block that has arrived and is not refused. Without the vote of a Byzantine peer it needs that of the slowest
/// honest one, whose round trip does not show how long its checks take.
const BLOCK_VOTES_NS: i64 = 1_000_000_000;

/// The time that a byte takes on the uplink of a home, at 25 Mbit/s.
const BYTE_NS: i64 = 320;

impl Engine {
    /// Applies both rules to the duty's instance. It is called whenever the instance, this node's value or the peers have changed.
    pub(super) fn hasten(&mut self, duty: Duty, out: &mut Vec<Output>) {
        if !self.speaks_fast() || self.voting(duty).is_none() {
            return;
        }
        if self.is_fast() {
            self.agreement(duty).patience.is_on = true;
            self.prepare_own_value(duty, out);
        }
        self.skip_if_due(duty, out);
    }

    /// The agreement, if this node is voting in it. While the outputs of a step are being carried out, the instance may be in a later round
    /// than the agreement, or have decided; nothing is hastened until the agreement has caught up.
    fn voting(&self, duty: Duty) -> Option<&Agreement> {
        let state = self.duties.get(&duty).filter(|state| state.is_agreeing())?;
        state.agreement.as_deref().filter(|agreement| agreement.instance.round() == Some(agreement.round))
    }

    /// Has this node's own value judged like a proposal, and prepared in round 1 once it is accepted.
    fn prepare_own_value(&mut self, duty: Duty, out: &mut Vec<Output>) {
        let agreement = self.agreement(duty);
        if !duty.kind.is_leaderless_at_first()
            || agreement.round != Round::FIRST
            || agreement.own_vote.is_some()
        {
            return;
        }
        let Some(value) = agreement.own.value.clone() else { return };
        let hash = value.hash;
        agreement.own_vote = Some(hash);
        agreement.values.hold(value);
        agreement.values.open_for_judging(&hash);
        self.drive(duty, qbft::Input::PrepareOwn(hash), out);
        self.judge(duty, out);
    }

    /// Asks the peers to skip the current round if it is hopeless or has taken too long, and otherwise plans when to look again.
    fn skip_if_due(&mut self, duty: Duty, out: &mut Vec<Output>) {
        let now = self.now;
        if self.voting(duty).is_none_or(|agreement| !agreement.patience.is_on) {
            return;
        }
        let patience_ends = self.patience_ends(duty);
        self.agreement(duty).patience.check_at = None;
        let Some(agreement) = self.voting(duty).filter(|agreement| agreement.instance.wish().is_none())
        else {
            return;
        };
        let Some(target) = self.next_present_round(duty, agreement) else { return };
        let (round, leader) = (agreement.round, agreement.leader());
        // Hopeless rounds pass within a round trip. They are limited, or an instance that cannot decide would send messages without end.
        let may_hurry = round.number() <= 2 * self.config.peers as u64;
        let hopeless = self.why_hopeless(duty, agreement).filter(|_| may_hurry);
        let patience = &mut self.agreement(duty).patience;
        let cause = match (hopeless, patience_ends) {
            (Some(cause), _) => cause,
            (None, Some(end)) if end <= now => {
                patience.run_out();
                SkipCause::PatienceOver
            }
            (None, end) => return patience.check_at = end,
        };
        out.push(Output::Notice(Notice::SkipAsked { duty, round, leader, cause }));
        self.drive(duty, qbft::Input::Skip { from: self.config.me, round: target }, out);
    }

    /// When this node's patience with the current round ends. It does not begin before the local beacon node has answered, since the
    /// leader's beacon node is probably no faster. It includes the time to send each peer a value as large as this node's, which round
    /// trips do not show: a full block would otherwise be skipped while it travels, and so would the next leader's.
    fn patience_ends(&mut self, duty: Duty) -> Option<Time> {
        let (now, due, faults) = (self.now, self.window.due(duty), qbft::faults(self.config.peers));
        let own = self.agreement(duty).own.value.as_ref().map_or(0, |value| value.bytes.len());
        let sent = i64::try_from(own * (self.config.peers - 1)).unwrap_or(i64::MAX);
        let (lines_ns, budget_ms, least_ns) = match duty.kind {
            DutyKind::Proposer => {
                let least_ns = if self.agreement(duty).has_unrefused_proposal() { BLOCK_VOTES_NS } else { 0 };
                (self.presence.block_patience_ns(now), self.build_budget_ms(), least_ns)
            }
            _ => (self.presence.patience_ns(now), 0, 0),
        };
        let first_ns = lines_ns.saturating_add(sent.saturating_mul(BYTE_NS));
        let agreement = self.agreement(duty);
        let unchanged_since =
            agreement.patience.unchanged_since(agreement.round, agreement.instance.proposal(), now);
        let begins = unchanged_since.max(due).max(agreement.own.answered_at?);
        let ends =
            Time(begins.0.saturating_add(agreement.patience.length_ns(first_ns, faults).max(least_ns)));
        Some(ends.max(due.plus_ms(budget_ms)))
    }

    fn build_budget_ms(&self) -> i64 {
        if self.config.takes_builders { BUILD_BUDGET_WITH_BUILDERS_MS } else { BUILD_BUDGET_MS }
    }

    /// The next round that has another leader who is present.
    fn next_present_round(&self, duty: Duty, agreement: &Agreement) -> Option<Round> {
        let later =
            std::iter::successors(Some(agreement.round), |round| Round::new(round.number().checked_add(1)?));
        later
            .skip(1)
            .take(self.config.peers - 1)
            .find(|round| self.is_present(agreement.leader_of(*round), duty, agreement))
    }

    pub(super) fn is_present(&self, node: PeerIndex, duty: Duty, agreement: &Agreement) -> bool {
        match node == self.config.me {
            true => !self.cannot_lead(agreement),
            false => self.presence.is_present(node, duty, self.now),
        }
    }

    /// Why the current round cannot be expected to decide, if that is known already.
    fn why_hopeless(&self, duty: Duty, agreement: &Agreement) -> Option<SkipCause> {
        if duty.kind.is_leaderless_at_first() && agreement.round == Round::FIRST {
            return self.is_split(duty, agreement).then_some(SkipCause::ViewsDiffer);
        }
        match agreement.instance.proposal().map(|hash| agreement.values.status(&hash)) {
            None => {
                (!self.is_present(agreement.leader(), duty, agreement)).then_some(SkipCause::LeaderAbsent)
            }
            Some(Some(ValueStatus::Refused(reason))) if !reason.may_mean_behind() => {
                Some(SkipCause::ValueRefused)
            }
            Some(_) => None,
        }
    }

    /// Whether the PREPAREs differ so much that no value can reach a quorum, even with all present nodes that have not voted yet.
    fn is_split(&self, duty: Duty, agreement: &Agreement) -> bool {
        let votes: BTreeMap<PeerIndex, Hash> = agreement.instance.prepares().collect();
        let support = |hash: &Hash| votes.values().filter(|vote| *vote == hash).count();
        let most = votes.values().map(support).max().unwrap_or(0);
        let may_vote =
            |node: &PeerIndex| !votes.contains_key(node) && self.is_present(*node, duty, agreement);
        let undecided = || (0..=u8::MAX).map(PeerIndex).take(self.config.peers).filter(may_vote).count();
        most < votes.len() && most + undecided() < qbft::quorum(self.config.peers)
    }
}
