//! What duties cost once all faults have ended: rounds, time and messages. One world says little of that; the averages
//! over many are compared with the usual ones.

mod bounds;
mod meter;

use std::collections::BTreeMap;
use std::fmt::Write;

use duty::DutyKind;

pub(crate) use self::meter::{Meter, Moment};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Conditions {
    Healthy,
    /// All nodes run, and one of them has an everyday problem.
    WithRoutineFault,
    /// Up to f nodes are dead, and one of the others has a slow beacon node.
    Weakened,
}

impl Conditions {
    const fn name(self) -> &'static str {
        match self {
            Conditions::Healthy => "healthy",
            Conditions::WithRoutineFault => "troubled",
            Conditions::Weakened => "weakened",
        }
    }
}

/// Whether all nodes spoke the fast protocol, and the conditions.
type Worlds = (bool, Conditions);

fn name_of((is_fast, conditions): Worlds) -> String {
    format!("{}{}", if is_fast { "fast_" } else { "" }, conditions.name())
}

/// What is measured of a duty: the result first, then the steps that lead to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Measure {
    /// The round that decides.
    Round,
    /// Milliseconds from when the duty could begin to a node's decision.
    Decision,
    /// Milliseconds from the slot's start to a node's publication.
    Publication,
    /// Messages that a node sends for each publication. One to all peers counts once.
    Messages,
    /// Milliseconds from the start of the first round to its leader's proposal.
    Proposal,
    /// Milliseconds from a leader's change to a later round to its proposal.
    LaterProposal,
    /// Milliseconds from the proposal to the decision of a node that received the COMMITs.
    Agreement,
    /// Milliseconds that a round takes which decides nothing.
    LostRound,
    /// Milliseconds from a peer's proof of the decision to the decision of the node that it was sent to.
    Proof,
}

impl Measure {
    const ALL: [Measure; 9] = [
        Measure::Round,
        Measure::Decision,
        Measure::Publication,
        Measure::Messages,
        Measure::Proposal,
        Measure::LaterProposal,
        Measure::Agreement,
        Measure::LostRound,
        Measure::Proof,
    ];

    const fn name(self) -> &'static str {
        match self {
            Measure::Round => "round",
            Measure::Decision => "decision",
            Measure::Publication => "published",
            Measure::Messages => "messages",
            Measure::Proposal => "proposal",
            Measure::LaterProposal => "later",
            Measure::Agreement => "agreement",
            Measure::LostRound => "lost",
            Measure::Proof => "proof",
        }
    }
}

/// An average over worlds. Duties of one world are alike, so its error is that of a ratio over worlds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Average {
    worlds: u64,
    times: i128,
    total: i128,
    /// Sums over worlds, of the squares and products of the two.
    times_times: i128,
    times_total: i128,
    total_total: i128,
}

impl Average {
    fn of_world(times: i64, total: i64) -> Average {
        let (times, total) = (i128::from(times), i128::from(total));
        Average {
            worlds: 1,
            times,
            total,
            times_times: times * times,
            times_total: times * total,
            total_total: total * total,
        }
    }

    fn add(&mut self, other: &Average) {
        self.worlds += other.worlds;
        self.times += other.times;
        self.total += other.total;
        self.times_times += other.times_times;
        self.times_total += other.times_total;
        self.total_total += other.total_total;
    }

    fn value(&self) -> f64 {
        self.total as f64 / self.times as f64
    }

    fn standard_error(&self) -> f64 {
        let value = self.value();
        let squares = self.total_total as f64 - 2.0 * value * self.times_total as f64
            + value * value * self.times_times as f64;
        squares.max(0.0).sqrt() / self.times as f64
    }
}

#[derive(Clone, Debug, Default)]
pub struct Costs(BTreeMap<(Worlds, DutyKind), BTreeMap<Measure, Average>>);

impl Costs {
    pub(crate) fn of_world(conditions: Worlds, meter: &Meter) -> Costs {
        let mut costs = Costs::default();
        for (kind, measure, times, total) in meter.sums() {
            costs.0.entry((conditions, kind)).or_default().insert(measure, Average::of_world(times, total));
        }
        costs
    }

    pub fn add(&mut self, others: &Costs) {
        for (row, averages) in &others.0 {
            let known = self.0.entry(*row).or_default();
            for (measure, average) in averages {
                known.entry(*measure).or_default().add(average);
            }
        }
    }

    pub fn table(&self) -> String {
        let mut text = format!("{:<14}{:<18}{:>6}", "worlds", "duty", "number");
        Measure::ALL.iter().for_each(|measure| _ = write!(text, "{:>10}", measure.name()));
        for ((conditions, kind), averages) in &self.0 {
            let worlds = averages.values().map(|average| average.worlds).max().unwrap_or_default();
            _ = write!(text, "\n{:<14}{:<18}{worlds:>6}", name_of(*conditions), kind.name());
            for measure in Measure::ALL {
                _ = match averages.get(&measure) {
                    Some(average) => write!(text, "{:>10.3}", average.value()),
                    None => write!(text, "{:>10}", "-"),
                };
            }
        }
        text
    }
}
