//! Runs worlds with and without a second signer, and prints what watching the chain has cost and prevented.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};

use sim::signers::{self, Difference, Kind, Outcome, Script};

/// Every seed has the two kinds of world without a second signer, and one seed in so many also has the three with one.
const WITH_SECOND_SIGNER: u64 = 5;

fn kinds(seed: u64) -> impl Iterator<Item = Kind> {
    let count = if seed.is_multiple_of(WITH_SECOND_SIGNER) { 5 } else { 2 };
    [Kind::NoSecondSigner, Kind::Checked, Kind::OutdatedGroup, Kind::FullKeyClient, Kind::PreviousClient]
        .into_iter()
        .take(count)
}

/// Runs the worlds of these seeds; returns whether any failed.
pub(crate) fn sweep(seeds: Range<u64>, threads: usize) -> bool {
    let next = AtomicU64::new(seeds.start);
    let work = || {
        let mine = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        let worlds = mine
            .take_while(|seed| seeds.contains(seed))
            .flat_map(|seed| kinds(seed).map(move |kind| (seed, kind)));
        worlds
            .map(|(seed, kind)| ((seed, kind), signers::compare(&Script::new(kind, seed))))
            .collect::<Vec<_>>()
    };
    let results: BTreeMap<_, _> = std::thread::scope(|scope| {
        let workers: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("no node panics")).collect()
    });

    let mut passed: BTreeMap<Kind, Vec<Outcome>> = BTreeMap::new();
    let mut failures = 0;
    for ((seed, kind), result) in results {
        match result {
            Ok(outcome) => passed.entry(kind).or_default().push(outcome),
            Err(failure) => {
                failures += 1;
                println!(
                    "seed {seed}, {kind:?}: {failure}\n  to repeat it: cargo sim -- {seed} --signers --trace"
                );
            }
        }
    }

    for (kind, outcomes) in &passed {
        print_summary(*kind, outcomes);
    }
    println!("{} seeds from {}; {failures} failures", seeds.end - seeds.start, seeds.start);
    failures > 0
}

fn print_summary(kind: Kind, outcomes: &[Outcome]) {
    let with_gap = outcomes.iter().filter(|outcome| outcome.has_gap).count();
    let braked = outcomes.iter().filter(|outcome| outcome.has_braked).count();
    let barred = outcomes.iter().filter(|outcome| outcome.has_barred).count();
    println!(
        "{kind:?}: {} worlds pass, {with_gap} with a block search, {braked} with the brake engaged, {barred} with a bar",
        outcomes.len()
    );
    if kind != Kind::NoSecondSigner {
        return;
    }

    for (difference, text) in [
        (Difference::None, "complete with and without watching the chain"),
        (Difference::Chance, "depend on chance"),
        (Difference::Unsearched, "waited for a beacon node that serves no blocks"),
        (Difference::Misled, "waited for attestations that a beacon node had made up"),
        (Difference::Forgotten, "waited for attestations that a restored ledger lacked"),
        (Difference::Outnumbered, "waited for peers while more than f nodes were faulty"),
    ] {
        let count: u64 = outcomes.iter().filter_map(|outcome| outcome.counts.get(&difference)).sum();
        println!("{count:>8} duties {text}");
    }
}

/// Prints the events of a seed's worlds, each after its kind and its rules.
pub(crate) fn trace(seed: u64) {
    for (kind, is_watchful) in kinds(seed).flat_map(|kind| [(kind, false), (kind, true)]) {
        let rules = if is_watchful { "new" } else { "old" };
        if let Ok(finished) = signers::run(&Script::new(kind, seed), is_watchful, 0, true) {
            finished.world.log.lines().iter().for_each(|line| println!("{kind:?} {rules} {line}"));
        }
    }
}
