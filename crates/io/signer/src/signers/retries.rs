//! Retries a signature request to one signer, if the request is lost or fails temporarily.
//!
//! [`retry`] defines the policy. Only the identical message is requested again, which is never slashable.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use cluster::Signed;
use custody::{Message, Signer, SignerError, SigningOrder};
use eth::SignatureBytes;
use https::retries::Retrier;
use parking_lot::Mutex;
use retry::{Backoff, Priority, RetryPolicy};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

/// How long to wait for a signer before sending a hedged request: a second copy, while the first stays pending. It is short because, from
/// Gloas on, a block must be ready within three seconds.
///
/// The same value is the minimum wait before a signer is marked as slow, which makes the node prefer other signers. That wait is
/// `max(HEDGE_AFTER, 1.5 * latency of the signer's last signature)`.
const HEDGE_AFTER: Duration = Duration::from_millis(500);

const BACKOFF: Backoff = Backoff::between_ms(100, 4_000);

/// The backoff for blocks. It is short because a block loses most of its value once attestations are due, although it may be signed until
/// its slot ends.
const BLOCK_BACKOFF: Backoff = Backoff::between_ms(100, 300);

/// How long a signer stays at the end of the list of signers to try, after it has failed.
pub(super) const REST: Duration = Duration::from_secs(30);

/// A signer, together with its health as observed from recent requests.
pub(super) struct WatchedSigner {
    pub(super) signer: Arc<dyn Signer>,
    pub(super) health: Mutex<Health>,
    retrier: Retrier,
}

/// Notifies the task that is waiting for a signature that its signer is slow or failing, so that it can try another signer in parallel.
#[derive(Default)]
pub(super) struct Delays {
    /// Wakes the task that is waiting for the signature when the signer's response is overdue, so that it can try another signer in
    /// parallel.
    pub(super) overdue: Notify,
    /// Notified when a request to this signer has failed and will be retried. The task that needs the signature can then try another
    /// signer, instead of only waiting for the retry.
    pub(super) failed: Notify,
}

#[derive(Default)]
pub(super) struct Health {
    /// When the signer last signed a message or permanently rejected one.
    last_response_at: Option<Instant>,
    /// How long the signer's latest signature took.
    latency: Duration,
    /// Until this time, other signers with the same key shares are tried first.
    pub(super) rests_until: Option<Instant>,
}

impl WatchedSigner {
    pub(super) fn new(signer: Arc<dyn Signer>) -> WatchedSigner {
        WatchedSigner { signer, health: Mutex::default(), retrier: Retrier::default() }
    }

    pub(super) fn has_failed_recently(&self) -> bool {
        self.health.lock().rests_until.is_some_and(|end| Instant::now() < end)
    }

    /// Requests a signature for the single message in `order`. Retries until the message is signed, an error is permanent, or the deadline
    /// passes.
    pub(super) async fn sign_with_retries(
        &self,
        order: &SigningOrder,
        delays: &Delays,
    ) -> Result<SignatureBytes, SignerError> {
        let began = Instant::now();
        let retried = self.retrier.start(retry_policy(order));
        loop {
            let hedge = || async { self.signer.sign_again(copy_order(order)).await.remove(0) };
            let result = tokio::select! {
                biased;
                result = retried.send(self.request_signature(order), hedge, SignerError::is_rejection) => result,
                never = self.report_when_overdue(delays) => match never {},
            };
            let why = match result {
                Err(why) if !why.is_rejection() => why,
                response => {
                    self.note_response();
                    return response;
                }
            };

            self.note_failure(began, why.code());
            if is_final(&why) || is_for_the_operator(&why, order.messages()[0].message()) {
                return Err(why);
            }

            delays.failed.notify_one();
            let retry_after =
                if let SignerError::Failed { retry_after, .. } = why { retry_after } else { None };
            if !retried.wait_for_next_try(retry_after).await {
                return Err(why);
            }
        }
    }

    async fn request_signature(&self, order: &SigningOrder) -> Result<SignatureBytes, SignerError> {
        let requested_at = Instant::now();
        let signature = self.signer.sign(copy_order(order)).await.remove(0)?;
        self.health.lock().latency = requested_at.elapsed();
        Ok(signature)
    }

    async fn report_when_overdue(&self, delays: &Delays) -> Infallible {
        let requested_at = Instant::now();
        let timeout = HEDGE_AFTER.max(self.health.lock().latency * 3 / 2);
        sleep(timeout).await;

        self.note_failure(requested_at, "overdue");
        delays.overdue.notify_one();
        std::future::pending().await
    }

    fn note_response(&self) {
        let mut health = self.health.lock();
        health.last_response_at = Some(Instant::now());
        let had_failed = health.rests_until.take().is_some();
        if had_failed {
            tracing::info!(topic = "sign", signer = self.signer.name(), "Signer is back online");
        }
    }

    /// Records a failed or slow request, so that other signers are tried before this one for the duration `REST`. Does nothing if this
    /// signer has responded to another request since `requested_at`.
    fn note_failure(&self, requested_at: Instant, reason: &str) {
        let mut health = self.health.lock();
        if health.last_response_at >= Some(requested_at) {
            return;
        }
        let is_first_failure = health.rests_until.is_none();
        health.rests_until = Some(Instant::now() + REST);
        if is_first_failure {
            tracing::warn!(
                topic = "sign",
                signer = self.signer.name(),
                reason,
                "Signer failed or is slow, preferring any other signer with the same key shares"
            );
        }
    }
}

/// Returns true if retrying cannot help: signing would be unsafe, the signature is wrong, or the request itself is invalid.
pub(super) fn is_final(error: &SignerError) -> bool {
    error.is_rejection()
        || matches!(
            error,
            SignerError::WrongSignature { .. }
                | SignerError::NoShare { .. }
                | SignerError::NoRequest { .. }
                | SignerError::LacksFork { .. }
                | SignerError::Failed { status: 400 | 413 | 422, .. }
        )
}

/// Returns true if a remote signer responded with HTTP 401 or 403 to a request to sign a deposit, registration or exit. No duty is at
/// stake, so the CLI command that asked for the signature reports the error immediately instead of retrying.
fn is_for_the_operator(error: &SignerError, message: &Message) -> bool {
    matches!(error, SignerError::Failed { status: 401 | 403, .. })
        && matches!(
            message,
            Message::Deposit(..) | Message::Registration(_) | Message::Duty(Signed::Exit { .. })
        )
}

fn retry_policy(order: &SigningOrder) -> RetryPolicy {
    let (kind, priority, backoff) = match order.messages()[0].message() {
        Message::Duty(
            Signed::Randao { .. } | Signed::Block(_) | Signed::BlockRoot { .. } | Signed::Payload { .. },
        )
        | Message::Payload(_) => ("proposal", Priority::Block, BLOCK_BACKOFF),
        // These wait for the signer's slashing database, and all others do not.
        Message::Duty(Signed::Attestation { .. }) => ("attestation", Priority::Usual, BACKOFF),
        _ => ("unslashable", Priority::Usual, BACKOFF),
    };
    let lifetime = order.until().saturating_duration_since(std::time::Instant::now());
    RetryPolicy { kind, priority, hedge_after: HEDGE_AFTER, backoff, lifetime }
}

fn copy_order(order: &SigningOrder) -> SigningOrder {
    order.copy_subset(&[0], order.until())
}
