//! Runs many key ceremonies on all cores.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

use sim::ceremony::{End, Outcome, Purpose, run};

use crate::sweep::Clock;

/// Failures after which a sweep stops.
const MAX_FAILURES: u64 = 3;

pub(crate) struct Range {
    pub(crate) first: u64,
    pub(crate) seeds: Option<u64>,
    pub(crate) minutes: Option<u64>,
    pub(crate) threads: usize,
}

impl Range {
    /// Runs the seeds until a few have failed. Returns their outcomes, and the seconds that it took.
    pub(crate) fn run<T: Send>(
        &self,
        run: impl Fn(u64) -> T + Sync,
        has_failed: fn(&T) -> bool,
    ) -> (BTreeMap<u64, T>, f64) {
        let clock = Clock::start(self.minutes);
        let (next, failures, outcomes) = (AtomicU64::new(0), AtomicU64::new(0), Mutex::new(BTreeMap::new()));
        let work = || loop {
            let number = next.fetch_add(1, Ordering::Relaxed);
            let is_over = self.seeds.is_some_and(|seeds| number >= seeds) || clock.is_over();
            if is_over || failures.load(Ordering::Relaxed) >= MAX_FAILURES {
                return;
            }
            let outcome = run(self.first + number);
            failures.fetch_add(has_failed(&outcome).into(), Ordering::Relaxed);
            outcomes.lock().unwrap_or_else(PoisonError::into_inner).insert(self.first + number, outcome);
        };
        std::thread::scope(|scope| {
            for _ in 0..self.threads {
                scope.spawn(work);
            }
        });
        (outcomes.into_inner().unwrap_or_else(PoisonError::into_inner), clock.seconds())
    }
}

/// Runs one ceremony and reports it; returns whether it failed.
pub(crate) fn one(seed: u64, is_traced: bool) -> bool {
    let outcome = run(seed, is_traced);
    outcome.lines.iter().for_each(|line| println!("{line}"));
    println!("{}", describe(seed, &outcome));
    outcome.broken.is_some()
}

/// Runs many; returns whether one failed.
pub(crate) fn sweep(range: &Range) -> bool {
    let (outcomes, seconds) = range.run(|seed| run(seed, false), |outcome| outcome.broken.is_some());
    let failures: Vec<_> = outcomes.iter().filter(|(_, outcome)| outcome.broken.is_some()).collect();
    for (seed, outcome) in &failures {
        println!("{}\nto repeat it: cargo sim -- {seed} --ceremonies --trace\n", describe(**seed, outcome));
    }
    for (purpose, what) in
        [(Purpose::NewKeys, "make new keys"), (Purpose::Change, "change a running cluster")]
    {
        let ended = |end| outcomes.values().filter(|one| (one.purpose, one.end) == (purpose, end)).count();
        let [keys, aborted, stuck] = [End::Keys, End::Aborted, End::Stuck].map(ended);
        println!(
            "{} {what}: {keys} with keys, {aborted} ended with a reason, {stuck} waiting for an operator",
            keys + aborted + stuck
        );
    }
    println!(
        "{} ceremonies from seed {} in {:.1} s on {} threads; {} nodes killed or cut off, {} lies; {} failures",
        outcomes.len(),
        range.first,
        seconds,
        range.threads,
        outcomes.values().map(|outcome| outcome.disturbances).sum::<u64>(),
        outcomes.values().map(|outcome| outcome.lies).sum::<u64>(),
        failures.len()
    );
    !failures.is_empty()
}

fn describe(seed: u64, outcome: &Outcome) -> String {
    let hash: String = outcome.hash[..8].iter().map(|byte| format!("{byte:02x}")).collect();
    match &outcome.broken {
        None => {
            let Outcome { purpose, end, .. } = outcome;
            format!("ceremony {seed}: {purpose:?}, {end:?}, log {hash}: all invariants hold")
        }
        Some((invariant, detail)) => {
            format!("ceremony {seed}: {invariant:?} does not hold\n  {invariant}\n  but {detail}")
        }
    }
}
