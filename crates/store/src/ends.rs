//! The file with the ends of a node's locks. It outlives every switch, and backups have it.

use std::path::Path;

use change::{Ends, LockSummary};
use cluster::{Lock, NodeKey};

use crate::{Error, cluster_files, directory, ledger_setup, names};

/// The longest file. A change of seven operators adds about 3 KiB.
const MAX_BYTES: usize = 16 << 20;

/// What the node with this ledger, lock and key has stored.
///
/// # Errors
/// The file is there and cannot be read.
pub fn read(ledger: &Path, lock: &Lock, key: &NodeKey) -> Result<Ends, Error> {
    let path = ledger.with_file_name(names::ENDS);
    let read = || cluster_files::read("the ends of cluster locks", &path, "Delete the link", MAX_BYTES);
    let json = ledger_setup::exists(&path)?.then(read).transpose()?;
    Ok(Ends::open(LockSummary::of(lock), key.clone(), &json.unwrap_or_default()))
}

/// Stores them.
///
/// # Errors
/// The file cannot be written.
pub fn write(ledger: &Path, ends: &Ends) -> Result<(), Error> {
    directory::replace_file(&ledger.with_file_name(names::ENDS), &ends.to_json(), 0o644)
}
