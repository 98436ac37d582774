//! The requests for values in one instance: whom this node has asked, and whom it has answered.

use std::collections::BTreeMap;

use qbft::{Hash, PeerIndex, Time};

/// How often a node asks each peer for one value. A peer may have voted for a value before it had the value itself.
const PASSES: u8 = 3;

/// The pause after all peers have been asked in vain.
const BETWEEN_PASSES_MS: i64 = 1_000;

/// With this request for one value a peer is named as flooding. An honest peer searches once before the decision and once after it, and
/// its requests may arrive twice after a reconnection.
const TOO_MANY: u8 = 8 * PASSES;

/// The requests of one instance. Both maps are bounded by the values that the instance's votes may name.
#[derive(Debug, Default)]
pub(crate) struct ValueRequests {
    wanted: BTreeMap<Hash, Wanted>,
    /// How often each peer has requested each value on its current connection.
    received: BTreeMap<(PeerIndex, Hash), u8>,
}

#[derive(Debug, Default)]
struct Wanted {
    /// When to ask the next peer. `None` once all passes are over.
    retry_at: Option<Time>,
    /// The peers that were asked in the current pass.
    requested: Vec<PeerIndex>,
    passes: u8,
}

/// The next step in the search for a value.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Search {
    /// Request the value from this peer.
    Request(PeerIndex),
    /// These peers were all asked once, and none has sent the value.
    NoResponse(Vec<PeerIndex>),
    /// Nothing is to be done now.
    Wait,
}

/// What to do with a peer's request.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Reply {
    Send,
    Ignore,
    NameAsFlooding,
}

impl ValueRequests {
    /// Plans the first request for the value, unless the value is wanted already.
    pub(crate) fn want(&mut self, hash: Hash, at: Time) {
        self.wanted.entry(hash).or_insert_with(|| Wanted { retry_at: Some(at), ..Wanted::default() });
    }

    pub(crate) fn is_wanted(&self, hash: &Hash) -> bool {
        self.wanted.contains_key(hash)
    }

    /// Ends the search for the values that are not to be kept.
    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&Hash) -> bool) {
        self.wanted.retain(|hash, _| keep(hash));
    }

    /// Ends the search for all values but the decided one. If peers were asked for that one in vain, its search may begin anew, since f + 1
    /// honest nodes have it now.
    pub(crate) fn keep_only(&mut self, decided: Hash) {
        self.wanted.retain(|hash, wanted| *hash == decided && wanted.passes == 0);
    }

    /// The values that are in their first pass, each with the peers whose time to answer is over.
    pub(crate) fn overdue(&self) -> impl Iterator<Item = (Hash, &[PeerIndex])> {
        let first = self.wanted.iter().filter(|(_, wanted)| wanted.passes == 0);
        first.filter_map(|(hash, wanted)| Some((*hash, wanted.requested.split_last()?.1)))
    }

    /// Moves the first requests to now, because waiting has not brought the values.
    pub(crate) fn hurry(&mut self, now: Time) {
        for wanted in
            self.wanted.values_mut().filter(|wanted| wanted.requested.is_empty() && wanted.passes == 0)
        {
            wanted.retry_at = Some(now);
        }
    }

    /// The values for which the next peer is to be asked.
    pub(crate) fn due(&self, now: Time) -> Vec<Hash> {
        let is_due = |wanted: &Wanted| wanted.retry_at.is_some_and(|at| at <= now);
        self.wanted.iter().filter(|(_, wanted)| is_due(wanted)).map(|(hash, _)| *hash).collect()
    }

    /// Chooses the first of the candidates that was not asked in this pass. The next one is due at `again_at`.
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
            // The last pass stays open, so that only a peer which connects again is asked once more.
            wanted.retry_at = None;
            Vec::new()
        };
        if wanted.passes == 1 { Search::NoResponse(requested) } else { Search::Wait }
    }

    /// Lets requests to and from the peer begin anew, since they or their answers may have been lost with the last connection.
    pub(crate) fn reconnect(&mut self, peer: PeerIndex, now: Time) {
        self.received.retain(|(from, _), _| *from != peer);
        for wanted in self.wanted.values_mut() {
            wanted.requested.retain(|requested| *requested != peer);
            wanted.retry_at.get_or_insert(now);
        }
    }

    /// Counts a peer's request for a value that this node has.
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

    /// Searches whenever that is due. Returns whom this node asks, and after how many milliseconds.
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
