//! Describes the switch to the next cluster lock as a list of file operations. The node's store and the simulator's disks both execute this
//! list.
//!
//! A node may be killed between any two operations. At its next start, the node builds the list again and runs it from the top. So every
//! operation must be safe to repeat.

use eth::Epoch;

/// The inputs for replacing a node's cluster lock with the new one from a cluster change. [`Plan::operations`] derives the file operations
/// from them.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// Whether an earlier attempt to switch to the new cluster lock was interrupted after recording its start on disk
    /// ([`Operation::MarkSwitching`]).
    pub has_begun: bool,
    /// Whether the new cluster lock came from recovering lost key shares, either from a backup or from an encrypted copy of the shares that
    /// a peer stored.
    pub is_recovered: bool,
    /// The last epoch in which the old key shares may sign. `None` if the new cluster lock only adds validators, so that those shares stay
    /// valid.
    pub last_epoch: Option<Epoch>,
    /// Whether the node has proof that a resharing has replaced its current key shares.
    ///
    /// If true, a new cluster lock that only adds validators is obsolete, because it still uses those shares. Such a lock is archived
    /// instead of installed, unless its installation is already under way (`has_begun`).
    pub have_shares_ended: bool,
    /// Whether to keep this node's pending voluntary exits, which too few operators have signed so far, under the new cluster lock. The
    /// node signs them again with its new key shares before it switches locks. See [`carries_exits`](super::carries_exits).
    pub carries_exits: bool,
}

/// One step in replacing a node's cluster lock with a new one. Each step is a durable change to the node's data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Move the new cluster lock's directory to the archive instead of installing it. That lock is obsolete: it relies on key shares that
    /// another cluster change has replaced.
    ArchiveNextLock,
    /// Delete the pending voluntary exits that must not carry over to the new cluster lock. An exit is *pending* if this node has signed
    /// it, but too few other operators have.
    ///
    /// By this point, the node has normally signed each pending exit again with its new key shares. An exit survives the switch only
    /// through that new signature. This step deletes the new signatures of exits that have been cancelled since. If the new lock lowers the
    /// threshold, `are_carried` is false and all the new signatures are deleted.
    SelectExits {
        /// Whether voluntary exits that still lack enough partial signatures are kept under the new cluster lock. False if that lock has a
        /// lower threshold. The operator signed those exits under the old threshold, and did not agree that fewer operators could complete
        /// them.
        are_carried: bool,
    },
    /// Record on disk that the node has begun to switch to the next cluster lock. After a crash, it must finish the switch before it runs.
    MarkSwitching,
    ArchiveLock,
    /// Mark the node as restored, because its key shares were recovered from a backup or a peer. Another machine may have signed with them.
    /// So before the node signs, it runs the doppelganger check, and asks its peers whether the slashing DB is missing signatures.
    MarkRestored,
    /// Put the validators that an import has added under the doppelganger check, and take removed validators out of it.
    UpdateUnchecked,
    /// Record in `lock-ends.json` that the new cluster lock has replaced the old one. That file lists the locks that the node has run, each
    /// with the operators' signed statements that it was replaced.
    StoreReplacementProofs {
        /// Whether this node also signs and stores a report that the new cluster lock directly replaced the old one.
        ///
        /// False if the node recovered the new lock from a backup or a peer, because there may have been other locks in between.
        add_own_report: bool,
    },
    /// Move the keystores of the new key shares from the new cluster lock's staging directory into the node's keystore directory.
    BringKeystores,
    /// Move the keystores of the validators that the new cluster lock lacks to a directory that the node never deletes, and record their
    /// last epoch there. They may be the only way to exit those validators.
    KeepRemovedShares(Epoch),
    /// Move the other keystores that the new cluster lock does not use to the archive.
    ArchiveKeystores,
    ArchiveLedger,
    /// Delete the selection proofs and partial exit signatures that were made with the old key shares. Then move the exit signatures made
    /// with the new shares from the staging directory into the node's exits directory.
    ReplaceSignatures,
    /// Record on disk when the new key shares begin to sign. The value is the old shares' last epoch, so `NoteBegin(100)` means that the
    /// new shares sign from epoch 101.
    NoteBegin(Epoch),
    /// Record on disk that the new key shares have signed nothing yet, and may sign after the given epoch. The next start then need not ask
    /// the peers whether the slashing DB is missing signatures.
    NoteUnused(Epoch),
    /// Copy the EIP-3076 signing history that came with the new cluster lock to where the node looks for it at startup. The next start
    /// imports it into the slashing DB, creating the DB if necessary.
    DeclareHistory,
    /// Migrate the node's files about its peers to the next lock:
    ///
    /// - Renumber the record of what each peer has signed, using the next lock's operator indices.
    /// - Replace the peers' addresses with the new ones.
    /// - Delete the cluster changes that were suggested under the old lock.
    CarryOverFiles,
    ReplaceLock,
    /// Delete the staging directory of the new cluster lock, whose files are now installed. This is the last operation.
    RemoveNext,
}

impl Plan {
    /// Returns the file operations that switch the node to its new cluster lock, in the order in which they must be executed.
    pub fn operations(&self) -> Vec<Operation> {
        use Operation::*;

        // If the next lock only adds validators, it relies on the present key shares. But another change may have replaced those shares.
        // The next lock is then obsolete, so archive it, unless the switch has already begun.
        let only_adds_validators = self.last_epoch.is_none();
        if only_adds_validators && self.have_shares_ended && !self.has_begun {
            return vec![ArchiveNextLock];
        }
        let mut operations = Vec::new();
        if !self.has_begun {
            // Run these operations only on the first attempt. If repeated after a crash, `SelectExits` would delete exits that the new
            // shares have already signed.
            operations.extend([SelectExits { are_carried: self.carries_exits }, MarkSwitching]);
        }
        operations.push(ArchiveLock);
        if self.is_recovered {
            operations.push(MarkRestored);
        }
        operations.extend(self.last_epoch.map(|_| UpdateUnchecked));
        // Each node signs a report that the old lock was replaced. We may have crashed before doing so, so add our report now. A recovery
        // can skip locks, so add no report if the next lock was recovered.
        let add_own_report = !self.is_recovered;
        operations.push(StoreReplacementProofs { add_own_report });
        // No other copy of the new keystores exists. So move them all into place first, and only then archive the old keystores.
        operations.push(BringKeystores);
        operations.extend(self.last_epoch.map(KeepRemovedShares));
        operations.push(ArchiveKeystores);
        if let Some(last) = self.last_epoch {
            // The next lock has new key shares. So archive the ledger of the old shares, and replace their signatures. `NoteBegin` records
            // when the new shares take over.
            operations.extend([ArchiveLedger, ReplaceSignatures, NoteBegin(last)]);
            // Recovered shares are not marked as unused, because another machine may have signed with them.
            if !self.is_recovered {
                operations.push(NoteUnused(last));
            }
        }
        // `CarryOverFiles` adapts the stored data about peers to the next lock.
        operations.extend([DeclareHistory, CarryOverFiles, ReplaceLock, RemoveNext]);
        operations
    }
}
