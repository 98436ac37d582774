//! Lets commands sign with the node's keystores or remote signers. It signs exits, deposits and registrations, but nothing slashable.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bls::ShareIndex;
use cluster::{GroupKey, Lock, ShareKey};
use custody::{Consent, Error, Passphrase, ShareDirectory, Signer, SignerError, SigningOrder, has_keystores};
use eth::{DepositMessage, SignatureBytes, Spec, ValidatorRegistration, Version, VoluntaryExit};
use futures::future::join_all;

use crate::{RemoteSigner, RemoteSignerConfig, Signers};

/// The timeout for signing one batch of messages: a base time, and an extra time per message.
const TIME_LIMIT: (Duration, Duration) = (Duration::from_secs(30), Duration::from_millis(50));

/// The maximum number of causes that an error lists. A wrong passphrase produces one for each keystore.
const MOST_CAUSES: usize = 3;

/// Where to look for a node's key shares: its keystores and its remote signers.
#[derive(Clone, Debug, Default)]
pub struct ShareSources {
    pub keystores: Option<PathBuf>,
    /// The passphrase for keystores that have no password of their own.
    pub passphrase: Option<Passphrase>,
    /// The path of a file that caches the keystores' decryption keys, which speeds up opening them.
    pub key_cache: Option<PathBuf>,
    /// The node's remote signers, in order of preference.
    pub remote_signers: Vec<RemoteSignerConfig>,
    /// The node's share index, if known. It is only needed if key shares of several nodes are found, and then selects which ones to use.
    pub share: Option<ShareIndex>,
}

impl ShareSources {
    /// Returns the keystore directory for a cluster change such as a resharing. Its key ceremony needs the secret key shares themselves,
    /// whereas a remote signer only provides signatures.
    ///
    /// # Errors
    /// Fails if the shares are only in a remote signer.
    pub fn for_change(&self) -> Result<ShareDirectory<'_>, Error> {
        let is_local =
            |directory: &ShareDirectory<'_>| self.remote_signers.is_empty() || has_keystores(directory.path);
        self.directory().filter(is_local).ok_or(Error::SharesAreRemote { purpose: "a cluster change" })
    }

    fn directory(&self) -> Option<ShareDirectory<'_>> {
        Some(ShareDirectory {
            path: self.keystores.as_deref()?,
            passphrase: self.passphrase.as_ref(),
            key_cache: self.key_cache.as_deref(),
        })
    }

    /// Lists the locations that are searched for shares, for messages to the operator.
    fn names(&self, remote: &[RemoteSigner]) -> String {
        let directory = self.keystores.iter().map(|directory| directory.display().to_string());
        let names: Vec<String> = directory.chain(remote.iter().map(Signer::name)).collect();
        if names.is_empty() { "this node's settings".to_owned() } else { names.join(" or ") }
    }
}

/// Signs with one node's key shares, which are in its keystores or remote signers. For each validator, it uses the share whose public key
/// the cluster lock lists for this node.
#[derive(Debug)]
pub struct ShareSigner {
    index: ShareIndex,
    genesis_fork_version: Version,
    signers: Signers,
    remote: Vec<Arc<RemoteSigner>>,
    warnings: Vec<String>,
}

impl ShareSigner {
    /// Returns a signer for this node's key shares of the `wanted` validators. If `sources` holds the shares of several nodes,
    /// `sources.share` selects the node.
    ///
    /// # Errors
    /// - `sources` does not hold one node's shares for all `wanted` validators.
    /// - `sources` holds the shares of several nodes, and `sources.share` selects none of them.
    /// - `sources` holds a validator's full private key.
    /// - A remote signer's settings are unusable.
    pub async fn open(
        sources: &ShareSources,
        lock: &Lock,
        wanted: &[GroupKey],
    ) -> Result<ShareSigner, Error> {
        let (mut each, places) = find(sources, lock, wanted).await?;
        if each.len() > 1 {
            each.retain(|signer| Some(signer.index) == sources.share);
        }
        each.pop().ok_or(Error::SeveralNodes { places })
    }

    /// Returns one `ShareSigner` for each node whose key shares for all `wanted` validators are in `sources`. There are several if
    /// `sources` holds the shares of several nodes.
    ///
    /// # Errors
    /// Fails if there is no such node, or if a remote signer's settings are unusable. Also fails if `sources` holds a validator's full
    /// private key, rather than just shares of it.
    pub async fn open_each(
        sources: &ShareSources,
        lock: &Lock,
        wanted: &[GroupKey],
    ) -> Result<Vec<ShareSigner>, Error> {
        Ok(find(sources, lock, wanted).await?.0)
    }

    pub fn index(&self) -> ShareIndex {
        self.index
    }

    /// Returns warnings about keystores or remote signers that could not be used. These are not errors, because all the required key shares
    /// were found elsewhere.
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// Signs exits, and returns the signatures in the same order.
    ///
    /// # Errors
    /// Fails if any exit cannot be signed.
    pub async fn exits(
        &self,
        exits: &Consent<(GroupKey, VoluntaryExit)>,
        spec: &Spec,
    ) -> Result<Vec<SignatureBytes>, Error> {
        for signer in &self.remote {
            signer.learn(spec);
        }
        self.sign(SigningOrder::exits(exits, spec, until(exits))).await
    }

    /// Signs deposit messages with this node's key shares, for the Ethereum network that the cluster lock specifies.
    ///
    /// # Errors
    /// Fails if any deposit cannot be signed.
    pub async fn deposits(&self, messages: &Consent<DepositMessage>) -> Result<Vec<SignatureBytes>, Error> {
        self.sign(SigningOrder::deposits(messages, self.genesis_fork_version, until(messages))).await
    }

    /// Signs builder registrations with this node's key shares, for the Ethereum network that the cluster lock specifies.
    ///
    /// # Errors
    /// Fails if any registration cannot be signed.
    pub async fn registrations(
        &self,
        messages: &Consent<ValidatorRegistration>,
    ) -> Result<Vec<SignatureBytes>, Error> {
        self.sign(SigningOrder::registrations(messages, self.genesis_fork_version, until(messages))).await
    }

    async fn sign(&self, order: SigningOrder) -> Result<Vec<SignatureBytes>, Error> {
        Ok(self.signers.sign(order).await.into_iter().collect::<Result<_, SignerError>>()?)
    }
}

fn until<M: Clone>(consent: &Consent<M>) -> Instant {
    Instant::now() + TIME_LIMIT.0 + TIME_LIMIT.1 * u32::try_from(consent.messages().len()).unwrap_or(u32::MAX)
}

/// Searches the keystores and remote signers in `sources` for the key shares of the `wanted` validators. The shares found may belong to
/// several cluster nodes, so this returns one `ShareSigner` for each node whose shares cover all of `wanted`. Also returns a description of
/// the locations searched.
async fn find(
    sources: &ShareSources,
    lock: &Lock,
    wanted: &[GroupKey],
) -> Result<(Vec<ShareSigner>, String), Error> {
    let wanted = wanted.iter().copied().collect::<BTreeSet<_>>();
    let mut problems = Vec::new();
    let keyrings = sources.directory().map(|directory| directory.keyrings(lock, &wanted, &mut problems));
    let mut keyrings = keyrings.transpose()?.unwrap_or_default();
    let requested = sources.remote_signers.iter().map(|config| RemoteSigner::for_command(config, &[]));
    let requested = requested.collect::<Result<Vec<_>, _>>()?;
    let mut listings = Vec::new();
    for (config, keys) in
        sources.remote_signers.iter().zip(join_all(requested.iter().map(RemoteSigner::list)).await)
    {
        match keys {
            Ok(keys) => listings.push((config, keys)),
            Err(error) => problems.push(error.to_string()),
        }
    }
    problems.truncate(MOST_CAUSES);
    let is_listed = |share: &ShareKey| listings.iter().any(|(_, keys)| keys.contains(&share.0));
    let numbered = lock
        .validators
        .iter()
        .flat_map(|validator| validator.shares.iter().zip((1..=u8::MAX).filter_map(ShareIndex::new)));
    let listed = numbered.filter(|(share, _)| is_listed(share)).map(|(_, index)| index);
    let indices: BTreeSet<ShareIndex> = listed.chain(keyrings.keys().copied()).collect();
    let mut complete = Vec::new();
    let mut least_missing = Vec::from_iter(wanted.iter().copied());
    for index in indices {
        let validators = custody::share_keys(lock, index);
        let mut signers = Vec::<Arc<dyn Signer>>::new();
        let mut remote = Vec::new();
        if let Some(keyring) = keyrings.remove(&index) {
            signers.push(Arc::new(Arc::new(keyring)));
        }
        for (config, keys) in &listings {
            let signer = Arc::new(RemoteSigner::for_command(config, &validators)?);
            signer.take_listed(keys)?;
            signers.push(Arc::<RemoteSigner>::clone(&signer));
            remote.push(signer);
        }
        let signers = Signers::new(signers);
        let missing: Vec<GroupKey> = wanted.difference(&signers.validators()).copied().collect();
        if missing.is_empty() {
            let genesis_fork_version = lock.definition.fork_version;
            complete.push(ShareSigner {
                index,
                genesis_fork_version,
                signers,
                remote,
                warnings: problems.clone(),
            });
        } else if missing.len() < least_missing.len() {
            least_missing = missing;
        }
    }
    let places = sources.names(&requested);
    match least_missing.split_first() {
        _ if !complete.is_empty() => Ok((complete, places)),
        Some((key, others)) => {
            Err(Error::MissingShares { key: *key, others: others.len(), places, causes: problems })
        }
        None => Err(Error::NothingToSign),
    }
}
