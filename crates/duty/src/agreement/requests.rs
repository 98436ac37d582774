//! The requests for values in one instance: whom this node has asked, and whom it has answered.

use std::collections::BTreeMap;

use qbft::{Hash, PeerIndex, Time};

/// How often a node asks each peer for one value. A peer may have voted for a value before it had the value itself.
const PASSES: u8 = 3;

/// The pause after all peers have been asked in vain.
const BETWEEN_PASSES_MS: i64 = 1_000;

/// With this request for one value a peer is named as flooding. An honest peer's requests may arrive twice after a reconnection.
const TOO_MANY: u8 = 4 * PASSES;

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
    ask_at: Option<Time>,
    /// The peers that were asked in the current pass.
    asked: Vec<PeerIndex>,
    passes: u8,
}

/// The next step in the search for a value.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Search {
    /// Request the value from this peer.
    Ask(PeerIndex),
    /// These peers were all asked once, and none has sent the value.
    Unanswered(Vec<PeerIndex>),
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
        self.wanted.entry(hash).or_insert_with(|| Wanted { ask_at: Some(at), ..Wanted::default() });
    }

    pub(crate) fn is_wanted(&self, hash: &Hash) -> bool {
        self.wanted.contains_key(hash)
    }

    /// Ends the search for the values that are not to be kept.
    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&Hash) -> bool) {
        self.wanted.retain(|hash, _| keep(hash));
    }

    /// Moves the first requests to now, because waiting has not brought the values.
    pub(crate) fn hurry(&mut self, now: Time) {
        for wanted in self.wanted.values_mut().filter(|wanted| wanted.asked.is_empty() && wanted.passes == 0)
        {
            wanted.ask_at = Some(now);
        }
    }

    /// The values for which the next peer is to be asked.
    pub(crate) fn due(&self, now: Time) -> Vec<Hash> {
        let is_due = |wanted: &Wanted| wanted.ask_at.is_some_and(|at| at <= now);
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
        if let Some(peer) = candidates.iter().find(|peer| !wanted.asked.contains(peer)) {
            wanted.asked.push(*peer);
            wanted.ask_at = Some(again_at);
            return Search::Ask(*peer);
        }
        wanted.passes = wanted.passes.saturating_add(1);
        wanted.ask_at = (wanted.passes < PASSES).then_some(now.plus_ms(BETWEEN_PASSES_MS));
        let asked = std::mem::take(&mut wanted.asked);
        if wanted.passes == 1 { Search::Unanswered(asked) } else { Search::Wait }
    }

    /// Lets requests to and from the peer begin anew, since they or their answers may have been lost with the last connection.
    pub(crate) fn reconnect(&mut self, peer: PeerIndex, now: Time) {
        self.received.retain(|(from, _), _| *from != peer);
        for wanted in self.wanted.values_mut() {
            wanted.asked.retain(|asked| *asked != peer);
            wanted.ask_at.get_or_insert(now);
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
        self.wanted.values().filter_map(|wanted| wanted.ask_at).min()
    }
}
