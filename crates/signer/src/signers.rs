//! Everything that signs for this node's validators. Of several with the same key share, the next takes over when one fails.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cluster::GroupKey;
use custody::{Signer, SignerError, SigningOrder};
use eth::{SignatureBytes, ValidatorIndex};
use futures::future::{BoxFuture, join_all};
use parking_lot::RwLock;
use tokio::sync::watch;

use crate::Assignment;

/// How long a signer has at first, if another one could sign. A block has to be out within four seconds.
const PATIENCE: Duration = Duration::from_secs(1);

/// For how long a signer that has failed is asked last.
const REST: Duration = Duration::from_secs(30);

/// The pause after the first failure that may pass. It doubles each time.
const FIRST_PAUSE: Duration = Duration::from_millis(100);

/// For how long finished signatures wait while the rest of their order is tried again.
const HELD_BACK: Duration = Duration::from_millis(500);

/// The result for each message of an order.
type Signatures = Vec<Result<SignatureBytes, SignerError>>;

/// The signers of a node, in order of preference.
pub struct Signers {
    signers: Vec<Arc<dyn Signer>>,
    assignment: Arc<Assignment>,
    /// Until when those that have failed are asked last.
    resting: RwLock<BTreeMap<usize, Instant>>,
    /// The validators on the chain.
    validators: RwLock<BTreeMap<ValidatorIndex, GroupKey>>,
}

impl Signers {
    /// Takes the signers in order of preference, and assigns the validators to them.
    pub fn new(signers: Vec<Arc<dyn Signer>>) -> Signers {
        let assignment = Arc::new(Assignment::new(signers.iter().map(|signer| signer.name()).collect()));
        let signers =
            Signers { signers, assignment, resting: RwLock::default(), validators: RwLock::default() };
        signers.assign();
        signers
    }

    /// Assigns each validator to the signers that have its key share. To be called when a signer has other shares than
    /// before.
    pub fn assign(&self) {
        self.assignment.update(|position| self.signers[position].validators());
    }

    /// Sets the validators on the chain.
    pub fn set_validators(&self, validators: BTreeMap<ValidatorIndex, GroupKey>) {
        *self.validators.write() = validators;
    }

    /// Whether one of them signs for the validator.
    pub fn sign_for(&self, validator: ValidatorIndex) -> bool {
        let validators = self.validators.read();
        let assigned = self.assignment.holders.read();
        validators.get(&validator).is_some_and(|key| assigned.contains_key(key))
    }

    /// Which signer has which key shares, now and later.
    pub fn assignment(&self) -> Arc<Assignment> {
        Arc::clone(&self.assignment)
    }

    /// Asks again for the signatures whose failure may pass, as when a remote signer restarts or is overloaded.
    async fn sign_until_deadline(&self, order: SigningOrder) -> Signatures {
        let began = Instant::now();
        let mut results = unsigned(&order);
        let mut open: Vec<usize> = (0..results.len()).collect();
        let mut pause = FIRST_PAUSE;
        let mut end = order.until();
        loop {
            for (place, result) in open.iter().zip(self.sign_once(order.copy_subset(&open, end)).await) {
                results[*place] = result;
            }
            open.retain(|place| results[*place].as_ref().is_err_and(may_pass));
            if results.iter().any(Result::is_ok) {
                end = end.min(began + HELD_BACK);
            }
            if open.is_empty() || Instant::now() + pause >= end {
                return results;
            }
            tokio::time::sleep(pause).await;
            pause *= 2;
        }
    }

    /// Gives each message to the signers that have its key share.
    async fn sign_once(&self, order: SigningOrder) -> Signatures {
        let mut results = unsigned(&order);
        let parts: Vec<_> = {
            let assigned = self.assignment.holders.read();
            let parts = order.split(|key| assigned.get(key)).into_iter();
            parts.filter_map(|(holders, part)| Some((holders?.clone(), part))).collect()
        };
        let has_signature = &watch::Sender::new(false);
        let signed = join_all(parts.into_iter().map(|(holders, (places, part))| async move {
            let signatures = self.sign_part(holders, part, has_signature).await;
            places.into_iter().zip(signatures)
        }));
        for (place, signature) in signed.await.into_iter().flatten() {
            results[place] = signature;
        }
        results
    }

    /// Signs one part of an order. All parts share `has_signature`, which becomes true with the first signature of any part.
    ///
    /// The signatures of an order leave together. So signers that have stopped answering are given up on once other signatures have waited
    /// for [`HELD_BACK`].
    async fn sign_part(
        &self,
        holders: Vec<usize>,
        part: SigningOrder,
        has_signature: &watch::Sender<bool>,
    ) -> Signatures {
        let is_any_answering = holders.iter().any(|position| self.signers[*position].is_answering());
        let (first_holder, message_count) = (holders[0], part.messages().len());
        let others_have_waited = async {
            // The sender outlives this wait, so the wait cannot fail.
            let _ = has_signature.subscribe().wait_for(|has_one| *has_one).await;
            tokio::time::sleep(HELD_BACK).await;
        };
        let signatures = tokio::select! {
            signatures = self.sign_in_turn(holders, part) => signatures,
            () = others_have_waited, if !is_any_answering => {
                let timed_out = || Err(SignerError::TimedOut { signer: self.signers[first_holder].name() });
                std::iter::repeat_with(timed_out).take(message_count).collect()
            }
        };
        if signatures.iter().any(Result::is_ok) {
            has_signature.send_replace(true);
        }
        signatures
    }

    /// Asks these signers one after the other, each for what is still unsigned. One that was only cut short is asked again later,
    /// for twice as long: it may be slow, and the others gone.
    async fn sign_in_turn(&self, mut holders: Vec<usize>, order: SigningOrder) -> Signatures {
        if let [only] = holders[..] {
            return self.signers[only].sign(order).await;
        }
        let is_resting =
            |position| self.resting.read().get(&position).is_some_and(|end| Instant::now() < *end);
        holders
            .sort_by_cached_key(|position| is_resting(*position) || !self.signers[*position].is_answering());
        let mut turns: VecDeque<_> = holders.into_iter().map(|position| (position, PATIENCE)).collect();
        let mut results = unsigned(&order);
        let mut open: Vec<usize> = (0..results.len()).collect();
        while let Some((position, patience)) = turns.pop_front() {
            let (signer, now) = (&self.signers[position], Instant::now());
            // Finished signatures must not wait for a signer that has stopped answering.
            if !signer.is_answering() && results.iter().any(Result::is_ok) {
                continue;
            }
            let left = order.until().saturating_duration_since(now);
            let has_all_time = turns.is_empty() || left < PATIENCE / 10;
            let until = if has_all_time { order.until() } else { now + patience.min(left / 2) };
            for (place, result) in open.iter().zip(signer.sign(order.copy_subset(&open, until)).await) {
                results[*place] = result;
            }
            let asked = open.len();
            open.retain(|place| results[*place].as_ref().is_err_and(|why| !why.is_refusal()));
            let Some(why) = open.first().and_then(|place| results[*place].as_ref().err()) else {
                if self.resting.write().remove(&position).is_some() {
                    tracing::info!(topic = "sign", signer = signer.name(), "a signer answers again");
                }
                break;
            };
            if open.len() == asked && self.resting.write().insert(position, Instant::now() + REST).is_none() {
                tracing::warn!(
                    topic = "sign", reason = why.code(), %why,
                    "a signer has failed; others with its key shares are asked first"
                );
            }
            if Instant::now() >= order.until() {
                break;
            }
            if !has_all_time
                && open.iter().any(|place| matches!(results[*place], Err(SignerError::TimedOut { .. })))
            {
                turns.push_back((position, 2 * patience));
            }
        }
        results
    }
}

fn may_pass(error: &SignerError) -> bool {
    matches!(
        error,
        SignerError::Unreachable { .. } | SignerError::Failed { status: 408 | 429 | 500 | 502..=504, .. }
    )
}

fn unsigned(order: &SigningOrder) -> Signatures {
    order.messages().iter().map(|message| Err(SignerError::NoShare { key: message.key() })).collect()
}

impl Signer for Signers {
    fn name(&self) -> String {
        let names: Vec<String> = self.signers.iter().map(|signer| signer.name()).collect();
        names.join(" and ")
    }

    fn validators(&self) -> BTreeSet<GroupKey> {
        self.assignment.holders.read().keys().copied().collect()
    }

    fn sign(&self, order: SigningOrder) -> BoxFuture<'_, Signatures> {
        Box::pin(self.sign_until_deadline(order))
    }
}

impl fmt::Debug for Signers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(&self.signers).finish()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;

    /// Lists what it is told to.
    #[derive(Debug, Default)]
    struct Listing(Mutex<BTreeSet<GroupKey>>);

    impl Signer for Listing {
        fn name(&self) -> String {
            "the remote signer".to_owned()
        }

        fn validators(&self) -> BTreeSet<GroupKey> {
            self.0.lock().expect("no panic").clone()
        }

        fn sign(&self, _: SigningOrder) -> BoxFuture<'_, Vec<Result<SignatureBytes, SignerError>>> {
            Box::pin(std::future::pending())
        }
    }

    #[test]
    fn a_signer_that_is_away_or_has_lost_a_key_share_is_named() {
        let (key, signer) = (GroupKey(eth::PublicKeyBytes([1; 48])), Arc::new(Listing::default()));
        let signers = Signers::new(vec![Arc::<Listing>::clone(&signer)]);
        assert_eq!(signers.assignment().name_for(&key), "the remote signer or the validator client");
        for listed in [BTreeSet::from([key]), BTreeSet::new()] {
            signer.0.lock().expect("no panic").clone_from(&listed);
            signers.assign();
            assert_eq!((signers.validators(), signers.assignment().name_for(&key)), (listed, signer.name()));
        }
    }

    #[tokio::test]
    async fn a_signer_is_asked_again_only_if_its_failure_may_pass() {
        /// Fails once with this status.
        #[derive(Debug)]
        struct FailsOnce(Mutex<Option<u16>>);
        const KEY: GroupKey = GroupKey(eth::PublicKeyBytes([1; 48]));
        impl Signer for FailsOnce {
            fn name(&self) -> String {
                String::new()
            }

            fn validators(&self) -> BTreeSet<GroupKey> {
                [KEY].into()
            }

            fn sign(&self, _: SigningOrder) -> BoxFuture<'_, Signatures> {
                let result = match self.0.lock().expect("no panic").take() {
                    Some(status) => {
                        Err(SignerError::Failed { signer: String::new(), status, message: String::new() })
                    }
                    None => Ok(SignatureBytes([2; 96])),
                };
                Box::pin(async { vec![result] })
            }
        }
        for (status, is_signed) in [(429, true), (503, true), (400, false)] {
            let signers = Signers::new(vec![Arc::new(FailsOnce(Mutex::new(Some(status))))]);
            let message = eth::ValidatorRegistration { pubkey: KEY.0, ..Default::default() };
            let consent = custody::Consent::given_by_operator(&[message]);
            let until = Instant::now() + Duration::from_secs(3_600);
            let order = SigningOrder::registrations(&consent, eth::Version([0; 4]), until);
            assert_eq!(signers.sign(order).await[0].is_ok(), is_signed, "{status}");
        }
    }

    #[tokio::test]
    async fn a_signer_that_has_failed_is_asked_first_again_after_its_rest() {
        /// Signs with its number, or fails while that is zero.
        #[derive(Debug)]
        struct Numbered(Mutex<u8>);
        const KEY: GroupKey = GroupKey(eth::PublicKeyBytes([1; 48]));
        impl Signer for Numbered {
            fn name(&self) -> String {
                String::new()
            }

            fn validators(&self) -> BTreeSet<GroupKey> {
                [KEY].into()
            }

            fn sign(&self, _: SigningOrder) -> BoxFuture<'_, Signatures> {
                let result = match *self.0.lock().expect("no panic") {
                    0 => Err(SignerError::Unreachable { signer: String::new(), why: String::new() }),
                    number => Ok(SignatureBytes([number; 96])),
                };
                Box::pin(async { vec![result] })
            }
        }
        let first = Arc::new(Numbered(Mutex::new(0)));
        let signers = Signers::new(vec![Arc::<Numbered>::clone(&first), Arc::new(Numbered(Mutex::new(2)))]);
        let who_signs = async || {
            let message = eth::ValidatorRegistration { pubkey: KEY.0, ..Default::default() };
            let order = SigningOrder::registrations(
                &custody::Consent::given_by_operator(&[message]),
                eth::Version([0; 4]),
                Instant::now() + 10 * REST,
            );
            signers.sign(order).await.remove(0).expect("signed").0[0]
        };
        assert_eq!(who_signs().await, 2);
        *first.0.lock().expect("no panic") = 1;
        assert_eq!(who_signs().await, 2, "the first one rests");
        signers.resting.write().insert(0, Instant::now());
        assert_eq!(who_signs().await, 1);
        assert!(signers.resting.read().is_empty());
    }
}
