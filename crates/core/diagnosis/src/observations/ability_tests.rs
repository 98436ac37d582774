//! Tests the path from observations to the assessment of who can sign, for this node and for a peer. An epoch has eight slots.

use duty::beacon_nodes::{Checkpoints, Condition};
use duty::{Duty, DutyKind, PartialSet};
use eth::{Checkpoint, PublicKeyBytes, Root, Slot};
use wire::charon::{Ability, PeerInfo};

use super::tests::{keystores_of, validator};
use super::*;
use crate::facts::NodeFacts;
use crate::history::{ChainValidator, Steps};
use crate::samples::{degraded, spec};
use crate::status::{NodeStatus, Outcome};
use crate::{Facts, Identity, own_ability, review};

const KEY: GroupKey = GroupKey(PublicKeyBytes([1; 48]));
const PEER: PeerIndex = PeerIndex(1);

type Change = fn(&mut Observations);

fn at(slot: i64) -> Time {
    Time(slot * 12_000_000_000)
}

fn identity(validators: usize) -> Identity {
    Identity { threshold: 3, validators, peers: vec![String::new(); 4], ..Identity::default() }
}

/// A node of four that has started in slot 0, with an active validator and a validator client that sends requests.
fn started() -> Observations {
    let mut observed = Observations::new(2, at(0));
    observed.set_connected([1, 2, 3].map(PeerIndex).into(), at(0));
    observed.client_seen_at = at(1_000);
    observed.history.set_validators(
        [ChainValidator {
            index: eth::ValidatorIndex(0),
            key: KEY.0,
            status: "active_ongoing",
            balance_gwei: 0,
            is_active: true,
            activates_in: None,
            is_slashed: false,
        }]
        .into(),
    );
    observed
}

fn facts(observed: &Observations, slot: i64) -> Facts {
    Facts::gather(&identity(1), 0, observed, at(slot), &spec())
}

const OWN_KEYSTORE: Change = |observed| observed.signers = Some(keystores_of(KEY));
const SENDS_PARTIALS: Change = |observed| {
    let set = PartialSet { duty: Duty::new(Slot(1), DutyKind::PrepareAggregator), partials: BTreeMap::new() };
    observed.note_own_partials(&set, &spec());
};
const CLIENT_SUBMITS: Change = |observed| observed.has_submitted = true;

#[test]
fn a_validator_client_counts_from_its_first_signature_and_a_keystore_at_once() {
    let cases: [(&[Change], i64, Ability); 6] = [
        (&[], 5, Ability::Waits),
        (&[SENDS_PARTIALS], 5, Ability::Waits),
        (&[CLIENT_SUBMITS, SENDS_PARTIALS], 5, Ability::Signs),
        (&[OWN_KEYSTORE], 5, Ability::Signs),
        (&[|observed| observed.history.set_validators([].into())], 5, Ability::Signs),
        // The cluster may have decided nothing to sign. By now, the readiness would show a fault of the client.
        (&[], 24, Ability::Signs),
    ];
    for (row, (changes, slot, expected)) in cases.into_iter().enumerate() {
        let mut observed = started();
        changes.iter().for_each(|change| change(&mut observed));
        assert_eq!(own_ability(&facts(&observed, slot)), expected, "row {row}");
    }
}

/// Remote signers that have never listed a key share.
struct NoShares;

impl OwnSigners for NoShares {
    fn has_share_of(&self, _: &GroupKey) -> bool {
        false
    }

    fn name_for(&self, _: &GroupKey) -> String {
        "the remote signer".to_owned()
    }

    fn validator_count(&self) -> usize {
        0
    }

    fn includes(&self, _: &str) -> bool {
        true
    }

    fn depends_on(&self, _: &BTreeSet<String>) -> bool {
        false
    }
}

#[test]
fn a_signer_that_has_been_unreachable_since_the_start_makes_the_node_unable() {
    let silent: Change = |observed| _ = observed.silent_signers.insert("the remote signer".to_owned());
    let cases: [(&[Change], Ability); 5] = [
        (&[], Ability::Waits),
        (&[silent], Ability::Unable),
        (&[|observed| observed.has_validator_api = false], Ability::Unable),
        (&[silent, |observed| observed.starting_signers = 1], Ability::Waits),
        (&[silent, CLIENT_SUBMITS, SENDS_PARTIALS], Ability::Signs),
    ];
    for (row, (changes, expected)) in cases.into_iter().enumerate() {
        let mut observed = Observations { signers: Some(Arc::new(NoShares)), ..started() };
        changes.iter().for_each(|change| change(&mut observed));
        assert_eq!(own_ability(&facts(&observed, 5)), expected, "row {row}");
    }
}

#[test]
fn only_a_validator_with_duties_needs_a_key_share() {
    use crate::validator_status::Stage;

    for (key, stage, expected) in
        [(1, Stage::Active, false), (2, Stage::Exited, false), (2, Stage::Exiting, true)]
    {
        let mut observed = Observations { has_validator_api: false, ..started() };
        OWN_KEYSTORE(&mut observed);
        observed.validators = Arc::new(vec![validator(key, stage)]);
        assert_eq!(observed.cannot_sign_for_all(2), expected, "{stage:?}");
    }
}

#[test]
fn the_start_limits_count_before_the_engine_has_withheld_anything() {
    // Blocks pass from slot 18 on, attestations with a source of at least epoch 1 from epoch 3 on, and all others from epoch 4 on.
    for (slot, source, is_limited) in [(17, 1, true), (18, 1, false), (31, 0, true), (32, 0, false)] {
        let mut overview = degraded();
        let checkpoint = Checkpoint { epoch: Epoch(source), root: Root::ZERO };
        overview.local[0].report.checkpoints = Some(Checkpoints { source: checkpoint, target: checkpoint });

        let mut observed = Observations { beacon_overview: Some(overview.into()), ..started() };
        OWN_KEYSTORE(&mut observed);
        observed.holds.rollback_check = Some(duty::StartCheck {
            response_count: 0,
            needed: 2,
            is_time_confirmed: true,
            blocks_from: Slot(18),
            votes_from: Epoch(3),
            all_from: Epoch(4),
        });
        assert_eq!(observed.is_unproven(1, at(slot), &spec()), is_limited, "{slot}");
    }
}

#[test]
fn a_node_is_starting_for_the_slot_in_which_it_cannot_vote() {
    let mut observed = Observations { started: at(5).plus_ms(2_000), ..started() };
    OWN_KEYSTORE(&mut observed);

    assert!(observed.is_unproven(1, at(5).plus_ms(11_000), &spec()));
    assert!(!observed.is_unproven(1, at(6), &spec()));

    observed.history.set_validators([].into());
    assert!(!observed.is_unproven(1, at(5).plus_ms(11_000), &spec()), "there is nothing to vote on");
}

fn report(started_slot: i64, ability: Option<Ability>, is_able: bool) -> PeerInfo {
    PeerInfo { started_at_ns: at(started_slot).0, ability, is_able: Some(is_able), ..PeerInfo::default() }
}

fn peer(observed: &Observations, slot: i64) -> NodeFacts {
    facts(observed, slot).nodes.swap_remove(1)
}

#[test]
fn a_peer_is_unable_if_either_field_says_so_unless_it_waits() {
    for (ability, is_able, expected) in [
        (None, true, (false, false)),
        (None, false, (true, false)),
        (Some(Ability::Signs), true, (false, false)),
        (Some(Ability::Signs), false, (true, false)),
        (Some(Ability::Waits), false, (false, true)),
        (Some(Ability::Unable), true, (true, false)),
    ] {
        let mut observed = started();
        observed.peers.insert(PEER, &report(0, ability, is_able));
        let peer = peer(&observed, 5);
        assert_eq!((peer.says_unable, peer.is_waiting), expected, "{ability:?}");
    }
}

#[test]
fn a_shutdown_ends_with_the_next_process_which_is_too_new_to_assess_for_six_slots() {
    let mut observed = started();
    observed.peers.insert(PEER, &report(0, Some(Ability::Signs), true));
    observed.peers.note_shutdown(PEER, at(40));
    observed.peers.insert(PEER, &report(0, Some(Ability::Signs), true));
    assert!(peer(&observed, 40).is_shutting_down);

    observed.peers.insert(PEER, &report(45, Some(Ability::Signs), true));
    assert!(!peer(&observed, 45).is_shutting_down);
    assert_eq!([50, 51].map(|slot| peer(&observed, slot).is_too_new_to_assess), [true, false]);
    assert_eq!([59, 60].map(|slot| peer(&observed, slot).may_be_restarting), [true, false]);
    assert_eq!([5, 6].map(|slot| facts(&observed, slot).nodes[0].is_too_new_to_assess), [true, false]);
}

#[test]
fn a_restart_between_two_looks_at_the_link_makes_a_peer_young() {
    for (has_announced, expected) in
        [(true, crate::facts::Age::Connecting), (false, crate::facts::Age::Settled)]
    {
        let mut observed = started();
        observed.liveness.look([(PEER, 1)].into_iter(), at(0));
        observed.peers.insert(PEER, &report(0, Some(Ability::Signs), true));
        if has_announced {
            observed.peers.note_shutdown(PEER, at(400));
        }

        observed.peers.insert(PEER, &report(400, Some(Ability::Waits), true));
        assert_eq!(peer(&observed, 400).age, expected);
    }
}

#[test]
fn only_a_success_rules_a_problem_out_and_only_a_result_ends_a_pending_test() {
    let mut observed = started();
    observed.note_risk(Risk::Keymanager, true);
    observed.forks.expect(ForkTest::BuilderKeys);
    assert!(facts(&observed, 5).ruled_out.is_empty() && facts(&observed, 5).is_fork_test_pending);

    for _ in 0..2 {
        observed.note_risk(Risk::Keymanager, false);
        observed.note_degradation(Degradation::Registrations, None);
    }
    observed.forks.replace(ForkTest::BuilderKeys, &[]);
    let facts = facts(&observed, 5);
    assert_eq!(
        facts.ruled_out,
        [Subject::Risk(Risk::Keymanager), Subject::Degradation(Degradation::Registrations)]
    );
    assert!(!facts.is_fork_test_pending);
}

/// A node that has published neither an attestation nor an aggregate in slot 10.
fn with_unpublished_duties() -> Observations {
    let mut observed = started();
    for kind in [DutyKind::Attester, DutyKind::Aggregator] {
        observed.history.duties.insert(Duty::new(Slot(10), kind), Steps { expected: 1, ..Steps::default() });
    }
    observed
}

#[test]
fn a_duty_is_unknown_if_the_node_could_not_watch_it_during_the_next_slots() {
    use Outcome::{Missed, Unknown};

    let down: Change = |observed| observed.beacon = Some(BeaconNode::Down);
    let behind: Change = |observed| observed.beacon_overview = Some(degraded().into());
    let healthy: Change = |observed| {
        let mut overview = degraded();
        overview.reports[0].as_mut().expect("a report").endpoints[0].condition = Condition::Healthy;
        observed.beacon_overview = Some(overview.into());
    };
    let cut_off: Change = |observed| observed.set_connected(BTreeSet::new(), at(9));
    let two_offline: Change = |observed| observed.set_connected([PEER].into(), at(9));

    for (row, (change, slot, expected)) in [
        (healthy, 10, [Missed, Missed]),
        (down, 9, [Missed, Missed]),
        (down, 10, [Unknown, Unknown]),
        (behind, 13, [Unknown, Unknown]),
        (down, 14, [Missed, Missed]),
        (cut_off, 10, [Missed, Unknown]),
        (two_offline, 10, [Missed, Missed]),
    ]
    .into_iter()
    .enumerate()
    {
        let mut observed = with_unpublished_duties();
        change(&mut observed);
        review(&identity(1), 0, &mut observed, at(slot), &spec());

        let duties = NodeStatus::of(&identity(1), 0, &observed, at(15), &spec()).duties;
        let outcome =
            |kind: DutyKind| duties.iter().find(|duty| duty.kind == kind.name()).expect("shown").outcome;
        assert_eq!([DutyKind::Attester, DutyKind::Aggregator].map(outcome), expected, "row {row}");
        assert_eq!(facts(&observed, 15).attestations[0].is_unknown, expected[0] == Unknown);
    }
}

#[test]
fn old_duties_expire_although_no_new_ones_come() {
    let mut observed = with_unpublished_duties();
    review(&identity(1), 0, &mut observed, at(12), &spec());

    let shown = |slot| NodeStatus::of(&identity(1), 0, &observed, at(slot), &spec()).duties.len();
    assert_eq!([31, 32].map(shown), [2, 0]);

    let counted =
        |slot| (facts(&observed, slot).attestations.len(), facts(&observed, slot).has_missed_lately);
    assert_eq!([47, 48].map(counted), [(1, true), (0, false)]);
}
