//! What beacon nodes may add to a known chain, and what they cannot change.

use std::collections::BTreeMap;

use eth::{Epoch, FAR_FUTURE_EPOCH, Fork, Genesis, KnownChain, Preset, Root, Spec, SpecError, Version};
use serde_json::{Value, json};

const PRESENT: Epoch = Epoch(1_000);

fn fulu() -> Spec {
    let genesis = Genesis {
        genesis_time: 1_700_000_000,
        genesis_validators_root: Root([7; 32]),
        genesis_fork_version: Version([0, 0, 0, 1]),
    };
    Spec::local(Preset::Minimal, genesis, 12_000, Fork::Fulu)
}

fn read(key: &str, value: Value) -> Result<Spec, SpecError> {
    let mut response: BTreeMap<_, _> =
        fulu().to_api().into_iter().map(|(key, text)| (key, json!(text))).collect();
    response.insert(key.to_owned(), value);
    Spec::from_api(&response, fulu().genesis)
}

fn with(key: &str, value: impl ToString) -> Spec {
    read(key, json!(value.to_string())).expect("a valid configuration")
}

fn gloas_at(epoch: u64) -> Spec {
    with("GLOAS_FORK_EPOCH", epoch)
}

fn schedule_gloas(spec: &mut Spec, epoch: u64) {
    let gloas = spec.forks.iter_mut().find(|scheduled| scheduled.fork == Fork::Gloas);
    gloas.expect("a known fork").epoch = Epoch(epoch);
}

/// A chain of which a node has seen epoch 500 finalized.
fn known(spec: Spec) -> KnownChain {
    KnownChain::new(spec, Epoch(500))
}

#[test]
fn no_constant_and_no_settled_fork_can_be_changed() {
    let keys = [
        ("SLOT_DURATION_MS", "6000"),
        ("SLOTS_PER_EPOCH", "4"),
        ("EPOCHS_PER_SYNC_COMMITTEE_PERIOD", "9"),
        ("ATTESTATION_DUE_BPS", "9000"),
        ("AGGREGATE_DUE_BPS", "9000"),
        ("SYNC_MESSAGE_DUE_BPS", "9000"),
        ("CONTRIBUTION_DUE_BPS", "9000"),
        ("CAPELLA_FORK_VERSION", "0x03000002"),
        ("FULU_FORK_EPOCH", "501"),
        ("GLOAS_FORK_EPOCH", "500"),
        ("ZETA_FORK_EPOCH", "500"),
    ];
    let born = |genesis| Spec { genesis, ..fulu() };
    let others = [
        ("genesis_time", born(Genesis { genesis_time: 1, ..fulu().genesis })),
        ("genesis_validators_root", born(Genesis { genesis_validators_root: Root::ZERO, ..fulu().genesis })),
        ("genesis_fork_version", born(Genesis { genesis_fork_version: Version([9; 4]), ..fulu().genesis })),
        ("PRESET_BASE", Spec { preset: Preset::Mainnet, ..fulu() }),
    ];
    for (key, reported) in keys.map(|(key, value)| (key, with(key, value))).into_iter().chain(others) {
        assert_eq!(known(fulu()).admit(&reported).map_err(|difference| difference.key), Err(key.to_owned()));
        assert_eq!(known(fulu()).follow(&[Some(&reported)], PRESENT), None, "{key}");
        assert_eq!(known(fulu()).follow(&[Some(&reported), Some(&fulu())], PRESENT), Some(fulu()), "{key}");
    }
    let missed = known(gloas_at(400)).admit(&fulu()).expect_err("it has missed a fork");
    assert_eq!(missed.to_string(), "GLOAS_FORK_EPOCH is none, but the chain has 400");
    assert_eq!(known(fulu()).admit(&with("CONFIG_NAME", "other")), Ok(()), "the name is only for people");
}

#[test]
fn the_version_of_a_fork_may_change_until_the_fork_begins() {
    let mut reported = with("GLOAS_FORK_VERSION", "0x07000002");
    assert_eq!(fulu().require_same(&reported, FAR_FUTURE_EPOCH), Ok(()), "the fork is not scheduled");
    schedule_gloas(&mut reported, 600);
    assert_eq!(gloas_at(600).require_same(&reported, Epoch(599)), Ok(()));
    assert_eq!(
        gloas_at(600).require_same(&reported, Epoch(600)).expect_err("it has begun").key,
        "GLOAS_FORK_VERSION"
    );
}

#[test]
fn a_beacon_node_with_other_due_times_of_gloas_is_still_of_the_chain() {
    for key in ["ATTESTATION_DUE_BPS_GLOAS", "PAYLOAD_DUE_BPS", "PAYLOAD_ATTESTATION_DUE_BPS"] {
        let mut reported = with(key, 9_000);
        schedule_gloas(&mut reported, 400);
        assert_eq!(known(gloas_at(400)).admit(&reported), Ok(()), "{key}");
    }
}

/// A beacon node that was not updated confirms the forks that the node knew when it stopped.
#[test]
fn at_a_start_the_first_main_beacon_node_may_add_a_fork_that_has_begun_but_drop_none() {
    let (old, past, unknown) = (fulu(), gloas_at(900), with("ZETA_FORK_EPOCH", 900));
    for (before, main, expected) in [
        (&old, [Some(&past), Some(&old)], &past),
        (&old, [Some(&old), Some(&past)], &old),
        (&past, [Some(&old), Some(&past)], &past),
        (&old, [Some(&unknown), Some(&old)], &old),
    ] {
        assert_eq!(known(before.clone()).follow_at_start(&main, PRESENT).as_ref(), Some(expected));
    }
}

#[test]
fn forks_after_the_settled_epoch_are_learned_postponed_and_dropped() {
    for (before, reported, story) in [
        (fulu(), gloas_at(2_000), "it is scheduled"),
        (fulu(), gloas_at(501), "it came while the node was off, or its beacon node out of date"),
        (fulu(), with("ZETA_FORK_EPOCH", 501), "the release is too old for it"),
        (gloas_at(2_000), gloas_at(3_000), "it is postponed"),
        (gloas_at(900), gloas_at(3_000), "it was postponed while the node was off"),
        (gloas_at(2_000), fulu(), "it is dropped"),
    ] {
        assert_eq!(known(before).follow(&[Some(&reported)], PRESENT), Some(reported), "{story}");
    }
}

#[test]
fn of_several_beacon_nodes_the_newest_counts_for_the_future_and_the_confirming_one_for_the_past() {
    let (old, ahead, later, past) = (fulu(), gloas_at(2_000), gloas_at(3_000), gloas_at(900));
    for (before, main, expected) in [
        (&old, [Some(&old), Some(&ahead)], &ahead),
        (&old, [Some(&later), Some(&ahead)], &later),
        (&old, [Some(&old), Some(&past)], &old),
        (&old, [Some(&past), Some(&old)], &old),
        (&past, [Some(&old), Some(&past)], &past),
        (&ahead, [Some(&old), None], &ahead),
        (&ahead, [Some(&later), None], &later),
        (&past, [Some(&old), None], &old),
    ] {
        assert_eq!(known(before.clone()).follow(&main, PRESENT).as_ref(), Some(expected));
    }
    assert_eq!(known(old).follow(&[None, None], PRESENT), None);
}

#[test]
fn a_fork_is_withdrawn_when_the_first_beacon_node_or_most_of_them_take_it_back() {
    let (none, fork, later, unknown) =
        (fulu(), gloas_at(2_000), gloas_at(3_000), with("ZETA_FORK_EPOCH", 2_000));
    let (n, f, l, u) = (Some(&none), Some(&fork), Some(&later), Some(&unknown));
    type Responses<'a> = &'a [Option<&'a Spec>];
    let stories: [(&str, &[Responses<'_>], &Spec); 11] = [
        ("the first one drops it", &[&[f, f], &[n, f]], &none),
        ("it is an unknown one", &[&[u, u], &[n, u]], &none),
        ("the first one moves it", &[&[f, f], &[l, f]], &later),
        ("the other one is away meanwhile", &[&[f, f], &[n, None]], &none),
        ("the first one is away afterwards", &[&[f, f], &[n, f], &[None, f]], &none),
        ("the other one gets the outdated release later", &[&[f, n], &[n, n], &[n, f]], &none),
        ("most others drop it", &[&[f, f, f], &[f, n, n]], &none),
        ("the first one has never known of it", &[&[n, n], &[n, f]], &fork),
        ("one other goes back to an older release", &[&[f, f], &[f, n]], &fork),
        ("the first one takes its rollback back", &[&[f, f], &[n, f], &[f, f]], &fork),
        ("it gets a new date", &[&[f, f], &[n, f], &[n, l]], &later),
    ];
    for (story, responses, expected) in stories {
        let mut chain = known(fulu());
        for main in responses {
            let names: Vec<String> = (0..main.len()).map(|position| format!("http://{position}")).collect();
            chain.record_forks(&names, main);
            assert!(!chain.record_forks(&names, main), "{story}: the same answers are no news");
            chain.spec = chain.choose(&names, main, PRESENT).unwrap_or(chain.spec);
        }
        assert_eq!(chain.spec, *expected, "{story}");
    }
}

#[test]
fn another_beacon_node_in_the_first_place_withdraws_nothing_and_announcements_are_bounded() {
    let (mut chain, main) = (known(gloas_at(2_000)), [Some(&fulu()), Some(&gloas_at(2_000))]);
    let names = |first: &str| [first.to_owned(), "second".to_owned()];
    chain.record_forks(&names("former"), &[main[1], main[1]]);
    chain.record_forks(&names("new"), &main);
    assert_eq!(chain.choose(&names("new"), &main, PRESENT), Some(gloas_at(2_000)));
    (0..100).for_each(|more| _ = chain.record_forks(&names("new"), &[Some(&gloas_at(3_000 + more)), None]));
    assert_eq!(chain.announcements.len(), 17);
}

#[test]
fn forks_are_settled_by_finality_but_never_ahead_and_never_unknown_ones() {
    for (spec, finalized, settled) in [
        (fulu(), 998, 998),
        (fulu(), 3, 500),
        (fulu(), u64::MAX, 1_000),
        (with("ZETA_FORK_EPOCH", 700), 998, 699),
    ] {
        let mut chain = known(spec);
        chain.settle(Epoch(finalized), PRESENT);
        assert_eq!(chain.settled, Epoch(settled));
    }
}

#[test]
fn a_change_of_the_slot_duration_is_an_unknown_fork() {
    let entry =
        |epoch: u64, ms: u64| json!({ "EPOCH": epoch.to_string(), "SLOT_DURATION_MS": ms.to_string() });
    for (schedule, change) in [
        (json!([]), None),
        (json!([entry(0, 12_000)]), None),
        (json!([entry(0, 12_000), entry(u64::MAX, 6_000)]), None),
        (json!([entry(0, 12_000), entry(70, 6_000)]), Some(70)),
        (json!([entry(90, 4_000), entry(70, 12_000), entry(0, 12_000)]), Some(70)),
        (json!([{ "EPOCH": 70, "SLOT_DURATION_MS": 6_000 }]), Some(70)),
        (json!([entry(0, 6_000)]), Some(0)),
    ] {
        let spec = read("SLOT_DURATION_SCHEDULE", schedule.clone()).expect("usable until then");
        let refused = spec.check_known(Epoch(u64::MAX - 1)).err();
        assert_eq!(refused.map(|newer| newer.epoch.0), change, "{schedule}");
        let stored = spec.to_api().into_iter().map(|(key, text)| (key, json!(text))).collect();
        assert_eq!(Spec::from_api(&stored, spec.genesis), Ok(spec));
    }
    for unreadable in [json!("soon"), json!([{ "EPOCH": "70" }]), json!([entry(0, 0)])] {
        assert!(matches!(read("SLOT_DURATION_SCHEDULE", unreadable), Err(SpecError::Malformed { .. })));
    }
}

/// 0.9.0 did not know Heze, and stored its epoch without its version.
#[test]
fn a_fork_that_was_stored_without_its_version_stays_unknown_until_a_beacon_node_reports_it() {
    for heze in [PRESENT.0 - 1, PRESENT.0 + 1] {
        let mut response: BTreeMap<_, _> =
            gloas_at(600).to_api().into_iter().map(|(key, text)| (key, json!(text))).collect();
        response.insert("HEZE_FORK_EPOCH".to_owned(), json!(heze.to_string()));
        let reported = Spec::from_api(&response, fulu().genesis).expect("a valid configuration");
        response.remove("HEZE_FORK_VERSION");
        let stored = Spec::from_api(&response, fulu().genesis).expect("a valid configuration");

        assert!(stored.check_known(Epoch(heze)).is_err(), "its domain would be that of Gloas");
        assert_eq!(reported.fork_at(Epoch(heze)), Fork::Heze);
        assert!(stored.is_outdated_by(&reported) && !reported.is_outdated_by(&stored));

        let (chain, outdated) = (known(stored), gloas_at(600));
        for main in
            [[Some(&reported), None], [Some(&outdated), Some(&reported)], [Some(&reported), Some(&outdated)]]
        {
            assert_eq!(chain.follow_at_start(&main, PRESENT).as_ref(), Some(&reported), "Heze at {heze}");
            assert_eq!(chain.follow(&main, PRESENT).as_ref(), Some(&reported), "Heze at {heze}");
        }
    }
}
