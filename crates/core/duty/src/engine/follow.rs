//! Infers a consensus decision from peers' partial signatures (docs/decisions/0015-signatures-show-a-decision.md).
//!
//! A Charon node leaves a consensus instance as soon as it has decided. It drops its unsent votes and no longer responds to ROUND_CHANGE,
//! so this node may never get its COMMIT. If a second peer fails, the remaining COMMITs may be too few for a quorum. This node would then
//! never decide, and so never contribute its partial signature.

use qbft::Hash;

use super::Engine;
use crate::agreement::ValueStatus;
use crate::timers::take_if_due;
use crate::{Duty, Output, Value};

/// How long to wait for a quorum of COMMITs after a peer's partial signatures have arrived. After that, this node tries to infer the
/// decided value from the partial signatures. Deciding by COMMITs is better, because they can be passed on to other peers as a proof.
const GRACE_MS: i64 = 250;

impl Engine {
    /// If this node has not decided the duty yet, schedules a check of whether the peers' partial signatures reveal the decided value.
    pub(super) fn plan_to_follow_peers(&mut self, duty: Duty) {
        if self.duties.get(&duty).is_some_and(|state| state.is_agreeing() && !state.signatures.is_empty()) {
            let at = self.now.plus_ms(GRACE_MS);
            self.agreement(duty).follow_at.get_or_insert(at);
        }
    }

    pub(super) fn follow_peers_if_due(&mut self, duty: Duty, out: &mut Vec<Output>) {
        let now = self.now;
        let is_due = take_if_due(&mut self.agreement(duty).follow_at, now);
        if is_due && let Some(value) = self.decided_by_peers(duty) {
            self.step_consensus(duty, qbft::Input::Follow(value), out);
        }
    }

    /// Infers the decided value from the peers' partial signatures. Each candidate value determines which messages the validators have to
    /// sign. Returns a candidate's hash if each of its messages has been signed by f + 1 peers.
    ///
    /// At least one of those peers is honest, and signs only what it has decided. The signatures need not be verified, since each arrived
    /// over its peer's own connection.
    fn decided_by_peers(&self, duty: Duty) -> Option<Hash> {
        let state = self.duties.get(&duty)?;
        let agreement = state.agreement.as_deref()?;
        let faults = qbft::faults(self.config.peers);
        let signed = state.signatures.signed_alike(faults + 1);
        if signed.is_empty() {
            return None;
        }
        let fits = |value: &&Value| signed.iter().all(|(key, signed)| value.content.requires(key, signed));
        let mut candidates: Vec<&Value> = agreement.values.iter().filter(fits).collect();
        if candidates.len() > 1 {
            // A Byzantine peer can name further values that the signatures fit, but it cannot make an honest node accept them. A value is
            // not preferred for being signed in full: the remaining signatures of a larger value may be on their way.
            candidates.retain(|value| {
                agreement.values.status(&value.hash) == Some(ValueStatus::Accepted)
                    || agreement.values.is_vouched_for(&value.hash)
            });
        }
        let [value] = candidates[..] else { return None };
        // Peers may still need this node's vote on a value that it is checking.
        let is_being_checked = matches!(
            agreement.values.status(&value.hash),
            Some(ValueStatus::Waiting | ValueStatus::Consulting)
        );
        let is_whole = signed.len() == value.content.signatures();
        if is_whole && !is_being_checked { Some(value.hash) } else { None }
    }
}
