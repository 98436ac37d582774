//! Decides how far to trust the peers' claims about this node's earlier signatures. Up to f of the peers may lie.

use cluster::GroupKey;
use eth::Epoch;
use slashing::{AttestationEpochs, Behind, PreviousSignatures, Watermark};

use super::Trust;

impl Trust {
    /// Whether any peer claims to have seen this node sign an attestation for `validator` with a higher source epoch than can be confirmed.
    ///
    /// The highest confirmed source is the greater of these:
    ///
    /// - The highest source in this node's slashing protection database.
    /// - The highest source that the claims of f + 1 peers reach. At most f peers are faulty, so one of them is honest.
    pub(super) fn has_unconfirmed_source(&self, validator: &Behind) -> bool {
        let ledger_source = validator.ledger.vote.map_or(Epoch(0), |vote| vote.source);
        let confirmed_source = ledger_source.max(self.agreed_source(&validator.key));
        let mut claimed_votes = self.claims.values().filter_map(|claim| claim.get(&validator.key)?.vote);
        claimed_votes.any(|vote| vote.source > confirmed_source)
    }

    /// Returns the epochs and block slot at or below which the validator must not sign (its *floor*), based on what peers claim to have
    /// seen this node sign.
    ///
    /// `previous_bound` has the latest epoch and slot that this node could have signed before it restarted. Up to f peers may lie, so:
    ///
    /// - A target epoch or slot up to `previous_bound` needs only one peer. A lie costs at most one epoch of attestations.
    /// - A later one needs f + 1 peers.
    /// - A source epoch always needs f + 1 peers. A lie would stop attestations until the chain justifies that epoch.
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

    /// Returns the highest believable value in `claimed`, the peers' reports of the last target epoch or block slot that this node signed.
    /// `None` if there are no reports.
    ///
    /// `limit` is the latest value that this node expects to have signed before it restarted. Up to `limit`, one report is enough. A higher
    /// value is believed only if f + 1 reports reach it, since at most f peers lie. With fewer, such a report counts as `limit`.
    fn highest_believed<T: Copy + Ord>(&self, claimed: Vec<T>, limit: T) -> Option<T> {
        let highest = *claimed.iter().max()?;
        let capped = highest.min(limit);
        match self.reached_by_honest_peer(claimed) {
            Some(confirmed) => Some(capped.max(confirmed)),
            None => Some(capped),
        }
    }

    /// Returns the highest attestation source epoch that this node has certainly signed for the validator, according to its peers. At least
    /// f + 1 peers must report that epoch or a higher one, where f is the number of faulty nodes tolerated. Returns epoch 0 if too few have
    /// reported.
    fn agreed_source(&self, key: &GroupKey) -> Epoch {
        let sources = self.claims.values().filter_map(|claim| Some(claim.get(key)?.vote?.source));
        self.reached_by_honest_peer(sources.collect()).unwrap_or(Epoch(0))
    }

    /// Given one reported epoch or slot per peer, returns the highest that an honest peer must have reported or exceeded. It skips as many
    /// of the highest reports as there may be faulty nodes, since those could all be lies. `None` if no report is left.
    fn reached_by_honest_peer<T: Ord>(&self, mut claimed: Vec<T>) -> Option<T> {
        claimed.sort_unstable();
        claimed.into_iter().rev().nth(self.size.faults)
    }
}
