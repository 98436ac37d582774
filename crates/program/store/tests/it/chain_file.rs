//! The stored constants of a chain, and how they go together with the built-in ones.

use std::fs;

use eth::{Epoch, Fork, Genesis, KnownChain, Preset, Root, ScheduledFork, Spec, Version};
use serde_json::{Value, json};
use store::DataDirectory;
use store::chain_file::{ChainFile, built_in};

const HOODI: Version = Version([0x10, 0, 0x09, 0x10]);
const OTHER: Version = Version([0, 0, 0, 1]);

fn test_chain(genesis_fork_version: Version) -> KnownChain {
    let genesis = Genesis { genesis_time: 77, genesis_validators_root: Root([7; 32]), genesis_fork_version };
    KnownChain::new(Spec::local(Preset::Minimal, genesis, 1_500, Fork::Fulu), Epoch(9))
}

#[test]
fn the_format_is_pinned_and_damage_is_refused_with_help() {
    let place = tempfile::tempdir().expect("a directory");
    let file = ChainFile::of(&DataDirectory::at(place.path()));
    assert_eq!(file.known(OTHER).expect("no file is no error"), None);
    file.write(&test_chain(OTHER)).expect("written");
    assert_eq!(file.known(OTHER).expect("intact"), Some(test_chain(OTHER)));

    let bytes = fs::read(place.path().join("chain.json")).expect("it has this name");
    let genesis = json!({
        "genesis_time": "77", "genesis_validators_root": Root([7; 32]), "genesis_fork_version": "0x00000001",
    });
    let expected =
        json!({ "genesis": genesis, "settled_epoch": "9", "spec": test_chain(OTHER).spec.to_api() });
    assert_eq!(serde_json::from_slice::<Value>(&bytes).expect("JSON"), expected);

    let foreign = file.known(Version([9; 4])).expect_err("another network's").to_string();
    assert!(foreign.contains("0x00000001") && foreign.contains("Delete the file"), "{foreign}");
    fs::write(file.path(), &bytes[..bytes.len() / 2]).expect("cut off");
    let damaged = file.known(OTHER).expect_err("damaged").to_string();
    assert!(damaged.contains("chain.json") && damaged.contains("Delete the file"), "{damaged}");
}

#[test]
fn a_file_adds_forks_to_a_public_network_and_changes_nothing_else() {
    let place = tempfile::tempdir().expect("a directory");
    let file = ChainFile::of(&DataDirectory::at(place.path()));
    let hoodi = built_in(HOODI).expect("it is built in");
    assert_eq!(file.known(HOODI).expect("no file is no error").as_ref(), Some(&hoodi));

    let mut later = KnownChain { settled: Epoch(200_000), ..hoodi.clone() };
    later.spec.forks.push(ScheduledFork {
        epoch: Epoch(150_000),
        version: Version([8; 4]),
        fork: Fork::Gloas,
    });
    let faster = KnownChain { spec: Spec { slot_duration_ms: 6_000, ..hoodi.spec.clone() }, ..hoodi.clone() };
    let unsettled = KnownChain { settled: Epoch(0), ..hoodi.clone() };
    let borrowing = test_chain(HOODI);
    for (stored, known) in
        [(&later, &later), (&faster, &hoodi), (&unsettled, &hoodi), (&borrowing, &borrowing)]
    {
        file.write(stored).expect("written");
        assert_eq!(file.known(HOODI).expect("usable").as_ref(), Some(known));
    }
    fs::write(file.path(), "{").expect("damaged");
    assert_eq!(file.known(HOODI).expect("the table is enough"), Some(hoodi));
}

#[test]
fn what_beacon_nodes_have_announced_is_kept_in_a_pinned_form() {
    let place = tempfile::tempdir().expect("a directory");
    let file = ChainFile::of(&DataDirectory::at(place.path()));
    let json =
        json!([{ "beacon_node": "http://one:5052", "fork": "gloas", "epoch": "99", "is_withdrawn": true }]);
    let announcements = serde_json::from_value(json.clone()).expect("a list");
    let chain = KnownChain { announcements, ..test_chain(OTHER) };
    file.write(&chain).expect("written");
    let stored: Value = serde_json::from_slice(&fs::read(file.path()).expect("it is there")).expect("JSON");
    assert_eq!((&stored["announcements"], file.known(OTHER).expect("intact")), (&json, Some(chain)));
}
