//! Resolves the paths of the files in a node's data directory.

use std::path::{Path, PathBuf};

use crate::names::{self, TABLE};
use crate::row::Place;

/// The data directory of a node. The slashing ledger and the cluster lock can be in two separate directories, for example if the lock is on
/// a read-only volume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataDirectory {
    lock: PathBuf,
    ledger: PathBuf,
}

impl DataDirectory {
    pub fn new(lock: impl Into<PathBuf>, ledger: impl Into<PathBuf>) -> DataDirectory {
        DataDirectory { lock: lock.into(), ledger: ledger.into() }
    }

    /// Describes a data directory that has all files under their default names.
    pub fn at(directory: &Path) -> DataDirectory {
        DataDirectory::new(directory.join(names::LOCK), directory.join(names::LEDGER))
    }

    pub fn lock(&self) -> &Path {
        &self.lock
    }

    pub fn ledger(&self) -> &Path {
        &self.ledger
    }

    /// Returns the directory for the files that the node and the operator's commands write. It is the directory that contains the slashing
    /// protection database.
    pub fn state_directory(&self) -> PathBuf {
        self.ledger.with_file_name(".")
    }

    /// Returns the path of a file that [`TABLE`] lists, or of a file inside a listed directory.
    ///
    /// The cluster lock and the slashing protection database are at their configured paths. Every other file is next to one of those two,
    /// as the `place` in its table row says. Command-line flags that move these other files are ignored here.
    ///
    /// # Panics
    /// `name` is not in the table.
    pub fn path(&self, name: &str) -> PathBuf {
        let row = TABLE
            .iter()
            .find(|row| name.split('/').next() == Some(row.name))
            .expect("every name of a node's file has a row");
        match (name, row.place) {
            (names::LOCK, _) => self.lock.clone(),
            (names::LEDGER, _) => self.ledger.clone(),
            (_, Place::Flag | Place::Lock) => self.lock.with_file_name(name),
            (_, Place::Ledger) => self.ledger.with_file_name(name),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::row::Writer;

    #[test]
    fn a_node_whose_ledger_lies_apart_finds_each_file_in_its_part() {
        let data = DataDirectory::new("/secrets/lock.json", "/volume/ledger");
        let requested = [names::LOCK, names::LEDGER, names::KEYS_SPLIT, names::CHAIN, names::RECOVERY_SECRET];
        let expected = [
            "/secrets/lock.json",
            "/volume/ledger",
            "/secrets/keys-split",
            "/volume/chain.json",
            "/volume/recovery/secret",
        ];
        assert_eq!(requested.map(|name| data.path(name)), expected.map(PathBuf::from));
    }

    /// The node goes on without these files if it cannot write them.
    #[test]
    fn the_node_needs_to_write_nothing_beside_the_lock() {
        let beside_lock = TABLE.iter().filter(|row| {
            row.place != Place::Ledger && row.writer != Writer::SetUp && row.name != names::LEDGER
        });
        assert_eq!(
            Vec::from_iter(beside_lock.map(|row| row.name)),
            [
                names::FEE_OVERRIDES,
                names::VC_CONFIG,
                names::SIGNING_HISTORY,
                names::LAST_START,
                names::VERSION
            ]
        );
    }
}
