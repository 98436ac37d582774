//! During a key ceremony that changes the cluster, exchanges the builder registrations that have replaced those in the cluster lock
//! (docs/protocol/registrations.md).
//!
//! The exchange has its own libp2p protocol. So Charon, which does not support it, can still take part in the ceremony.

use std::sync::Arc;
use std::time::Duration;

use eth::SignedValidatorRegistration;
use futures::AsyncWriteExt;
use libp2p::{Stream, StreamProtocol};
use qbft::PeerIndex;
use tokio::sync::watch;
use tokio::time::timeout;
use wire::phalanx::registrations::{BYTES, decode, encode};

use super::peer_table::PeerTable;
use crate::frame::{self, Budget, Frame, Received};
use crate::peer_map::PeerMap;
use crate::send::RETRY_DELAY;
use crate::streams::Control;

pub(crate) const PROTOCOL: StreamProtocol = StreamProtocol::new("/phalanx/dkg/registrations/1.0.0");

/// Timeout for fetching a peer's builder registrations, including the wait for the peer to connect and all retries.
const TIMEOUT: Duration = Duration::from_secs(15);

/// Maximum number of attempts to fetch a peer's updated builder registrations. A limit is needed because a peer that does not support this
/// request can look like a temporary stream failure, and would be retried in vain.
const ATTEMPTS: usize = 3;

/// The client and server with which a key ceremony's participants exchange the builder registrations that have replaced those in the
/// cluster lock, as after a fee recipient change.
pub(crate) struct RegistrationExchange {
    pub(crate) peer_map: Arc<PeerMap>,
    pub(crate) control: Control,
    pub(crate) peers: PeerTable,
    /// The cluster's updated builder registrations, encoded as the response to the other participants' requests. `None` until `offer` is
    /// called.
    pub(crate) offered: watch::Sender<Option<Frame>>,
}

impl RegistrationExchange {
    pub(crate) fn offer(&self, registrations: &[SignedValidatorRegistration]) {
        self.offered.send_replace(Some(Frame::new(&encode(registrations))));
    }

    /// Reads a request, which is an empty message, and responds with this node's registrations. Returns `None` if the stream fails.
    pub(crate) async fn respond(&self, stream: &mut Stream) -> Option<()> {
        read(stream, 0).await?;
        let offered = self.offered.subscribe().wait_for(Option::is_some).await.ok()?.clone()?;
        offered.write(stream).await.ok()?;
        stream.close().await.ok()
    }

    pub(crate) async fn request(
        &self,
        peer: PeerIndex,
        most: usize,
    ) -> Option<Vec<SignedValidatorRegistration>> {
        let attempts = async {
            for _ in 0..ATTEMPTS {
                let mut states = self.peers.watch();
                states
                    .wait_for(|all| all.get(&peer).is_some_and(|peer| peer.session().is_some()))
                    .await
                    .ok()?;
                if let Some(response) = self.request_once(peer, most.saturating_mul(BYTES)).await {
                    return Some(response);
                }
                tokio::time::sleep(RETRY_DELAY).await;
            }
            None
        };
        timeout(TIMEOUT, attempts).await.ok()?
    }

    async fn request_once(
        &self,
        peer: PeerIndex,
        max_bytes: usize,
    ) -> Option<Vec<SignedValidatorRegistration>> {
        let (_, mut stream) = self.control.open(self.peer_map.id(peer)?, vec![PROTOCOL]).await.ok()?;
        Frame::new(&[]).write(&mut stream).await.ok()?;
        stream.close().await.ok()?;
        decode(&read(&mut stream, max_bytes).await?.bytes).ok()
    }
}

async fn read(stream: &mut Stream, max_bytes: usize) -> Option<Received> {
    // A budget counts whole kibibytes, and at least one for each message.
    frame::read(stream, max_bytes, &Budget::new(max_bytes.saturating_add(1 << 10))).await.ok()
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_protocol_has_its_documented_name() {
        assert_eq!(super::PROTOCOL.as_ref(), "/phalanx/dkg/registrations/1.0.0");
    }
}
