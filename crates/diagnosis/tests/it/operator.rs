//! An operator who does what a step says, and nothing else. It does not know what was planted.

use diagnosis::status::{Finding, Subject};
use sim::faults::Fault;
use sim::world::beacon::Beacon;
use sim::world::client::Client;
use sim::world::clock::Clock;
use sim::world::{Disk, World};

use crate::cluster::Cluster;

type Action = fn(&mut World, usize);

/// What an operator does at its own machine when a step has these words.
const ACTIONS: [(&[&str], Action); 9] = [
    (&["its node runs and has a network", "this node's network"], start_and_connect),
    (
        &["whatever signs", "validator client runs", "key shares of this node", "this node's key shares"],
        |world, node| {
            world.nodes[node].client = Client::Honest;
        },
    ),
    (
        &[
            "can be reached",
            "has synced",
            "execution client",
            "its load",
            "beacon node",
            "fast enough",
            "before you change",
        ],
        |world, node| {
            for beacon in world.nodes[node].beacons_mut() {
                *beacon = Beacon { reports_slashing: beacon.reports_slashing, ..Beacon::default() };
            }
        },
    ),
    (&["disk has room"], |world, node| world.nodes[node].disk = Disk::Good),
    (&["time synchronisation"], |world, node| {
        world.crash(node);
        world.nodes[node].clock = Clock::default();
        world.start(node);
    }),
    (&["one of the two nodes"], |world, _| {
        let second = world.settings.nodes;
        if world.nodes[second].engine.is_some() {
            world.crash(second);
        }
    }),
    (&["slashing resume --slashed"], World::acknowledge_slashing),
    (&["--two-client-rule removed"], |world, node| {
        world.crash(node);
        world.nodes[node].endpoints.setup.rules.two_clients = false;
        world.start(node);
    }),
    // Only waiting helps, until the other validators of the network are back.
    (&["until the chain finalizes"], |world, node| _ = world.inject_fault(Fault::RegainsFinality, node)),
];

fn start_and_connect(world: &mut World, node: usize) {
    world.inject_fault(Fault::Start, node);
    world.heal();
}

fn act(world: &mut World, node: usize, step: &str) {
    for (phrases, action) in ACTIONS {
        if phrases.iter().any(|phrase| step.contains(phrase)) {
            action(world, node);
        }
    }
}

/// Follows the step of a finding at this node. Returns the causes that the operators have read on the way.
pub(crate) fn follow(cluster: &mut Cluster, node: usize, finding: &Finding) -> String {
    let Finding { key, cause, step, .. } = finding;
    let mut causes = cause.clone();
    let is_call = *key == Subject::Standstill && step.starts_with("Call");
    if !is_call && !step.starts_with("Ask operator") {
        act(&mut cluster.world, node, step);
        return causes;
    }
    let is_named = |peer: &usize| cause.to_lowercase().contains(&format!("operator {peer} "));
    for peer in (0..cluster.world.settings.nodes).filter(is_named) {
        if cluster.running().contains(&peer) && (is_call || step.contains("`phalanx status`")) {
            let own = cluster.verdict(peer).troubles.first().cloned().unwrap_or_default();
            causes.push_str(&format!(" {}", own.cause));
            act(&mut cluster.world, peer, &own.step);
        } else if is_call {
            start_and_connect(&mut cluster.world, peer);
        }
        act(&mut cluster.world, peer, step);
    }
    causes
}
