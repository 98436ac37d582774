//! Random walks: the same deliveries, timeouts, verdicts and restarts for the core and the model.
#![allow(clippy::print_stdout, reason = "how far the walks went")]

use model::{HONEST, Value};
use qbft::Kind;

use crate::liar::{Dice, lie, stripped};
use crate::pair::{hash, round};
use crate::replay::Cluster;

/// The number of random walks per test run. Set `MODEL_WALKS` for more.
const WALKS: usize = 12_000;
const STEPS: usize = 150;

#[test]
#[ignore = "takes over five seconds"]
fn the_core_sends_and_decides_like_the_model_on_every_walk() {
    walk_all(|_| [false; HONEST], |_| {});
}

#[test]
#[ignore = "takes over five seconds"]
fn the_core_prepares_its_own_value_and_skips_like_the_model_in_fast_and_mixed_clusters() {
    let (mut unproposed, mut skipped) = (0, 0);
    let mix = |dice: &mut Dice| std::array::from_fn(|_| !dice.one_in(4));
    let walks = walk_all(mix, |cluster| {
        let has_honest_leader = cluster.liar != 0;
        let is_proposed = cluster.sent.iter().any(|message| {
            (message.kind, message.round, message.value)
                == (Kind::PrePrepare, round(1), cluster.decision().map(hash))
        });
        unproposed += usize::from(decided_round(cluster) == Some(1) && has_honest_leader && !is_proposed);
        skipped += usize::from((0..HONEST).any(|node| cluster.pair(node).has_skipped));
    });
    println!("decided a value that was not proposed: {unproposed}; skipped a round: {skipped}");
    assert!(unproposed * 40 > walks && skipped * 10 > walks, "{unproposed} and {skipped} of {walks}");
}

/// Shows `inspect` the end of each walk, and returns their number. `mix` chooses the nodes that use the fast protocol.
fn walk_all(mix: impl Fn(&mut Dice) -> [bool; HONEST], mut inspect: impl FnMut(&Cluster)) -> usize {
    let walks = std::env::var("MODEL_WALKS").ok().and_then(|text| text.parse().ok()).unwrap_or(WALKS);
    let mut decided_in = [0; 3];
    for seed in 0..walks {
        let mut dice = Dice(seed as u64);
        let cluster = walk(mix(&mut dice), dice);
        inspect(&cluster);
        if let Some(round) = decided_round(&cluster) {
            decided_in[round.min(3) as usize - 1] += 1;
        }
    }
    println!("of {walks} walks, decided in round 1, 2, later: {decided_in:?}");
    assert!(decided_in.iter().all(|count| count * 40 > walks), "{decided_in:?}");
    walks
}

fn decided_round(cluster: &Cluster) -> Option<u64> {
    cluster.decision()?;
    (0..3).filter_map(|node| cluster.pair(node).decided).map(|(round, _)| round).min()
}

fn walk(fast: [bool; HONEST], mut dice: Dice) -> Cluster {
    let mut cluster = Cluster::new(dice.below(4), fast);
    for (node, is_fast) in fast.into_iter().enumerate() {
        if is_fast && !dice.one_in(4) {
            let value = dice.value();
            cluster.step(node, |pair| pair.prepare_own(value));
        }
        prepare(&mut cluster, node, &mut dice);
    }
    // In some walks rounds end often and many messages are lost.
    let faults = Faults { steps_per_timeout: 12 + dice.below(60), loss: 4 + dice.below(30) };
    let mut next = [0; 3];
    for _ in 0..STEPS {
        step(&mut cluster, &mut next, &faults, &mut dice);
        if fast.contains(&true) && dice.one_in(4) {
            fast_step(&mut cluster, &faults, &mut dice);
        }
    }
    cluster
}

struct Faults {
    /// One step in so many ends a round.
    steps_per_timeout: usize,
    /// One message in so many is delayed or lost.
    loss: usize,
}

/// Most nodes have a value and a verdict early.
fn prepare(cluster: &mut Cluster, node: usize, dice: &mut Dice) {
    let value = dice.value();
    if !dice.one_in(5) {
        cluster.step(node, |pair| pair.propose(value));
    }
    for value in Value::ALL.into_iter().filter(|_| !dice.one_in(6)) {
        cluster.step(node, |pair| pair.set_verdict(value, true));
    }
}

/// Takes a random fast protocol step: a node's view changes, it requests a skip, or a SKIP arrives. That SKIP is any from the liar, or an
/// honest peer's latest.
fn fast_step(cluster: &mut Cluster, faults: &Faults, dice: &mut Dice) {
    let node = dice.below(HONEST);
    let later = cluster.pair(node).round() + 1 + dice.below(2) as u64;
    if dice.one_in(10) {
        let value = dice.value();
        cluster.step(node, |pair| pair.prepare_own(value));
    } else if dice.one_in(faults.steps_per_timeout / 3) {
        cluster.step(node, |pair| pair.skip(pair.peer, later));
    } else {
        let other = cluster.pair((node + 1 + dice.below(HONEST - 1)) % HONEST);
        let (from, wish) = if dice.one_in(3) { (cluster.liar, later) } else { (other.peer, other.wish) };
        cluster.step(node, |pair| pair.skip(from, wish));
    }
}

fn step(cluster: &mut Cluster, next: &mut [usize; 3], faults: &Faults, dice: &mut Dice) {
    let node = dice.below(3);
    if dice.one_in(faults.steps_per_timeout) {
        cluster.step(node, |pair| pair.time_out());
    } else if dice.one_in(30) {
        let (value, accept) = (dice.value(), !dice.one_in(8));
        cluster.step(node, |pair| pair.set_verdict(value, accept));
    } else if dice.one_in(40) {
        let value = dice.value();
        cluster.step(node, |pair| pair.propose(value));
    } else if dice.one_in(150) {
        cluster.restart(node);
    } else if cluster.sent.is_empty() || dice.one_in(4) {
        let message = lie(cluster.liar, &cluster.sent, dice);
        cluster.step(node, |pair| pair.receive(&message));
    } else if next[node] < cluster.sent.len() && !dice.one_in(4) {
        let message = cluster.sent[next[node]].clone();
        next[node] += 1;
        if !dice.one_in(faults.loss) {
            cluster.step(node, |pair| pair.receive(&message));
        }
    } else {
        let message = cluster.sent[dice.below(cluster.sent.len())].clone();
        let message = if dice.one_in(30) { stripped(&message) } else { message };
        cluster.step(node, |pair| pair.receive(&message));
    }
}
