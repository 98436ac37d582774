//! Encrypts a node's current key shares into a *share bundle*. Each backup of the node holds a recovery key that decrypts the bundle, so
//! the node can get its current shares even after a restore from an older backup.

use cluster::{Lock, NodeKey};
use reconfiguration::share_bundle::{Generation, ShareBundle};
use setup::backup::share_bundle::Content;
use signer::ShareSources;
use store::lock_rotation::LockRotation;
use store::names;

use super::protection;
use crate::changes::addresses;
use crate::error::Failure;
use crate::{Config, Error};

/// Selects which key shares to read: those of the current cluster lock, or those of the next one, which a key ceremony has produced but the
/// node has not switched to yet.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shares {
    Present,
    Next,
}

/// Creates an encrypted copy of this node's key shares for the cluster lock `lock`. It is encrypted to the public keys `recipients`, whose
/// secret keys are in this node's backups, so that a node restored from one of them can decrypt it.
///
/// `which_shares` selects the shares in use, or the new ones from a pending cluster change. `generation` labels the copy with the position
/// of `lock` among the cluster's successive locks.
///
/// This is slow, because it decrypts all keystores.
pub(crate) fn seal(
    config: &Config,
    key: &NodeKey,
    (lock, generation): (&Lock, Generation),
    which_shares: Shares,
    recipients: &[String],
) -> Result<ShareBundle, Error> {
    let is_next = which_shares == Shares::Next;
    let keystores = if is_next {
        LockRotation::of(&config.data).output().join(names::KEYSTORES)
    } else {
        let files_in_use = config.replaced_paths();
        files_in_use.keystores
    };
    let passphrase = config.validator_keys_passphrase.clone();
    let key_cache = Some(config.data.path(names::KEY_CACHE));
    let sources =
        ShareSources { keystores: Some(keystores), passphrase, key_cache, ..ShareSources::default() };
    let share_index = lock.share_index(&key.public_key()).map_err(Failure::new)?;
    let (shares, _) = protection::open_shares(sources, lock, share_index)?;
    let content = Content { shares, addresses: addresses::by_node(config, lock, is_next) };
    let recipients: Vec<&str> = recipients.iter().map(String::as_str).collect();
    Ok(content.seal(lock, generation, &recipients, key).map_err(Failure::new)?)
}
