//! Tracks the latest attested slot, the chain head reported by peers, and the slashed validators. The validator API needs these for its
//! responses. They are kept outside the duty engine, the state machine that runs the duties.

use std::collections::BTreeSet;

use eth::{Slot, ValidatorIndex};
use parking_lot::Mutex;
use tokio::sync::watch;

/// Recent state that the validator API needs: the latest slot with published attestations, the latest chain head that peers saw before the
/// local beacon node did, and the slashed validators.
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

    /// Whether the validator is slashed on the chain.
    pub(crate) fn is_slashed(&self, validator: ValidatorIndex) -> bool {
        self.slashed.lock().contains(&validator)
    }
}
