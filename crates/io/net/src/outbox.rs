//! The send queue for one peer and one kind of message (`Class`), such as partial signatures. It is bounded, and drops expired messages.
//!
//! The message that expires first is sent first. Attestation signatures thus never wait behind aggregator selection proofs, which last two
//! epochs, or behind exits, which never expire.
//!
//! A full queue drops the message that expires first. If the peer is offline, that message is the least likely to be useful when it
//! returns.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::outgoing::Outgoing;

#[derive(Clone)]
pub(crate) struct QueuedMessage {
    pub(crate) outgoing: Outgoing,
    pub(crate) expires: Instant,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Dropped {
    /// The number of messages dropped because they had expired.
    pub(crate) expired: u64,
    /// The number of messages dropped because the queue was full.
    pub(crate) overflowed: u64,
}

/// The bounded send queue for one peer and one kind of message (`Class`), such as consensus messages or partial signatures.
pub(crate) struct Outbox {
    limit: Limit,
    queue: Mutex<Queue>,
    arrived: Notify,
}

struct Limit {
    messages: usize,
    bytes: usize,
}

#[derive(Default)]
struct Queue {
    /// The queued messages, ordered by expiry and then by arrival.
    messages: BTreeMap<(Instant, u64), Outgoing>,
    /// The sequence number for the next message.
    next: u64,
    bytes: usize,
}

impl Outbox {
    pub(crate) fn new(messages: usize, bytes: usize) -> Outbox {
        let limit = Limit { messages, bytes };
        Outbox { limit, queue: Mutex::default(), arrived: Notify::new() }
    }

    /// Adds a message, and drops the expired ones, because nothing pops them while the peer is offline. If the queue is still full, it drops
    /// those that expire first.
    pub(crate) fn push(&self, message: QueuedMessage, now: Instant) -> Dropped {
        let mut queue = self.queue.lock();
        queue.push(message);
        let mut dropped = Dropped { expired: queue.drop_expired(now), overflowed: 0 };
        while queue.exceeds(&self.limit) && queue.pop().is_some() {
            dropped.overflowed += 1;
        }
        drop(queue);
        self.arrived.notify_one();
        dropped
    }

    /// Discards the messages whose deadline for sending has passed, and takes the remaining one with the earliest deadline. Also returns
    /// how many were discarded.
    pub(crate) fn pop(&self, now: Instant) -> (Option<QueuedMessage>, u64) {
        let mut queue = self.queue.lock();
        let expired = queue.drop_expired(now);
        (queue.pop(), expired)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.queue.lock().messages.is_empty()
    }

    /// Waits until a message has been added since the last call.
    pub(crate) async fn arrived(&self) {
        self.arrived.notified().await;
    }
}

impl Queue {
    fn exceeds(&self, limit: &Limit) -> bool {
        self.messages.len() > limit.messages || self.bytes > limit.bytes
    }

    fn push(&mut self, QueuedMessage { outgoing, expires }: QueuedMessage) {
        self.bytes += outgoing.weight();
        self.messages.insert((expires, self.next), outgoing);
        self.next += 1;
    }

    fn pop(&mut self) -> Option<QueuedMessage> {
        let ((expires, _), outgoing) = self.messages.pop_first()?;
        self.bytes -= outgoing.weight();
        Some(QueuedMessage { outgoing, expires })
    }

    fn drop_expired(&mut self, now: Instant) -> u64 {
        let mut dropped = 0;
        while self.messages.first_key_value().is_some_and(|((expires, _), _)| *expires <= now) {
            self.pop();
            dropped += 1;
        }
        dropped
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::class::Encoding;
    use crate::frame::Frame;
    use crate::outgoing::Content;

    fn message(byte: u8, expires: Instant) -> QueuedMessage {
        QueuedMessage { outgoing: Outgoing::new(Content::Encoded(Frame::new(&[byte; 9]))), expires }
    }

    fn first_byte(popped: Option<QueuedMessage>) -> u8 {
        let mut written = Vec::new();
        let message = popped.expect("the queue holds a message");
        let frame = message.outgoing.quick_frame(Encoding::Charon).expect("it is encoded already");
        futures::executor::block_on(frame.write(&mut written)).expect("a vector takes all");
        written[1]
    }

    #[test]
    fn expired_messages_are_never_sent() {
        let outbox = Outbox::new(8, 1024);
        let now = Instant::now();
        outbox.push(message(1, now + Duration::from_secs(1)), now);
        outbox.push(message(2, now + Duration::from_secs(3)), now);
        let (popped, expired) = outbox.pop(now + Duration::from_secs(2));
        assert_eq!((first_byte(popped), expired), (2, 1));
        assert_eq!(outbox.pop(now).1, 0);
    }

    #[test]
    fn a_full_queue_drops_the_oldest_message() {
        let outbox = Outbox::new(2, 1024);
        let now = Instant::now();
        let later = now + Duration::from_secs(1);
        assert_eq!(outbox.push(message(1, later), now), Dropped::default());
        assert_eq!(outbox.push(message(2, later), now), Dropped::default());
        assert_eq!(outbox.push(message(3, later), now), Dropped { expired: 0, overflowed: 1 });
        assert_eq!(first_byte(outbox.pop(now).0), 2);
        assert_eq!(first_byte(outbox.pop(now).0), 3);
        assert!(outbox.pop(now).0.is_none());
    }

    #[test]
    fn the_message_that_expires_first_is_sent_first() {
        let outbox = Outbox::new(8, 1024);
        let now = Instant::now();
        let after = |seconds| now + Duration::from_secs(seconds);
        // An exit, a selection, an attestation and a RANDAO reveal, each twice.
        for (byte, seconds) in (0..).zip([9_000_000_000, 800, 400, 5, 9_000_000_000, 800, 400, 5]) {
            outbox.push(message(byte, after(seconds)), now);
        }
        let order: Vec<_> = (0..8).map(|_| first_byte(outbox.pop(now).0)).collect();
        assert_eq!(order, [3, 7, 2, 6, 1, 5, 0, 4]);
    }

    #[test]
    fn exits_stay_queued_while_a_peer_is_away() {
        let outbox = Outbox::new(3, 1024);
        let now = Instant::now();
        let after = |seconds| now + Duration::from_secs(seconds);
        outbox.push(message(0, after(9_000_000_000)), now);
        for second in 1..=100 {
            outbox.push(message(second, after(u64::from(second) * 12)), now);
        }
        let order: Vec<_> = (0..3).map(|_| first_byte(outbox.pop(now).0)).collect();
        assert_eq!(order, [99, 100, 0]);
    }

    #[test]
    fn bytes_are_bounded_too() {
        let outbox = Outbox::new(100, 25);
        let now = Instant::now();
        let later = now + Duration::from_secs(1);
        let overflowed: u64 = (0..5).map(|byte| outbox.push(message(byte, later), now).overflowed).sum();
        assert_eq!(overflowed, 3, "two frames of ten bytes fit");
        assert_eq!(first_byte(outbox.pop(now).0), 3);
    }

    #[test]
    fn a_full_queue_drops_expired_messages_first() {
        let outbox = Outbox::new(2, 1024);
        let now = Instant::now();
        let after = |seconds| now + Duration::from_secs(seconds);
        outbox.push(message(1, after(2)), now);
        outbox.push(message(2, after(1)), now);
        assert_eq!(outbox.push(message(3, after(2)), after(1)), Dropped { expired: 1, overflowed: 0 });
        assert_eq!(first_byte(outbox.pop(now).0), 1);
    }

    #[test]
    fn the_queue_of_an_offline_peer_holds_only_messages_that_are_still_useful() {
        let outbox = Outbox::new(16_384, 1 << 20);
        let start = Instant::now();
        for slot in 0..7_200 {
            let now = start + Duration::from_secs(12 * slot);
            outbox.push(message(0, now + Duration::from_secs(384)), now);
        }
        assert_eq!(outbox.queue.lock().messages.len(), 32);
    }
}
