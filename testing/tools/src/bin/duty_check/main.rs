//! Checks which of a cluster's duties a real chain includes, for the scripts in `e2e/`.
//!
//! - `duty_check URL --record FILE` appends the current epoch's duties to the file until it is killed, because beacon nodes
//!   do not serve duties for older epochs.
//! - `duty_check URL --judge FILE --witness FILE --ours FIRST-LAST …` prints a row for each type of duty. The exit code is 0
//!   only if nothing is missing and the chain finalizes.
//!
//! Blocks do not identify the validators that aggregated. `e2e/lib/witness.py` records which aggregates and contributions the beacon node
//! accepted. Committees must have fewer than 32 members, as on the minimal preset, so that every member aggregates.

// It waits between requests.
#![allow(clippy::disallowed_methods)]
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a tool writes to its terminal")]

mod exchanges;
mod rows;

use std::fs::OpenOptions;
use std::io::{BufRead, BufReader, Write};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use devnet::inclusion::{BeaconNode, Inclusion};
use eth::{Address, Epoch, Slot, ValidatorIndex};
use url::Url;

use exchanges::Accepted;
use rows::{Cluster, Row};

const TIMEOUT: Duration = Duration::from_secs(10);
/// The interval between two recordings of the duties. A reorg may change an epoch's duties early on.
const RECORD_INTERVAL: Duration = Duration::from_secs(4);
/// Epochs at the end whose attestations may still wait for a block.
const OPEN_EPOCHS: u64 = 2;

type Error = Box<dyn std::error::Error>;

/// Checks which duties of a cluster a real chain includes.
#[derive(Parser)]
#[command(name = "duty_check")]
struct Arguments {
    /// The beacon node
    url: Url,
    /// Append each epoch's duties to this file while the chain runs
    #[arg(long, value_name = "FILE", required_unless_present = "judge")]
    record: Option<PathBuf>,
    /// Check the duties in this file
    #[arg(long, value_name = "FILE", requires = "witness", conflicts_with = "record")]
    judge: Option<PathBuf>,
    /// What witness.py recorded between the cluster and its beacon node
    #[arg(long, value_name = "FILE")]
    witness: Option<PathBuf>,
    /// The cluster's validators
    #[arg(long, value_name = "FIRST-LAST", default_value = "0-15", value_parser = range)]
    ours: RangeInclusive<u64>,
    /// Validators whose exits are expected
    #[arg(long, value_name = "INDEX", value_delimiter = ',')]
    leaving: Vec<u64>,
    /// The fee recipient of the cluster's blocks
    #[arg(long, default_value = "0x00000000000000000000000000000000000000aa")]
    fee_recipient: Address,
    /// The first epoch to check
    #[arg(long, default_value_t = 1)]
    first_epoch: u64,
    /// The last epoch to check; without it, the last but one before the head's
    #[arg(long)]
    last_epoch: Option<u64>,
    /// Other validators aggregate, too
    #[arg(long)]
    others_aggregate: bool,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let result = match (&arguments.record, &arguments.judge, &arguments.witness) {
        (Some(file), ..) => record(&arguments.url, file).await,
        (None, Some(duties), Some(exchanges)) => check(&arguments, duties, exchanges).await,
        _ => unreachable!("clap requires one of them"),
    };
    match result {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(why) => {
            eprintln!("error: {why}");
            ExitCode::FAILURE
        }
    }
}

fn range(text: &str) -> Result<RangeInclusive<u64>, String> {
    let (first, last) = text.split_once('-').ok_or("two numbers with a hyphen between them")?;
    let number = |text: &str| text.parse::<u64>().map_err(|why| format!("{text}: {why}"));
    Ok(number(first)?..=number(last)?)
}

/// Appends the duties of the running epoch, again and again. Failed requests do not end it.
async fn record(url: &Url, path: &Path) -> Result<bool, Error> {
    let node = BeaconNode::connect(url.clone(), TIMEOUT).await?;
    let mut file = OpenOptions::new().create(true).append(true).open(path)?;
    loop {
        match current_duties(&node).await {
            // One write, so that a reader never sees half a line.
            Ok(line) => file.write_all(line.as_bytes())?,
            Err(why) => eprintln!("{why}"),
        }
        tokio::time::sleep(RECORD_INTERVAL).await;
    }
}

async fn current_duties(node: &BeaconNode) -> Result<String, Error> {
    let epoch = node.spec().epoch_of(node.status().await?.head);
    Ok(serde_json::to_string(&node.duties(epoch).await?)? + "\n")
}

async fn check(arguments: &Arguments, duties: &Path, exchanges: &Path) -> Result<bool, Error> {
    let node = BeaconNode::connect(arguments.url.clone(), TIMEOUT).await?;
    let status = node.status().await?;
    let mut inclusion = Inclusion::new(node.spec());
    for line in BufReader::new(std::fs::File::open(duties)?).lines() {
        inclusion.add_duties(serde_json::from_str(&line?)?);
    }
    for slot in 0..=status.head.0 {
        if let Some(block) = node.block(Slot(slot)).await? {
            inclusion.add_block(block);
        }
    }
    let accepted = Accepted::read(BufReader::new(std::fs::File::open(exchanges)?))?;

    let head_epoch = node.spec().epoch_of(status.head).0;
    let last_epoch = arguments.last_epoch.unwrap_or(head_epoch.saturating_sub(OPEN_EPOCHS));
    let first_slot = |epoch| node.spec().first_slot(Epoch(epoch)).0;
    let cluster = Cluster {
        validators: arguments.ours.clone(),
        fee_recipient: arguments.fee_recipient,
        leaving: arguments.leaving.iter().copied().map(ValidatorIndex).collect(),
        slots: first_slot(arguments.first_epoch)..first_slot(last_epoch + 1),
    };
    let (first, last) = (arguments.ours.start(), arguments.ours.end());
    println!("epochs {} to {last_epoch}, validators {first}-{last}", arguments.first_epoch);
    println!("{:26} {:>9} {:>9} {:>9}", "duty type", "expected", "seen", "missing");
    let rows = cluster.rows(&inclusion, &accepted);
    rows.iter().for_each(|row| println!("{row}"));
    let mut wrong: usize = rows.iter().map(Row::wrong).sum();
    let mut details: Vec<String> = rows.iter().filter_map(Row::detail).collect();
    if !arguments.others_aggregate {
        let others = cluster.aggregated_by_others(&inclusion);
        wrong += others.len();
        details
            .extend((!others.is_empty()).then(|| format!("aggregated by others: {}", rows::first(&others))));
    }
    println!("{}", details.join("\n"));
    let empty: Vec<u64> =
        cluster.slots.clone().filter(|slot| inclusion.block(Slot(*slot)).is_none()).collect();
    let finalized = status.finalized;
    println!("head slot {}, empty slots {empty:?}, finalized epoch {finalized}, wrong {wrong}", status.head);
    Ok(wrong == 0 && empty.is_empty() && finalized > Epoch(0))
}
