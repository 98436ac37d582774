//! The directory in which an operator keeps pre-signed voluntary exits, one file per validator. An existing file is never overwritten,
//! since that would undo any encryption or change of file owner by the operator.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::Path;

use anyhow::{Context, bail, ensure};
use cluster::GroupKey;
use cluster::words::count;
use duty::{Signed, Verify};
use eth::SignedVoluntaryExit;
use signer::KeyTable;
use staking::chain_view::ChainView;
use store::cluster_files;

use crate::errors::Help;

/// The maximum size of an exit file that is read. An encrypted one is about a kilobyte.
const MAX_BYTES: usize = 16 << 10;

/// What was found at the path where a validator's pre-signed voluntary exit is stored.
enum Found {
    Nothing,
    Plain(SignedVoluntaryExit),
    /// The exit file exists, but is encrypted or readable only by another user. Its content cannot be checked, so it is assumed to be
    /// valid.
    Protected,
    Foreign,
}

pub(super) fn file_name(key: &GroupKey) -> String {
    format!("exit-{key}.json")
}

/// Returns the validators in `wanted` that have an exit file. Fails if a readable file is not a valid exit for its validator.
pub(super) fn held(
    directory: &Path,
    wanted: &BTreeSet<GroupKey>,
    chain: &ChainView,
    keys: &KeyTable,
) -> anyhow::Result<BTreeSet<GroupKey>> {
    let rejection = |key: &GroupKey| {
        let path = directory.join(file_name(key));
        format!(
            "{} is not a valid exit for that validator. Move the file aside and run this command again",
            path.display()
        )
    };
    let mut held = BTreeSet::new();
    let mut claims = Vec::new();
    for key in wanted {
        match look_at(&directory.join(file_name(key)))? {
            Found::Nothing => continue,
            Found::Protected => {}
            Found::Foreign => bail!(rejection(key)),
            Found::Plain(exit) => {
                let index = chain.validators.get(key).map(|validator| validator.index);
                ensure!(index.is_none_or(|index| index == exit.message.validator_index), rejection(key));
                let signing_root = Signed::Exit(exit.message).signing_root(&chain.spec);
                claims.push(Verify { key: *key, share: None, signing_root, signature: exit.signature });
            }
        }
        held.insert(*key);
    }
    for (claim, is_valid) in claims.iter().zip(keys.verify(&claims)) {
        ensure!(is_valid, rejection(&claim.key));
    }
    let unchecked = held.len() - claims.len();
    if unchecked > 0 {
        eprintln!(
            "note: cannot verify {} (encrypted, or owned by another user)",
            count(unchecked, "exit file")
        );
    }
    Ok(held)
}

fn look_at(path: &Path) -> anyhow::Result<Found> {
    match path.symlink_metadata() {
        Ok(_) => {}
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Found::Nothing),
        Err(error) => {
            return Err(error)
                .with_context(|| format!("cannot access {}", path.display()))
                .help("Choose a directory that this user can read and write");
        }
    }
    if !path.is_file() {
        return Ok(Found::Foreign);
    }
    let json = match cluster_files::read("exit", path, "", MAX_BYTES) {
        Ok(json) => json,
        Err(store::Error::Read { cause, .. }) if cause.kind() == ErrorKind::PermissionDenied => {
            return Ok(Found::Protected);
        }
        Err(_) => return Ok(Found::Foreign),
    };
    if let Ok(exit) = serde_json::from_slice(&json) {
        return Ok(Found::Plain(exit));
    }
    // Lido's ejector encrypts a file in the form of a keystore, and keeps its name.
    let content: serde_json::Value = serde_json::from_slice(&json).unwrap_or_default();
    Ok(if content["crypto"].is_object() { Found::Protected } else { Found::Foreign })
}
