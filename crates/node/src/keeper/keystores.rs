//! The node's own keystores. They are decrypted while the node runs, and each key share can sign as soon as it is decrypted.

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

/// The minimum time between two announcements of newly decrypted key shares. Announcements are batched, because the cost of each one grows
/// with the total number of shares.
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
    /// Reads the keystores without decrypting them. An unusable file is logged and skipped.
    ///
    /// # Errors
    /// The directory cannot be read, has no keystore of this node, or contains a validator's whole key. A whole key must never sign while
    /// the cluster runs.
    pub(crate) fn read(
        directory: &Path,
        passphrase: Option<&Passphrase>,
        shares: &[(GroupKey, ShareKey)],
    ) -> Result<Keystores, Error> {
        let keyring = NodeKeyring::new(shares);
        let (found, broken) = KeystoreDirectory::read(directory, passphrase)?;
        let mut unused: Vec<SignerFileError> = broken;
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
                    unused.push(why);
                }
            }
        }
        if count == 0 {
            let none = || SignerFileError::NoKeystores { directory: directory.to_owned() };
            return Err(unused.into_iter().next().unwrap_or_else(none).into());
        }
        // Fail early on a wrong passphrase, unless the directory has `keystore-*` files at its top level. Earlier releases started with
        // such files even if the files did not decrypt.
        let has_classic_name = |path: &Path| {
            path.parent() == Some(directory)
                && path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("keystore-"))
        };
        if !found.declared().any(|(path, _)| has_classic_name(path))
            && found.own_passwords().0 == 0
            && !found.accepts_passphrase()
        {
            let why =
                format!("the passphrase of the keystores in {} is missing or wrong", directory.display());
            return Err(Error::Setting { flag: "--validator-keys-password-file", why });
        }
        unused.iter().for_each(|why| tracing::error!(topic = "sign", %why, "a keystore is not used"));
        Ok(Keystores { directory: found, count, unused, keyring })
    }

    /// Gives the keyring to `custody`, which can sign with each key share as soon as the share is decrypted.
    pub(crate) fn hand_to(&self, custody: &Custody, spec: Arc<Spec>) {
        custody.hold(&self.keyring, spec);
    }

    /// Decrypts all keystores for a trial start. If any validator is left without a key share, returns the errors of the unusable
    /// keystores.
    ///
    /// Uses a single thread, because decryption needs much memory, and a running node may share the container.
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
        let mut reasons = Vec::new();
        if is_locked {
            reasons.push(PASSPHRASE_WRONG.to_owned());
        }
        reasons.extend(failures.into_inner().iter().map(ToString::to_string));
        reasons
    }

    /// Decrypts the keystores before the node starts, to make the start faster. Failures are ignored here, and logged at the start.
    pub(crate) fn open_ahead(&self) {
        self.keyring.fill(&self.directory, std::thread::available_parallelism().map_or(1, usize::from), drop);
    }

    /// Decrypts the keystores, and leaves one processor free for the node's duties. Returns whether any keystore was decrypted.
    ///
    /// `on_usable` is called when more key shares can sign. `on_report` may be expensive, and is called only with each progress report and
    /// at the end.
    pub(crate) fn decrypt(self, on_usable: impl Fn() + Sync, on_report: impl Fn() + Sync) -> bool {
        if self.keyring.missing().is_empty() {
            tracing::info!(
                topic = "sign",
                ready = self.count,
                took_ms = 0,
                "this node signs with its own key shares"
            );
            on_report();
            return true;
        }
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        let ready = AtomicUsize::new(0);
        let began = Instant::now();
        let last_report = parking_lot::Mutex::new(began);
        let next_use = parking_lot::Mutex::new(began);
        self.keyring.fill(&self.directory, processors.saturating_sub(1), |added| {
            match added {
                Ok(_) => {
                    ready.fetch_add(1, Ordering::Relaxed);
                    let mut next_use = next_use.lock();
                    if Instant::now() >= *next_use {
                        on_usable();
                        *next_use = Instant::now() + BETWEEN_USES;
                    }
                }
                Err(why) => tracing::error!(topic = "sign", %why, "a keystore is not used"),
            }
            let mut last_report = last_report.lock();
            if last_report.elapsed() >= BETWEEN_REPORTS {
                *last_report = Instant::now();
                let ready = ready.load(Ordering::Relaxed);
                tracing::info!(
                    topic = "sign",
                    ready,
                    of = self.count,
                    "decrypting keystores; those that are ready sign"
                );
                on_report();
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
        on_report();
        ready > 0
    }
}
