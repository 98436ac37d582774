//! The node's own keystores. They are decrypted while the node runs, and each signs as soon as it is ready.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use cluster::{GroupKey, ShareKey};
use custody::{Custody, Error as SignerFileError, KeystoreDirectory, NodeKeyring, Passphrase};
use eth::Spec;
use tokio::time::Instant;

use crate::Error;

/// The pause between two log lines about the progress.
const BETWEEN_REPORTS: Duration = Duration::from_secs(10);

/// Key shares that become ready within this time are taken into use together: taking shares into use costs time in proportion to
/// all shares.
const BETWEEN_USES: Duration = Duration::from_millis(200);

const OTHERS_HAVE_TO_SIGN: &str = "a validator client or a remote signer has to sign for these";

const PASSPHRASE_WRONG: &str =
    "the passphrase is missing or wrong: name its file with --validator-keys-password-file";

/// The keystores of a node, read but not decrypted.
pub(crate) struct Keystores {
    directory: KeystoreDirectory,
    count: usize,
    /// Why other files of the directory are not used.
    unused: Vec<SignerFileError>,
    keyring: NodeKeyring,
}

impl Keystores {
    /// Reads the keystores. A file that cannot be used is logged, and does not keep the others from signing.
    ///
    /// # Errors
    /// The directory cannot be read, or none of its keystores is of this node. A validator's whole key is among them: it must
    /// never sign while the cluster runs.
    pub(crate) fn read(
        directory: &Path,
        passphrase: Option<&Passphrase>,
        shares: &[(GroupKey, ShareKey)],
    ) -> Result<Keystores, Error> {
        let keyring = NodeKeyring::new(shares);
        let (found, broken) = KeystoreDirectory::read(directory, passphrase)?;
        let mut useless: Vec<SignerFileError> = broken;
        let mut count = 0;
        for (path, declared) in found.declared() {
            let is_of_cluster = match declared {
                Some(key) => keyring.validator_of(&key).map(drop),
                None => Ok(()),
            };
            match is_of_cluster {
                Ok(()) => count += 1,
                Err(why) => {
                    let is_whole = matches!(why, SignerFileError::WholeKey { .. });
                    let why = SignerFileError::InFile { path: path.to_owned(), why: Box::new(why) };
                    if is_whole {
                        return Err(why.into());
                    }
                    useless.push(why);
                }
            }
        }
        if count == 0 {
            let none = || SignerFileError::NoKeystores { directory: directory.to_owned() };
            return Err(useless.into_iter().next().unwrap_or_else(none).into());
        }
        // Earlier releases found only these, and started whether they opened or not.
        let was_found = |path: &Path| {
            path.parent() == Some(directory)
                && path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("keystore-"))
        };
        if !found.declared().any(|(path, _)| was_found(path))
            && found.own_passwords().0 == 0
            && !found.accepts_passphrase()
        {
            let why =
                format!("the passphrase of the keystores in {} is missing or wrong", directory.display());
            return Err(Error::Setting { flag: "--validator-keys-password-file", why });
        }
        useless.iter().for_each(|why| tracing::error!(topic = "sign", %why, "a keystore is not used"));
        Ok(Keystores { directory: found, count, unused: useless, keyring })
    }

    /// Lets the custody sign with them as they are decrypted.
    pub(crate) fn hand_to(&self, custody: &Custody, spec: Arc<Spec>) {
        custody.hold(&self.keyring, spec);
    }

    /// Decrypts them for a start on trial. Returns why keystores would be dropped, if that leaves validators without a key share.
    ///
    /// It takes one thread, because each needs much memory, and the node may run in the same container.
    pub(crate) fn try_all(self) -> Vec<String> {
        let failures = parking_lot::Mutex::new(self.unused);
        self.keyring.fill(&self.directory, 1, |added| failures.lock().extend(added.err()));
        if self.keyring.missing().is_empty() {
            return Vec::new();
        }
        let missing = self.keyring.missing().len();
        if failures.lock().is_empty() {
            tracing::warn!(
                topic = "sign",
                missing,
                "some validators have no keystore: {OTHERS_HAVE_TO_SIGN}"
            );
        }
        let is_locked = self.directory.own_passwords().1 > 0 && !self.directory.accepts_passphrase();
        let locked = if is_locked { Some(PASSPHRASE_WRONG.to_owned()) } else { None };
        locked.into_iter().chain(failures.into_inner().iter().map(ToString::to_string)).collect()
    }

    /// Decrypts them before the node starts, which then need not. Failures are logged at that start.
    pub(crate) fn open_ahead(&self) {
        self.keyring.fill(&self.directory, std::thread::available_parallelism().map_or(1, usize::from), drop);
    }

    /// Decrypts the keystores. Leaves a processor to the node's duties. `usable` is called as key shares become ready; `more`,
    /// which may be expensive, with each report of the progress and at the end. Returns whether any has opened.
    pub(crate) fn decrypt(self, usable: impl Fn() + Sync, more: impl Fn() + Sync) -> bool {
        if self.keyring.missing().is_empty() {
            tracing::info!(
                topic = "sign",
                ready = self.count,
                took_ms = 0,
                "this node signs with its own key shares"
            );
            more();
            return true;
        }
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        let ready = AtomicUsize::new(0);
        let began = Instant::now();
        let reported = parking_lot::Mutex::new(began);
        let next_use = parking_lot::Mutex::new(began);
        self.keyring.fill(&self.directory, processors.saturating_sub(1), |added| {
            match added {
                Ok(_) => {
                    ready.fetch_add(1, Ordering::Relaxed);
                    let mut next_use = next_use.lock();
                    if Instant::now() >= *next_use {
                        usable();
                        *next_use = Instant::now() + BETWEEN_USES;
                    }
                }
                Err(why) => tracing::error!(topic = "sign", %why, "a keystore is not used"),
            }
            let mut reported = reported.lock();
            if reported.elapsed() >= BETWEEN_REPORTS {
                *reported = Instant::now();
                let ready = ready.load(Ordering::Relaxed);
                tracing::info!(
                    topic = "sign",
                    ready,
                    of = self.count,
                    "decrypting keystores; those that are ready sign"
                );
                more();
            }
        });
        let ready = ready.load(Ordering::Relaxed);
        let took_ms = began.elapsed().as_millis();
        let missing = self.keyring.missing().len();
        match missing {
            0 => tracing::info!(topic = "sign", ready, took_ms, "this node signs with its own key shares"),
            _ if ready == 0 => tracing::error!(topic = "sign", "{}", telemetry::status::KEYSTORES_LOCKED),
            _ => tracing::warn!(
                topic = "sign",
                ready,
                missing,
                took_ms,
                "this node signs with its own key shares, but has none of some validators: {OTHERS_HAVE_TO_SIGN}"
            ),
        }
        more();
        ready > 0
    }
}
