//! Stores the state that each operator's node last announced, such as its cluster lock and whether it has a backup. This is input to
//! `reconfiguration::lifecycle`.

use std::collections::BTreeMap;
use std::sync::Arc;

use eth::Root;
use parking_lot::Mutex;
use qbft::PeerIndex;
use reconfiguration::lifecycle::Operator;
use wire::charon::PeerInfo;

/// The state that each peer last announced, such as its cluster lock hash and whether it has a backup. Clones share the table.
///
/// An entry is kept when its peer disconnects, because the disconnect event may arrive after the announcement on the next connection.
#[derive(Clone, Default)]
pub(crate) struct PeerReports(Arc<Mutex<BTreeMap<PeerIndex, Operator>>>);

impl PeerReports {
    pub(crate) fn update(&self, peer: PeerIndex, change: impl FnOnce(&mut Operator)) {
        change(self.0.lock().entry(peer).or_default());
    }

    pub(crate) fn take_report(&self, peer: PeerIndex, info: &PeerInfo) {
        let root = |bytes: &[u8]| bytes.try_into().map_or(Root::ZERO, Root);
        self.update(peer, |operator| {
            operator.lock = Some(root(&info.lock_hash));
            operator.next_lock = info.next_lock_hash.as_deref().map(root);
            operator.has_promised = info.has_promised;
            operator.has_backup = info.has_backup == Some(true);
            operator.is_unable = info.is_able == Some(false);
        });
    }

    /// Returns, for each operator, whether its node is connected and what that node last reported about itself, such as its cluster lock
    /// hash and whether it has a backup.
    pub(crate) fn operators(&self, host: &net::Host) -> BTreeMap<PeerIndex, Operator> {
        let connected = host.connected();
        let other_shares = host.other_shares().borrow().clone();
        let received = self.0.lock();
        let operator = |peer| Operator {
            is_connected: connected.contains(&peer),
            other_shares: other_shares.instead.get(&peer).copied(),
            second_shares: other_shares.beside.get(&peer).copied(),
            ..received.get(&peer).copied().unwrap_or_default()
        };
        (0..=u8::MAX).map(PeerIndex).take(host.nodes()).map(|peer| (peer, operator(peer))).collect()
    }
}
