//! Reports about worlds: a failure, a success, and sums over many.

use std::collections::BTreeMap;
use std::fmt::Write;

use sim::byzantine::Liar;
use sim::coverage::{Case, Coverage, Expected, expected};
use sim::plan::Plan;
use sim::run::{Outcome, run};
use sim::world::Stage;

const SHOWN_LINES: usize = 80;

const COLUMNS: usize = 118;

pub(crate) fn failure(least: &Plan, slots: u64) -> String {
    let outcome = run(least, true);
    let mut text = String::new();
    let Some(violation) = &outcome.violation else {
        return "the failure did not repeat: the world is not deterministic".to_owned();
    };
    let seed = least.settings.seed;
    _ = writeln!(text, "\n{:?} does not hold", violation.invariant);
    _ = writeln!(text, "  {}", violation.invariant);
    _ = writeln!(text, "  but {}\n", violation.detail);
    _ = writeln!(text, "seed {seed}: {}", describe(least));
    _ = writeln!(text, "\nfaults that are needed for it:");
    for planned in &least.faults {
        let at_ms = planned.at.0 / 1_000_000;
        _ = writeln!(
            text,
            "  #{:<3} {at_ms:>7} ms  node {}: {:?}",
            planned.number, planned.node, planned.fault
        );
    }
    if least.faults.is_empty() {
        text.push_str("  none\n");
    }
    text.push_str("\nwhat happened, with its time in seconds:\n");
    for line in lines_about(&outcome, &violation.detail) {
        _ = writeln!(text, "  {line}");
    }
    let numbers: Vec<String> = least.faults.iter().map(|planned| planned.number.to_string()).collect();
    let real_bls = if least.settings.has_real_signatures { " --real-bls" } else { "" };
    _ = write!(
        text,
        "\nto repeat it: cargo sim -- {seed} --slots {slots}{real_bls} --trace --only={}",
        numbers.join(",")
    );
    text
}

/// Returns the last log lines about the duty mentioned in `detail`, or the last lines overall if it mentions none.
fn lines_about<'a>(outcome: &'a Outcome, detail: &str) -> Vec<&'a String> {
    let is_duty = |word: &&str| word.split_once('/').is_some_and(|(slot, _)| slot.parse::<u64>().is_ok());
    let mut words = detail.split([' ', ',', ':']);
    let about: Vec<&String> = match words.find(is_duty) {
        Some(duty) => {
            let is_about = |line: &&String| line.contains(duty) || line.contains("----");
            outcome.lines.iter().filter(is_about).collect()
        }
        None => outcome.lines.iter().collect(),
    };
    about[about.len().saturating_sub(SHOWN_LINES)..].to_vec()
}

pub(crate) fn world(plan: &Plan, outcome: &Outcome) -> String {
    let settings = describe(plan);
    let (seed, faults) = (plan.settings.seed, plan.faults.len());
    let Outcome { events, hash, .. } = outcome;
    format!("seed {seed}: {settings}; {faults} faults, {events} events, log {hash:016x}: all invariants hold")
}

fn describe(plan: &Plan) -> String {
    let settings = &plan.settings;
    let then = plan.still_lying.map_or("dead", Liar::name);
    format!(
        "{} nodes, {} validators, {} slots, faults end in slot {}, then {then}: {:?}",
        settings.nodes, settings.validators, plan.end, plan.faults_end, plan.dead
    )
}

pub(crate) fn table(met: &BTreeMap<(&'static str, Stage), u64>) -> String {
    let mut names: Vec<&str> = met.keys().map(|(name, _)| *name).collect();
    names.dedup();
    let mut text = format!("{:<22}", "fault");
    Stage::ALL.iter().for_each(|stage| _ = write!(text, " {:>14}", format!("{stage:?}")));
    for name in names {
        _ = write!(text, "\n{name:<22}");
        for stage in Stage::ALL {
            let times = met.get(&(name, stage)).copied().unwrap_or_default();
            _ = write!(text, " {times:>14}");
        }
    }
    text
}

/// In how many worlds each case was reached, most first. Cases that no world is expected to reach are left out.
pub(crate) fn reached(coverage: &Coverage) -> String {
    let cases: Vec<Case> = Case::all().collect();
    let mut text = format!("reached, by number of worlds of {}", coverage.worlds());
    for group in cases.chunk_by(|one, other| one.about() == other.about()) {
        let mut words: Vec<(u64, String)> = group
            .iter()
            .filter(|case| coverage.of(**case) > 0 || !matches!(expected(**case), Expected::Unreached(_)))
            .map(|case| (coverage.of(*case), case.name()))
            .collect();
        words.sort_by(|(one, _), (other, _)| other.cmp(one));
        _ = write!(text, "\n  {}:", group[0].about());
        let mut column = COLUMNS;
        for (worlds, name) in words {
            let word = format!(" {name} {worlds}");
            if column + word.len() > COLUMNS {
                text.push_str("\n   ");
                column = 3;
            }
            column += word.len();
            text.push_str(&word);
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_world_without_failure_takes_one_line() {
        let plan = Plan::of_old_nodes(7, 22);
        let outcome = Outcome { hash: 0xab, events: 12, ..Outcome::default() };
        let expected = concat!(
            "seed 7: 4 nodes, 2 validators, 22 slots, faults end in slot 6, then dead: [3]; ",
            "18 faults, 12 events, log 00000000000000ab: all invariants hold"
        );
        assert_eq!(world(&plan, &outcome), expected);
    }

    #[test]
    fn faults_and_stages_make_a_table() {
        let met = BTreeMap::from([(("crash", Stage::Idle), 3), (("full disk", Stage::Down), 40)]);
        let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
        let expected = [
            "fault Down Idle Fetching Preparing Committing ChangingRounds Recording Signing Gathering Published",
            "crash 0 3 0 0 0 0 0 0 0 0",
            "full disk 40 0 0 0 0 0 0 0 0 0",
        ];
        assert_eq!(table(&met).lines().map(words).collect::<Vec<_>>(), expected);
    }
}
