//! Traffic, processor time and memory with November's table, and the search beside `py-lean-pq`. Needs Linux and `.ci/xmss-oracle`.
//!
//! An argument selects one part: `leaves`, `shapes`, `signatures` or `search`.

#![allow(clippy::print_stdout, reason = "the benchmark prints its figures")]

#[path = "../examples/cluster/cluster.rs"]
#[allow(dead_code, reason = "only the example replaces an operator")]
mod cluster;
#[path = "../examples/cluster/network.rs"]
#[allow(dead_code, reason = "only the example kills an operator")]
mod network;
#[path = "../tests/scheme/peer.rs"]
mod peer;

use std::time::Duration;

use threshold_xmss::{Hasher, Leaf, MAX_CHUNK_LEAVES, RootBuilder, Scheme, Tree, search};

use crate::cluster::Cluster;
use crate::network::{highest, thread_time};
use crate::peer::Peer;

const SCHEME: Scheme = Scheme::NOVEMBER_2026;
const LEAVES: u32 = 512;
const SEARCHES: u32 = 40;

fn main() {
    let selected = std::env::args().skip(1).find(|argument| !argument.starts_with('-'));
    // The peak of memory never falls, so the part that reads it comes first.
    let parts: [(&str, fn()); 4] = [
        ("leaves", measure_leaves),
        ("shapes", measure_shapes),
        ("signatures", measure_signatures),
        ("search", measure_search),
    ];
    for (name, measure) in parts {
        if selected.as_deref().is_none_or(|selected| selected == name) {
            measure();
        }
    }
}

fn measure_leaves() {
    let mut cluster = Cluster::new(SCHEME);
    let tree = Tree::Bottom(1);
    let mut root = RootBuilder::new(&cluster.hasher, tree);
    for first in (0..LEAVES).step_by(MAX_CHUNK_LEAVES) {
        let made = first + MAX_CHUNK_LEAVES as u32;
        let leaves: Vec<Leaf> =
            (first..made).map(|offset| tree.leaf(&SCHEME, offset).expect("the tree has room")).collect();
        for stored in cluster.make_chunk(&leaves) {
            root.push(&stored).expect("the leaves are in order");
        }
        if made.is_power_of_two() {
            println!(
                "memory of all four operators after {made} leaves: {} now, {} at the peak",
                memory("VmRSS:"),
                memory("VmHWM:")
            );
        }
    }
    let costs = highest(&cluster.network.take_costs());
    let bytes = costs.sent_bytes / LEAVES as usize;
    println!(
        "for each leaf: {bytes} bytes and {:.2?} of the busiest operator (load {})",
        costs.processor_time / LEAVES,
        load()
    );
}

/// The costs of a leaf with November's table, and with both guesses at December's.
fn measure_shapes() {
    let shapes = [
        ("November", SCHEME),
        ("one layer", Scheme::GUESS_WITH_ONE_LAYER),
        ("long chains", Scheme::GUESS_WITH_LONG_CHAINS),
    ];
    let leaves: Vec<Leaf> = (0..MAX_CHUNK_LEAVES as u32).map(Leaf::bottom).collect();
    for (name, scheme) in shapes {
        let mut cluster = Cluster::new(scheme);
        cluster.make_chunk(&leaves);
        let costs = highest(&cluster.network.take_costs());
        println!(
            "{name}: {} bytes sent, {:.2?} and {} bytes stored for each leaf, in {} rounds (load {})",
            costs.sent_bytes / leaves.len(),
            costs.processor_time / leaves.len() as u32,
            scheme.stored_bytes(),
            costs.message_delays,
            load()
        );
    }
}

fn measure_signatures() {
    let mut peer = Peer::start();
    let mut cluster = Cluster::new(SCHEME);
    cluster.make_key(64, 4);
    cluster.certify();
    println!(
        "before the first signature: {} bytes from the busiest operator",
        highest(&cluster.network.take_costs()).sent_bytes
    );
    for index in 0..4 {
        let message = [index as u8; 32];
        let signature = cluster.sign(index, &message);
        assert!(peer.accepts(&cluster.public_key(), &message, &signature));
        let costs = highest(&cluster.network.take_costs());
        println!(
            "signature {index}: {} message delays, {:.2?} of the busiest processor, {:.2?} in all (load {})",
            costs.message_delays,
            costs.processor_time,
            costs.clock,
            load()
        );
    }
}

/// Both sides take turns, and search the same randomizers from the same start. So neither load nor luck favours one of them.
fn measure_search() {
    let mut peer = Peer::start();
    let mut their_shortest = Duration::MAX;
    let mut our_time = Duration::ZERO;
    let mut their_time = Duration::ZERO;
    for index in 0..SEARCHES {
        let message = [index as u8; 32];
        let theirs = peer.sign(index, &message);
        their_time += theirs.time;
        their_shortest = their_shortest.min(theirs.time);
        let hasher = Hasher::new(SCHEME, &theirs.key[SCHEME.hash_bytes..]).expect("the table is valid");
        let start = theirs.search_start(&message);
        let before = thread_time();
        let (randomizer, _) =
            search(&hasher, Leaf::bottom(index), &message, &start).expect("the lengths are right");
        our_time += thread_time() - before;
        assert_eq!(randomizer, theirs.randomizer());
    }
    println!(
        "mean of {SEARCHES} searches: {:.2?}, signing with py-lean-pq: {:.2?}, ratio {:.3} (load {})",
        our_time / SEARCHES,
        their_time / SEARCHES,
        our_time.div_duration_f64(their_time),
        load()
    );
    println!(
        "the shortest signing with py-lean-pq, which bounds its work beside the search: {their_shortest:.2?}"
    );
}

fn memory(field: &str) -> String {
    let status = std::fs::read_to_string("/proc/self/status").expect("measuring needs Linux");
    let value = status.lines().find_map(|line| line.strip_prefix(field));
    value.expect("the status has this field").trim().to_owned()
}

fn load() -> String {
    let averages = std::fs::read_to_string("/proc/loadavg").expect("measuring needs Linux");
    averages.split(' ').next().unwrap_or_default().to_owned()
}
