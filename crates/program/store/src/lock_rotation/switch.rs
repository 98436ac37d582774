//! Executes the switch to the next cluster lock. `reconfiguration::switch::Plan` lists the operations and their order.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use cluster::{GroupKey, Lock, NodeKey};
use error_help::Explanation;
use eth::{Epoch, PublicKeyBytes};
use reconfiguration::switch::{Operation, Plan, carries_exits};
use reconfiguration::{Id, Replacement, ReplacementProofs};

use super::{
    KeystoreIndex, LockRotation, NextLock, NodePaths, PREVIOUS_LOCK, RECOVERED, SWITCHING,
    UnusedSharesMarker, archive, archive_directory, failed, make_directory, move_or_copy, old_shares,
    own_shares, remove_directory, removed_shares, rename_if_there, sync_parent,
};
use crate::directory::replace_file;
use crate::exits::ExitStore;
use crate::peer_watermarks::WatermarkFile;
use crate::row::Switch;
use crate::{Error, backups, cluster_files, ledger_setup, names, recovery, replacement_proofs};

/// The state of a switch to the next cluster lock while it is in progress.
struct Switching<'a> {
    lock_rotation: &'a LockRotation,
    paths: &'a NodePaths,
    previous: Lock,
    next: Lock,
    /// The last epoch in which the key shares that are being replaced may sign. `None` if the new cluster lock keeps the shares and only
    /// adds validators.
    last_epoch: Option<Epoch>,
    old_shares: BTreeSet<PublicKeyBytes>,
    new_shares: BTreeSet<PublicKeyBytes>,
    /// The removed validators whose shares a share bundle has brought.
    recovered: BTreeSet<GroupKey>,
    archive: PathBuf,
    replacement_proofs: ReplacementProofs,
    /// The path and public key of each old or new keystore in the node's keystore directory. Keystores that are unreadable or do not state
    /// their public key are omitted.
    ///
    /// The step that moves the new keystores into that directory sets this field. The step that archives the old keystores takes it, to
    /// avoid reading the directory again.
    keystores: Option<KeystoreIndex>,
}

impl LockRotation {
    /// Replaces the node's cluster lock and keystores with the next ones. The node must be stopped.
    ///
    /// # Errors
    /// A file cannot be read or written. The switch is then unfinished, and calling this function again resumes it.
    pub fn switch(&self, paths: &NodePaths, key: &NodeKey) -> Result<(), Error> {
        // Get exclusive access to the directory, so that no second process can switch at the same time.
        let directory_guard = File::open(&self.directory).map_err(|cause| failed(&self.directory, cause))?;
        // Some file systems do not support `flock`, so an error is ignored.
        let _ = directory_guard.lock();
        let Some(NextLock { lock: next, last_epoch }) = self.next_lock()? else { return Ok(()) };
        // `former` is the cluster lock that this switch replaces. An interrupted switch may already have overwritten its file, so read a
        // copy of that file.
        let previous = cluster_files::load_lock(&self.directory.join(PREVIOUS_LOCK))?;
        let replacement_proofs = replacement_proofs::read(&paths.data, &previous, key)?;
        let plan = Plan {
            has_begun: self.is_switching(),
            is_recovered: ledger_setup::exists(&self.directory.join(RECOVERED))?,
            last_epoch,
            have_shares_ended: replacement_proofs.last_epoch().is_some(),
            carries_exits: carries_exits(previous.definition.threshold, next.definition.threshold),
        };
        let mut switching = Switching {
            lock_rotation: self,
            paths,
            old_shares: own_shares(&previous, &key.public_key()),
            new_shares: own_shares(&next, &key.public_key()),
            recovered: match plan.is_recovered {
                true => removed_shares::recovered_after(&paths.data, &previous)?,
                false => BTreeSet::new(),
            },
            archive: archive_directory(&paths.data, previous.lock_hash),
            previous,
            next,
            last_epoch,
            replacement_proofs,
            keystores: None,
        };
        for operation in plan.operations() {
            switching.carry_out(operation)?;
        }
        Ok(())
    }
}

impl Switching<'_> {
    /// Executes one step of replacing the node's cluster lock and keystores. Each variant of [`Operation`] describes its effect.
    fn carry_out(&mut self, operation: Operation) -> Result<(), Error> {
        let data = &self.paths.data;
        match operation {
            Operation::ArchiveNextLock => self.archive_outdated_next_lock(),
            Operation::SelectExits { are_carried } => self.delete_unwanted_exits(are_carried),
            Operation::MarkSwitching => {
                replace_file(&self.lock_rotation.directory.join(SWITCHING), &[], 0o644)
            }
            Operation::ArchiveLock => archive(data, &self.previous).map(drop),
            Operation::MarkRestored => {
                backups::mark_restored(data)?;
                // The directory of keystores may be missing, if the backup had no keystores.
                make_directory(&self.paths.keystores)
            }
            Operation::UpdateUnchecked => self.update_unchecked(),
            Operation::StoreReplacementProofs { add_own_report } => {
                self.store_replacement_proofs(add_own_report)
            }
            Operation::BringKeystores => {
                let waiting = self.lock_rotation.output().join(names::KEYSTORES);
                let added_shares = &self.new_shares - &self.old_shares;
                self.keystores = Some(move_keystores(&waiting, &self.paths.keystores, &added_shares)?);
                archive_passwords_without_keystore(&waiting, &self.archive)
            }
            Operation::KeepRemovedShares(last_epoch) => {
                let index = self.take_keystores()?;
                removed_shares::keep(data, &index, &self.previous, &self.removed_shares(), last_epoch)?;
                self.keystores = Some(index);
                Ok(())
            }
            Operation::ArchiveKeystores => {
                let ended = &self.old_shares - &self.new_shares;
                if !ended.is_empty() {
                    old_shares::discard_key_cache(data);
                }
                let replaced = &ended - &self.removed_shares();
                old_shares::archive_keystores(
                    &self.take_keystores()?,
                    &replaced,
                    &self.archive,
                    self.last_epoch,
                )
            }
            Operation::ArchiveLedger => self.archive_ledger(),
            Operation::ReplaceSignatures => self.replace_signatures(),
            Operation::NoteBegin(last_old_epoch) => recovery::note_begin(data, &self.next, last_old_epoch),
            Operation::NoteUnused(last_old_epoch) => {
                let unused_shares_marker = UnusedSharesMarker::of(data);
                unused_shares_marker.write(self.next.lock_hash, last_old_epoch)
            }
            Operation::DeclareHistory => {
                let history =
                    ledger_setup::read_history(&self.lock_rotation.output().join(names::SIGNING_HISTORY))?;
                ledger_setup::declare(data, &history).map(drop)
            }
            Operation::CarryOverFiles => self.carry_over_files(),
            Operation::ReplaceLock => replace_file(data.lock(), &self.next.to_json(), 0o444),
            Operation::RemoveNext => {
                self.lock_rotation.remove()?;
                tracing::info!(topic = "change", "Switched to the new cluster lock");
                Ok(())
            }
        }
    }

    /// Only an import adds validators at a handover. A recovered lock may be several changes ahead, but its node is marked as restored, and
    /// so checks all validators.
    fn update_unchecked(&self) -> Result<(), Error> {
        let only_in = |one: &Lock, other: &Lock| -> BTreeSet<GroupKey> {
            one.removed_by(other).into_iter().map(|validator| validator.group_key).collect()
        };

        let (added, removed) = (only_in(&self.next, &self.previous), only_in(&self.previous, &self.next));
        ledger_setup::update_unchecked(&self.paths.data, &added, &removed)
    }

    fn take_keystores(&mut self) -> Result<KeystoreIndex, Error> {
        self.keystores.take().map_or_else(|| KeystoreIndex::read(&self.paths.keystores), Ok)
    }

    fn removed_shares(&self) -> BTreeSet<PublicKeyBytes> {
        let mut removed = self.previous.removed_by(&self.next);
        removed.retain(|validator| !self.recovered.contains(&validator.group_key));

        let of_all_operators = removed.into_iter().flat_map(|validator| &validator.shares);
        of_all_operators.map(|share| share.0).filter(|share| self.old_shares.contains(share)).collect()
    }

    /// Archives the pending cluster lock instead of switching to it. The caller must have established that the lock is obsolete.
    ///
    /// A pending lock that adds validators keeps the existing key shares. That lock becomes obsolete if the other nodes replace those
    /// shares before this node has switched. The files are kept because they may hold the only copy of the added validators' shares.
    fn archive_outdated_next_lock(&self) -> Result<(), Error> {
        // `abandon` expects a suggestion's ID, but uses it only to name the archive's directory. So the lock's hash can stand in.
        let archive_path = self.lock_rotation.abandon(Id(self.next.lock_hash))?;
        tracing::warn!(
            topic = "change", kept = %archive_path.display(),
            "Archived the pending cluster lock with added validators, because its key shares have expired"
        );
        Ok(())
    }

    /// Deletes the partially signed exits that must not carry over to the new cluster lock. Before the switch, the node signed each pending
    /// exit again with its new key shares. Such a signature is deleted in either of these cases:
    ///
    /// - The exit has been cancelled since.
    /// - `keep_exits` is false, because the new lock lowers the threshold. Keeping the signature would let fewer operators complete the
    ///   exit than were required when this operator signed it.
    fn delete_unwanted_exits(&self, keep_exits: bool) -> Result<(), Error> {
        let originals = ExitStore::partial(&self.paths.data);
        self.lock_rotation.exits().discard(|key, copy| {
            let is_wanted = keep_exits && originals.has(key, copy.epoch);
            !is_wanted
        })?;
        // Create the new exits directory even if it stays empty: the switch puts it in place of the old one.
        make_directory(&self.lock_rotation.directory.join(names::EXITS))
    }

    /// Saves the operators' signed statements that an earlier cluster lock has been replaced. They prove to a node that still uses that
    /// lock that it is outdated. If `add_own_report` is true, this node first adds its own statement about the lock that it is switching
    /// away from.
    fn store_replacement_proofs(&mut self, add_own_report: bool) -> Result<(), Error> {
        if add_own_report && let Some(id) = self.lock_rotation.suggestion() {
            self.replacement_proofs.report(Replacement { last_epoch: self.last_epoch, id });
        }
        replacement_proofs::write(&self.paths.data, &self.replacement_proofs)
    }

    /// Moves the slashing ledger and its write-ahead log into the archive.
    fn archive_ledger(&self) -> Result<(), Error> {
        let ledger = self.paths.data.ledger();
        for suffix in ["", names::LEDGER_LOG_SUFFIX] {
            let mut current_path = ledger.as_os_str().to_owned();
            current_path.push(suffix);
            rename_if_there(
                Path::new(&current_path),
                &self.archive.join(format!("{}{suffix}", names::LEDGER)),
            )?;
        }
        sync_parent(&self.archive.join(names::LEDGER))?;
        sync_parent(ledger)
    }

    /// Deletes the selection proofs and partial exits that were signed with the old key shares. Replaces the exits with the copies that the
    /// node has signed with its new shares, which are staged alongside the new cluster lock.
    fn replace_signatures(&self) -> Result<(), Error> {
        let data = &self.paths.data;
        remove_directory(&data.path(names::SELECTIONS))?;
        let new_exits_dir = self.lock_rotation.directory.join(names::EXITS);
        let exits = data.path(names::EXITS);
        // `new_exits_dir` exists unless an earlier attempt has already moved it into place.
        if new_exits_dir.exists() {
            // `exits` is about to be deleted, so first move its notes of dropped exits into `new_exits_dir`.
            ExitStore::partial(data).move_notes(&self.lock_rotation.exits())?;
            remove_directory(&exits)?;
            rename_if_there(&new_exits_dir, &exits)?;
        }
        sync_parent(&exits)
    }

    /// Updates the data directory's files for the new cluster lock, except those that other steps of the switch replace, such as the
    /// keystores:
    ///
    /// - Re-indexes the record of each peer's highest signed epochs and slots, because the new lock may list the operators in a different
    ///   order.
    /// - Moves in the files that were waiting with the new lock in `.phalanx.next`, such as the peer addresses.
    /// - Deletes the files that only applied to the old lock.
    fn carry_over_files(&self) -> Result<(), Error> {
        let data = &self.paths.data;
        WatermarkFile::carry_over(data, &self.previous, &self.next);
        for row in names::TABLE {
            match row.switch {
                // The next lock's directory may have a new version of this file.
                Switch::Brought => {
                    rename_if_there(&self.lock_rotation.directory.join(row.name), &data.path(row.name))?
                }
                Switch::Removed => remove_directory(&data.path(row.name))?,
                // Files that are marked as `Replaced` are handled by other steps of the switch.
                Switch::Stays | Switch::Replaced => {}
            }
        }
        Ok(())
    }
}

/// Moves the keystores of these key shares from the directory `from` into `to`. Each is renamed to `keystore-N.json`, with the lowest free
/// N. Keystores that are already in `to` are skipped. Fails if a keystore is missing afterwards. Returns a listing of the keystores that
/// `to` now holds.
fn move_keystores(from: &Path, to: &Path, shares: &BTreeSet<PublicKeyBytes>) -> Result<KeystoreIndex, Error> {
    let not_yet_moved = KeystoreIndex::read(to)?.missing(shares);
    let has_work = !not_yet_moved.is_empty() && from.exists();
    let to_move = if has_work { KeystoreIndex::read(from)?.paths_of(&not_yet_moved) } else { Vec::new() };
    let mut free =
        (0_u32..).map(|number| to.join(format!("keystore-{number}.json"))).filter(|path| !path.exists());
    for keystore in to_move {
        let target = free.next().expect("a directory has fewer files than there are numbers");
        // Move the password file first. After a crash between the two moves, the name `keystore-N.json` is still free. The retry then picks
        // the same N, so the keystore ends up beside its password file.
        move_or_copy(&keystore.with_extension("txt"), &target.with_extension("txt"))?;
        move_or_copy(&keystore, &target)?;
    }
    let index = KeystoreIndex::read(to)?;
    if let Some(share) = index.missing(shares).first() {
        let why = Explanation::new(format!(
            "the keystore for this node's new key share {share} is missing or corrupt"
        ))
        .help(format!(
            "Restore the keystore to that directory or to {}, then start the node again",
            to.display()
        ));
        return Err(Error::Invalid { what: "new keystore directory", path: from.to_owned(), why });
    }
    crate::directory::sync_directory(to)?;
    Ok(index)
}

/// Moves each password file that has no keystore beside it from `from` into `archive`. The operator may have moved a keystore by hand and
/// left its password file behind. That file is the only copy of the password, and the switch is about to delete `from`.
fn archive_passwords_without_keystore(from: &Path, archive: &Path) -> Result<(), Error> {
    for entry in fs::read_dir(from).into_iter().flatten().flatten() {
        let path = entry.path();
        if path.extension().is_some_and(|ending| ending == "txt") && !path.with_extension("json").exists() {
            move_or_copy(&path, &archive.join(entry.file_name()))?;
            let kept = archive.join(entry.file_name());
            tracing::warn!(
                topic = "change", kept = %kept.display(),
                help = "put this file next to the keystore",
                "New keystore was moved without its password file"
            );
        }
    }
    Ok(())
}
