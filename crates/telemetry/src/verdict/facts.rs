//! What the verdict follows from, at one moment.

use std::collections::BTreeMap;

use beacon::api::ValidatorStatus;
use cluster::OperatorName;
use duty::beacon_nodes::{BeaconReport, Condition};
use duty::{DutyKind, Time};
use eth::{Slot, Spec};
use qbft::PeerIndex;

use crate::history::{Known, Outcome, Steps};
use crate::metrics::Identity;
use crate::status::{Readiness, Status};

#[derive(Clone, Debug)]
pub(crate) struct Facts {
    pub(crate) me: usize,
    /// How many nodes a signature needs.
    pub(crate) needed: usize,
    pub(crate) nodes: Vec<NodeFacts>,
    pub(crate) readiness: Readiness,
    /// The readiness in words.
    pub(crate) explanation: String,
    /// This node's beacon nodes by their names without secrets.
    pub(crate) beacon_nodes: Vec<(String, Condition)>,
    pub(crate) is_split: bool,
    /// The lock's validators.
    pub(crate) validators: usize,
    pub(crate) active: usize,
    pub(crate) slashed: usize,
    /// Where the validators stand that are not active, in brackets. With the active ones they add up to all.
    pub(crate) inactive: String,
    /// The attestations of the last epochs that are over, by slot, the latest first.
    pub(crate) attestations: Vec<Tally>,
    pub(crate) blocks: Vec<Tally>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct NodeFacts {
    pub(crate) operator: String,
    pub(crate) is_connected: bool,
    pub(crate) is_silent: bool,
    /// Whether its lock differs from this node's, and no switch explains that. With other key shares it is not connected either.
    pub(crate) has_other_lock: bool,
    /// Whether it has reported that it cannot do its duties.
    pub(crate) says_unable: bool,
    /// The condition of its best beacon node, if it has reported one.
    pub(crate) beacon_node: Option<Condition>,
    /// Whether it has signed, for the slots in which others have attested while it was linked to this node, the latest first.
    pub(crate) signed: Vec<(Slot, bool)>,
}

/// The signatures of one duty.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tally {
    pub(crate) slot: Slot,
    pub(crate) succeeded: usize,
    pub(crate) expected: usize,
    /// The code of a reason why some were missed, once the engine has named one.
    pub(crate) reason: Option<&'static str>,
    /// Whether some were published, and the chain lacks them.
    pub(crate) is_left_out: bool,
}

impl Facts {
    /// Reads the status. It locks the history.
    pub(crate) fn gather(identity: &Identity, me: usize, status: &Status, now: Time, spec: &Spec) -> Facts {
        let (readiness, slot) = (status.readiness(now, spec), spec.slot_at_ns(now.0));
        let explanation = status.explain(readiness, now, spec);
        let operators = operators(identity, me, status);
        let (names, overview) = status.beacon_nodes();
        let overview = overview.unwrap_or_default();
        let mut known = status.history.known();
        known.activate(spec.epoch_of(slot));
        let node = |(peer, operator): (PeerIndex, String)| {
            let since = status.liveness.answers_since(peer, now);
            // Its signatures of the slot in which the link began may have been sent before.
            let linked =
                if usize::from(peer.0) == me { Slot(0) } else { spec.slot_at_ns(since.unwrap_or(now).0) };
            let counts = |at: Slot, steps: &Steps| {
                linked < at && at.0 + 1 < slot.0 && !steps.signers.is_empty() && !steps.are_peers_excused
            };
            let attested = known.duties.iter().rev().filter(|(duty, _)| duty.kind == DutyKind::Attester);
            NodeFacts {
                operator,
                is_connected: known.connected.contains(&peer),
                is_silent: since.is_none(),
                has_other_lock: status.has_other_lock(peer),
                says_unable: status.peers.get(peer).is_some_and(|report| report.is_able == Some(false)),
                beacon_node: overview.reports.get(usize::from(peer.0)).and_then(best_condition),
                signed: attested
                    .filter(|(duty, steps)| counts(duty.slot, steps))
                    .map(|(duty, steps)| (duty.slot, steps.signers.contains(&peer.0)))
                    .collect(),
            }
        };
        let states = known.validators.iter().map(|validator| validator.status);
        Facts {
            me,
            needed: identity.threshold.max(qbft::quorum(operators.len())),
            nodes: (0..=u8::MAX).map(PeerIndex).zip(operators).map(node).collect(),
            readiness,
            explanation,
            beacon_nodes: names
                .into_iter()
                .zip(overview.local.iter().map(|own| own.report.condition))
                .collect(),
            is_split: !overview.split.is_empty(),
            validators: identity.validators,
            active: states.clone().filter(|status| status.is_active() && !status.is_slashed()).count(),
            slashed: states.filter(|status| status.is_slashed()).count(),
            inactive: inactive(&known, identity.validators),
            attestations: tallies(&known, DutyKind::Attester, slot),
            blocks: tallies(&known, DutyKind::Proposer, slot),
        }
    }
}

/// What people read of each node, in the operators' order.
pub(crate) fn operators(identity: &Identity, me: usize, status: &Status) -> Vec<String> {
    let operator = |(index, name): (u8, &String)| {
        let is_me = usize::from(index) == me;
        let nickname =
            if is_me { identity.nickname.clone() } else { status.peers.nickname(PeerIndex(index)) };
        OperatorName::at(index).nickname(&nickname).peer_name(name).to_string()
    };
    (0..=u8::MAX).zip(&identity.peers).map(operator).collect()
}

fn best_condition(report: &Option<BeaconReport>) -> Option<Condition> {
    report.as_ref()?.endpoints.iter().map(|endpoint| endpoint.condition).min()
}

fn inactive(known: &Known, all: usize) -> String {
    let mut stages = BTreeMap::new();
    for validator in &known.validators {
        let stage = match validator.status {
            ValidatorStatus::ActiveOngoing | ValidatorStatus::ActiveExiting => continue,
            ValidatorStatus::PendingInitialized => "deposited but not yet queued for activation",
            ValidatorStatus::PendingQueued => "queued for activation",
            status if status.is_slashed() => "slashed",
            _ => "exited",
        };
        *stages.entry(stage).or_insert(0) += 1;
    }
    let unlisted = match known.are_validators_told {
        true => "without a processed deposit: `phalanx deposit check` tells whether one is in the queue",
        false => "not yet reported by the beacon node",
    };
    let stages = stages.into_iter().chain([(unlisted, all.saturating_sub(known.validators.len()))]);
    let stages: Vec<String> =
        stages.filter(|(_, number)| *number > 0).map(|(stage, number)| format!("{number} {stage}")).collect();
    if stages.is_empty() { String::new() } else { format!(" ({})", stages.join(", ")) }
}

fn tallies(known: &Known, kind: DutyKind, now: Slot) -> Vec<Tally> {
    let ended = known.duties.iter().rev().filter(|(duty, steps)| {
        duty.kind == kind && !matches!(steps.outcome(duty.slot, now), Outcome::Open | Outcome::None)
    });
    let tally = |(duty, steps): (&duty::Duty, &Steps)| Tally {
        slot: duty.slot,
        succeeded: steps.succeeded(),
        expected: steps.expected,
        reason: steps.missed.first().copied(),
        is_left_out: steps.inclusion.left_out > 0,
    };
    ended.map(tally).collect()
}

#[cfg(test)]
mod tests {
    use beacon::api::Validator;
    use duty::Duty;

    use super::*;
    use crate::history::Inclusion;

    #[test]
    fn the_stages_of_the_validators_add_up_to_all() {
        let validator = |(status, epoch)| Validator {
            index: eth::ValidatorIndex(0),
            pubkey: eth::PublicKeyBytes([1; 48]),
            status,
            balance: 0,
            activation_epoch: Some(eth::Epoch(epoch)),
            details: Default::default(),
        };
        let listed = [
            (ValidatorStatus::PendingQueued, 5),
            (ValidatorStatus::PendingQueued, 6),
            (ValidatorStatus::WithdrawalDone, 1),
        ];
        let mut known =
            Known { validators: listed.map(validator).into(), are_validators_told: true, ..Known::default() };
        known.activate(eth::Epoch(5));
        assert_eq!(
            inactive(&known, 5),
            " (1 exited, 1 queued for activation, 2 without a processed deposit: `phalanx deposit check` tells whether one is in \
             the queue)"
        );
    }

    #[test]
    fn only_votes_that_are_over_count_and_only_those_that_reach_the_chain_succeed() {
        let succeeded = |done, left_out, now| {
            let inclusion = Inclusion { left_out, ..Inclusion::default() };
            let steps = Steps { expected: 1, done, inclusion, ..Steps::default() };
            let duties = [(Duty::new(Slot(1), DutyKind::Attester), steps)].into();
            let tallies = tallies(&Known { duties, ..Known::default() }, DutyKind::Attester, Slot(now));
            tallies.first().map(|tally| tally.succeeded)
        };
        assert_eq!(
            [succeeded(1, 0, 9), succeeded(1, 1, 9), succeeded(0, 0, 9), succeeded(0, 0, 1)],
            [Some(1), Some(0), Some(0), None]
        );
    }
}
