//! The sentences for clusters of all kinds.

use super::*;
use crate::samples::{cluster, degraded, name};

fn said(nodes: &[&str], two_clients: bool) -> Vec<String> {
    exposure(&cluster(nodes, two_clients), name)
}

#[test]
fn a_cluster_of_different_clients_learns_that_no_bug_harms_it() {
    assert_eq!(
        said(&["LHGE", "TKNM", "NBBU", "PMRH"], false),
        ["No single client bug can stop this cluster or lock it onto an invalid fork."]
    );
}

#[test]
fn the_worst_harm_comes_first_with_who_should_change_to_what() {
    assert_eq!(
        said(&["LHGE", "LHGE", "LHBU", "TKRH"], false),
        [
            "A bug in the consensus client Lighthouse could lock this cluster onto an invalid fork, because it would mislead a, b and \
             c. To prevent that, c should switch to a different consensus client, such as Nimbus.",
            "A bug in the execution client Geth could stop this cluster, because it would affect a and b. To prevent that, b should \
             switch to a different execution client, such as Nethermind.",
            "An extra beacon node only helps if it can outvote the faulty one: a fallback never overrides a main beacon node, and with \
             two main beacon nodes the first wins a tie.",
        ]
    );
    let stopped = said(&["LHGE", "LHNM", "NBBU", "TKRH"], false);
    assert_eq!(stopped[2], "No single client bug can lock this cluster onto an invalid fork.");
}

#[test]
fn nothing_is_promised_while_clients_are_unknown() {
    assert_eq!(
        said(&["LHXX", "TKNM", "", ""], false),
        [
            "Client diversity cannot be assessed yet.",
            "Could not detect all clients used by a. They can declare them with --beacon-node-clients.",
            "No beacon node report received from c and d yet. This takes a moment after a restart.",
        ]
    );
    let stopped = said(&["LHGE", "LHNM", "NBBU", ""], false);
    assert_eq!(
        stopped[2],
        "Cannot yet assess whether a single client bug could lock this cluster onto an invalid fork."
    );
}

#[test]
fn a_single_node_is_not_advised_to_swap_one_risk_for_another() {
    assert_eq!(
        said(&["LHGE"], false)[0],
        "A bug in the consensus client Lighthouse could lock this cluster onto an invalid fork, because it would mislead a. This \
         cluster needs every node, so the only protection is to give each node three main beacon nodes with different clients."
    );
}

#[test]
fn the_two_client_rule_calls_for_a_second_client_and_then_for_a_third() {
    assert_eq!(
        said(&["LHGE", "LHNM", "LHBU", "LHRH"], true)[0],
        "The two-client rule is blocking all attestations for a, b, c and d, because the cluster is not known to have two consensus \
         clients and two execution clients. Add a beacon node with different clients, or remove --two-client-rule."
    );
    assert_eq!(
        said(&["LHGE", "LHNM", "LHBU", "TKRH"], true)[1..3],
        [
            "A bug in the consensus client Teku could stop this cluster, because it would affect d. The two-client rule would then \
             have no second consensus client, so one operator should add one, such as Nimbus.",
            "A bug in the execution client Reth could stop this cluster, because it would affect d. The two-client rule would then \
             have no second consensus client, so one operator should add one.",
        ]
    );
}

#[test]
fn a_split_names_who_is_on_which_side() {
    let mut overview = degraded();
    overview.split[1].nodes.clear();
    assert_eq!(
        split(&overview, name),
        [
            "Chain split detected: the cluster's beacon nodes disagree on the source and target checkpoints.",
            "Side 1 has source epoch 8 (0x01010101) and target epoch 9 (0x01010101), reported by the beacon nodes of a (Lighthouse + \
             Geth), b (Lighthouse + Nethermind) and c (Lighthouse + Besu). Followed by: a, b and c.",
            "Side 2 has source epoch 8 (0x02020202) and target epoch 9 (0x02020202), reported by the beacon nodes of d (Teku + Reth). \
             Followed by: no operator.",
            "Read docs/operate/chain-splits.md before changing anything.",
        ]
    );
    assert!(split(&Overview::default(), name).is_empty());
}

#[test]
fn a_side_without_a_beacon_node_that_is_abreast_may_only_lag() {
    let mut overview = degraded();
    overview.split[1].endpoints.clear();
    assert_eq!(
        split(&overview, name)[2],
        "Side 2 has source epoch 8 (0x02020202) and target epoch 9 (0x02020202), reported by beacon nodes that are behind or failing, \
         so this side may just be missing the latest blocks. Followed by: d."
    );
}
