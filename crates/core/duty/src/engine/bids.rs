//! What a node needs to judge the bid in a proposed block: its worth, and the payload that it should build on (Gloas).

use super::Engine;
use crate::{Content, Duty, HeadPayload, Output};

impl Engine {
    /// Notes what a block's bid is worth, unless that is known. A block is judged many times, and finding out who has signed a
    /// promise takes milliseconds.
    pub(super) fn appraise_bid(&mut self, duty: Duty, content: &Content) {
        let Content::Proposer { proposal, .. } = content else { return };
        let Some(bid) = proposal.builder_bid() else { return };
        let Some(agreement) = self.duties.agreement_mut(&duty) else { return };
        let appraise = || self.config.builders.worth_gwei(bid, &self.config.spec, duty.slot);
        agreement.own.bids_gwei.entry(proposal.block_root()).or_insert_with(appraise);
    }

    /// Notes the payload of a beacon node's head, by which a leader's block can be judged before this node has its own.
    pub(super) fn note_head_payload(&mut self, duty: Duty, payload: HeadPayload, out: &mut Vec<Output>) {
        let Some(agreement) = self.duties.agreement_mut(&duty) else { return };
        agreement.own.head_payloads.insert(payload.block, payload);
        self.validate_open_values(duty, out);
    }
}
