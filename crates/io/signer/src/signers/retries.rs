//! Gets one signature from one signer, although requests may be lost or fail for a moment.
//!
//! [`retry`] has the rule. Only the very same message is repeated, which no slashing rule forbids.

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

/// Log filters and the JSON log know this module by this name.
const LOG_TARGET: &str = "signer::signers::pursuit";

/// After this time a request is overdue, unless the signer's last signature took nearly as long. From Gloas on, a block has three seconds.
const HEDGE_AFTER: Duration = Duration::from_millis(500);

const BACKOFF: Backoff = Backoff::between_ms(100, 4_000);

/// A block may be signed until its slot ends, but loses most of its value when attestations are due.
const BLOCK_BACKOFF: Backoff = Backoff::between_ms(100, 300);

/// For how long a signer that has failed is asked last.
pub(super) const REST: Duration = Duration::from_secs(30);

/// A signer, and what its signatures have shown of it.
pub(super) struct WatchedSigner {
    pub(super) signer: Arc<dyn Signer>,
    pub(super) health: Mutex<Health>,
    retrier: Retrier,
}

/// Tells that a signature is held up, so that another signer can be asked as well.
#[derive(Default)]
pub(super) struct Delays {
    /// A request is unanswered.
    pub(super) overdue: Notify,
    /// A request has failed, and waits for its next try.
    pub(super) failed: Notify,
}

#[derive(Default)]
pub(super) struct Health {
    /// When the signer has last signed a message, or has refused one for good.
    last_response_at: Option<Instant>,
    /// How long its latest signature has taken.
    latency: Duration,
    /// Until when other signers with its key shares are asked first.
    pub(super) rests_until: Option<Instant>,
}

impl WatchedSigner {
    pub(super) fn new(signer: Arc<dyn Signer>) -> WatchedSigner {
        WatchedSigner { signer, health: Mutex::default(), retrier: Retrier::default() }
    }

    pub(super) fn has_failed_recently(&self) -> bool {
        self.health.lock().rests_until.is_some_and(|end| Instant::now() < end)
    }

    /// Asks for the order's only message until it is signed, a failure is final, or the deadline has come.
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
            tracing::info!(target: LOG_TARGET, topic = "sign", signer = self.signer.name(), "Signer is back online");
        }
    }

    /// Ranks the signer last for a while, unless it has answered another message since this one was first asked for.
    fn note_failure(&self, requested_at: Instant, reason: &str) {
        let mut health = self.health.lock();
        if health.last_response_at >= Some(requested_at) {
            return;
        }
        let is_first_failure = health.rests_until.is_none();
        health.rests_until = Some(Instant::now() + REST);
        if is_first_failure {
            tracing::warn!(
                target: LOG_TARGET,
                topic = "sign",
                signer = self.signer.name(),
                reason,
                "Signer failed or is slow, preferring any other signer with the same key shares"
            );
        }
    }
}

/// Whether no further try can help: signing would be unsafe, the signature is wrong, or the request is invalid in itself.
pub(super) fn is_final(error: &SignerError) -> bool {
    error.is_rejection()
        || matches!(
            error,
            SignerError::WrongSignature { .. }
                | SignerError::NoShare { .. }
                | SignerError::NoRequest { .. }
                | SignerError::LacksGloas { .. }
                | SignerError::Failed { status: 400 | 413 | 422, .. }
        )
}

/// Whether the failure points to the signer's setup, and no duty is at stake. A command then says so at once.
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
