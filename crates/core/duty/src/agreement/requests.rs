//! Tracks the requests for missing values in one consensus instance: those sent to peers, and those received from them.

use std::collections::BTreeMap;

use qbft::{Hash, PeerIndex, Time};

/// How many times a node requests one value from each peer. A peer may have voted for a value before it had the value itself.
const PASSES: u8 = 3;

/// How long to wait before requesting a missing consensus value again, after every peer was asked in turn and none returned it.
const BETWEEN_PASSES_MS: i64 = 1_000;

/// A peer that requests one value this many times is reported as flooding.
///
/// An honest peer asks each node up to `PASSES` times before the decision, and as often after it. Its requests may arrive twice after a
/// reconnection. That makes 4 × `PASSES`, and the limit is twice that.
const TOO_MANY: u8 = 8 * PASSES;

/// Tracks one consensus instance's requests for missing values, both to and from peers. Its size is bounded by the number of values that
/// the instance's votes may refer to.
#[derive(Debug, Default)]
pub(crate) struct ValueRequests {
    wanted: BTreeMap<Hash, Wanted>,
    /// How often each peer has requested each value on its current connection.
    received: BTreeMap<(PeerIndex, Hash), u8>,
}

#[derive(Debug, Default)]
struct Wanted {
    /// When to request this missing consensus value from the next peer. `None` once the peers have each been asked `PASSES` times.
    retry_at: Option<Time>,
    /// The peers that have been asked for the missing value in the current pass. A pass asks each peer once, in turn.
    requested: Vec<PeerIndex>,
    passes: u8,
}

/// The next step in fetching a missing value from peers.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Search {
    /// Ask this peer for the missing consensus value.
    Request(PeerIndex),
    /// The value was requested once from each of these peers, and none has sent it.
    NoResponse(Vec<PeerIndex>),
    /// No request for the missing value is due yet.
    Wait,
}

/// How to handle a peer's request for a value.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Reply {
    Send,
    Ignore,
    NameAsFlooding,
}

impl ValueRequests {
    /// Schedules the first request for the value at `at`, unless the value is already being fetched.
    pub(crate) fn want(&mut self, hash: Hash, at: Time) {
        self.wanted.entry(hash).or_insert_with(|| Wanted { retry_at: Some(at), ..Wanted::default() });
    }

    pub(crate) fn is_wanted(&self, hash: &Hash) -> bool {
        self.wanted.contains_key(hash)
    }

    /// Stops fetching the values for which `keep` returns false.
    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&Hash) -> bool) {
        self.wanted.retain(|hash, _| keep(hash));
    }

    /// Stops fetching all values except the decided one.
    ///
    /// If every peer has already been asked for the decided value without success, that search is reset so that it can start over. Another
    /// attempt is worthwhile, because after a decision f + 1 honest nodes have the value.
    pub(crate) fn keep_only(&mut self, decided: Hash) {
        self.wanted.retain(|hash, wanted| *hash == decided && wanted.passes == 0);
    }

    /// Returns each missing value, with the peers that were asked for it and have not delivered it in time. Omits a value once every peer
    /// has been asked for it without success.
    pub(crate) fn overdue(&self) -> impl Iterator<Item = (Hash, &[PeerIndex])> {
        let first = self.wanted.iter().filter(|(_, wanted)| wanted.passes == 0);
        first.filter_map(|(hash, wanted)| Some((*hash, wanted.requested.split_last()?.1)))
    }

    /// Makes the first request for each missing value due at `now`. Call this when there is no point in waiting any longer for the values
    /// to arrive unrequested.
    pub(crate) fn hurry(&mut self, now: Time) {
        for wanted in
            self.wanted.values_mut().filter(|wanted| wanted.requested.is_empty() && wanted.passes == 0)
        {
            wanted.retry_at = Some(now);
        }
    }

    /// Returns the hashes of the missing values that should be requested from another peer now.
    pub(crate) fn due(&self, now: Time) -> Vec<Hash> {
        let is_due = |wanted: &Wanted| wanted.retry_at.is_some_and(|at| at <= now);
        self.wanted.iter().filter(|(_, wanted)| is_due(wanted)).map(|(hash, _)| *hash).collect()
    }

    /// Chooses the peer to ask next for the missing value `hash`: the first of `candidates` that has not been asked in the current pass
    /// over the peers. The request to the following peer is due at `again_at`.
    pub(crate) fn search(
        &mut self,
        hash: &Hash,
        candidates: &[PeerIndex],
        now: Time,
        again_at: Time,
    ) -> Search {
        let Some(wanted) = self.wanted.get_mut(hash) else { return Search::Wait };
        if let Some(peer) = candidates.iter().find(|peer| !wanted.requested.contains(peer)) {
            wanted.requested.push(*peer);
            wanted.retry_at = Some(again_at);
            return Search::Request(*peer);
        }
        wanted.passes = wanted.passes.saturating_add(1);
        let requested = if wanted.passes < PASSES {
            wanted.retry_at = Some(now.plus_ms(BETWEEN_PASSES_MS));
            std::mem::take(&mut wanted.requested)
        } else {
            // The last pass stays open, so that only a peer that reconnects is queried once more.
            wanted.retry_at = None;
            Vec::new()
        };
        if wanted.passes == 1 { Search::NoResponse(requested) } else { Search::Wait }
    }

    /// Resets the requests to and from the peer, because they or their responses may have been lost with the previous connection.
    pub(crate) fn reconnect(&mut self, peer: PeerIndex, now: Time) {
        self.received.retain(|(from, _), _| *from != peer);
        for wanted in self.wanted.values_mut() {
            wanted.requested.retain(|requested| *requested != peer);
            wanted.retry_at.get_or_insert(now);
        }
    }

    /// Counts a peer's request for a value that this node has, and returns how to handle it.
    pub(crate) fn reply(&mut self, peer: PeerIndex, hash: Hash) -> Reply {
        let count = self.received.entry((peer, hash)).or_default();
        *count = count.saturating_add(1);
        match *count {
            ..=PASSES => Reply::Send,
            TOO_MANY => Reply::NameAsFlooding,
            _ => Reply::Ignore,
        }
    }

    pub(crate) fn deadline(&self) -> Option<Time> {
        self.wanted.values().filter_map(|wanted| wanted.retry_at).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VALUE: Hash = Hash([1; 32]);
    const PEERS: [PeerIndex; 2] = [PeerIndex(2), PeerIndex(1)];

    /// Runs each search step when it is due. Returns which peers this node queries, and after how many milliseconds.
    fn search_to_the_end(requests: &mut ValueRequests) -> Vec<(i64, u8)> {
        let mut requested = Vec::new();
        while let Some(now) = requests.deadline() {
            assert_eq!((requests.due(Time(now.0 - 1)), requests.due(now)), (vec![], vec![VALUE]));
            if let Search::Request(peer) = requests.search(&VALUE, &PEERS, now, now.plus_ms(100)) {
                requested.push((now.0 / 1_000_000, peer.0));
            }
        }
        requested
    }

    fn wanting() -> ValueRequests {
        let mut requests = ValueRequests::default();
        requests.want(VALUE, Time(0));
        requests
    }

    #[test]
    fn each_peer_is_queried_three_times_and_one_after_the_other() {
        let expected = [(0, 2), (100, 1), (1_200, 2), (1_300, 1), (2_400, 2), (2_500, 1)];
        assert_eq!(search_to_the_end(&mut wanting()), expected);
    }

    #[test]
    fn only_the_first_pass_reports_who_has_not_responded() {
        let mut requests = wanting();
        let mut search = || requests.search(&VALUE, &PEERS[..1], Time(0), Time(0));
        let send = || Search::Request(PEERS[0]);
        assert_eq!(
            [(); 4].map(|()| search()),
            [send(), Search::NoResponse(vec![PEERS[0]]), send(), Search::Wait]
        );
    }

    #[test]
    fn after_the_last_pass_only_a_peer_that_connects_again_is_queried() {
        let mut requests = wanting();
        search_to_the_end(&mut requests);
        requests.reconnect(PeerIndex(1), Time(0).plus_ms(9_000));
        assert_eq!(search_to_the_end(&mut requests), [(9_000, 1)]);
    }

    #[test]
    fn a_decision_renews_a_search_that_was_in_vain() {
        let mut requests = wanting();
        search_to_the_end(&mut requests);
        requests.keep_only(VALUE);
        requests.want(VALUE, Time(0));
        assert_eq!(search_to_the_end(&mut requests).len(), 6);
    }

    #[test]
    fn a_peer_gets_a_value_three_times_on_a_connection_and_is_named_once() {
        let mut requests = ValueRequests::default();
        let replies: Vec<Reply> = (0..1_000).map(|_| requests.reply(PEERS[0], VALUE)).collect();
        let count = |reply: Reply| replies.iter().filter(|one| **one == reply).count();
        assert_eq!((count(Reply::Send), count(Reply::NameAsFlooding)), (3, 1));
        assert_eq!(requests.reply(PEERS[1], VALUE), Reply::Send);
        requests.reconnect(PEERS[0], Time(0));
        assert_eq!(requests.reply(PEERS[0], VALUE), Reply::Send);
    }
}
