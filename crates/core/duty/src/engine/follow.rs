//! Infers a consensus decision from peers' partial signatures, for when too few COMMIT votes arrive
//! (docs/decisions/0015-signatures-show-a-decision.md).
//!
//! This is needed with peers that run Charon. A Charon node stops taking part in consensus as soon as it has decided, so its COMMIT may
//! never arrive. If another peer is down as well, this node may get no quorum of COMMITs. It would then never decide, and so never sign.

use qbft::Hash;

use super::Engine;
use crate::agreement::ValueStatus;
use crate::timers::take_if_due;
use crate::{Duty, Output, Value};

/// How long to wait for a quorum of QBFT COMMIT votes after a peer's partial signatures have arrived. After that, this node tries to infer
/// the consensus decision from what its peers have signed. Deciding by COMMITs is better, because they can be passed on to other peers as
/// proof of the decision.
const GRACE_MS: i64 = 250;

impl Engine {
    /// If this node has not decided the duty yet, schedules an attempt to infer the consensus decision from the peers' partial signatures.
    /// An honest peer signs only the decided value, so enough matching signatures identify it.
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

    /// Infers the consensus decision from the peers' partial signatures, and returns the decided value's hash.
    ///
    /// A value stands for a set of messages to sign, such as one attestation per validator. The value counts as decided if f + 1 peers have
    /// signed each of those messages. At most f nodes are faulty, and an honest peer signs only what it has decided.
    ///
    /// The signatures need not be verified. Each one arrives with the message that it signs, over an authenticated connection, so the
    /// sender vouches for that message.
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
