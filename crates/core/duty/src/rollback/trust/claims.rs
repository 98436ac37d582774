//! Decides how far to trust the peers' claims about this node's earlier signatures. Up to f of the peers may lie.

use cluster::GroupKey;
use eth::Epoch;
use slashing::{AttestationEpochs, Behind, PreviousSignatures, Watermark};

use super::Trust;

impl Trust {
    /// Whether a peer claims that this node signed an attestation for `validator` with a source epoch that nothing else confirms.
    ///
    /// A claimed source epoch is confirmed in either of these cases:
    ///
    /// - This node's slashing DB has that source epoch or a higher one.
    /// - At least f + 1 peers claim that source epoch or a higher one. Only f peers can be faulty, so an honest peer is among the
    ///   claimants.
    pub(super) fn has_unconfirmed_source(&self, validator: &Behind) -> bool {
        let ledger_source = validator.ledger.vote.map_or(Epoch(0), |vote| vote.source);
        let confirmed_source = ledger_source.max(self.agreed_source(&validator.key));
        let mut claimed_votes = self.claims.values().filter_map(|claim| claim.get(&validator.key)?.vote);
        claimed_votes.any(|vote| vote.source > confirmed_source)
    }

    /// Returns the validator's lower bound for signing (*floor*), computed from the epochs and slots that peers claim to have seen this
    /// node sign.
    ///
    /// Up to f peers may lie, and a floor that is too high blocks duties. So the more harm a false claim could do, the more peers must make
    /// the claim:
    ///
    /// - One peer can raise the target epoch or slot as far as `previous_bound`, the highest that this node could have signed before it
    ///   restarted. If the claim is false, at most one epoch of attestations is lost.
    /// - Raising either beyond `previous_bound` takes f + 1 peers.
    /// - Raising the source epoch always takes f + 1 peers. A false source epoch would stop attestations until the chain justifies that
    ///   epoch.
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
