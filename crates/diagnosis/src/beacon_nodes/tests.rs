//! The sentences for clusters of all kinds.

use super::*;
use crate::samples::{cluster, in_trouble, name};

fn said(nodes: &[&str], two_clients: bool) -> Vec<String> {
    exposure(&cluster(nodes, two_clients), name)
}

#[test]
fn a_cluster_of_different_clients_hears_that_no_bug_harms_it() {
    assert_eq!(
        said(&["LHGE", "TKNM", "NBBU", "PMRH"], false),
        ["No bug in one client can stop this cluster or bind it to a wrong fork."]
    );
}

#[test]
fn the_worst_harm_comes_first_with_who_should_change_to_what() {
    assert_eq!(
        said(&["LHGE", "LHGE", "LHBU", "TKRH"], false),
        [
            "A bug in the consensus client Lighthouse can bind this cluster to a wrong fork, because it would mislead a, b and c. To \
             prevent that, c should change to another consensus client, such as Nimbus.",
            "A bug in the execution client Geth can stop this cluster, because it would affect a and b. To prevent that, b should change \
             to another execution client, such as Nethermind.",
            "A further beacon node helps only if it changes its node's judgement: a fallback outvotes no main beacon node, and of two \
             main ones the first wins a tie.",
        ]
    );
    let stopped = said(&["LHGE", "LHNM", "NBBU", "TKRH"], false);
    assert_eq!(stopped[2], "No bug in one client can bind this cluster to a wrong fork.");
}

#[test]
fn nothing_is_promised_while_clients_are_unknown() {
    assert_eq!(
        said(&["LHXX", "TKNM", "", ""], false),
        [
            "What a bug in one client can do to this cluster is not known.",
            "Not all clients of a are known. Name them there with --beacon-node-clients.",
            "No report of beacon nodes has come from c and d yet. After a start, that takes a moment. Only a very old release sends none.",
        ]
    );
    let stopped = said(&["LHGE", "LHNM", "NBBU", ""], false);
    assert_eq!(stopped[2], "Whether a bug in one client can bind this cluster to a wrong fork is not known.");
}

#[test]
fn a_single_node_is_not_told_to_swap_one_risk_for_another() {
    assert_eq!(
        said(&["LHGE"], false)[0],
        "A bug in the consensus client Lighthouse can bind this cluster to a wrong fork, because it would mislead a. The cluster needs \
         every node, so only three main beacon nodes with different clients at each node prevent that."
    );
}

#[test]
fn the_two_client_rule_asks_for_a_second_client_and_then_for_a_third() {
    assert_eq!(
        said(&["LHGE", "LHNM", "LHBU", "LHRH"], true)[0],
        "The two-client rule keeps a, b, c and d from agreeing to any attestation, because the cluster is not known to have two consensus \
         clients and two execution clients. Add a beacon node with other clients, or remove --two-client-rule."
    );
    assert_eq!(
        said(&["LHGE", "LHNM", "LHBU", "TKRH"], true)[1..3],
        [
            "A bug in the consensus client Teku can stop this cluster, because it would affect d. The two-client rule would then find no \
             second consensus client, so some operator should add one, such as Nimbus.",
            "A bug in the execution client Reth can stop this cluster, because it would affect d. The two-client rule would then find no \
             second consensus client, so some operator should add one.",
        ]
    );
}

#[test]
fn a_split_names_who_is_on_which_side() {
    let mut overview = in_trouble();
    overview.split[1].nodes.clear();
    assert_eq!(
        split(&overview, name),
        [
            "The cluster's beacon nodes have split: they do not agree on source and target.",
            "Side 1 has source epoch 8 (0x01010101) and target epoch 9 (0x01010101), at beacon nodes of a (Lighthouse + Geth), b \
             (Lighthouse + Nethermind) and c (Lighthouse + Besu). It is followed by a, b and c.",
            "Side 2 has source epoch 8 (0x02020202) and target epoch 9 (0x02020202), at beacon nodes of d (Teku + Reth). It is followed \
             by no operator.",
            "Read docs/operate/chain-trouble.md before you change anything.",
        ]
    );
    assert!(split(&Overview::default(), name).is_empty());
}

#[test]
fn a_side_without_a_beacon_node_that_is_abreast_may_only_lag() {
    let mut overview = in_trouble();
    overview.split[1].endpoints.clear();
    assert_eq!(
        split(&overview, name)[2],
        "Side 2 has source epoch 8 (0x02020202) and target epoch 9 (0x02020202), at beacon nodes that are behind or failing, so it may \
         only lack the latest blocks. It is followed by d."
    );
}
