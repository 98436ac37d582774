//! Chooses the worlds to run next: new ones and, if steered, variants of those that reached rare cases.

use std::collections::{BTreeMap, VecDeque};

use sim::coverage::{Case, Coverage, WorldCoverage};
use sim::plan::variant;

/// Worlds that are chosen at once. Their results count when all of them have ended, so the choice does not depend on threads.
pub(crate) const BATCH: usize = 250;

/// Rare cases that are searched at the same time.
const WANTED: usize = 20;

const REMEMBERED: usize = 10;

/// A case is rare if fewer than one in so many worlds reach it.
const RARE: u64 = 50;

#[derive(Debug, Default)]
pub(crate) struct Search {
    is_steered: bool,
    next: u64,
    coverage: Coverage,
    /// The last worlds that reached each case.
    examples: BTreeMap<Case, VecDeque<u64>>,
    variants: BTreeMap<u64, u64>,
}

impl Search {
    pub(crate) fn new(first: u64, is_steered: bool) -> Search {
        Search { is_steered, next: first, ..Search::default() }
    }

    /// The next worlds. Every other one is new; all are new until a case is known to be rare.
    pub(crate) fn choose(&mut self, worlds: usize) -> Vec<u64> {
        let rare = if self.is_steered { self.rare() } else { Vec::new() };
        let choice = (0..worlds).map(|place| match rare.get(place / 2 % rare.len().max(1)) {
            Some(case) if place % 2 == 1 => self.variant_of_example(*case),
            _ => {
                self.next += 1;
                self.next - 1
            }
        });
        choice.collect()
    }

    fn rare(&self) -> Vec<Case> {
        let reached = self.examples.keys().map(|case| (self.coverage.of(*case), *case));
        let mut rare: Vec<(u64, Case)> =
            reached.filter(|(worlds, _)| worlds * RARE < self.coverage.worlds()).collect();
        rare.sort_unstable();
        rare.into_iter().take(WANTED).map(|(_, case)| case).collect()
    }

    fn variant_of_example(&mut self, case: Case) -> u64 {
        let examples = self.examples.entry(case).or_default();
        let example = examples.pop_front().unwrap_or(self.next);
        examples.push_back(example);
        let variants = self.variants.entry(variant(example, 0)).or_default();
        *variants += 1;
        variant(example, *variants)
    }

    pub(crate) fn learn(&mut self, seed: u64, reached: &WorldCoverage) {
        self.coverage.add(reached);
        if !self.is_steered {
            return;
        }
        for case in Case::all().filter(|case| reached.times(*case) > 0) {
            let examples = self.examples.entry(case).or_default();
            examples.push_back(seed);
            if examples.len() > REMEMBERED {
                examples.pop_front();
            }
        }
    }

    pub(crate) fn coverage(&self) -> &Coverage {
        &self.coverage
    }
}

#[cfg(test)]
mod tests {
    use sim::plan::Plan;
    use sim::run::run;

    use super::*;

    #[test]
    fn an_unsteered_search_takes_seeds_in_order() {
        let mut search = Search::new(7, false);
        search.learn(7, &WorldCoverage::default());
        assert_eq!((search.choose(3), search.choose(2)), (vec![7, 8, 9], vec![10, 11]));
    }

    /// Only one of many worlds reached anything, so every second one that follows is another variant of it.
    #[test]
    fn variants_of_a_world_that_reached_rare_cases_are_preferred() {
        let mut search = Search::new(0, true);
        (0..RARE).for_each(|seed| search.learn(seed, &WorldCoverage::default()));
        search.learn(42, &run(&Plan::new(42, 18), false).reached);
        assert_eq!(search.choose(5), [0, variant(42, 1), 1, variant(42, 2), 2]);
    }
}
