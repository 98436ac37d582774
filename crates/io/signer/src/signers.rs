//! Combines all of a node's signers into one. If several hold the same key share, the next takes over when one fails.

mod retries;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use cluster::GroupKey;
use custody::{NumberedSignature, Signer, SignerError, SigningOrder};
use eth::{SignatureBytes, ValidatorIndex};
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream, FuturesUnordered};
use futures::{FutureExt, Stream, StreamExt};
use parking_lot::RwLock;
use tokio::sync::Semaphore;

use self::retries::{Delays, WatchedSigner, is_final};
use crate::Assignment;
use crate::remote::AT_ONCE;

/// When several messages are signed in one request, their partial signatures are passed on in batches. This is the longest that a finished
/// signature waits for others to join its batch. Each batch costs a message to every peer, and a request to every beacon node.
const BATCH_TIME: Duration = Duration::from_millis(100);

/// The signature or error for each message in a `SigningOrder`, which is a list of messages to sign.
type Signatures = Vec<Result<SignatureBytes, SignerError>>;

/// The signers of a node, in order of preference.
pub struct Signers {
    signers: Vec<WatchedSigner>,
    assignment: Arc<Assignment>,
    validators: RwLock<BTreeMap<ValidatorIndex, GroupKey>>,
}

impl Signers {
    /// Combines `signers`, given in order of preference, into one signer. Each validator is assigned to all the signers that currently hold
    /// its key share.
    pub fn new(signers: Vec<Arc<dyn Signer>>) -> Signers {
        let assignment = Arc::new(Assignment::new(signers.iter().map(|signer| signer.name()).collect()));
        let signers = signers.into_iter().map(WatchedSigner::new).collect();
        let signers = Signers { signers, assignment, validators: RwLock::default() };
        signers.assign();
        signers
    }

    /// Assigns each validator to the signers that hold its key share. Call this whenever a signer's shares change.
    pub fn assign(&self) {
        self.assignment.update(|position| self.signers[position].signer.validators());
    }

    pub fn set_validators(&self, validators: BTreeMap<ValidatorIndex, GroupKey>) {
        *self.validators.write() = validators;
    }

    /// Returns true if any of the signers holds this validator's key share.
    pub fn sign_for(&self, validator: ValidatorIndex) -> bool {
        let validators = self.validators.read();
        let assigned = self.assignment.holders.read();
        validators.get(&validator).is_some_and(|key| assigned.contains_key(key))
    }

    /// Returns a shared, live view of which signer holds which key shares.
    pub fn assignment(&self) -> Arc<Assignment> {
        Arc::clone(&self.assignment)
    }

    /// Signs all messages in the signing request `order`. Yields each result as soon as it is ready, together with the message's index in
    /// the request.
    fn sign_each(&self, order: SigningOrder) -> impl Stream<Item = NumberedSignature> + Send + '_ {
        let assigned = self.assignment.holders.read();
        let mut parts = Vec::new();
        for (holders, (places, part)) in order.split(|key| assigned.get(key)) {
            let results = self.sign_part(holders.cloned().unwrap_or_default(), part).flatten_stream();
            parts.push(results.map(move |(place, result)| (places[place], result)).boxed());
        }
        stream::select_all(parts)
    }

    /// Signs `part`, a subset of a signing request's messages whose key shares are all held by the same signers. `holders` lists those
    /// signers as indices into `self.signers`, in order of preference.
    ///
    /// If the preferred signer is the local keystores, the messages are first signed in one batch. Messages that still need a signature are
    /// then requested one by one, with retries.
    async fn sign_part(&self, holders: Vec<usize>, part: SigningOrder) -> BoxStream<'_, NumberedSignature> {
        let Some(first) = holders.first().map(|position| &self.signers[*position].signer) else {
            return stream::iter(no_share_errors(&part).into_iter().enumerate()).boxed();
        };
        let mut open: Vec<usize> = (0..part.messages().len()).collect();
        let mut finished = Vec::new();
        if !first.is_remote() {
            let results = first.sign(part.copy_subset(&open, part.until())).await;
            open.clear();
            for (place, result) in results.into_iter().enumerate() {
                match &result {
                    Err(why) if !is_final(why) || (holders.len() > 1 && !why.is_rejection()) => {
                        open.push(place)
                    }
                    _ => finished.push((place, result)),
                }
            }
        }
        let at_once = Arc::new(Semaphore::new(AT_ONCE));
        let running = FuturesUnordered::new();
        for place in open {
            let message = part.copy_subset(&[place], part.until());
            let signing = self.sign_message(holders.clone(), message, Arc::clone(&at_once));
            running.push(signing.map(move |result| (place, result)));
        }
        stream::iter(finished).chain(running).boxed()
    }

    /// Signs a single message, and fails over to the next signer if one fails or is slow. `holders` are the indices of the signers that
    /// have the key share.
    ///
    /// Returns the first signature, or the last error if all signers fail. If a signer refuses because signing is unsafe, as with slashing
    /// protection, that error is returned without any further failover.
    ///
    /// The calls for a batch of messages share the semaphore `at_once`, which limits how many of the calls run concurrently.
    async fn sign_message(
        &self,
        mut holders: Vec<usize>,
        message: SigningOrder,
        at_once: Arc<Semaphore>,
    ) -> Result<SignatureBytes, SignerError> {
        // The time spent waiting for the semaphore must not make a signer's request overdue.
        let mut place = at_once.acquire().await.ok();
        holders.sort_by_cached_key(|position| self.signers[*position].has_failed_recently());
        let mut waiting = VecDeque::from(holders);
        let delays = Delays::default();
        let mut running = FuturesUnordered::new();
        loop {
            if let Some(position) = waiting.pop_front() {
                running.push(self.signers[position].sign_with_retries(&message, &delays));
            }
            tokio::select! {
                Some(result) = running.next() => {
                    let is_last = running.is_empty() && waiting.is_empty();
                    let has_failed = result.as_ref().is_err_and(|why| !why.is_rejection());
                    if is_last || !has_failed {
                        return result;
                    }
                }
                // A pending request keeps its semaphore permit, because it may still be in the signer's queue.
                () = delays.overdue.notified() => {}
                () = delays.failed.notified() => drop(place.take()),
            }
        }
    }
}

fn no_share_errors(order: &SigningOrder) -> Signatures {
    order.messages().iter().map(|message| Err(SignerError::NoShare { key: message.key() })).collect()
}

impl Signer for Signers {
    fn name(&self) -> String {
        let names: Vec<String> = self.signers.iter().map(|watched| watched.signer.name()).collect();
        names.join(" and ")
    }

    fn validators(&self) -> BTreeSet<GroupKey> {
        self.assignment.holders.read().keys().copied().collect()
    }

    fn sign(&self, order: SigningOrder) -> BoxFuture<'_, Signatures> {
        Box::pin(async {
            let mut results: Vec<NumberedSignature> = self.sign_each(order).collect().await;
            results.sort_by_key(|(place, _)| *place);
            results.into_iter().map(|(_, result)| result).collect()
        })
    }

    fn sign_in_batches(&self, order: SigningOrder) -> BoxStream<'_, Vec<NumberedSignature>> {
        let largest_batch = order.messages().len().max(1);
        tokio_stream::StreamExt::chunks_timeout(self.sign_each(order), largest_batch, BATCH_TIME).boxed()
    }
}

impl fmt::Debug for Signers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.signers.iter().map(|watched| &watched.signer)).finish()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;
    use std::time::Instant;

    use super::retries::REST;
    use super::*;

    /// A mock signer that lists whichever validators the test sets.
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
    async fn a_signer_is_retried_unless_the_request_is_invalid() {
        /// Fails once with this status.
        #[derive(Debug)]
        struct FailsOnce(Mutex<Option<u16>>);
        const KEY: GroupKey = GroupKey(eth::PublicKeyBytes([1; 48]));
        impl Signer for FailsOnce {
            fn is_remote(&self) -> bool {
                true
            }

            fn name(&self) -> String {
                String::new()
            }

            fn validators(&self) -> BTreeSet<GroupKey> {
                [KEY].into()
            }

            fn sign(&self, _: SigningOrder) -> BoxFuture<'_, Signatures> {
                let result = match self.0.lock().expect("no panic").take() {
                    Some(status) => Err(SignerError::Failed {
                        signer: String::new(),
                        status,
                        message: String::new(),
                        retry_after: None,
                    }),
                    None => Ok(SignatureBytes([2; 96])),
                };
                Box::pin(async { vec![result] })
            }
        }

        let genesis = eth::Genesis {
            genesis_time: 0,
            genesis_validators_root: eth::Root([0; 32]),
            genesis_fork_version: eth::Version([0; 4]),
        };
        let spec = eth::Spec::local(eth::Preset::Mainnet, genesis, 12_000, eth::Fork::Fulu);
        let until = Instant::now() + Duration::from_secs(3_600);
        for (status, is_signed) in [(401, true), (429, true), (503, true), (400, false)] {
            let signers = Signers::new(vec![Arc::new(FailsOnce(Mutex::new(Some(status))))]);
            let reveal = cluster::Signed::Randao { epoch: eth::Epoch(1) };
            let order = SigningOrder::unslashable([(KEY, reveal.into())], &spec, until).expect("harmless");
            assert_eq!(signers.sign(order).await[0].is_ok(), is_signed, "{status}");
        }

        // No duty depends on a registration, so a wrong token is reported to the operator without retries.
        for (status, is_signed) in [(401, false), (429, true), (503, true), (400, false)] {
            let signers = Signers::new(vec![Arc::new(FailsOnce(Mutex::new(Some(status))))]);
            let message = eth::ValidatorRegistration { pubkey: KEY.0, ..Default::default() };
            let consent = custody::Consent::given_by_operator(&[message]);
            let order = SigningOrder::registrations(&consent, eth::Version([0; 4]), until);
            assert_eq!(signers.sign(order).await[0].is_ok(), is_signed, "{status}");
        }
    }

    #[tokio::test]
    async fn a_signer_that_has_failed_is_tried_first_again_after_its_rest() {
        /// Signs with its number, or fails while that is zero.
        #[derive(Debug)]
        struct Numbered(Mutex<u8>);
        const KEY: GroupKey = GroupKey(eth::PublicKeyBytes([1; 48]));
        impl Signer for Numbered {
            fn is_remote(&self) -> bool {
                true
            }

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
        signers.signers[0].health.lock().rests_until = Some(Instant::now().into());
        assert_eq!(who_signs().await, 1);
        assert_eq!(signers.signers[0].health.lock().rests_until, None);
    }
}
