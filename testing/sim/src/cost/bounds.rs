//! Which averages are too high.

use duty::DutyKind;

use super::{Costs, Measure, Worlds, name_of};

/// The averages that runs of many worlds printed, in the form of their table.
const USUAL: &str = include_str!("usual.txt");

/// How far above the usual an average may be, in addition to its error: runs differ in the length of their worlds.
const TOLERANCE: f64 = 0.03;

/// How many standard errors may come on top.
const STANDARD_ERRORS: f64 = 4.0;

/// The minimum number of simulated worlds before an average is checked against its bound. With fewer, the error estimate is unreliable.
const ENOUGH_WORLDS: u64 = 30;

fn usual(conditions: Worlds, kind: DutyKind, measure: Measure) -> Option<f64> {
    let mut rows = USUAL.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    let row = rows.find(|row| row.starts_with(&[name_of(conditions).as_str(), kind.name()]))?;
    row.get(3 + measure as usize)?.parse().ok()
}

impl Costs {
    pub fn excesses(&self) -> Vec<String> {
        let mut excesses = Vec::new();
        for ((conditions, kind), averages) in &self.0 {
            for (measure, average) in averages.iter().filter(|(_, average)| average.worlds >= ENOUGH_WORLDS) {
                let Some(usual) = usual(*conditions, *kind, *measure) else { continue };
                let (found, most) = (
                    average.value(),
                    usual + usual.abs() * TOLERANCE + STANDARD_ERRORS * average.standard_error(),
                );
                if found > most {
                    excesses.push(format!(
                        "{} worlds, duty {kind}: {} is {found:.3} on average, and {most:.3} is allowed",
                        name_of(*conditions),
                        measure.name()
                    ));
                }
            }
        }
        excesses
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::super::{Average, Conditions};
    use super::*;

    /// Costs of so many equal worlds, in which attestations are decided in round 1.2 on average.
    fn costs(worlds: u64) -> Costs {
        let mut average = Average::default();
        (0..worlds).for_each(|_| average.add(&Average::of_world(10, 12)));
        Costs(BTreeMap::from([(
            ((false, Conditions::Healthy), DutyKind::Attester),
            BTreeMap::from([(Measure::Round, average)]),
        )]))
    }

    #[test]
    fn an_average_above_the_usual_is_reported_if_there_are_enough_worlds() {
        let expected = "healthy worlds, duty attester: round is 1.200 on average, and 1.030 is allowed";
        assert_eq!(costs(ENOUGH_WORLDS).excesses(), [expected]);
        assert_eq!(costs(ENOUGH_WORLDS - 1).excesses(), Vec::<String>::new());
    }

    #[test]
    fn the_error_of_an_average_is_allowed_on_top() {
        let mut average = Average::of_world(10, 12);
        assert_eq!(average.standard_error(), 0.0);
        average.add(&Average::of_world(10, 8));
        assert!((average.standard_error() - 0.2 / 2_f64.sqrt()).abs() < 1e-9);
    }

    #[test]
    fn the_usual_averages_have_the_form_of_the_table() {
        let table = costs(1).table();
        assert_eq!(USUAL.lines().next(), table.lines().next());
        for conditions in [Conditions::Healthy, Conditions::WithRoutineFault, Conditions::Weakened] {
            for kind in [DutyKind::Proposer, DutyKind::Attester] {
                assert!(
                    usual((false, conditions), kind, Measure::Agreement).is_some_and(|usual| usual > 100.0)
                );
                assert!(
                    usual((true, conditions), kind, Measure::Decision).is_some_and(|usual| usual > 100.0)
                );
            }
        }
    }
}
