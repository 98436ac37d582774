//! Changes of running clusters.

use ::cluster::{Enr, Lock, NewCluster, NodeKey};
use dkg::{CeremonyResult, Change, Compatibility, Plan, RunningCluster};
use fixtures::samples::key;
use qbft::PeerIndex;
use wire::ceremony::CharonVersion;

use super::node::run;
use super::running;

pub(super) fn plans(
    running: &NewCluster,
    joining: &[NodeKey],
    change: &Change,
    compatibility: Compatibility,
) -> Vec<Plan> {
    let old = running.nodes.iter().map(|node| (node.key.clone(), node.shares.clone()));
    let new = joining.iter().map(|key| (key.clone(), Vec::new()));
    let plan = |(key, shares)| {
        let (lock, network) = (running.lock.clone(), running.network.clone());
        Plan::change(RunningCluster { lock, shares, network, key }, change.clone(), compatibility).ok()
    };
    old.chain(new).filter_map(plan).collect()
}

/// The same validators, but none of the old shares.
pub(super) fn only_shares_are_new(before: &Lock, after: &Lock) {
    assert_eq!(before.validators.len(), after.validators.len());
    for (old, new) in before.validators.iter().zip(&after.validators) {
        assert_eq!(old.group_key, new.group_key);
        assert!(old.shares.iter().all(|share| !new.shares.contains(share)));
    }
}

async fn change(
    running: &NewCluster,
    joining: &[NodeKey],
    change: &Change,
    compatibility: Compatibility,
) -> Vec<CeremonyResult> {
    let plans = plans(running, joining, change, compatibility);
    let made = run(plans, CharonVersion::V1_11, usize::MAX).await;
    only_shares_are_new(&running.lock, &made[0].lock);
    made
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes over five seconds"]
async fn the_same_operators_get_new_shares_and_know_when_they_begin() {
    let running = running(4, 2);
    let made = change(&running, &[], &Change::Reshare, Compatibility::PhalanxOnly).await;
    assert!(made[0].last_old_epoch.is_some());
    let made = change(&running, &[], &Change::Reshare, Compatibility::WithCharon).await;
    assert_eq!(made[0].last_old_epoch, None, "Charon's nodes do not know handovers");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_operator_that_is_gone_is_replaced() {
    let (running, new) = (running(4, 2), key(99));
    let joining = Enr::new(&new, None, None);
    let replace = Change::ReplaceOperator { leaving: PeerIndex(1), joining: joining.clone() };
    let made = change(&running, &[new], &replace, Compatibility::PhalanxOnly).await;
    assert_eq!(made[0].lock.definition.operators[1].enr, joining.to_string());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes over five seconds"]
async fn operators_are_removed_whether_they_help_or_not() {
    let running = running(4, 2);
    for (leaving, helping) in [(0, vec![]), (1, vec![PeerIndex(1)])] {
        let remove = Change::RemoveOperators { leaving: vec![PeerIndex(leaving)], helping, threshold: None };
        for compatibility in [Compatibility::PhalanxOnly, Compatibility::WithCharon] {
            assert_eq!(change(&running, &[], &remove, compatibility).await.len(), 3);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes over five seconds"]
async fn a_node_that_is_killed_anywhere_gets_its_new_shares() {
    let running = running(4, 2);
    for killed_after in (5..75).step_by(10) {
        let plans = plans(&running, &[], &Change::Reshare, Compatibility::PhalanxOnly);
        let made = run(plans, CharonVersion::V1_11, killed_after).await;
        only_shares_are_new(&running.lock, &made[0].lock);
    }
}
