//! The *gap check*: a node that has not attested for two epochs makes sure that nobody else has taken over, before it signs again.
//!
//! The rollback check only asks peers, so a group of outdated nodes would vouch for each other. After a gap, a node therefore signs
//! attestations and blocks only if f + 1 peers are signing, or if recent blocks have no attestation from its validators
//! (docs/protocol/second-signer.md).
//!
//! From Izar on, most validators attest only every few hours. An epoch in which a running node has had no attester then adds nothing to a
//! gap, and a search proves something only once it has covered a duty.

use std::collections::BTreeMap;

use eth::Epoch;
use qbft::PeerIndex;

use crate::Reason;
use crate::balances::{BalanceHistory, Balances};

/// A signer that attested in an epoch may sign for so many more epochs without a check. So whoever finds its attestation waits that long.
const GRACE_EPOCHS: u64 = 2;

/// For how many epochs duties wait for a new block, if the search only finds an old head. The chain may be waiting for these validators.
const SEARCH_TIMEOUT_EPOCHS: u64 = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GapWait {
    /// The validators have attested without this node.
    Attested {
        epoch: Epoch,
        /// The epoch from which the node will sign, unless it finds another attestation.
        until: Epoch,
    },
    /// No beacon node has served the recent blocks.
    Unsearched,
    /// From Izar on: recent blocks show nothing, because none of the validators has had to attest. The node lets one duty pass.
    AwaitsDuty,
}

impl GapWait {
    pub(crate) fn reason(self) -> Reason {
        match self {
            GapWait::Attested { .. } => Reason::AttestedElsewhere,
            GapWait::Unsearched => Reason::BlocksUnsearched,
            GapWait::AwaitsDuty => Reason::AwaitsDuty,
        }
    }
}

#[derive(Debug)]
pub(crate) struct GapCheck {
    faults: usize,
    last_attested: Option<Epoch>,
    /// The latest epoch in which each peer has sent a valid partial signature of an attestation or a block.
    signing_peers: BTreeMap<PeerIndex, Epoch>,
    /// The latest epoch for which a block includes an attestation from one of the validators.
    last_on_chain: Option<Epoch>,
    /// The first and the last epoch of the current run of duties that have waited for the block search.
    unsearched: Option<(Epoch, Epoch)>,
    /// Whether the latest search has found a head, however old.
    is_search_served: bool,
    balances: BalanceHistory,
    /// The epoch from which a gap counts. From Izar on, it can be later than `last_attested`.
    watched: Option<Epoch>,
    /// The first epoch of Izar.
    rests_from: Option<Epoch>,
    /// Whether no search runs, because no validator attests around this epoch.
    pub(crate) is_search_idle: bool,
}

impl GapCheck {
    pub(crate) fn new(last_attested: Option<Epoch>, faults: usize) -> GapCheck {
        GapCheck {
            faults,
            last_attested,
            signing_peers: BTreeMap::new(),
            last_on_chain: None,
            unsearched: None,
            is_search_served: false,
            balances: BalanceHistory::default(),
            watched: last_attested,
            rests_from: None,
            is_search_idle: false,
        }
    }

    /// `watched` is what the previous run has stored.
    pub(crate) fn with_resting(self, rests_from: Option<Epoch>, watched: Option<Epoch>) -> GapCheck {
        GapCheck { rests_from, watched: self.watched.max(watched), ..self }
    }

    /// Notes that no validator has had to attest in `epoch`. Returns the new start of a gap, unless there is one already.
    pub(crate) fn note_resting(&mut self, epoch: Epoch) -> Option<Epoch> {
        let watched = self.watched.filter(|watched| *watched < epoch && epoch < end_of_grace(*watched))?;
        self.watched = Some(Epoch(watched.0 + 1));
        self.watched
    }

    /// Notes that a current search has covered a duty. From Izar on, that ends the gap unless the validators have attested.
    pub(crate) fn note_searched_duty(&mut self, now: Epoch) -> bool {
        let ends_gap = self.may_rest(now) && self.has_gap(now) && self.attested_elsewhere(now).is_none();
        if ends_gap {
            self.watched = Some(now);
        }
        ends_gap
    }

    fn may_rest(&self, epoch: Epoch) -> bool {
        self.rests_from.is_some_and(|first| first <= epoch)
    }

    fn has_gap(&self, now: Epoch) -> bool {
        self.watched.is_none_or(|last| now >= end_of_grace(last))
    }

    /// The node's own last attestation must not hold back a late duty, which it could have signed on time without a check.
    fn attested_elsewhere(&self, duty_epoch: Epoch) -> Option<GapWait> {
        let epoch = self
            .last_on_chain
            .filter(|epoch| Some(*epoch) > self.last_attested && duty_epoch < end_of_grace(*epoch))?;
        Some(GapWait::Attested { epoch, until: end_of_grace(epoch) })
    }

    pub(crate) fn note_attested(&mut self, epoch: Epoch) {
        self.last_attested = self.last_attested.max(Some(epoch));
        self.watched = self.watched.max(Some(epoch));
        self.unsearched = None;
    }

    pub(crate) fn note_signing_peer(&mut self, peer: PeerIndex, epoch: Epoch) {
        let latest = self.signing_peers.entry(peer).or_insert(epoch);
        *latest = epoch.max(*latest);
    }

    pub(crate) fn are_peers_signing_in(&self, epoch: Epoch) -> bool {
        self.signing_peers.values().filter(|signed| **signed == epoch).count() > self.faults
    }

    pub(crate) fn note_on_chain(&mut self, epoch: Epoch) {
        self.last_on_chain = self.last_on_chain.max(Some(epoch));
    }

    /// Records that a duty is waiting for the block search. The timeout runs only while duties wait, so that it cannot expire during an
    /// outage of the beacon node.
    pub(crate) fn note_unsearched(&mut self, now: Epoch) {
        self.unsearched = Some((self.unsearched_since(now), now));
    }

    pub(crate) fn note_search(&mut self, is_served: bool, is_current: bool) {
        self.is_search_served = is_served;
        if is_current || !is_served {
            self.unsearched = None;
        }
    }

    pub(crate) fn is_search_served(&self) -> bool {
        self.is_search_served
    }

    pub(crate) fn note_balances(&mut self, now: Epoch, balances: Balances) {
        self.balances.note(now, balances);
    }

    /// Whether signing depends on the chain: the node has a gap, and too few peers are signing.
    pub(crate) fn needs_search(&self, now: Epoch) -> bool {
        let is_signing = |signed: &&Epoch| signed.0.saturating_add(1) >= now.0;
        self.has_gap(now) && self.signing_peers.values().filter(is_signing).count() <= self.faults
    }

    /// Returns why the node must not sign a duty of `duty_epoch` yet. `is_searched` says whether the block search is up to date.
    pub(crate) fn wait(&self, duty_epoch: Epoch, now: Epoch, is_searched: bool) -> Option<GapWait> {
        if !self.needs_search(now) {
            return None;
        }

        if let Some(wait) = self.attested_elsewhere(duty_epoch) {
            return Some(wait);
        }

        let is_quiet = match self.is_search_served {
            true => now.0 >= self.unsearched_since(now).0.saturating_add(SEARCH_TIMEOUT_EPOCHS),
            false => self.balances.shows_no_signer(now),
        };
        if self.may_rest(now) && !is_quiet && (is_searched || self.is_search_idle) {
            return Some(GapWait::AwaitsDuty);
        }
        (!is_searched && !is_quiet).then_some(GapWait::Unsearched)
    }

    fn unsearched_since(&self, now: Epoch) -> Epoch {
        match self.unsearched {
            Some((first, last)) if now.0 <= last.0.saturating_add(SEARCH_TIMEOUT_EPOCHS) => first,
            _ => now,
        }
    }
}

/// Returns the first epoch in which a signer that last attested in `epoch` has a gap.
fn end_of_grace(epoch: Epoch) -> Epoch {
    Epoch(epoch.0.saturating_add(GRACE_EPOCHS + 1))
}
