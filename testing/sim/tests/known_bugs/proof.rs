//! Checks that each test fails with its bug, and for the right reason.

use sim::known_bugs::during;

use crate::cases::{Case, Finding, cases};

#[test]
#[ignore = "cargo xtask known-bugs builds the bugs in"]
fn every_bug_of_consensus_fails_its_test() {
    assert_all_fail("qbft::");
}

#[test]
#[ignore = "cargo xtask known-bugs builds the bugs in"]
fn every_bug_of_the_ledger_fails_its_test() {
    assert_all_fail("slashing::");
}

#[test]
#[ignore = "cargo xtask known-bugs builds the bugs in"]
fn every_bug_of_the_engine_fails_its_test() {
    assert_all_fail("duty::");
}

#[test]
#[ignore = "cargo xtask known-bugs builds the bugs in"]
fn every_bug_of_changes_fails_its_test() {
    assert_all_fail("reconfiguration::");
}

fn assert_all_fail(of_crate: &str) {
    let part =
        std::env::var("PHALANX_KNOWN_BUGS").expect("cargo xtask known-bugs says which bugs it built in");
    let fits = |case: &&Case| case.bug.starts_with(of_crate) && case.bug.contains(&part);
    let survivors: Vec<String> = cases().iter().filter(fits).filter_map(survivor).collect();
    assert!(survivors.is_empty(), "\n{}", survivors.join("\n"));
}

/// What is wrong if the test does not find the bug as expected.
fn survivor(case: &Case) -> Option<String> {
    let expected = match case.finding {
        Finding::Broken(invariant) => format!("{invariant:?}: "),
        Finding::Panics(words) => words.to_owned(),
    };
    let Case { bug, test, run, .. } = case;
    if during("no bug", run).is_err() {
        return Some(format!("{test} fails without {bug}"));
    }
    let Err(panic) = during(bug, run) else {
        return Some(format!("{test} passes with {bug}"));
    };
    let said = panic.downcast_ref::<String>().map(String::as_str);
    let said = said.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or_default();
    (!said.contains(&expected)).then(|| format!("{bug} fails {test} without {expected:?}: {said}"))
}
