//! The server side of Charon's DKG sync protocol, in which each node keeps telling its peers which step of the key ceremony it has reached.
//! The server responds to these reports, and tracks each peer's step.
//!
//! Unlike Charon's server, it lets a peer's step jump or go back, because a restarted node may have lost or resumed its progress. The
//! ceremony itself checks what a peer has done.

use std::collections::BTreeMap;
use std::io;

use error_help::printable;
use libp2p::Stream;
use libp2p::identity::PublicKey;
use qbft::PeerIndex;
use tokio::sync::watch;
use wire::ceremony::{CharonVersion, SyncReport, SyncResponse};

use super::{ERROR, LocalStatus, NICKNAME, read, write};
use crate::ceremony::peer_table::{PeerState, PeerTable};
use crate::rate_limit::RateLimiters;

pub(crate) struct SyncServer {
    pub(crate) definition_hash: [u8; 32],
    pub(crate) charon_version: CharonVersion,
    pub(crate) keys: BTreeMap<PeerIndex, PublicKey>,
    pub(crate) status: watch::Receiver<LocalStatus>,
    pub(crate) peers: PeerTable,
    pub(crate) rates: RateLimiters,
}

/// The rate limit on one peer's key ceremony progress reports: `PER_SECOND` on average, and up to `BURST` at once. An honest peer sends ten
/// a second, plus one whenever it reaches a new stage.
pub(crate) const PER_SECOND: u32 = 20;
pub(crate) const BURST: u32 = 40;

/// What this node said in its latest response to a peer's progress report during a key ceremony:
///
/// - `Abort`: this node has aborted the ceremony.
/// - `Goodbye`: this node acknowledges that the peer is shutting down.
/// - `Nothing`: any other response, or none yet.
///
/// Writing a response does not show that the peer has read it. So the server keeps this value until the peer's next report arrives or the
/// report stream ends. Only then does it record that the peer knows of the abort, or has left.
#[derive(Clone, Copy)]
enum LastResponse {
    Nothing,
    Abort,
    Goodbye,
}

impl SyncServer {
    /// Reads a peer's key ceremony progress reports from `stream`, and responds to each one. The response carries an error text if this
    /// node rejects the report or has aborted the ceremony.
    ///
    /// Returns when the stream ends, or on finding that the peer has moved on to a newer stream.
    pub(crate) async fn serve(&self, from: PeerIndex, stream: &mut Stream) {
        let session = self.peers.new_session();
        if let Err(error) = self.respond_to_all(from, session, stream).await {
            tracing::debug!(peer = %from, %error, "Incoming sync stream ended");
        }
        self.peers.change(from, |peer| {
            peer.reports = peer.reports.filter(|current| *current != session);
        });
    }

    async fn respond_to_all(&self, from: PeerIndex, session: u64, stream: &mut Stream) -> io::Result<()> {
        let mut last_response = LastResponse::Nothing;
        // Every report has the same signature, so it is verified once.
        let mut verified = None;
        loop {
            let report = read::<SyncReport>(stream).await;
            self.peers.change(from, |peer| match last_response {
                LastResponse::Nothing => {}
                LastResponse::Abort => peer.knows_our_abort = true,
                LastResponse::Goodbye => peer.has_left = true,
            });
            let report = report?;
            self.rates.wait(from, 0).await;
            let abort_reason = self.status.borrow().abort_reason.clone();
            let rejection = self.rejection(from, &report, &mut verified);
            if !self.note(from, session, &report, rejection.as_deref()) {
                return Ok(());
            }
            last_response = match (&abort_reason, &rejection) {
                (Some(_), _) => LastResponse::Abort,
                (None, None) if report.shutdown => LastResponse::Goodbye,
                _ => LastResponse::Nothing,
            };
            let error = printable(&abort_reason.or(rejection).unwrap_or_default(), ERROR);
            let sync_timestamp = Some(report.timestamp.unwrap_or_default());
            write(stream, &SyncResponse { sync_timestamp, error }).await?;
        }
    }

    /// Stores the key ceremony progress that a peer reported on the stream with the ID `session`. Stores nothing and returns false if the
    /// peer has since reported on a newer stream.
    fn note(&self, from: PeerIndex, session: u64, report: &SyncReport, rejection: Option<&str>) -> bool {
        let mut is_latest = true;
        self.peers.change(from, |peer: &mut PeerState| {
            is_latest = peer.reports <= Some(session);
            if !is_latest {
                return;
            }
            peer.name = Some((printable(&report.nickname, NICKNAME), printable(&report.version, NICKNAME)));
            peer.is_admitted = rejection.is_none();
            peer.has_left &= report.shutdown;
            peer.reports = if peer.is_admitted { Some(session) } else { None };
            match rejection {
                None => peer.step = u64::try_from(report.step).unwrap_or(0),
                Some(why) => peer.refuse(why),
            }
        });
        is_latest
    }

    /// Checks that a peer's progress report is for this key ceremony, and returns the reason if it is not. The report must have a matching
    /// Charon version, and the peer's signature over this cluster definition's hash. `verified` caches that signature, so that it is
    /// verified only once.
    fn rejection(
        &self,
        from: PeerIndex,
        report: &SyncReport,
        verified: &mut Option<Vec<u8>>,
    ) -> Option<String> {
        if !self.charon_version.matches(&report.version) {
            let theirs = printable(&report.version, NICKNAME);
            return Some(format!(
                "version mismatch: {theirs} and {} cannot generate keys together; all operators need the same minor version",
                self.charon_version
            ));
        }
        let signature = &report.hash_signature;
        if verified.as_ref() == Some(signature) {
            return None;
        }
        let key = self.keys.get(&from);
        if key.is_some_and(|key| key.verify(&self.definition_hash, signature)) {
            *verified = Some(signature.clone());
            return None;
        }
        Some(
            "invalid definition hash signature: the operators do not have the same cluster definition"
                .to_owned(),
        )
    }
}
