//! Creates the keys and node directories for a devnet cluster.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use bls::{SecretKey, ShareIndex};
use cluster::{GroupKey, Lock, Network, NewCluster, Secrets};
use custody::Protection;
use eth::{Address, Epoch, KnownChain, Spec, Version};
use mockchain::{ChainConfig, interop_key};
use parking_lot::Mutex;
use store::DataDirectory;
use store::chain_file::{self, ChainFile};
use store::directory::{self, WriteOptions};
use store::names;
use tempfile::TempDir;

use super::{Options, ceremony};
use crate::Error;

pub const FEE_RECIPIENT: Address = Address([0xFE; 20]);
pub(super) const WITHDRAWAL: Address = Address([0xDD; 20]);

/// A devnet cluster's directory, with the validators' full secret keys and each node's key shares.
pub struct Files {
    directory: PathBuf,
    group_keys: Vec<GroupKey>,
    /// The number of key shares needed for a signature. In a devnet, it equals the consensus quorum: ⌈2n/3⌉ of n nodes.
    pub(super) quorum: usize,
    /// The validators' full secret keys, which exist only in a devnet.
    secrets: Arc<Vec<SecretKey>>,
    shares: Mutex<Vec<Vec<SecretKey>>>,
    /// The temporary directory, if one is used. It is removed on drop.
    _temporary: Option<TempDir>,
}

/// Creates the files of a cluster on the embedded chain.
///
/// # Errors
/// The files cannot be written, or the key ceremony fails.
pub async fn create_embedded(options: &Options) -> Result<Files, Error> {
    create(options, ChainConfig::genesis_fork_version(options.preset)).await
}

/// Creates a cluster's files, from interop keys or through a key ceremony. This takes seconds, so it runs on a blocking thread.
pub(crate) async fn create(options: &Options, fork_version: Version) -> Result<Files, Error> {
    let (directory, temporary) = directory(options)?;
    if options.ceremony {
        let cluster_options = cluster_options(options, fork_version);
        let validators = options.validators as usize;
        let lock = ceremony::run(&options.node_program, &directory, cluster_options, validators).await?;
        let work = move || gather(directory, temporary, &lock);
        return tokio::task::spawn_blocking(work).await.expect("reading files does not panic");
    }
    let options = options.clone();
    let work = move || write(&options, fork_version, directory, temporary);
    tokio::task::spawn_blocking(work).await.expect("writing files does not panic")
}

impl Files {
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    pub fn node(&self, node: usize) -> PathBuf {
        self.directory.join(format!("node{node}"))
    }

    /// Writes the embedded chain's constants into each node's directory, if that chain has the same genesis fork version as a public
    /// network.
    ///
    /// A node recognises a public network by its fork version. Without this file, the node would check the devnet's chain against the
    /// public network's built-in constants.
    pub(crate) fn describe_chain(&self, options: &Options, spec: &Spec) -> Result<(), Error> {
        let public = chain_file::built_in(spec.genesis.genesis_fork_version);
        if options.beacon_node.is_some() || public.is_none() {
            return Ok(());
        }
        let chain = KnownChain::new(spec.clone(), Epoch(0));
        for node in 0..usize::from(options.nodes) {
            ChainFile::of(&DataDirectory::at(&self.node(node))).write(&chain)?;
        }
        Ok(())
    }

    /// Returns the validators' full secret keys, in validator order.
    pub fn secrets(&self) -> Arc<Vec<SecretKey>> {
        Arc::clone(&self.secrets)
    }

    /// Returns the validators' group keys, in their order on the chain.
    pub fn group_keys(&self) -> &[GroupKey] {
        &self.group_keys
    }

    /// Moves the in-memory key shares out of `self`, as one list per node. A second call returns an empty list.
    pub fn take_shares(&self) -> Vec<Vec<SecretKey>> {
        std::mem::take(&mut self.shares.lock())
    }
}

fn cluster_options(options: &Options, fork_version: Version) -> cluster::Options {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let network = Network {
        name: "devnet".into(),
        genesis_fork_version: fork_version,
        capella_fork_version: fork_version,
        chain_id: 0,
        genesis_time: now,
    };
    cluster::Options {
        name: "devnet".to_owned(),
        timestamp: now,
        ..cluster::Options::new(network, options.nodes, FEE_RECIPIENT, WITHDRAWAL)
    }
}

fn write(
    options: &Options,
    fork_version: Version,
    directory: PathBuf,
    temporary: Option<TempDir>,
) -> Result<Files, Error> {
    let keys: Vec<SecretKey> = (0..options.validators).map(interop_key).collect();
    let mut randomness =
        |bytes: &mut [u8]| getrandom::fill(bytes).expect("the operating system has randomness");
    let cluster_options = cluster_options(options, fork_version);
    let mut cluster = cluster::create(&cluster_options, Secrets::Existing(keys.clone()), &mut randomness)?;
    write_cluster(&directory, &cluster)?;
    let shares = cluster.nodes.iter_mut().map(|node| std::mem::take(&mut node.shares)).collect();
    let group_keys = cluster.lock.validators.iter().map(|validator| validator.group_key).collect();
    Ok(Files {
        directory,
        group_keys,
        quorum: cluster.lock.definition.threshold as usize,
        secrets: Arc::new(keys),
        shares: Mutex::new(shares),
        _temporary: temporary,
    })
}

/// Loads the files that a ceremony wrote. Recovers the full secret keys from the shares, because the report needs them to determine the
/// sync committee aggregators.
pub(super) fn gather(directory: PathBuf, temporary: Option<TempDir>, lock: &Lock) -> Result<Files, Error> {
    let nodes = 0..lock.definition.operators.len();
    let shares = nodes.map(|node| load_shares(&directory.join(format!("node{node}"))));
    let shares = shares.collect::<Result<Vec<_>, _>>()?;
    let whole = |validator: usize| {
        let held = (1..).zip(&shares).filter_map(|(number, shares): (u8, &Vec<SecretKey>)| {
            Some((ShareIndex::new(number)?, shares.get(validator)?.clone()))
        });
        bls::recover(&held.collect::<Vec<_>>()).expect("every node has its share of each validator")
    };
    let secrets = Arc::new((0..lock.validators.len()).map(whole).collect());
    let group_keys = lock.validators.iter().map(|validator| validator.group_key).collect();
    let quorum = lock.definition.threshold as usize;
    Ok(Files { directory, group_keys, quorum, secrets, shares: Mutex::new(shares), _temporary: temporary })
}

fn load_shares(node: &Path) -> Result<Vec<SecretKey>, Error> {
    let loaded = custody::load_directory(&node.join(names::KEYSTORES)).map_err(store::Error::from)?;
    Ok(loaded.into_iter().map(|found| found.secret).collect())
}

fn directory(options: &Options) -> Result<(PathBuf, Option<TempDir>), Error> {
    if let Some(directory) = &options.dir {
        return Ok((directory.clone(), None));
    }
    let temporary = tempfile::Builder::new().prefix("phalanx-devnet-").tempdir();
    let temporary = temporary.map_err(|why| Error::File { path: std::env::temp_dir(), why })?;
    Ok((temporary.path().join("cluster"), Some(temporary)))
}

/// Writes the cluster's directories with insecure keystores, since devnet keys have no value.
fn write_cluster(directory: &Path, cluster: &NewCluster) -> Result<(), Error> {
    let history = directory::empty_history();
    let writing = WriteOptions {
        history: &history,
        is_split: false,
        protection: Protection::Insecure,
        passphrase: None,
        progress: &mut |_, _| true,
    };
    Ok(directory::write_cluster(directory, cluster, writing)?)
}
