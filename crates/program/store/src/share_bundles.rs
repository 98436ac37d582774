//! Stores the share bundles (encrypted key share backups) of a node and its peers, one file for each operator and lock. The rules are in
//! `reconfiguration::share_bundle`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use cluster::NodePublicKey;
use error_help::Explanation;
use eth::Root;
use qbft::PeerIndex;
use reconfiguration::share_bundle::{Label, MAX_BYTES, ShareBundle};
use reconfiguration::{Id, LockSummary};

use crate::{DataDirectory, Error, cluster_files, directory, names};

/// The share bundles in a node's data directory: encrypted backups of its own and its peers' key shares.
#[derive(Debug)]
pub struct ShareBundleStore {
    directory: PathBuf,
    labels: BTreeMap<PathBuf, Label>,
}

/// Reads a file that holds a share bundle, an encrypted copy of a node's key shares.
///
/// # Errors
/// The file cannot be read, or is damaged.
pub fn read(path: &Path) -> Result<ShareBundle, Error> {
    // The file may have been saved in a wider text encoding, so allow four times a share bundle's maximum size.
    let json = cluster_files::read(
        "parcel",
        path,
        "Pass a file from another operator's `parcels` directory",
        4 * MAX_BYTES,
    )?;
    let why = Explanation::new("it is corrupt, or not an encrypted share bundle")
        .help("Get a copy from another operator");
    ShareBundle::parse(&json).ok_or_else(|| cluster_files::invalid("parcel", path, why))
}

impl ShareBundleStore {
    /// Opens the store of share bundles, the encrypted copies of key shares that this node keeps for itself and its peers. Only their
    /// unencrypted headers are held in memory. A damaged bundle counts as missing, so the node whose shares it held sends it again.
    pub fn open(data: &DataDirectory) -> ShareBundleStore {
        let directory = data.path(names::SHARE_BUNDLES);
        let paths = fs::read_dir(&directory).into_iter().flatten().flatten().map(|entry| entry.path());
        let mut labels = BTreeMap::new();
        for path in paths.filter(|path| path.extension() == Some("json".as_ref())) {
            if let Ok(bundle) = read(&path) {
                labels.insert(path, bundle.label());
            }
        }
        ShareBundleStore { directory, labels }
    }

    /// Returns the unencrypted header (label) of each stored share bundle, which is an encrypted copy of one node's key shares.
    pub fn all(&self) -> Vec<Label> {
        self.labels.values().copied().collect()
    }

    /// Returns the unencrypted header (`Label`) of each stored bundle that belongs to `node`. A bundle is an encrypted backup of one node's
    /// key shares.
    pub fn labels(&self, node: &NodePublicKey) -> Vec<Label> {
        self.labels.values().filter(|label| label.node == *node).copied().collect()
    }

    /// Reads the encrypted copy of the key shares that `node` has for this cluster lock. If the file is unreadable, the store forgets it,
    /// so that `node` sends a new copy.
    pub fn get(&mut self, node: &NodePublicKey, lock: Root) -> Option<ShareBundle> {
        let (path, _) =
            self.labels.iter().find(|(_, label)| label.node == *node && label.generation.lock == lock)?;
        let path = path.clone();
        let Ok(bundle) = read(&path) else {
            self.labels.remove(&path);
            return None;
        };
        Some(bundle)
    }

    /// Stores `bundle`, an encrypted backup of an operator's key shares. Replaces that operator's earlier bundle for the same cluster lock.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn put(&mut self, operator: PeerIndex, bundle: &ShareBundle) -> Result<(), Error> {
        let path =
            self.directory.join(format!("operator{operator}-{}.json", Id(bundle.label().generation.lock)));
        fs::create_dir_all(&self.directory).map_err(|cause| Error::Write { path: path.clone(), cause })?;
        // Syncing the parent makes a newly created directory durable.
        let parent = self.directory.with_file_name(".");
        directory::sync_directory(&parent)?;
        directory::replace_file(&path, &bundle.to_json(), 0o600)?;
        self.labels.insert(path, bundle.label());
        Ok(())
    }

    /// Deletes the share bundles (encrypted copies of a node's key shares) that this node no longer has to keep. `present` and `next` are
    /// the node's current and next cluster locks.
    pub fn sweep(&mut self, present: &LockSummary, next: Option<&LockSummary>) {
        let all = self.all();
        for (path, _) in self.labels.extract_if(.., |_, label| !label.is_kept(&all, present, next)) {
            // If the removal fails, the next start finds the file and tries again.
            let _ = fs::remove_file(path);
        }
    }
}
