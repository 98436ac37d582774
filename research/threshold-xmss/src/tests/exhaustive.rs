//! An exhaustive search of the ledger's rule for handovers, with two leaves, two rival successors and any number of generations.
//!
//! A keeper's votes and reports depend only on its own inputs. So the search finds all histories of one real ledger, under every order of
//! requests, reports and retirements, and then combines one history for each honest keeper. A history can end anywhere, as by a death.
//! A liar votes at every leaf, and reports all floors to both successors. Each combination leaves a legacy to the next generation, and
//! the search ends when no new legacy appears.

use std::collections::{BTreeMap, BTreeSet};

use super::fixture::{Fixture, SMALL, VALIDATOR};
use crate::ledger::Floors;
use crate::probe::{Bug, with_bug};
use crate::{Age, Generation, Leaf, Ledger};

const FIRST_DUTY: u64 = 1 << SMALL.height;
const LEAVES: [u64; 2] = [FIRST_DUTY, FIRST_DUTY + 1];
const ALL_FLOORS: [u64; 3] = [0, FIRST_DUTY + 1, FIRST_DUTY + 2];
/// At the second epoch, a ledger forgets the bindings of the first.
const EPOCHS: [u64; 2] = [0, 3];

#[derive(Debug, PartialEq, Eq)]
enum Violation {
    /// An honest keeper votes at a leaf that had a quorum in an earlier generation.
    LeafReused,
    /// Both rivals get a quorum of reports.
    TwoSuccessors,
    /// A keeper has a report of each honest predecessor, and withholds a leaf that they have all ceded.
    LeafLost,
}

/// All that one honest keeper ever sends.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct History {
    votes: BTreeSet<u64>,
    /// For each rival, the floors of duties that it is reported.
    reports: [BTreeSet<u64>; 2],
}

/// What the earlier generations leave to one successor.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Legacy {
    /// The leaves that have had a quorum of votes.
    opened: BTreeSet<u64>,
    /// Each honest keeper's reports. They are sorted, because a ledger treats all senders alike.
    reports: Vec<BTreeSet<u64>>,
}

#[derive(Clone)]
struct State {
    ledger: Ledger,
    history: History,
    /// The lowest floor that has arrived from each sender.
    received: BTreeMap<usize, u64>,
}

struct Search {
    operators: usize,
    liars: usize,
    rivals: [Generation; 2],
}

fn binds(ledger: &mut Ledger, leaf: u64, epochs: u64) -> bool {
    ledger.bind(Leaf::bottom(leaf as u32), &[1; 32], Age { epochs, extra_trees: 0 }).is_ok()
}

fn reported_floor(ledger: &mut Ledger, successor: &Generation) -> Option<u64> {
    ledger.retire(successor).ok()?;
    let Floors([_, _, duties]) = ledger.report()?;
    Some(duties)
}

impl Search {
    fn honest_keepers(&self) -> usize {
        self.operators - self.liars
    }

    fn is_quorum_with_the_liars(&self, honest_keepers: usize) -> bool {
        honest_keepers + self.liars >= qbft::quorum(self.operators)
    }

    /// All histories of a keeper that starts with this ledger, and can receive these honest reports and any of the liars.
    fn histories(
        &self,
        ledger: &Ledger,
        honest_reports: &[BTreeSet<u64>],
    ) -> Result<Vec<History>, Violation> {
        let mut reports = honest_reports.to_vec();
        reports.resize(self.operators, ALL_FLOORS.into());
        let mut histories = BTreeSet::new();
        let mut visited: BTreeMap<_, Vec<Ledger>> = BTreeMap::new();
        let mut pending =
            vec![State { ledger: ledger.clone(), history: History::default(), received: BTreeMap::new() }];
        while let Some(state) = pending.pop() {
            let ledgers = visited.entry((state.history.clone(), state.received.clone())).or_default();
            if ledgers.contains(&state.ledger) {
                continue;
            }
            self.check_progress(&state)?;
            pending.extend(self.next_states(&state, &reports));
            ledgers.push(state.ledger);
            histories.insert(state.history);
        }
        Ok(histories.into_iter().collect())
    }

    fn next_states(&self, state: &State, reports: &[BTreeSet<u64>]) -> Vec<State> {
        let mut states = Vec::new();
        for leaf in LEAVES {
            for epochs in EPOCHS {
                let mut next = state.clone();
                if binds(&mut next.ledger, leaf, epochs) {
                    next.history.votes.insert(leaf);
                }
                states.push(next);
            }
        }
        for (rival, successor) in self.rivals.iter().enumerate() {
            let mut next = state.clone();
            if let Some(floor) = reported_floor(&mut next.ledger, successor) {
                next.history.reports[rival].insert(floor);
            }
            states.push(next);
        }
        for (sender, floors) in reports.iter().enumerate() {
            for floor in floors {
                let mut next = state.clone();
                next.ledger.add_report(sender, Floors([0, 0, *floor]));
                let lowest = next.received.entry(sender).or_insert(*floor);
                *lowest = (*lowest).min(*floor);
                states.push(next);
            }
        }
        states
    }

    /// Once all honest reports have arrived, a keeper can use the first free leaf or cede it, whatever a liar has sent.
    fn check_progress(&self, state: &State) -> Result<(), Violation> {
        let mut first_free = state.history.votes.last().map_or(FIRST_DUTY, |leaf| leaf + 1);
        for sender in 0..self.honest_keepers() {
            let Some(floor) = state.received.get(&sender) else { return Ok(()) };
            first_free = first_free.max(*floor);
        }
        if !state.ledger.is_retired() && !binds(&mut state.ledger.clone(), first_free, 0) {
            return Err(Violation::LeafLost);
        }
        let reported = self.rivals.iter().find_map(|rival| reported_floor(&mut state.ledger.clone(), rival));
        if reported.is_none_or(|floor| floor > first_free) {
            return Err(Violation::LeafLost);
        }
        Ok(())
    }

    /// The legacies to the first rival, which stands for both, from every combination of these histories.
    fn legacies(
        &self,
        opened_before: &BTreeSet<u64>,
        histories: &[History],
    ) -> Result<BTreeSet<Legacy>, Violation> {
        if histories.iter().any(|history| !history.votes.is_disjoint(opened_before)) {
            return Err(Violation::LeafReused);
        }
        let mut legacies = BTreeSet::new();
        for keepers in multisets(histories, self.honest_keepers()) {
            let reporters =
                |rival: usize| keepers.iter().filter(|keeper| !keeper.reports[rival].is_empty()).count();
            if self.is_quorum_with_the_liars(reporters(0)) && self.is_quorum_with_the_liars(reporters(1)) {
                return Err(Violation::TwoSuccessors);
            }
            let mut opened = opened_before.clone();
            for leaf in LEAVES {
                let voters = keepers.iter().filter(|keeper| keeper.votes.contains(&leaf)).count();
                if self.is_quorum_with_the_liars(voters) {
                    opened.insert(leaf);
                }
            }
            // Without a quorum of reports, the key may belong to the other rival, which can open every leaf.
            if !self.is_quorum_with_the_liars(reporters(0)) {
                opened.extend(LEAVES);
            }
            let mut reports: Vec<_> = keepers.iter().map(|keeper| keeper.reports[0].clone()).collect();
            reports.sort();
            legacies.insert(Legacy { opened, reports });
        }
        Ok(legacies)
    }
}

/// All ways to choose `size` histories, with repetition and without regard to order.
fn multisets(histories: &[History], size: usize) -> Vec<Vec<&History>> {
    if size == 0 {
        return vec![Vec::new()];
    }
    let mut all = Vec::new();
    for (index, history) in histories.iter().enumerate() {
        for mut chosen in multisets(&histories[index..], size - 1) {
            chosen.push(history);
            all.push(chosen);
        }
    }
    all
}

/// Every legacy that can arise, with this many liars in each generation.
fn search(operators: usize, liars: usize) -> Result<BTreeSet<Legacy>, Violation> {
    let first = Fixture::new(SMALL, operators, 1);
    let rivals = [2, 3].map(|seed| *first.next(0, seed).secrets[0].generation());
    let search = Search { operators, liars, rivals };
    let maker = Ledger::new(first.secrets[0].generation(), &first.hasher, VALIDATOR);
    let heir = Ledger::new(first.next(0, 4).secrets[0].generation(), &first.hasher, VALIDATOR);

    let no_reports = vec![BTreeSet::new(); operators];
    let mut found = search.legacies(&BTreeSet::new(), &search.histories(&maker, &no_reports)?)?;
    let mut pending = found.clone();
    let mut histories_by_reports = BTreeMap::new();
    let mut combined = BTreeSet::new();
    while let Some(Legacy { opened, reports }) = pending.pop_first() {
        if !histories_by_reports.contains_key(&reports) {
            histories_by_reports.insert(reports.clone(), search.histories(&heir, &reports)?);
        }
        let histories = &histories_by_reports[&reports];
        let is_new = combined.insert((opened.clone(), histories.clone()));
        if is_new {
            let legacies = search.legacies(&opened, histories)?;
            pending.extend(legacies.difference(&found).cloned());
            found.extend(legacies);
        }
    }
    Ok(found)
}

#[test]
fn one_liar_in_each_generation_of_four_can_neither_reuse_nor_withhold_a_leaf() {
    let legacies = search(4, 1).expect("no violation");
    // Three honest keepers can report any of eight sets of floors, which makes 120 combinations.
    let reports: BTreeSet<_> = legacies.iter().map(|legacy| &legacy.reports).collect();
    assert_eq!(reports.len(), 120);
}

#[test]
fn the_search_catches_a_second_liar() {
    assert_eq!(search(4, 2).err(), Some(Violation::TwoSuccessors));
}

#[test]
fn the_search_catches_a_bug_that_shows_only_in_the_third_generation() {
    assert_eq!(with_bug(Bug::ForgottenInheritance, || search(4, 1).err()), Some(Violation::LeafReused));
}
