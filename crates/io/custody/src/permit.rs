//! The [`SigningPermit`], without which no block or attestation can be signed.
//!
//! The slashing protection database approves messages by returning a [`Permit`]. But an in-memory database returns those too, and loses its
//! records at a restart. So signers require a `SigningPermit`, which for key shares is issued only after the message is recorded on disk.
//!
//! Test networks also use validator keys that are not split into shares. For those keys, `Keyring::permit_whole_keys` accepts the approval
//! of any database.

use cluster::GroupKey;
use slashing::{Item, Ledger, MemoryStore, Permit, Rejection, Request, Store};

use crate::SqliteStore;

/// Permission to sign a list of blocks or attestations. A `SigningPermit` cannot be cloned, so it can be used only once.
///
/// To sign with key shares, get a `SigningPermit` from [`LedgerStore::permit_to_sign`], which covers only messages that the slashing DB has
/// recorded on disk. To sign with the unsplit validator keys of a test network, use
/// [`Keyring::permit_whole_keys`](crate::Keyring::permit_whole_keys).
///
/// The slashing DB's own result, a [`Permit`], is not enough to sign. It might come from an in-memory DB, which loses its records at a
/// restart. So this example does not compile:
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
    /// Builds a `SigningPermit` for the messages that the slashing DB has approved in `permit`. The DB's rejections are copied unchanged.
    ///
    /// An approved message is left out if `may_sign` returns false for its validator. For example, a caller whose DB is only in memory
    /// passes a `may_sign` that is always false, because a restart would lose the records.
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

/// A storage backend for the slashing protection database that can also issue a `SigningPermit`. An implementation whose records do not
/// survive a restart must issue permits that allow no signatures.
pub trait LedgerStore: Store + Sized {
    /// Returns permission to sign those blocks and attestations in `request` that the slashing protection database has recorded on disk.
    ///
    /// Call `Ledger::permit` first, to check and record the messages. `Ledger::permit` succeeds even on an in-memory store, which loses its
    /// records at a restart, so its result is not enough for signing. This method adds the guarantee that the records are durable.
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
