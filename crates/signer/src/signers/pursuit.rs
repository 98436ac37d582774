//! Gets one signature from one signer, although requests may be lost or fail for a moment.
//!
//! The rule is that for beacon nodes. A request is never cancelled before its deadline, because a slow signer would then never finish.
//! An overdue request is repeated beside the first one. Only the very same message is repeated, which no slashing rule forbids.

use std::sync::Arc;
use std::time::Duration;

use custody::{Signer, SignerError, SigningOrder};
use eth::SignatureBytes;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

/// After this time a request is overdue, unless the signer's last signature took nearly as long. From Gloas on, a block has three seconds.
const PATIENCE: Duration = Duration::from_millis(500);

/// The pause after the first transient failure. It doubles each time.
const FIRST_PAUSE: Duration = Duration::from_millis(100);

/// How often a message is asked for if the answers hold no signature. Such answers usually mean that the address is no signer's.
const TRIES_WITHOUT_SIGNATURE: u32 = 3;

/// For how long a signer that has failed is asked last.
pub(super) const REST: Duration = Duration::from_secs(30);

/// A signer, and what its signatures have shown of it.
pub(super) struct WatchedSigner {
    pub(super) signer: Arc<dyn Signer>,
    pub(super) health: Mutex<Health>,
}

#[derive(Default)]
pub(super) struct Health {
    /// When the signer has last signed a message, or has refused one for good.
    answered_at: Option<Instant>,
    /// How long its latest signature has taken.
    latency: Duration,
    /// Until when other signers with its key shares are asked first.
    pub(super) rests_until: Option<Instant>,
}

impl WatchedSigner {
    pub(super) fn new(signer: Arc<dyn Signer>) -> WatchedSigner {
        WatchedSigner { signer, health: Mutex::default() }
    }

    pub(super) fn has_failed_recently(&self) -> bool {
        self.health.lock().rests_until.is_some_and(|end| Instant::now() < end)
    }

    /// Asks for the order's only message until it is signed, a failure lasts, or the deadline has come. `delayed` is notified whenever a
    /// request is overdue or has to be repeated.
    pub(super) async fn sign_with_retries(
        &self,
        order: &SigningOrder,
        delayed: &Notify,
    ) -> Result<SignatureBytes, SignerError> {
        let began = Instant::now();
        let mut pause = FIRST_PAUSE;
        let mut tries = 0;
        loop {
            tries += 1;
            let result = tokio::select! {
                biased;
                result = self.request_signature(order) => result,
                result = self.repeat_when_overdue(order, delayed) => result,
            };
            let why = match result {
                Err(why) if !why.is_refusal() => why,
                answer => {
                    self.note_answer();
                    return answer;
                }
            };
            self.note_failure(began, why.code());
            let is_no_signer =
                matches!(why, SignerError::NoSignature { .. }) && tries >= TRIES_WITHOUT_SIGNATURE;
            if !is_transient(&why) || is_no_signer || Instant::now() + pause >= order.until().into() {
                return Err(why);
            }
            delayed.notify_one();
            sleep(pause).await;
            pause *= 2;
        }
    }

    async fn request_signature(&self, order: &SigningOrder) -> Result<SignatureBytes, SignerError> {
        let asked_at = Instant::now();
        let signature = self.signer.sign(copy_order(order)).await.remove(0)?;
        self.health.lock().latency = asked_at.elapsed();
        Ok(signature)
    }

    /// Repeats a request that seems stuck, with one repetition open at a time. Returns only with a signature or a refusal, so a signer
    /// that turns the repetition away for its load can still answer the first request.
    async fn repeat_when_overdue(
        &self,
        order: &SigningOrder,
        delayed: &Notify,
    ) -> Result<SignatureBytes, SignerError> {
        let asked_at = Instant::now();
        let mut pause = PATIENCE.max(self.health.lock().latency * 3 / 2);
        sleep(pause).await;
        self.note_failure(asked_at, "overdue");
        delayed.notify_one();
        loop {
            pause *= 2;
            let next_try = Instant::now() + pause;
            let repetition = async { self.signer.sign_again(copy_order(order)).await.remove(0) };
            match timeout_at(next_try, repetition).await {
                Ok(Ok(signature)) => return Ok(signature),
                Ok(Err(why)) => {
                    // A strict slashing protection refuses the repetition of a message that it is still signing.
                    sleep_until(next_try).await;
                    if why.is_refusal() {
                        return Err(why);
                    }
                }
                Err(_) => {}
            }
        }
    }

    fn note_answer(&self) {
        let mut health = self.health.lock();
        health.answered_at = Some(Instant::now());
        let had_failed = health.rests_until.take().is_some();
        if had_failed {
            tracing::info!(topic = "sign", signer = self.signer.name(), "a signer answers again");
        }
    }

    /// Ranks the signer last for a while, unless it has answered another message since this one was first asked for.
    fn note_failure(&self, asked_at: Instant, reason: &str) {
        let mut health = self.health.lock();
        if health.answered_at >= Some(asked_at) {
            return;
        }
        let is_first_failure = health.rests_until.is_none();
        health.rests_until = Some(Instant::now() + REST);
        if is_first_failure {
            tracing::warn!(
                topic = "sign",
                signer = self.signer.name(),
                reason,
                "a signer has failed or is late; any other signer with its key shares is asked first"
            );
        }
    }
}

/// Whether the same request may succeed a moment later, as when a remote signer restarts or is overloaded.
pub(super) fn is_transient(error: &SignerError) -> bool {
    matches!(
        error,
        SignerError::Unreachable { .. }
            | SignerError::NoSignature { .. }
            | SignerError::Failed { status: 408 | 429 | 500 | 502..=504, .. }
    )
}

fn copy_order(order: &SigningOrder) -> SigningOrder {
    order.copy_subset(&[0], order.until())
}
