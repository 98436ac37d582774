//! Imports missing keystores into the validator client or remote signer through its keymanager API.
//!
//! The current keystores are imported at each start. After a cluster change, the new keystores are imported as soon as the new cluster lock
//! exists. This also covers a joining operator, a restored node, and a node that was offline during a change.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use cluster::NodePublicKey;
use cluster::words::count;
use custody::Passphrase;
use eth::PublicKeyBytes;
use retry::Backoff;
use setup::keymanager::KeyManager;
use store::cluster_files::Membership;
use store::lock_rotation::{LockRotation, own_shares};
use store::names;
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use crate::config::{Config, SwitchKeyManager};

/// How often the node checks whether a cluster change has produced new keystores to import through the keymanager API. Also the initial
/// backoff after a failed import.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The maximum backoff after a failed import: one mainnet slot.
const MAX_BACKOFF: Duration = Duration::from_secs(12);

type Failure = Box<dyn std::error::Error + Send + Sync>;

/// Tracks which sets of keystores have so far failed to import through the keymanager API. There are two possible entries: `"present"` for
/// the keystores in use, and `"next"` for those that a cluster change has produced but the node has not switched to yet.
pub(crate) type FailedImports = tokio::sync::watch::Sender<BTreeSet<&'static str>>;

struct Delivery {
    failed: FailedImports,
    manager: SwitchKeyManager,
    passphrase: Option<Passphrase>,
}

/// Starts importing keystores in the background, if a keymanager is configured. Dropping the handle aborts the task.
pub(crate) fn start(
    config: &Config,
    membership: &Membership,
    failed: FailedImports,
) -> Option<AbortOnDropHandle<()>> {
    let delivery = Delivery {
        failed,
        manager: config.switch_keymanager.clone()?,
        passphrase: config.validator_keys_passphrase.clone(),
    };
    let node = membership.key.public_key();
    let lock_rotation = LockRotation::of(&config.data);
    let directory = config.replaced_paths().keystores;
    let shares = own_shares(&membership.lock, &node);
    Some(AbortOnDropHandle::new(tokio::spawn(async move {
        // A present keystore that the client refuses must not keep the new ones from it.
        tokio::join!(delivery.deliver("present", &directory, &shares), async {
            let (directory, next) = next_shares(&lock_rotation, &node).await;
            delivery.deliver("next", &directory, &(&next - &shares)).await;
        });
    })))
}

/// Waits until a cluster change has produced the lock that will replace the current one. Returns the new lock's keystore directory, and
/// this node's public key shares in that lock.
async fn next_shares(
    lock_rotation: &LockRotation,
    node: &NodePublicKey,
) -> (PathBuf, BTreeSet<PublicKeyBytes>) {
    loop {
        let place = lock_rotation.clone();
        if let Ok(Ok(Some(next))) = tokio::task::spawn_blocking(move || place.next_lock()).await {
            return (lock_rotation.output().join(names::KEYSTORES), own_shares(&next.lock, node));
        }
        sleep(POLL_INTERVAL).await;
    }
}

impl Delivery {
    /// Imports the keystores for `shares` from `directory` through the keymanager API, retrying until it has them all. `lock` is a label
    /// for the log: `present` for the current cluster lock's shares, or `next` for those of its replacement.
    async fn deliver(&self, lock: &'static str, directory: &Path, shares: &BTreeSet<PublicKeyBytes>) {
        let mut backoff = Backoff::new(POLL_INTERVAL, MAX_BACKOFF);
        let mut logged = None;
        loop {
            let began = Instant::now();
            let imported = self.import(directory, shares).await;
            self.failed.send_if_modified(|failed| {
                if imported.is_err() { failed.insert(lock) } else { failed.remove(lock) }
            });
            match imported {
                Ok(0) => {
                    return tracing::info!(topic = "change", lock, "Keymanager already has all keystores");
                }
                Ok(keystores) => {
                    return tracing::info!(
                        topic = "change",
                        lock,
                        keystores,
                        "Imported new keystores into the keymanager"
                    );
                }
                Err(error) if logged.replace(error.to_string()) != Some(error.to_string()) => tracing::warn!(
                    topic = "change", lock, %error, directory = %directory.display(),
                    help = "check --switch-keymanager-address and --switch-keymanager-token-file, or import the keystores manually",
                    "Failed to import new keystores into the keymanager, retrying"
                ),
                Err(_) => {}
            }
            // Thousands of keystores keep the processors busy for minutes, which the duties need too.
            sleep(backoff.next_delay().max(began.elapsed())).await;
        }
    }

    async fn import(&self, directory: &Path, shares: &BTreeSet<PublicKeyBytes>) -> Result<usize, Failure> {
        // A client may write a new token when it restarts.
        let token = self.manager.token_file.as_deref().map(Passphrase::read).transpose()?;
        let token = token.map(|token| token.expose().trim().to_owned().into());
        let manager = KeyManager { address: self.manager.address.clone(), token };
        let lacking = shares - &manager.keys().await?;
        let wanted = lacking.len();
        if wanted == 0 {
            return Ok(0);
        }
        match manager.import((directory, self.passphrase.as_ref()), move |key| lacking.contains(key)).await? {
            found if found < wanted => {
                Err(format!("{} is also missing on this node", count(wanted - found, "keystore")).into())
            }
            found => Ok(found),
        }
    }
}
