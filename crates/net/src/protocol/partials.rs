//! Sets of partial signatures, one way (docs/protocol/wire.md 5). Charon opens a stream for each set; Phalanx nodes share a stream
//! between small ones.

use duty::DutyKind;
use qbft::PeerIndex;

use crate::class::Class;
use crate::decode::Decoder;
use crate::event::Event;
use crate::fault::PeerFault;
use crate::frame::Received;

/// Whether only Phalanx nodes exchange partial signatures of the duty: other programs have not settled its number or its form
/// (docs/protocol/wire.md 3.1).
pub(crate) const fn is_among_phalanx(kind: DutyKind) -> bool {
    matches!(kind, DutyKind::Payload | DutyKind::BuilderRequests)
}

/// Decodes a received set and queues its valid entries for the node, which verifies the signatures later.
pub(crate) async fn receive(
    decoder: &Decoder,
    from: PeerIndex,
    Received { bytes, reserved }: Received,
) -> Result<(), PeerFault> {
    let class = Class::Partials;
    let decoded =
        decoder.decode(from, class, bytes, move |codec, bytes| codec.partial_set(bytes, from)).await?;
    let decoded = decoded.map_err(|reject| PeerFault::Message { class, reject })?;
    if is_among_phalanx(decoded.set.duty.kind) && decoder.roster.runs_other_program(from) {
        return Ok(());
    }
    for (entry, reject) in decoded.refused {
        decoder.report_fault(from, PeerFault::Entry { class, entry, reject });
    }
    if !decoded.set.partials.is_empty() {
        decoder
            .event_queues
            .send(from, class, Event::Partials { from, set: decoded.set }, Some(reserved))
            .await;
    }
    Ok(())
}
