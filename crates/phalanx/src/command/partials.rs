//! Partial signatures that operators exchange as files, for deposits, registrations and exits. Each operator signs with their key shares,
//! and a threshold of partial signatures combines into the validator's signature.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, anyhow, bail};
use bls::ShareIndex;
use cluster::words::count;
use cluster::{GroupKey, Lock, OperatorName};
use duty::{Combine, Verify};
use eth::{Root, SignatureBytes};
use serde::Serialize;
use serde::de::DeserializeOwned;
use signer::{KeyTable, ShareSigner};
use store::directory;
use store::formats::Format;

use crate::arguments::{NodeFiles, Signing};

/// The partial signatures collected from the operators' files. Maps each message, such as a deposit, to its signatures, which are keyed by
/// the index of the key share that signed.
pub(super) type Gathered<M> = BTreeMap<M, BTreeMap<ShareIndex, SignatureBytes>>;

/// Opens the node's keystores or remote signers. Fails unless they can sign for all of these validators.
pub(super) async fn signer(
    node: &NodeFiles,
    signing: &Signing,
    lock: &Lock,
    wanted: &[GroupKey],
) -> anyhow::Result<ShareSigner> {
    let signer = crate::terminal::waiting_for(
        "the keystores or the remote signer",
        ShareSigner::open(&signing.sources(node, lock)?, lock, wanted),
    )
    .await?;
    warn_of(&signer);
    Ok(signer)
}

pub(super) fn warn_of(signer: &ShareSigner) {
    signer.warnings().iter().for_each(|warning| eprintln!("warning: {}", crate::terminal::one_line(warning)));
}

pub(super) fn write(path: &Path, content: &impl Serialize) -> anyhow::Result<()> {
    let json = serde_json::to_vec_pretty(content).context("cannot write JSON")?;
    Ok(directory::replace_file(path, &json, 0o644)?)
}

/// Reads a file that the operator specified, up to `max_bytes`.
pub(super) fn bytes(path: &Path, max_bytes: usize) -> anyhow::Result<Vec<u8>> {
    Ok(store::cluster_files::read("the file", path, "Check the path", max_bytes)?)
}

pub(super) fn read<T: DeserializeOwned>(
    path: &Path,
    format: Format,
    max_bytes: usize,
) -> anyhow::Result<Vec<T>> {
    parse(path, &bytes(path, max_bytes)?, format)
}

pub(super) fn parse<T: DeserializeOwned>(path: &Path, file: &[u8], format: Format) -> anyhow::Result<Vec<T>> {
    let documents = format.read(file, |json| cluster::text::from_json(json).map_err(|why| why.to_string()));
    documents.map_err(|why| anyhow!("cannot use {}: {why}", path.display()))
}

/// Verifies the partial signatures from one operator's file, and adds them to `gathered`. `path` names that file in errors, and `share` is
/// the 1-based index of the key share that signed. `to_sign` returns a message's validator and signing root.
pub(super) fn gather<M: Ord>(
    gathered: &mut Gathered<M>,
    (path, share): (&Path, u8),
    signed: Vec<(M, SignatureBytes)>,
    keys: &KeyTable,
    to_sign: impl Fn(&M) -> (GroupKey, Root),
) -> anyhow::Result<()> {
    let share =
        ShareIndex::new(share).with_context(|| format!("{}: invalid share index 0", path.display()))?;
    let claim = |(message, signature): &(M, SignatureBytes)| {
        let (key, signing_root) = to_sign(message);
        Verify { key, share: Some(share), signing_root, signature: *signature }
    };
    let verdicts = keys.verify(&signed.iter().map(claim).collect::<Vec<_>>());
    if let Some(((message, _), _)) = signed.iter().zip(verdicts).find(|(_, is_good)| !is_good) {
        bail!(
            "{}: not a valid signature by {} for {}. That operator must sign again with this cluster's key shares",
            path.display(),
            OperatorName::of_share(share.number()),
            to_sign(message).0
        );
    }
    for (message, signature) in signed {
        gathered.entry(message).or_default().insert(share, signature);
    }
    Ok(())
}

/// Describes how many more operators must sign, or returns `None` if the threshold is reached.
pub(super) fn missing(partials: &BTreeMap<ShareIndex, SignatureBytes>, threshold: usize) -> Option<String> {
    let missing = threshold.checked_sub(partials.len()).filter(|missing| *missing > 0)?;
    let signed: Vec<String> =
        partials.keys().map(|share| OperatorName::of_share(share.number()).to_string()).collect();
    Some(format!("{} must sign (signed so far: {})", count(missing, "more operator"), signed.join(", ")))
}

/// Combines the partial signatures of each message into a full signature. Every message must have enough partial signatures, which the
/// caller can check with [`missing`].
pub(super) fn combine<M: Copy>(
    gathered: Gathered<M>,
    keys: &KeyTable,
    to_sign: impl Fn(&M) -> (GroupKey, Root),
) -> anyhow::Result<Vec<(M, SignatureBytes)>> {
    let item = |(message, partials): (&M, &BTreeMap<ShareIndex, SignatureBytes>)| {
        let (key, signing_root) = to_sign(message);
        Combine::new(key, signing_root, partials.iter().map(|(share, one)| (*share, *one)).collect())
    };
    let combined = keys.combine(&gathered.iter().map(item).collect::<Vec<_>>());
    let complete = |(message, combination): (M, duty::Combination)| {
        let signature = combination.signature;
        let key = to_sign(&message).0;
        Ok((message, signature.with_context(|| format!("{key}: failed to combine the signatures"))?))
    };
    gathered.into_keys().zip(combined).map(complete).collect()
}
