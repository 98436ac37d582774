//! The permit that signing requires. Any ledger can return a [`Permit`], even an in-memory ledger, but only a ledger file grants a
//! [`SigningPermit`] for key shares.

use cluster::GroupKey;
use slashing::{Item, Ledger, MemoryStore, Permit, Refusal, Request, Store};

use crate::SqliteStore;

/// The right to sign certain blocks or attestations once. The value cannot be cloned.
///
/// There are two sources. [`LedgerStore::permit_to_sign`] of the ledger file makes the permits that a
/// [`CustodyHandle`](crate::CustodyHandle) passes on. [`Keyring::permit_whole_keys`](crate::Keyring::permit_whole_keys) makes permits for
/// whole keys only.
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
    pub(crate) refused: Vec<(GroupKey, Refusal)>,
}

impl SigningPermit {
    /// Converts a ledger's permit, and keeps only the grants of the validators that `may_sign` accepts.
    pub(crate) fn new(permit: &Permit, may_sign: impl Fn(&GroupKey) -> bool) -> SigningPermit {
        let granted = permit.granted().iter().filter(|item| may_sign(&item.key)).copied().collect();
        SigningPermit { granted, refused: permit.refused().to_vec() }
    }

    /// The items that may be signed, in the order of the request.
    pub fn granted(&self) -> &[Item] {
        &self.granted
    }

    /// The validators that may not sign, and the reasons.
    pub fn refused(&self) -> &[(GroupKey, Refusal)] {
        &self.refused
    }
}

/// A store on which a node's ledger can run.
pub trait LedgerStore: Store + Sized {
    /// Returns a signing permit for those items that are already recorded on disk. Records nothing new.
    ///
    /// # Errors
    /// [`Refusal::LedgerClosed`].
    fn permit_to_sign(ledger: &mut Ledger<Self>, request: Request) -> Result<SigningPermit, Refusal>;
}

impl LedgerStore for SqliteStore {
    fn permit_to_sign(ledger: &mut Ledger<Self>, request: Request) -> Result<SigningPermit, Refusal> {
        Ok(SigningPermit::new(&ledger.permit_again(request)?, |_| true))
    }
}

/// An in-memory store is not durable, so its signing permits grant nothing.
impl LedgerStore for MemoryStore {
    fn permit_to_sign(ledger: &mut Ledger<Self>, request: Request) -> Result<SigningPermit, Refusal> {
        Ok(SigningPermit::new(&ledger.permit_again(request)?, |_| false))
    }
}
