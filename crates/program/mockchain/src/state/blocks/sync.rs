//! Validates the sync aggregate in a block (`process_sync_aggregate`).

use eth::{SignatureBytes, SignedProposal, Slot};

use super::super::super::contents::Content;
use super::super::super::rejection::Rejection;
use super::super::ChainState;
use super::super::message::Claim;
use super::BlockChecks;

impl ChainState {
    /// Returns what is needed to verify a block's sync aggregate: its signature, the participants' public keys and the signing root.
    /// Returns `None` if no participation bit is set, or a participant's key is unknown.
    pub(super) fn sync_claim(&self, signed: &SignedProposal, content: &Content) -> Option<Claim> {
        if content.sync.positions.is_empty() {
            return None;
        }
        let committee = self.schedule.sync_committee(self.spec.epoch_of(signed.slot()));
        let member =
            |position: &usize| committee.positions().get(*position).and_then(|member| self.key(*member).ok());
        Some(Claim {
            keys: content.sync.positions.iter().map(member).collect::<Option<_>>()?,
            root: self
                .sync_signing_root(Slot(signed.slot().0.saturating_sub(1)), signed.proposal().parent_root()),
            signature: content.sync.signature,
        })
    }

    pub(super) fn check_sync(&self, content: &Content, checks: &BlockChecks) -> Result<(), Rejection> {
        let nobody = content.sync.positions.is_empty() && content.sync.signature == SignatureBytes::INFINITY;
        if nobody || checks.sync { Ok(()) } else { Err(Rejection::WrongContent("sync aggregate")) }
    }
}
