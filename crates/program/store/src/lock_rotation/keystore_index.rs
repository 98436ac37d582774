//! An index of which keystore file holds which key share, used while a node replaces its cluster lock and keystores. Building it reads
//! every keystore while the whole cluster is waiting, so the steps of the replacement share one index.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use custody::KeystoreDirectory;
use eth::PublicKeyBytes;

use crate::Error;

/// An index of a directory's keystores by public key. Keystores that are unreadable or do not state their public key are omitted.
pub(super) struct KeystoreIndex {
    pub(super) directory: PathBuf,
    pub(super) keystores: Vec<(PathBuf, PublicKeyBytes)>,
}

impl KeystoreIndex {
    pub(super) fn read(directory: &Path) -> Result<KeystoreIndex, Error> {
        let (found, _unreadable) = KeystoreDirectory::read(directory, None)?;
        let keystores = found.declared().filter_map(|(path, key)| Some((path.to_owned(), key?))).collect();
        Ok(KeystoreIndex { directory: directory.to_owned(), keystores })
    }

    pub(super) fn paths_of(&self, shares: &BTreeSet<PublicKeyBytes>) -> Vec<PathBuf> {
        let wanted = self.keystores.iter().filter(|(_, key)| shares.contains(key));
        wanted.map(|(path, _)| path.clone()).collect()
    }

    /// Returns the subset of `shares` that have no keystore.
    pub(super) fn missing(&self, shares: &BTreeSet<PublicKeyBytes>) -> BTreeSet<PublicKeyBytes> {
        let present = self.keystores.iter().map(|(_, key)| *key).collect();
        shares - &present
    }
}
