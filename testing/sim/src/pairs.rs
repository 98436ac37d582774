//! Runs paired worlds, and prints how their duties differ.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};

use duty::ConsensusRules;
use sim::paired::{self, Difference};

/// The rare exceptions may cost one duty in this many. They are wide enough to hide a new fault otherwise.
const RARE: u64 = 2_000;

/// A shorter run counts as having this many duties, since a single world could exceed its share.
const FEWEST_DUTIES: u64 = 40_000;

/// Runs the pairs of these seeds; returns whether a duty was lost or an invariant broke.
pub(crate) fn sweep(seeds: Range<u64>, threads: usize) -> bool {
    let next = AtomicU64::new(seeds.start);
    let work = || {
        let mine = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        let compare = |seed| (seed, paired::compare(&paired::plan(seed)));
        mine.take_while(|seed| seeds.contains(seed)).map(compare).collect::<Vec<_>>()
    };
    let results: BTreeMap<_, _> = std::thread::scope(|scope| {
        let workers: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("no node panics")).collect()
    });
    let (mut counts, mut failures) = (BTreeMap::<Difference, u64>::new(), 0);
    for (seed, result) in results {
        let failure = match result {
            Err(violation) => violation.to_string(),
            Ok(comparison) => {
                comparison
                    .counts
                    .iter()
                    .for_each(|(difference, count)| *counts.entry(*difference).or_default() += count);
                if comparison.lost.is_empty() {
                    continue;
                }
                let lost: Vec<String> = comparison.lost.iter().map(ToString::to_string).collect();
                format!("only the old rules complete {}", lost.join(", "))
            }
        };
        failures += 1;
        println!("seed {seed}: {failure}\n  to repeat it: cargo sim -- {seed} --paired --trace");
    }
    println!("{}", table(&counts));
    if are_rare_exceptions_common(&counts) {
        println!("slow lines, slow leaders and outages cost more than one duty in {RARE}");
        failures += 1;
    }
    println!("{} pairs of worlds from seed {}; {failures} failures", seeds.end - seeds.start, seeds.start);
    failures > 0
}

fn are_rare_exceptions_common(counts: &BTreeMap<Difference, u64>) -> bool {
    let count = |difference| counts.get(&difference).copied().unwrap_or(0);
    let lost: u64 =
        [Difference::SlowLines, Difference::SlowLeader, Difference::Outage].map(count).iter().sum();
    lost * RARE > count(Difference::None).max(FEWEST_DUTIES)
}

/// Prints the events of a pair, each after the name of its rules.
pub(crate) fn trace(seed: u64) {
    for (name, rules) in [("old", ConsensusRules::CHARON), ("new", ConsensusRules::FAST)] {
        if let Ok(finished) = paired::run(&paired::plan(seed), rules, 0, true) {
            finished.world.log.lines().iter().for_each(|line| println!("{name} {line}"));
        }
    }
}

fn table(counts: &BTreeMap<Difference, u64>) -> String {
    let rows = [
        (Difference::None, "complete under both rules"),
        (Difference::Gained, "complete only under the new rules"),
        (Difference::Chance, "depend on chance"),
        (Difference::LiarsHelped, "complete under the old rules only with the help of liars"),
        (Difference::CheckpointsRefused, "wait for a prepared value whose checkpoints are refused"),
        (Difference::BuilderFailed, "need a payload whose node has failed"),
        (Difference::LiarLed, "had only seconds, and a liar has led one of their rounds"),
        (Difference::SlowLines, "had lines that were slower than patience"),
        (Difference::SlowLeader, "had a slow leader, and no quicker one after it"),
        (Difference::Outage, "had too few working nodes"),
        (Difference::Lost, "are lost without such a reason"),
    ];
    let row = |(difference, text)| format!("{:>8} duties {text}", counts.get(&difference).unwrap_or(&0));
    rows.map(row).join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_difference_has_a_line() {
        let table = table(&[(Difference::None, 912), (Difference::Gained, 7)].into());
        let lines: Vec<&str> = table.lines().collect();
        assert_eq!(
            lines[..2],
            [
                "     912 duties complete under both rules",
                "       7 duties complete only under the new rules"
            ]
        );
        assert_eq!(lines[10..], ["       0 duties are lost without such a reason"]);
    }

    #[test]
    fn rare_exceptions_must_stay_rare() {
        let are_common = |both, lost| {
            let counts = [(Difference::None, both), (Difference::SlowLines, lost), (Difference::Outage, 2)];
            are_rare_exceptions_common(&counts.into())
        };
        assert!(!are_common(80_000, 38) && are_common(80_000, 39));
        assert!(!are_common(700, 18) && are_common(700, 19));
    }
}
