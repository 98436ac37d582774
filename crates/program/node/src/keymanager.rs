//! Gives the validator client or remote signer the keystores that it lacks: those of the present lock at each start, and those of the
//! next lock as soon as there is one. That also serves a newcomer, a restored node, and one that was off during a change.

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

/// How often the node looks for a next lock, and the first pause after a failed import.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The longest pause after a failed import: a slot of mainnet.
const MAX_BACKOFF: Duration = Duration::from_secs(12);

/// Why an import has failed.
type Failure = Box<dyn std::error::Error + Send + Sync>;

/// The locks whose keystores the keymanager has failed to take so far.
pub(crate) type FailedImports = tokio::sync::watch::Sender<BTreeSet<&'static str>>;

struct Delivery {
    failed: FailedImports,
    manager: SwitchKeyManager,
    passphrase: Option<Passphrase>,
}

/// Begins the imports, if the node has a keymanager. Dropping the handle ends them.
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

/// Waits for a next lock. Returns the directory of its keystores, and this node's shares of it.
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
    /// Tries until the keymanager has these shares. `lock` says in the log which lock they belong to.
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

    /// Returns how many keystores the keymanager has lacked.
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
