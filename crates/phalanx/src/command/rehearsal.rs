//! `phalanx rehearsal`: runs a simulated cluster to practise with. It can also run just the simulated chain, and act as a wallet on that
//! chain.

mod keyboard;
mod line;
mod machine;
mod others;
mod process;
mod prompt;
mod relays;
mod scene;
mod slots;
mod text;

use std::net::SocketAddr;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, ensure};
use cluster::network::REHEARSAL;
use cluster::words;
use devnet::pace::Pace;
use error_help::Explanation;
use eth::{Container, DepositData, Root, Version};
use mockchain::{Chain, ChainConfig, Transaction, Verdict};
use serde::Deserialize;
use store::formats::Format;
use tokio_util::sync::CancellationToken;

use super::partials;
use crate::arguments::Rehearsal;
use crate::environment::runtime;
use crate::signals::StopSignals;
use crate::{settings, terminal};

/// The maximum size of a deposit file, enough for about 20,000 deposits.
const MAX_BYTES: usize = 16 << 20;

pub(crate) fn run(command: Rehearsal) -> anyhow::Result<ExitCode> {
    match command {
        Rehearsal::Start { pace, fork } => prompt::run(pace, fork),
        Rehearsal::Chain { chain, pace, fork } => {
            let (mut config, measured) = slots::chain_config(chain.address, pace);
            config.scenario.forks = fork;
            runtime()?.block_on(serve(config, measured))
        }
        Rehearsal::Deposit { file, chain } => runtime()?.block_on(deposit(&file, chain.address)),
        Rehearsal::Send { file, chain } => runtime()?.block_on(send(&file, chain.address)),
        Rehearsal::Verdict { json, chain } => {
            let verdict = runtime()?.block_on(devnet::rehearsal::verdict(chain.address))?;
            if json {
                crate::json::set_result(verdict.clone());
            } else {
                terminal::say(&text::whole(&verdict))?;
            }
            Ok(if verdict.is_clean() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
        }
    }
}

/// Returns the `phalanx rehearsal deposit` command line that submits the deposit `file` to the simulated chain. The chain's address comes
/// from the beacon node setting in the data directory `data`.
pub(super) fn payment(file: &str, data: &Path) -> String {
    let chain = settings::first_beacon_node(data).and_then(|url| url.socket_addrs(|| None).ok());
    // The chain prints addresses of IPv4, and `localhost` may have another one first.
    let chain = chain.into_iter().flatten().min_by_key(SocketAddr::is_ipv6);
    format!("phalanx rehearsal deposit {file}{}", chain.map(text::address_flag).unwrap_or_default())
}

/// Runs the simulated chain of `phalanx rehearsal` and prints its events, until a signal stops it. `measured` is the benchmark of this
/// machine that chose the slot duration, or `None` if the user set the duration.
async fn serve(config: ChainConfig, measured: Option<Pace>) -> anyhow::Result<ExitCode> {
    let stop = CancellationToken::new();
    tokio::spawn(StopSignals::listen()?.cancel(stop.clone()));
    let chain = Chain::start(config).await.map_err(|why| {
        anyhow::anyhow!(Explanation::new(why.to_string()).help("Choose a different --address"))
    })?;
    let spec = chain.spec();
    let mut reported = Verdict::default();
    let mut beacon_nodes = Vec::new();
    for operator in 0..scene::OPERATORS {
        beacon_nodes.push(scene::beacon_node(&chain, operator).await?);
    }
    terminal::say(&text::how_to_go_on(chain.address(), &beacon_nodes, &spec, measured))?;
    let delay = Duration::from_millis(spec.slot_duration_ms / 2);
    while stop.run_until_cancelled(tokio::time::sleep(delay)).await.is_some() {
        let verdict = chain.verdict();
        text::updates(&reported, &verdict, spec.slots_per_epoch)
            .iter()
            .try_for_each(|line| terminal::say(line))?;
        reported = verdict;
    }
    terminal::say(&format!("\n{}", text::whole(&chain.verdict())))?;
    Ok(ExitCode::SUCCESS)
}

/// A deposit in the launchpad's file format, whose hex strings have no `0x` prefix.
#[derive(Deserialize)]
struct Entry {
    pubkey: String,
    withdrawal_credentials: String,
    amount: u64,
    signature: String,
    deposit_data_root: String,
    fork_version: String,
}

impl Entry {
    /// Parses the deposit, with the checks that the launchpad and the deposit contract would do. The chain verifies the signature.
    fn deposit(&self) -> anyhow::Result<DepositData> {
        fn hex<T: std::str::FromStr>(field: &str, digits: &str) -> anyhow::Result<T> {
            digits.parse().ok().with_context(|| format!("invalid {field}"))
        }
        ensure!(
            hex::<Version>("fork_version", &self.fork_version)? == REHEARSAL.genesis_fork_version,
            Explanation::new("it is for a different network")
                .help("Create the cluster with --network rehearsal")
        );
        let deposit = DepositData {
            pubkey: hex("pubkey", &self.pubkey)?,
            withdrawal_credentials: hex("withdrawal_credentials", &self.withdrawal_credentials)?,
            amount: self.amount,
            signature: hex("signature", &self.signature)?,
        };
        let root: Root = hex("deposit_data_root", &self.deposit_data_root)?;
        ensure!(
            root == deposit.root(),
            "it does not match its deposit_data_root, so the file has been modified"
        );
        Ok(deposit)
    }
}

async fn send(file: &Path, chain: SocketAddr) -> anyhow::Result<ExitCode> {
    #[derive(Deserialize)]
    struct Printed {
        transactions: Vec<Transaction>,
    }
    let printed: Vec<Printed> = partials::read(file, Format::TRANSACTIONS, MAX_BYTES)?;
    let transactions: Vec<Transaction> =
        printed.into_iter().flat_map(|printed| printed.transactions).collect();
    for (sent, transaction) in transactions.iter().enumerate() {
        let stopped =
            || format!("{sent} of {} went through", words::count(transactions.len(), "transaction"));
        devnet::rehearsal::send(chain, transaction).await.with_context(stopped)?;
    }
    let sent = words::count(transactions.len(), "transaction");
    terminal::say(&format!("Sent {sent}. Follow the progress with `phalanx validators`."))?;
    Ok(ExitCode::SUCCESS)
}

async fn deposit(file: &Path, chain: SocketAddr) -> anyhow::Result<ExitCode> {
    let entries: Vec<Entry> = partials::read(file, Format::DEPOSITS, MAX_BYTES)?;
    let read = |(entry, number): (&Entry, usize)| {
        entry.deposit().with_context(|| {
            format!("nothing was deposited: deposit {number} in {} is invalid", file.display())
        })
    };
    let deposits = entries.iter().zip(1..).map(read).collect::<anyhow::Result<Vec<_>>>()?;
    let top_ups = devnet::rehearsal::deposit(chain, &deposits).await.context("nothing was deposited")?;
    let gwei = deposits.iter().fold(0, |sum: u64, deposit| sum.saturating_add(deposit.amount));
    terminal::say(&format!(
        "Queued {} totalling {} ETH. Follow the progress with `phalanx validators`.",
        words::count(deposits.len(), "deposit"),
        words::eth(gwei)
    ))?;
    if top_ups > 0 {
        let known = words::count(top_ups, "deposit");
        terminal::say(&format!(
            "{known} went to an already funded key. As on a real chain, this only tops up the balance."
        ))?;
    }
    Ok(ExitCode::SUCCESS)
}
