//! The node's own keystores. They are decrypted while the node runs, and each key share can sign as soon as it is decrypted.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use cluster::{GroupKey, ShareKey};
use custody::{
    Custody, Error as SignerFileError, KeystoreDirectory, NodeKeyring, Passphrase, UrgentValidators,
};
use eth::Spec;
use tokio::time::Instant;

use crate::Error;

/// The interval between log lines about the decryption progress.
const BETWEEN_REPORTS: Duration = Duration::from_secs(10);

/// The minimum time between two notifications about newly decrypted key shares. Each notification sends the node a list of all usable
/// shares. So one notification per share would be slow.
const BETWEEN_NOTIFICATIONS: Duration = Duration::from_millis(200);

const OTHERS_HAVE_TO_SIGN: &str =
    "a validator client or remote signer must sign for the validators without a keystore";

const PASSPHRASE_WRONG: &str =
    "the passphrase is missing or wrong: pass its file with --validator-keys-password-file";

const LACKS_SOME_SHARES: &str = "Key shares loaded, but some validators have no keystore";

const ALREADY_SIGNING_WHILE_DECRYPTING: &str = "Decrypting keystores, signing with those that are ready";

/// The keystores of a node, read but not decrypted.
pub(crate) struct Keystores {
    directory: KeystoreDirectory,
    count: usize,
    /// One error for each file in the directory that is not used as a keystore.
    file_errors: Vec<SignerFileError>,
    keyring: NodeKeyring,
    /// The cache file that lets the next start skip the keystores' key derivations.
    key_cache: PathBuf,
}

impl Keystores {
    /// Reads the keystores without decrypting them. An unusable file is logged and skipped.
    ///
    /// # Errors
    ///
    /// Fails in these cases:
    ///
    /// - The directory cannot be read, or has no keystore of this node.
    /// - A keystore holds a validator's whole key, which must never sign while the cluster runs.
    /// - All keystores need the shared passphrase, and it is missing or wrong.
    ///
    /// The passphrase is not tested here if `keystore-*` files are directly in `directory`. A node with its own keystores thus starts
    /// without it, so that it still votes in consensus and can send an alert.
    pub(crate) fn read(
        directory: &Path,
        passphrase: Option<&Passphrase>,
        shares: &[(GroupKey, ShareKey)],
        key_cache: PathBuf,
    ) -> Result<Keystores, Error> {
        let keyring = NodeKeyring::new(shares);
        let (found, broken) = KeystoreDirectory::read(directory, passphrase)?;
        let mut file_errors: Vec<SignerFileError> = broken;
        // The number of keystores that may hold one of this node's key shares.
        let mut count = 0;
        for (path, declared) in found.declared() {
            // A keystore that declares no public key may be ours. The only way to find out is to decrypt it.
            let mismatch = declared.and_then(|key| keyring.validator_of(&key).err());
            if let Some(why) = mismatch {
                let is_whole_key = matches!(why, SignerFileError::WholeKey { .. });
                let error = SignerFileError::InFile { path: path.to_owned(), why: Box::new(why) };
                if is_whole_key {
                    return Err(error.into());
                }
                file_errors.push(error);
            } else {
                count += 1;
            }
        }
        if count == 0 {
            let none = || SignerFileError::NoKeystores { directory: directory.to_owned() };
            return Err(file_errors.into_iter().next().unwrap_or_else(none).into());
        }

        let has_classic_name = |path: &Path| {
            path.parent() == Some(directory)
                && path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("keystore-"))
        };
        let has_classic_files = found.declared().any(|(path, _)| has_classic_name(path));
        let (own_password_count, _) = found.own_passwords();
        let must_test_passphrase = own_password_count == 0 && !has_classic_files;
        // The key cache opens only with the right passphrase, and the test then needs no derivation of its own.
        if must_test_passphrase {
            found.load_key_cache(&key_cache);
        }
        if must_test_passphrase && !found.accepts_passphrase() {
            let why =
                format!("the passphrase for the keystores in {} is missing or wrong", directory.display());
            return Err(Error::Setting { flag: "--validator-keys-password-file", why: why.into() });
        }
        file_errors.iter().for_each(|why| tracing::error!(topic = "sign", %why, "Skipping keystore"));
        Ok(Keystores { directory: found, count, file_errors, keyring, key_cache })
    }

    /// Returns a shared handle to the queue of validators whose keystores are decrypted first, because they will need to sign soonest.
    pub(crate) fn urgent_validators(&self) -> UrgentValidators {
        self.directory.urgent_validators()
    }

    /// Gives `custody`, the signing service, access to the key shares in these keystores. It can sign with each share as soon as that share
    /// is decrypted.
    pub(crate) fn hand_to(&self, custody: &Custody, spec: Arc<Spec>) {
        custody.set_keyring_and_spec(&self.keyring, spec);
    }

    /// Decrypts all keystores in a dry run of the node's startup. Returns the errors from reading and decrypting them, or an empty list if
    /// every validator has its key share.
    ///
    /// A keystore that is simply absent is not an error, because a node can start without it. If that is the only problem, this logs a
    /// warning and also returns an empty list.
    ///
    /// Uses one thread, because decryption needs a lot of memory and a node might be running in the same container.
    pub(crate) fn try_all(self) -> Vec<String> {
        // Begin with the errors from reading the files, and add the errors from decrypting them.
        let failures = parking_lot::Mutex::new(self.file_errors);
        self.directory.load_key_cache(&self.key_cache);
        self.keyring.fill(&self.directory, 1, |added| failures.lock().extend(added.err()));
        let missing = self.keyring.missing().len();
        if missing == 0 {
            return Vec::new();
        }
        if failures.lock().is_empty() {
            tracing::warn!(
                topic = "sign",
                missing,
                help = OTHERS_HAVE_TO_SIGN,
                "Some validators have no keystore"
            );
        }
        let is_passphrase_wrong =
            self.directory.count_needing_passphrase() > 0 && !self.directory.accepts_passphrase();
        let mut reasons = Vec::new();
        if is_passphrase_wrong {
            reasons.push(PASSPHRASE_WRONG.to_owned());
        }
        reasons.extend(failures.into_inner().iter().map(ToString::to_string));
        reasons
    }

    /// Decrypts the keystores before the node starts, to make the start faster. Failures are ignored here, because `decrypt` later tries
    /// again and logs any failure.
    pub(crate) fn decrypt_ahead(&self) {
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        self.directory.load_key_cache(&self.key_cache);
        self.keyring.fill(&self.directory, threads, |_ignored_result| {});
    }

    /// Decrypts the keystores, and leaves one processor free for the node's duties. Returns whether the node has at least one key share
    /// afterwards.
    ///
    /// `on_usable` is called when more key shares can sign, but at most once per `BETWEEN_NOTIFICATIONS`. `on_report` publishes the
    /// progress. Publishing can be slow, so `on_report` is called only when the progress is logged, and at the end.
    pub(crate) fn decrypt(&self, on_usable: impl Fn() + Sync, on_report: impl Fn() + Sync) -> bool {
        // `decrypt_ahead` may have done all the work already.
        if self.keyring.missing().is_empty() {
            tracing::info!(topic = "sign", ready = self.count, took_ms = 0, "Key shares loaded");
            on_report();
            return true;
        }
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        let decrypted_count = AtomicUsize::new(0);
        let began = Instant::now();
        let last_report = parking_lot::Mutex::new(began);
        let next_notification = parking_lot::Mutex::new(began);
        self.directory.load_key_cache(&self.key_cache);
        self.keyring.fill(&self.directory, processors.saturating_sub(1), |added| {
            match added {
                Ok(_) => {
                    decrypted_count.fetch_add(1, Ordering::Relaxed);
                    let mut due = next_notification.lock();
                    if Instant::now() >= *due {
                        on_usable();
                        *due = Instant::now() + BETWEEN_NOTIFICATIONS;
                    }
                }
                Err(why) => tracing::error!(topic = "sign", %why, "Skipping keystore"),
            }
            let mut reported_at = last_report.lock();
            if reported_at.elapsed() >= BETWEEN_REPORTS {
                *reported_at = Instant::now();
                let ready = decrypted_count.load(Ordering::Relaxed);
                tracing::info!(topic = "sign", ready, of = self.count, "{ALREADY_SIGNING_WHILE_DECRYPTING}");
                on_report();
            }
        });
        let ready = decrypted_count.load(Ordering::Relaxed);
        let took_ms = began.elapsed().as_millis();
        let missing = self.keyring.missing().len();
        if missing == 0 {
            tracing::info!(topic = "sign", ready, took_ms, "Key shares loaded");
        } else if ready == 0 {
            tracing::error!(
                topic = "sign",
                text = diagnosis::explanation::keystores_locked().text(),
                "Keystores are locked"
            );
        } else {
            tracing::warn!(
                topic = "sign",
                ready,
                missing,
                took_ms,
                help = OTHERS_HAVE_TO_SIGN,
                "{LACKS_SOME_SHARES}"
            );
        }
        on_report();
        ready > 0
    }

    /// Writes the key cache, an encrypted file of the keystores' decryption keys that speeds up the next start. This may need a slow key
    /// derivation, so call it after notifying the node that its key shares can sign.
    pub(crate) fn save_key_cache(self) {
        if let Err(why) = self.directory.save_key_cache(&self.key_cache) {
            tracing::warn!(topic = "sign", %why, "Failed to save the key cache, so the next start will also be slow");
        }
    }
}
