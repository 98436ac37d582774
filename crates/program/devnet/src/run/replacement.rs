//! Replaces an operator of a running cluster: a ceremony creates new key shares, and the new cluster takes over in a
//! later epoch.
//!
//! 1. `phalanx edit replace-operator` runs the ceremony while the old nodes and validator clients keep signing.
//! 2. The new nodes and validator clients start as soon as the ceremony has finished, but do not sign yet.
//! 3. The old cluster signs up to the last epoch of its key shares, and is then stopped. The new cluster signs from the next epoch on.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use cluster::{Enr, Lock, NodeKey};
use eth::{Epoch, Spec};
use futures::future::try_join_all;
use store::{cluster_files, directory, ledger_setup, names};
use tokio::process::Command;
use tokio::task::JoinHandle;

use super::access::Access;
use super::files::{self, Files};
use super::nodes::Nodes;
use super::signing::Signing;
use super::{Options, ceremony, ports};
use crate::Error;
use crate::vc::UnsignedDataLog;

pub(super) enum Replacement {
    /// The key ceremony that creates key shares for the new set of operators is running.
    Ceremony(JoinHandle<Result<(PathBuf, Lock), Error>>),
    /// The key ceremony has finished, and a second set of node processes has started with the new key shares. The old nodes keep signing
    /// until their last epoch, and the new nodes then take over.
    Waiting(Box<NextCluster>),
}

/// The new cluster, with new key shares, that results from replacing an operator. It takes over signing from the old cluster.
pub(super) struct NextCluster {
    pub(super) nodes: Nodes,
    pub(super) signing: Signing,
    pub(super) files: Files,
    pub(super) first: Epoch,
}

impl Replacement {
    /// Starts the key ceremony that replaces the highest-numbered operator with a new one.
    pub(super) fn begin(options: &Options, old: &Files, spec: &Spec) -> Replacement {
        let nodes = usize::from(options.nodes);
        let directories: Vec<PathBuf> = (0..nodes).map(|node| old.node(node)).collect();
        let place = old.directory().join("replaced");
        let (program, slots_per_epoch) = (options.node_program.clone(), spec.slots_per_epoch);
        Replacement::Ceremony(tokio::spawn(async move {
            let lock = run_ceremony(&program, &directories, &place, slots_per_epoch).await?;
            Ok((place, lock))
        }))
    }

    /// Advances the replacement of an operator. Once its key ceremony has finished, starts the nodes of the resulting cluster. The old
    /// cluster keeps running.
    pub(super) async fn proceed(
        self,
        options: &Options,
        access: &Access,
        spec: &Spec,
        unsigned_data: &Arc<UnsignedDataLog>,
    ) -> Result<Replacement, Error> {
        let Replacement::Ceremony(task) = self else { return Ok(self) };
        if !task.is_finished() {
            return Ok(Replacement::Ceremony(task));
        }
        let (place, lock) = task.await.expect("a DKG does not panic")?;
        let first = first_epoch(&place.join("node0"))?;
        let files = tokio::task::spawn_blocking(move || files::gather(place, None, &lock));
        let files = files.await.expect("reading files does not panic")?;
        files.describe_chain(options, spec)?;
        let mut nodes = Nodes::prepare_with(options, &files, access)?;
        let signing = Signing::start(options, &files, &mut nodes, spec, unsigned_data).await?;
        nodes.start_all()?;
        Ok(Replacement::Waiting(Box::new(NextCluster { nodes, signing, files, first })))
    }
}

/// Returns the first epoch in which the new key shares may sign. This is the epoch after the highest attestation target in the slashing
/// protection history that the key ceremony wrote into the directory `node`.
fn first_epoch(node: &Path) -> Result<Epoch, Error> {
    let history = ledger_setup::read_history(&node.join(names::SIGNING_HISTORY))?;
    let votes = history.data.iter().flat_map(|validator| &validator.signed_attestations);
    let last = votes.map(|vote| vote.target_epoch).max();
    last.map(|last| Epoch(last.0 + 1))
        .ok_or_else(|| Error::NotReady("the new key shares have no start epoch".to_owned()))
}

/// Runs the key ceremony, `phalanx edit replace-operator`, for the new operator and the remaining ones. The last node in `old` belongs to
/// the operator being replaced, and does not take part.
async fn run_ceremony(
    program: &Path,
    old: &[PathBuf],
    place: &Path,
    slots_per_epoch: u64,
) -> Result<Lock, Error> {
    let failed = |why| Error::File { path: place.to_owned(), why };
    std::fs::create_dir_all(place).map_err(failed)?;
    let lock_file = old[0].join(names::LOCK);
    let lock = cluster_files::load_lock(&lock_file)?;
    let mut randomness =
        |bytes: &mut [u8]| getrandom::fill(bytes).expect("the operating system has randomness");
    let key = NodeKey::generate(&mut randomness)?;
    let key_file = place.join(names::PRIVATE_KEY);
    directory::write_file(&key_file, key.to_text().as_bytes(), 0o600)?;
    let leaving = &lock.definition.operators[old.len() - 1].enr;
    let joining = Enr::new(&key, None, None).to_string();

    let addresses = ports::free(old.len())?;
    let taking_part = old.iter().enumerate().map(|(node, directory)| {
        let is_new = node + 1 == old.len();
        let key_file = if is_new { key_file.clone() } else { directory.join(names::PRIVATE_KEY) };
        let lock_file = if is_new { &lock_file } else { &directory.join(names::LOCK) };
        let mut command = Command::new(program);
        command.args(["edit", "replace-operator", "--insecure-keys"]);
        command.args(["--old-operator-enr", leaving, "--new-operator-enr", &joining]);
        command.arg("--lock-file").arg(lock_file).arg("--private-key-file").arg(key_file);
        command.arg("--validator-keys-dir").arg(directory.join(names::KEYSTORES));
        command.arg("--output-dir").arg(place.join(format!("node{node}")));
        command.arg(format!("--testnet-fork-version={}", lock.definition.fork_version));
        command.arg(format!("--testnet-slots-per-epoch={slots_per_epoch}"));
        command.args(ceremony::peers(&addresses, node));
        ceremony::finish(node, program, command)
    });
    try_join_all(taking_part).await?;
    Ok(cluster_files::load_lock(&place.join("node0").join(names::LOCK))?)
}
