//! Encrypts a node's current key shares into a *share bundle*. Each backup of the node holds a recovery key that decrypts the bundle, so
//! the node can get its current shares even after a restore from an older backup.

use std::collections::BTreeSet;
use std::path::Path;

use cluster::{Lock, NodeKey};
use custody::{NodeShares, ShareDirectory};
use eth::Epoch;
use reconfiguration::share_bundle::{Generation, ShareBundle};
use setup::backup::share_bundle::{Content, Removal};
use signer::ShareSources;
use store::lock_rotation::{LockRotation, RemovedShares};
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
    let removed = removed_shares(config, (lock, generation), is_next)?;
    let content = Content { shares, addresses: addresses::by_node(config, lock, is_next), removed };
    let recipients: Vec<&str> = recipients.iter().map(String::as_str).collect();
    Ok(content.seal(lock, generation, &recipients, key).map_err(Failure::new)?)
}

/// Opens the shares of the validators that have left the cluster by `lock`. A damaged removal is left out, so that it cannot cost the
/// backup of the current shares.
fn removed_shares(
    config: &Config,
    (lock, generation): (&Lock, Generation),
    is_next: bool,
) -> Result<Vec<(Removal, NodeShares)>, Error> {
    let listed = BTreeSet::from_iter(lock.validators.iter().map(|validator| validator.group_key));
    let open = |last_lock: Lock, path: &Path, last_epoch: Option<Epoch>| -> Result<_, Error> {
        if last_lock.validators.iter().all(|validator| listed.contains(&validator.group_key)) {
            return Ok(None);
        }

        let key_cache = config.data.path(names::KEY_CACHE);
        let passphrase = config.validator_keys_passphrase.as_ref();
        let directory = ShareDirectory { path, passphrase, key_cache: Some(&key_cache) };
        let (shares, count) = directory.shares_among(&last_lock, |key| !listed.contains(key))?;

        let unlisted = last_lock
            .validators
            .iter()
            .map(|validator| validator.group_key)
            .filter(|key| !listed.contains(key));
        let removal = Removal {
            departure: store::lock_rotation::Departure {
                removals: last_lock.definition.removals(),
                validators: unlisted.collect(),
            },
            lock: last_lock.lock_hash,
            lock_bytes: last_lock.to_json().len(),
            last_epoch,
            shares: count,
        };
        Ok((count > 0).then_some((removal, shares)))
    };

    // Until the switch, the shares of the validators that the next lock removes are among the current ones.
    let mut removed = Vec::new();
    if is_next {
        let present = store::cluster_files::load_lock(config.data.lock())?;
        removed.extend(open(present, &config.replaced_paths().keystores, generation.last_old_epoch)?);
    }

    for removal in RemovedShares::all(&config.data)? {
        match removal
            .lock()
            .map_err(Error::from)
            .and_then(|lock| open(lock, &removal.keystores(), removal.last_epoch()))
        {
            Ok(opened) => removed.extend(opened),
            Err(error) => tracing::warn!(
                topic = "backup", %error,
                help = "repair that directory, and run `phalanx backup`",
                "Share bundle lacks the key shares of removed validators"
            ),
        }
    }
    Ok(removed)
}
