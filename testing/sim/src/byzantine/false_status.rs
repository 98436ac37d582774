//! A Byzantine node that reports a different status to each peer: ready or not, nearby or far away, and with a different head.

use duty::beacon_nodes::{BeaconReport, ClientCode, Clients};
use duty::{Duty, DutyKind, Evidence, EvidenceKind, EvidenceReport, PeerMessage, PeerStatus, SyncHead, Time};
use eth::{Root, Slot};

use super::{Context, Delivery, Program};
use crate::world::chain::validator_index;
use crate::world::network::Packet;

/// Falsifies its statuses, heads and reports, and claims that validators are slashed or have a second signer.
#[derive(Debug)]
pub(super) struct FalseStatus;

impl Program for FalseStatus {
    fn send(&mut self, context: &mut Context<'_>, to: usize, mut packet: Packet, out: &mut Vec<Delivery>) {
        match &mut packet {
            Packet::Message(PeerMessage::Status(status)) => falsify(context, status),
            Packet::Message(PeerMessage::SyncHead { head, .. }) => {
                let root = [head.root, Root([to as u8; 32])][context.random.below(2)];
                *head = SyncHead {
                    root,
                    slot: [None, Some(Slot(0)), Some(Slot(u64::MAX))][context.random.below(3)],
                };
            }
            Packet::Message(PeerMessage::BeaconNodes(report)) => {
                falsify_report(context, report);
                let slashed = PeerMessage::Slashed((0..3).map(validator_index).collect());
                out.push(Delivery { to, after_ms: 0, packet: Packet::Message(slashed) });
                out.push(Delivery { to, after_ms: 0, packet: Packet::Message(false_evidence(context)) });
            }
            _ => {}
        }
        out.push(Delivery { to, after_ms: 0, packet });
    }
}

fn false_evidence(context: &Context<'_>) -> PeerMessage {
    let slot = context.spec.slot_at_ns(context.now.0);
    let kinds = [EvidenceKind::DoubleVote, EvidenceKind::ForeignBlock, EvidenceKind::ForeignAttestation];
    let claims = kinds.map(|kind| Evidence { slot, validator: validator_index(0), kind });
    PeerMessage::Evidence(EvidenceReport { seen: claims.into(), confirmed: claims.into() })
}

fn falsify(context: &mut Context<'_>, status: &mut PeerStatus) {
    let slot = context.spec.slot_at_ns(context.now.0);
    let times = [Time(i64::MIN), Time(0), context.now.plus_ms(5), Time(i64::MAX)];
    status.echo = Some(times[context.random.below(4)]);
    status.sent_at = times[context.random.below(4)];
    status.has_slow_lines = true;
    status.next_in_ms = u16::MAX;
    status.votes_from = [None, Some(Slot(0)), Some(Slot(u64::MAX))][context.random.below(3)];
    let kinds = [DutyKind::Attester, DutyKind::Proposer, DutyKind::Aggregator];
    status.failed = kinds[context.random.below(4)..].iter().map(|kind| Duty::new(slot, *kind)).collect();
}

/// Claims that ever other clients confirm its checkpoints, and a head far behind or ahead.
fn falsify_report(context: &mut Context<'_>, report: &mut BeaconReport) {
    report.head_slot = [None, Some(Slot(0)), Some(Slot(u64::MAX))][context.random.below(3)];
    report.endpoints = report.endpoints.iter().cycle().take(context.random.below(20)).copied().collect();
    for endpoint in &mut report.endpoints {
        let client = ClientCode::new([b'A' + context.random.below(26) as u8; 2]);
        endpoint.clients = Clients { consensus: client, execution: client };
    }
}
