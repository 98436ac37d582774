//! Prints the results of the explorations, and fails if a property is broken: `cargo run --release -p model`.
//!
//! `--extended` adds the large explorations. Any other argument selects those whose names contain it.
#![allow(
    clippy::print_stdout,
    clippy::disallowed_types,
    reason = "a command line tool, with a clock of its own"
)]

use std::process::ExitCode;
use std::time::Instant;

use model::{Agreement, HONEST, Order, Scope, explore};

fn main() -> ExitCode {
    println!(
        "{:60} {:>10} {:>11} {:>5} {:>7}  decided in rounds",
        "exploration", "states", "steps", "depth", "seconds"
    );
    let is_extended = std::env::args().any(|argument| argument == "--extended");
    let broken = Scope { agreement: Agreement::Broken, order: Order::Any, ..Scope::whole(1) };
    let mut holds = run("signing without agreement", broken);
    for fast in Scope::mixes() {
        let whole = Scope { fast, ..Scope::whole(1) };
        holds &= run_for_each_liar("by rounds, signing", whole);
        // No node is forced to take a step, so a cluster of fast nodes can do all that a mixed one can.
        if fast == [false; HONEST] || fast == [true; HONEST] {
            let any = Scope { order: Order::Any, signing: false, ..whole };
            holds &= run_for_each_liar("any order, two rounds", Scope { rounds: 2, ..any });
            if is_extended {
                holds &= run_for_each_liar("any order, three rounds", any);
            }
            if is_extended && fast == [false; HONEST] {
                holds &= run_for_each_liar(
                    "any order, two rounds, signing",
                    Scope { rounds: 2, signing: true, ..any },
                );
            }
        }
    }
    if holds { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Lets the liar lead each round in turn, and then none. True if all properties hold.
fn run_for_each_liar(name: &str, scope: Scope) -> bool {
    let fast: Vec<usize> = (0..HONEST).filter(|node| scope.fast[*node]).collect();
    let mut holds = true;
    for liar_leads in 1..=scope.rounds + 1 {
        holds &=
            run(&format!("{name}, fast {fast:?}, liar leads {liar_leads}"), Scope { liar_leads, ..scope });
    }
    holds
}

fn run(name: &str, scope: Scope) -> bool {
    if !std::env::args().skip(1).all(|argument| argument == "--extended" || name.contains(&argument)) {
        return true;
    }
    let begin = Instant::now();
    let report = explore(&scope);
    let seconds = begin.elapsed().as_secs_f64();
    let states = report.states.len();
    println!(
        "{name:60} {states:>10} {:>11} {:>5} {seconds:>7.1}  {:?}",
        report.steps, report.depth, report.decided_in
    );
    if let Some(counterexample) = &report.counterexample {
        println!("  broken: {counterexample:#?}");
    }
    report.counterexample.is_none()
}
