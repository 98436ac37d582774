//! Signing a block or an attestation requires a [`SigningPermit`]. A key share gets one only after the slashing protection database has
//! recorded the message on disk. Whole validator keys get theirs from `Keyring::permit_whole_keys` instead.
//!
//! The database's own result type, [`Permit`], is not enough to sign, because it may come from an in-memory database that loses its records
//! at a restart.

use cluster::GroupKey;
use slashing::{Item, Ledger, MemoryStore, Permit, Rejection, Request, Store};

use crate::SqliteStore;

/// Authorizes signing a list of blocks or attestations once. It cannot be cloned.
///
/// A signing permit has two sources. For key shares, the source is [`LedgerStore::permit_to_sign`] on a ledger file. For whole keys, the
/// source is [`Keyring::permit_whole_keys`](crate::Keyring::permit_whole_keys).
///
/// A plain [`Permit`] is not enough to sign, so this example does not compile:
///
/// ```compile_fail,E0308
/// fn sign(of_any_ledger: slashing::Permit, until: std::time::Instant) -> custody::SigningOrder {
///     custody::SigningOrder::permitted(of_any_ledger, Vec::new(), until)
/// }
/// ```
#[derive(Debug)]
#[must_use = "an unused permit is a missed duty"]
pub struct SigningPermit {
    pub(crate) granted: Vec<Item>,
    pub(crate) refused: Vec<(GroupKey, Rejection)>,
}

impl SigningPermit {
    /// Converts the slashing DB's verdicts, `permit`, into the permission that a signer requires.
    ///
    /// The result allows signing a message only if the DB approved it and `may_sign` returns true for its validator. An in-memory DB always
    /// returns false there, because it loses its records at a restart. The DB's rejections are copied unchanged.
    pub(crate) fn new(permit: &Permit, may_sign: impl Fn(&GroupKey) -> bool) -> SigningPermit {
        let granted = permit.granted().iter().filter(|item| may_sign(&item.key)).copied().collect();
        SigningPermit { granted, refused: permit.refused().to_vec() }
    }

    /// The attestations or blocks that may be signed, in the order in which the caller requested permission for them.
    pub fn granted(&self) -> &[Item] {
        &self.granted
    }

    /// The validators that may not sign, and the reasons.
    pub fn refused(&self) -> &[(GroupKey, Rejection)] {
        &self.refused
    }
}

/// A storage backend for a node's slashing protection database. A backend should allow signing only if its records survive a restart.
pub trait LedgerStore: Store + Sized {
    /// Returns permission to sign those blocks and attestations in `request` that the slashing protection database has recorded on disk.
    ///
    /// Call `Ledger::permit` first, to check and record the messages. Its result is not enough for signing, because it works with any
    /// store, including one that loses its records at a restart.
    ///
    /// # Errors
    /// [`Rejection::LedgerClosed`] if an earlier write failed and the database has not been reopened.
    fn permit_to_sign(ledger: &mut Ledger<Self>, request: Request) -> Result<SigningPermit, Rejection>;
}

impl LedgerStore for SqliteStore {
    fn permit_to_sign(ledger: &mut Ledger<Self>, request: Request) -> Result<SigningPermit, Rejection> {
        // Find the validators whose message the ledger has already recorded.
        let recorded = ledger.permit_again(request)?;
        // This store writes synchronously, so every recorded message is already on disk.
        let may_sign = |_: &GroupKey| true;
        Ok(SigningPermit::new(&recorded, may_sign))
    }
}

/// An in-memory slashing protection database never grants permission to sign, because it forgets its records at a restart and could then
/// allow a slashable message. It still reports which messages it rejects, for example to a test.
impl LedgerStore for MemoryStore {
    fn permit_to_sign(ledger: &mut Ledger<Self>, request: Request) -> Result<SigningPermit, Rejection> {
        let verdicts = ledger.permit_again(request)?;
        // This store is not durable, so the returned permit must not let any key sign. The permit still shows the caller what the ledger
        // refused.
        let may_sign = |_: &GroupKey| false;
        Ok(SigningPermit::new(&verdicts, may_sign))
    }
}
