//! Detects peers that are frozen or cut off while their connections are still open.
//!
//! Unless it has announced a pause, a peer gives a sign of life each second: a status message, or else a ping response. The network layer
//! closes a connection only after several pings have timed out, which takes longer than a slot.

use std::collections::BTreeMap;
use std::time::Duration;

use duty::Time;
use qbft::PeerIndex;

/// The interval between two checks for the peers' signs of life.
pub const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A peer counts as silent after this many polls without a new response. Counting polls rather than seconds keeps a node that was itself
/// frozen from blaming its peers.
const SILENT_AFTER: u8 = 5;

/// Tracks which connected peers are responding.
#[derive(Debug, Default)]
pub struct Liveness(BTreeMap<PeerIndex, Link>);

#[derive(Clone, Copy, Debug)]
struct Link {
    responses: u64,
    quiet_looks: u8,
    since: Time,
}

impl Liveness {
    /// Records one liveness poll of the connected peers. Each peer comes with the total number of status messages and ping responses that
    /// it has sent so far.
    pub fn look(&mut self, connected: impl Iterator<Item = (PeerIndex, u64)>, now: Time) {
        let link = |(peer, responses)| {
            let link = match self.0.get(&peer).copied() {
                // A peer that has never responded may not support pings.
                Some(link) if link.responses == responses && responses > 0 => {
                    Link { quiet_looks: link.quiet_looks.saturating_add(1), ..link }
                }
                Some(link) if link.quiet_looks < SILENT_AFTER => Link { responses, quiet_looks: 0, ..link },
                _ => Link { responses, quiet_looks: 0, since: now },
            };
            (peer, link)
        };
        self.0 = connected.map(link).collect();
    }

    /// Keeps the polls so far from counting against a peer that is in an announced pause.
    pub fn excuse(&mut self, peer: PeerIndex) {
        self.0.entry(peer).and_modify(|link| link.quiet_looks = 0);
    }

    /// Whether the peer is connected and has recently sent a status message or a ping response.
    pub(crate) fn is_responding(&self, peer: PeerIndex) -> bool {
        self.0.get(&peer).is_some_and(|link| link.quiet_looks < SILENT_AFTER)
    }

    /// Returns the time since which a connected peer has been responding without interruption, or `None` if it is silent.
    pub(crate) fn responsive_since(&self, peer: PeerIndex, now: Time) -> Option<Time> {
        match self.0.get(&peer) {
            Some(link) if link.quiet_looks >= SILENT_AFTER => None,
            Some(link) => Some(link.since),
            None => Some(now),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(responses: &[u64]) -> Option<i64> {
        let (mut liveness, peer) = (Liveness::default(), PeerIndex(1));
        for (second, responses) in (0..).zip(responses) {
            liveness.look([(peer, *responses)].into_iter(), Time(second));
        }
        liveness.responsive_since(peer, Time(99)).map(|since| since.0)
    }

    #[test]
    fn a_silent_or_disconnected_peer_is_not_responding() {
        let (mut liveness, peer) = (Liveness::default(), PeerIndex(1));
        assert!(!liveness.is_responding(peer));

        let mut look = |responses| {
            liveness.look([(peer, responses)].into_iter(), Time(0));
            liveness.is_responding(peer)
        };
        assert_eq!([1, 1, 1, 1, 1, 1, 2].map(&mut look), [true, true, true, true, true, false, true]);
    }

    #[test]
    fn a_peer_is_silent_after_five_checks_without_a_response_and_back_with_the_next() {
        assert_eq!(after(&[1, 2, 2, 2, 2, 2]), Some(0));
        assert_eq!(after(&[1, 2, 2, 2, 2, 2, 2]), None);
        assert_eq!(after(&[1, 2, 2, 2, 2, 2, 2, 3]), Some(7));
        assert_eq!(after(&[0; 9]), Some(0), "it may not know pings");
    }
}
