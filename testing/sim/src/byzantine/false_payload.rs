//! From Gloas on it proposes blocks whose payload pays itself, with a summary that names the cluster's address, and then sends that
//! payload. Where others lead, it sends a payload of another block.

use std::collections::BTreeMap;
use std::sync::Arc;

use duty::{Content, PeerMessage};
use eth::{Address, EnvelopeSummary, Proposal, Slot};
use qbft::Kind;

use super::{Context, Delivery, Program};
use crate::world::beacon::{Builds, value};
use crate::world::network::Packet;

/// Lies about payloads.
#[derive(Debug, Default)]
pub(super) struct FalsePayload {
    /// The block of each slot that pays the liar.
    stolen: BTreeMap<Slot, Arc<Proposal>>,
}

impl Program for FalsePayload {
    fn send(&mut self, context: &mut Context<'_>, to: usize, mut packet: Packet, out: &mut Vec<Delivery>) {
        if let Packet::Consensus(vote) = &mut packet
            && let Some(Content::Proposer { key, proposal }) =
                vote.values.first().map(|value| value.content.clone())
            && proposal.is_payload_held()
            && let Some(summary) = proposal.envelope_summary()
        {
            let whole =
                Arc::clone(self.stolen.entry(proposal.slot()).or_insert_with(|| steal(context, &proposal)));
            if vote.message.kind == Kind::PrePrepare {
                let summary = whole.own_payload_root().map(|root| EnvelopeSummary { root, ..summary });
                let block = Proposal::clone(&whole).without_payload();
                let blinded = Proposal::from_held_ssz(block.preset(), block.fork(), block.to_ssz(), summary);
                let proposal = Arc::new(blinded.expect("the block is self-built"));
                vote.values = vec![value(Content::Proposer { key, proposal })];
                vote.message.value = Some(vote.values[0].hash);
            }
            out.push(Delivery { to, after_ms: 50, packet: Packet::Message(PeerMessage::Payload(whole)) });
        }
        out.push(Delivery { to, after_ms: 0, packet });
    }
}

fn steal(context: &Context<'_>, right: &Proposal) -> Arc<Proposal> {
    let (fees, builds) = ((right.fee_recipient(), Address([6; 20])), Builds::Payload(None));
    Arc::new(context.chain.block_with_payload(
        right.slot(),
        right.randao_reveal().signature().expect("the worlds end before Izar"),
        right.parent_root(),
        fees,
        builds,
    ))
}
