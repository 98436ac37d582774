//! Runs the devnet's validator client or its remote signer as a program of its own, for a cluster on another chain.

// The program waits for the chain's clock.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a tool writes to its terminal")]

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::{Args, Parser};
use devnet::SigningServer;
use devnet::inclusion::BeaconNode;
use devnet::vc::{ValidatorClient, ValidatorClientConfig};
use eth::{Address, Epoch, Spec, ValidatorIndex};
use mockchain::Clock;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use url::Url;

const TIMEOUT: Duration = Duration::from_secs(10);

type Error = Box<dyn std::error::Error>;

/// Signs for one node of a test cluster until it gets SIGTERM.
#[derive(Parser)]
#[command(name = "stand_in")]
enum Role {
    /// A validator client
    Client(ClientArguments),
    /// A remote signer. It fails at its end if it has refused a request
    Signer(SignerArguments),
}

#[derive(Args)]
struct Common {
    /// The directory with the node's key shares
    #[arg(long, value_name = "DIR")]
    keys: PathBuf,
    /// A beacon node, which tells the chain's configuration
    #[arg(long, value_name = "URL")]
    beacon_node: Url,
}

#[derive(Args)]
struct ClientArguments {
    #[command(flatten)]
    common: Common,
    /// The node's validator API
    #[arg(long, value_name = "URL")]
    node: Url,
    /// The fee recipient that the client names
    #[arg(long, value_name = "ADDRESS")]
    fee_recipient: Address,
    /// The validator whose exit the client signs
    #[arg(long, value_name = "INDEX", requires = "exit_epoch")]
    exit: Option<u64>,
    /// The epoch in which the client signs the exit
    #[arg(long, value_name = "EPOCH")]
    exit_epoch: Option<u64>,
}

#[derive(Args)]
struct SignerArguments {
    #[command(flatten)]
    common: Common,
    /// Where the signer listens
    #[arg(long, value_name = "ADDRESS")]
    listen: SocketAddr,
}

#[tokio::main]
async fn main() -> ExitCode {
    let result = match Role::parse() {
        Role::Client(arguments) => run_client(arguments).await,
        Role::Signer(arguments) => run_signer(arguments).await,
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("stand_in: {error}");
            ExitCode::FAILURE
        }
    }
}

async fn run_client(arguments: ClientArguments) -> Result<(), Error> {
    let mut termination = signal(SignalKind::terminate())?;
    let spec = fetch_spec(arguments.common.beacon_node).await?;
    let client = ValidatorClient::start(ValidatorClientConfig {
        node: arguments.node,
        shares: load_shares(&arguments.common.keys)?,
        distributed: true,
        builder: true,
        fee_recipient: arguments.fee_recipient,
        unsigned_data: Arc::default(),
        clock: None,
        only_exits: false,
    });
    if let (Some(validator), Some(epoch)) = (arguments.exit, arguments.exit_epoch) {
        let clock = Clock::Wall { genesis_time: spec.genesis.genesis_time };
        let epoch = Epoch(epoch);
        tokio::select! {
            () = clock.until(spec.slot_start_ns(spec.first_slot(epoch))) => {}
            _ = termination.recv() => return Err("the epoch of the exit has not begun".into()),
        }
        client.exit(ValidatorIndex(validator), epoch).await?;
    }
    termination.recv().await;
    client.stop().await;
    Ok(())
}

async fn run_signer(arguments: SignerArguments) -> Result<(), Error> {
    let mut termination = signal(SignalKind::terminate())?;
    let spec = fetch_spec(arguments.common.beacon_node).await?;
    let shares = load_shares(&arguments.common.keys)?;
    let listener = TcpListener::bind(arguments.listen).await?;
    let signer = SigningServer::start(listener, None, shares, spec)?;
    termination.recv().await;
    let tallies = signer.tallies();
    for (kind, tally) in &tallies {
        println!("remote signer, {kind}: {} signed, {} refused", tally.signed, tally.refused);
    }
    if tallies.values().any(|tally| tally.refused > 0) {
        return Err("the remote signer has refused a request".into());
    }
    Ok(())
}

async fn fetch_spec(beacon_node: Url) -> Result<Spec, Error> {
    let beacon_node = BeaconNode::connect(beacon_node, TIMEOUT).await?;
    Ok(beacon_node.spec().clone())
}

fn load_shares(directory: &Path) -> Result<Vec<bls::SecretKey>, Error> {
    let keystores = custody::load_directory(directory)?;
    Ok(keystores.into_iter().map(|keystore| keystore.secret).collect())
}
