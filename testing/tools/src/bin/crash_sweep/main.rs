//! Kills a real node at each system call of a signing slot, and makes its disk fail, see `sweep.rs`. Usage:
//! `crash_sweep --program target/release/phalanx [--every N] …`; `cargo xtask crash-sweep` builds both.
//!
//! The exit code is 0 without violations, 1 with violations or after an error, and 77 if this machine cannot run the
//! sweep.

// A sweep looks at the clock and waits for processes.
#![allow(clippy::disallowed_types, clippy::disallowed_methods)]
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a tool writes to its terminal")]

mod call;
mod checks;
mod cluster;
mod disk;
mod faults;
mod full_disk;
mod kills;
mod load;
mod observer;
mod options;
mod report;
mod self_test;
mod strace;
mod sweep;
mod threads;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, ValueEnum};
use tokio::signal::unix::{SignalKind, signal};

use options::{Options, Part};
use sweep::{Outcome, sweep};

/// The usual exit code of a test program that was skipped.
const SKIPPED: u8 = 77;

/// Kills a real node at each system call of a signing slot, and lets its disk fail.
#[derive(Parser)]
#[command(name = "crash-sweep")]
struct Arguments {
    /// The phalanx program
    #[arg(long, default_value = "target/release/phalanx")]
    program: PathBuf,
    /// Kill or fail at every how many system calls
    #[arg(long, value_name = "N", default_value_t = 1)]
    every: usize,
    /// Do everything so often
    #[arg(long, value_name = "N", default_value_t = 1)]
    rounds: usize,
    /// Kill at these system calls only
    #[arg(long, value_delimiter = ',', value_name = "NAMES")]
    syscalls: Vec<String>,
    /// Do these parts only
    #[arg(long, value_delimiter = ',', value_name = "NAMES")]
    parts: Vec<PartName>,
    /// Duration of a slot, milliseconds
    #[arg(long, default_value_t = 2000)]
    slot_ms: u64,
    /// Keep the cluster's files here; it must not exist, or be empty
    #[arg(long)]
    dir: Option<PathBuf>,
}

#[derive(Clone, Copy, ValueEnum)]
enum PartName {
    /// Syncs of the ledger that do nothing, which the sweep has to notice
    Proof,
    /// Kills at system calls
    Kills,
    /// System calls on the ledger's files that fail
    Faults,
    /// A disk that is full or read only
    Disk,
}

fn main() -> ExitCode {
    let options = options(Arguments::parse());
    let runtime = tokio::runtime::Runtime::new().expect("the system has threads");
    // After a stop signal, the sweep stops its nodes, unmounts its disks and reports its results so far.
    match runtime.block_on(sweep(&options, stop_signal(), |line| println!("{line}"))) {
        Ok(Outcome::Done(report)) => {
            println!("\n{report}");
            if report.is_clean() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
        }
        Ok(Outcome::Skipped(why)) => {
            println!("SKIPPED: {why}. Nothing was shown.");
            ExitCode::from(SKIPPED)
        }
        Err(why) => {
            eprintln!("error: {why}");
            ExitCode::FAILURE
        }
    }
}

async fn stop_signal() {
    let mut terminate = signal(SignalKind::terminate()).expect("the system has signals");
    tokio::select! {
        _ = terminate.recv() => {}
        _ = tokio::signal::ctrl_c() => {}
    }
}

fn options(arguments: Arguments) -> Options {
    let part = |name: &PartName| match name {
        PartName::Proof => Part::Proof,
        PartName::Kills => Part::Kills,
        PartName::Faults => Part::Faults,
        PartName::Disk => Part::Disk,
    };
    let mut options = Options::new(arguments.program);
    if !arguments.parts.is_empty() {
        options.parts = arguments.parts.iter().map(part).collect();
    }
    Options {
        every: arguments.every,
        rounds: arguments.rounds,
        system_calls: arguments.syscalls,
        slot_ms: arguments.slot_ms,
        dir: arguments.dir,
        ..options
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn the_help_is_pinned() {
        let help = Arguments::command().term_width(100).render_long_help().to_string();
        let help: Vec<&str> = help.lines().map(str::trim_end).collect();
        assert_eq!(help, include_str!("help.txt").lines().collect::<Vec<_>>());
    }
}
