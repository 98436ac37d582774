//! Collects what is needed to validate the builder bid in a proposed block (Gloas): what the bid is worth, and the parent block's execution
//! payload, which the bid should build on.

use super::Engine;
use crate::{Content, Duty, HeadPayload, Output};

impl Engine {
    /// Computes what a block's builder bid is worth, and caches the result.
    ///
    /// The worth depends on which builder signed the bid, because each builder's promised payments are trusted only up to a configured
    /// limit. Identifying the signer takes milliseconds, which is too slow to repeat each time the block is validated.
    pub(super) fn appraise_bid(&mut self, duty: Duty, content: &Content) {
        let Content::Proposer { proposal, .. } = content else { return };
        let Some(bid) = proposal.builder_bid() else { return };
        let Some(agreement) = self.duties.agreement_mut(&duty) else { return };
        let appraise = || self.config.builders.worth_gwei(bid, &self.config.spec, duty.slot);
        agreement.own.bids_gwei.entry(proposal.block_root()).or_insert_with(appraise);
    }

    /// Records which execution payload a beacon node's head block commits to (Gloas). This node can then check that the consensus leader's
    /// block builds on that payload, without waiting for its own beacon node to build a block for comparison.
    pub(super) fn note_head_payload(&mut self, duty: Duty, payload: HeadPayload, out: &mut Vec<Output>) {
        let Some(agreement) = self.duties.agreement_mut(&duty) else { return };
        agreement.own.head_payloads.insert(payload.block, payload);
        self.validate_open_values(duty, out);
    }
}
