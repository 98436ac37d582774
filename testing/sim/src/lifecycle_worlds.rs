//! Runs the lives of many clusters on all cores.

use sim::lifecycle::{Counts, run};

use crate::ceremonies::Range;

/// Runs one world and reports it; returns whether it failed.
pub(crate) fn one(seed: u64, is_traced: bool) -> bool {
    let outcome = run(seed, None);
    outcome.lines.iter().filter(|_| is_traced).for_each(|line| println!("{line}"));
    match outcome.broken {
        None => println!("world {seed}: all invariants hold"),
        Some(invariant) => println!(
            "world {seed}: {invariant:?} does not hold\nto repeat it: cargo sim -- {seed} --lives --trace\n"
        ),
    }
    outcome.broken.is_some()
}

/// Runs many; returns whether one failed.
pub(crate) fn sweep(range: &Range) -> bool {
    let without_lines = |seed| {
        let outcome = run(seed, None);
        (outcome.broken.is_some(), outcome.counts)
    };
    let (outcomes, seconds) = range.run(without_lines, |(has_failed, _)| *has_failed);
    let failures =
        outcomes.iter().filter(|(seed, (has_failed, _))| *has_failed && one(**seed, false)).count();
    let sum = |count: fn(&Counts) -> u64| outcomes.values().map(|(_, counts)| count(counts)).sum::<u64>();
    println!(
        "{} worlds from seed {} in {seconds:.1} s on {} threads; {} changes, {} validators removed, {} handed over, {} imported, {} returned, \
         {} nodes that barred one, {} restores, {} snapshots, {} parcels taken, {} ends learned, {} deletions of former shares, {} kills, {} slashings, {} void ends; \
         {} worlds with an exit, {} worlds with two thresholds beyond the stated limits; {failures} failures",
        outcomes.len(),
        range.first,
        range.threads,
        sum(|counts| counts.changes),
        sum(|counts| counts.removals),
        sum(|counts| counts.handed_over),
        sum(|counts| counts.imports),
        sum(|counts| counts.returns),
        sum(|counts| counts.barred),
        sum(|counts| counts.restores),
        sum(|counts| counts.snapshots),
        sum(|counts| counts.share_bundles),
        sum(|counts| counts.replacements),
        sum(|counts| counts.deletions),
        sum(|counts| counts.kills),
        sum(|counts| counts.slashings),
        sum(|counts| counts.voided),
        sum(|counts| counts.exits),
        sum(|counts| counts.excused.min(1)),
    );
    failures > 0
}
