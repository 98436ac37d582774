//! Decides how far to trust the peers' claims about this node's earlier signatures. Up to f of the peers may lie.

use cluster::GroupKey;
use eth::Epoch;
use slashing::{AttestationEpochs, Behind, PreviousSignatures, Watermark};

use super::Trust;

impl Trust {
    /// Whether any peer reports that this node signed an attestation for the validator with an unconfirmed source epoch. A source epoch is
    /// confirmed if the ledger holds one that is at least as high, or if f + 1 peers report one that is at least as high.
    pub(super) fn has_unconfirmed_source(&self, validator: &Behind) -> bool {
        let ledger_source = validator.ledger.vote.map_or(Epoch(0), |vote| vote.source);
        let confirmed_source = ledger_source.max(self.agreed_source(&validator.key));
        let mut claimed_votes = self.claims.values().filter_map(|claim| claim.get(&validator.key)?.vote);
        claimed_votes.any(|vote| vote.source > confirmed_source)
    }

    /// Returns the validator's *floor*, its lower bound for signing, according to the peers' claims. `previous_bound` is the highest target
    /// and slot that an earlier process of this node can have signed.
    ///
    /// Any single peer can raise the target or the slot up to `previous_bound`. A higher value needs f + 1 peers.
    ///
    /// A false target epoch costs only one epoch of attestations. But a false source epoch would stop attestations until that epoch is
    /// final. So raising the source always needs f + 1 peers.
    pub(super) fn claimed_floor(&self, key: &GroupKey, previous_bound: PreviousSignatures) -> Watermark {
        let claims = || self.claims.values().filter_map(|claim| claim.get(key));
        let claimed_targets = claims().filter_map(|claim| claim.vote.map(|vote| vote.target)).collect();
        let claimed_slots = claims().filter_map(|claim| claim.block).collect();
        let believed_target = self.highest_believed(claimed_targets, previous_bound.last_target());
        let believed_slot = self.highest_believed(claimed_slots, previous_bound.last_slot());
        let vote =
            believed_target.map(|target| AttestationEpochs { source: self.agreed_source(key), target });
        Watermark { vote, block: believed_slot }
    }

    /// Returns the highest epoch or slot that this node believes it has signed, given the peers' reports in `claimed`. `limit` is the
    /// highest that an earlier process of this node could have signed. A single peer is believed up to `limit`. A higher value needs
    /// reports from f + 1 peers.
    fn highest_believed<T: Copy + Ord>(&self, claimed: Vec<T>, limit: T) -> Option<T> {
        let highest = *claimed.iter().max()?;
        let capped = highest.min(limit);
        match self.reached_by_honest_peer(claimed) {
            Some(confirmed) => Some(capped.max(confirmed)),
            None => Some(capped),
        }
    }

    /// Returns the highest source epoch that f + 1 peers claim for the validator. At least one of these peers is honest. With too few
    /// claims, returns epoch 0.
    fn agreed_source(&self, key: &GroupKey) -> Epoch {
        let sources = self.claims.values().filter_map(|claim| Some(claim.get(key)?.vote?.source));
        self.reached_by_honest_peer(sources.collect()).unwrap_or(Epoch(0))
    }

    /// Skips the f highest values, which may all be lies, and returns the next highest. An honest peer has claimed at least that value.
    fn reached_by_honest_peer<T: Ord>(&self, mut claimed: Vec<T>) -> Option<T> {
        claimed.sort_unstable();
        claimed.into_iter().rev().nth(self.size.faults)
    }
}
