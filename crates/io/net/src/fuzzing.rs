//! Exposes the private framing code to the fuzz targets. Only built with the `fuzzing` feature.

use futures::executor::block_on;

use crate::frame::{self, Budget, read};

/// Parses a frame from `bytes`, and asserts that it survives a write and read round trip.
pub fn frame(mut bytes: &[u8], limit: usize) {
    let budget = Budget::new(limit.max(1 << 16));
    let Ok(received) = block_on(read(&mut bytes, limit, &budget)) else { return };
    let message = received.bytes.to_vec();
    drop(received);
    let mut written = Vec::new();
    block_on(frame::Frame::new(&message).write(&mut written)).expect("a vector takes all");
    let again = block_on(read(&mut written.as_slice(), limit, &budget)).expect("what we write is a frame");
    assert_eq!(again.bytes, message);
}
