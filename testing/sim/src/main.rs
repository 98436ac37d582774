//! `cargo sim`: one world from one number, or many of them.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a command line tool prints")]

mod ceremonies;
mod change_worlds;
mod lifecycle_worlds;
mod pairs;
mod report;
mod search;
mod signer_worlds;
mod sweep;

use std::process::ExitCode;

use clap::{CommandFactory, Parser};
use sim::plan::{Plan, QUIET_SLOTS};
use sim::run::{minimise, run, silence_panics};

/// Worlds allocate many small, short-lived objects.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Runs a whole cluster in one thread, with every kind of fault, and checks all invariants after every event. One seed
/// determines every random choice.
///
/// Without --seeds or --minutes it runs the world of SEED. A failure report has the broken invariant, the seed, the
/// faults that are needed for it, what happened, and the command that repeats it. Exit code 0: all invariants held; 1:
/// one did not; 2: wrong usage.
#[derive(Parser)]
#[command(name = "cargo sim", version)]
struct Arguments {
    /// The world to run, or the first of many.
    #[arg(default_value_t = 0)]
    seed: u64,
    /// Run as many worlds, from SEED on.
    #[arg(long, conflicts_with = "only", value_parser = clap::value_parser!(u64).range(1..))]
    seeds: Option<u64>,
    /// Search for as many minutes, from SEED on.
    #[arg(long, conflicts_with_all = ["seeds", "only"], value_parser = clap::value_parser!(u64).range(1..))]
    minutes: Option<u64>,
    /// Slots of a world; the last of them are without faults.
    #[arg(long, default_value_t = sweep::SLOTS, value_parser = clap::value_parser!(u64).range(QUIET_SLOTS + 2..=4096))]
    slots: u64,
    /// Inject only the faults with these numbers.
    #[arg(long)]
    only: Option<Numbers>,
    /// Prefer variants of worlds that reached rare cases, as --minutes always does.
    #[arg(long, requires = "seeds")]
    steer: bool,
    /// Print every event of the world.
    #[arg(long, conflicts_with_all = ["seeds", "minutes"])]
    trace: bool,
    /// Run every world twice and compare the two, event for event.
    #[arg(long)]
    twice: bool,
    /// Sign with BLS12-381 instead of simulated signatures.
    #[arg(long)]
    real_bls: bool,
    /// Run key ceremonies instead of clusters.
    #[arg(long, conflicts_with_all = ["only", "twice", "real_bls", "slots", "steer"])]
    ceremonies: bool,
    /// Run suggestions and approvals of changes instead of duties.
    #[arg(long, conflicts_with_all = ["only", "twice", "real_bls", "slots", "steer", "ceremonies", "paired"])]
    changes: bool,
    /// Run the lives of clusters, with changes, backups and restores, instead of duties.
    #[arg(long, conflicts_with_all = ["only", "twice", "real_bls", "slots", "steer", "ceremonies", "paired", "changes"])]
    lives: bool,
    /// Run each world under the old rules and the new, and compare the duties that complete.
    #[arg(long, conflicts_with_all = ["only", "twice", "real_bls", "slots", "steer", "minutes", "ceremonies"])]
    paired: bool,
    /// Run worlds with long outages and second signers, each with and without the nodes watching the chain.
    #[arg(long, conflicts_with_all = ["only", "twice", "real_bls", "slots", "steer", "minutes", "ceremonies", "paired", "changes", "lives"])]
    signers: bool,
    /// Worlds to run at the same time [default: one for each processor].
    #[arg(long, hide_default_value = true, default_value_t = std::thread::available_parallelism().map_or(1, usize::from))]
    threads: usize,
}

/// Numbers of faults, separated by commas; the list may be empty.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Numbers(Vec<usize>);

impl std::str::FromStr for Numbers {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Numbers, Self::Err> {
        text.split(',')
            .filter(|number| !number.is_empty())
            .map(str::parse)
            .collect::<Result<_, _>>()
            .map(Numbers)
    }
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    if !arguments.paired && !arguments.signers {
        silence_panics();
    }
    let Arguments { seed: first, seeds, minutes, threads, .. } = arguments;
    let range = ceremonies::Range { first, seeds, minutes, threads: threads.max(1) };
    let found = match (arguments.seeds, arguments.minutes) {
        (seeds, _) if arguments.paired => {
            if arguments.trace {
                pairs::trace(arguments.seed);
            }
            pairs::sweep(
                arguments.seed..arguments.seed.saturating_add(seeds.unwrap_or(1)),
                arguments.threads.max(1),
            )
        }
        (seeds, _) if arguments.signers => {
            if arguments.trace {
                signer_worlds::trace(first);
            }
            signer_worlds::sweep(first..first.saturating_add(seeds.unwrap_or(1)), range.threads)
        }
        (None, None) if arguments.ceremonies => ceremonies::one(arguments.seed, arguments.trace),
        _ if arguments.ceremonies => ceremonies::sweep(&range),
        (None, None) if arguments.changes => change_worlds::one(arguments.seed, arguments.trace),
        _ if arguments.changes => change_worlds::sweep(&range),
        (None, None) if arguments.lives => lifecycle_worlds::one(arguments.seed, arguments.trace),
        _ if arguments.lives => lifecycle_worlds::sweep(&range),
        (None, None) => one(&arguments),
        (seeds, minutes) => sweep::sweep(&sweep::Range {
            first: arguments.seed,
            seeds,
            minutes,
            slots: arguments.slots,
            twice: arguments.twice,
            real_bls: arguments.real_bls,
            is_steered: arguments.steer || minutes.is_some(),
            threads: arguments.threads.max(1),
        }),
    };
    if found { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}

/// Runs one world; returns whether it failed.
fn one(arguments: &Arguments) -> bool {
    let mut plan = Plan::new(arguments.seed, arguments.slots);
    plan.settings.has_real_signatures = arguments.real_bls;
    if let Some(Numbers(only)) = &arguments.only {
        let faults = plan.faults.len();
        if let Some(unknown) = only.iter().find(|number| **number >= faults) {
            let why = format!("world {} has no fault {unknown}: it has {faults}, from 0 on", arguments.seed);
            Arguments::command().error(clap::error::ErrorKind::ValueValidation, why).exit();
        }
        plan = plan.only(only);
    }
    let outcome = run(&plan, arguments.trace);
    if arguments.twice && run(&plan, false).hash != outcome.hash {
        println!("seed {}: two runs gave different events", arguments.seed);
        return true;
    }
    outcome.lines.iter().for_each(|line| println!("{line}"));
    let Some(violation) = outcome.violation else {
        println!("{}", report::world(&plan, &outcome));
        return false;
    };
    eprintln!("looking for the faults that are needed for it…");
    let least = minimise(&plan, violation.invariant, |left| eprint!("\r{left} faults left   "));
    eprintln!();
    println!("{}", report::failure(&least, arguments.slots));
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A failure report prints `--only=` where no fault is needed.
    #[test]
    fn a_world_can_run_without_faults() {
        let only = |text: &str| Arguments::try_parse_from(["sim", "7", text]).expect("right usage").only;
        assert_eq!(only("--only="), Some(Numbers(Vec::new())));
        assert_eq!(only("--only=3,17"), Some(Numbers(vec![3, 17])));
        assert_eq!(only("--trace"), None);
    }

    #[test]
    fn the_help_is_pinned() {
        let help = Arguments::command().term_width(100).render_long_help().to_string();
        let help: Vec<&str> = help.lines().map(str::trim_end).collect();
        assert_eq!(help, include_str!("help.txt").lines().collect::<Vec<_>>());
    }
}
