//! What the peers have told about themselves.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use eth::Root;
use qbft::PeerIndex;
use wire::charon::PeerInfo;

/// The latest word of each peer. It stays when the peer disconnects, because that event may come later than the word of
/// the next connection. Each new connection asks the peer again.
#[derive(Debug, Default)]
pub(crate) struct PeerReports(Mutex<BTreeMap<PeerIndex, PeerReport>>);

/// What a peer has told.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize)]
pub(crate) struct PeerReport {
    /// The hash of the lock that it runs; zero if it has sent something else than a hash.
    pub(crate) lock_hash: Root,
    /// Whether it can do its duties for all validators of that lock. Charon and older releases do not tell.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) is_able: Option<bool>,
}

impl PeerReports {
    pub(crate) fn insert(&self, peer: PeerIndex, info: &PeerInfo) {
        let lock_hash = info.lock_hash.as_slice().try_into().map_or(Root::ZERO, Root);
        self.reports().insert(peer, PeerReport { lock_hash, is_able: info.is_able });
    }

    pub(crate) fn get(&self, peer: PeerIndex) -> Option<PeerReport> {
        self.reports().get(&peer).copied()
    }

    fn reports(&self) -> MutexGuard<'_, BTreeMap<PeerIndex, PeerReport>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
