//! The handover from old key shares to new ones: both never sign in the same epoch (docs/decisions/0013).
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

/// Epochs between the ceremony and the end of the old shares: about an hour to start the nodes of the new lock.
pub const NOTICE_EPOCHS: u64 = 10;

/// How the operators agree on the last epoch of the old shares, and whether our ledger has promised it.
#[derive(Debug, Default)]
pub(crate) struct HandoverAgreement {
    /// What each old operator reports, with the hash of [`session_of`] that it reports it for.
    signed_up_to: PerOperator<(Epoch, Digest)>,
    is_asked: bool,
    /// What our ledger answered.
    own: Option<Epoch>,
    is_promised: bool,
}

impl HandoverAgreement {
    /// Asks our ledger how far it has signed, if this node has old shares that expire.
    pub(crate) fn begin(&mut self, plan: &Plan, out: &mut Vec<Output>) {
        if plan.has_handover() && plan.is_dealer(plan.me()) {
            self.is_asked = true;
            out.push(Output::AskSignedUpTo);
        }
    }

    /// Takes our ledger's answer.
    pub(crate) fn answer(&mut self, epoch: Epoch) {
        if self.is_asked {
            self.own.get_or_insert(epoch);
        }
    }

    /// Our report to all operators, once.
    pub(crate) fn report(&mut self, plan: &Plan, session: Digest) -> Option<Announcement> {
        // A node reports its last signed epoch only once, or two peers could compute different handovers.
        if self.signed_up_to.of(plan.me()).is_some() {
            return None;
        }
        let epoch = self.own?;
        let session = session_of(&session, plan.me());
        self.signed_up_to.take(plan.me(), (epoch, session));
        Some(Announcement::SignedUpTo { epoch, session })
    }

    /// Takes a peer's report.
    pub(crate) fn take(
        &mut self,
        plan: &Plan,
        from: PeerIndex,
        (epoch, session): (Epoch, Digest),
    ) -> Result<(), Cause> {
        if !plan.has_handover() || !plan.is_dealer(from) {
            return Err(Cause::OperatorIndex);
        }
        self.signed_up_to.take(from, (epoch, session));
        Ok(())
    }

    /// Refuses reports of another ceremony or another operator.
    pub(crate) fn check(&self, session: Digest) -> Result<(), Failure> {
        let foreign =
            self.signed_up_to.iter().find(|(peer, (_, reported))| *reported != session_of(&session, *peer));
        if let Some((peer, _)) = foreign {
            return Err(Failure::by(peer, Cause::Session));
        }
        Ok(())
    }

    /// The operators whose report is missing.
    pub(crate) fn missing(&self, plan: &Plan) -> Vec<PeerIndex> {
        if plan.has_handover() { self.signed_up_to.missing(plan.dealers()) } else { Vec::new() }
    }

    /// The last epoch of the old shares, once all reports are there. All operators compute the same from the same reports.
    ///
    /// It follows from the highest epoch that f + 1 or more operators say is reached. One of them is honest, so liars cannot
    /// put the handover off to a far future. If liars report too little, the honest ledgers cannot promise, and no operator
    /// gets shares.
    pub(crate) fn last_epoch(&self, plan: &Plan) -> Option<Epoch> {
        if !plan.has_handover() || !self.missing(plan).is_empty() {
            return None;
        }
        let mut epochs: Vec<Epoch> = self.signed_up_to.iter().map(|(_, (epoch, _))| *epoch).collect();
        epochs.sort_unstable();
        let reached = epochs.iter().nth_back(faults(plan.definition.operators.len()))?;
        Some(Epoch(reached.0.saturating_add(NOTICE_EPOCHS)))
    }

    /// The last epoch that our ledger still has to promise before we sign the new lock.
    pub(crate) fn unpromised(&self, plan: &Plan) -> Option<Epoch> {
        let is_open = !self.is_promised && plan.is_dealer(plan.me());
        if !is_open {
            return None;
        }
        self.last_epoch(plan)
    }

    /// Whether our ledger was asked to promise the handover, if the ceremony has come that far.
    pub(crate) fn is_bound(&self, plan: &Plan) -> bool {
        self.last_epoch(plan).is_some() && plan.is_dealer(plan.me())
    }

    pub(crate) fn promised(&mut self) {
        self.is_promised = true;
    }

    /// The failure when our ledger has signed after the last epoch.
    pub(crate) fn too_late(&self, plan: &Plan, signed: Epoch) -> Failure {
        let last = self.last_epoch(plan).unwrap_or(Epoch(0));
        Failure { culprits: Vec::new(), cause: Cause::HandoverTooLate { last, signed } }
    }

    /// Asks our ledger again if it has not answered.
    pub(crate) fn resume(&self, out: &mut Vec<Output>) {
        if self.is_asked && self.own.is_none() {
            out.push(Output::AskSignedUpTo);
        }
    }
}

/// The ceremony's session, bound to the operator that reports. An endorsed announcement does not name its sender: without
/// this, a liar could repeat one honest operator's report to some peers and another one's to others, each endorsed by all.
fn session_of(session: &Digest, reporter: PeerIndex) -> Digest {
    hash_bytes(&[&session[..], &[reporter.0]].concat())
}
