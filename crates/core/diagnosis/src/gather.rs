//! Condenses a node's running `Observations` into `Facts`: the state of the node and its cluster at one moment. The health diagnosis is
//! computed from that snapshot.

use std::collections::BTreeMap;

use cluster::{OperatorName, Roster};
use duty::beacon_nodes::{Condition, Overview};
use duty::{DutyKind, Reason, Time};
use eth::{Epoch, ScheduledFork, Slot, Spec};
use qbft::PeerIndex;
use wire::charon::Ability;

use crate::attempts::{Attempt, Component};
use crate::exits;
use crate::facts::{Age, Blocker, Facts, Failure, Isolation, LidoFacts, NodeFacts, Stages, Tally, Wait};
use crate::forks::{self, ForkDates};
use crate::history::{History, KEPT_ATTESTATIONS, KINDS, Steps};
use crate::identity::Identity;
use crate::observations::Observations;
use crate::readiness::Readiness;
use crate::status::Outcome;

/// For how many seconds after its start a node may still be connecting to its peers.
const CONNECTING_S: u64 = 30;

/// The grace period after a cluster outage, in seconds. During it, a peer's report that it cannot sign is not treated as a fault, because
/// the report may date from the outage. By its end, the peers have been polled again.
const RECOVERY_S: u64 = 12;

/// For how many epochs after startup it is normal for a node not to attest, including the epoch in which it started. Startup checks, such
/// as that of the slashing protection database, can take this long.
const WAITING_EPOCHS: u64 = 3;

/// How many slots a node needs after startup to assess its beacon nodes and receive reports on its peers' beacon nodes.
const SELF_CHECK_SLOTS: u64 = 6;

/// For how many slots after a peer announces a shutdown its absence is treated as a planned restart. The alert that the peer is offline is
/// then delayed, unless the cluster has stopped.
const PLANNED_RESTART_SLOTS: u64 = 20;

/// The maximum number of epochs until an attestation's reward appears in the node's reward history.
const ACCOUNTING_EPOCHS: u64 = 4;

/// For how many slots after an attestation's slot the node normally waits to see it included on chain before it assesses the duty. Also
/// applies to sync committee messages.
const INCLUSION_SLOTS: u64 = 5;

/// A node's observations, together with the time at which they are evaluated.
struct Moment<'a> {
    observed: &'a Observations,
    overview: &'a Overview,
    me: usize,
    now: Time,
    spec: &'a Spec,
}

impl Facts {
    /// Takes a snapshot of the node and its cluster at time `now`, as input for the health diagnosis. `observed` is what the running node
    /// has recorded so far, and `me` is its peer index.
    pub fn gather(identity: &Identity, me: usize, observed: &Observations, now: Time, spec: &Spec) -> Facts {
        let overview = observed.beacon_overview.clone().unwrap_or_default();
        let moment = Moment { observed, overview: &overview, me, now, spec };
        let slot = moment.slot();
        let epoch = moment.epoch();
        let readiness = observed.readiness(now, spec);
        let operators = operators(identity, me, observed);
        let needed = identity.threshold.max(qbft::quorum(operators.len()));
        let history = &observed.history;
        let slashed = history.validators.iter().filter(|validator| validator.is_slashed);
        let unslashed = history.validators.iter().filter(|validator| !validator.is_slashed);
        let is_in_outage = |slot| observed.outages.covers(slot, spec);
        let mut by_kind =
            BTreeMap::from(KINDS.map(|kind| (kind, tallies(history, kind, slot, is_in_outage))));
        // The history drops old duties only when new ones come, and none come without a beacon node.
        let oldest = Epoch(epoch.0.saturating_sub(KEPT_ATTESTATIONS as u64));
        for tallies in by_kind.values_mut() {
            tallies.retain(|tally| spec.epoch_of(tally.slot) >= oldest);
        }

        let latest_head = overview.reports.iter().flatten().filter_map(|report| report.head_slot).max();
        let conditions = overview.local.iter().map(|own| own.report.condition);
        Facts {
            now: unix_time(now, spec),
            epoch,
            me,
            needed,
            evidence: observed.evidence,
            wait: moment.wait(readiness, operators.len(), needed),
            nodes: (0..=u8::MAX)
                .zip(operators)
                .map(|(peer, operator)| moment.node(PeerIndex(peer), operator, identity.validators))
                .collect(),
            ways: observed.ways.clone(),
            is_quorum_new: observed
                .outages
                .last_end()
                .is_some_and(|end| seconds_between(end, now) < RECOVERY_S),
            removed: observed.removed.clone(),
            pq_keys: observed.pq_keys.clone(),
            unchecked: observed.holds.unchecked.clone(),
            may_peers_be_checking: (observed.holds.unchecked.are_all && !observed.holds.is_restored)
                || observed.check_passed_in.is_some_and(|passed| slot.0 <= passed.0 + spec.slots_per_epoch),
            readiness,
            blocker: moment.blocker(readiness),
            shares: observed.shares.clone(),
            risks: observed.risks_at(now).into_iter().collect(),
            ruled_out: observed.ruled_out.clone(),
            free_bytes: observed.free_bytes,
            backup_need: observed.backup_need,
            ignored_settings: observed.ignored_settings.clone(),
            exposed_secrets: observed.exposed_secrets.clone(),
            proposer_config: observed.proposer_config.clone(),
            changes: observed.changes.clone(),
            roster: roster(identity, me, observed),
            beacon_nodes: observed.beacon_endpoints.iter().cloned().zip(conditions).collect(),
            isolation: Isolation::of(&overview, &observed.peerless_beacon_nodes, me),
            degradations: observed.degradations.clone(),
            are_heads_late: observed.heads.are_late(),
            is_split: !overview.split.is_empty(),
            fork_dissent: observed.fork_dissent.clone(),
            epochs_without_finality: moment.epochs_without_finality(),
            slots_without_block: latest_head.map_or(0, |head| slot.0.saturating_sub(head.0)),
            forks: ForkDates::of(spec),
            has_passed_fork_tests: observed.forks.have_all_passed(),
            is_fork_test_pending: observed.forks.is_any_pending(),
            fork_doubt: observed.forks.doubt(),
            fork_gaps: observed.fork_gaps(),
            are_builders_unlisted: observed.builders.are_unlisted,
            lacks_builder_setting: observed.builders.is_left_out(identity.peers.len().saturating_sub(1)),
            validators: identity.validators,
            active: unslashed
                .filter(|validator| validator.is_active || validator.has_activated(epoch))
                .count(),
            is_in_sync_committee: history.planned.range(epoch..).any(|(_, planned)| planned.sync_members > 0)
                || observed.sync_membership_end.is_some_and(|end| epoch < end),
            slashed: slashed.clone().count(),
            acknowledged: slashed.filter(|validator| history.acknowledged.contains(&validator.index)).count(),
            stages: Stages::of(&observed.validators),
            lido: LidoFacts::of(spec.genesis.genesis_fork_version, &observed.validators),
            split_exits: observed
                .exits
                .count(|exit| exit.outcome.is_none() && exit.is_split(identity.threshold as u64)),
            refused_exits: observed.exits.count(|exit| exit.outcome == Some(exits::Outcome::Refused)),
            attestations: by_kind.remove(&DutyKind::Attester).unwrap_or_default(),
            has_missed_lately: observed
                .latest_missed_attestation
                .is_some_and(|missed| epoch.0 <= spec.epoch_of(missed).0 + ACCOUNTING_EPOCHS),
            blocks: by_kind.remove(&DutyKind::Proposer).unwrap_or_default(),
            other_duties: by_kind,
            earning: observed.earning,
            broken_trust: observed.broken_trust.clone(),
            failures: observed
                .attempts
                .failures()
                .filter_map(|attempt| moment.failure(attempt, identity))
                .collect(),
        }
    }
}

impl Moment<'_> {
    fn slot(&self) -> Slot {
        self.spec.slot_at_ns(self.now.0)
    }

    fn epoch(&self) -> Epoch {
        self.spec.epoch_of(self.slot())
    }

    fn own_age(&self) -> Age {
        age_after(seconds_between(self.observed.started, self.now), self.spec)
    }

    fn node(&self, peer: PeerIndex, operator: String, validators: usize) -> NodeFacts {
        let Moment { observed, now, spec, .. } = *self;
        let report = observed.peers.get(peer);
        let beacon_report = self.overview.reports.get(usize::from(peer.0)).and_then(Option::as_ref);
        let responsive_since = observed.liveness.responsive_since(peer, now);
        let linked = responsive_since.unwrap_or(now);
        let is_within =
            |seconds: u64, slots: u64| seconds.saturating_mul(1_000) < slots * spec.slot_duration_ms;
        let mut node = NodeFacts {
            operator,
            has_reported: report.is_some(),
            is_connected: observed.connected.contains(&peer),
            is_silent: responsive_since.is_none(),
            has_other_lock: observed.other_locks.contains(&peer),
            reached_through_me: observed.peers.reached_through(peer, self.me),
            says_unable: observed.peers.says_unable(peer),
            has_other_builders: observed.builders.differing.contains(&peer),
            blocks_builders: observed.builders.blocking.contains(&peer),
            lacks_second_client: self.overview.exposure.lacks_second_client
                && beacon_report.is_some_and(|report| report.two_clients),
            runs_charon: observed.peers.runs_charon(peer),
            beacon_node: beacon_report
                .and_then(|report| report.endpoints.iter().map(|endpoint| endpoint.condition).min()),
            ..NodeFacts::default()
        };
        if usize::from(peer.0) == self.me {
            node.age = self.own_age();
            node.is_too_new_to_assess = is_within(seconds_between(observed.started, now), SELF_CHECK_SLOTS);
            node.says_unable = observed.cannot_sign_for_all(validators);
            node.is_waiting = node.age != Age::Settled && observed.is_unproven(validators, now, spec);
            node.last_fork_epoch = Some(spec.last_fork_epoch());
            node.signed = self.signatures_after(Slot(0), peer);
            return node;
        }
        // The peer's signatures of the slot in which the link began may have been sent before.
        node.signed = self.signatures_after(spec.slot_at_ns(linked.0), peer);
        if let Some(report) = report {
            // A peer can claim any start, so its link or its last shutdown has to be as young. A quick restart leaves no gap in the link.
            let shutdown = observed.peers.shutdown(peer);
            let last_break = shutdown.map_or(linked, |it| it.announced_at.max(linked));
            let claimed_s = unix_time(now, spec).saturating_sub(report.started_s);
            let uptime_s = claimed_s.max(seconds_between(last_break, now));
            node.age = age_after(uptime_s, spec);
            node.is_too_new_to_assess = is_within(uptime_s, SELF_CHECK_SLOTS);
            node.is_waiting = report.ability == Some(Ability::Waits);

            let shutdown =
                shutdown.filter(|it| is_within(seconds_between(it.announced_at, now), PLANNED_RESTART_SLOTS));
            node.may_be_restarting = shutdown.is_some();
            node.is_shutting_down = shutdown.is_some_and(|it| it.started_s == report.started_s);

            node.last_fork_epoch = report.last_fork_epoch;
            node.fork_gaps = report.fork_gaps;
            for ScheduledFork { fork, epoch, .. } in forks::to_test(spec, self.epoch()) {
                if report.last_fork_epoch.is_some_and(|last| last < epoch) {
                    node.unscheduled_fork.get_or_insert(fork);
                }
                if !node.runs_charon && report.latest_fork < fork.number() {
                    node.unsupported_fork.get_or_insert(fork);
                }
            }
        }
        node
    }

    /// Returns whether the peer signed at least one attestation in each slot, latest slot first. Covers the slots after `first`. A missing
    /// signature counts only from two slots after its own.
    ///
    /// Omits slots in which no node attested. Also omits slots in which a missing signature is not the peer's fault, for example because
    /// consensus finished too late.
    fn signatures_after(&self, first: Slot, peer: PeerIndex) -> Vec<(Slot, bool)> {
        let mut signed = Vec::new();
        for (duty, steps) in self.observed.history.duties.iter().rev() {
            let has_signed = steps.signers.contains(&peer.0);
            let is_known = has_signed || duty.slot.0 + 1 < self.slot().0;
            if duty.kind == DutyKind::Attester
                && first < duty.slot
                && is_known
                && !steps.signers.is_empty()
                && !steps.are_peers_excused
            {
                signed.push((duty.slot, has_signed));
            }
        }
        signed
    }

    fn blocker(&self, readiness: Readiness) -> Option<Blocker> {
        let observed = self.observed;
        match readiness {
            Readiness::KeysMissing if observed.is_locked_out() => Some(Blocker::KeystoresLocked),
            Readiness::Brake => Some(Blocker::Brake(observed.holds.brake.clone())),
            Readiness::DoppelgangerCheck if observed.holds.is_restored => {
                Some(Blocker::RestoredShares(observed.unconfirming_peers.clone()))
            }
            Readiness::DoppelgangerCheck => observed.holds.gap.map(Blocker::Gap),
            Readiness::LedgerUnwitnessed => observed.holds.rollback_check.map(Blocker::RollbackCheck),
            Readiness::KeysMissing | Readiness::ValidatorClientSilent => {
                let unsigned = observed.unsigned(self.now, self.spec);
                if unsigned.is_empty() { None } else { Some(Blocker::Unsigned(unsigned)) }
            }
            _ => None,
        }
    }

    /// Returns the startup step that the node is waiting for, if that step should finish without the operator's help. `nodes` is the size
    /// of the cluster, and `needed` is the number of nodes that a duty needs.
    ///
    /// Returns `None` if the node is not waiting.
    ///
    /// A wait that might never end, for example because peers are offline, also gives `None`. Such a wait must be shown to the operator as
    /// a problem, and not as normal startup.
    fn wait(&self, readiness: Readiness, nodes: usize, needed: usize) -> Option<Wait> {
        let observed = self.observed;
        let is_connecting = self.own_age() == Age::Connecting;
        // The rollback check runs beside the decryption, and must not hide its progress.
        let wait_for_ledger = |time| observed.opened_keystores.map_or(Wait::Ledger(time), Wait::Keystores);
        match readiness {
            _ if observed.shares.is_fetching() => Some(Wait::NewShares),
            Readiness::SharesExpired if observed.shares.has_just_fetched() => Some(Wait::NewShares),
            Readiness::LedgerUnwitnessed | Readiness::DoppelgangerCheck
                if observed.holds.is_checking_all() =>
            {
                if !observed.holds.is_restored {
                    return Some(Wait::OtherClient);
                }
                // A restored node signs once it sees its peers attest, or once all have confirmed its key shares and the chain is quiet.
                let may_see_peers_attest =
                    observed.connected.len() >= needed && self.own_age() != Age::Settled;
                let is_confirmed = observed.are_shares_confirmed && observed.connected.len() + 1 >= nodes;
                if is_connecting || may_see_peers_attest || is_confirmed {
                    Some(Wait::RestoredShares)
                } else {
                    None
                }
            }
            Readiness::LedgerUnwitnessed => {
                let end = self.end_of_rollback_check();
                if is_connecting || end.is_some() { Some(wait_for_ledger(end)) } else { None }
            }
            Readiness::TooFewPeers if is_connecting => Some(wait_for_ledger(None)),
            Readiness::Ready | Readiness::ForkAhead | Readiness::KeysMissing => {
                observed.opened_keystores.map(Wait::Keystores)
            }
            _ => None,
        }
    }

    /// Returns the Unix time at which the rollback check will let the node attest, even if no more peers reply. That startup check asks the
    /// peers what this node has signed, in case its slashing protection database has lost records.
    ///
    /// Returns `None` if no check is pending or its end is unknown.
    fn end_of_rollback_check(&self) -> Option<u64> {
        let check = self.observed.holds.rollback_check.filter(|check| check.is_time_confirmed)?;
        // Attestations that are still withheld in their first epoch wait for the chain to justify a source.
        let end = [check.votes_from, check.all_from].into_iter().find(|from| *from > self.epoch())?;
        Some(unix_time(Time(self.spec.slot_start_ns(self.spec.first_slot(end))), self.spec))
    }

    /// Returns how many epochs, at least, the chain has gone without finality. The result can be too low, because the justified checkpoint
    /// stands in for the finalized one if there is no recent finality data.
    ///
    /// A stalled beacon node reports old checkpoints even while the chain is finalizing. So only healthy beacon nodes count, and the result
    /// is 0 if there are none.
    fn epochs_without_finality(&self) -> u64 {
        let reports = self.overview.local.iter().map(|own| own.report);
        let healthy: Vec<_> = reports.filter(|report| report.condition == Condition::Healthy).collect();
        if healthy.is_empty() {
            return 0;
        }
        // Nothing after the justified checkpoint is finalized, and the engine knows that checkpoint without a request.
        let checkpoints = healthy.iter().filter_map(|report| report.checkpoints);
        let unjustified =
            checkpoints.map(|seen| seen.target.epoch.0.saturating_sub(seen.source.epoch.0)).min();
        let unfinalized = match self.observed.finality {
            Some((requested_in, finalized)) if requested_in.0 + 1 >= self.epoch().0 => {
                requested_in.0.saturating_sub(finalized.0)
            }
            _ => 0,
        };
        unfinalized.max(unjustified.unwrap_or(0))
    }

    fn failure(&self, attempt: &Attempt, identity: &Identity) -> Option<Failure> {
        let Attempt { component, work, slot, fault, .. } = attempt.clone();
        let position = match &component {
            Component::BeaconNode(name) => {
                self.observed.beacon_endpoints.iter().position(|other| other == name)
            }
            Component::Peer(name) => identity.peers.iter().position(|other| other == name),
            _ => None,
        };
        let time = unix_time(Time(self.spec.slot_start_ns(slot)), self.spec);
        Some(Failure { component, position, work, fault: fault?, slot, time })
    }
}

fn age_after(seconds: u64, spec: &Spec) -> Age {
    if seconds < CONNECTING_S {
        Age::Connecting
    } else if seconds < WAITING_EPOCHS * spec.slots_per_epoch * spec.slot_duration_ms / 1_000 {
        Age::Waiting
    } else {
        Age::Settled
    }
}

fn seconds_between(from: Time, until: Time) -> u64 {
    u64::try_from(until.0.saturating_sub(from.0) / 1_000_000_000).unwrap_or(0)
}

fn unix_time(time: Time, spec: &Spec) -> u64 {
    spec.genesis.genesis_time.saturating_add_signed(time.0 / 1_000_000_000)
}

/// Returns each node's display name, in operator order.
pub(crate) fn operators(identity: &Identity, me: usize, observed: &Observations) -> Vec<String> {
    roster(identity, me, observed).all().iter().map(ToString::to_string).collect()
}

pub(crate) fn roster(identity: &Identity, me: usize, observed: &Observations) -> Roster {
    let operator = |(index, name): (u8, &String)| {
        let is_me = usize::from(index) == me;
        let nickname =
            if is_me { identity.nickname.clone() } else { observed.peers.nickname(PeerIndex(index)) };
        OperatorName::at(index).nickname(&nickname).peer_name(name)
    };
    (0..=u8::MAX).zip(&identity.peers).map(operator).collect()
}

fn tallies(history: &History, kind: DutyKind, now: Slot, is_in_outage: impl Fn(Slot) -> bool) -> Vec<Tally> {
    let ended = history.duties.iter().rev().filter(|(duty, steps)| {
        duty.kind == kind
            && steps.excused < steps.expected
            && !matches!(steps.outcome(duty.slot, now), Outcome::Open | Outcome::None)
    });
    // While the chain leaves signatures out, only a block that includes one shows that this has ended.
    let needs_proof = ended.clone().any(|(_, steps)| steps.inclusion.left_out > 0);
    let tally = |(duty, steps): (&duty::Duty, &Steps)| Tally {
        slot: duty.slot,
        succeeded: steps.succeeded().min(steps.expected - steps.excused),
        expected: steps.expected - steps.excused,
        reason: steps.missed.iter().copied().find(|reason| *reason != Reason::ValidatorSlashed),
        stall: steps.stalled_at(kind),
        is_awaited: matches!(kind, DutyKind::Attester | DutyKind::SyncMessage)
            && steps.done + steps.excused >= steps.expected
            && steps.inclusion.included + steps.inclusion.left_out < steps.done
            && (needs_proof || now.0 <= duty.slot.0 + INCLUSION_SLOTS),
        is_left_out: steps.inclusion.left_out > 0,
        is_unknown: steps.outcome(duty.slot, now) == Outcome::Unknown,
        is_signed: steps.complete.is_some(),
        is_in_outage: is_in_outage(duty.slot),
        needs_relay: steps.needs_relay,
        away: steps.away.clone(),
    };
    ended.map(tally).collect()
}

#[cfg(test)]
mod tests {
    use duty::{Duty, StartCheck};

    use super::*;
    use crate::facts::OpenedKeystores;
    use crate::history::Inclusion;
    use crate::samples::spec;

    /// The wait of one of four nodes, so many seconds after its start at genesis.
    fn wait(observed: &Observations, readiness: Readiness, age_s: i64) -> Option<Wait> {
        let now = Time(0).plus_ms(1_000 * age_s);
        Moment { observed, overview: &Overview::default(), me: 0, now, spec: &spec() }.wait(readiness, 4, 3)
    }

    #[test]
    fn a_coming_sync_committee_counts_until_it_ends() {
        let mut observed = Observations::new(0, Time(0));
        observed.sync_membership_end = Some(Epoch(16));
        let counts = |epoch| {
            let now = Time(spec().slot_start_ns(spec().first_slot(Epoch(epoch))));
            Facts::gather(&Identity::default(), 0, &observed, now, &spec()).is_in_sync_committee
        };
        assert_eq!([1, 15, 16].map(counts), [true, true, false]);
    }

    #[test]
    fn the_rollback_check_belongs_to_the_start_only_while_it_has_an_end() {
        let unwitnessed = |is_time_confirmed, age_s| {
            let mut observed = Observations::new(2, Time(0));
            observed.holds.rollback_check = Some(StartCheck {
                response_count: 0,
                needed: 2,
                is_time_confirmed,
                blocks_from: Slot(1),
                votes_from: Epoch(1),
                all_from: Epoch(3),
            });
            wait(&observed, Readiness::LedgerUnwitnessed, age_s)
        };
        assert_eq!([unwitnessed(false, 5), unwitnessed(false, 60)], [Some(Wait::Ledger(None)), None]);
        assert_eq!(
            [60, 100, 300].map(|age_s| unwitnessed(true, age_s)),
            [Some(Wait::Ledger(Some(96))), Some(Wait::Ledger(Some(288))), None]
        );
    }

    #[test]
    fn a_restored_node_needs_its_operator_only_if_its_peers_cannot_end_its_wait() {
        for (is_restored, are_shares_confirmed, peers, age_s, expected) in [
            (false, false, 0, 600, Some(Wait::OtherClient)),
            (true, false, 0, 5, Some(Wait::RestoredShares)),
            (true, true, 3, 600, Some(Wait::RestoredShares)),
            (true, false, 3, 60, Some(Wait::RestoredShares)),
            (true, false, 3, 600, None),
            (true, false, 2, 60, None),
        ] {
            let mut observed = Observations::new(2, Time(0));
            observed.holds.unchecked.are_all = true;
            observed.holds.is_restored = is_restored;
            observed.are_shares_confirmed = are_shares_confirmed;
            observed.set_connected((1..=peers).map(PeerIndex).collect(), Time(0));
            assert_eq!(
                wait(&observed, Readiness::DoppelgangerCheck, age_s),
                expected,
                "{peers} peers, {age_s} s"
            );
        }
    }

    #[test]
    fn the_decryption_is_shown_unless_something_worse_stops_the_node() {
        let opened = OpenedKeystores { ready: 1, all: 2 };
        let mut observed = Observations::new(2, Time(0));
        observed.opened_keystores = Some(opened);
        for (readiness, age_s) in
            [(Readiness::LedgerUnwitnessed, 5), (Readiness::Ready, 60), (Readiness::KeysMissing, 60)]
        {
            assert_eq!(wait(&observed, readiness, age_s), Some(Wait::Keystores(opened)));
        }
        assert_eq!(wait(&observed, Readiness::BeaconNodeDown, 60), None);
    }

    #[test]
    fn the_misses_of_unchecked_validators_count_only_after_a_restore() {
        let key = cluster::GroupKey(eth::PublicKeyBytes([1; 48]));
        let unchecked =
            duty::Unchecked { validators: std::sync::Arc::new([key].into()), ..Default::default() };

        for is_restored in [false, true] {
            let mut observed = Observations::new(0, Time(0));
            observed.set_holds(duty::Holds {
                is_restored,
                unchecked: unchecked.clone(),
                ..Default::default()
            });
            let expected = duty::EngineEvent::Expected { duty: Duty::new(Slot(1), DutyKind::Attester), key };
            observed.note_event(&expected, PeerIndex(0), Time(spec().slot_start_ns(Slot(1))), &spec());

            let missed = tallies(&observed.history, DutyKind::Attester, Slot(9), |_| false);
            assert_eq!(missed.len(), usize::from(is_restored));
        }
    }

    #[test]
    fn only_votes_that_are_over_count_and_only_those_that_reach_the_chain_succeed() {
        let succeeded = |done, left_out, now| {
            let inclusion = Inclusion { left_out, ..Inclusion::default() };
            let steps = Steps { expected: 1, done, inclusion, ..Steps::default() };
            let duties = [(Duty::new(Slot(1), DutyKind::Attester), steps)].into();
            let tallies =
                tallies(&History { duties, ..History::default() }, DutyKind::Attester, Slot(now), |_| false);
            tallies.first().map(|tally| tally.succeeded)
        };
        assert_eq!(
            [succeeded(1, 0, 9), succeeded(1, 1, 9), succeeded(0, 0, 9), succeeded(0, 0, 1)],
            [Some(1), Some(0), Some(0), None]
        );
    }
}
