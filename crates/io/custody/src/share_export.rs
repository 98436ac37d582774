//! An *export* is one operator's key shares of validators that have left the cluster, encrypted for their new holder. A threshold of
//! exports gives the full keys and their signing history (docs/protocol/changes.md).
//!
//! The file is JSON, encrypted with `age`.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};

use bls::{SecretKey, ShareIndex};
use cluster::{GroupKey, Lock, ShareKey};
use error_help::{Explain, Explanation};
use eth::{Epoch, PublicKeyBytes, Root, Spec};
use serde::{Deserialize, Serialize};
use slashing::Interchange;
use zeroize::Zeroize;

use crate::{EnvelopeKey, EpochClock, Error, ShareDirectory, envelope, handover};

const FORMAT: u64 = 1;

/// The decrypted content of an export. It does not implement `Debug`, because it holds key shares.
pub struct ShareExport(Content);

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Content {
    format: u64,
    chain: Chain,
    shares: Vec<Share>,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Chain {
    genesis_validators_root: Root,
    genesis_time: u64,
    slot_duration_ms: NonZeroU64,
    slots_per_epoch: NonZeroU64,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Share {
    validator: GroupKey,
    threshold: u64,
    /// The public keys of all operators' shares. The one that matches `secret` gives this share's number.
    public_shares: Vec<PublicKeyBytes>,
    last_epoch: Epoch,
    /// Whether this operator knows of a signed exit, which stays valid.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_signed_exit: bool,
    #[serde(with = "const_hex::serde")]
    secret: [u8; 32],
}

impl Drop for Share {
    fn drop(&mut self) {
        self.secret.zeroize();
    }
}

/// The full keys that a set of exports gives.
pub struct CombinedKeys {
    /// The keys, in the order of their public keys.
    pub keys: Vec<SecretKey>,
    /// An EIP-3076 history that rules out every conflict with a message that the cluster can have signed.
    pub history: Interchange,
}

/// Why exports cannot be opened or combined.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.explain())]
pub enum ExportError {
    /// This file is damaged, is no export, or was encrypted to another key.
    Undecryptable(PathBuf),
    /// This file decrypts, but has an unknown format or an invalid share.
    Invalid(PathBuf),
    /// These two files are for different chains, or have shares of one validator from different resharings.
    Mismatch(PathBuf, PathBuf),
    /// The files have too few shares of a validator.
    TooFewShares {
        /// The validator's public key.
        validator: GroupKey,
        /// The number of different shares in the files.
        found: usize,
        /// The cluster's threshold.
        needed: u64,
    },
    /// This validator's shares combine to another key.
    WrongKey(GroupKey),
    /// This file says that the cluster signs until this epoch, which is not over.
    TooEarly(PathBuf, Epoch),
}

impl Explain for ExportError {
    fn explain(&self) -> Explanation {
        match self {
            ExportError::Undecryptable(file) => Explanation::new(format!(
                "cannot decrypt {}: it is damaged, is not an export, or was encrypted for another recipient",
                file.display()
            ))
            .help("Check --recipient-key-file, or ask the operator to run `phalanx keys export` again"),
            ExportError::Invalid(file) => Explanation::new(format!(
                "{} has an invalid key share, or was made by a later release",
                file.display()
            ))
            .help("Upgrade Phalanx, or use another operator's export"),
            ExportError::Mismatch(one, other) => Explanation::new(format!(
                "{} and {} are for different networks, or have key shares from different resharings",
                one.display(),
                other.display()
            ))
            .help("Leave out the file that differs from the others"),
            ExportError::TooFewShares { validator, found, needed } => Explanation::new(format!(
                "validator {validator}: {needed} key shares are needed, but found only {found}"
            ))
            .help("Add exports from more operators with --share-file"),
            ExportError::WrongKey(validator) => {
                Explanation::new(format!("validator {validator}: the key shares combine to a different key"))
                    .help("Do not use these exports")
            }
            ExportError::TooEarly(file, last) => Explanation::new(format!(
                "according to {}, the cluster signs until the end of epoch {last}, which is still to come",
                file.display()
            ))
            .help("Check this machine's clock, or use another operator's export"),
        }
    }
}

impl ShareExport {
    /// Creates an export without shares.
    pub fn new(spec: &Spec) -> ShareExport {
        let at_least_one = |number| NonZeroU64::new(number).unwrap_or(NonZeroU64::MIN);
        let chain = Chain {
            genesis_validators_root: spec.genesis.genesis_validators_root,
            genesis_time: spec.genesis.genesis_time,
            slot_duration_ms: at_least_one(spec.slot_duration_ms),
            slots_per_epoch: at_least_one(spec.slots_per_epoch),
        };
        ShareExport(Content { format: FORMAT, chain, shares: Vec::new() })
    }

    /// Adds the shares of the `wanted` validators, for which the cluster has signed nothing after `last_epoch`. `lock` is the last lock
    /// that listed them.
    ///
    /// # Errors
    /// A keystore is missing or cannot be decrypted.
    pub fn add(
        &mut self,
        directory: ShareDirectory<'_>,
        lock: &Lock,
        wanted: &BTreeSet<GroupKey>,
        last_epoch: Epoch,
    ) -> Result<(), Error> {
        let held = directory.secret_shares(lock)?;
        let held: BTreeMap<_, _> = held.iter().map(|share| (share.validator, &share.secret)).collect();

        // A reallocation would leave copies of the shares in memory.
        self.0.shares.reserve(wanted.len());
        for validator in lock.validators.iter().filter(|validator| wanted.contains(&validator.group_key)) {
            let key = validator.group_key;
            self.0.shares.push(Share {
                validator: key,
                threshold: lock.definition.threshold,
                public_shares: validator.shares.iter().map(|ShareKey(share)| *share).collect(),
                last_epoch,
                has_signed_exit: false,
                secret: *held.get(&key).ok_or(Error::ShareLacks { key })?.to_bytes(),
            });
        }
        Ok(())
    }

    /// Tells the recipient that an exit has been signed for these validators.
    pub fn note_signed_exits(&mut self, validators: &BTreeSet<GroupKey>) {
        for share in &mut self.0.shares {
            share.has_signed_exit = validators.contains(&share.validator);
        }
    }

    /// Returns the validators for which the operator knows of a signed exit.
    pub fn with_signed_exits(&self) -> impl Iterator<Item = GroupKey> {
        self.0.shares.iter().filter(|share| share.has_signed_exit).map(|share| share.validator)
    }

    /// Returns the encrypted file, or `None` if `recipient` is not a valid public key.
    pub fn seal(&self, recipient: &str) -> Option<Vec<u8>> {
        envelope::encrypt(recipient, |writer| Ok(serde_json::to_writer(writer, &self.0)?))
    }

    /// Decrypts `sealed`, the content of `file`.
    ///
    /// # Errors
    /// The file does not decrypt with this key, or has an unknown format.
    pub fn open(file: &Path, sealed: &[u8], key: &EnvelopeKey) -> Result<ShareExport, ExportError> {
        let json = key.decrypt(sealed).ok_or_else(|| ExportError::Undecryptable(file.to_owned()))?;

        // The parser's error could quote a share.
        let content = serde_json::from_slice::<Content>(&json).ok();
        let content = content.filter(|content| content.format == FORMAT && !content.shares.is_empty());
        content.map(ShareExport).ok_or_else(|| ExportError::Invalid(file.to_owned()))
    }
}

impl Chain {
    fn current_epoch(&self) -> Epoch {
        let clock = EpochClock {
            genesis_time: self.genesis_time,
            slot_duration_ms: self.slot_duration_ms.get(),
            slots_per_epoch: self.slots_per_epoch.get(),
        };
        clock.current_epoch()
    }
}

impl Share {
    /// Returns the share with its number, or `None` if it matches none of the public shares.
    fn numbered(&self) -> Option<(ShareIndex, SecretKey)> {
        let secret = SecretKey::from_bytes(&self.secret).ok()?;
        let public = PublicKeyBytes(secret.public_key().to_bytes());

        let (number, _) = (1..=u8::MAX).zip(&self.public_shares).find(|(_, listed)| **listed == public)?;
        Some((ShareIndex::new(number)?, secret))
    }
}

/// Reconstructs the key of every validator in these exports, each of which comes with the path of its file.
///
/// Anyone can write an export, but only the shares of a threshold of operators give the right key. One of those operators is honest, so the
/// highest last epoch in the files is at least the true one.
///
/// # Errors
/// The exports contradict each other, have too few shares of a validator, or name a last epoch that is not over.
pub fn combine_exports(exports: &[(&Path, ShareExport)]) -> Result<CombinedKeys, ExportError> {
    let mut combined = CombinedKeys { keys: Vec::new(), history: Interchange::new(Root::ZERO, Vec::new()) };
    let Some((first_file, ShareExport(Content { chain, .. }))) = exports.first() else { return Ok(combined) };
    combined.history.metadata.genesis_validators_root = chain.genesis_validators_root;

    let mut by_validator: BTreeMap<GroupKey, Vec<(&Path, &Share)>> = BTreeMap::new();
    for (file, ShareExport(content)) in exports {
        if content.chain != *chain {
            return Err(ExportError::Mismatch(first_file.to_path_buf(), file.to_path_buf()));
        }
        for share in &content.shares {
            by_validator.entry(share.validator).or_default().push((file, share));
        }
    }

    let now = chain.current_epoch();
    for (validator, shares) in by_validator {
        let mut last_epoch = Epoch(0);
        for (file, share) in &shares {
            if share.last_epoch >= now {
                return Err(ExportError::TooEarly(file.to_path_buf(), share.last_epoch));
            }
            last_epoch = last_epoch.max(share.last_epoch);
        }

        combined.keys.push(recover(validator, &shares)?);
        let history = handover::initial_history([validator], last_epoch, chain.slots_per_epoch.get());
        combined.history.data.extend(history.data);
    }
    Ok(combined)
}

/// Reconstructs one validator's key. `shares` is not empty.
fn recover(validator: GroupKey, shares: &[(&Path, &Share)]) -> Result<SecretKey, ExportError> {
    let (first_file, first) = shares[0];

    let mut distinct = BTreeMap::new();
    for (file, share) in shares {
        if (share.threshold, &share.public_shares) != (first.threshold, &first.public_shares) {
            return Err(ExportError::Mismatch(first_file.to_owned(), file.to_path_buf()));
        }
        let (number, secret) = share.numbered().ok_or_else(|| ExportError::Invalid(file.to_path_buf()))?;
        distinct.insert(number, secret);
    }
    if (distinct.len() as u64) < first.threshold {
        return Err(ExportError::TooFewShares { validator, found: distinct.len(), needed: first.threshold });
    }

    let key = bls::recover(&Vec::from_iter(distinct)).ok();
    key.filter(|key| key.public_key().to_bytes() == validator.0.0).ok_or(ExportError::WrongKey(validator))
}

#[cfg(test)]
mod tests;
