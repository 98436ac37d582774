//! Registrations that change fee recipients, between Phalanx nodes, one way (docs/protocol/registrations.md).

use qbft::PeerIndex;
use wire::phalanx::registrations::decode;

use crate::class::Class;
use crate::decode::Decoder;
use crate::event::Event;
use crate::fault::PeerFault;
use crate::frame::Received;

/// Decodes registrations and queues them for the node, which verifies them.
pub(crate) async fn receive(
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
