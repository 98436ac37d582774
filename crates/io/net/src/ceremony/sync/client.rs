//! The client side of the sync protocol, which keeps a key ceremony's participants in step. It repeatedly reports this node's current
//! ceremony step to one peer, until the ceremony's network shuts down.

use std::time::Duration;

use error_help::printable;
use futures::AsyncWriteExt;
use libp2p::PeerId;
use qbft::PeerIndex;
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use wire::ceremony::{SyncReport, SyncResponse};
use wire::charon::timestamp;

use super::{ERROR, LocalStatus, NICKNAME, NO_CEREMONY, PROTOCOL, read, write};
use crate::ceremony::peer_table::PeerTable;
use crate::event::ConnectedPeers;
use crate::protocol::peer_info::now_ns;
use crate::send::{RETRY_DELAY, SendError, stream_error};
use crate::streams::{Control, OpenError};

/// Interval at which this node repeats its key ceremony progress report to a peer while nothing changes.
const INTERVAL: Duration = Duration::from_millis(100);
/// Timeout for sending this node's current ceremony step to a peer and receiving the response.
const TIMEOUT: Duration = Duration::from_secs(7);
/// Delay before this node reports its key ceremony progress again to a peer that is in a different ceremony or in none.
const REFUSED_DELAY: Duration = Duration::from_secs(1);

/// The constant fields of the message in which this node periodically tells a peer which step of the key ceremony it has reached.
#[derive(Clone)]
pub(crate) struct ReportHeader {
    /// This node's signature of the cluster definition's hash. The peer verifies it to check that both are in the same key ceremony.
    pub(crate) signature: Vec<u8>,
    pub(crate) version: String,
    pub(crate) nickname: String,
}

pub(crate) struct SyncClient {
    pub(crate) peer: PeerIndex,
    pub(crate) id: PeerId,
    pub(crate) header: ReportHeader,
    pub(crate) control: Control,
    pub(crate) connected: watch::Receiver<ConnectedPeers>,
    pub(crate) status: watch::Receiver<LocalStatus>,
    pub(crate) peers: PeerTable,
    pub(crate) shutdown: CancellationToken,
    /// The ceremony step that this node last reported to the peer. It advances by at most one per report, because Charon aborts if a step
    /// is skipped.
    pub(crate) reported: u64,
}

impl SyncClient {
    pub(crate) async fn run(mut self) {
        let shutdown = self.shutdown.clone();
        shutdown.run_until_cancelled(self.report_until_shutdown()).await;
    }

    async fn report_until_shutdown(&mut self) {
        let peer = self.peer;
        let mut connected = self.connected.clone();
        loop {
            let connection = connected.borrow_and_update().get(&peer).copied();
            self.peers.change(peer, |peer| peer.is_connected = connection.is_some());
            let moved = connected.wait_for(|here| here.get(&peer).copied() != connection);
            let delay = tokio::select! {
                biased;
                moved = moved => if moved.is_err() { return } else { Duration::ZERO },
                delay = self.report_on(connection) => delay,
            };
            self.peers.change(peer, |peer| peer.responses = None);
            tokio::time::sleep(delay).await;
        }
    }

    /// Keeps reporting this node's key ceremony progress to the peer until the stream fails or the peer responds with an error. Returns how
    /// long the caller should wait before calling this again. Never completes if `connection` is `None`, meaning that the peer is
    /// disconnected.
    async fn report_on(&mut self, connection: Option<u64>) -> Duration {
        if connection.is_none() {
            return std::future::pending().await;
        }
        match self.send_reports().await {
            Ok(rejection) => {
                self.note_peer_error(&rejection);
                REFUSED_DELAY
            }
            Err(SendError::Open(OpenError::Unsupported)) => {
                self.peers.change(self.peer, |peer| peer.refuse(NO_CEREMONY));
                REFUSED_DELAY
            }
            Err(error) => {
                tracing::debug!(peer = %self.peer, %error, "Outgoing sync stream ended");
                RETRY_DELAY
            }
        }
    }

    /// Keeps reporting this node's key ceremony progress to the peer. Returns `Ok` with the peer's error message if the peer responds with
    /// one, or `Err` if the stream fails or times out.
    async fn send_reports(&mut self) -> Result<String, SendError> {
        let (_, mut stream) = self.control.open(self.id, vec![PROTOCOL]).await?;
        let session = self.peers.new_session();
        loop {
            let status = self.status.borrow_and_update().clone();
            // Charon aborts the ceremony if the first step is above 1, or if a step is lower or more than one higher
            // than the last.
            self.reported = status.step.clamp(self.reported, self.reported + 1);
            let is_current = self.reported >= status.step;
            let is_final = status.is_leaving && status.abort_reason.is_none() && is_current;
            let exchange = async {
                write(&mut stream, &self.next_report(is_final)).await?;
                read::<SyncResponse>(&mut stream).await
            };
            let response = timeout(TIMEOUT, exchange).await.map_err(|_| SendError::Timeout)?;
            let response = response.map_err(stream_error)?;
            if !response.error.is_empty() {
                return Ok(printable(&response.error, ERROR));
            }
            self.peers.change(self.peer, |peer| {
                peer.responses = Some(session);
                peer.knows_we_left |= is_final;
            });
            if is_final {
                // This was the last report, unless the peer reconnects.
                stream.close().await?;
                return std::future::pending().await;
            }
            if is_current {
                // Report a new step at once. An error means that the host shuts down.
                let _ = timeout(INTERVAL, self.status.changed()).await;
            }
        }
    }

    fn next_report(&self, shutdown: bool) -> SyncReport {
        let ReportHeader { signature, version, nickname } = self.header.clone();
        SyncReport {
            timestamp: Some(timestamp(now_ns())),
            hash_signature: signature,
            shutdown,
            version,
            step: i64::try_from(self.reported).unwrap_or(i64::MAX),
            nickname: printable(&nickname, NICKNAME),
        }
    }

    /// Records an error with which the peer responded to this node's key ceremony progress report. If both nodes are still at the
    /// ceremony's first stage (step 0), the error means that the peer is in a different ceremony. Otherwise it means that the peer has
    /// aborted this one.
    fn note_peer_error(&self, why: &str) {
        let has_begun = self.status.borrow().step > 0;
        self.peers.change(self.peer, |peer| {
            if has_begun || peer.step > 0 {
                peer.abort_reason.get_or_insert_with(|| why.to_owned());
            } else {
                peer.refuse(why);
            }
        });
    }
}
