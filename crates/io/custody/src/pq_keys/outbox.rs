//! The keeper's messages to each peer while it makes leaves, until the network process collects them.

use std::collections::VecDeque;
use std::time::Instant;

use parking_lot::Mutex;
use threshold_xmss::MAX_OPERATORS;
use tokio::sync::Notify;

/// Each attempt has few messages under way, so only a network process that has stopped collecting reaches this.
const MAX_QUEUED: usize = 128;

#[derive(Default)]
pub(super) struct Outbox {
    queues: [Queue; MAX_OPERATORS],
    /// A moving average of how long a message has waited.
    backlog_ms: Mutex<u32>,
}

#[derive(Default)]
struct Queue {
    messages: Mutex<VecDeque<(Instant, Vec<u8>)>>,
    news: Notify,
}

impl Outbox {
    pub(super) fn push(&self, peer: u8, message: Vec<u8>) {
        let Some(queue) = self.queues.get(usize::from(peer)) else { return };
        let mut messages = queue.messages.lock();

        if messages.len() == MAX_QUEUED {
            messages.pop_front();
        }
        messages.push_back((Instant::now(), message));
        queue.news.notify_one();
    }

    pub(super) async fn next(&self, peer: u8) -> Option<Vec<u8>> {
        let queue = self.queues.get(usize::from(peer))?;
        loop {
            let next = queue.messages.lock().pop_front();
            let Some((since, message)) = next else {
                queue.news.notified().await;
                continue;
            };

            let mut average = self.backlog_ms.lock();
            *average = (*average * 63 + since.elapsed().as_millis().min(60_000) as u32) / 64;
            return Some(message);
        }
    }

    pub(super) fn backlog_ms(&self) -> u32 {
        *self.backlog_ms.lock()
    }
}
