//! The peer information protocol: each node queries each peer once a minute, and includes its own information in the request
//! (docs/protocol/wire.md 2.5).

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use libp2p::Stream;
use parking_lot::Mutex;
use qbft::PeerIndex;
use retry::Backoff;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use wire::charon::{Ability, PeerInfo};

use super::request::{RequestError, Requester, decode_response};
use crate::class::Class;
use crate::config::NodeInfo;
use crate::decode::Decoder;
use crate::event::{ConnectedPeers, Event};
use crate::fault::PeerFault;
use crate::frame::{Frame, Received};
use crate::metrics::{Metrics, Peer};
use crate::peer_map::PeerMap;

/// The protocol version that this node announces. It must look like a Charon version (`vX.Y.Z`, v1.0 or later), because Charon before
/// v1.11.0-rc2 checks it even for other clients (docs/protocol/wire.md 2.5).
const SUITE_VERSION: &str = "v1.10.0";
const CLIENT: &str = "phalanx";
/// The initial backoff before requesting a peer's status again, after the peer did not respond or reported that it cannot perform its
/// duties. Usually such a peer has just started.
const INITIAL_BACKOFF: Duration = Duration::from_secs(1);

/// The peer information that this node sends about itself. Clones share it.
#[derive(Clone)]
pub(crate) struct LocalPeerInfo(Arc<Mutex<PeerInfo>>);

impl LocalPeerInfo {
    pub(crate) fn new(lock_hash: [u8; 32], about: &NodeInfo) -> LocalPeerInfo {
        let now_ns = now_ns();
        let info = PeerInfo {
            version: SUITE_VERSION.to_owned(),
            lock_hash: lock_hash.to_vec(),
            sent_at_ns: now_ns,
            git_hash: proper_git_hash(&about.git_hash),
            started_at_ns: now_ns,
            builder_api: about.builder_api,
            follows_on_builders: about.follows_on_builders,
            nickname: about.nickname.clone(),
            client: CLIENT.to_owned(),
            is_able: Some(false),
            has_backup: None,
            has_promised: false,
            next_lock_hash: None,
            last_fork_epoch: None,
            sole_relays: Vec::new(),
            fork_gaps: 0,
            repaired_slot: None,
            moves_validators: true,
            makes_pq_keys: true,
            latest_fork: Some(eth::Fork::LATEST.number()),
            ability: Some(Ability::Waits),
            release: about.version.clone(),
        };
        LocalPeerInfo(Arc::new(Mutex::new(info)))
    }

    pub(crate) fn update<T>(&self, change: impl FnOnce(&mut PeerInfo) -> T) -> T {
        change(&mut self.0.lock())
    }

    /// Exports this node's own version, nickname and other details under `name`, in the same `app_peerinfo_*` metrics that describe its
    /// peers.
    pub(crate) fn show(&self, name: &str, metrics: &Metrics) {
        metrics.peer_info.show(name, &self.0.lock(), None);
    }

    fn now(&self) -> Frame {
        let mut info = self.0.lock();
        info.sent_at_ns = next_timestamp(info.sent_at_ns, now_ns());
        Frame::new(&info.encode())
    }
}

/// Returns the timestamp for the next report that this node sends its peers about itself. This is normally `now_ns`.
///
/// Peers order reports by timestamp, so if `now_ns` equals `previous_ns` or is less than 1 ms behind it, returns `previous_ns + 1`. A
/// larger step back is not corrected, because peers also use the timestamp to measure this node's clock offset.
fn next_timestamp(previous_ns: i64, now_ns: i64) -> i64 {
    const MAX_ADJUSTMENT_NS: i64 = 1_000_000;
    if (0..MAX_ADJUSTMENT_NS).contains(&(previous_ns - now_ns)) { previous_ns + 1 } else { now_ns }
}

/// Returns `hash` if it is 7 hex digits, and `unknown` otherwise. Peers reject anything else.
fn proper_git_hash(hash: &str) -> String {
    let proper = hash.len() == 7 && hash.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    if proper { hash } else { "unknown" }.to_owned()
}

/// Returns the current Unix time in nanoseconds.
pub(crate) fn now_ns() -> i64 {
    // A clock before 1970 or after 2262 is shown as 1970.
    let elapsed = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(elapsed.as_nanos()).unwrap_or(0)
}

/// Responds with this node's peer information. The request's content does not matter, and a write fails only if the peer is gone.
pub(crate) async fn respond(local_info: &LocalPeerInfo, stream: &mut Stream) {
    let _ = local_info.now().write(stream).await;
}

/// Decodes the information that a peer sends about itself in a peer info request, and emits it as an `Event::PeerAnnouncement`. A Phalanx
/// peer sends such a request when its ability to sign changes. A request that does not state this ability, such as Charon's, is ignored.
pub(crate) async fn receive_announcement(
    decoder: &Decoder,
    peer: PeerIndex,
    Received { bytes, reserved }: Received,
) -> Result<(), PeerFault> {
    let decoded = decoder.decode(peer, Class::PeerInfo, bytes, |_, bytes| PeerInfo::decode(bytes)).await?;
    if let Ok(info @ PeerInfo { ability: Some(_), .. }) = decoded {
        let event = Event::PeerAnnouncement { peer, info };
        decoder.event_queues.send(peer, Class::PeerInfo, event, Some(reserved)).await;
    }
    Ok(())
}

/// The task that requests one peer's information when it connects, and periodically after that.
pub(crate) struct PeerInfoClient {
    pub(crate) requester: Requester,
    pub(crate) peer_map: Arc<PeerMap>,
    pub(crate) local_info: LocalPeerInfo,
    pub(crate) connected: watch::Receiver<ConnectedPeers>,
    /// When this is notified, the node exchanges its version, cluster lock hash and status with the connected peers immediately, instead of
    /// at the next interval.
    pub(crate) refresh_peer_info: Arc<Notify>,
    pub(crate) shutdown: CancellationToken,
}

impl PeerInfoClient {
    pub(crate) async fn run(mut self) {
        let shutdown = self.shutdown.clone();
        shutdown.run_until_cancelled(self.query_periodically()).await;
    }

    async fn query_periodically(&mut self) {
        let mut shown: Option<PeerInfo> = None;
        let interval = self.requester.limits.peer_info_interval;
        let mut backoff = Backoff::new(INITIAL_BACKOFF, interval);
        let mut last_session = None;
        loop {
            let peer = self.requester.peer;
            let session = self.connected.wait_for(|peers| peers.contains_key(&peer)).await;
            let Ok(session) = session.map(|peers| peers.get(&peer).copied()) else { return };

            // What changes during the query has to cause another one.
            let refresh = Arc::clone(&self.refresh_peer_info).notified_owned();
            let has_response = self.query(&mut shown).await;

            // A peer that did not respond, or cannot perform its duties, is queried again sooner, with exponential backoff.
            let is_unable = shown.as_ref().is_some_and(|info| info.is_able == Some(false));
            if std::mem::replace(&mut last_session, session) != session {
                backoff = Backoff::new(INITIAL_BACKOFF, interval);
            }
            if has_response && !is_unable {
                // Only a new session shortens the interval again.
                backoff = Backoff::new(interval, interval);
            }

            let has_reconnected =
                self.connected.wait_for(|peers| peers.get(&peer).is_some_and(|now| Some(*now) != session));
            tokio::select! {
                _ = timeout(backoff.next_delay(), has_reconnected) => {}
                () = refresh => {}
            }
        }
    }

    /// Requests the peer's information once, emits it as a `PeerInfo` event, and updates the metrics. `shown` holds the information that
    /// the metrics currently show, and is replaced by the response. Returns true if the peer responded.
    async fn query(&self, shown: &mut Option<PeerInfo>) -> bool {
        let Requester { peer, event_queues, .. } = &self.requester;
        let begun = Instant::now();
        let Ok(response) = timeout(self.requester.limits.send_deadline, self.request()).await else {
            event_queues.report(*peer, PeerFault::Stalled(Class::PeerInfo));
            return false;
        };
        let has_response = response.is_ok();
        match response {
            Ok(info) => {
                let round_trip = begun.elapsed();
                let clock_offset_ns = clock_offset_ns(info.sent_at_ns, now_ns(), round_trip);
                self.peer_map.set_program(*peer, info.client == CLIENT);
                let before = self.peer_map.operator(*peer);
                self.peer_map.set_nickname(*peer, &info.nickname);
                let operator = self.peer_map.operator(*peer);
                if operator != before {
                    tracing::debug!(topic = "nickname", peer = operator, "Peer nickname received");
                }
                self.show(&info, clock_offset_ns, shown.replace(info.clone()));
                let event = Event::PeerInfo { peer: *peer, info, clock_offset_ns, round_trip };
                event_queues.send(*peer, Class::PeerInfo, event, None).await;
            }
            Err(RequestError::Peer(fault)) => event_queues.report(*peer, fault),
            Err(RequestError::Network(error)) => {
                tracing::debug!(peer = self.requester.name, %error, "Peer info request failed");
            }
        }
        has_response
    }

    async fn request(&self) -> Result<PeerInfo, RequestError> {
        let response = self.requester.request(|| self.local_info.now()).await?;
        decode_response(Class::PeerInfo, || PeerInfo::decode(&response))
    }

    fn show(&self, info: &PeerInfo, clock_offset_ns: i64, before: Option<PeerInfo>) {
        let Requester { name, metrics, .. } = &self.requester;
        let metrics = &metrics.peer_info;
        metrics.show(name, info, before.as_ref());
        let peer = Peer { peer: name.clone() };
        metrics.clock_offset.get_or_create(&peer).set(clock_offset_ns as f64 / 1e9);
        metrics.version_support.get_or_create(&peer).set(i64::from(info.is_supported()));
    }
}

/// Returns the peer's clock minus ours, assuming that the response took half of the round trip.
fn clock_offset_ns(sent_at_ns: i64, now_ns: i64, round_trip: Duration) -> i64 {
    let half = i64::try_from(round_trip.as_nanos() / 2).unwrap_or(i64::MAX);
    sent_at_ns.saturating_sub(now_ns.saturating_sub(half))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps_increase_on_a_coarse_clock_and_follow_one_that_is_set_back() {
        assert_eq!(next_timestamp(5, 9), 9);
        assert_eq!(next_timestamp(next_timestamp(9, 9), 9), 11);
        assert_eq!(next_timestamp(2_000_000, 9), 9);
    }

    #[test]
    fn the_responses_way_is_half_the_round_trip() {
        assert_eq!(clock_offset_ns(1_000, 1_300, Duration::from_nanos(400)), -100);
        assert_eq!(
            clock_offset_ns(i64::MIN, i64::MAX, Duration::MAX),
            i64::MIN,
            "absurd clocks do not overflow"
        );
    }

    #[test]
    fn an_invalid_git_hash_is_sent_as_unknown() {
        assert_eq!(proper_git_hash("0123abc"), "0123abc");
        for improper in ["", "0123ABC", "0123abcd", "main"] {
            assert_eq!(proper_git_hash(improper), "unknown");
        }
    }
}
