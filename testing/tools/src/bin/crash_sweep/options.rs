//! The options of a sweep.

use std::path::PathBuf;

use devnet::run;

#[derive(Clone, Debug)]
pub(crate) struct Options {
    pub program: PathBuf,
    /// It tests every Nth system call.
    pub every: usize,
    /// How often the whole sweep is done, on one cluster.
    pub rounds: usize,
    /// The names of the system calls to test; if empty, all that write to a file or a socket.
    pub system_calls: Vec<String>,
    pub parts: Vec<Part>,
    /// Duration of a slot, milliseconds.
    pub slot_ms: u64,
    /// Directory to keep the files in; it must not exist, or be empty. Without it, the files are removed at the end.
    pub dir: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    /// Disables the ledger's syncs, which the sweep must detect.
    Proof,
    Kills,
    /// System calls on the ledger's files that fail.
    Faults,
    /// A disk that is full or read only.
    Disk,
}

impl Options {
    pub(crate) fn new(program: PathBuf) -> Options {
        let parts = vec![Part::Proof, Part::Kills, Part::Faults, Part::Disk];
        Options { program, every: 1, rounds: 1, system_calls: Vec::new(), parts, slot_ms: 2000, dir: None }
    }

    pub(crate) fn run(&self, nodes: u8, validators: u64) -> run::Options {
        run::Options {
            nodes,
            validators,
            slot_ms: self.slot_ms,
            dir: self.dir.clone(),
            ..run::Options::new(self.program.clone())
        }
    }
}
