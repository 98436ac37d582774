//! Copies the files that must survive a cluster change from the old data directory into the new one.

use cluster::Lock;
use store::chain_file::ChainFile;
use store::exits::{self, ExitStore};
use store::{DataDirectory, directory, exit_record, names};

/// Copies the files that are still needed after `phalanx edit` from the old data directory to the new one. The cluster change is already
/// complete, so a failure only prints a warning with what to copy by hand.
pub(super) fn copy_files(lock: &Lock, old: &DataDirectory, new: &DataDirectory) {
    if let Err(error) = exits::copy_to_changed_cluster(old, new) {
        eprintln!(
            "warning: failed to copy the exits. Repeat any `phalanx exit drop` in the new directory, and copy {} there manually: {error}",
            names::COMPLETE_EXITS
        );
    }
    if !ExitStore::complete(new).by_validator().is_empty() {
        eprintln!(
            "warning: the new node will broadcast the exits in {}. To drop one, run `phalanx exit drop` in both directories",
            new.path(names::COMPLETE_EXITS).display()
        );
    }
    let results = [
        (names::CHAIN, copy_chain(lock, old, new)),
        (names::EXIT_RECORD, copy_exit_record(old, new)),
        (names::BUILDERS, copy_builders(old, new)),
    ];
    for (name, result) in results {
        if let Err(error) = result {
            eprintln!(
                "warning: failed to copy {name} to the new directory; copy it manually from the slashing protection database's \
                 directory: {error}"
            );
        }
    }
}

/// Copies the stored chain constants. Without them, the new node would fetch them from a beacon node again.
fn copy_chain(lock: &Lock, old: &DataDirectory, new: &DataDirectory) -> anyhow::Result<()> {
    let old_file = ChainFile::of(old);
    if !old_file.path().exists() {
        return Ok(());
    }
    if let Some(known) = old_file.known(lock.definition.fork_version)? {
        ChainFile::of(new).write(&known)?;
    }
    Ok(())
}

/// Copies the record of who has been given signatures of voluntary exits from the `old` data directory to the `new` one. The signatures
/// stay valid after the key shares are replaced, so their holders may still be able to exit the validators.
fn copy_exit_record(old: &DataDirectory, new: &DataDirectory) -> anyhow::Result<()> {
    let record = exit_record::read(old)?;
    Ok(exit_record::add(new, &record)?)
}

/// Copies the cluster's builder list to the new data directory. A node can normally get a missing list from its peers, but after `phalanx
/// edit` they all start from new directories too.
fn copy_builders(old: &DataDirectory, new: &DataDirectory) -> anyhow::Result<()> {
    let from = old.path(names::BUILDERS);
    let to = new.path(names::BUILDERS);
    if from.exists() && !to.exists() {
        directory::replace_file(&to, &std::fs::read(from)?, 0o644)?;
    }
    Ok(())
}
