//! Decides how far to trust the peers' claims about this node's earlier signatures. Up to f of the peers may lie.

use cluster::GroupKey;
use eth::Epoch;
use slashing::{AttestationEpochs, Behind, PreviousSignatures, Watermark};

use super::Trust;

impl Trust {
    /// Whether any peer claims that this node signed a higher source epoch for the validator than can be confirmed. The highest confirmed
    /// epoch is the ledger's, or the one backed by f + 1 peers if that is higher.
    pub(super) fn has_unconfirmed_source(&self, validator: &Behind) -> bool {
        let ledger_source = validator.ledger.vote.map_or(Epoch(0), |vote| vote.source);
        let confirmed_source = ledger_source.max(self.agreed_source(&validator.key));
        let mut claimed_votes = self.claims.values().filter_map(|claim| claim.get(&validator.key)?.vote);
        claimed_votes.any(|vote| vote.source > confirmed_source)
    }

    /// Returns the validator's *floor*, its lower bound for signing, according to the peers' claims.
    ///
    /// A single peer can raise the target epoch and the slot up to `previous_bound`, the highest that an earlier process of this node can
    /// have signed. A lie then costs at most one epoch of attestations. Higher values need f + 1 peers.
    ///
    /// Raising the source epoch always needs f + 1 peers. A false source would stop attestations until the chain finalizes that epoch.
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

    /// Decides which attestation target epoch or block slot to accept as the highest that this node has signed. `claimed` holds the values
    /// that the peers report. Returns `None` if it is empty.
    ///
    /// The result is the highest report, capped at `limit`, the expected upper bound on what an earlier process of this node signed. If f +
    /// 1 peers all report more than `limit`, the result is instead the highest value that f + 1 reports reach or exceed. At most f peers
    /// lie, so an honest peer has reported at least that value.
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
