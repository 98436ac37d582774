//! Two shortcuts that speed up QBFT consensus:
//!
//! - For some duties, such as attestations, each node votes for its own data in round 1 without waiting for a leader.
//! - Nodes can agree to skip a round before its timer expires.
//!
//! Both belong to Phalanx's own peer protocol (the fast protocol). They are off while a peer speaks only the protocol of Charon.

use std::collections::BTreeMap;

use qbft::{Hash, PeerIndex, Round, Time};

use super::Engine;
use crate::agreement::{Agreement, ValueStatus};
use crate::presence::SLOW_ROUND_NS;
use crate::{Duty, DutyKind, EngineEvent, Output, SkipCause};

/// How long after the start of the slot a consensus leader is given to propose its block. Until then, this node does not time out and ask
/// its peers to move on to the next leader. That holds even if this node's own beacon node has already built a block.
const BUILD_BUDGET_MS: i64 = 500;

/// How long into the slot a consensus leader has to propose its block, if the cluster accepts builder blocks. Until then, this node does
/// not time out and ask for the next leader. The value equals the length of a block's first QBFT round.
///
/// Beacon nodes wait up to a second for bids. With less time, an honest leader could lose its turn while waiting. A dishonest next leader
/// could then take a low bid from a builder that it controls. The validator would get only that bid, and the builder would keep the block's
/// fees.
const BUILD_BUDGET_WITH_BUILDERS_MS: i64 = 1_500;

/// The minimum time that this node allows for voting on a leader's proposed block, before it asks to skip the round. The time counts from
/// the proposal's arrival at the earliest, and does not apply if this node has rejected the block.
///
/// If a Byzantine peer withholds its vote, the quorum needs the vote of the slowest honest peer. That peer must have time to validate the
/// block.
const BLOCK_VOTES_MS: i64 = 1_000;

/// The time to send one byte over a 25 Mbit/s home uplink, in nanoseconds. Used to add the upload time of a duty's data to the round
/// timeout.
const BYTE_NS: i64 = 320;

impl Engine {
    /// Applies the two shortcuts that Phalanx's fast protocol adds to QBFT:
    ///
    /// - For attestations and payload attestations, this node votes for its own data in round 1, without waiting for a leader.
    /// - It asks its peers to skip a failing round before the round's timer expires.
    ///
    /// Called whenever the duty's consensus state, this node's data or the peers change.
    pub(super) fn apply_fast_rules(&mut self, duty: Duty, out: &mut Vec<Output>) {
        if !self.speaks_fast() || self.voting_agreement(duty).is_none() {
            return;
        }
        if self.is_fast() {
            self.agreement(duty).round_timeout.is_on = true;
            self.prepare_own_value(duty, out);
        }
        self.adjust_qbft_timer(duty, out);
        self.skip_round_if_due(duty, out);
    }

    /// Returns the duty's consensus state, or `None` if this node is not voting in it.
    ///
    /// Also returns `None` while `Agreement::round` is out of date. That happens when QBFT has just moved to a new round or decided, and
    /// its outputs are still being processed. The caller would otherwise send a vote or a skip request for a round that is over.
    fn voting_agreement(&self, duty: Duty) -> Option<&Agreement> {
        let state = self.duties.get(&duty).filter(|state| state.is_agreeing())?;
        state.agreement.as_deref().filter(|agreement| agreement.instance.round() == Some(agreement.round))
    }

    /// Switches to the slow QBFT timer, which gives each round more time, while the network is too slow for a normal round to finish.
    ///
    /// This node's measured round-trip times must show the slowness. Repeated timeouts are not enough, because they also occur while beacon
    /// nodes disagree or too few nodes run. Rounds must keep their normal length in those cases.
    ///
    /// The node also switches if more peers report slow links than the cluster tolerates as faulty. Every quorum includes one of those
    /// peers, so starting the next round before they do is useless.
    fn adjust_qbft_timer(&mut self, duty: Duty, out: &mut Vec<Output>) {
        let Some(agreement) = self.voting_agreement(duty) else { return };
        let round_timeout_ns = agreement.round_timeout.length_ns(self.network_round_timeout_ns(duty));
        let needs_it = round_timeout_ns.min(self.presence.longest_round_ns(self.now)) > SLOW_ROUND_NS;
        let peers_need_it = self.presence.with_slow_lines(self.now).count() > qbft::faults(self.config.peers);
        let is_slow = (needs_it || peers_need_it) && self.is_fast();
        if is_slow != agreement.instance.has_slow_timer() {
            self.step_consensus(duty, qbft::Input::SlowTimer(is_slow), out);
        }
    }

    /// In a leaderless first round, votes for this node's own value. The value is validated as if a leader had proposed it, and the node
    /// sends PREPARE for it once it passes.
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
        agreement.values.mark_for_validation(&hash);
        self.step_consensus(duty, qbft::Input::PrepareOwn(hash), out);
        self.validate_open_values(duty, out);
    }

    /// Asks the peers to move on to a later round, if the current one cannot succeed or has timed out. Otherwise schedules the next check.
    fn skip_round_if_due(&mut self, duty: Duty, out: &mut Vec<Output>) {
        let now = self.now;
        if self.voting_agreement(duty).is_none_or(|agreement| !agreement.round_timeout.is_on) {
            return;
        }
        let agreement = self.agreement(duty);
        let since =
            agreement.round_timeout.unchanged_since(agreement.round, agreement.instance.proposal(), now);
        agreement.round_timeout.check_at = None;
        let Some(agreement) =
            self.voting_agreement(duty).filter(|agreement| agreement.instance.wish().is_none())
        else {
            return;
        };
        let round = agreement.round;
        let leader = agreement.leader();
        // Hopeless rounds pass within a round trip. They are limited, or an instance that cannot decide would send messages without end.
        let may_hurry = round.number() <= 2 * self.config.peers as u64;
        let hopeless = if may_hurry { self.reason_to_skip_round(duty, agreement) } else { None };
        let cause = match (hopeless, self.round_timeout_ends(duty, agreement, since)) {
            (Some(cause), _) => cause,
            (None, Some(end)) if end <= now => SkipCause::TimedOut,
            (None, end) => {
                self.agreement(duty).round_timeout.check_at = end;
                return;
            }
        };
        let Some(target) = self.next_present_round(duty, agreement) else { return };
        if cause == SkipCause::TimedOut {
            self.agreement(duty).round_timeout.run_out();
        }
        out.push(Output::Event(EngineEvent::SkipRequested { duty, round, leader, cause }));
        self.step_consensus(duty, qbft::Input::Skip { from: self.config.me, round: target }, out);
    }

    /// Returns when this node will give up on the current consensus round and ask its peers to skip it. `since` is when the round began, or
    /// when its leader's proposal last changed.
    ///
    /// Returns `None` until the local beacon node has responded to the request for the duty's data. Until then, the round's leader is
    /// probably still waiting for its own beacon node too.
    fn round_timeout_ends(&self, duty: Duty, agreement: &Agreement, since: Time) -> Option<Time> {
        let begins = self.round_timeout_begins(duty, agreement, since)?;
        let timeout_ns = agreement.round_timeout.length_ns(self.first_round_timeout_ns(duty, agreement));
        let mut ends = Time(begins.0.saturating_add(timeout_ns));
        if duty.kind != DutyKind::Proposer {
            return Some(ends);
        }
        if agreement.has_unrefused_proposal() {
            ends = ends.max(begins.plus_ms(BLOCK_VOTES_MS));
        }
        let build_deadline = self.window.due(duty).plus_ms(self.build_budget_ms(duty));
        Some(ends.max(build_deadline))
    }

    fn round_timeout_begins(&self, duty: Duty, agreement: &Agreement, since: Time) -> Option<Time> {
        Some(since.max(self.window.due(duty)).max(agreement.own.responded_at?))
    }

    /// Returns the base round timeout: how long a consensus round may run before this node asks its peers to skip it. This timeout is
    /// separate from QBFT's own round timer. The caller lengthens it if rounds keep timing out.
    ///
    /// The timeout is estimated from round-trip times, plus the time to upload this node's data for the duty to every peer. Without the
    /// upload time, every round with a full block would time out while the block was still in transit.
    fn first_round_timeout_ns(&self, duty: Duty, agreement: &Agreement) -> i64 {
        let own = agreement.own.value.as_ref().map_or(0, |value| value.bytes.len());
        let sent = i64::try_from(own * (self.config.peers - 1)).unwrap_or(i64::MAX);
        self.network_round_timeout_ns(duty).saturating_add(sent.saturating_mul(BYTE_NS))
    }

    fn network_round_timeout_ns(&self, duty: Duty) -> i64 {
        match duty.kind {
            DutyKind::Proposer => self.presence.block_round_timeout_ns(self.now),
            _ => self.presence.round_timeout_ns(self.now),
        }
    }

    /// Sets the round timeout with which the next duty of this kind will start. The choice is based on how long the deciding round,
    /// `decided`, took.
    ///
    /// The round timeout is how long a round may run before this node asks its peers to skip it. It is separate from QBFT's own round
    /// timer.
    pub(super) fn remember_round_timeout(&mut self, duty: Duty, decided: Round) {
        let Some(agreement) = self.duties.agreement(&duty) else { return };
        let since = agreement.round_timeout.waiting_since(decided);
        if let Some(began) = since.and_then(|since| self.round_timeout_begins(duty, agreement, since)) {
            let first_ns = self.first_round_timeout_ns(duty, agreement);
            let took_ns = self.now.0.saturating_sub(began.0);
            self.doublings.insert(duty.kind, agreement.round_timeout.to_remember(first_ns, took_ns));
        }
    }

    fn build_budget_ms(&self, duty: Duty) -> i64 {
        let fork = self.config.spec.fork_at(self.config.spec.epoch_of(duty.slot));
        if self.config.takes_builders_in(fork) { BUILD_BUDGET_WITH_BUILDERS_MS } else { BUILD_BUDGET_MS }
    }

    /// Returns the next round whose leader differs from the current one and is expected to propose. Leaders that are offline, or have no
    /// usable data for the duty, are passed over. `None` if no leader qualifies.
    fn next_present_round(&self, duty: Duty, agreement: &Agreement) -> Option<Round> {
        let later =
            std::iter::successors(Some(agreement.round), |round| Round::new(round.number().checked_add(1)?));
        later
            .skip(1)
            .take(self.config.peers - 1)
            .find(|round| self.is_present(agreement.leader_of(*round), duty, agreement))
    }

    pub(super) fn is_present(&self, node: PeerIndex, duty: Duty, agreement: &Agreement) -> bool {
        if node == self.config.me {
            !self.cannot_lead(agreement)
        } else {
            self.presence.is_present(node, duty, self.now)
        }
    }

    /// Returns why the duty's current QBFT round is expected to fail, for example because its leader is offline. `None` if no such reason
    /// is known.
    fn reason_to_skip_round(&self, duty: Duty, agreement: &Agreement) -> Option<SkipCause> {
        if duty.kind.is_leaderless_at_first() && agreement.round == Round::FIRST {
            return if self.are_prepares_split(duty, agreement) {
                Some(SkipCause::ViewsDiffer)
            } else {
                None
            };
        }
        let Some(proposal) = agreement.instance.proposal() else {
            let is_leader_present = self.is_present(agreement.leader(), duty, agreement);
            return if is_leader_present { None } else { Some(SkipCause::LeaderAbsent) };
        };
        match agreement.values.status(&proposal) {
            Some(ValueStatus::Refused(reason)) if !reason.may_mean_behind() => Some(SkipCause::ValueRefused),
            _ => None,
        }
    }

    /// Whether this round's PREPARE votes are so split between values that none can reach a quorum. Assumes the best case: every node that
    /// is online and ready, but has not voted yet, votes for the leading value.
    fn are_prepares_split(&self, duty: Duty, agreement: &Agreement) -> bool {
        let votes: BTreeMap<PeerIndex, Hash> = agreement.instance.prepares().collect();
        let support = |hash: &Hash| votes.values().filter(|vote| *vote == hash).count();
        let most = votes.values().map(support).max().unwrap_or(0);
        let may_vote =
            |node: &PeerIndex| !votes.contains_key(node) && self.is_present(*node, duty, agreement);
        let undecided = || (0..=u8::MAX).map(PeerIndex).take(self.config.peers).filter(may_vote).count();
        most < votes.len() && most + undecided() < qbft::quorum(self.config.peers)
    }
}
