//! New clusters.

use ::cluster::{Definition, NewNode};
use dkg::{CeremonyResult, Plan};
use wire::ceremony::CharonVersion;

use super::node::run;
use super::running;

/// A ceremony of four operators. The first is killed when its journal has `killed_after` entries.
async fn make_a_cluster(
    (algorithm, validators): (&str, usize),
    charon_version: CharonVersion,
    killed_after: usize,
) -> CeremonyResult {
    let cluster = running(4, validators);
    let definition = Definition { dkg_algorithm: algorithm.to_owned(), ..cluster.lock.definition };
    let definition = definition.with_hashes().expect("a good definition");
    let plan = |node: NewNode| {
        Plan::new(definition.clone(), cluster.network.clone(), node.key).expect("an operator's key")
    };
    run(cluster.nodes.into_iter().map(plan).collect(), charon_version, killed_after).await.remove(0)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes over five seconds"]
async fn four_operators_make_a_cluster_of_either_charon_version_with_either_algorithm() {
    for charon_version in [CharonVersion::V1_10, CharonVersion::V1_11] {
        for (algorithm, validators) in [("default", 1), ("pedersen", 2)] {
            let made = make_a_cluster((algorithm, validators), charon_version, usize::MAX).await;
            assert_eq!(made.shares.len(), validators);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes over five seconds"]
async fn a_node_that_is_killed_anywhere_takes_part_again() {
    for killed_after in (2..80).step_by(6) {
        make_a_cluster(("default", 1), CharonVersion::V1_11, killed_after).await;
    }
}
