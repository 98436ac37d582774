//! Holds the facts that the validator API reads without asking the duty engine: the latest slot for which the cluster's attestations were
//! published, the chain head that peers have reported, and the slashed validators.

use std::collections::BTreeSet;

use eth::{Slot, ValidatorIndex};
use parking_lot::Mutex;
use tokio::sync::watch;

/// Facts that the node keeps up to date for serving validator clients:
///
/// - The latest slot with published attestations, so that a client can wait for their publication.
/// - The latest head that peers reported ahead of the local beacon node, to announce to clients as a head event.
/// - The slashed validators, whose messages are rejected.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// The latest slot for which attestations have been published.
    pub(crate) attested: watch::Sender<Slot>,
    /// The latest head that peers saw before the local beacon node did. It is forwarded to the validator clients' event streams.
    pub(crate) peers_head: watch::Sender<Option<duty::Head>>,
    slashed: Mutex<BTreeSet<ValidatorIndex>>,
}

impl Progress {
    /// Replaces the set of validators that are slashed on chain, and returns whether it changed.
    pub(crate) fn set_slashed(&self, validators: impl IntoIterator<Item = ValidatorIndex>) -> bool {
        let validators: BTreeSet<_> = validators.into_iter().collect();
        let mut known = self.slashed.lock();
        let is_new = *known != validators;
        *known = validators;
        is_new
    }

    pub(crate) fn is_slashed(&self, validator: ValidatorIndex) -> bool {
        self.slashed.lock().contains(&validator)
    }
}
