//! Describes the switch to the next cluster lock as a list of file operations. The node's store and the simulator's disks both execute this
//! list.
//!
//! A node may be killed between any two operations. At its next start, the node builds the list again and runs it from the top. So every
//! operation must be safe to repeat.

use eth::Epoch;

/// The inputs for a switch to the next cluster lock. [`Plan::operations`] derives the file operations from them.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// Whether an earlier attempt got as far as [`Operation::MarkSwitching`].
    pub has_begun: bool,
    /// Whether the lock to switch to was recovered from a backup, or from an encrypted copy stored by a peer.
    pub is_recovered: bool,
    /// The last epoch of the old shares; `None` if the next lock only adds validators.
    pub last_epoch: Option<Epoch>,
    /// Whether the operators' signed reports prove that the current key shares were replaced. A next lock that only adds validators relies
    /// on those shares, so it is then obsolete.
    pub have_shares_ended: bool,
    /// Whether the exits that this node has signed, but that still lack enough partial signatures, stay pending after the switch. If so,
    /// their partial signatures are replaced by ones from the new key shares (see [`carries_exits`](super::carries_exits)).
    pub carries_exits: bool,
}

/// One step of the switch to the next cluster lock: a durable change to the node's data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Move the next lock's directory to the archive. The node does not switch to it.
    ArchiveNextLock,
    /// Decide which pending exits survive the switch to the next lock. A *pending exit* is one that this node has signed, but that still
    /// lacks enough partial signatures.
    ///
    /// The node re-signs these exits with its new key shares before the switch. Keep each re-signed exit whose original is still pending.
    /// If `are_carried` is false, because the next lock has a lower threshold, drop them all.
    SelectExits {
        /// Whether to keep this node's incomplete exits, re-signed with the new key shares. False if the change lowers the threshold. The
        /// operator signed those exits under the old threshold, and did not agree that fewer operators could complete them.
        are_carried: bool,
    },
    /// Record on disk that the node has begun to switch to the next cluster lock. After a crash, it must finish the switch before it runs.
    MarkSwitching,
    /// Copy the old lock to the archive of previous locks.
    ArchiveLock,
    /// Mark the node as restored from a backup. Another machine may have signed with the recovered key shares, so the slashing ledger may
    /// be incomplete.
    MarkRestored,
    /// Record the old lock as replaced in `lock-ends.json`. That file lists the node's locks, with the operators' reports of each
    /// replacement.
    StoreReplacementProofs {
        /// Whether the node adds its own signed report to `lock-ends.json`, stating that the old cluster lock was replaced.
        add_own_report: bool,
    },
    /// Move the new keystores into the node's keystore directory.
    BringKeystores,
    /// Archive the keystores that the next lock does not use.
    ArchiveKeystores,
    /// Archive the slashing ledger of the old key shares.
    ArchiveLedger,
    /// Delete the old shares' selection proofs and partial exits, and install the new shares' partial exits.
    ReplaceSignatures,
    /// Record on disk that the new shares take over after this epoch.
    NoteBegin(Epoch),
    /// Record on disk that no process has signed with the new key shares yet, so that the next start can skip the rollback check. The new
    /// shares sign after the given epoch.
    NoteUnused(Epoch),
    /// Put the next lock's signing history file in place. The node imports that file into its ledger at the next start, and creates the
    /// ledger if necessary.
    DeclareHistory,
    /// Migrate the node's files about its peers to the next lock:
    ///
    /// - Renumber the record of what each peer has signed, using the next lock's operator indices.
    /// - Replace the peers' addresses with the new ones.
    /// - Delete the cluster changes that were suggested under the old lock.
    CarryOverFiles,
    /// Replace the current cluster lock with the next one.
    ReplaceLock,
    /// Delete the directory of the next lock. This is the last step of the switch.
    RemoveNext,
}

impl Plan {
    /// Returns the operations of the switch, in the order in which they must be executed.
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
        // Each node signs a report that the old lock was replaced. We may have crashed before doing so, so add our report now. A recovery
        // can skip locks, so add no report if the next lock was recovered.
        let add_own_report = !self.is_recovered;
        operations.push(StoreReplacementProofs { add_own_report });
        // No other copy of the new keystores exists. So move them all into place first, and only then archive the old keystores.
        operations.extend([BringKeystores, ArchiveKeystores]);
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
