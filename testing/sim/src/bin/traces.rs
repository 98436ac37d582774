//! Prints the traces of simulated worlds and lives for `proof/traces.py` (docs/protocol/proof.md).

use std::io::{self, Write};
use std::process::ExitCode;

use clap::Parser;
use sim::plan::Plan;

/// The slots of a world. Half of them have faults.
const SLOTS: u64 = 32;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Prints the traces of simulated worlds and lives. A world has one for each of its validators.
#[derive(Parser)]
struct Arguments {
    /// The first seed.
    first: u64,
    /// How many worlds to run.
    worlds: u64,
    /// How many lives to run.
    lives: u64,
}

fn main() -> ExitCode {
    let Err(error) = print(&Arguments::parse(), &mut io::stdout().lock()) else { return ExitCode::SUCCESS };
    let _ = writeln!(io::stderr(), "{error}");
    ExitCode::FAILURE
}

fn print(Arguments { first, worlds, lives }: &Arguments, out: &mut impl Write) -> io::Result<()> {
    for seed in *first..first.saturating_add(*worlds) {
        let traces = sim::run::traces(&Plan::new(seed, SLOTS));
        let traces = traces.map_err(|violation| io::Error::other(format!("world {seed}: {violation:?}")))?;
        for (validator, trace) in traces.iter().enumerate() {
            write!(out, "world {seed}, validator {validator}\n{}\n", trace.text())?;
        }
    }
    for seed in *first..first.saturating_add(*lives) {
        let outcome = sim::lifecycle::run(seed, None);
        if let Some(invariant) = outcome.broken {
            return Err(io::Error::other(format!("life {seed}: {invariant:?} does not hold")));
        }
        write!(out, "life {seed}\n{}\n", outcome.trace.text())?;
    }
    Ok(())
}
