//! Tracks requests for consensus values, such as blocks or attestation data, that a node knows only by the hash in a consensus message.
//! Covers one duty's requests to peers and from them.

use std::collections::BTreeMap;

use qbft::{Hash, PeerIndex, Time};

/// How many times a node asks each peer for a consensus value, such as a block, of which it has only the hash. Once is not enough, because
/// a peer may have voted for the hash before it received the value.
const PASSES: u8 = 3;

/// How long to wait before requesting a missing consensus value again, after every peer was asked in turn and none returned it.
const BETWEEN_PASSES_MS: i64 = 1_000;

/// A peer that requests the same consensus value (such as a block) this many times on one connection is reported as flooding.
///
/// An honest peer asks each node up to `PASSES` times before consensus decides, and as often again afterwards. A reconnection can duplicate
/// each request, which makes 4 × `PASSES`. The limit is twice that.
const TOO_MANY: u8 = 8 * PASSES;

/// Tracks one duty's requests, to and from peers, for consensus values (such as blocks) that a node knows only by hash. Memory use is
/// bounded, because a duty's consensus messages may refer to only a limited number of hashes.
#[derive(Debug, Default)]
pub(crate) struct ValueRequests {
    wanted: BTreeMap<Hash, Wanted>,
    /// How many times each peer has requested each consensus value (such as a block) on its current connection. Used to detect flooding.
    received: BTreeMap<(PeerIndex, Hash), u8>,
}

#[derive(Debug, Default)]
struct Wanted {
    /// When to ask the next peer for the consensus value, such as a block, of which this node has only the hash. `None` once every peer has
    /// been asked the maximum number of times (`PASSES`).
    retry_at: Option<Time>,
    /// The peers that have been asked, in the current pass, for the consensus value (such as a block) of which this node has only the hash.
    /// A pass asks each peer once, in turn.
    requested: Vec<PeerIndex>,
    passes: u8,
}

/// The next step in fetching a consensus value, such as a block, from peers when this node has only its hash.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Search {
    /// Ask this peer for the missing consensus value.
    Request(PeerIndex),
    /// Each of these peers was asked once for the data behind a hash in a consensus message, and none has sent it.
    NoResponse(Vec<PeerIndex>),
    /// There is nobody to ask for the value right now. The search is pausing before it asks all peers again, has given up, or was
    /// cancelled.
    Wait,
}

/// How to handle a peer's request for the data, such as a block, behind a hash in a consensus message.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Reply {
    Send,
    Ignore,
    NameAsFlooding,
}

impl ValueRequests {
    /// Starts fetching the consensus value (such as a block) with this `hash` from peers. The first request is due at `at`. Does nothing if
    /// it is already being fetched.
    pub(crate) fn want(&mut self, hash: Hash, at: Time) {
        self.wanted.entry(hash).or_insert_with(|| Wanted { retry_at: Some(at), ..Wanted::default() });
    }

    pub(crate) fn is_wanted(&self, hash: &Hash) -> bool {
        self.wanted.contains_key(hash)
    }

    /// Calls `keep` with the hash of each value that is being fetched from peers. Stops fetching the value if `keep` returns false.
    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&Hash) -> bool) {
        self.wanted.retain(|hash, _| keep(hash));
    }

    /// Stops fetching consensus values (such as blocks) from peers, except the one that consensus has decided on, whose hash is `decided`.
    ///
    /// If every peer has already been asked for that value without success, its search is reset so that it can start over. Another attempt
    /// is worthwhile, because a decision means that several honest nodes have the value: f + 1, where f is the number of faulty nodes
    /// tolerated.
    pub(crate) fn keep_only(&mut self, decided: Hash) {
        self.wanted.retain(|hash, wanted| *hash == decided && wanted.passes == 0);
    }

    /// Returns the peers that were too slow to deliver a consensus value (such as a block), grouped by the value's hash.
    ///
    /// Peers are asked one at a time, so these are all the peers asked so far except the latest. The list is empty if only one has been
    /// asked. A value is omitted before its first request, and once every peer has been asked without success.
    pub(crate) fn overdue(&self) -> impl Iterator<Item = (Hash, &[PeerIndex])> {
        let first = self.wanted.iter().filter(|(_, wanted)| wanted.passes == 0);
        first.filter_map(|(hash, wanted)| Some((*hash, wanted.requested.split_last()?.1)))
    }

    /// Cancels the delay before this node first asks a peer for each missing consensus value, such as a block. Values that have already
    /// been requested are not affected.
    ///
    /// The first request can be delayed because the value may arrive without it. Call this when that is no longer expected.
    pub(crate) fn hurry(&mut self, now: Time) {
        for wanted in
            self.wanted.values_mut().filter(|wanted| wanted.requested.is_empty() && wanted.passes == 0)
        {
            wanted.retry_at = Some(now);
        }
    }

    /// Returns the hashes of the missing consensus values, such as blocks, for which a request is due at `now`. Peers are asked for a value
    /// one at a time, so a further request falls due when the previous peer has not delivered.
    pub(crate) fn due(&self, now: Time) -> Vec<Hash> {
        let is_due = |wanted: &Wanted| wanted.retry_at.is_some_and(|at| at <= now);
        self.wanted.iter().filter(|(_, wanted)| is_due(wanted)).map(|(hash, _)| *hash).collect()
    }

    /// Chooses the next peer to ask for the consensus value (such as a block) with this `hash`. The `candidates` are asked one at a time,
    /// in order, and the next one's turn comes at `again_at`.
    ///
    /// Once all have been asked, the search pauses and starts over, until each has been asked `PASSES` times.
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

    /// Forgets which consensus values this node and `peer` have requested from each other, so that both can request them again. The
    /// requests or their responses may have been lost with the previous connection.
    pub(crate) fn reconnect(&mut self, peer: PeerIndex, now: Time) {
        self.received.retain(|(from, _), _| *from != peer);
        for wanted in self.wanted.values_mut() {
            wanted.requested.retain(|requested| *requested != peer);
            wanted.retry_at.get_or_insert(now);
        }
    }

    /// Decides how to handle a peer's request for the consensus value (such as a block) with this `hash`, which this node has. Counts the
    /// request, so that a peer that repeats it too often is ignored and eventually reported as flooding.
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
