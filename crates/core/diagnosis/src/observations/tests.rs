//! Tests of the readiness and its texts.

use eth::{Slot, Spec};

use super::*;
use crate::explanation::{brake, keystores_locked, readiness_text, rollback_check};
use crate::samples::spec;
use crate::validator_status::Stage;
use crate::{Facts, Identity, Readiness};

fn explain(status: &Observations, now: Time) -> String {
    readiness_text(&Facts::gather(&Identity::default(), 0, status, now, &spec()))
}

fn peers(count: u8) -> BTreeSet<PeerIndex> {
    (1..=count).map(PeerIndex).collect()
}

fn slots(count: i64) -> Time {
    Time(count * 12_000_000_000)
}

#[test]
fn a_node_without_a_quorum_of_peers_is_given_six_slots() {
    let mut status = Observations::new(2, slots(0));
    assert_eq!(status.readiness(slots(6), &spec()), Readiness::Ready);
    assert_eq!(status.readiness(slots(7), &spec()), Readiness::TooFewPeers);
    status.set_connected(peers(2), slots(7));
    assert_eq!(status.readiness(slots(7), &spec()), Readiness::Ready);
}

#[test]
fn the_six_slots_begin_when_the_quorum_is_lost() {
    let mut status = Observations::new(2, slots(0));
    status.set_connected(peers(2), slots(1));
    status.client_seen_at = slots(15);
    status.set_connected(peers(1), slots(15));
    assert_eq!(status.readiness(slots(21), &spec()), Readiness::Ready);
    assert_eq!(status.readiness(slots(22), &spec()), Readiness::TooFewPeers);
}

#[test]
fn a_node_without_requests_of_a_validator_client_is_not_ready() {
    let mut status = Observations::new(0, slots(0));
    assert_eq!(status.readiness(slots(17), &spec()), Readiness::ValidatorClientSilent);
    status.client_seen_at = slots(17);
    assert_eq!(status.readiness(slots(18), &spec()), Readiness::Ready);
}

#[test]
fn a_node_that_may_not_sign_is_not_ready() {
    let mut status = Observations::new(0, slots(0));
    let brake = duty::BrakeCauses { slashed: vec![eth::ValidatorIndex(1)], evidence: Vec::new() };
    for (holds, readiness) in [
        (Holds { is_ledger_unwitnessed: true, ..Holds::default() }, Readiness::LedgerUnwitnessed),
        (Holds { runs_twice: true, ..Holds::default() }, Readiness::RunsTwice),
        (Holds { is_restored: true, ..Holds::default() }, Readiness::DoppelgangerCheck),
        (Holds { brake, runs_twice: true, ..Holds::default() }, Readiness::Brake),
        (Holds::default(), Readiness::Ready),
    ] {
        status.set_holds(holds);
        assert_eq!(status.readiness(slots(0), &spec()), readiness);
    }
}

#[test]
fn a_node_without_a_ledger_is_not_ready_until_the_ledger_is_written_again() {
    let mut status = Observations::new(0, slots(0));
    for (is_open, readiness) in [(false, Readiness::LedgerClosed), (true, Readiness::Ready)] {
        status.is_ledger_closed = !is_open;
        assert_eq!(status.readiness(slots(0), &spec()), readiness);
    }
}

#[test]
fn a_node_whose_keystores_stay_locked_is_not_ready_and_says_why() {
    let mut status = Observations::new(0, slots(0));
    status.are_keystores_locked = true;
    assert_eq!(explain(&status, slots(0)), keystores_locked().text());
}

#[test]
fn a_node_without_its_duties_is_not_ready() {
    let mut status = Observations::new(0, slots(0));
    for (are_unknown, readiness) in [(true, Readiness::DutiesUnknown), (false, Readiness::Ready)] {
        status.are_duties_unknown = are_unknown;
        assert_eq!(status.readiness(slots(0), &spec()), readiness);
    }
}

#[test]
fn a_node_whose_key_shares_have_expired_is_not_ready() {
    let mut status = Observations::new(0, slots(16));
    status.last_epoch = Some(Epoch(1));
    assert_eq!(status.readiness(slots(15), &spec()), Readiness::Ready);
    assert_eq!(status.readiness(slots(16), &spec()), Readiness::SharesExpired);
    status.last_epoch = None;
    assert_eq!(status.readiness(slots(16), &spec()), Readiness::Ready);
}

#[test]
fn a_release_that_is_older_than_the_fork_is_not_ready() {
    let status = Observations::new(0, slots(16));
    let newer = eth::NewerFork { epoch: Epoch(2), name: "zeta".to_owned() };
    let spec = Spec { newer_fork: Some(newer), ..spec() };
    assert_eq!(status.readiness(slots(15), &spec), Readiness::ForkAhead);
    assert_eq!(status.readiness(slots(16), &spec), Readiness::ForkUnknown);
}

#[test]
fn a_node_stays_ready_until_a_scheduled_fork_begins() {
    let mut status = Observations::new(0, slots(0));
    let mut spec = spec();
    spec.newer_fork = Some(eth::NewerFork { epoch: Epoch(1), name: "zeta".to_owned() });
    let before = status.readiness(slots(7), &spec);
    assert_eq!((before, before.is_ready()), (Readiness::ForkAhead, true));
    let after = status.readiness(slots(8), &spec);
    assert_eq!((after, after.is_ready()), (Readiness::ForkUnknown, false), "every block is missed");
    status.beacon = Some(BeaconNode::Down);
    assert_eq!(
        status.readiness(slots(7), &spec),
        Readiness::BeaconNodeDown,
        "the warning does not hide problems"
    );
}

#[test]
fn problems_of_the_beacon_node_come_first() {
    let mut status = Observations::new(2, slots(0));
    status.beacon = Some(BeaconNode::Down);
    assert_eq!(status.readiness(slots(100), &spec()), Readiness::BeaconNodeDown);
    status.beacon = Some(BeaconNode::Up { syncing: true, behind: 400, peers: Some(3) });
    assert_eq!(status.readiness(slots(0), &spec()), Readiness::BeaconNodeFarBehind);
    status.beacon = Some(BeaconNode::Up { syncing: false, behind: 0, peers: Some(0) });
    assert_eq!(status.readiness(slots(0), &spec()), Readiness::BeaconNodeAlone);
}

struct KeystoreOf(GroupKey);

impl OwnSigners for KeystoreOf {
    fn includes(&self, name: &str) -> bool {
        name == self.name_for(&self.0)
    }

    fn depends_on(&self, names: &BTreeSet<String>) -> bool {
        names.iter().any(|name| self.includes(name))
    }

    fn has_share_of(&self, key: &GroupKey) -> bool {
        *key == self.0
    }

    fn name_for(&self, _: &GroupKey) -> String {
        "this node's keystores".to_owned()
    }

    fn validator_count(&self) -> usize {
        1
    }
}

pub(super) fn keystores_of(key: GroupKey) -> Arc<dyn OwnSigners> {
    Arc::new(KeystoreOf(key))
}

#[test]
fn a_node_that_signs_itself_is_able_only_with_all_key_shares() {
    let mut status = Observations::new(0, Time(0));
    let is_able = |status: &Observations, validators| status.is_able(Time(0), &spec(), validators);
    assert_eq!(is_able(&status, 2), None, "a validator client may never have run");
    status.signers = Some(keystores_of(GroupKey(eth::PublicKeyBytes([1; 48]))));
    assert_eq!((is_able(&status, 1), is_able(&status, 2)), (Some(true), Some(false)));
    status.silent_signers.insert("a spare signer".to_owned());
    assert_eq!(is_able(&status, 1), Some(true));
    status
        .silent_signers
        .extend(status.signers.iter().map(|own| own.name_for(&GroupKey(eth::PublicKeyBytes::ZERO))));
    assert_eq!((is_able(&status, 1), status.readiness(Time(0), &spec()).is_ready()), (Some(false), true));
    status.silent_signers.clear();
    status.beacon = Some(BeaconNode::Down);
    assert_eq!(is_able(&status, 1), Some(false));
}

#[test]
fn a_node_that_has_just_started_is_able_as_soon_as_its_wait_has_an_end() {
    let mut status = Observations::new(0, Time(0));
    status.holds.is_ledger_unwitnessed = true;
    for is_time_confirmed in [false, true] {
        let (blocks_from, votes_from, all_from) = (Slot(1), Epoch(1), Epoch(2));
        status.holds.rollback_check = Some(duty::StartCheck {
            response_count: 0,
            needed: 2,
            is_time_confirmed,
            blocks_from,
            votes_from,
            all_from,
        });
        assert_eq!(status.is_able(Time(0), &spec(), 1), (!is_time_confirmed).then_some(false));
    }
    status.holds.unchecked.are_all = true;
    assert_eq!(status.is_able(Time(0), &spec(), 1), Some(false), "the wait hides no other problem");
}

#[test]
fn the_only_signer_is_named_when_it_signs_nothing() {
    let (spec, mut status) = (spec(), Observations::new(0, Time(0)));
    let key = GroupKey(eth::PublicKeyBytes([1; 48]));
    status.signers = Some(keystores_of(key));
    (1..=2).for_each(|epoch| status.signing.permitted(Epoch(epoch), [key]));
    let now = Time(spec.slot_start_ns(spec.first_slot(Epoch(3))));
    // The node itself keeps requesting what to sign.
    status.client_seen_at = now;
    assert_eq!(status.readiness(now, &spec), Readiness::KeysMissing);
    let text = explain(&status, now);
    let expected =
        format!("some validators have no working signer: this node's keystores should be signing for {key}.");
    assert!(text.starts_with(&expected), "{text}");
}

pub(super) fn validator(number: u8, stage: Stage) -> ValidatorSummary {
    ValidatorSummary {
        key: GroupKey(eth::PublicKeyBytes([number; 48])),
        index: None,
        stage,
        next: None,
        balance: 0,
        queued: 0,
        withdrawal_address: None,
        credentials: crate::validator_status::CredentialKind::Execution,
        consolidates_into: None,
        fee_recipient: eth::Address([0; 20]),
    }
}

#[test]
fn a_missing_key_share_counts_at_once_if_no_validator_client_can_have_it() {
    for (has_validator_api, starting_signers, stage, expected) in [
        (false, 0, Stage::Active, Readiness::KeysMissing),
        (false, 0, Stage::Exiting, Readiness::KeysMissing),
        (true, 0, Stage::Active, Readiness::Ready),
        (false, 1, Stage::Active, Readiness::Ready),
        (false, 0, Stage::Queued, Readiness::Ready),
        (false, 0, Stage::Exited, Readiness::Ready),
    ] {
        let (with_share, without_share) = (validator(1, Stage::Active), validator(2, stage));
        let lacking_key = without_share.key;
        let mut status = Observations::new(0, Time(0));
        status.signers = Some(keystores_of(with_share.key));
        status.validators = Arc::new(vec![with_share, without_share]);
        status.has_validator_api = has_validator_api;
        status.starting_signers = starting_signers;
        assert_eq!(
            status.readiness(Time(0), &spec()),
            expected,
            "{has_validator_api} {starting_signers} {stage:?}"
        );
        let text = explain(&status, Time(0));
        let names_the_validator = text.contains(&format!("should be signing for {lacking_key}."));
        assert_eq!(names_the_validator, expected == Readiness::KeysMissing, "{text}");
    }
}

#[test]
fn the_operator_reads_what_is_waited_for_and_until_when() {
    let check = duty::StartCheck {
        response_count: 0,
        needed: 2,
        is_time_confirmed: false,
        blocks_from: Slot(100),
        votes_from: Epoch(4),
        all_from: Epoch(5),
    };
    let text = rollback_check(&check).text();
    assert!(text.contains("0 of 2 responses") && text.contains("confirm the current time"), "{text}");
    let text =
        rollback_check(&duty::StartCheck { response_count: 1, is_time_confirmed: true, ..check }).text();
    for part in ["1 of 2 responses", "slot 100", "epoch 4", "epoch 5"] {
        assert!(text.contains(part), "{text}");
    }
    let text = rollback_check(&duty::StartCheck {
        response_count: 3,
        is_time_confirmed: true,
        all_from: Epoch(4),
        ..check
    })
    .text();
    assert!(text.contains("2 of 2 responses") && text.ends_with("attestations from epoch 4"), "{text}");
}

#[test]
fn an_outage_covers_the_slots_that_mostly_lacked_a_quorum() {
    let mut status = Observations::new(2, slots(0));
    for (count, slot, ms) in [(3, 1, 100), (2, 2, 0), (1, 3, 2_000), (0, 4, 0), (2, 5, 1_000), (1, 7, 9_000)]
    {
        status.set_connected(peers(count), slots(slot).plus_ms(ms));
    }
    let covered = (0..10).filter(|slot| status.outages.covers(Slot(*slot), &spec()));
    assert_eq!(Vec::from_iter(covered), [0, 3, 4, 8, 9]);

    // A peer is back in slot 5, but does not sign yet.
    status.outages.include(Slot(5));
    assert!(status.outages.covers(Slot(5), &spec()) && !status.outages.covers(Slot(6), &spec()));
}

#[test]
fn the_text_of_the_brake_names_a_few_validators_and_the_command_for_all() {
    for (count, begin, end) in [
        (1, "validator 0 has been slashed", "--slashed 0`"),
        (3, "validators 0, 1, 2 have been slashed", "--slashed 0,1,2`"),
        (10_000, "validators 0, 1, 2 and 9997 more have been slashed", "--slashed all`"),
    ] {
        let slashed = (0..count).map(eth::ValidatorIndex).collect();
        let text = brake(&duty::BrakeCauses { slashed, evidence: Vec::new() }).text();
        assert!(text.starts_with(begin) && text.ends_with(end), "{text}");
    }
}

#[test]
fn the_text_of_the_brake_says_what_a_second_signer_has_signed_and_how_to_resume() {
    let (slot, validator) = (eth::Slot(90), eth::ValidatorIndex(7));
    let evidence = vec![duty::Evidence { slot, validator, kind: duty::EvidenceKind::ForeignBlock }];

    let text = brake(&duty::BrakeCauses { slashed: Vec::new(), evidence }).text();
    assert!(
        text.starts_with(
            "the chain has a block from validator 7 for slot 90 that this cluster did not agree on"
        ),
        "{text}"
    );
    assert!(text.ends_with("`phalanx slashing resume --second-signer`"), "{text}");
}
