//! Receives a running cluster's messages. Charon opens one stream per message, each with a deadline. Phalanx nodes send many small messages
//! over one shared stream.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::AsyncWriteExt;
use qbft::PeerIndex;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use crate::class::{Class, Encoding};
use crate::decode::Decoder;
use crate::fault::PeerFault;
use crate::frame::{self, Budget, FrameError, Received};
use crate::limits::Limits;
use crate::protocol::one_way::{receive_consensus, receive_partials, receive_registrations};
use crate::protocol::priorities::Exchange;
use crate::protocol::{peer_info, watermarks};
use crate::shared_stream;
use crate::streams::{self, Inbound, TrafficRecorder};

pub(crate) struct MessageReceiver {
    decoder: Decoder,
    limits: Limits,
    local_info: peer_info::LocalPeerInfo,
    priorities: Arc<Exchange>,
    budgets: BTreeMap<PeerIndex, Budget>,
}

impl MessageReceiver {
    pub(crate) fn new(
        decoder: Decoder,
        limits: Limits,
        local_info: peer_info::LocalPeerInfo,
        priorities: Arc<Exchange>,
    ) -> MessageReceiver {
        let peers = decoder.peer_map.others();
        let budgets = peers.map(|peer| (peer, Budget::new(limits.bytes_per_peer))).collect();
        MessageReceiver { decoder, limits, local_info, priorities, budgets }
    }

    /// Reads and handles the messages on each libp2p stream that a peer opens, until `shutdown` is cancelled. The streams arrive through
    /// `inbound`.
    pub(crate) async fn run(self, inbound: mpsc::Receiver<Inbound>, shutdown: CancellationToken) {
        let receiver = Arc::new(self);
        let serve = |inbound| {
            let receiver = Arc::clone(&receiver);
            async move { receiver.serve(inbound).await }
        };
        streams::serve(inbound, shutdown, serve).await;
    }

    async fn serve(&self, inbound: Inbound) {
        let Inbound { peer, protocol, mut stream, slot, traffic } = inbound;
        let peer_map = &self.decoder.peer_map;
        let Some(from) = peer_map.index(&peer) else { return };
        let Some(class) = Class::of(&protocol) else { return };
        let _counted = self.decoder.metrics.stream(peer_map.name(from), class, "inbound");
        let handled = if class == Class::Watermarks || class.shared_protocol() == Some(protocol) {
            self.handle_all(from, class, &mut stream, traffic).await
        } else {
            self.handle(from, class, &mut stream).await
        };
        if let Err(fault) = handled {
            self.decoder.report_fault(from, fault);
        }
        drop(slot);
    }

    /// Reads and handles the messages on a shared stream, which is a long-lived stream that carries many small messages. Handling them one
    /// at a time slows down a peer that sends too many.
    ///
    /// A peer may also open such a stream for a single large message. So the first message may be large, and the stream then ends with it.
    async fn handle_all(
        &self,
        from: PeerIndex,
        class: Class,
        stream: &mut libp2p::Stream,
        mut traffic: Option<TrafficRecorder>,
    ) -> Result<(), PeerFault> {
        let budget = self.budgets.get(&from).ok_or(PeerFault::Overrun(class))?;
        let broken = |error| PeerFault::Frame { class, error };
        let opened = Instant::now();
        let mut first_limit = Some(class.frame_limit(&self.limits));
        while let Some(first) = frame::first_byte(stream).await.map_err(broken)? {
            let deadline = Instant::now() + self.limits.receive_deadline;
            let limit = first_limit.take().unwrap_or(shared_stream::LARGEST);
            let received =
                self.read(from, class, deadline, frame::read_after(first, stream, limit, budget)).await?;
            if class == Class::Watermarks {
                // The peer waits for a reply, so a fault has to end the stream.
                let replied =
                    timeout_at(deadline, watermarks::receive(&self.decoder, from, received, stream)).await;
                replied.unwrap_or(Err(PeerFault::Overrun(class)))?;
                continue;
            }

            let is_large = received.bytes.len() > shared_stream::LARGEST;
            let handling = async {
                match class {
                    Class::Consensus => {
                        receive_consensus(&self.decoder, from, Encoding::Fast, received).await
                    }
                    _ => receive_partials(&self.decoder, from, Encoding::Fast, received).await.map(|()| None),
                }
            };
            let handled = timeout_at(deadline, handling).await.unwrap_or(Err(PeerFault::Overrun(class)));
            if let Some(traffic) = &mut traffic {
                let pause = handled.as_ref().ok().copied().flatten();
                traffic
                    .message_arrived(opened, pause.map(|pause| pause.min(self.limits.quiet_ping_interval)));
            }

            // The next message may be a good one.
            if let Err(fault) = handled {
                self.decoder.report_fault(from, fault);
            }
            if is_large {
                break;
            }
        }
        // Closing the stream signals that the messages were read. A failure means that the peer is gone.
        let _ = timeout(self.limits.receive_deadline, stream.close()).await;
        Ok(())
    }

    /// Reads a message before `deadline`. The message counts against the limit on bytes buffered for the peer for as long as the returned
    /// value's `reserved` guard is held.
    async fn read(
        &self,
        from: PeerIndex,
        class: Class,
        deadline: Instant,
        reading: impl Future<Output = Result<Received, FrameError>>,
    ) -> Result<Received, PeerFault> {
        let received = timeout_at(deadline, reading).await.map_err(|_| PeerFault::Stalled(class))?;
        let received = received.map_err(|error| PeerFault::Frame { class, error })?;
        self.decoder.metrics.received(self.decoder.peer_map.name(from), class, received.bytes.len());
        Ok(received)
    }

    async fn handle(
        &self,
        from: PeerIndex,
        class: Class,
        stream: &mut libp2p::Stream,
    ) -> Result<(), PeerFault> {
        let deadline = Instant::now() + self.limits.receive_deadline;
        let budget = self.budgets.get(&from).ok_or(PeerFault::Overrun(class))?;
        let reading = frame::read(stream, class.frame_limit(&self.limits), budget);
        let received = self.read(from, class, deadline, reading).await?;
        let decoder = &self.decoder;
        let handling = async {
            match class {
                Class::Consensus => _ = receive_consensus(decoder, from, Encoding::Charon, received).await?,
                Class::Partials => receive_partials(decoder, from, Encoding::Charon, received).await?,
                Class::Registrations => receive_registrations(decoder, from, received).await?,
                Class::PeerInfo => {
                    peer_info::respond(&self.local_info, stream).await;
                    peer_info::receive_announcement(decoder, from, received).await?
                }
                Class::Priorities => {
                    self.priorities.receive(decoder, from, received.bytes.clone(), stream).await?
                }
                Class::Watermarks => watermarks::receive(decoder, from, received, stream).await?,
            }
            // Closing the stream signals that the message was read. A failure means that the peer is gone.
            let _ = stream.close().await;
            Ok(())
        };
        timeout_at(deadline, handling).await.unwrap_or(Err(PeerFault::Overrun(class)))
    }
}
