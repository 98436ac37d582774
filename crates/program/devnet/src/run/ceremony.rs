//! Creates the devnet's cluster through a key ceremony, as real operators do: each node participates with its own identity key and the
//! shared definition.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use cluster::{Lock, Network, NodeKey, Secrets};
use futures::future::try_join_all;
use store::{directory, names};
use tokio::process::Command;

use super::ports;
use crate::Error;

/// Runs the distributed key generation ceremony (`phalanx dkg`). It creates new validators and writes the node directories `node0`,
/// `node1`, … in `directory`.
pub(super) async fn run(
    program: &Path,
    directory: &Path,
    cluster_options: cluster::Options,
    validators: usize,
) -> Result<Lock, Error> {
    let network = cluster_options.network.clone();
    let operators = directory.join("operators");
    let places =
        (0..cluster_options.nodes).map(|node| operators.join(format!("operator{node}"))).collect::<Vec<_>>();
    let prepared = places.clone();
    let preparing = tokio::task::spawn_blocking(move || prepare(&prepared, &cluster_options, validators));
    preparing.await.expect("preparing does not panic")?;
    let addresses = ports::free(places.len())?;
    let taking_part = places.iter().enumerate().map(|(node, place)| {
        let mut command = Command::new(program);
        command.args(["dkg", "--insecure-keys"]).args(peers(&addresses, node)).args(testnet(&network));
        command.arg("--data-dir").arg(place).arg("--output-dir").arg(directory.join(format!("node{node}")));
        finish(node, program, command)
    });
    try_join_all(taking_part).await?;
    let path = directory.join("node0").join(names::LOCK);
    Ok(store::cluster_files::load_lock(&path)?)
}

/// Writes an identity key and the cluster definition into each operator's directory.
fn prepare(places: &[PathBuf], cluster_options: &cluster::Options, validators: usize) -> Result<(), Error> {
    let mut randomness =
        |bytes: &mut [u8]| getrandom::fill(bytes).expect("the operating system has randomness");
    // Only the definition and the nodes' own keys are used. The validator keys are dropped.
    let cluster = cluster::create(cluster_options, Secrets::New(validators), &mut randomness)?;
    let definition = cluster.lock.definition.to_json();
    for (place, node) in places.iter().zip(&cluster.nodes) {
        let failed = |why| Error::File { path: place.clone(), why };
        std::fs::create_dir_all(place).map_err(failed)?;
        let key: &NodeKey = &node.key;
        directory::write_file(&place.join(names::PRIVATE_KEY), key.to_text().as_bytes(), 0o600)?;
        directory::write_file(&place.join("cluster-definition.json"), &definition, 0o644)?;
    }
    Ok(())
}

/// Returns the `--p2p-tcp-address` and `--p2p-peers` flags for one node in a ceremony.
pub(super) fn peers(addresses: &[SocketAddr], node: usize) -> [String; 2] {
    let others = addresses.iter().enumerate().filter(|(peer, _)| *peer != node);
    let others: Vec<String> = others.map(|(peer, address)| format!("{peer}={address}")).collect();
    [format!("--p2p-tcp-address={}", addresses[node]), format!("--p2p-peers={}", others.join(","))]
}

fn testnet(network: &Network) -> [String; 4] {
    [
        format!("--testnet-fork-version={}", network.genesis_fork_version),
        format!("--testnet-chain-id={}", network.chain_id),
        format!("--testnet-genesis-timestamp={}", network.genesis_time),
        format!("--testnet-name={}", network.name),
    ]
}

pub(super) async fn finish(node: usize, program: &Path, mut command: Command) -> Result<(), Error> {
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).kill_on_drop(true);
    let ended = command.output().await.map_err(|why| Error::Spawn { program: program.to_owned(), why })?;
    if ended.status.success() {
        return Ok(());
    }
    let said = String::from_utf8_lossy(&ended.stderr);
    let last = crate::child_log::last_message(&said);
    Err(Error::NotReady(format!(
        "node {node} did not take part in the key ceremony ({}): {last}",
        ended.status
    )))
}
