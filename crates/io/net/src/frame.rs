//! The framing of messages on a stream: the length as an unsigned varint, then the bytes (docs/protocol/wire.md 2.4).

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use futures::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use unsigned_varint::{decode, encode};
use zeroize::Zeroizing;

/// An error while reading a frame. The sender is at fault, except for `Io`.
#[derive(Debug, thiserror::Error)]
pub enum FrameError {
    /// The frame is larger than its protocol allows. Its content was not read.
    #[error("a frame of {size} bytes exceeds the limit of {limit}")]
    TooLarge { size: u64, limit: usize },
    /// The length prefix is not a valid varint.
    #[error("the frame length is not an unsigned varint")]
    BadLength,
    /// The stream ended before the frame was complete.
    #[error("the stream ended in the middle of a frame")]
    Incomplete,
    #[error("stream error: {0}")]
    Io(#[source] io::Error),
}

/// A length-prefixed message, ready to be written to any number of peers.
#[derive(Clone, Debug)]
pub(crate) struct Frame(Bytes);

impl Frame {
    pub(crate) fn new(message: &[u8]) -> Frame {
        let mut buffer = encode::usize_buffer();
        let length = encode::usize(message.len(), &mut buffer);
        Frame([length, message].concat().into())
    }

    /// Like `new`, for a secret message: its memory is wiped when the frame is dropped.
    pub(crate) fn secret(message: &[u8]) -> Frame {
        let mut buffer = encode::usize_buffer();
        let length = encode::usize(message.len(), &mut buffer);
        Frame(Bytes::from_owner(Zeroizing::new([length, message].concat())))
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.0
    }

    /// The size on the wire, in bytes.
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    /// Writes and flushes the frame. Does not close the stream.
    pub(crate) async fn write(&self, stream: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
        stream.write_all(&self.0).await?;
        stream.flush().await
    }
}

/// Limits the memory that this node spends on buffering one peer's inbound frames. If a frame does not fit, reading waits until earlier
/// frames have been released.
#[derive(Clone)]
pub(crate) struct Budget(Arc<Semaphore>);

/// The number of bytes that one semaphore permit of a `Budget` stands for. A `Budget` limits the memory that one peer's inbound frames
/// occupy.
pub(crate) const BUDGET_UNIT: usize = 1024;

impl Budget {
    pub(crate) fn new(bytes: usize) -> Budget {
        Budget(Arc::new(Semaphore::new(bytes / BUDGET_UNIT)))
    }

    async fn reserve(&self, bytes: usize) -> OwnedSemaphorePermit {
        // An empty frame counts too.
        let units = u32::try_from(bytes.div_ceil(BUDGET_UNIT).max(1)).unwrap_or(u32::MAX);
        // The semaphore is never closed, and frame limits are below the budget.
        Arc::clone(&self.0).acquire_many_owned(units).await.expect("the budget is never closed")
    }
}

/// A received message. It counts towards the limit on bytes buffered for its sender.
#[derive(Debug)]
pub(crate) struct Received {
    pub(crate) bytes: Bytes,
    /// A guard that counts this message against the limit on bytes buffered for its sender. If the message is queued for the node, the
    /// guard is held until the message leaves that queue. Otherwise it is held until the message has been handled.
    pub(crate) reserved: OwnedSemaphorePermit,
}

/// Reads one frame of at most `limit` bytes. Memory grows with the bytes that arrive, not with the announced length.
pub(crate) async fn read(
    stream: &mut (impl AsyncRead + Unpin),
    limit: usize,
    budget: &Budget,
) -> Result<Received, FrameError> {
    let first = first_byte(stream).await?.ok_or(FrameError::Incomplete)?;
    read_after(first, stream, limit, budget).await
}

/// The first byte of the next frame, or `None` at the end of the stream.
pub(crate) async fn first_byte(stream: &mut (impl AsyncRead + Unpin)) -> Result<Option<u8>, FrameError> {
    let mut byte = [0];
    let read = stream.read(&mut byte).await.map_err(FrameError::Io)?;
    if read == 0 {
        return Ok(None);
    }
    Ok(Some(byte[0]))
}

/// Like `read`, for a frame whose `first` byte has already been read.
pub(crate) async fn read_after(
    first: u8,
    stream: &mut (impl AsyncRead + Unpin),
    limit: usize,
    budget: &Budget,
) -> Result<Received, FrameError> {
    let size = read_length(first, stream).await?;
    let length = usize::try_from(size).ok().filter(|length| *length <= limit);
    let length = length.ok_or(FrameError::TooLarge { size, limit })?;
    let reserved = budget.reserve(length).await;
    let mut bytes = Vec::with_capacity(length.min(64 * BUDGET_UNIT));
    stream.take(length as u64).read_to_end(&mut bytes).await.map_err(FrameError::Io)?;
    if bytes.len() < length {
        return Err(FrameError::Incomplete);
    }
    Ok(Received { bytes: bytes.into(), reserved })
}

async fn read_length(first: u8, stream: &mut (impl AsyncRead + Unpin)) -> Result<u64, FrameError> {
    let mut buffer = encode::u64_buffer();
    for index in 0..buffer.len() {
        match index {
            0 => buffer[0] = first,
            _ => stream.read_exact(&mut buffer[index..=index]).await.map_err(read_error)?,
        }
        if buffer[index] & 0x80 == 0 {
            let (length, _) = decode::u64(&buffer[..=index]).map_err(|_| FrameError::BadLength)?;
            return Ok(length);
        }
    }
    Err(FrameError::BadLength)
}

fn read_error(error: io::Error) -> FrameError {
    match error.kind() {
        io::ErrorKind::UnexpectedEof => FrameError::Incomplete,
        _ => FrameError::Io(error),
    }
}

#[cfg(test)]
mod tests {
    use futures::executor::block_on;

    use super::*;

    fn read_all(mut bytes: &[u8], limit: usize) -> Result<Vec<u8>, FrameError> {
        let budget = Budget::new(1 << 20);
        block_on(read(&mut bytes, limit, &budget)).map(|received| received.bytes.to_vec())
    }

    #[test]
    fn a_frame_reads_back_what_was_written() {
        for length in [0, 1, 127, 128, 300, 70_000] {
            let message = vec![7; length];
            let mut written = Vec::new();
            block_on(Frame::new(&message).write(&mut written)).expect("a vector takes all");
            assert_eq!(read_all(&written, length).expect("within the limit"), message);
        }
    }

    #[test]
    fn an_empty_frame_counts_towards_the_budget() {
        let budget = Budget::new(4 * BUDGET_UNIT);
        let received = block_on(read(&mut [0].as_slice(), 10, &budget)).expect("a frame");
        assert_eq!((received.bytes.len(), received.reserved.num_permits()), (0, 1));
    }

    #[test]
    fn one_byte_over_the_limit_is_refused_unread() {
        let frame = Frame::new(&[0; 11]);
        assert!(matches!(read_all(&frame.0, 10), Err(FrameError::TooLarge { size: 11, limit: 10 })));
    }

    #[test]
    fn a_huge_length_allocates_nothing() {
        let announced = [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01];
        assert!(matches!(read_all(&announced, 10), Err(FrameError::TooLarge { size: u64::MAX, .. })));
    }

    #[test]
    fn a_length_without_end_is_refused() {
        assert!(matches!(read_all(&[0x80; 20], 10), Err(FrameError::BadLength)));
    }

    #[test]
    fn a_short_frame_is_incomplete() {
        assert!(matches!(read_all(&[5, 1, 2], 10), Err(FrameError::Incomplete)));
        assert!(matches!(read_all(&[], 10), Err(FrameError::Incomplete)));
    }
}
