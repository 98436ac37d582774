//! Seeded worlds of four, five and six operators. A failure names its size and its seed.

mod making;
mod signing;

use self::signing::{Counts, Crash, Violation, World};
use super::signing::some_split_opens_twice;
use crate::probe::{Bug, with_bug};

const SIZES: [usize; 3] = [4, 5, 6];

fn assert_worlds_sign_safely(operators: usize, seeds: std::ops::Range<u64>) {
    let mut counts = Counts::default();
    for seed in seeds {
        let result = World::new(operators, seed, None).run(&mut counts);
        assert_eq!(result, Ok(()), "{operators} operators, seed {seed}");
    }
    // A world in which nothing happens would pass too.
    let Counts { writes, crashes, restores, refusals, lies, forgeries, openings, openings_across_a_handover } =
        counts;
    assert!(
        [writes, crashes, restores, refusals, lies, forgeries, openings].iter().all(|count| *count > 10),
        "{counts:?}"
    );
    assert!(openings_across_a_handover > 0, "{counts:?}");
}

fn first_violation(operators: usize) -> Option<Violation> {
    (0..100).find_map(|seed| World::new(operators, seed, None).run(&mut Counts::default()).err())
}

fn assert_a_crash_at_each_write_is_safe(operators: usize, seed: u64) {
    let mut counts = Counts::default();
    assert_eq!(World::new(operators, seed, None).run(&mut counts), Ok(()));
    assert!(counts.writes > 10);
    for write in 0..counts.writes {
        for is_durable in [false, true] {
            let crash = Crash { write, is_durable };
            let result = World::new(operators, seed, Some(crash)).run(&mut Counts::default());
            assert_eq!(result, Ok(()), "{operators} operators, seed {seed}, {crash:?}");
        }
    }
}

#[test]
fn four_operators_never_open_a_leaf_twice() {
    assert_worlds_sign_safely(4, 0..100);
}

#[test]
fn five_operators_never_open_a_leaf_twice() {
    assert_worlds_sign_safely(5, 0..100);
}

#[test]
fn six_operators_never_open_a_leaf_twice() {
    assert_worlds_sign_safely(6, 0..30);
}

#[test]
fn a_crash_at_each_write_of_four_operators_is_safe() {
    assert_a_crash_at_each_write_is_safe(4, 1);
}

#[test]
fn a_crash_at_each_write_of_five_operators_is_safe() {
    assert_a_crash_at_each_write_is_safe(5, 1);
}

#[test]
#[ignore = "takes over five seconds"]
fn a_crash_at_each_write_of_six_operators_is_safe() {
    assert_a_crash_at_each_write_is_safe(6, 1);
}

#[test]
#[ignore = "takes over five seconds"]
fn many_more_worlds_never_open_a_leaf_twice() {
    for operators in SIZES {
        assert_worlds_sign_safely(operators, 100..400);
    }
}

#[test]
fn a_missing_quorum_check_stays_hidden_among_four_and_is_caught_among_five() {
    with_bug(Bug::SkippedQuorum, || {
        assert!(!some_split_opens_twice(4, 1));
        assert!(some_split_opens_twice(5, 1));
        assert_eq!(first_violation(4), None);
        assert_eq!(first_violation(5), Some(Violation::OpenedTwice));
    });
}

#[test]
fn a_handover_that_forgets_the_floors_is_caught() {
    assert_eq!(with_bug(Bug::ForgottenFloors, || first_violation(4)), Some(Violation::OpenedTwice));
}

#[test]
fn leaves_are_made_despite_losses_and_crashes_and_a_liar_only_stops_the_run() {
    for operators in SIZES {
        for seed in 0..4 {
            making::run(operators, seed);
        }
    }
}
