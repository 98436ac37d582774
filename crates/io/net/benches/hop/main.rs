//! What it costs to get a small message from one host to the next: time, processor time, and how often a thread waits for
//! another. The last two hardly depend on what else the machine does.

#![allow(clippy::print_stdout)]

#[allow(dead_code)]
#[path = "../../tests/it/cluster.rs"]
mod cluster;

use std::fs;
use std::time::Duration;

use ::duty::ConsensusMessage;
use fixtures::samples;
use net::{Event, To};
use qbft::PeerIndex;
use tokio::runtime::Runtime;
use tokio::time::Instant;

use self::cluster::{Node, config, knowing, start};

/// Messages there and back, after as many to warm up.
const ROUND_TRIPS: u64 = 500;

fn main() {
    // Tests of all targets run benches too; this one is for `cargo bench`.
    if !std::env::args().any(|argument| argument == "--bench") {
        return;
    }
    // Nodes do not share their threads.
    let runtimes = [0, 1].map(|_| Runtime::new().expect("the machine has threads"));
    let mut first = runtimes[0].block_on(start(config(0, 2)));
    let second = knowing(config(1, 2), 0, first.host.listening());
    let mut second = runtimes[1].block_on(start(second));
    runtimes[1].spawn(async move {
        loop {
            let message = next(&mut second).await;
            respond(&second, 1, message.duty.slot.0);
        }
    });
    let measured = runtimes[0].spawn(async move {
        first.wait_for(|event| matches!(event, Event::Connected(_)).then_some(())).await;
        there_and_back(&mut first, 1).await;
        let before = (processor(), waits());
        let mut times = there_and_back(&mut first, 1 + ROUND_TRIPS).await;
        let hops = 2 * ROUND_TRIPS;
        let (processor, waits) = ((processor() - before.0) / hops as u32, waits() - before.1);
        times.sort_unstable();
        let time = times[times.len() / 2] / 2;
        println!("{time:?} a message, {processor:?} of a processor, {:.1} waits", waits as f64 / hops as f64);
    });
    runtimes[0].block_on(measured).expect("no panic");
}

async fn there_and_back(node: &mut Node, from: u64) -> Vec<Duration> {
    let mut times = Vec::new();
    for slot in from..from + ROUND_TRIPS {
        let begun = Instant::now();
        respond(node, 0, slot);
        next(node).await;
        times.push(begun.elapsed());
        // Peers may send so many messages a second.
        tokio::time::sleep(Duration::from_millis(6)).await;
    }
    times
}

fn respond(node: &Node, from: u8, slot: u64) {
    let expires = Instant::now() + Duration::from_secs(20);
    node.host.send_consensus(To::Peer(PeerIndex(1 - from)), &samples::prepare(from, slot), true, expires);
}

async fn next(node: &mut Node) -> ConsensusMessage {
    node.wait_for(|event| match event {
        Event::Consensus { message, .. } => Some(message),
        _ => None,
    })
    .await
}

fn processor() -> Duration {
    let runs =
        threads("schedstat").into_iter().filter_map(|text| text.split(' ').next()?.parse::<u64>().ok());
    Duration::from_nanos(runs.sum())
}

fn waits() -> u64 {
    let waits = threads("status").into_iter().filter_map(|text| {
        let line = text.lines().find_map(|line| line.strip_prefix("voluntary_ctxt_switches:"))?;
        line.trim().parse::<u64>().ok()
    });
    waits.sum()
}

fn threads(file: &str) -> Vec<String> {
    let tasks = fs::read_dir("/proc/self/task").expect("Linux tells it");
    tasks.filter_map(|task| fs::read_to_string(task.ok()?.path().join(file)).ok()).collect()
}
