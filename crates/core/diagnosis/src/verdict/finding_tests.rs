//! Tests of findings whose facts the simulator does not produce.

use eth::{Epoch, Fork};
use reconfiguration::lifecycle::SharesState;

use super::*;
use crate::attempts::{Fault, FeeLoss, LostBids};
use crate::facts::BackupNeed;
use crate::forks::{ForkDates, Gap, GapKinds};
use crate::rewards::Shortfall;
use crate::risk::{Degradation, Risk, StoredFile};
use crate::samples::{fail, healthy, restart, scheduled};
use crate::status::{Change, ChangeKind};

type Plant = fn(&mut Facts);

const FORK_S: u64 = 86_400;

fn gloas() -> ForkDates {
    scheduled(&[(Fork::Gloas, FORK_S)])
}

const GLOAS_CAUSES: [(Plant, &str); 7] = [
    (|facts| facts.fork_gaps = vec![Gap::ClientSignsNoPreferences], "did not sign proposer preferences"),
    (|facts| facts.nodes[1].fork_gaps = GapKinds(4), "The remote signer of operator 1 is not ready"),
    (|facts| facts.nodes[2].fork_gaps = GapKinds(1 << 16), "not verify that the beacon node of operator 2"),
    (|facts| facts.nodes[3].unscheduled_fork = Some(Fork::Gloas), "of operator 3 have not scheduled Gloas"),
    (|facts| facts.are_builders_unlisted = true, "list is empty"),
    (|facts| facts.nodes[2].has_other_builders = true, "The builder list of operator 2 differs"),
    (|facts| facts.nodes[3].runs_charon = true, "Charon, used by operator 3"),
];

fn broken_promise(facts: &mut Facts) {
    fail(facts, Fault::Fees(FeeLoss::BrokenPromise("a.example".into())));
}

#[test]
fn each_loss_or_risk_without_a_missed_duty_ends_the_good_verdict() {
    let cases: [(Plant, &str, &str); 14] = [
        (|facts| facts.risks = [Risk::FeeChangeIgnored].into(), "fee_change", "is ignoring"),
        (
            |facts| fail(facts, Fault::Bids(LostBids::Unsigned(vec!["a.example".into()]))),
            "bids",
            "requests to a.example",
        ),
        (|facts| fail(facts, Fault::Bids(LostBids::Spoiled)), "bids", "asked to ignore builders"),
        (|facts| facts.nodes[2].blocks_builders = true, "bids", "Builders are disabled by operator 2"),
        (broken_promise, "fees", "a.example did not pay"),
        (
            |facts| facts.earning.shortfall = Some(Shortfall { attestations: 40, lost_percent: 26 }),
            "rewards",
            "40 attestations lost 26%",
        ),
        (|facts| facts.free_bytes = Some(1_000_000), "disk", "1 MB"),
        (|facts| facts.split_exits = 1, "exit", "different exit epochs"),
        (|facts| facts.refused_exits = 2, "exit", "rejected 2 exits"),
        (|facts| facts.risks = [Risk::SecondSigner].into(), "second_signer", "is signing with"),
        (|facts| facts.risks = [Risk::Keymanager].into(), "keymanager", "keystores"),
        (|facts| facts.risks = [Risk::RemoteSigner(1)].into(), "remote_signer/1", "signer 2"),
        (
            |facts| facts.risks = [Risk::Unstored(StoredFile::Watermarks)].into(),
            "watermarks_file",
            "Cannot write",
        ),
        (|facts| facts.risks = [Risk::AlertUndelivered(0)].into(), "receiver/0", "--notify"),
    ];
    for (plant, key, cause) in cases {
        let mut facts = healthy(4);
        plant(&mut facts);
        let verdict = diagnose(&facts);
        let [finding] = &verdict.problems[..] else { panic!("{key}: {:?}", verdict.problems) };
        assert!(String::from(finding.key) == key && finding.cause.contains(cause), "{finding:?}");
        assert_ne!(verdict.level, Level::Good, "{key}");
    }
}

#[test]
fn each_cause_of_a_loss_under_gloas_is_reported_from_the_day_on_which_the_fork_is_scheduled() {
    let mut with_all = Facts { forks: gloas(), ..healthy(4) };
    assert_eq!(diagnose(&with_all).problems, [], "a cluster that is ready");
    for (plant, words) in GLOAS_CAUSES {
        let mut facts = healthy(4);
        plant(&mut facts);
        assert_eq!(diagnose(&facts).problems, [], "the fork is not scheduled");
        facts.forks = gloas();
        assert!(
            matches!(&diagnose(&facts).problems[..], [finding] if finding.cause.contains(words)),
            "{words}"
        );
        plant(&mut with_all);
    }
    let verdict = diagnose(&with_all);
    assert_eq!(
        verdict.to_do().filter(|finding| finding.key == Subject::ForkReadiness).count(),
        GLOAS_CAUSES.len()
    );
    assert_eq!(
        verdict.title,
        format!("The cluster may lose fees after the Gloas fork at {}", cluster::utc_time(FORK_S))
    );
    with_all.now = FORK_S;
    assert_eq!(diagnose(&with_all).title, "The cluster may have been losing fees since the Gloas fork");
}

#[test]
fn the_fork_always_has_one_line_with_its_date_and_the_readiness() {
    let line = |plant: Plant| {
        let mut facts = Facts { forks: gloas(), has_passed_fork_tests: true, ..healthy(4) };
        plant(&mut facts);
        diagnose(&facts).facts.pop().expect("a line").replace(&cluster::utc_minute(FORK_S), "DATE")
    };
    assert_eq!(line(|_| ()), "Gloas fork: DATE, readiness checks passed");
    assert_eq!(line(|facts| facts.now = FORK_S), "Gloas fork: active since DATE, readiness checks passed");
    assert_eq!(
        line(|facts| facts.has_passed_fork_tests = false),
        "Gloas fork: DATE, readiness not fully verified"
    );
    assert_eq!(
        line(|facts| facts.fork_gaps = vec![Gap::ClientSilent]),
        "Gloas fork: DATE, readiness not fully verified"
    );
    assert_eq!(line(|facts| facts.fork_gaps = vec![Gap::NoExecutionClient]), "Gloas fork: DATE, not ready");
    assert_eq!(
        line(|facts| facts.forks.missed = facts.forks.scheduled.pop()),
        "Gloas fork: announced for DATE, not ready"
    );
    assert_eq!(line(|facts| facts.forks.scheduled.clear()), "Gloas fork: not scheduled on this network");
    for (plant, words) in GLOAS_CAUSES {
        assert!(!line(plant).contains("checks passed"), "{words}");
    }
}

#[test]
fn a_gas_limit_off_the_schedule_is_a_finding_of_its_own() {
    let fork_gaps = vec![Gap::GasScheduleUnshared(60_000_000, 200_000_000)];
    let verdict = diagnose(&Facts { forks: gloas(), fork_gaps, ..healthy(4) });
    assert!(verdict.has(Subject::GasLimit) && !verdict.has(Subject::ForkReadiness));
}

#[test]
fn validators_under_the_doppelganger_check_are_shown_but_are_no_problem() {
    let verdict = diagnose(&Facts {
        unchecked: duty::Unchecked { active_beside_others: 2, ..Default::default() },
        ..healthy(4)
    });
    let titles = Vec::from_iter(verdict.to_do().map(|finding| finding.title.as_str()));
    assert_eq!((titles, verdict.level), (vec!["Doppelganger check for 2 validators"], Level::Good));
}

#[test]
fn a_forgotten_fork_is_a_problem_of_a_node_that_goes_on_working() {
    let verdict = diagnose(&Facts {
        forks: ForkDates { missed: gloas().scheduled.pop(), ..ForkDates::default() },
        ..healthy(4)
    });
    assert!(verdict.has(Subject::ForkReadiness));
    assert_eq!((verdict.level, verdict.is_working), (Level::Poor, true));
}

#[test]
fn no_step_calls_for_a_second_suggestion_while_one_of_its_kind_is_open() {
    let cases: [(Plant, ChangeKind); 6] = [
        (|facts| facts.are_builders_unlisted = true, ChangeKind::Builders),
        (|facts| facts.nodes[2].has_other_builders = true, ChangeKind::Builders),
        (
            |facts| facts.fork_gaps = vec![Gap::BuildersNeverWin(vec!["a.example".into()], 9)],
            ChangeKind::Builders,
        ),
        (|facts| fail(facts, Fault::Bids(LostBids::Spoiled)), ChangeKind::Builders),
        (broken_promise, ChangeKind::Builders),
        (|facts| facts.nodes[2].has_other_lock = true, ChangeKind::ReplaceOperator),
    ];
    for (plant, kind) in cases {
        let mut facts = Facts { forks: gloas(), ..healthy(4) };
        plant(&mut facts);
        assert!(diagnose(&facts).problems[0].step.contains("phalanx suggest"));
        let deadline_s = if kind == ChangeKind::Builders { FORK_S } else { 7 * FORK_S };
        for (waits_for_me, words) in [(true, "`phalanx approve 7f3a`"), (false, "Ask operator 3 to respond")]
        {
            let missing = vec!["operator 3".to_owned()];
            facts.changes = vec![Change {
                id: "7f3a".into(),
                kind,
                waits_for_me,
                missing,
                expires_s: 7 * FORK_S,
                ..Change::default()
            }];
            let verdict = diagnose(&facts);
            let [finding] = Vec::from_iter(verdict.to_do())[..] else { panic!("{verdict:?}") };
            assert!(
                finding.step.contains(words) && finding.step.contains(&cluster::utc_time(deadline_s)),
                "{finding:?}"
            );
            assert!(!finding.help.contains("phalanx suggest"), "{finding:?}");
        }
    }
}

#[test]
fn a_restored_node_that_fetches_its_new_key_shares_needs_nothing() {
    let mut facts = Facts { readiness: Readiness::SharesExpired, wait: Some(Wait::NewShares), ..healthy(4) };
    facts.shares.state = SharesState::Behind(Epoch(0));
    facts.shares.fetching_for_s = Some(5);
    facts.backup_need = Some(BackupNeed::NewLock);
    for peer in &mut facts.nodes[1..] {
        peer.is_connected = false;
        peer.has_other_lock = true;
    }
    let verdict = diagnose(&facts);
    assert_eq!(
        (verdict.state, &*verdict.title),
        (ClusterState::Starting, "Starting: fetching new key shares from a peer")
    );
    assert_eq!(verdict.to_do().count(), 0);
}

#[test]
fn a_sync_committee_keeps_the_nodes_of_an_exited_validator_running() {
    let mut facts = Facts { active: 0, stages: [(Stage::Exited, None)].into_iter().collect(), ..healthy(4) };
    assert_eq!(diagnose(&facts).to_do().count(), 0);
    facts.is_in_sync_committee = true;
    assert!(super::tests::advice(&diagnose(&facts))[0].starts_with("Keep the node running"));
}

#[test]
fn a_peer_that_is_away_during_a_ceremony_gets_time_for_its_restart() {
    let mut facts =
        Facts { changes: vec![Change { restarts_nodes: true, ..Change::default() }], ..healthy(4) };
    facts.nodes[3].is_connected = false;
    assert!(diagnose(&facts).problems[0].step.starts_with("Wait a minute"));
}

#[test]
fn a_failing_block_search_is_an_alarm_unless_peers_end_the_wait_and_its_alert_ends_only_on_evidence() {
    const KEY: Subject = Subject::Degradation(Degradation::BlockSearch);
    let waiting = |nodes: &[usize], wait| {
        let mut facts = healthy(4);
        restart(&mut facts, nodes);
        facts.readiness = Readiness::DoppelgangerCheck;
        facts.wait = Some(wait);
        facts.degradations.insert(Degradation::BlockSearch, "HTTP 400".to_owned());
        facts
    };

    for wait in [Wait::OtherClient, Wait::RestoredShares] {
        for (nodes, level) in [(&[0][..], Level::Poor), (&[0, 1, 2, 3], Level::Wrong)] {
            let facts = waiting(nodes, wait);
            let [finding] = &diagnose(&facts).problems[..] else { panic!("{wait:?} {nodes:?}") };
            assert_eq!((String::from(finding.key).as_str(), finding.level), ("block_search", level));
            assert!(finding.step.contains("in any proxy"));
            assert_eq!(crate::explanation::explain(&facts).step, finding.action);
        }
    }

    let mut signing = healthy(4);
    signing.degradations.insert(Degradation::BlockSearch, "HTTP 403".to_owned());
    let [finding] = &diagnose(&signing).problems[..] else { panic!("one finding") };
    assert_eq!((finding.key, finding.level), (KEY, Level::Poor));

    let is_over = |facts: &Facts| crate::is_proven_over(KEY, facts, &diagnose(facts));
    let mut facts = waiting(&[0], Wait::OtherClient);
    facts.readiness = Readiness::BeaconNodeDown;
    facts.ruled_out.push(KEY);
    assert!(!diagnose(&facts).has(KEY) && !is_over(&facts), "an outage only hides it");

    let mut restarted = healthy(4);
    restart(&mut restarted, &[0]);
    assert!(!is_over(&restarted), "a restart has forgotten it");
    assert!(is_over(&Facts { ruled_out: vec![KEY], ..healthy(4) }));
}

#[test]
fn a_main_beacon_node_without_peers_replaces_only_the_split_that_it_explains() {
    use duty::beacon_nodes::Condition;

    let mut facts = Facts { is_split: true, ..healthy(4) };
    facts.beacon_nodes =
        vec![("main".to_owned(), Condition::Behind), ("fallback".to_owned(), Condition::Healthy)];
    facts.isolation = crate::facts::Isolation {
        positions: [0].into(),
        covers_all_main: true,
        explains_split: true,
        unused_fallback: Some(1),
    };

    let verdict = diagnose(&facts);
    let [finding] = &verdict.problems[..] else { panic!("{:?}", verdict.problems) };
    assert_eq!((finding.key, finding.level), (Subject::BeaconNode(0), Level::Wrong));
    assert!(
        verdict.title.contains("main has no peers")
            && finding.step.contains("add a second main beacon node")
            && finding.step.contains("Your fallback fallback has the newer blocks")
    );
    assert!(!crate::is_proven_over(Subject::Split, &facts, &verdict), "an earlier alert of the split stays");

    facts.isolation.covers_all_main = false;
    let verdict = diagnose(&facts);
    assert!(verdict.level == Level::Poor && !verdict.problems[0].step.contains("second main"));

    facts.isolation.explains_split = false;
    let verdict = diagnose(&facts);
    assert!(verdict.problems[0].key == Subject::Split && verdict.problems[1].title.contains("no peers"));
}

#[test]
fn a_failed_publication_is_remembered_until_the_same_kind_succeeds_or_it_is_dismissed() {
    use duty::{Duty, DutyKind, Time};

    let mut observed = crate::Observations::new(2, Time(0));
    observed.beacon_endpoints = vec!["http://one".to_owned()];
    let mut after = |slot, kind, has_failed: bool, is_dismissed: bool| {
        let fault = has_failed.then_some(Fault::Publishing { status: Some(413) });
        observed.note_publication(Duty::new(eth::Slot(slot), kind), 0, fault);
        observed.attempts.dismiss(|_| is_dismissed);

        let gathered =
            Facts::gather(&crate::Identity::default(), 0, &observed, Time(0), &crate::samples::spec());
        diagnose(&Facts { failures: gathered.failures, ..healthy(4) }).problems
    };

    let [finding] = &after(8, DutyKind::Payload, true, false)[..] else { panic!("one finding") };
    assert_eq!(String::from(finding.key), "publishing/0");
    assert!(
        finding.cause.contains("payload in slot 8") && finding.step.contains("--dismiss 8"),
        "{finding:?}"
    );

    assert_eq!(after(9, DutyKind::Proposer, false, false).len(), 1, "a Gloas block is much smaller");
    assert_eq!(after(9, DutyKind::Payload, false, false), []);
    assert_eq!(after(10, DutyKind::Proposer, true, false).len(), 1);
    assert_eq!(after(10, DutyKind::Proposer, true, true), []);
}

#[test]
fn a_missing_builder_setting_is_reported_once_and_is_not_over_while_peers_are_unknown() {
    let is_over = |facts: &Facts| crate::is_proven_over(Subject::BuilderSetting, facts, &diagnose(facts));
    let keys = |facts: &Facts| Vec::from_iter(diagnose(facts).problems.iter().map(|it| String::from(it.key)));

    let mut facts = Facts { lacks_builder_setting: Some(true), ..healthy(4) };
    assert_eq!(keys(&facts), ["builder_setting"]);
    facts.nodes[0].blocks_builders = true;
    assert!(keys(&facts) == ["bids"] && !is_over(&facts));

    assert!(!is_over(&Facts { lacks_builder_setting: None, ..healthy(4) }));
    assert!(is_over(&Facts { lacks_builder_setting: Some(false), ..healthy(4) }));
}

#[test]
fn a_builders_block_that_was_signed_but_is_not_on_chain_points_to_the_relay() {
    use duty::{DutyKind, Reason};

    for (needs_relay, reason, is_left_out, names_relay) in [
        (true, Some(Reason::PublicationFailed), false, true),
        (true, None, true, true),
        (true, Some(Reason::PartialsMissing), false, false),
        (false, Some(Reason::PublicationFailed), false, false),
    ] {
        let tally = crate::facts::Tally { needs_relay, reason, is_left_out, ..crate::samples::tally(8, 0) };
        let cause = crate::losses::cause(&tally, DutyKind::Proposer).expect("a cause");
        assert_eq!(cause.contains("builder's block") && cause.contains("MEV-boost"), names_relay, "{cause}");
    }
}

#[test]
fn a_cluster_that_waits_for_a_starting_node_is_not_said_to_survive_another_failure() {
    let mut facts = healthy(4);
    facts.nodes[3].is_connected = false;
    facts.wait = Some(crate::facts::Wait::OtherClient);

    let verdict = diagnose(&facts);
    let offline = verdict.problems.iter().find(|finding| finding.key == Subject::Peer(3)).expect("a finding");
    assert!(offline.consequence.starts_with("The cluster cannot sign until"), "{offline:?}");
}

#[test]
fn a_readiness_that_is_not_verified_has_a_reason_and_a_next_step() {
    let help = |plant: Plant| {
        let mut facts = Facts { forks: gloas(), has_passed_fork_tests: true, ..healthy(4) };
        plant(&mut facts);
        diagnose(&facts).fork_help
    };

    assert_eq!([help(|_| ()), help(|facts| facts.forks.scheduled.clear())], [None, None]);
    assert_eq!(
        help(|facts| facts.has_passed_fork_tests = false).as_deref(),
        Some("The node has not run its tests yet. Wait a few minutes, or run `phalanx check` to test now.")
    );
    assert_eq!(
        help(|facts| facts.fork_gaps = vec![Gap::ClientSilent]),
        Some(Gap::ClientSilent.advice().sentences())
    );
}

#[test]
fn a_bar_names_its_validators() {
    let key = cluster::GroupKey(eth::PublicKeyBytes([0xab; 48]));
    let mut observed = crate::Observations::new(0, duty::Time(0));
    let unchecked = duty::Unchecked { barred: std::sync::Arc::new([key].into()), ..Default::default() };
    observed.set_holds(duty::Holds { unchecked: unchecked.clone(), ..Default::default() });

    let risks = observed.risks_at(duty::Time(i64::MAX)).into_iter().collect();
    let verdict = diagnose(&Facts { risks, unchecked, ..healthy(4) });
    assert!(verdict.problems[0].cause.contains(&key.to_string()), "{verdict:?}");

    observed.set_holds(duty::Holds::default());
    assert!(observed.risks_at(duty::Time(0)).is_empty());
}

#[test]
fn a_foreign_registration_is_a_problem_and_a_missing_one_only_once_izar_has_a_date() {
    use crate::pq_keys::{PqKeys, PqValidator, Registration};

    let shown = |registration, deadline_s| {
        let validator = PqValidator {
            public_key: cluster::GroupKey(eth::PublicKeyBytes([1; 48])),
            index: None,
            registration,
            lasts_until_s: None,
        };
        let progress = threshold_xmss::Progress {
            stage: threshold_xmss::Stage::Complete,
            waiting_for: Vec::new(),
            stored_bytes: 1,
            making: None,
            without_stock: Vec::new(),
            without_backup: Vec::new(),
        };
        let ceremonies = vec![crate::pq_keys::PqCeremony { id: eth::Root::ZERO, stock_bytes: 1, progress }];
        let keys =
            PqKeys { ceremonies, validators: vec![validator], deadline_s, ..PqKeys::default() }.summed_up();
        let verdict = diagnose(&Facts { pq_keys: Some(keys.into()), ..healthy(4) });
        Vec::from_iter(verdict.problems.iter().chain(&verdict.tasks).map(|finding| finding.key))
    };

    assert_eq!(shown(Registration::OtherVrfRoot, None), [Subject::PqRegistration]);
    assert_eq!(shown(Registration::Unregistered, Some(1)), [Subject::PqRegistration]);
    assert_eq!(shown(Registration::Unregistered, None), [Subject::PqKeys]);
    assert_eq!([Registration::Final, Registration::Unknown].map(|state| shown(state, Some(1))), [[], []]);
}

#[test]
fn a_removed_validator_is_a_problem_while_it_is_silent_and_a_task_once_it_runs_elsewhere() {
    use crate::removed::{RemovedState, RemovedValidator};

    let shown = |state| {
        let removed = RemovedValidator { public_key: cluster::GroupKey(eth::PublicKeyBytes([1; 48])), state };
        let verdict = diagnose(&Facts { removed: Some([removed].into()), ..healthy(4) });
        Vec::from_iter(
            verdict.problems.iter().chain(&verdict.tasks).map(|finding| (finding.key, verdict.level)),
        )
    };
    assert_eq!(shown(RemovedState::Silent), [(Subject::RemovedValidator, Level::Poor)]);
    assert_eq!(shown(RemovedState::AttestingElsewhere), [(Subject::RemovedShares, Level::Good)]);
    assert_eq!(shown(RemovedState::Unknown), []);
}
