//! What signs with the node's key shares: its keystores and remote signers.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::OnceLock;
use std::time::Instant;

use cluster::GroupKey;
use custody::{KeystoreDirectory, NodeKeyring, Passphrase};
use diagnosis::gloas::Gap;
use eth::Spec;
use futures::future::join_all;
use https::web;
use signer::{RemoteSigner, RemoteSignerConfig};
use store::cluster_files::Membership;

use super::{Config, Finding, Verdict};
use crate::gloas::test_signer;

/// What has been seen of something that signs.
struct Examined {
    /// The validators for which it can sign.
    keys: BTreeSet<GroupKey>,
    /// How that was seen.
    how: String,
    gloas_gap: Option<Gap>,
}

/// The error says why it cannot sign at all.
type Shares = Result<Examined, String>;

pub(super) async fn check(config: &Config, membership: &Membership, spec: Option<&Spec>) -> Vec<Finding> {
    if config.validator_keys_dir.is_none() && config.remote_signers.is_empty() {
        return vec![Finding::good("keystores", "none are named, so a validator client has to sign")];
    }
    let mut examined = Vec::new();
    let mut passwords = None;
    if let Some(directory) = &config.validator_keys_dir {
        let passphrase = config.validator_keys_passphrase.as_ref();
        let read = KeystoreDirectory::read(directory, passphrase).map_err(|error| error.to_string());
        if let Ok((found, _)) = &read {
            found.load_key_cache(&config.files.data.path(store::names::KEY_CACHE));
        }
        passwords =
            read.as_ref().ok().and_then(|(found, _)| where_passwords_are(found, directory, passphrase));
        examined.push(("keystores", read.and_then(|(found, broken)| keystores(&found, &broken, membership))));
    }
    let asked = config
        .remote_signers
        .iter()
        .map(async |signer| ("remote signer", remote(signer, membership, spec).await));
    examined.extend(join_all(asked).await);
    let keys =
        examined.iter().filter_map(|(_, shares)| shares.as_ref().ok()).flat_map(|examined| &examined.keys);
    let covered = keys.collect::<BTreeSet<_>>().len();
    let all = membership.lock.validators.len();
    let finding = |(subject, shares): (&str, Shares)| match shares {
        Err(why) => Finding::new(subject, Verdict::Wrong, why).leaving_gloas_untested(),
        Ok(Examined { keys, how, gloas_gap }) => {
            let (verdict, remedy) = match keys.len() {
                0 => (Verdict::Wrong, ": give it the keystores of this node"),
                _ if covered < all => {
                    (Verdict::Poor, ": something else has to sign for the other validators")
                }
                _ => (Verdict::Good, ""),
            };
            Finding::new(subject, verdict, format!("{} of {all} key shares {how}{remedy}", keys.len()))
                .with_gap(gloas_gap)
        }
    };
    examined.into_iter().map(finding).chain(passwords).collect()
}

/// Whether a copy of the node's directory, such as a backup, would have the key shares in the clear.
fn where_passwords_are(
    found: &KeystoreDirectory,
    directory: &Path,
    passphrase: Option<&Passphrase>,
) -> Option<Finding> {
    let poor = |text: String| Some(Finding::new("passwords", Verdict::Poor, text));
    let (with, without) = found.own_passwords();
    if with > 0 {
        let text = format!(
            "those of {with} of {} keystores lie beside them, so a copy of these files has the key shares: `phalanx keys encrypt` \
             replaces them by one passphrase",
            with + without
        );
        // That is the default, with which a node starts unattended. Only a mixture is most likely a mistake.
        return if without == 0 { Some(Finding::good("passwords", text)) } else { poor(text) };
    }
    if without == 0 {
        return None;
    }
    let passphrase = passphrase?;
    let real = passphrase.file().and_then(|file| file.canonicalize().ok()).zip(directory.canonicalize().ok());
    match real.filter(|(file, directory)| file.starts_with(directory) || file.parent() == directory.parent())
    {
        Some((file, _)) => poor(format!(
            "the passphrase in {} lies beside the keystores, so a copy of these files has the key shares: keep it in another \
             place, or in a systemd credential",
            file.display()
        )),
        None => Some(Finding::good("passwords", "one passphrase, which is not kept with the keystores")),
    }
}

fn keystores(found: &KeystoreDirectory, broken: &[custody::Error], membership: &Membership) -> Shares {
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
    let missing: BTreeSet<GroupKey> = keyring.missing().into_iter().collect();
    let keys = shares.iter().map(|(key, _)| *key).filter(|key| !missing.contains(key));
    failure.into_inner().map_or_else(
        || Ok(Examined { keys: keys.collect(), how: "decrypt".to_owned(), gloas_gap: None }),
        Err,
    )
}

async fn remote(config: &RemoteSignerConfig, membership: &Membership, spec: Option<&Spec>) -> Shares {
    let name = web::shown(&config.url);
    let spec = spec.ok_or_else(|| format!("{name} cannot be used until a beacon node answers"))?;
    let signer = RemoteSigner::new(config.clone(), &membership.shares(), spec.clone())
        .map_err(|error| error.to_string())?;
    let began = Instant::now();
    let keys = signer.refresh().await.map_err(|error| error.to_string())?;
    let how = format!("at {name}, which answers in {} ms", began.elapsed().as_millis());
    Ok(Examined { keys: keys.found, how, gloas_gap: test_signer(&signer, spec).await })
}
