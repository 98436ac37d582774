//! Runs slow work for the duty engine, the state machine that performs validator duties. Each job runs in its own task, and its result is
//! fed back to the duty engine as an input.

use std::sync::Arc;

use cluster::GroupKey;
use duty::{Duty, Input};
use qbft::Hash;
use signer::KeyTable;
use slashing::{Request, Watermark};

use super::{Components, Runtime};

impl Runtime {
    /// Asks the slashing protection database whether the messages in `request` could be signed, without recording them. `value` is the hash
    /// of the consensus value that they come from. The result goes to the duty engine.
    pub(super) fn check_ledger(&self, duty: Duty, value: Hash, request: Request) {
        self.spawn(|parts| {
            let ledger = parts.ledger.clone();
            async move {
                let keys: Vec<_> = request.items.iter().map(|item| item.key).collect();
                let verdicts = ledger.check(request).await.into_iter();
                let refused = keys.into_iter().zip(verdicts);
                let refused = refused.filter_map(|(key, verdict)| Some((key, verdict.err()?))).collect();
                Input::Consulted { duty, value, refused }
            }
        });
    }

    pub(super) fn request_permit(&self, duty: Duty, request: Request) {
        self.spawn(|parts| {
            let ledger = parts.ledger.clone();
            async move {
                let permit = ledger.permit(request).await;
                Input::Permitted { duty, permit }
            }
        });
    }

    /// Updates the slashing protection database with `seen`, the highest epochs and slots that peers have seen this node sign. The stored
    /// values are only ever raised.
    pub(super) fn fast_forward_ledger(&self, seen: Vec<(GroupKey, Watermark)>) {
        self.spawn(|parts| {
            let ledger = parts.ledger.clone();
            async move {
                let behind = ledger.fast_forward(seen).await;
                Input::FastForwarded(behind)
            }
        });
    }

    /// Asks the peer `to` for the highest epochs and slots that it has seen this node sign (the watermarks). The duty engine retries after
    /// a failure.
    pub(super) fn query_watermarks(&self, to: qbft::PeerIndex, query: duty::WatermarkQuery) {
        let host = self.parts.host.clone();
        let results = self.result_sender.clone();
        self.tasks.spawn(async move {
            let input = match host.query_watermarks(to, &query).await {
                Ok(reply) => Input::WatermarkReply { from: to, reply },
                Err(net::WatermarkQueryError::Unsupported) => Input::WatermarksUnsupported(to),
                Err(net::WatermarkQueryError::Failed) => return,
            };
            let _ = results.send(input).await;
        });
    }

    pub(super) fn spawn<F>(&self, job: impl FnOnce(&Components) -> F)
    where
        F: Future<Output = Input> + Send + 'static,
    {
        let job = job(&self.parts);
        let results = self.result_sender.clone();
        self.tasks.spawn(async move {
            // Sending fails only when the node stops.
            let _ = results.send(job.await).await;
        });
    }

    pub(super) fn compute(&self, job: impl FnOnce(&KeyTable) -> Input + Send + 'static) {
        let keys = Arc::clone(&self.parts.keys);
        let results = self.result_sender.clone();
        self.tasks.spawn_blocking(move || {
            let _ = results.blocking_send(job(&keys));
        });
    }
}
