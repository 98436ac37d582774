//! What the peers have reported about themselves.

use std::collections::BTreeMap;

use eth::Root;
use parking_lot::{Mutex, MutexGuard};
use qbft::PeerIndex;
use wire::charon::PeerInfo;

/// The latest report and nickname of each peer. They stay when the peer disconnects, because that event may arrive after the report of
/// the next connection. Each new connection requests a new report.
#[derive(Debug, Default)]
pub struct PeerReports(Mutex<BTreeMap<PeerIndex, (PeerReport, String)>>);

/// What a peer has reported.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize)]
pub(crate) struct PeerReport {
    /// The hash of the lock that it runs; zero if it has sent something else than a hash.
    pub(crate) lock_hash: Root,
    /// Whether it can do its duties for all validators of that lock. Charon and older releases do not report that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) is_able: Option<bool>,
}

impl PeerReports {
    /// Records what a peer reports about itself.
    pub fn insert(&self, peer: PeerIndex, info: &PeerInfo) {
        let lock_hash = info.lock_hash.as_slice().try_into().map_or(Root::ZERO, Root);
        self.reports().insert(peer, (PeerReport { lock_hash, is_able: info.is_able }, info.nickname.clone()));
    }

    pub(crate) fn get(&self, peer: PeerIndex) -> Option<PeerReport> {
        self.reports().get(&peer).map(|(report, _)| *report)
    }

    /// Empty if the peer has none, or has not reported yet.
    pub(crate) fn nickname(&self, peer: PeerIndex) -> String {
        self.reports().get(&peer).map(|(_, nickname)| nickname.clone()).unwrap_or_default()
    }

    fn reports(&self) -> MutexGuard<'_, BTreeMap<PeerIndex, (PeerReport, String)>> {
        self.0.lock()
    }
}
