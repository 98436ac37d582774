//! A ceremony in a subprotocol of running nodes.

use ::cluster::Enr;
use dkg::{Change, Compatibility, Plan};
use fixtures::samples::{key, partials};
use net::{Event, HostConfig, Subprotocol, To};
use qbft::PeerIndex;
use tokio::time::Instant;
use wire::ceremony::CharonVersion;

use super::changing::{only_shares_are_new, plans};
use super::node::{config_of, run_on};
use super::{running, start};
use crate::cluster::{self, Node, TIMEOUT, wait_until};

/// Only operator 0 has an open port. Operator 1 is gone, and the newcomer takes its index.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_newcomer_without_a_port_gets_shares_from_nodes_that_go_on_with_their_duties() {
    let (running, newcomer) = (running(4, 2), key(99));
    let mut nodes: Vec<Node> = Vec::new();
    for me in [0, 2, 3] {
        let mut config = cluster::config(me, 4);
        config.host.key = running.nodes[usize::from(me)].key.clone();
        for (peer, node) in config.host.peers.iter_mut().zip(&running.nodes) {
            peer.public_key = node.key.public_key();
        }
        if let Some(open) = nodes.first() {
            config.host.listen.clear();
            config.host.peers[0].addresses = open.host.listening().to_vec();
        }
        nodes.push(cluster::start(config).await);
    }
    wait_until(|| nodes.iter().all(|node| node.host.connected().len() == 2)).await;

    let replace = Change::ReplaceOperator { leaving: PeerIndex(1), joining: Enr::new(&newcomer, None, None) };
    let mut plans = plans(&running, &[newcomer], &replace, Compatibility::PhalanxOnly);
    plans.sort_by_key(Plan::me);
    let carriers = [Some(&nodes[0]), None, Some(&nodes[1]), Some(&nodes[2])];
    let mut operators = Vec::new();
    for (plan, node) in plans.iter().zip(carriers) {
        let in_subprotocol = |host: &mut HostConfig| {
            let carrier = node.map(|node| node.host.carrier());
            host.subprotocol = Some(Subprotocol { name: "ceremony/1".to_owned(), carrier });
            host.listen.clear();
            host.peers[0].addresses = nodes[0].host.listening().to_vec();
        };
        operators.push(start(super::with_host(config_of(plan, CharonVersion::V1_11), in_subprotocol)).await);
    }

    let mut exchanged = 0;
    let made = tokio::select! {
        made = run_on(plans, operators, CharonVersion::V1_11, usize::MAX) => made,
        () = exchange_for_ever(&mut nodes, &mut exchanged) => unreachable!(),
    };
    only_shares_are_new(&running.lock, &made[0].lock);
    assert!(exchanged > 1, "{exchanged}");
    for node in &nodes {
        assert_eq!(node.metric("p2p_peer_faults", ""), 0.0);
        assert_eq!(node.metric("p2p_", "guest"), 0.0);
    }
}

/// Sends from the last node to the others, and waits until it has arrived.
async fn exchange_for_ever(nodes: &mut [Node], exchanged: &mut u64) {
    loop {
        nodes[2].host.send_partials(To::All, &partials(3, *exchanged), Instant::now() + TIMEOUT);
        for node in &mut nodes[..2] {
            let arrived = |event| match event {
                Event::Partials { set, .. } => (set.duty.slot.0 == *exchanged).then_some(()),
                Event::Connected(PeerIndex(1 | 4..)) | Event::Disconnected(_) => panic!("the lane shows"),
                _ => None,
            };
            node.wait_for(arrived).await;
        }
        *exchanged += 1;
    }
}
