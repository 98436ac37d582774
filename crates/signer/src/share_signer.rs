//! Signs for commands, with whatever signs for the node: exits, deposits and registrations, and nothing that can be slashed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bls::{SecretKey, ShareIndex};
use cluster::{GroupKey, Lock, ShareKey};
use eth::{
    DepositMessage, PublicKeyBytes, SignatureBytes, Spec, ValidatorRegistration, Version, VoluntaryExit,
};
use futures::future::join_all;
use parking_lot::Mutex;

use crate::{
    Consent, Error, Keyring, KeystoreDirectory, LoadedKeystore, Passphrase, RemoteSigner, RemoteSignerConfig,
    Signer, SignerError, Signers, SigningOrder, has_keystores, load_directory_with,
};

/// The time for an order, and for each of its messages on top.
const TIME_LIMIT: (Duration, Duration) = (Duration::from_secs(30), Duration::from_millis(50));

/// The most causes that an error lists. With a wrong passphrase there is one for each keystore.
const MOST_CAUSES: usize = 3;

/// Where a node's key shares are.
#[derive(Clone, Debug, Default)]
pub struct ShareSources {
    /// The directory of its keystores.
    pub keystores: Option<PathBuf>,
    /// Opens the keystores that have no password of their own.
    pub passphrase: Option<Passphrase>,
    /// Its remote signers, in order of preference.
    pub remote_signers: Vec<RemoteSignerConfig>,
    /// The number of its shares, if that is known. It decides only if shares of several nodes are found.
    pub share: Option<ShareIndex>,
}

/// A secret share with its validator and number.
#[derive(Debug)]
pub struct Share {
    /// The validator.
    pub validator: GroupKey,
    /// The share's number.
    pub index: ShareIndex,
    /// The secret.
    pub secret: SecretKey,
}

impl ShareSources {
    /// The secrets of all keystores, for work that no signature can do. `purpose` names it.
    ///
    /// # Errors
    /// Only a remote signer has the shares; or a keystore cannot be opened; or one is no share of the lock, and a share is missing.
    pub fn secrets(&self, lock: &Lock, purpose: &'static str) -> Result<Vec<Share>, Error> {
        let is_local = |directory: &&PathBuf| self.remote_signers.is_empty() || has_keystores(directory);
        let directory = self.keystores.as_ref().filter(is_local).ok_or(Error::SharesAreRemote { purpose })?;
        let places = places(lock);
        let loaded = load_directory_with(directory, self.passphrase.as_ref())?;
        let mut foreign = None;
        let known = |loaded| {
            share_of(loaded, &places, lock).map_err(|error| foreign = foreign.take().or(Some(error))).ok()
        };
        let shares: Vec<Share> = loaded.into_iter().filter_map(known).collect();
        let validators: BTreeSet<GroupKey> = shares.iter().map(|share| share.validator).collect();
        foreign.filter(|_| validators.len() < lock.validators.len()).map_or(Ok(shares), Err)
    }

    /// The secrets with this number of all validators, in the lock's order, for a change of the cluster. The numbers in the names of
    /// the keystores do not matter.
    ///
    /// # Errors
    /// As [`ShareSources::secrets`], or a share is missing.
    pub fn all_secrets_of(&self, lock: &Lock, own: ShareIndex) -> Result<Vec<SecretKey>, Error> {
        let held =
            self.secrets(lock, "a change of the cluster")?.into_iter().filter(|share| share.index == own);
        let mut held: BTreeMap<_, _> = held.map(|share| (share.validator, share.secret)).collect();
        let keys = lock.validators.iter().map(|validator| validator.group_key);
        keys.map(|key| held.remove(&key).ok_or(Error::ShareLacks { key })).collect()
    }

    /// Where shares are looked for, for operators.
    fn names(&self, remote: &[RemoteSigner]) -> String {
        let directory = self.keystores.iter().map(|directory| directory.display().to_string());
        let names: Vec<String> = directory.chain(remote.iter().map(Signer::name)).collect();
        if names.is_empty() { "this node's settings".to_owned() } else { names.join(" or ") }
    }

    /// Decrypts the keystores of these validators. Adds what cannot be used to `problems`.
    fn decrypt(
        &self,
        lock: &Lock,
        wanted: &BTreeSet<GroupKey>,
        problems: &mut Vec<String>,
    ) -> Result<Vec<Share>, Error> {
        let Some(directory) = &self.keystores else { return Ok(Vec::new()) };
        let (mut found, mut failures) = match KeystoreDirectory::read(directory, self.passphrase.as_ref()) {
            Ok(read) => read,
            Err(error) => {
                problems.push(error.to_string());
                return Ok(Vec::new());
            }
        };
        let places = places(lock);
        let foreign = found
            .declared()
            .filter_map(|(path, key)| Some((path, key.filter(|key| !places.contains_key(key))?)));
        failures.extend(foreign.map(|(path, key)| no_share(path.to_owned(), key, lock)));
        found.retain(|key| places.get(key).is_some_and(|(validator, _)| wanted.contains(validator)));
        let results = Mutex::new(Vec::new());
        found.decrypt_each(std::thread::available_parallelism().map_or(1, usize::from), |loaded| {
            let share = loaded.and_then(|loaded| share_of(loaded, &places, lock));
            results.lock().push(share);
        });
        let mut shares = Vec::new();
        for result in results.into_inner().into_iter().chain(failures.into_iter().map(Err)) {
            match result {
                Ok(share) => shares.push(share),
                Err(whole_key @ Error::InFile { .. }) => return Err(whole_key),
                Err(error) => problems.push(error.to_string()),
            }
        }
        Ok(shares)
    }
}

/// The validator and the number of each share key.
type Places = BTreeMap<PublicKeyBytes, (GroupKey, ShareIndex)>;

fn places(lock: &Lock) -> Places {
    let mut places = Places::new();
    for validator in &lock.validators {
        let numbered = validator.shares.iter().zip((1..=u8::MAX).filter_map(ShareIndex::new));
        places.extend(numbered.map(|(share, index)| (share.0, (validator.group_key, index))));
    }
    places
}

fn share_of(
    LoadedKeystore { path, secret }: LoadedKeystore,
    places: &Places,
    lock: &Lock,
) -> Result<Share, Error> {
    let key = PublicKeyBytes(secret.public_key().to_bytes());
    let (validator, index) = *places.get(&key).ok_or_else(|| no_share(path, key, lock))?;
    Ok(Share { validator, index, secret })
}

fn no_share(path: PathBuf, key: PublicKeyBytes, lock: &Lock) -> Error {
    match lock.validators.iter().any(|validator| validator.group_key.0 == key) {
        true => Error::InFile { path, why: Box::new(Error::WholeKey { key: GroupKey(key) }) },
        false => Error::ForeignKeystore { path },
    }
}

/// The key shares of one node, in its keystores or its remote signers. Each signature is by the share that the lock names.
#[derive(Debug)]
pub struct ShareSigner {
    index: ShareIndex,
    genesis_fork_version: Version,
    signers: Signers,
    remote: Vec<Arc<RemoteSigner>>,
    warnings: Vec<String>,
}

impl ShareSigner {
    /// Finds this node's shares of the wanted validators.
    ///
    /// # Errors
    /// As [`open_each`](ShareSigner::open_each), or there are shares of several nodes and none is known to be this one.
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

    /// A signer for each node of which the shares of all wanted validators are there.
    ///
    /// # Errors
    /// There is no such node, a validator's whole key is there, or a remote signer's settings cannot be used.
    pub async fn open_each(
        sources: &ShareSources,
        lock: &Lock,
        wanted: &[GroupKey],
    ) -> Result<Vec<ShareSigner>, Error> {
        Ok(find(sources, lock, wanted).await?.0)
    }

    /// The number of the shares.
    pub fn index(&self) -> ShareIndex {
        self.index
    }

    /// What could not be used, and was not needed.
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// Signs exits. Returns the signatures in their order.
    ///
    /// # Errors
    /// No signer signs one of them.
    pub async fn exits(
        &self,
        exits: &Consent<(GroupKey, VoluntaryExit)>,
        spec: &Spec,
    ) -> Result<Vec<SignatureBytes>, Error> {
        self.remote.iter().for_each(|signer| signer.learn(spec));
        self.sign(SigningOrder::exits(exits, spec, until(exits))).await
    }

    /// Signs deposits on the lock's network.
    ///
    /// # Errors
    /// No signer signs one of them.
    pub async fn deposits(&self, messages: &Consent<DepositMessage>) -> Result<Vec<SignatureBytes>, Error> {
        self.sign(SigningOrder::deposits(messages, self.genesis_fork_version, until(messages))).await
    }

    /// Signs registrations with builders on the lock's network.
    ///
    /// # Errors
    /// No signer signs one of them.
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

/// The signers of all nodes whose shares suffice, and where they were looked for.
async fn find(
    sources: &ShareSources,
    lock: &Lock,
    wanted: &[GroupKey],
) -> Result<(Vec<ShareSigner>, String), Error> {
    let (wanted, mut problems) = (wanted.iter().copied().collect::<BTreeSet<_>>(), Vec::new());
    let shares = sources.decrypt(lock, &wanted, &mut problems)?;
    let asked = sources.remote_signers.iter().map(|config| RemoteSigner::for_command(config, &[]));
    let asked = asked.collect::<Result<Vec<_>, _>>()?;
    let mut listings = Vec::new();
    for (config, keys) in
        sources.remote_signers.iter().zip(join_all(asked.iter().map(RemoteSigner::list)).await)
    {
        match keys {
            Ok(keys) => listings.push((config, keys)),
            Err(error) => problems.push(error.to_string()),
        }
    }
    problems.truncate(MOST_CAUSES);
    let listed =
        places(lock).into_iter().filter(|(key, _)| listings.iter().any(|(_, keys)| keys.contains(key)));
    let indices: BTreeSet<ShareIndex> =
        listed.map(|(_, (_, index))| index).chain(shares.iter().map(|share| share.index)).collect();
    let (mut complete, mut least_missing) = (Vec::new(), Vec::from_iter(wanted.iter().copied()));
    for index in indices {
        let of_node = |validator: &cluster::Validator| {
            Some((validator.group_key, *validator.shares.get(usize::from(index.number()) - 1)?))
        };
        let validators: Vec<(GroupKey, ShareKey)> = lock.validators.iter().filter_map(of_node).collect();
        let (mut signers, mut remote) = (Vec::<Arc<dyn Signer>>::new(), Vec::new());
        let mut own = shares.iter().filter(|share| share.index == index).peekable();
        if own.peek().is_some() {
            let keyring = Arc::new(Keyring::new(&validators));
            own.try_for_each(|share| keyring.add(share.secret.clone()).map(drop))?;
            signers.push(Arc::new(keyring));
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
    let places = sources.names(&asked);
    match least_missing.split_first() {
        _ if !complete.is_empty() => Ok((complete, places)),
        Some((key, others)) => {
            Err(Error::MissingShares { key: *key, others: others.len(), places, causes: problems })
        }
        None => Err(Error::NothingToSign),
    }
}
