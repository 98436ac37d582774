//! Probes the node's signers by decrypting its keystores and listing the keys of its remote signers.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::OnceLock;
use std::time::Instant;

use cluster::GroupKey;
use custody::{KeystoreDirectory, NodeKeyring, Passphrase};
use diagnosis::probes::signers::{Passwords, RemoteSigner, Signer, Signers};
use eth::Spec;
use futures::future::join_all;
use https::web;
use signer::RemoteSignerConfig;
use store::cluster_files::Membership;

use super::Config;
use crate::fork_readiness::test_signer;

pub(super) async fn probe(config: &Config, membership: &Membership, spec: Option<&Spec>) -> Signers {
    let mut signers = Signers::default();
    if let Some(directory) = &config.validator_keys_dir {
        let passphrase = config.validator_keys_passphrase.as_ref();
        let keys = match KeystoreDirectory::read(directory, passphrase) {
            Ok((found, broken)) => {
                found.load_key_cache(&config.files.data.path(store::names::KEY_CACHE));
                signers.passwords = passwords(&found, directory, passphrase);
                decrypt(&found, &broken, membership)
            }
            Err(error) => Err(error.to_string()),
        };
        signers.all.push(Signer::Keystores(keys));
    }

    let requested = config.remote_signers.iter().map(|signer| query(signer, membership, spec));
    signers.all.extend(join_all(requested).await.into_iter().map(Signer::Remote));
    signers
}

fn passwords(
    found: &KeystoreDirectory,
    directory: &Path,
    passphrase: Option<&Passphrase>,
) -> Option<Passwords> {
    let (with, without) = found.own_passwords();
    if with > 0 {
        return Some(Passwords::Beside { keystores: with, of: with + without });
    }
    if without == 0 {
        return None;
    }

    if let Some(file) = passphrase?.file().and_then(|file| file.canonicalize().ok())
        && let Ok(directory) = directory.canonicalize()
        && (file.starts_with(&directory) || file.parent() == directory.parent())
    {
        return Some(Passwords::PassphraseBeside(file.display().to_string()));
    }
    Some(Passwords::PassphraseApart)
}

fn decrypt(
    found: &KeystoreDirectory,
    broken: &[custody::Error],
    membership: &Membership,
) -> Result<BTreeSet<GroupKey>, String> {
    if let Some(error) = broken.first() {
        return Err(error.to_string());
    }

    let shares = membership.shares();
    let keyring = NodeKeyring::new(&shares);
    let failure = OnceLock::new();
    // A running node needs processors too.
    let threads = std::thread::available_parallelism().map_or(1, usize::from) / 2;
    keyring.fill(found, threads, |added| {
        if let Err(error) = added {
            failure.get_or_init(|| error.to_string());
        }
    });
    if let Some(failure) = failure.into_inner() {
        return Err(failure);
    }

    let missing: BTreeSet<GroupKey> = keyring.missing().into_iter().collect();
    Ok(shares.iter().map(|(key, _)| *key).filter(|key| !missing.contains(key)).collect())
}

async fn query(
    config: &RemoteSignerConfig,
    membership: &Membership,
    spec: Option<&Spec>,
) -> Result<RemoteSigner, String> {
    let name = web::shown(&config.url);
    let spec = spec.ok_or_else(|| format!("{name} cannot be used until a beacon node is reachable"))?;
    let signer = signer::RemoteSigner::new(config.clone(), &membership.shares(), spec.clone())
        .map_err(|error| error.to_string())?;

    let began = Instant::now();
    let keys = signer.refresh().await.map_err(|error| error.to_string())?.found;
    let latency = began.elapsed();
    Ok(RemoteSigner { name, latency, keys, fork_gap: test_signer(&signer, spec).await })
}
