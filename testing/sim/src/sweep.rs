//! Runs many worlds on all cores.

use std::collections::BTreeMap;
use std::io::{IsTerminal, Write};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use sim::checker::Violation;
use sim::cost::Costs;
use sim::coverage::{WorldCoverage, differences};
use sim::plan::Plan;
use sim::run::{Outcome, minimise, run};
use sim::world::Stage;

use crate::report;
use crate::search::{BATCH, Search};

/// Failures after which a sweep stops.
const MAX_FAILURES: usize = 3;

/// The default number of slots that a world runs for.
pub(crate) const SLOTS: u64 = 32;

pub(crate) struct Range {
    pub(crate) first: u64,
    pub(crate) seeds: Option<u64>,
    pub(crate) minutes: Option<u64>,
    pub(crate) slots: u64,
    pub(crate) twice: bool,
    pub(crate) real_bls: bool,
    /// Whether variants of worlds that reached rare cases are preferred.
    pub(crate) is_steered: bool,
    pub(crate) threads: usize,
}

impl Range {
    fn plan(&self, seed: u64) -> Plan {
        let mut plan = Plan::new(seed, self.slots);
        plan.settings.has_real_signatures = self.real_bls;
        plan
    }

    fn is_over(&self, sums: &Sums, clock: &Clock) -> bool {
        let is_done = self.seeds.is_some_and(|seeds| sums.worlds >= seeds);
        is_done || clock.is_over() || sums.failures.len() >= MAX_FAILURES
    }
}

/// Sums over worlds. They do not depend on the number of threads.
#[derive(Default)]
struct Sums {
    worlds: u64,
    events: u64,
    faults: u64,
    hash: u64,
    met: BTreeMap<(&'static str, Stage), u64>,
    costs: Costs,
    /// The cases that worlds of the running batch reached, by their seeds.
    reached: BTreeMap<u64, WorldCoverage>,
    failures: Vec<(u64, Violation)>,
}

/// Runs them all; returns whether one failed.
pub(crate) fn sweep(range: &Range) -> bool {
    let clock = Clock::start(range.minutes);
    let mut search = Search::new(range.first, range.is_steered);
    let mut sums = Sums::default();
    while !range.is_over(&sums, &clock) {
        let left = range.seeds.map_or(u64::MAX, |seeds| seeds - sums.worlds);
        let batch = search.choose(usize::try_from(left).unwrap_or(BATCH).min(BATCH));
        sums = run_all(range, &clock, &batch, sums);
        std::mem::take(&mut sums.reached).iter().for_each(|(seed, reached)| search.learn(*seed, reached));
    }
    eprintln!();
    for (seed, violation) in &sums.failures {
        let plan = range.plan(*seed);
        let least = minimise(&plan, violation.invariant, |_| ());
        println!("{}\n", report::failure(&least, range.slots));
    }
    let seconds = clock.seconds();
    let slots = sums.worlds * range.slots;
    println!("{}", report::table(&sums.met));
    println!("\n{}", report::reached(search.coverage()));
    println!(
        "\n{} worlds from seed {}, {slots} cluster-slots, {} faults, {} events in {seconds:.1} s on {} threads: \
         {:.0} cluster-slots per second and thread; logs {:016x}; {} failures",
        sums.worlds,
        range.first,
        sums.faults,
        sums.events,
        range.threads,
        slots as f64 / seconds / range.threads as f64,
        sums.hash,
        sums.failures.len()
    );
    println!("\n{}", sums.costs.table());
    let excesses = sums.costs.excesses();
    excesses.iter().for_each(|excess| println!("{excess}"));
    // Longer worlds may reach cases that are not expected of the usual length.
    let differences = if range.slots == SLOTS { differences(search.coverage()) } else { Vec::new() };
    differences.iter().for_each(|difference| println!("{difference}"));
    !sums.failures.is_empty() || !excesses.is_empty() || !differences.is_empty()
}

fn run_all(range: &Range, clock: &Clock, batch: &[u64], sums: Sums) -> Sums {
    let (next, sums) = (AtomicUsize::new(0), Mutex::new(sums));
    std::thread::scope(|scope| {
        for _ in 0..range.threads {
            scope.spawn(|| work(range, clock, (batch, &next), &sums));
        }
    });
    sums.into_inner().unwrap_or_else(std::sync::PoisonError::into_inner)
}

fn work(range: &Range, clock: &Clock, (batch, next): (&[u64], &AtomicUsize), sums: &Mutex<Sums>) {
    while let Some(seed) = batch.get(next.fetch_add(1, Ordering::Relaxed)) {
        if !sums.lock().is_ok_and(|sums| !range.is_over(&sums, clock)) {
            return;
        }
        let plan = range.plan(*seed);
        let mut outcome = run(&plan, false);
        if range.twice && outcome.violation.is_none() && run(&plan, false).hash != outcome.hash {
            outcome.violation = Some(Violation {
                invariant: sim::checker::Invariant::SameSeedSameEvents,
                detail: format!("two runs of seed {} gave different events", plan.settings.seed),
            });
        }
        let Ok(mut sums) = sums.lock() else { return };
        sums.add(&plan, outcome);
        show_progress(&sums, range, clock);
    }
}

impl Sums {
    fn add(&mut self, plan: &Plan, outcome: Outcome) {
        self.worlds += 1;
        self.events += outcome.events;
        self.faults += outcome.met.values().sum::<u64>();
        self.costs.add(&outcome.costs);
        // Worlds end in any order, so the order must not count.
        self.hash ^= outcome.hash.rotate_left((plan.settings.seed % 64) as u32);
        self.reached.insert(plan.settings.seed, outcome.reached);
        for (fault_and_stage, times) in outcome.met {
            *self.met.entry(fault_and_stage).or_default() += times;
        }
        if let Some(violation) = outcome.violation {
            // The report follows at the end, which may be an hour away.
            eprintln!(
                "seed {}: {:?} does not hold: {}",
                plan.settings.seed, violation.invariant, violation.detail
            );
            self.failures.push((plan.settings.seed, violation));
        }
    }
}

fn show_progress(sums: &Sums, range: &Range, clock: &Clock) {
    let is_terminal = std::io::stderr().is_terminal();
    if sums.worlds.is_multiple_of(if is_terminal { 100 } else { 5_000 }) {
        let rate = (sums.worlds * range.slots) as f64 / clock.seconds();
        let end = if is_terminal { "\r" } else { "\n" };
        eprint!("{} worlds, {rate:.0} cluster-slots/s, {} failures{end}", sums.worlds, sums.failures.len());
        _ = std::io::stderr().flush();
    }
}

/// Measures the speed of a sweep. Worlds have simulated clocks.
#[allow(clippy::disallowed_types, reason = "the speed of a sweep is measured in real time")]
pub(crate) struct Clock {
    began: std::time::Instant,
    minutes: Option<u64>,
}

#[allow(clippy::disallowed_types, reason = "the speed of a sweep is measured in real time")]
impl Clock {
    pub(crate) fn start(minutes: Option<u64>) -> Clock {
        Clock { began: std::time::Instant::now(), minutes }
    }

    pub(crate) fn seconds(&self) -> f64 {
        self.began.elapsed().as_secs_f64()
    }

    pub(crate) fn is_over(&self) -> bool {
        self.minutes.is_some_and(|minutes| self.seconds() >= minutes as f64 * 60.0)
    }
}
