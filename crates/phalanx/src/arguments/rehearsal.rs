//! The arguments of `phalanx rehearsal`.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use eth::LocalForks;

use super::values::listen_address;

/// The default listen address of the mock beacon node that `phalanx rehearsal chain` runs for practice. It avoids the usual beacon node
/// port, so that a real beacon node can run on the same machine.
pub(crate) const REHEARSAL_ADDRESS: &str = "127.0.0.1:4652";

#[derive(Debug, Subcommand)]
pub(crate) enum Rehearsal {
    /// Practise as one operator of a running cluster, in this terminal
    ///
    /// Starts a chain and four nodes in a temporary directory, and simulates the other operators. At the prompt, you type the same commands
    /// as for a real cluster. When you quit, the nodes are stopped and their files deleted. No config file is read. Type `fork` at the
    /// prompt to take the cluster through the next fork, with three simulated MEV relays.
    Start {
        #[command(flatten)]
        pace: RehearsalPace,
        /// Fork schedule, for example heze@0 or fulu@0,gloas@20,heze@30. Without an entry for epoch 0, the chain starts at the fork before
        /// the first one named [default: Fulu, then Gloas after one day and Heze after two]
        #[arg(long, value_name = "FORK@EPOCH,…")]
        fork: Option<LocalForks>,
    },
    /// Run a simulated chain to use in place of beacon nodes
    ///
    /// The chain has its own validators, accepts deposits, and has queues of only a few epochs. It prints the next steps and a summary of
    /// each epoch. Nothing is saved when it stops.
    Chain {
        #[command(flatten)]
        chain: RehearsalChain,
        #[command(flatten)]
        pace: RehearsalPace,
        /// Fork schedule, for example fulu@0,gloas@20,heze@30. Without an entry for epoch 0, the chain starts at the fork before the first
        /// one named
        #[arg(long, value_name = "FORK@EPOCH,…", default_value_t)]
        fork: LocalForks,
    },
    /// Make the deposits in a file, in place of a wallet
    Deposit {
        /// Deposit file for a cluster created with --network rehearsal
        file: PathBuf,
        #[command(flatten)]
        chain: RehearsalChain,
    },
    /// Send the transactions in a file, in place of a wallet
    Send {
        /// JSON output of a `phalanx validators` subcommand (--json)
        file: PathBuf,
        #[command(flatten)]
        chain: RehearsalChain,
    },
    /// Show your validators' on-chain results
    ///
    /// Exits with code 1 if a duty was missed or the chain received a slashable message.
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
    /// Address of the chain's Beacon API
    #[arg(long, env = "PHALANX_ADDRESS", value_name = "IP:PORT", value_parser = listen_address, default_value = REHEARSAL_ADDRESS)]
    pub(crate) address: SocketAddr,
}

#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct RehearsalPace {
    /// Slot duration in milliseconds. Use longer slots on a busy machine [default: as fast as this machine can sustain, but at least 4000]
    #[arg(long, value_name = "MS", value_parser = clap::value_parser!(u64).range(500..=60_000))]
    pub(crate) slot_ms: Option<u64>,
    /// Size the slots for this many times the load of one small cluster, from 1 to 20. Does not affect an explicit --slot-ms
    #[arg(long, value_name = "FACTOR", default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=20))]
    pub(crate) pace_factor: u8,
    /// Slots per epoch, from 4 to 32
    #[arg(long, value_name = "SLOTS", default_value_t = 4, value_parser = clap::value_parser!(u64).range(4..=32))]
    pub(crate) slots_per_epoch: u64,
}
