//! Collects what is needed to validate the builder bid in a proposed block: the bid's value, and the payload that it should build on
//! (Gloas).

use super::Engine;
use crate::{Content, Duty, HeadPayload, Output};

impl Engine {
    /// Computes and caches the value of a block's bid. That value depends on which trusted builder signed the bid. Finding the signer takes
    /// milliseconds, and a block is validated many times.
    pub(super) fn appraise_bid(&mut self, duty: Duty, content: &Content) {
        let Content::Proposer { proposal, .. } = content else { return };
        let Some(bid) = proposal.builder_bid() else { return };
        let Some(agreement) = self.duties.agreement_mut(&duty) else { return };
        let appraise = || self.config.builders.worth_gwei(bid, &self.config.spec, duty.slot);
        agreement.own.bids_gwei.entry(proposal.block_root()).or_insert_with(appraise);
    }

    /// Records which execution payload a beacon node's head block commits to (Gloas). A leader's block can then be checked against that
    /// payload, without waiting for this node to build its own block.
    pub(super) fn note_head_payload(&mut self, duty: Duty, payload: HeadPayload, out: &mut Vec<Output>) {
        let Some(agreement) = self.duties.agreement_mut(&duty) else { return };
        agreement.own.head_payloads.insert(payload.block, payload);
        self.validate_open_values(duty, out);
    }
}
