//! The arguments of `phalanx rehearsal`.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::values::listen_address;

/// Not the usual port of beacon nodes, so that a real one may run on the same machine.
pub(crate) const REHEARSAL_ADDRESS: &str = "127.0.0.1:4652";

#[derive(Debug, Subcommand)]
pub(crate) enum Rehearsal {
    /// Be one operator of a running cluster, in this terminal
    ///
    /// It starts a chain and four nodes in a temporary directory, and plays the other operators. At its prompt you type the commands
    /// of a real cluster. When you leave, it stops the nodes and deletes their files. It reads no configuration file. The word `fork`
    /// at the prompt takes the cluster across the Gloas fork, with three simulated MEV relays.
    Start(RehearsalPace),
    /// Run a chain that takes the place of the beacon nodes
    ///
    /// It has validators of its own, takes deposits, and lets validators wait only a few epochs. It tells how to go on, and what
    /// it sees in each epoch. It keeps nothing when it ends.
    Chain {
        #[command(flatten)]
        chain: RehearsalChain,
        #[command(flatten)]
        pace: RehearsalPace,
    },
    /// Pay the deposits of a file, in the place of a wallet
    Deposit {
        /// A deposit file of a cluster with --network rehearsal
        file: PathBuf,
        #[command(flatten)]
        chain: RehearsalChain,
    },
    /// Send the transactions of a file, in the place of a wallet
    Send {
        /// What a command of `phalanx validators` has printed with --json
        file: PathBuf,
        #[command(flatten)]
        chain: RehearsalChain,
    },
    /// Show what the chain has seen of your validators
    ///
    /// The exit code is 1 if a duty was missed or a slashable message came.
    Verdict {
        /// Print JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        chain: RehearsalChain,
    },
}

#[derive(Debug, Args)]
pub(crate) struct RehearsalChain {
    /// The address of the chain's Beacon API
    #[arg(long, env = "PHALANX_ADDRESS", value_name = "IP:PORT", value_parser = listen_address, default_value = REHEARSAL_ADDRESS)]
    pub(crate) address: SocketAddr,
}

#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct RehearsalPace {
    /// The length of a slot in milliseconds. A busy machine needs longer ones [default: what this machine can keep, but at least 4000]
    #[arg(long, value_name = "MS", value_parser = clap::value_parser!(u64).range(500..=60_000))]
    pub(crate) slot_ms: Option<u64>,
    /// Choose the slots for this many times the work of one small cluster, from 1 to 20. It does not change the slots of --slot-ms
    #[arg(long, value_name = "FACTOR", default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=20))]
    pub(crate) pace_factor: u8,
    /// The slots of an epoch, from 4 to 32
    #[arg(long, value_name = "SLOTS", default_value_t = 4, value_parser = clap::value_parser!(u64).range(4..=32))]
    pub(crate) slots_per_epoch: u64,
}
