//! The builder registrations in the cluster lock.
//!
//! Verifying them takes longer than all other checks of a large lock, and the node can start without them. So they
//! are verified in the background, and are only sent afterwards.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use cluster::{BatchContext, Check, GroupKey, Lock, Sequential};
use error_help::Explain;
use eth::SignedValidatorRegistration;
use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use signer::batch_seed;
use tokio_util::sync::CancellationToken;

use crate::Error;
use crate::cluster_files::verified::VerifiedMarker;
use crate::cluster_files::{Membership, invalid};

/// Builder registrations that need no further signature check. Their signatures have been verified, unless the operator has turned
/// verification off. The variants differ only in where the registrations are stored.
#[derive(Clone)]
enum VerifiedRegistrations {
    /// The registrations are read from the cluster lock on demand, which avoids a second copy in memory.
    InLock(Arc<Lock>),
    Listed(Arc<[SignedValidatorRegistration]>),
}

impl VerifiedRegistrations {
    /// Returns a copy of the registrations. The list is empty if the cluster lock has an old format that contains none.
    fn to_vec(&self) -> Vec<SignedValidatorRegistration> {
        match self {
            VerifiedRegistrations::InLock(lock) => {
                lock.validators.iter().filter_map(|validator| validator.builder_registration).collect()
            }
            VerifiedRegistrations::Listed(registrations) => registrations.to_vec(),
        }
    }
}

/// The result of verifying the signatures of the cluster lock's builder registrations. Only a success gives access to the registrations.
type Verdict = Result<VerifiedRegistrations, cluster::Error>;

/// The validators' builder registrations. Clones share one state.
#[derive(Clone)]
pub struct Registrations {
    lock_file: PathBuf,
    verdict: Shared<BoxFuture<'static, Verdict>>,
    /// Newer, verified builder registrations that replace those in the cluster lock file.
    changed: Arc<Mutex<BTreeMap<GroupKey, SignedValidatorRegistration>>>,
    has_unstored_changes: Arc<AtomicBool>,
}

impl Registrations {
    /// Wraps the registrations without verifying them. The caller must have verified them already.
    pub fn trusted(registrations: Vec<SignedValidatorRegistration>) -> Registrations {
        Registrations::of_verified(VerifiedRegistrations::Listed(registrations.into()))
    }

    fn of_verified(registrations: VerifiedRegistrations) -> Registrations {
        let verdict = std::future::ready(Ok(registrations)).boxed().shared();
        Registrations {
            lock_file: PathBuf::new(),
            verdict,
            changed: Arc::default(),
            has_unstored_changes: Arc::default(),
        }
    }

    /// Starts to verify the lock's registrations on a background thread. Call this after all other checks of the lock have passed.
    ///
    /// If a registration is invalid, the node is shut down through the `shutdown` token. If all registrations are valid, the lock is marked
    /// as verified.
    fn verify(
        lock: Arc<Lock>,
        lock_file: &Path,
        marker: VerifiedMarker,
        shutdown: CancellationToken,
    ) -> Registrations {
        let task = tokio::task::spawn_blocking(move || -> Verdict {
            check(&lock)?;
            marker.write();
            Ok(VerifiedRegistrations::InLock(lock))
        });
        let verdict = async move { task.await.expect("verifying does not panic") }.boxed().shared();
        let verdict_for_shutdown = verdict.clone();
        tokio::spawn(async move {
            if verdict_for_shutdown.await.is_err() {
                shutdown.cancel();
            }
        });
        Registrations {
            lock_file: lock_file.to_owned(),
            verdict,
            changed: Arc::default(),
            has_unstored_changes: Arc::default(),
        }
    }

    /// Replaces the validators' registrations with newer registrations, which the caller has verified.
    pub fn change(&self, newer: &BTreeMap<GroupKey, SignedValidatorRegistration>) {
        self.changed.lock().extend(newer);
    }

    /// Records whether any registration change could not be written to disk, and so would be lost on restart.
    pub fn set_has_unstored_changes(&self, has_any: bool) {
        self.has_unstored_changes.store(has_any, Ordering::SeqCst);
    }

    /// Returns true if a registration change could not be written to disk, and so would be lost on restart.
    pub fn has_unstored_changes(&self) -> bool {
        self.has_unstored_changes.load(Ordering::SeqCst)
    }

    /// Returns the latest builder registration of each validator whose fee recipient or gas limit was changed after the cluster lock was
    /// created.
    pub fn changed(&self) -> BTreeMap<GroupKey, SignedValidatorRegistration> {
        self.changed.lock().clone()
    }

    /// Returns the validator's newer builder registration, or `None` if the original one in the cluster lock still applies.
    pub fn changed_of(&self, key: &GroupKey) -> Option<SignedValidatorRegistration> {
        self.changed.lock().get(key).copied()
    }

    /// Waits until the builder registrations in the cluster lock are verified. Returns `None` if one of them is invalid. Otherwise, returns
    /// each validator's registration: the one in the cluster lock, or a newer one that has replaced it.
    pub async fn verified(&self) -> Option<Vec<SignedValidatorRegistration>> {
        let verified = self.verdict.clone().await.ok()?;
        let mut all = verified.to_vec();
        // Where the operators have signed a newer registration, it replaces the one in the lock.
        let newer = self.changed();
        all.retain(|in_lock| !newer.contains_key(&GroupKey(in_lock.message.pubkey)));
        all.extend(newer.into_values());
        Some(all)
    }

    /// Checks the result of verifying the cluster lock's builder registrations, which `Membership::registrations` starts in the background.
    /// Does not wait, and succeeds if the verification is still running.
    ///
    /// # Errors
    /// A registration is invalid. This is reported as an invalid cluster lock, as in [`Membership::load`].
    pub fn require_valid(&self) -> Result<(), Error> {
        match self.verdict.peek() {
            Some(Err(error)) => Err(invalid("cluster lock", &self.lock_file, error.explain())),
            _ => Ok(()),
        }
    }
}

fn check(lock: &Lock) -> Result<(), cluster::Error> {
    lock.check_batched(Check::Registrations, &BatchContext { workers: &Sequential, seed: batch_seed() })
}

impl Membership {
    /// Verifies the cluster lock's builder registrations now, instead of in the background. Does nothing if a marker file records an
    /// earlier verification of this lock, or if the operator has turned verification off.
    ///
    /// This call does not write that marker file.
    ///
    /// # Errors
    /// Those of [`Registrations::require_valid`].
    pub fn verify_registrations(&self) -> Result<(), Error> {
        // `marker_to_write` is set only while the lock still needs verifying.
        let is_verified_or_skipped = self.marker_to_write.is_none();
        if is_verified_or_skipped {
            return Ok(());
        }
        check(&self.lock).map_err(|error| invalid("cluster lock", &self.lock_file, error.explain()))
    }

    /// Returns the validators' builder registrations from the cluster lock. If they are not verified yet, starts to verify them in the
    /// background. An invalid registration cancels `shutdown`, which shuts the node down.
    pub fn registrations(&self, shutdown: &CancellationToken) -> Registrations {
        // `marker_to_write` is `Some` only if the registrations still have to be verified.
        if let Some(marker_to_write) = self.marker_to_write.clone() {
            return Registrations::verify(
                Arc::clone(&self.lock),
                &self.lock_file,
                marker_to_write,
                shutdown.clone(),
            );
        }
        Registrations::of_verified(VerifiedRegistrations::InLock(Arc::clone(&self.lock)))
    }
}
