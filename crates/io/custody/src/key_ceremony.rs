//! Holds the secrets of a key ceremony: its seed, its state and the new key shares. The caller supplies the incoming messages, and gets the
//! outgoing messages back.

use std::path::Path;

use cluster::{FormatVersion, Lock, NodeKey};
use dkg::{Ceremony, Input, Output, Plan, Seed, Waiting};
use eth::{Epoch, Root};
use zeroize::Zeroizing;

use crate::{CeremonyJournal, Entry, Error, NodeShares, Passphrase};

/// This node's state in a key ceremony, in which the operators jointly generate key shares. It includes the journal, an on-disk log of
/// inputs from which the ceremony resumes after a crash. The journal's first entry is the ceremony's random seed.
pub struct KeyCeremony {
    ceremony: Ceremony,
    journal: CeremonyJournal,
    /// The secret key shares that the key ceremony has produced. They are moved here from [`Output::Store`], so that the caller can handle
    /// that output without seeing secret keys.
    new_shares: NodeShares,
}

impl KeyCeremony {
    /// Begins a ceremony, or reopens it from its journal. Also returns the journal's entries, which record the ceremony's inputs so far.
    /// The caller must replay those inputs with [`step`](KeyCeremony::step).
    ///
    /// The journal's first entry is the seed. If the seed has the wrong length, the ceremony cannot resume, and the result is `None`.
    ///
    /// # Errors
    /// The journal belongs to another ceremony or node, cannot be decrypted, or is in use. Also fails if the disk fails.
    pub fn open(
        plan: Plan,
        path: &Path,
        passphrase: Option<&Passphrase>,
    ) -> Result<Option<(KeyCeremony, Vec<Entry>)>, Error> {
        let (mut journal, entries) = CeremonyJournal::open(path, &plan.key, passphrase, plan.id())?;
        let mut seed = Zeroizing::new([0; 32]);
        let mut entries = entries.into_iter();
        match entries.next() {
            Some(entry) if entry.len() == seed.len() => seed.copy_from_slice(&entry),
            Some(_) => return Ok(None),
            None => {
                getrandom::fill(seed.as_mut_slice()).expect("the operating system has randomness");
                journal.append(&[Zeroizing::new(seed.to_vec())])?;
            }
        }
        let ceremony = Ceremony::new(plan, Seed::new(*seed));
        Ok(Some((KeyCeremony { ceremony, journal, new_shares: NodeShares::default() }, entries.collect())))
    }

    /// Whether the ceremony's journal was encrypted with this passphrase. If so, the ceremony needs the passphrase to resume.
    pub fn needs_passphrase(passphrase: &Passphrase, journal: &Path, key: &NodeKey, ceremony: Root) -> bool {
        let opens_with = |candidate| CeremonyJournal::open(journal, key, candidate, ceremony).is_ok();
        // An unprotected journal opens with any passphrase. So also check that opening fails when no passphrase is given.
        journal.exists() && opens_with(Some(passphrase)) && !opens_with(None)
    }

    /// Writes entries to the journal atomically. The caller must record each input before passing it to `step`.
    ///
    /// # Errors
    /// The disk fails or is full.
    pub fn record(&mut self, entries: &[Entry]) -> Result<(), Error> {
        self.journal.append(entries)
    }

    /// Applies an input to the key ceremony and appends the outputs to `out`, like [`Ceremony::step`]. The new key shares are removed from
    /// any request to save the result ([`Output::Store`]), so that the caller never sees the secret keys.
    /// [`new_shares`](KeyCeremony::new_shares) returns them as an opaque value.
    pub fn step(&mut self, input: Input, out: &mut Vec<Output>) {
        self.run_and_withhold_shares(out, |ceremony, produced| ceremony.step(input, produced));
    }

    /// Appends to `out` the actions that the caller must execute again after a restart (see [`Ceremony::resume`]).
    ///
    /// An [`Output::Store`] action comes without the new key shares, so that the caller never sees the secret keys. To save the shares,
    /// call `KeyCeremony::new_shares`, which returns them in an opaque container.
    pub fn resume(&mut self, out: &mut Vec<Output>) {
        self.run_and_withhold_shares(out, |ceremony, produced| ceremony.resume(produced));
    }

    /// Runs `work` on the ceremony, and appends its outputs to `out`. Any new key shares are first moved from the outputs into
    /// `self.new_shares`, so that code outside this crate never sees the secret keys.
    fn run_and_withhold_shares(
        &mut self,
        out: &mut Vec<Output>,
        work: impl FnOnce(&mut Ceremony, &mut Vec<Output>),
    ) {
        let mut produced = Vec::new();
        work(&mut self.ceremony, &mut produced);
        for output in &mut produced {
            if let Output::Store(result) = output {
                self.new_shares = std::mem::take(&mut result.shares).into();
            }
        }
        out.append(&mut produced);
    }

    /// Returns the new key shares as an opaque [`NodeShares`], which does not expose the secret keys. Call this to get the shares to save
    /// when handling [`Output::Store`], which does not contain them.
    pub fn new_shares(&self) -> NodeShares {
        self.new_shares.clone()
    }

    /// Returns this node's new key shares, if the cluster lock `lock` is valid and is the result of this key ceremony. The lock may come
    /// from another operator. The signatures that the operators made with their Ethereum wallets are not checked.
    pub fn shares_for_lock(&self, lock: &Lock) -> Option<NodeShares> {
        // The node signatures in the lock prove that every operator has its shares. Locks before version 1.7 have no node signatures, so
        // refuse such locks.
        if lock.definition.version < FormatVersion::V1_7 {
            return None;
        }
        lock.verify_all_but_wallets().ok()?;
        self.ceremony.shares_of(lock).map(NodeShares::from)
    }

    /// Returns the current stage, and the operators that the ceremony is waiting for.
    pub fn waiting(&self) -> Waiting {
        self.ceremony.waiting()
    }

    /// The cluster lock, once it is complete.
    pub fn lock(&self) -> Option<&Lock> {
        self.ceremony.lock()
    }

    /// Whether this operator is leaving the cluster. A leaving operator helps to make the new shares, but receives no share.
    pub fn is_leaving(&self) -> bool {
        self.ceremony.is_leaving()
    }

    /// For a resharing, returns the last epoch in which the key shares being replaced may sign. Returns `None` if this ceremony replaces no
    /// shares.
    pub fn last_old_epoch(&self) -> Option<Epoch> {
        self.ceremony.last_old_epoch()
    }

    /// Whether this node has signed the new cluster lock, the file that describes the resulting cluster. If so, another operator may
    /// already have finished the key ceremony, and depend on this node finishing too.
    pub fn has_signed(&self) -> bool {
        self.ceremony.has_signed()
    }

    /// Deletes the journal, after which the ceremony cannot be resumed.
    ///
    /// # Errors
    /// The journal cannot be deleted.
    pub fn delete_journal(self) -> Result<(), Error> {
        self.journal.remove()
    }
}
