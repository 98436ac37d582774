//! The handover from old key shares to new shares. The operators agree on a last epoch for the old shares, so that old and new shares never
//! sign in the same epoch (docs/decisions/0013).
//!
//! ```text
//! 1. Each old operator announces the latest epoch in which its shares may have signed (SignedUpTo).
//! 2. Up to f operators may lie, so every operator discards the f highest of these epochs. It adds NOTICE_EPOCHS to the highest
//!    remaining epoch. The result is the last epoch of the old shares.
//! 3. Each old operator's ledger promises to sign nothing after the last epoch (PromiseHandover).
//! 4. Only then does the operator sign the new lock.
//! ```
//!
//! Here f is the number of faulty operators that the old cluster tolerates, and the *ledger* is an operator's slashing protection database.

use cluster::hash::hash_bytes;
use eth::Epoch;
use qbft::{PeerIndex, faults};

use crate::per_operator::PerOperator;
use crate::{Announcement, Cause, Digest, Failure, Output, Plan};

/// After a resharing, the key shares being replaced remain in use for this many epochs. Operators thus have about an hour to start their
/// nodes with the new cluster lock.
pub const NOTICE_EPOCHS: u64 = 10;

/// This node's progress in agreeing with the other operators on when the key shares being replaced expire. The old shares may sign through
/// the agreed epoch, and the new shares only after it.
#[derive(Debug, Default)]
pub(crate) struct HandoverAgreement {
    /// The report from each holder of the key shares being replaced. It gives the latest epoch in which that operator's shares may have
    /// signed a duty, and a hash that ties the report to this key ceremony and to that operator.
    signed_up_to: PerOperator<(Epoch, Digest)>,
    is_requested: bool,
    /// The latest epoch in which this node's old key shares may have signed a duty, according to its slashing protection database. `None`
    /// until the database has responded.
    own_signed_epoch: Option<Epoch>,
    is_promised: bool,
}

impl HandoverAgreement {
    /// Starts agreeing on when the old key shares expire in a resharing. Asks the slashing DB for the latest epoch in which this node's old
    /// shares may have signed. The expiry is later computed from all operators' epochs.
    ///
    /// Does nothing unless the key ceremony replaces shares that this node holds.
    pub(crate) fn begin(&mut self, plan: &Plan, out: &mut Vec<Output>) {
        if plan.has_handover() && plan.is_dealer(plan.me()) {
            self.is_requested = true;
            out.push(Output::RequestSignedUpTo);
        }
    }

    /// Stores the slashing protection database's response: the latest epoch in which the key shares being replaced may have signed. Does
    /// nothing if we have not queried the database, or already have its response.
    pub(crate) fn set_own_epoch(&mut self, epoch: Epoch) {
        if self.is_requested && self.own_signed_epoch.is_none() {
            self.own_signed_epoch = Some(epoch);
        }
    }

    /// Returns the broadcast message that tells peers the latest epoch in which this node may have signed with the key shares being
    /// replaced. Returns `None` until the slashing DB has supplied that epoch, and after the message has been returned once.
    pub(crate) fn report(&mut self, plan: &Plan, ceremony_session: Digest) -> Option<Announcement> {
        // The peers compute the old shares' expiry from these reports. A second, different report could make them disagree, so report only
        // once.
        if self.signed_up_to.of(plan.me()).is_some() {
            return None;
        }
        let epoch = self.own_signed_epoch?;
        let session = hash_session_and_reporter(&ceremony_session, plan.me());
        self.signed_up_to.insert_if_absent(plan.me(), (epoch, session));
        Some(Announcement::SignedUpTo { epoch, session })
    }

    /// Stores the latest epoch in which peer `from` may have signed with the key shares being replaced. Fails if the peer holds no such
    /// shares.
    ///
    /// `session` is the hash that ties the peer's message to this key ceremony. It is verified later, by `check`.
    pub(crate) fn take(
        &mut self,
        plan: &Plan,
        from: PeerIndex,
        (epoch, session): (Epoch, Digest),
    ) -> Result<(), Cause> {
        // In a resharing, the dealers are the holders of old shares.
        let may_report = plan.has_handover() && plan.is_dealer(from);
        if !may_report {
            // `Cause::OperatorIndex` is the general cause for a message that the sender may not send.
            return Err(Cause::OperatorIndex);
        }
        self.signed_up_to.insert_if_absent(from, (epoch, session));
        Ok(())
    }

    /// Checks that each `SignedUpTo` report was made for this key ceremony (`session`), and by the operator that sent it. A report gives
    /// the last epoch in which that operator may have signed with the key shares being replaced.
    pub(crate) fn check(&self, session: Digest) -> Result<(), Failure> {
        for (peer, (_, reported_hash)) in self.signed_up_to.iter() {
            if *reported_hash != hash_session_and_reporter(&session, peer) {
                return Err(Failure::by(peer, Cause::Session));
            }
        }
        Ok(())
    }

    /// The holders of old shares that have not reported their last signed epoch yet.
    pub(crate) fn missing(&self, plan: &Plan) -> Vec<PeerIndex> {
        if plan.has_handover() { self.signed_up_to.missing(plan.dealers()) } else { Vec::new() }
    }

    /// Returns the last epoch in which the old key shares may sign, before the new ones take over. All operators compute the same result.
    ///
    /// Each holder of old shares reports the latest epoch in which it may have signed. Until all have reported, the result is `None`. Up to
    /// f operators may lie, so the f highest reports are ignored. The result is the highest remaining report plus a grace period
    /// (`NOTICE_EPOCHS`).
    ///
    /// An ignored report may be true, so the result can be too early. If a node has already signed in a later epoch, its slashing
    /// protection database rejects the result, and the key ceremony fails.
    pub(crate) fn last_epoch(&self, plan: &Plan) -> Option<Epoch> {
        if !plan.has_handover() || !self.missing(plan).is_empty() {
            return None;
        }
        let mut epochs: Vec<Epoch> = self.signed_up_to.iter().map(|(_, (epoch, _))| *epoch).collect();
        epochs.sort_unstable();
        // Skip the f highest reports, which may all be lies.
        let max_liars = faults(plan.definition.operators.len());
        let reached = epochs.iter().nth_back(max_liars)?;
        Some(Epoch(reached.0.saturating_add(NOTICE_EPOCHS)))
    }

    /// Returns the last epoch in which our old key shares may sign. Before we sign the new cluster lock, our slashing protection database
    /// must record this limit, as a promise not to use those shares later.
    ///
    /// Returns `None` if the epoch is not agreed yet, if it is already recorded, or if this node has no old shares.
    pub(crate) fn epoch_to_promise(&self, plan: &Plan) -> Option<Epoch> {
        if self.is_promised || !plan.is_dealer(plan.me()) {
            return None;
        }
        self.last_epoch(plan)
    }

    /// Whether this node holds old key shares, and the operators have agreed on the last epoch for those shares.
    pub(crate) fn limits_our_shares(&self, plan: &Plan) -> bool {
        self.last_epoch(plan).is_some() && plan.is_dealer(plan.me())
    }

    pub(crate) fn mark_promised(&mut self) {
        self.is_promised = true;
    }

    /// Builds the error for a resharing that has come too late. The operators agreed on the last epoch in which the old key shares may
    /// sign. But this node's old shares have already signed in a later epoch, `signed`.
    pub(crate) fn too_late(&self, plan: &Plan, signed: Epoch) -> Failure {
        // This failure arises only after the operators have agreed on the last epoch. So `last_epoch` never returns `None` here.
        let last = self.last_epoch(plan).unwrap_or(Epoch(0));
        Failure { culprits: Vec::new(), cause: Cause::HandoverTooLate { last, signed } }
    }

    /// Pushes `Output::RequestSignedUpTo` again, if this node restarted before it got the response. That output asks the slashing
    /// protection database for the latest epoch in which the old key shares may have signed. Call this after a restart.
    pub(crate) fn resume(&self, out: &mut Vec<Output>) {
        if self.is_requested && self.own_signed_epoch.is_none() {
            out.push(Output::RequestSignedUpTo);
        }
    }
}

/// Hashes the key ceremony's session ID together with `reporter`'s operator index. The hash goes into that operator's report of the latest
/// epoch in which its old key shares may have signed. Nothing else in the signed report identifies its sender.
///
/// Without this hash, a malicious operator could pass off an honest operator's report as its own. It could send that copy to some peers,
/// and its real report to the rest. The two groups would then compute different expiry epochs for the old key shares.
fn hash_session_and_reporter(session: &Digest, reporter: PeerIndex) -> Digest {
    hash_bytes(&[&session[..], &[reporter.0]].concat())
}
