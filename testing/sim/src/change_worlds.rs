//! Runs many worlds of suggestions and approvals on all cores.

use sim::changes::{Outcome, run};

use crate::ceremonies::Range;

/// Runs one world and reports it; returns whether it failed.
pub(crate) fn one(seed: u64, is_traced: bool) -> bool {
    let outcome = run(seed, None, is_traced);
    outcome.lines.iter().for_each(|line| println!("{line}"));
    match &outcome.broken {
        None => println!("world {seed}: all invariants hold"),
        Some((invariant, detail)) => println!(
            "world {seed}: {invariant:?} does not hold\n  {invariant}\n  but {detail}\nto repeat it: cargo sim -- {seed} --changes --trace\n"
        ),
    }
    outcome.broken.is_some()
}

/// Runs many; returns whether one failed.
pub(crate) fn sweep(range: &Range) -> bool {
    let (outcomes, seconds) = range.run(|seed| run(seed, None, false), |outcome| outcome.broken.is_some());
    let failed = outcomes.iter().filter(|(seed, outcome)| outcome.broken.is_some() && one(**seed, false));
    let failures = failed.count();
    let sum = |count: fn(&Outcome) -> u64| outcomes.values().map(count).sum::<u64>();
    println!(
        "{} worlds from seed {} in {seconds:.1} s on {} threads; {} changes of fees or exits, {} new locks, {} simulated \
         ceremonies, {} statements refused; {failures} failures",
        outcomes.len(),
        range.first,
        range.threads,
        sum(|outcome| outcome.signed as u64),
        sum(|outcome| outcome.has_new_lock.into()),
        sum(|outcome| outcome.ceremony.is_some().into()),
        sum(|outcome| outcome.refused),
    );
    failures > 0
}
