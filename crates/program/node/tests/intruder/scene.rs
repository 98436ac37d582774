//! The directories of the four nodes.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cluster::NewCluster;
use custody::Protection;
use serde::{Deserialize, Serialize};
use store::changes::StoredPool;
use store::clock::{EpochClock, unix_now};
use store::directory::{WriteOptions, empty_history, write_cluster};
use store::{DataDirectory, names};

use crate::Config;

pub(crate) const ROUNDS: u64 = 3;

/// The content of closed files that hold no real secret here.
pub(crate) const MARK: &str = "a-closed-secret";

#[derive(Serialize, Deserialize)]
pub(crate) struct Plan {
    pub(crate) directory: PathBuf,
    pub(crate) round: u64,
    pub(crate) seed: u64,
    pub(crate) closed: Vec<PathBuf>,
}

pub(crate) fn configuration(directory: &Path) -> Config {
    Config {
        data: DataDirectory::at(directory),
        private_key_file: directory.join(names::PRIVATE_KEY),
        validator_keys_dir: Some(directory.join(names::KEYSTORES)),
        // No node runs, so this endpoint is never contacted.
        beacon_node_endpoints: vec!["http://127.0.0.1:1".parse().expect("a URL")],
        ..crate::config::at(directory)
    }
}

pub(crate) fn chain() -> eth::KnownChain {
    cluster::Network::from_name("hoodi").and_then(|network| network.chain()).expect("it is built in")
}

/// Each node has recently replaced old key shares, a backup's records, and an approval of a change that needs no ceremony.
pub(crate) fn write(place: &Path, cluster: &NewCluster) -> Vec<PathBuf> {
    let (history, progress) = (&empty_history(), &mut |_, _| true);
    let options = WriteOptions {
        history,
        is_split: false,
        protection: Protection::Insecure,
        passphrase: None,
        progress,
    };
    write_cluster(&place.join("cluster"), cluster, options).expect("written");
    let furnish = |(position, node): (usize, &cluster::NewNode)| {
        let directory = place.join(format!("cluster/node{position}"));
        let (data, previous) = (DataDirectory::at(&directory), directory.join("former-locks/00000000"));
        fs::create_dir_all(previous.join(names::KEYSTORES)).expect("made");
        fs::create_dir_all(directory.join("removed-validators/00000000/validator_keys")).expect("made");
        let others = [
            names::CONFIGURATION,
            names::LAST_START,
            names::VERSION,
            "backup.age",
            "former-locks/00000000/validator_keys/keystore-0.json",
            "removed-validators/00000000/validator_keys/keystore-0.json",
            "removed-validators/00000000/last-epoch",
        ];
        others
            .iter()
            .for_each(|name| fs::write(directory.join(name), format!("{MARK} {name}")).expect("written"));
        fs::write(
            previous.join(names::LAST_EPOCH),
            EpochClock::of(&chain().spec).current_epoch().to_string(),
        )
        .expect("written");
        store::backups::note_backup(&data, cluster.lock.lock_hash, &[cluster.lock.lock_hash])
            .expect("written");
        let mut stored =
            StoredPool::open(&data, Arc::new(cluster.lock.clone()), node.key.clone(), unix_now())
                .expect("a pool");
        let harmless = reconfiguration::SignedMessage::sign(
            cluster.lock.lock_hash,
            qbft::PeerIndex(position as u8),
            reconfiguration::Body::Approval(reconfiguration::Id(eth::Root([5; 32]))),
            &node.key,
        );
        stored.store_approval(&harmless, &[]).expect("written");
        directory
    };
    cluster.nodes.iter().enumerate().map(furnish).collect()
}

/// The files that a node must neither read nor change, except for the ledger.
pub(crate) fn closed_files(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let is_closed = |path: &PathBuf| {
        let is_named = [names::CONFIGURATION, names::LAST_START, names::VERSION, "backup.age"]
            .iter()
            .any(|name| path.ends_with(name));
        is_named || path.parent().is_some_and(|parent| parent.ends_with(names::KEYSTORES))
    };
    let (mut files, mut open) = (BTreeMap::new(), vec![directory.to_owned()]);
    while let Some(path) = open.pop() {
        match fs::read_dir(&path) {
            Ok(entries) => open.extend(entries.map(|entry| entry.expect("an entry").path())),
            Err(_) if is_closed(&path) => _ = files.insert(path.clone(), fs::read(&path).expect("read")),
            Err(_) => {}
        }
    }
    files
}
