//! The handover from old key shares to new shares. The operators agree on a last epoch for the old shares, so that old and new shares never
//! sign in the same epoch (docs/decisions/0013).
//!
//! ```text
//!  each old operator   SignedUpTo        its current epoch, or a later one that its ledger has signed in ─► to all
//!  every operator      last_epoch()      what f + 1 operators report, plus notice ─► the last epoch of the old shares
//!  each old operator   PromiseHandover   to its own ledger, before it signs the new lock
//! ```

use cluster::hash::hash_bytes;
use eth::Epoch;
use qbft::{PeerIndex, faults};

use crate::per_operator::PerOperator;
use crate::{Announcement, Cause, Digest, Failure, Output, Plan};

/// How many epochs the old shares may still sign after the ceremony. Operators thus have about an hour to start their nodes with the new
/// lock.
pub const NOTICE_EPOCHS: u64 = 10;

/// The state of the agreement on the old shares' last epoch, including our ledger's promise not to sign after that epoch.
#[derive(Debug, Default)]
pub(crate) struct HandoverAgreement {
    /// Each old operator's report: its last signed epoch, and the report's [`session_of`] hash.
    signed_up_to: PerOperator<(Epoch, Digest)>,
    is_asked: bool,
    /// The last signed epoch according to our own ledger.
    own: Option<Epoch>,
    is_promised: bool,
}

impl HandoverAgreement {
    /// Asks our ledger for its last signed epoch, if this node has old shares that will expire.
    pub(crate) fn begin(&mut self, plan: &Plan, out: &mut Vec<Output>) {
        if plan.has_handover() && plan.is_dealer(plan.me()) {
            self.is_asked = true;
            out.push(Output::AskSignedUpTo);
        }
    }

    /// Stores the last signed epoch that our ledger has returned.
    pub(crate) fn set_own_epoch(&mut self, epoch: Epoch) {
        if self.is_asked {
            self.own.get_or_insert(epoch);
        }
    }

    /// Returns the announcement of our last signed epoch. Returns `None` until our ledger has answered, and after the first announcement.
    pub(crate) fn report(&mut self, plan: &Plan, session: Digest) -> Option<Announcement> {
        // A node reports its last signed epoch only once, or two peers could compute different handovers.
        if self.signed_up_to.of(plan.me()).is_some() {
            return None;
        }
        let epoch = self.own?;
        let session = session_of(&session, plan.me());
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
        if !plan.has_handover() || !plan.is_dealer(from) {
            return Err(Cause::OperatorIndex);
        }
        self.signed_up_to.insert_if_absent(from, (epoch, session));
        Ok(())
    }

    /// Checks that each report was made for this ceremony, and by the operator that sent it.
    pub(crate) fn check(&self, session: Digest) -> Result<(), Failure> {
        for (peer, (_, reported_session)) in self.signed_up_to.iter() {
            if *reported_session != session_of(&session, peer) {
                return Err(Failure::by(peer, Cause::Session));
            }
        }
        Ok(())
    }

    /// The operators whose report is missing.
    pub(crate) fn missing(&self, plan: &Plan) -> Vec<PeerIndex> {
        if plan.has_handover() { self.signed_up_to.missing(plan.dealers()) } else { Vec::new() }
    }

    /// Returns the last epoch of the old shares, once all reports have arrived. All operators compute the same epoch.
    ///
    /// The result is `NOTICE_EPOCHS` after the highest epoch that at least f + 1 operators have reached. At least one of these operators is
    /// honest, so liars cannot postpone the handover. If liars make the epoch too low, the honest ledgers refuse to promise it, and the
    /// ceremony fails.
    pub(crate) fn last_epoch(&self, plan: &Plan) -> Option<Epoch> {
        if !plan.has_handover() || !self.missing(plan).is_empty() {
            return None;
        }
        let mut epochs: Vec<Epoch> = self.signed_up_to.iter().map(|(_, (epoch, _))| *epoch).collect();
        epochs.sort_unstable();
        let reached = epochs.iter().nth_back(faults(plan.definition.operators.len()))?;
        Some(Epoch(reached.0.saturating_add(NOTICE_EPOCHS)))
    }

    /// Returns the old shares' last epoch if our ledger has yet to promise it. This node must not sign the new lock before that promise.
    pub(crate) fn unpromised(&self, plan: &Plan) -> Option<Epoch> {
        if self.is_promised || !plan.is_dealer(plan.me()) {
            return None;
        }
        self.last_epoch(plan)
    }

    /// Whether the handover applies to our ledger: this node holds old shares, and their last epoch is agreed.
    pub(crate) fn is_bound(&self, plan: &Plan) -> bool {
        self.last_epoch(plan).is_some() && plan.is_dealer(plan.me())
    }

    pub(crate) fn mark_promised(&mut self) {
        self.is_promised = true;
    }

    /// Returns the failure for a ledger that has already signed in epoch `signed`, after the agreed last epoch.
    pub(crate) fn too_late(&self, plan: &Plan, signed: Epoch) -> Failure {
        let last = self.last_epoch(plan).unwrap_or(Epoch(0));
        Failure { culprits: Vec::new(), cause: Cause::HandoverTooLate { last, signed } }
    }

    /// Repeats the request for our ledger's last signed epoch after a restart, if the request is unanswered.
    pub(crate) fn resume(&self, out: &mut Vec<Output>) {
        if self.is_asked && self.own.is_none() {
            out.push(Output::AskSignedUpTo);
        }
    }
}

/// Hashes the ceremony's session together with the reporting operator.
///
/// An endorsed announcement does not name its sender. Without this hash, a liar could replay one honest operator's report to some peers and
/// a different report to other peers. The peers would then compute different last epochs.
fn session_of(session: &Digest, reporter: PeerIndex) -> Digest {
    hash_bytes(&[&session[..], &[reporter.0]].concat())
}
