//! Handles inbound streams during a key ceremony. A stream carries either one message, or a peer's ongoing reports of which ceremony step
//! it has reached.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::AsyncWriteExt;
use libp2p::{Stream, StreamProtocol};
use qbft::PeerIndex;
use tokio::time::timeout;
use wire::ceremony::{Channel, CharonVersion, Codec, IncomingMessage, Subject, response};

use super::endorsement_requests::EndorsementRequests;
use super::inbox::Inbox;
use super::peer_table::PeerTable;
use super::registrations::{self, RegistrationExchange};
use super::sync::{self, SyncServer};
use crate::class::Class;
use crate::frame::{self, Budget, Received};
use crate::peer_map::PeerMap;
use crate::protocol::peer_info::{self, LocalPeerInfo};
use crate::rate_limit::RateLimiters;
use crate::streams::Inbound;

/// Timeout for receiving a message and, if it is a request, responding to it (docs/protocol/wire.md 2.4).
const TIMEOUT: Duration = Duration::from_secs(60);

/// How many key ceremony messages one peer may send per second. `BURST` is how many it may send at once. Every 64 KiB counts as an extra
/// message.
///
/// A ceremony has about a dozen messages, and resends them when a peer reconnects. Messages that are sent once for each validator have a
/// separate limit.
pub(crate) const PER_SECOND: u32 = 20;
pub(crate) const BURST: u32 = 1000;

/// The kinds of ceremony message that a peer sends by opening a new stream. The only other kind, `Channel::Endorsement`, is the response on
/// a stream that this node has opened.
const OPENED: [Channel; 8] = [
    Channel::Endorse,
    Channel::Announcement,
    Channel::Shares,
    Channel::Signatures,
    Channel::Deals,
    Channel::Responses,
    Channel::Justifications,
    Channel::ShareKeys,
];

pub(crate) struct CeremonyReceiver {
    pub(crate) peer_map: Arc<PeerMap>,
    pub(crate) charon_version: CharonVersion,
    pub(crate) frame_limit: usize,
    pub(crate) budgets: BTreeMap<PeerIndex, Budget>,
    pub(crate) rates: RateLimiters,
    /// The rate limiters for messages that a peer sends once for each validator ([`Subject::PerValidator`]). All other ceremony messages
    /// count against `rates`.
    pub(crate) validator_rates: RateLimiters,
    pub(crate) sync_server: SyncServer,
    pub(crate) local_info: LocalPeerInfo,
    pub(crate) peers: PeerTable,
    pub(crate) inbox: Arc<Inbox>,
    pub(crate) endorsement_requests: Arc<EndorsementRequests>,
    pub(crate) registrations: Arc<RegistrationExchange>,
}

pub(crate) fn protocols(charon_version: CharonVersion) -> Vec<StreamProtocol> {
    let channels = OPENED.map(|channel| StreamProtocol::new(charon_version.protocol(channel)));
    [sync::PROTOCOL, registrations::PROTOCOL, Class::PeerInfo.protocol()]
        .into_iter()
        .chain(channels)
        .collect()
}

impl CeremonyReceiver {
    pub(crate) async fn serve(&self, inbound: Inbound) {
        let Inbound { peer, protocol, mut stream, slot, .. } = inbound;
        let Some(from) = self.peer_map.index(&peer) else { return };
        let channel =
            OPENED.into_iter().find(|channel| self.charon_version.protocol(*channel) == protocol.as_ref());
        if protocol == sync::PROTOCOL {
            self.sync_server.serve(from, &mut stream).await;
        } else if protocol == registrations::PROTOCOL {
            self.rates.wait(from, 0).await;
            // After a failure, the peer retries or continues without this node's response.
            let _ = timeout(TIMEOUT, self.registrations.respond(&mut stream)).await;
        } else if let Some(channel) = channel {
            let receiving = timeout(TIMEOUT, self.receive(from, channel, &mut stream));
            if let Err(why) = receiving.await.unwrap_or_else(|_| Err("timed out".into())) {
                tracing::debug!(peer = self.peer_map.name(from), ?channel, %why, "Dropped message");
            }
        } else {
            // A timeout only means that the peer is not reading the response.
            let _ = timeout(TIMEOUT, peer_info::respond(&self.local_info, &mut stream)).await;
        }
        drop(slot);
    }

    async fn receive(
        &self,
        from: PeerIndex,
        channel: Channel,
        stream: &mut Stream,
    ) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
        // Wait until the peer takes part in this ceremony. Its earlier messages may belong to another one.
        let mut peer_states = self.peers.watch();
        peer_states.wait_for(|all| all.get(&from).is_some_and(|peer| peer.is_admitted)).await?;
        let budget = self.budgets.get(&from).ok_or("not an operator")?;
        let Received { bytes, reserved } = frame::read(stream, self.frame_limit, budget).await?;
        let subject = Codec::subject(channel, &bytes);
        let rates = if subject == Subject::PerValidator { &self.validator_rates } else { &self.rates };
        rates.wait(from, bytes.len()).await;
        let mut incoming = IncomingMessage { from, channel, bytes: bytes.into(), request_id: None };
        match (channel, subject) {
            (Channel::Endorse, Subject::Topic(topic)) => {
                let (request_id, reply) = self.endorsement_requests.take(from, topic);
                incoming.request_id = Some(request_id);
                self.inbox.put(incoming, reserved);
                let reply = response(topic, &reply.await?);
                frame::Frame::new(&reply).write(stream).await?;
            }
            _ => self.inbox.put(incoming, reserved),
        }
        // Closing the stream signals that the message was read. A failure means that the peer is gone.
        let _ = stream.close().await;
        Ok(())
    }
}
