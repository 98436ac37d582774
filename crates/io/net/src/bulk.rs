//! Carries long runs of large messages between running nodes, in order and at the sender's pace. Each direction is one stream of frames.
//!
//! **Never here:** the messages' content, and retries. A broken stream loses messages.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use futures::AsyncWriteExt as _;
use libp2p::{Stream, StreamProtocol};
use prometheus_client::registry::Registry;
use qbft::PeerIndex;
use tokio::sync::mpsc;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

use crate::config::{HostConfig, Purpose, Software};
use crate::error::Error;
use crate::frame::{self, BUDGET_UNIT, Budget, Frame, Received};
use crate::mesh::{self, Mesh};
use crate::metrics::Metrics;
use crate::peer_map::PeerMap;
use crate::streams::{self, Control, Inbound};

const PROTOCOL: StreamProtocol = StreamProtocol::new("/phalanx/bulk/1");

/// A duty's message waits behind at most this much on a connection that keeps up.
const CHUNK_BYTES: usize = 16 << 10;

/// How many of a peer's messages can be in memory, over all its streams.
const BUFFERED: usize = 4;

/// Stops when dropped.
pub struct Host {
    peer_map: Arc<PeerMap>,
    control: Control,
    _shutdown: DropGuard,
}

pub struct Sender(Stream);

impl Host {
    /// Returns the host, and the peers' messages of up to `limit` bytes. `config` must name a subprotocol.
    ///
    /// # Errors
    /// The subprotocol cannot be opened.
    pub async fn start(
        config: HostConfig,
        limit: usize,
    ) -> Result<(Host, mpsc::Receiver<(PeerIndex, Bytes)>), Error> {
        let (shutdown, tasks) = (CancellationToken::new(), TaskTracker::new());
        let software = Software { version: env!("CARGO_PKG_VERSION"), purpose: Purpose::Joining };
        let metrics = Metrics::register(&mut Registry::default());
        let Mesh { peer_map, control, inbound, .. } =
            mesh::start(&config, software, vec![PROTOCOL], &metrics, (&tasks, &shutdown)).await?;

        let budget = |peer| {
            Some((peer_map.id(peer)?, (peer, Budget::new(BUFFERED * limit.next_multiple_of(BUDGET_UNIT)))))
        };
        let budgets = BTreeMap::from_iter(peer_map.others().filter_map(budget));

        let (messages, receiver) = mpsc::channel(1);
        let serve = move |inbound: Inbound| {
            let (known, messages) = (budgets.get(&inbound.peer).cloned(), messages.clone());
            async move {
                let (Inbound { mut stream, slot: _slot, .. }, Some((peer, budget))) = (inbound, known) else {
                    return;
                };
                while let Ok(Received { bytes, reserved: _reserved }) =
                    frame::read(&mut stream, limit, &budget).await
                    && messages.send((peer, bytes)).await.is_ok()
                {}
            }
        };
        tasks.spawn(streams::serve(inbound, shutdown.clone(), serve));
        Ok((Host { peer_map, control, _shutdown: shutdown.drop_guard() }, receiver))
    }

    /// Returns `None` if the peer is not connected, or does not run this subprotocol.
    pub async fn open(&self, peer: PeerIndex) -> Option<Sender> {
        let (_, stream) = self.control.open(self.peer_map.id(peer)?, vec![PROTOCOL]).await.ok()?;
        Some(Sender(stream))
    }
}

impl Sender {
    /// Sends a message in chunks, and awaits `pace` with each chunk's length first.
    ///
    /// # Errors
    /// The stream has broken.
    pub async fn send<F: Future<Output = ()>>(
        &mut self,
        message: &[u8],
        pace: impl Fn(usize) -> F,
    ) -> io::Result<()> {
        for chunk in Frame::new(message).bytes().chunks(CHUNK_BYTES) {
            pace(chunk.len()).await;
            self.0.write_all(chunk).await?;
        }
        self.0.flush().await
    }
}
