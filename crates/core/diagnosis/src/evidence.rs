//! Decides whether a problem is really over, so that its alert can be resolved.
//!
//! A problem can drop out of the diagnosis without being fixed: the node restarts and forgets it, the affected component stops reporting,
//! or a worse problem hides it. So resolving an alert also needs evidence of recovery, such as an offline peer being connected again.

use duty::DutyKind;
use duty::beacon_nodes::Condition;

use crate::facts::{Age, Facts};
use crate::findings::remembered;
use crate::losses::is_missed;
use crate::readiness::Readiness;
use crate::removed::RemovedState;
use crate::risk::{Degradation, Risk};
use crate::status::{NodeState, Subject, Verdict};

/// Returns true if there is good evidence that the node of the operator at index `position` can perform its duties:
///
/// - `verdict` rates the node as able.
/// - The node does not report that it is unable or still starting.
/// - The node has run for `SELF_CHECK_SLOTS` slots, long enough to notice its own problems.
///
/// If the cluster has no operator at `position`, there is nothing to prove, and the result is true.
pub fn is_proven_able(position: usize, facts: &Facts, verdict: &Verdict) -> bool {
    let Some((node, assessed)) = facts.nodes.get(position).zip(verdict.nodes.get(position)) else {
        return true;
    };
    assessed.state == NodeState::Able && !node.says_unable && !node.is_waiting && !node.is_too_new_to_assess
}

/// Returns true if there is positive evidence that the problem identified by `subject` is over, for example that an offline peer is
/// connected again.
///
/// A true result alone is not enough to resolve an alert. The caller must also check that the problem is missing from the current
/// diagnosis.
pub fn is_proven_over(subject: Subject, facts: &Facts, verdict: &Verdict) -> bool {
    // The brake and an unsupported fork hide other problems.
    if facts.nodes[facts.me].is_too_new_to_assess
        || facts.readiness == Readiness::Brake
        || facts.is_fork_unsupported()
    {
        return false;
    }
    // So does a present problem with a remembered failure.
    if remembered(facts).iter().any(|finding| finding.key == subject) {
        return false;
    }

    let is_reached = |position: usize| {
        position == facts.me
            || facts.nodes.get(position).is_none_or(|node| node.is_connected && !node.is_silent)
    };
    let positions = || 0..facts.nodes.len();
    let sees_cluster = positions().filter(|position| is_reached(*position)).count() >= facts.needed;
    let sees_chain = facts.beacon_nodes.iter().any(|(_, condition)| *condition == Condition::Healthy);
    let has_signed = |position: usize| {
        facts.active == 0
            || facts.nodes.get(position).is_none_or(|node| matches!(node.signed[..], [(_, true), ..]))
    };

    match subject {
        Subject::Standstill => {
            positions().filter(|position| is_proven_able(*position, facts, verdict)).count() >= facts.needed
        }
        Subject::NotReady => is_proven_able(facts.me, facts, verdict),
        Subject::Peer(position) | Subject::Risk(Risk::PeerRunsTwice(position)) => is_reached(position),
        Subject::PeerSigning(position) | Subject::Risk(Risk::WrongSignatures(position)) => {
            has_signed(position)
        }
        Subject::Loss(DutyKind::Attester) => {
            facts.active == 0 || facts.attestations.first().is_some_and(|latest| !is_missed(latest))
        }
        Subject::Rewards => facts.earning.shortfall.is_none(),

        // The finding of a beacon node without peers can hide a split.
        Subject::Split => sees_cluster && sees_chain && !facts.is_split,
        Subject::TwoClientRule => sees_cluster && sees_chain,
        Subject::OwnLock | Subject::Relayed | Subject::Relaying | Subject::Risk(Risk::SecondNode) => {
            sees_cluster
        }
        Subject::Stall => sees_chain && verdict.margin.able >= facts.needed,
        // The count is zero unless a healthy beacon node has reported one.
        Subject::Finality => facts.epochs_without_finality > 0,
        Subject::Degradation(Degradation::BlockSearch) => {
            let is_tested = facts.ruled_out.contains(&subject) || facts.nodes[facts.me].age == Age::Settled;
            is_tested && !facts.degradations.contains_key(&Degradation::BlockSearch)
        }
        Subject::Degradation(Degradation::Events(position)) => {
            facts.beacon_nodes.get(position).is_none_or(|(_, condition)| *condition != Condition::Down)
        }

        Subject::LidoFees => !facts.stages.is_empty(),
        Subject::BuilderSetting => facts.lacks_builder_setting == Some(false),
        Subject::Permissions => facts.exposed_secrets.is_some(),
        Subject::PqKeyFiles | Subject::PqKeyLife => facts.pq_keys.is_some(),
        Subject::PqRegistration => facts.pq_keys.as_ref().is_some_and(|keys| {
            !keys.registrations.is_empty()
                && !keys.registrations.contains_key(&crate::pq_keys::Registration::Unknown)
        }),
        Subject::RemovedValidator => facts
            .removed
            .as_ref()
            .is_some_and(|all| all.iter().all(|validator| validator.state != RemovedState::Unknown)),
        Subject::Disk => facts.free_bytes.is_some(),
        Subject::ForkReadiness => !facts.is_fork_test_pending,
        // The warning also disappears once the key shares have expired, but that is no recovery.
        Subject::SharesEnd => facts.readiness != Readiness::SharesExpired,
        Subject::Risk(Risk::OtherClient) => facts.readiness.is_ready(),
        // A settled node has tried everything that it is configured to do.
        Subject::Risk(_) | Subject::Degradation(_) => {
            facts.ruled_out.contains(&subject) || facts.nodes[facts.me].age == Age::Settled
        }
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use eth::Slot;

    use super::*;
    use crate::attempts::{Fault, Miss};
    use crate::diagnose;
    use crate::rewards::Shortfall;
    use crate::risk::StoredFile;
    use crate::samples::{fail, healthy, tally};

    type Change = fn(&mut Facts);

    const CUT_OFF: Change = |facts| (facts.nodes[2].is_connected, facts.nodes[3].is_silent) = (false, true);
    const BEACON_NODE_DOWN: Change = |facts| facts.beacon_nodes[0].1 = Condition::Down;
    const RESTARTED: Change = |facts| facts.nodes[0].age = Age::Waiting;
    const WATERMARKS: Subject = Subject::Risk(Risk::Unstored(StoredFile::Watermarks));

    fn is_over_after(subject: Subject, changes: &[Change]) -> bool {
        let mut facts = Facts { free_bytes: Some(u64::MAX), epochs_without_finality: 2, ..healthy(4) };
        changes.iter().for_each(|change| change(&mut facts));
        is_proven_over(subject, &facts, &diagnose(&facts))
    }

    #[test]
    fn a_problem_is_over_in_a_healthy_cluster_but_not_while_its_evidence_is_missing() {
        let one_offline: Change = |facts| facts.nodes[3].is_connected = false;
        let missing_evidence: [(Subject, &[Change]); 27] = [
            (Subject::Fork, &[|facts| facts.nodes[0].is_too_new_to_assess = true]),
            (Subject::Fork, &[|facts| facts.readiness = Readiness::Brake]),
            (Subject::Loss(DutyKind::Proposer), &[|facts| fail(facts, Fault::Missed(Miss::LeftOut))]),
            (Subject::Standstill, &[one_offline, |facts| facts.nodes[1].is_too_new_to_assess = true]),
            (Subject::Standstill, &[one_offline, |facts| facts.nodes[1].is_waiting = true]),
            (Subject::NotReady, &[|facts| facts.nodes[0].says_unable = true]),
            (Subject::Peer(2), &[CUT_OFF]),
            (Subject::Peer(3), &[CUT_OFF]),
            (Subject::PeerSigning(1), &[|facts| facts.nodes[1].signed.clear()]),
            (
                Subject::Risk(Risk::WrongSignatures(1)),
                &[|facts| facts.nodes[1].signed = vec![(Slot(9), false)]],
            ),
            (Subject::Loss(DutyKind::Attester), &[|facts| facts.attestations.clear()]),
            (Subject::Loss(DutyKind::Attester), &[|facts| facts.attestations = vec![tally(9, 0)]]),
            (
                Subject::Rewards,
                &[|facts| facts.earning.shortfall = Some(Shortfall { attestations: 9, lost_percent: 9 })],
            ),
            (Subject::Split, &[CUT_OFF]),
            (Subject::Split, &[BEACON_NODE_DOWN]),
            (Subject::TwoClientRule, &[CUT_OFF]),
            (Subject::TwoClientRule, &[BEACON_NODE_DOWN]),
            (Subject::OwnLock, &[CUT_OFF]),
            (Subject::Stall, &[CUT_OFF]),
            (Subject::Stall, &[BEACON_NODE_DOWN]),
            (Subject::Finality, &[|facts| facts.epochs_without_finality = 0]),
            (Subject::Degradation(Degradation::Events(0)), &[BEACON_NODE_DOWN]),
            (Subject::Disk, &[|facts| facts.free_bytes = None]),
            (Subject::ForkReadiness, &[|facts| facts.is_fork_test_pending = true]),
            (Subject::SharesEnd, &[|facts| facts.readiness = Readiness::SharesExpired]),
            (Subject::Risk(Risk::OtherClient), &[|facts| facts.readiness = Readiness::DoppelgangerCheck]),
            (WATERMARKS, &[RESTARTED]),
        ];

        for (row, (subject, changes)) in missing_evidence.into_iter().enumerate() {
            assert!(is_over_after(subject, &[]), "row {row}");
            assert!(!is_over_after(subject, changes), "row {row}");
        }
    }

    #[test]
    fn a_repair_needs_no_attestation_and_no_fourth_node_to_count() {
        let no_attestation_yet: Change = |facts| {
            facts.attestations.clear();
            facts.nodes.iter_mut().for_each(|node| node.signed.clear());
            facts.nodes[3].is_connected = false;
        };
        for subject in
            [Subject::Standstill, Subject::NotReady, Subject::Peer(1), Subject::Split, Subject::Stall]
        {
            assert!(is_over_after(subject, &[RESTARTED, no_attestation_yet]), "{subject:?}");
        }

        assert!(is_over_after(WATERMARKS, &[RESTARTED, |facts| facts.ruled_out.push(WATERMARKS)]));
        for subject in [Subject::PeerSigning(1), Subject::Loss(DutyKind::Attester)] {
            assert!(is_over_after(subject, &[no_attestation_yet, |facts| facts.active = 0]), "{subject:?}");
        }
    }

    #[test]
    fn without_a_quorum_a_peer_is_not_blamed_for_its_report_but_is_not_proven_either() {
        let reports: [Change; 2] =
            [|facts| facts.nodes[1].says_unable = true, |facts| facts.nodes[1].is_waiting = true];
        for report in reports {
            let mut facts = healthy(4);
            CUT_OFF(&mut facts);
            report(&mut facts);

            let verdict = diagnose(&facts);
            assert_eq!(verdict.nodes[1].state, NodeState::Able);
            assert!(!is_proven_able(1, &facts, &verdict));
        }
    }
}
