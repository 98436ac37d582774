//! The cluster's list of builders at running nodes.

use std::fs;

use mockchain::builders::Builder;
use store::{DataDirectory, names};

use super::Cluster;
use crate::process::wait_until;

impl Cluster {
    fn builders(&self, node: usize) -> Vec<(String, u64)> {
        let list = store::builders::read_stored(&DataDirectory::at(&self.directory(node)));
        list.builders.iter().map(|builder| (builder.name(), builder.trusted_gwei)).collect()
    }
}

#[test]
#[ignore = "waits for slots"]
fn a_list_of_builders_is_in_backups_and_reaches_a_node_that_never_sees_its_suggestion() {
    let cluster = Cluster::new();
    let mut nodes: Vec<_> = (0..4).map(|node| cluster.start(node)).collect();
    cluster.agree(&[0, 1, 2], &["builders", "https://first.example"]);
    let first = [("first.example".to_owned(), 0)];
    wait_until(|| (0..4).all(|node| cluster.builders(node) == first));
    cluster.with_backup(3, "backup");
    nodes.truncate(3);

    fs::write(cluster.place.path().join("cluster/fleet.toml"), "").expect("written");
    let builder = format!("http://127.0.0.1:18550#second.example,key={},trust=0.5", Builder::Promising.key());
    let said = cluster.in_fleet(&format!("suggest builders {builder} --clusters node0 --yes")).well().stdout;
    assert!(said.contains("first.example is removed") && said.contains("0.5 ETH in EACH BLOCK"), "{said}");
    let id = said.trim().rsplit_once("phalanx fleet approve ").expect("the others' command").1;
    wait_until(|| (1..3).all(|node| cluster.changes(node).len() == 2));
    cluster.in_fleet(&format!("approve {id} --clusters node1,node2 --yes")).well();
    let second = [("second.example".to_owned(), 500_000_000)];
    wait_until(|| (0..3).all(|node| cluster.builders(node) == second));

    // The suggestions are gone, as after their expiry or a change of the lock.
    nodes.clear();
    for node in 0..3 {
        fs::remove_dir_all(cluster.directory(node).join(names::CHANGES)).expect("it was there");
    }
    cluster.lose_disk_and_restore(3);
    assert_eq!(cluster.builders(3), first);
    nodes.extend((0..4).map(|node| cluster.start(node)));
    nodes[3].wait_for("Builder list updated");
    assert_eq!(cluster.builders(3), second);
}
