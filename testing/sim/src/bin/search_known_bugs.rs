//! Counts the random worlds that it takes until each known bug breaks an invariant.
//!
//! ```sh
//! cargo xtask known-bugs --search 2000 [PART OF A NAME]
//! ```

#![allow(clippy::print_stdout, reason = "a command line tool prints")]

use std::ops::Range;
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use sim::checker::Violation;
use sim::known_bugs::during;
use sim::plan::Plan;
use sim::run::run;

const SLOTS: u64 = 32;

/// Worlds of a block. All bugs are searched in a block before the next one begins.
const BLOCK: u64 = 20;

fn main() -> ExitCode {
    let worlds = std::env::args().nth(1).and_then(|worlds| worlds.parse::<u64>().ok());
    let (Some(worlds), Ok(part)) = (worlds, std::env::var("PHALANX_KNOWN_BUGS")) else {
        println!("no bug is built in: run cargo xtask known-bugs --search WORLDS");
        return ExitCode::from(2);
    };
    let bugs = bugs();
    let mut hidden: Vec<&str> = bugs.iter().map(String::as_str).filter(|bug| bug.contains(&part)).collect();
    std::panic::set_hook(Box::new(|_| {}));
    let mut searched = 0;
    while searched < worlds && !hidden.is_empty() {
        let block = searched..worlds.min(searched + BLOCK);
        searched = block.end;
        let found = search_all(&hidden, &block);
        hidden.retain(|bug| !found.contains(bug));
        println!("{searched} worlds: {} bugs not found yet", hidden.len());
    }
    hidden.iter().for_each(|bug| println!("{bug}: not found in {worlds} worlds"));
    ExitCode::SUCCESS
}

fn bugs() -> Vec<String> {
    let patches = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/known-bugs"));
    let names = patches.expect("the patches are there").flatten().map(|patch| patch.file_name());
    let bug = |name: std::ffi::OsString| Some(name.to_str()?.strip_suffix(".patch")?.replacen('-', "::", 1));
    let mut bugs: Vec<String> = names.filter_map(bug).collect();
    bugs.sort();
    bugs
}

fn search_all<'a>(hidden: &[&'a str], block: &Range<u64>) -> Vec<&'a str> {
    let (next, found) = (AtomicUsize::new(0), Mutex::new(Vec::new()));
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                while let Some(bug) = hidden.get(next.fetch_add(1, Ordering::Relaxed)) {
                    let Some((seed, violation)) = search(bug, block) else { continue };
                    println!("{bug}: {:?} after {} worlds", violation.invariant, seed + 1);
                    found.lock().expect("no thread panics").push(*bug);
                }
            });
        }
    });
    found.into_inner().expect("no thread panics")
}

/// The first world that breaks an invariant with the bug, and none without it.
fn search(bug: &str, block: &Range<u64>) -> Option<(u64, Violation)> {
    block.clone().find_map(|seed| {
        let plan = Plan::new(seed, SLOTS);
        let violation =
            during(bug, || run(&plan, false)).expect("panics are reported as violations").violation?;
        run(&plan, false).violation.is_none().then_some((seed, violation))
    })
}
