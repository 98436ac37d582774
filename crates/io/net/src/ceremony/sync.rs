//! The sync protocol (docs/protocol/wire.md 6.2): each node reports its ceremony step to each peer ten times a second, and the peer
//! responds.
//!
//! ```text
//!   SyncClient ── SyncReport { signature of the definition hash, version, step, shutdown } ──► SyncServer of the peer
//!              ◄── SyncResponse { error: empty, or why the ceremony was aborted or does not match } ──
//! ```
//!
//! This protocol has its own framing: a signed 64-bit little-endian length, then the message.

mod client;
mod server;

use std::io;

use futures::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use libp2p::StreamProtocol;
use prost::Message;

pub(crate) use client::{ReportHeader, SyncClient};
pub(crate) use server::{BURST, PER_SECOND, SyncServer};

pub(crate) const PROTOCOL: StreamProtocol = StreamProtocol::new("/charon/dkg/sync/1.0.0/");

/// Maximum size, in bytes, of a key ceremony progress report or the response to one. An honest peer's messages take a few hundred bytes.
const MAX_MESSAGE: usize = 64 << 10;
/// Length limits, in characters, for text exchanged during a key ceremony. `ERROR` limits the reason for an abort or a rejection, and
/// `NICKNAME` limits a peer's nickname and version.
const ERROR: usize = 512;
const NICKNAME: usize = 32;

/// The reason shown when this node reaches a peer, but the process that responds is a regular node that is not taking part in a key
/// ceremony.
pub(super) const NO_CEREMONY: &str = "its node is running but has not joined a key ceremony";

#[derive(Clone, Debug, Default)]
pub(crate) struct LocalStatus {
    pub(crate) step: u64,
    pub(crate) abort_reason: Option<String>,
    /// Whether this node has finished or aborted the key ceremony, and is about to disconnect from the other participants.
    pub(crate) is_leaving: bool,
}

/// Writes the length prefix and the message in a single call. If they arrived in pieces, Charon would not wait for the remaining bytes.
async fn write(stream: &mut (impl AsyncWrite + Unpin), message: &impl Message) -> io::Result<()> {
    let length = (message.encoded_len() as u64).to_le_bytes();
    stream.write_all(&[length.as_slice(), &message.encode_to_vec()].concat()).await?;
    stream.flush().await
}

async fn read<M: Message + Default>(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<M> {
    let mut length = [0; 8];
    stream.read_exact(&mut length).await?;
    let length = usize::try_from(i64::from_le_bytes(length)).ok();
    let length = length.filter(|length| (1..=MAX_MESSAGE).contains(length));
    let mut message = vec![0; length.ok_or_else(|| io::Error::other("the message length is out of range"))?];
    stream.read_exact(&mut message).await?;
    M::decode(message.as_slice()).map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use futures::executor::block_on;
    use wire::ceremony::{SyncReport, SyncResponse};
    use wire::charon::Timestamp;

    use super::*;

    #[test]
    fn a_report_is_encoded_as_charon_reads_it() {
        let report = SyncReport {
            timestamp: Some(Timestamp { seconds: 1, nanos: 2 }),
            hash_signature: vec![0xaa, 0xbb],
            shutdown: true,
            version: "v1.11".to_owned(),
            step: 3,
            nickname: "n".to_owned(),
        };
        let mut written = Vec::new();
        block_on(write(&mut written, &report)).expect("a vector takes all");
        let message =
            b"\x0a\x04\x08\x01\x10\x02\x12\x02\xaa\xbb\x18\x01\x22\x05v1.11\x28\x03\x32\x01n".as_slice();
        assert_eq!(written, [&[message.len() as u8, 0, 0, 0, 0, 0, 0, 0], message].concat());
        assert_eq!(block_on(read::<SyncReport>(&mut written.as_slice())).expect("it is whole"), report);
    }

    #[test]
    fn invalid_lengths_are_refused_before_reading() {
        for length in [0, -1, i64::MIN, i64::MAX, MAX_MESSAGE as i64 + 1] {
            let bytes = [length.to_le_bytes().to_vec(), vec![0; 64]].concat();
            assert!(block_on(read::<SyncResponse>(&mut bytes.as_slice())).is_err(), "{length}");
        }
    }
}
