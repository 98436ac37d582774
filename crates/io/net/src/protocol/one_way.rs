//! Receives the messages that get no response: consensus messages and sets of partial signatures (docs/protocol/wire.md 4 and 5). Phalanx
//! nodes also send each other a third kind, the registrations that change fee recipients (docs/protocol/registrations.md).
//!
//! Charon opens a new stream for every message. Phalanx nodes send small consensus messages and small signature sets over long-lived
//! streams, and may use the encodings of the fast protocol (docs/protocol/fast-wire.md).

use std::time::Duration;

use duty::{DutyKind, PeerMessage};
use qbft::PeerIndex;
use wire::charon::Codec;
use wire::phalanx::is_vote;
use wire::phalanx::registrations::decode;

use crate::class::{Class, Encoding};
use crate::decode::Decoder;
use crate::event::Event;
use crate::fault::PeerFault;
use crate::frame::Received;

/// Decodes a received consensus message, verifies it if it is signed, and queues it for the node. For a status, returns the pause that
/// it announces, which may be zero.
pub(crate) async fn receive_consensus(
    decoder: &Decoder,
    from: PeerIndex,
    encoding: Encoding,
    Received { bytes, reserved }: Received,
) -> Result<Option<Duration>, PeerFault> {
    let class = Class::Consensus;
    let decode = move |codec: &Codec, bytes: &[u8]| match encoding {
        Encoding::Charon => codec.consensus_message(bytes).map(|message| Event::Consensus { from, message }),
        Encoding::Fast if is_vote(bytes) => {
            codec.vote(bytes).map(|message| Event::Consensus { from, message })
        }
        Encoding::Fast => codec.peer_message(bytes).map(|message| Event::Message { from, message }),
    };
    let decoded = decoder.decode(from, class, bytes, decode).await?;
    let event = decoded.map_err(|reject| PeerFault::Message { class, reject })?;
    let pause = match &event {
        Event::Message { message: PeerMessage::Status(status), .. } => {
            Some(status.pause().unwrap_or_default())
        }
        _ => None,
    };

    decoder.event_queues.send(from, class, event, Some(reserved)).await;
    Ok(pause)
}

/// Returns true if only Phalanx nodes exchange partial signatures for this kind of duty. Other distributed validator clients have not
/// finalised the duty's message format, or the number that identifies it on the wire (docs/protocol/wire.md 3.1).
pub(crate) const fn is_among_phalanx(kind: DutyKind) -> bool {
    matches!(kind, DutyKind::Payload | DutyKind::BuilderRequests)
}

/// Decodes a received set of partial signatures and queues its valid entries for the node, which verifies the signatures later.
pub(crate) async fn receive_partials(
    decoder: &Decoder,
    from: PeerIndex,
    encoding: Encoding,
    Received { bytes, reserved }: Received,
) -> Result<(), PeerFault> {
    let class = Class::Partials;
    let decode = move |codec: &Codec, bytes: &[u8]| match encoding {
        Encoding::Charon => codec.received_partial_set(bytes, from),
        Encoding::Fast => codec.bundle(bytes, from),
    };
    let decoded = decoder.decode(from, class, bytes, decode).await?;
    let decoded = decoded.map_err(|reject| PeerFault::Message { class, reject })?;
    if is_among_phalanx(decoded.set.duty.kind) && decoder.peer_map.runs_other_program(from) {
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

/// Decodes the builder registrations that a peer sent, and queues them for the node, which verifies their signatures.
pub(crate) async fn receive_registrations(
    decoder: &Decoder,
    from: PeerIndex,
    Received { bytes, reserved }: Received,
) -> Result<(), PeerFault> {
    let class = Class::Registrations;
    let decoded = decoder.decode(from, class, bytes, |_, bytes| decode(bytes)).await?;
    let registrations = decoded.map_err(|reject| PeerFault::Message { class, reject })?;
    decoder
        .event_queues
        .send(from, class, Event::Registrations { from, registrations }, Some(reserved))
        .await;
    Ok(())
}
