//! A fleet without running nodes: its settings, its ports, and damaged directories among good ones.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::program::{self, Said, create, finish, phalanx};

/// A fleet with the four nodes of one cluster, which stand for four clusters.
fn fleet() -> (TempDir, std::path::PathBuf) {
    let (place, directory) = create(&[]);
    fs::write(directory.join("fleet.toml"), "beacon-node-endpoints = [\"http://127.0.0.1:1\"]\n")
        .expect("written");
    (place, directory)
}

fn typed(directory: &Path, line: &str) -> Said {
    finish(phalanx().current_dir(directory).args(line.split(' ')))
}

fn rows(said: &Said) -> Vec<(String, String)> {
    let all: Value = serde_json::from_str(&said.stdout).expect("JSON");
    let text = |value: &Value| value.as_str().expect("text").to_owned();
    all["clusters"]
        .as_array()
        .expect("a list")
        .iter()
        .map(|row| (text(&row["name"]), text(&row["text"])))
        .collect()
}

#[test]
fn a_node_takes_the_settings_and_its_ports_from_the_fleet_unless_it_has_its_own() {
    let (_place, fleet) = fleet();
    // This is the first format of the file.
    fs::write(fleet.join("fleet-ports.json"), "{\n  \"node0\": 907\n}").expect("written");
    fs::write(
        fleet.join("fleet.toml"),
        "beacon-node-endpoints = \"http://a:1\"\nnickname = \"all\"\nlock-file = \"other\"\n",
    )
    .expect("written");
    fs::write(fleet.join("node0/phalanx.toml"), "nickname = \"own\"\n").expect("written");
    let said = typed(&fleet, "config check --data-dir node0");
    for part in ["http://a:1", "--nickname own", "0.0.0.0:21907", "127.0.0.1:22907", "127.0.0.1:23907"] {
        assert!(said.stdout.contains(part), "{part} in {}{}", said.stdout, said.stderr);
    }
    assert!(said.stderr.contains("fleet.toml, because each node needs its own value"), "{}", said.stderr);
    let targets: Value = serde_json::from_str(&typed(&fleet, "fleet targets").well().stdout).expect("JSON");
    assert_eq!(targets, json!([{ "targets": ["127.0.0.1:22907"], "labels": { "fleet_cluster": "node0" } }]));
    for _ in 0..2 {
        typed(&fleet, "fleet targets targets.json").well();
    }
    for taken in ["fleet.toml", "fleet-ports.json", "node0/cluster-lock.json", "node0"] {
        typed(&fleet, &format!("fleet targets {taken}")).refused(&["is not a list of Prometheus targets"]);
    }
}

#[test]
fn each_cluster_gets_other_ports_once_and_a_copy_or_an_odd_name_gets_none() {
    let (_place, fleet) = fleet();
    let said =
        ["node0", "new", "node0"].map(|name| typed(&fleet, &format!("fleet add {name}")).well().stdout);
    assert!(said[0] == said[2] && said[1].contains("phalanx up --data-dir ./new"), "{said:?}");
    let ports = program::json(&fleet.join("fleet-ports.json"));
    assert!(ports["node0"].is_u64() && ports["new"].is_u64() && ports["node0"] != ports["new"], "{ports}");

    fs::create_dir(fleet.join("copy")).expect("made");
    for file in ["charon-enr-private-key", "cluster-lock.json"] {
        fs::copy(fleet.join("node0").join(file), fleet.join("copy").join(file)).expect("copied");
    }
    typed(&fleet, "fleet add copy").refused(&["the same private key as node0"]);
    typed(&fleet, "up --data-dir copy").wrong(&["the same private key as node0"]);
    for name in ["../x", "a%i", "$(x)", ".a", &"a".repeat(41)] {
        typed(&fleet, &format!("fleet add {name}")).refused(&["is not a valid cluster name"]);
    }
    assert_eq!(program::json(&fleet.join("fleet-ports.json")), ports);
    typed(&fleet.join("node0"), "fleet status").refused(&["is not a fleet directory", "--fleet-dir"]);
    typed(&fleet, "fleet status --clusters nod0").refused(&["no cluster named \"nod0\""]);
}

#[test]
#[ignore = "takes over five seconds"]
fn a_damaged_directory_is_named_and_stops_no_other_and_a_shared_cause_has_one_line() {
    let (place, fleet) = fleet();
    fs::write(fleet.join("fleet-ports.json"), r#"{"node0": 911, "node1": 912, "node2": 913}"#)
        .expect("written");
    fs::remove_file(fleet.join("node2/cluster-lock.json")).expect("removed");
    fs::write(fleet.join("node2/cluster-lock.json"), "{").expect("written");
    fs::rename(fleet.join("node3"), fleet.join("odd\nname")).expect("renamed");
    let said = typed(&fleet, "fleet status");
    assert_eq!(said.code, Some(1));
    assert_eq!(
        said.stdout,
        "4 clusters: 4 FAIL, 0 WARN, 0 OK

[1] 2 clusters: Start the node, or check its log

FAIL  node0      Not running [1]
FAIL  node1      Not running [1]
FAIL  node2      Damaged. The cluster lock is corrupt. Get a copy from another operator
FAIL  odd\\nname  No ports. Run `phalanx fleet add NAME` and start the node
"
    );

    let (backups, passphrase) = (place.path().join("backups"), place.path().join("passphrase"));
    fs::create_dir(&backups)
        .and_then(|()| fs::write(&passphrase, "one passphrase for all backups\n"))
        .expect("written");
    typed(&fleet, "fleet backup . --password-file ../passphrase").refused(&["would be lost along with it"]);
    let said =
        typed(&fleet, "fleet backup ../backups --password-file ../passphrase --clusters node0,node2 --json");
    let done = rows(&said);
    assert!(
        done[0] == ("node2".to_owned(), "Failed".to_owned()) && done[1].1.starts_with("Backed up operator 0"),
        "{done:?}"
    );
    assert_eq!((said.code, said.stderr.as_str()), (Some(1), "1 of 2 clusters\n2 of 2 clusters\n"));
    let file =
        fs::read_dir(backups.join("node0")).expect("it is there").flatten().next().expect("a backup").path();
    typed(
        place.path(),
        &format!("restore {} --password-file passphrase --data-dir restored", file.display()),
    )
    .well();
}

#[test]
fn a_vanished_directory_is_named_until_it_is_removed_and_a_removal_deletes_nothing() {
    let (_place, fleet) = fleet();
    fs::write(fleet.join("fleet-ports.json"), r#"{"gone": 921, "node0": 922}"#).expect("written");
    assert!(rows(&typed(&fleet, "fleet status --json")).contains(&("gone".to_owned(), "Missing".to_owned())));
    typed(&fleet, "fleet remove gone").well();
    typed(&fleet, "fleet remove gone").refused(&["no cluster named \"gone\""]);

    typed(&fleet, "fleet remove node0").refused(&["still an operator", "--yes"]);
    let running = std::net::TcpListener::bind("127.0.0.1:22922").expect("the port is free");
    typed(&fleet, "fleet remove node0 --yes").refused(&["node0: its node is still running"]);
    drop(running);
    typed(&fleet, "fleet remove node0 --yes").well();
    let moved =
        fs::read_dir(fleet.join(".removed")).expect("it is there").flatten().next().expect("a directory");
    assert!(moved.path().join("validator_keys").is_dir());
    assert_eq!(program::json(&fleet.join("fleet-ports.json")), json!({}));
    assert_eq!(rows(&typed(&fleet, "fleet status --json")).len(), 3);
}

#[test]
fn the_fleet_records_the_port_that_a_node_names_itself_and_gives_it_to_no_other() {
    let (_place, fleet) = fleet();
    for (node, port) in [("node0", 21_933), ("node1", 21_001), ("node2", 21_933)] {
        fs::write(fleet.join(node).join("phalanx.toml"), format!("p2p-tcp-address = [\"0.0.0.0:{port}\"]\n"))
            .expect("written");
    }
    assert!(typed(&fleet, "fleet add node0").well().stdout.contains("P2P port 21933"));
    assert!(typed(&fleet, "fleet add node2").well().stderr.contains("node0 also uses port 21933"));
    assert!(!typed(&fleet, "fleet add new").well().stdout.contains("21001"));
}

#[test]
fn an_added_node_gets_the_target_that_its_next_start_will_use() {
    let (_place, fleet) = fleet();
    let last =
        "started-by = \"up\"\nfrom-flags = [\"monitoring-address\"]\nmonitoring-address = \"127.0.0.1:1\"\n";
    fs::write(fleet.join("node0/last-start.toml"), last).expect("written");

    let added = typed(&fleet, "fleet add node0").well();
    assert!(added.stderr.contains("no longer uses its last --monitoring-address"), "{}", added.stderr);

    let targets: Value = serde_json::from_str(&typed(&fleet, "fleet targets").well().stdout).expect("JSON");
    let checked: Value =
        serde_json::from_str(&typed(&fleet, "config check --json --data-dir node0").stdout).expect("JSON");
    assert_eq!(targets[0]["targets"], checked["settings"]["monitoring-address"]["values"]);
}

#[test]
#[ignore = "takes over five seconds"]
fn one_command_restores_a_fleet_with_its_settings_and_ports_but_no_removed_cluster() {
    let (place, fleet) = fleet();
    fs::write(fleet.join("fleet.toml"), "beacon-node-endpoints = [\"http://old:1\"]\nbuilder-api = true\n")
        .expect("written");
    fs::write(fleet.join("fleet-ports.json"), r#"{"node0": 941, "node1": 942}"#).expect("written");
    fs::create_dir(place.path().join("usb")).expect("made");
    fs::write(place.path().join("passphrase"), "one passphrase for all backups\n").expect("written");
    let backup = "fleet backup ../usb --password-file ../passphrase --clusters";
    typed(&fleet, &format!("{backup} node1")).well();
    for name in ["node1", "node2", "node3"] {
        typed(&fleet, &format!("fleet remove {name} --yes")).well();
    }
    typed(&fleet, &format!("{backup} node0")).well();

    let new = place.path().join("new");
    fs::create_dir(&new).expect("made");
    fs::write(new.join("fleet.toml"), "beacon-node-endpoints = [\"http://new:1\"]\n").expect("written");
    typed(&new, "fleet restore ../usb --password-file fleet.toml").refused(&["failed to restore"]);
    let restore = "fleet restore ../usb --password-file ../passphrase";
    let said = typed(&new, restore).well();
    assert!(said.stdout.ends_with("systemctl enable --now phalanx@node0\n"), "{}", said.stdout);
    assert!(said.stderr.contains("keeping the current values for beacon-node-endpoints"), "{}", said.stderr);
    let settings = typed(&new, "config check --data-dir node0").stdout;
    assert!(
        ["--builder-api true", "http://new:1", ":21941"].iter().all(|part| settings.contains(part)),
        "{settings}"
    );
    assert!(typed(&new, restore).well().stdout.contains("Skipped: node already exists"));
    assert!(!new.join("node1").exists());
}
