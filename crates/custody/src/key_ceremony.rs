//! The secret part of a ceremony: its seed, its state and the new key shares. The caller brings the messages, and gets what is to be sent.

use std::path::Path;

use cluster::{FormatVersion, Lock, NodeKey};
use dkg::{Ceremony, Input, Output, Plan, Seed, Waiting};
use eth::{Epoch, Root};
use zeroize::Zeroizing;

use crate::{CeremonyJournal, Entry, Error, NodeShares, Passphrase};

/// A ceremony and its journal, whose first entry is the seed.
pub struct KeyCeremony {
    ceremony: Ceremony,
    journal: CeremonyJournal,
    /// The shares of the latest [`Output::Store`].
    new_shares: NodeShares,
}

impl KeyCeremony {
    /// Begins a ceremony, or opens its journal. Returns the entries that the caller has recorded, whose inputs it has to
    /// [`step`](KeyCeremony::step) through again. `None` if the seed is damaged.
    ///
    /// # Errors
    /// The journal belongs to another ceremony or node, is damaged or in use, or the disk fails.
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

    /// Whether a ceremony has begun under this passphrase, and so cannot go on without it.
    pub fn needs(passphrase: &Passphrase, journal: &Path, key: &NodeKey, ceremony: Root) -> bool {
        let opens = |passphrase| CeremonyJournal::open(journal, key, passphrase, ceremony).is_ok();
        journal.exists() && opens(Some(passphrase)) && !opens(None)
    }

    /// Writes entries to the journal, all or none. The caller does so before it steps through their inputs.
    ///
    /// # Errors
    /// The disk fails or is full.
    pub fn record(&mut self, entries: &[Entry]) -> Result<(), Error> {
        self.journal.append(entries)
    }

    /// As [`Ceremony::step`]. An [`Output::Store`] comes without the shares, which [`new_shares`](KeyCeremony::new_shares) has then.
    pub fn step(&mut self, input: Input, out: &mut Vec<Output>) {
        self.keeping_shares(out, |ceremony, out| ceremony.step(input, out));
    }

    /// As [`Ceremony::resume`], and likewise without the shares.
    pub fn resume(&mut self, out: &mut Vec<Output>) {
        self.keeping_shares(out, |ceremony, out| ceremony.resume(out));
    }

    fn keeping_shares(&mut self, out: &mut Vec<Output>, work: impl FnOnce(&mut Ceremony, &mut Vec<Output>)) {
        let mut produced = Vec::new();
        work(&mut self.ceremony, &mut produced);
        for output in &mut produced {
            if let Output::Store(result) = output {
                self.new_shares = std::mem::take(&mut result.shares).into();
            }
        }
        out.append(&mut produced);
    }

    /// The shares that the latest [`Output::Store`] is about.
    pub fn new_shares(&self) -> NodeShares {
        self.new_shares.clone()
    }

    /// This node's shares, if another operator's finished lock verifies and contains them.
    pub fn shares_in(&self, lock: &Lock) -> Option<NodeShares> {
        // Older locks have no signatures of nodes, so they do not prove that the other operators have their shares.
        if lock.definition.version < FormatVersion::V1_7 {
            return None;
        }
        lock.verify_all_but_wallets().ok()?;
        self.ceremony.shares_of(lock).map(NodeShares::from)
    }

    /// The stage, and for whom it waits.
    pub fn waiting(&self) -> Waiting {
        self.ceremony.waiting()
    }

    /// The cluster lock, once it is complete.
    pub fn lock(&self) -> Option<&Lock> {
        self.ceremony.lock()
    }

    /// Whether this operator leaves the cluster: it helps to make the new shares and gets none.
    pub fn is_leaving(&self) -> bool {
        self.ceremony.is_leaving()
    }

    /// The last epoch of the old shares, if the new ones replace any.
    pub fn last_old_epoch(&self) -> Option<Epoch> {
        self.ceremony.last_old_epoch()
    }

    /// Whether this node has signed the lock, so that another operator may have keys.
    pub fn has_signed(&self) -> bool {
        self.ceremony.has_signed()
    }

    /// Ends the ceremony for good.
    ///
    /// # Errors
    /// The journal cannot be deleted.
    pub fn delete_journal(self) -> Result<(), Error> {
        self.journal.remove()
    }
}
