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

/// The old key shares remain in use for this many epochs after the ceremony. Operators thus have about an hour to start their nodes with
/// the new lock.
pub const NOTICE_EPOCHS: u64 = 10;

/// This node's progress in agreeing with the other operators on when the key shares being replaced expire. The old shares may sign through
/// the agreed epoch, and the new shares only after it.
#[derive(Debug, Default)]
pub(crate) struct HandoverAgreement {
    /// Each old operator's report: its last signed epoch, and a hash that ties the report to this ceremony and to that operator.
    signed_up_to: PerOperator<(Epoch, Digest)>,
    is_requested: bool,
    /// The last signed epoch according to our own ledger.
    own_signed_epoch: Option<Epoch>,
    is_promised: bool,
}

impl HandoverAgreement {
    /// Starts the handover by asking the slashing ledger for the latest epoch in which this node's old key shares may have signed so far.
    /// The operators compute the shares' expiry from these epochs. Does nothing unless the ceremony replaces shares that this node holds.
    pub(crate) fn begin(&mut self, plan: &Plan, out: &mut Vec<Output>) {
        if plan.has_handover() && plan.is_dealer(plan.me()) {
            self.is_requested = true;
            out.push(Output::RequestSignedUpTo);
        }
    }

    /// Stores our ledger's response: the latest epoch in which our old shares may have signed. Does nothing if we have not queried the
    /// ledger, or already have its response.
    pub(crate) fn set_own_epoch(&mut self, epoch: Epoch) {
        if self.is_requested && self.own_signed_epoch.is_none() {
            self.own_signed_epoch = Some(epoch);
        }
    }

    /// Returns our *report*, which announces the latest epoch in which our old shares may have signed. Returns `None` if our ledger has not
    /// responded yet, or if we have already reported.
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

    /// Stores a peer's report of its last signed epoch. Only holders of old shares may report.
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

    /// Checks each operator's `SignedUpTo` announcement, which gives the last epoch in which its old key shares may have signed. The
    /// announcement must have been made for this ceremony, and by the operator that sent it.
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

    /// Returns the last epoch in which the old shares may sign. Returns `None` until every old operator has reported how far it has signed.
    /// All operators compute the same result.
    ///
    /// Up to f operators may lie. So that they cannot make the result too late, the f highest reported epochs are skipped. The result is
    /// the highest remaining epoch plus `NOTICE_EPOCHS`.
    ///
    /// Liars can still make the result too early, so that an honest node has already signed in a later epoch. That node's ledger then
    /// refuses the result, and the ceremony fails.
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

    /// Returns the last epoch of the old key shares. Our ledger must record this epoch before we sign the new lock. That record is called a
    /// *promise*. Returns `None` once the promise is made.
    ///
    /// Only dealers have old shares, so any other node gets `None`.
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

    /// Returns the failure for a handover that comes too late. The old key shares have already signed in the epoch `signed`, which is after
    /// their agreed last epoch.
    pub(crate) fn too_late(&self, plan: &Plan, signed: Epoch) -> Failure {
        // This failure arises only after the operators have agreed on the last epoch. So `last_epoch` never returns `None` here.
        let last = self.last_epoch(plan).unwrap_or(Epoch(0));
        Failure { culprits: Vec::new(), cause: Cause::HandoverTooLate { last, signed } }
    }

    /// Queries our ledger again for its last signed epoch, if the earlier request got no response. Call this after a restart.
    pub(crate) fn resume(&self, out: &mut Vec<Output>) {
        if self.is_requested && self.own_signed_epoch.is_none() {
            out.push(Output::RequestSignedUpTo);
        }
    }
}

/// Hashes the session together with the number of the reporting operator. An endorsed report does not name its sender, so this hash ties
/// the report to the sender.
///
/// Without this hash, a liar could pass off an honest operator's report as its own. The liar could send the copied report to some peers,
/// and its real report to the others. The peers would then disagree on the last epoch in which the old key shares sign.
fn hash_session_and_reporter(session: &Digest, reporter: PeerIndex) -> Digest {
    hash_bytes(&[&session[..], &[reporter.0]].concat())
}
