//! `phalanx create dkg`: the definition of a key ceremony.

use std::fs;
use std::path::Path;

use cluster::{Definition, DefinitionCheck, Enr, NodeKey};
use eth::Address;

use crate::program::{ADDRESS, Said, json, run};
use crate::web::{HttpResponse, serve};

pub(crate) fn key(number: u8) -> NodeKey {
    NodeKey::from_bytes(&[number; 32]).expect("a key")
}

pub(crate) fn records() -> String {
    let records = (1..=4).map(|number| Enr::new(&key(number), None, None).to_string());
    records.collect::<Vec<_>>().join(",")
}

/// Runs `create dkg` for four operators on hoodi, with these additional flags.
pub(crate) fn create_dkg(place: &Path, records: &str, more: &[&str]) -> Said {
    let own = [
        "--network=hoodi".to_owned(),
        format!("--fee-recipient-addresses={ADDRESS}"),
        format!("--withdrawal-addresses={ADDRESS}"),
        format!("--operator-enrs={records}"),
        format!("--output-dir={}", place.display()),
    ];
    let flag = |argument: &str| argument.split('=').next().map(str::to_owned);
    let is_given = |own: &String| more.iter().any(|argument| flag(argument) == flag(own));
    let mut arguments = vec!["create".to_owned(), "dkg".to_owned()];
    arguments.extend(own.into_iter().filter(|own| !is_given(own)));
    arguments.extend(more.iter().map(|argument| (*argument).to_owned()));
    run(arguments)
}

fn definition(place: &Path) -> Definition {
    let text = fs::read(place.join("cluster-definition.json")).expect("it was written");
    Definition::parse(&text).expect("a definition")
}

#[test]
fn a_definition_is_valid_without_wallets() {
    let place = tempfile::tempdir().expect("a temporary directory");
    let directory = place.path().join("new");
    let said = create_dkg(&directory, &records(), &["--name=proof", "--num-validators=3"]).well();
    assert!(
        said.stdout.contains("cluster-definition.json") && said.stdout.contains("phalanx dkg"),
        "{}",
        said.stdout
    );
    let definition = definition(&directory);
    for check in DefinitionCheck::ALL {
        assert_eq!(definition.check(check), Ok(()), "{check:?}");
    }
    assert_eq!(definition.check_signatures(), Ok(()));
    let file = json(&directory.join("cluster-definition.json"));
    assert_eq!(file["version"], "v1.10.0");
    assert_eq!((&file["threshold"], &file["num_validators"]), (&3.into(), &3.into()));
    assert_eq!((&file["dkg_algorithm"], &file["target_gas_limit"]), (&"default".into(), &60_000_000.into()));
    assert_eq!(file["operators"].as_array().expect("a list").len(), 4);
}

#[test]
fn every_option_is_in_the_definition() {
    let place = tempfile::tempdir().expect("a temporary directory");
    let (one, two) = (Address([0x11; 20]), Address([0x22; 20]));
    let wallets = format!("--operator-addresses={one},{two},{one},{two}");
    let fees = format!("--fee-recipient-addresses={one},{two}");
    let stakes = format!("--withdrawal-addresses={two},{one}");
    let wishes = [
        "--definition-version=v1.11.0",
        "--num-validators=2",
        "-t=4",
        "--dkg-algorithm=pedersen",
        "--deposit-amounts=64,8",
        "--compounding",
        "--target-gas-limit=36000000",
        "--consensus-protocol=qbft",
        "--creator-address=0x3333333333333333333333333333333333333333",
        &wallets,
        &fees,
        &stakes,
    ];
    let said = create_dkg(place.path(), &records(), &wishes).well();
    assert!(said.stdout.contains("phalanx cluster sign"), "{}", said.stdout);
    let file = json(&place.path().join("cluster-definition.json"));
    let expected = serde_json::json!({
        "version": "v1.11.0", "threshold": 4, "dkg_algorithm": "pedersen", "compounding": true,
        "deposit_amounts": ["64000000000", "8000000000"], "target_gas_limit": 36_000_000, "consensus_protocol": "qbft",
        "fork_version": "0x10000910",
    });
    for (field, value) in expected.as_object().expect("fields") {
        assert_eq!(&file[field], value, "{field}");
    }
    assert_eq!(file["creator"]["address"], "0x3333333333333333333333333333333333333333");
    assert_eq!(file["operators"][1]["address"], two.to_string());
    assert_eq!(file["validators"][0]["fee_recipient_address"], one.to_string());
    assert_eq!(file["validators"][0]["withdrawal_address"], two.to_string());
}

#[test]
fn unsafe_options_are_refused_and_nothing_is_written() {
    let place = tempfile::tempdir().expect("a temporary directory");
    let nobody = "--withdrawal-addresses=0x0000000000000000000000000000000000000000";
    let wallet = format!("--operator-addresses={ADDRESS}");
    let wallets = format!("--operator-addresses={ADDRESS},{ADDRESS},{ADDRESS},{ADDRESS}");
    let cases: &[(&[&str], &[&str])] = &[
        (&["--threshold=2"], &["threshold is 2 of 4 nodes", "threshold of 3"]),
        (&["--threshold=5"], &["threshold is 5 of 4 nodes"]),
        (&["--num-validators=0"], &["cannot have 0 validators"]),
        (&[nobody], &["withdrawal address is the zero address"]),
        (&["--deposit-amounts=8"], &["less than the 32 ETH"]),
        (&["--consensus-protocol=paxos"], &["unknown consensus protocol \"paxos\"", "qbft"]),
        (&["--network=holesky"], &["--network", "holesky"]),
        (&[&wallet], &["1 wallet addresses for 4 operators"]),
        (&[&wallets], &["add the creator's address"]),
    ];
    for (more, parts) in cases {
        create_dkg(place.path(), &records(), more).refused(parts);
    }
    let twice = format!("{0},{0},{1}", Enr::new(&key(1), None, None), Enr::new(&key(2), None, None));
    create_dkg(place.path(), &twice, &[]).refused(&["operators[0] and operators[1] have the same node key"]);
    let two = format!("{},{}", Enr::new(&key(1), None, None), Enr::new(&key(2), None, None));
    create_dkg(place.path(), &two, &[]).refused(&["cannot have 2 nodes"]);
    assert!(!place.path().join("cluster-definition.json").exists());
}

#[test]
fn an_invalid_record_is_wrong_usage() {
    let place = tempfile::tempdir().expect("a temporary directory");
    let said = create_dkg(place.path(), "enr:-nonsense", &[]);
    assert_eq!(said.code, Some(2), "{}", said.stderr);
    assert!(said.stderr.contains("--operator-enrs"), "{}", said.stderr);
    let mistyped = "--withdrawal-addresses=0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAee";
    let lost = create_dkg(place.path(), &records(), &[mistyped]);
    assert!(lost.code == Some(2) && lost.stderr.contains("invalid checksum"), "{}", lost.stderr);
    let old = create_dkg(place.path(), &records(), &["--definition-version=v1.9.0"]);
    assert!(old.code == Some(2) && old.stderr.contains("v1.10.0 or v1.11.0"), "{}", old.stderr);
}

#[test]
fn a_definition_is_never_overwritten() {
    let place = tempfile::tempdir().expect("a temporary directory");
    create_dkg(place.path(), &records(), &[]).well();
    let before = definition(place.path());
    create_dkg(place.path(), &records(), &[]).refused(&["already exists", "--output-dir"]);
    assert_eq!(definition(place.path()), before);
}

#[test]
fn another_network_can_be_described() {
    let place = tempfile::tempdir().expect("a temporary directory");
    create_dkg(place.path(), &records(), &["--testnet-fork-version=0x01020304", "--testnet-chain-id=7"])
        .well();
    assert_eq!(definition(place.path()).fork_version, eth::Version([1, 2, 3, 4]));
}

#[test]
fn no_ceremony_begins_before_all_wallets_have_signed() {
    let place = tempfile::tempdir().expect("a temporary directory");
    create_dkg(place.path(), &records(), &[&format!("--creator-address={ADDRESS}")]).well();
    let text = fs::read_to_string(place.path().join("cluster-definition.json")).expect("it was written");
    let url = format!("--definition-file={}", serve(move |_| HttpResponse::good(text.clone())));
    run(["dkg", &url]).refused(&["creator.config_signature is missing", &format!("sign it with {ADDRESS}")]);
}
