//! Consensus messages, one way (docs/protocol/wire.md 4). Charon opens a stream for each message; Phalanx nodes share a stream
//! between small ones.

use qbft::PeerIndex;
use wire::charon::Codec;

use crate::class::Class;
use crate::decode::Decoder;
use crate::event::Event;
use crate::fault::PeerFault;
use crate::frame::Received;

/// Verifies a received message and queues it for the node.
pub(crate) async fn receive(
    decoder: &Decoder,
    from: PeerIndex,
    Received { bytes, reserved }: Received,
) -> Result<(), PeerFault> {
    let class = Class::Consensus;
    let decoded = decoder.decode(from, class, bytes, Codec::consensus_message).await?;
    let message = decoded.map_err(|reject| PeerFault::Message { class, reject })?;
    decoder.event_queues.send(from, class, Event::Consensus { from, message }, Some(reserved)).await;
    Ok(())
}
