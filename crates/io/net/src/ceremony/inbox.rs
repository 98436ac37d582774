//! The queue of received key ceremony messages that the node has not read yet. Peers are served round-robin, and each has a limit on its
//! queued bytes.
//!
//! A newer message replaces an older one of the same type and topic from the same peer. Message types that are sent once per validator are
//! the exception: all of those messages are kept.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};

use parking_lot::{Mutex, MutexGuard};
use qbft::PeerIndex;
use tokio::sync::{Notify, OwnedSemaphorePermit};
use wire::ceremony::{Channel, Codec, IncomingMessage, Subject};

type QueueKey = (PeerIndex, Channel, Subject);

#[derive(Default)]
pub(crate) struct Inbox {
    waiting: Mutex<Waiting>,
    arrived: Notify,
}

#[derive(Default)]
struct Waiting {
    /// The queued messages, each with its reservation in the peer's byte budget. The `u64` orders messages with the same key.
    messages: BTreeMap<(QueueKey, u64), (IncomingMessage, OwnedSemaphorePermit)>,
    /// How many messages, from all peers, have ever been put in this inbox. Used as a sequence number for the message types that a peer
    /// sends once per validator. These have the same `QueueKey`, so without the number each would overwrite the previous one.
    count: u64,
    /// The sender, message type (`Channel`) and topic (`Subject`) of the message that was dequeued last. The round-robin continues after
    /// this key.
    last: Option<QueueKey>,
}

impl Inbox {
    pub(crate) fn put(&self, incoming: IncomingMessage, reserved: OwnedSemaphorePermit) {
        let subject = Codec::subject(incoming.channel, &incoming.bytes);
        let key = (incoming.from, incoming.channel, subject);
        self.lock().put(key, (incoming, reserved));
        self.arrived.notify_one();
    }

    pub(crate) async fn next(&self) -> (IncomingMessage, OwnedSemaphorePermit) {
        loop {
            if let Some(next) = self.lock().take() {
                return next;
            }
            self.arrived.notified().await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, Waiting> {
        // A panic cannot leave the queue inconsistent: an unused number does not matter.
        self.waiting.lock()
    }
}

impl Waiting {
    fn put(&mut self, key: QueueKey, incoming: (IncomingMessage, OwnedSemaphorePermit)) {
        self.count += 1;
        let number = if key.2 == Subject::PerValidator { self.count } else { 0 };
        self.messages.insert((key, number), incoming);
    }

    /// Removes and returns the next message. Messages are grouped by peer, channel and subject. The groups take turns in round-robin order,
    /// and each yields its oldest message.
    fn take(&mut self) -> Option<(IncomingMessage, OwnedSemaphorePermit)> {
        let after = |last| self.messages.range((Excluded((last, u64::MAX)), Unbounded)).next();
        let next = *self.last.and_then(after).or(self.messages.first_key_value())?.0;
        self.last = Some(next.0);
        self.messages.remove(&next)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use futures::FutureExt;
    use tokio::sync::Semaphore;

    use super::*;

    fn put(inbox: &Inbox, from: u8, channel: Channel, byte: u8) {
        let incoming =
            IncomingMessage { from: PeerIndex(from), channel, bytes: vec![byte], request_id: None };
        let permit = Arc::new(Semaphore::new(1)).try_acquire_owned().expect("a fresh semaphore");
        inbox.put(incoming, permit);
    }

    fn next(inbox: &Inbox) -> Option<(u8, u8)> {
        let (incoming, _) = inbox.next().now_or_never()?;
        Some((incoming.from.0, incoming.bytes[0]))
    }

    #[test]
    fn a_newer_message_of_a_subject_replaces_the_older_one() {
        let inbox = Inbox::default();
        (0..100).for_each(|byte| put(&inbox, 1, Channel::Shares, byte));
        assert_eq!((next(&inbox), next(&inbox)), (Some((1, 99)), None));
    }

    #[test]
    fn messages_per_validator_keep_their_order_and_none_is_lost() {
        let inbox = Inbox::default();
        (0..200).for_each(|byte| put(&inbox, 1, Channel::ShareKeys, byte));
        // An operator that leaves the cluster sends the same message for each validator.
        put(&inbox, 1, Channel::ShareKeys, 199);
        let all: Vec<u8> = std::iter::from_fn(|| next(&inbox)).map(|(_, byte)| byte).collect();
        assert_eq!(all, (0..200).chain([199]).collect::<Vec<_>>());
    }

    #[test]
    fn a_flooding_peer_does_not_starve_the_others() {
        for channel in [Channel::Shares, Channel::Deals] {
            let inbox = Inbox::default();
            put(&inbox, 0, channel, 1);
            put(&inbox, 3, channel, 2);
            assert_eq!(next(&inbox), Some((0, 1)));
            put(&inbox, 0, channel, 3);
            assert_eq!((next(&inbox), next(&inbox)), (Some((3, 2)), Some((0, 3))));
        }
    }
}
