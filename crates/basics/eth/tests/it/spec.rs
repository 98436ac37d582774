//! Tests the chain configuration: parsing beacon node responses, rejecting invalid ones, and computing times.

use std::collections::BTreeMap;

use eth::{Epoch, FAR_FUTURE_EPOCH, Fork, Genesis, NewerFork, Preset, Root, Slot, Spec, SpecError, Version};
use serde_json::{Value, json};

#[test]
fn a_response_made_by_to_api_reads_back_as_the_same_configuration() {
    for (preset, fork) in [(Preset::Mainnet, Fork::Electra), (Preset::Minimal, Fork::Fulu)] {
        let spec = Spec::local(preset, genesis(), 3_000, fork);
        assert_eq!(Spec::from_api(&values(spec.to_api()), spec.genesis), Ok(spec));
    }
}

#[test]
fn mainnet_forks_when_it_did() {
    let spec = Spec::from_api(&mainnet(), genesis()).expect("mainnet's answer");
    assert_eq!(spec.fork_at(Epoch(0)), Fork::Phase0);
    assert_eq!(spec.fork_at(Epoch(364_031)), Fork::Deneb);
    assert_eq!(spec.fork_at(Epoch(364_032)), Fork::Electra);
    assert_eq!(spec.fork_at(Epoch(411_392)), Fork::Fulu);
    assert_eq!(spec.fork_version_at(Epoch(411_392)), Version([6, 0, 0, 0]));
    assert_eq!(spec.fork_at(FAR_FUTURE_EPOCH), Fork::Fulu, "an unscheduled fork never begins");
}

#[test]
fn a_beacon_node_that_knows_no_fork_after_electra_is_usable() {
    let mut response = mainnet();
    response.retain(|key, _| !key.starts_with("FULU") && !key.starts_with("GLOAS"));
    let spec = Spec::from_api(&response, genesis()).expect("Electra is enough");
    assert_eq!(spec.fork_at(Epoch(411_392)), Fork::Electra);
}

#[test]
fn an_unknown_fork_is_refused_from_its_first_epoch_on() {
    let mut response = with("ZETA_FORK_EPOCH", json!("600000"));
    response.insert("EIP9999_FORK_EPOCH".to_owned(), json!("700000"));
    let spec = Spec::from_api(&response, genesis()).expect("usable until then");
    assert_eq!(spec.check_known(Epoch(599_999)), Ok(()));
    let refused = spec.check_known(Epoch(600_000)).expect_err("nothing of ours");
    assert_eq!(
        refused.to_string(),
        "the chain forks to zeta at epoch 600000, which this version of Phalanx does not support: upgrade before then"
    );
    assert!(spec.check_known(Epoch(700_000)).is_err());
    assert_eq!(Spec::from_api(&values(spec.to_api()), genesis()), Ok(spec));
}

#[test]
fn an_unknown_fork_that_is_not_scheduled_is_never_refused() {
    let never = json!(FAR_FUTURE_EPOCH.to_string());
    let spec = Spec::from_api(&with("ZETA_FORK_EPOCH", never), genesis()).expect("not scheduled");
    assert_eq!(spec.check_known(Epoch(u64::MAX - 1)), Ok(()));
    let malformed = Spec::from_api(&with("ZETA_FORK_EPOCH", json!("soon")), genesis());
    assert!(matches!(malformed, Err(SpecError::Malformed { key, .. }) if key == "ZETA_FORK_EPOCH"));
}

#[test]
fn a_schedule_is_outdated_by_what_another_knows_and_not_by_what_it_lacks() {
    let older = Spec::local(Preset::Mainnet, genesis(), 12_000, Fork::Fulu);
    let mut newer = older.clone();
    let gloas = newer.forks.iter_mut().find(|scheduled| scheduled.fork == Fork::Gloas).expect("a known fork");
    gloas.epoch = Epoch(1_000);
    assert!(older.is_outdated_by(&newer) && !newer.is_outdated_by(&older) && !newer.is_outdated_by(&newer));
    let unknown = NewerFork { epoch: Epoch(2_000), name: "zeta".to_owned() };
    let newest = Spec { newer_fork: Some(unknown), ..newer.clone() };
    assert!(newer.is_outdated_by(&newest) && !newest.is_outdated_by(&newer));
}

#[test]
fn the_schedule_alone_gives_the_duration_of_a_slot_if_it_begins_at_genesis() {
    for (first_epoch, expected) in [("0", Some(12_000)), ("5", None)] {
        let schedule = json!([{ "EPOCH": "900000", "SLOT_DURATION_MS": "10000" }, { "EPOCH": first_epoch, "SLOT_DURATION_MS": "12000" }]);
        let mut response = with("SLOT_DURATION_SCHEDULE", schedule);
        response.retain(|key, _| key != "SLOT_DURATION_MS" && key != "SECONDS_PER_SLOT");
        assert_eq!(Spec::from_api(&response, genesis()).ok().map(|spec| spec.slot_duration_ms), expected);
    }
}

#[test]
fn seconds_per_slot_serve_where_milliseconds_are_missing() {
    let spec = Spec::from_api(&without("SLOT_DURATION_MS"), genesis()).expect("SECONDS_PER_SLOT is there");
    assert_eq!(spec.slot_duration_ms, 12_000);
}

#[test]
fn duties_are_due_at_the_nearest_millisecond() {
    let spec = Spec::from_api(&mainnet(), genesis()).expect("mainnet's answer");
    assert_eq!(spec.attestation_due_ns(Slot(1)), 4_000_000_000);
    assert_eq!(spec.aggregate_due_ns(Slot(1)), 8_000_000_000);
    assert_eq!(spec.sync_message_due_ns(Slot(1)), 4_000_000_000);
    assert_eq!(spec.contribution_due_ns(Slot(1)), 8_000_000_000);
}

#[test]
fn duties_are_due_earlier_from_gloas_on_and_not_before() {
    let response = with("GLOAS_FORK_EPOCH", json!("500000"));
    let spec = Spec::from_api(&response, genesis()).expect("a chain that schedules Gloas");
    let first = spec.first_slot(Epoch(500_000));
    assert_eq!(spec.attestation_due_ns(Slot(first.0 - 1)), 4_000_000_000);
    assert_eq!(spec.attestation_due_ns(first), 3_000_000_000);
    assert_eq!(spec.aggregate_due_ns(first), 6_000_000_000);
    assert_eq!(spec.payload_attestation_due_ns(), 9_000_000_000);
    let other = Spec::from_api(&with("PAYLOAD_ATTESTATION_DUE_BPS", json!("8000")), genesis());
    assert_eq!(other.expect("another due time").payload_attestation_due_ns(), 9_600_000_000);
}

#[test]
fn due_times_fall_back_to_thirds_and_are_refused_out_of_range() {
    let spec = Spec::from_api(&without("ATTESTATION_DUE_BPS"), genesis()).expect("the key is optional");
    assert_eq!(spec.due.attestation_bps, 3333);
    for wrong in [json!("0"), json!("10001"), json!("-1"), json!("soon"), json!(null)] {
        let refused = Spec::from_api(&with("AGGREGATE_DUE_BPS", wrong.clone()), genesis());
        assert!(
            matches!(&refused, Err(SpecError::Malformed { key, .. }) if key == "AGGREGATE_DUE_BPS"),
            "{wrong}"
        );
    }
}

#[test]
fn a_response_without_an_essential_key_is_refused_by_name() {
    for key in ["PRESET_BASE", "SLOTS_PER_EPOCH", "CAPELLA_FORK_VERSION", "ELECTRA_FORK_EPOCH"] {
        let refused = Spec::from_api(&without(key), genesis());
        assert_eq!(refused, Err(SpecError::Missing { key: key.to_owned() }));
    }
}

#[test]
fn a_preset_of_the_right_name_with_other_sizes_is_refused() {
    let refused = Spec::from_api(&with("SYNC_COMMITTEE_SIZE", json!("32")), genesis());
    assert!(matches!(refused, Err(SpecError::PresetMismatch { theirs: 32, ours: 512, .. })));
}

#[test]
fn contradictions_are_refused() {
    let other_chain = Genesis { genesis_fork_version: Version([9, 9, 9, 9]), ..genesis() };
    assert!(matches!(Spec::from_api(&mainnet(), other_chain), Err(SpecError::GenesisMismatch { .. })));
    let backwards = Spec::from_api(&with("FULU_FORK_EPOCH", json!("5")), genesis());
    assert_eq!(backwards, Err(SpecError::ForksOutOfOrder { fork: Fork::Fulu, before: Fork::Electra }));
    let gnosis = Spec::from_api(&with("PRESET_BASE", json!("gnosis")), genesis());
    assert!(matches!(gnosis, Err(SpecError::UnknownPreset(_))));
    for zero in ["SLOT_DURATION_MS", "SLOTS_PER_EPOCH", "EPOCHS_PER_SYNC_COMMITTEE_PERIOD"] {
        assert!(Spec::from_api(&with(zero, json!("0")), genesis()).is_err(), "{zero}");
    }
}

#[test]
fn epochs_so_long_that_timers_would_overflow_are_refused() {
    for key in ["SLOT_DURATION_MS", "SLOTS_PER_EPOCH"] {
        for value in [1_000_000_000, u64::MAX] {
            let refused = Spec::from_api(&with(key, json!(value.to_string())), genesis()).expect_err(key);
            assert!(refused.to_string().contains("at most a year"), "{refused}");
        }
    }
}

#[test]
fn a_genesis_time_in_milliseconds_is_refused() {
    let genesis = Genesis { genesis_time: 1_606_824_023_000, ..genesis() };
    let refused =
        Spec::from_api(&with("CONFIG_NAME", json!("mainnet")), genesis).expect_err("it is too late");
    assert!(refused.to_string().contains("before the year 2100"), "{refused}");
}

#[test]
fn slots_and_epochs_convert_without_overflow() {
    let spec = Spec::from_api(&mainnet(), genesis()).expect("mainnet's answer");
    assert_eq!(spec.epoch_of(Slot(63)), Epoch(1));
    assert_eq!(spec.first_slot(Epoch(2)), Slot(64));
    assert_eq!(spec.slot_start_ns(Slot(2)), 24_000_000_000);
    assert_eq!(spec.slot_at_ns(24_000_000_000), Slot(2));
    assert_eq!(spec.slot_at_ns(23_999_999_999), Slot(1));
    assert_eq!(spec.slot_at_ns(-5), Slot(0));
    assert_eq!(spec.first_slot(FAR_FUTURE_EPOCH), Slot(u64::MAX));
    assert_eq!(spec.slot_start_ns(Slot(u64::MAX)), i64::MAX);
}

#[test]
fn genesis_reads_from_a_beacon_nodes_response() {
    let text = r#"{"genesis_time":"1606824023","genesis_validators_root":
        "0x4b363db94e286120d76eb905340fdd4e54bfe9f06bf33ff6cf5ad27f511bfe95","genesis_fork_version":"0x00000000"}"#;
    let read: Genesis = serde_json::from_str(text).expect("the Beacon API's form");
    assert_eq!(read.genesis_time, 1_606_824_023);
}

fn genesis() -> Genesis {
    Genesis {
        genesis_time: 1_606_824_023,
        genesis_validators_root: Root([7; 32]),
        genesis_fork_version: Version::ZERO,
    }
}

/// Builds a mainnet spec response from Phalanx's response for a local chain, with mainnet's fork epochs.
fn mainnet() -> BTreeMap<String, Value> {
    let mut response = values(Spec::local(Preset::Mainnet, genesis(), 12_000, Fork::Fulu).to_api());
    let epochs = [
        ("ALTAIR", 74_240),
        ("BELLATRIX", 144_896),
        ("CAPELLA", 194_048),
        ("DENEB", 269_568),
        ("ELECTRA", 364_032),
        ("FULU", 411_392),
    ];
    for (fork, epoch) in epochs {
        response.insert(format!("{fork}_FORK_EPOCH"), json!(epoch.to_string()));
    }
    response
}

fn with(key: &str, value: Value) -> BTreeMap<String, Value> {
    let mut response = mainnet();
    response.insert(key.to_owned(), value);
    response
}

fn without(key: &str) -> BTreeMap<String, Value> {
    let mut response = mainnet();
    assert!(response.remove(key).is_some(), "{key} is part of the answer");
    response
}

fn values(response: BTreeMap<String, String>) -> BTreeMap<String, Value> {
    response.into_iter().map(|(key, value)| (key, Value::String(value))).collect()
}
