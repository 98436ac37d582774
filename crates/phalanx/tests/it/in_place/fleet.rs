//! The fleet's commands at running nodes. The four nodes of one cluster stand for four clusters.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use serde_json::Value;

use super::{Cluster, OTHER_ADDRESS};
use crate::process::wait_until;
use crate::program::{Said, finish, phalanx};

impl Cluster {
    /// A program in the place of `systemctl` notes its arguments.
    pub(super) fn in_fleet(&self, line: &str) -> Said {
        let mut command = phalanx();
        finish(
            command
                .current_dir(self.place.path().join("cluster"))
                .env("PATH", self.place.path())
                .arg("fleet")
                .args(line.split(' ')),
        )
    }
}

#[test]
#[ignore = "waits for slots"]
fn one_command_suggests_approves_examines_and_restarts_at_many_nodes() {
    let cluster = Cluster::new();
    let (systemctl, calls) = (cluster.place.path().join("systemctl"), cluster.place.path().join("calls"));
    fs::write(cluster.place.path().join("cluster/fleet.toml"), "").expect("written");
    fs::write(&systemctl, format!("#!/bin/sh\necho \"$*\" >> {}\n", calls.display())).expect("written");
    fs::set_permissions(&systemctl, fs::Permissions::from_mode(0o755)).expect("it is ours");
    let mut nodes: Vec<_> = (0..4).map(|node| cluster.start(node)).collect();

    let said = cluster
        .in_fleet(&format!("suggest fee-recipient {OTHER_ADDRESS} --clusters node0 --yes"))
        .well()
        .stdout;
    let id = said.trim().rsplit_once("phalanx fleet approve ").expect("the others' command").1;
    wait_until(|| (1..4).all(|node| !cluster.changes(node).is_empty()));
    let status = cluster.status_with(1, "phalanx approve");
    assert!(id.len() == 32 && status.contains(&id[..8]), "{status}");
    cluster.in_fleet("approve --yes").refused(&["--yes requires"]);
    let unqueried = cluster.in_fleet("approve");
    assert!(
        unqueried.stdout.starts_with("In 3 clusters: ")
            && unqueried.stdout.matches(OTHER_ADDRESS).count() == 1,
        "{}",
        unqueried.stdout
    );
    assert_eq!((unqueried.code, &cluster.changes(1)[0]["waits_for_me"]), (Some(1), &Value::Bool(true)));
    cluster.at(3, &["suggest", "fee-recipient", &format!("0x{}", "33".repeat(20)), "--yes"]).well();
    wait_until(|| cluster.changes(1).len() == 2);
    cluster.in_fleet("approve --clusters node1").refused(&["skipping node1: 2 suggestions are waiting"]);
    cluster.in_fleet("approve 00000000 --yes").refused(&["00000000 not found"]);
    assert!(
        cluster
            .in_fleet(&format!("approve {id} --clusters node1,node2 --yes"))
            .well()
            .stdout
            .contains("Approved 2 suggestions")
    );
    wait_until(|| cluster.changes(3).iter().any(|change| change["state"] == "done"));

    let json = |line| serde_json::from_str::<Value>(&cluster.in_fleet(line).stdout).expect("JSON");
    wait_until(|| {
        json("status --json")["clusters"]
            .as_array()
            .is_some_and(|all| all.iter().all(|one| one["details"]["verdict"]["margin"]["able"] == 4))
    });
    assert!(json("check --clusters node0 --json")["clusters"][0]["details"].is_array());
    let report = json("report --clusters node0 --json");
    assert!(report["clusters"][0]["level"] != "wrong", "{report}");
    wait_until(|| cluster.in_fleet("restart --clusters node0").code == Some(0));
    let restart = "is-active --quiet -- phalanx@node0.service\nrestart -- phalanx@node0.service\n";
    assert_eq!(fs::read_to_string(&calls).expect("it has run"), restart);

    drop(nodes.pop());
    cluster.status_with(0, "3 of 4 nodes");
    let said = cluster.in_fleet("restart --clusters node0,node3").stdout;
    assert!(
        said.contains("cannot afford to have it offline")
            && said.contains("Start the node, or check its log"),
        "{said}"
    );
    assert_eq!(fs::read_to_string(&calls).expect("it has run"), restart);
}

#[test]
#[ignore = "waits for slots"]
fn a_newcomer_joins_with_one_file_and_all_give_one_number() {
    let cluster = Cluster::new();
    let place = cluster.place.path();
    fs::write(place.join("cluster/fleet.toml"), "").expect("written");
    fs::create_dir(place.join("new")).expect("made");
    fs::write(place.join("new/fleet.toml"), format!("beacon-node-endpoints = \"{}\"", cluster.chain.url()))
        .expect("written");
    let _nodes: Vec<_> = (0..3).map(|node| cluster.start(node)).collect();
    let join = |more: &[&str]| {
        let mut command = phalanx();
        command.current_dir(place.join("new")).args(["fleet", "join", "../cluster/invitations"]).args(more);
        command.env("PHALANX_P2P_TCP_ADDRESS", "127.0.0.1:0");
        command
    };

    fs::write(place.join("cluster/invitations"), "pool-7 PHALANX1secret").expect("written");
    assert!(!finish(&mut join(&[])).refused(&["line 1 of"]).stderr.contains("secret"));
    for taken in ["invitations", "node0/cluster-lock.json", "node0"] {
        cluster
            .in_fleet(&format!("suggest replace-operator 3 {taken}"))
            .refused(&["is not a list of invitations"]);
    }
    fs::remove_file(place.join("cluster/invitations")).expect("removed");
    let said = cluster.in_fleet("suggest replace-operator 3 invitations --clusters node0,node3");
    assert!(
        said.stdout.starts_with("invitations contains 1 invitation.")
            && said.stderr.contains("skipping node3"),
        "{}",
        said.stderr
    );
    let line = fs::read_to_string(place.join("cluster/invitations")).expect("it is there");
    fs::write(place.join("cluster/invitations"), line.replace("node0 ", "")).expect("written");
    finish(&mut join(&[])).refused(&["one-word cluster name"]);
    fs::write(place.join("cluster/invitations"), line).expect("written");
    let said = finish(&mut join(&[])).refused(&["has not been confirmed yet"]);
    assert!(said.stdout.starts_with("node0\n  You have been invited by operator 0"), "{}", said.stdout);
    let number = said.stderr.trim().rsplit_once("--number ").expect("the next command").1;
    finish(&mut join(&["--number=12345"])).refused(&["do not continue"]);

    let joining =
        join(&["--number", number]).stdout(std::process::Stdio::piped()).spawn().expect("it starts");
    wait_until(|| (0..3).all(|node| !cluster.changes(node).is_empty()));
    let id = cluster.changes(0)[0]["id"].as_str().expect("a hash").to_owned();
    cluster.in_fleet(&format!("approve {id} --yes --clusters node1")).refused(&["--number"]);
    cluster.in_fleet("approve --yes --number 12345 --clusters node1").refused(&["do not continue"]);
    cluster.in_fleet(&format!("approve --yes --number {number} --clusters node0,node1,node2")).well();
    let said = String::from_utf8_lossy(&joining.wait_with_output().expect("it ends").stdout).into_owned();
    assert!(
        said.contains("Key shares received") && said.ends_with("systemctl enable --now phalanx@node0\n"),
        "{said}"
    );
    assert_eq!(super::keystores(&place.join("new/node0")).len(), 2);
    assert!(finish(&mut join(&[])).well().stdout.contains("Node already exists"));
}
