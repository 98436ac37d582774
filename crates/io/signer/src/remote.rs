//! A client for remote signers that hold key shares. It uses Ethereum's remote signing API, which Web3Signer implements.

mod connection;
mod fork_support;
mod request;
mod trust;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use cluster::{GroupKey, ShareKey};
use custody::{Error, OrderedMessage, Signer, SignerError, SigningOrder};
use eth::{PublicKeyBytes, SignatureBytes, Spec};
use futures::future::{BoxFuture, join_all};
use parking_lot::{Mutex, RwLock};
use reqwest::StatusCode;
use tokio::sync::Semaphore;
use tokio::time::timeout_at;
use url::Url;

use self::connection::{Connection, HttpResponse, Reuse, shown};
pub use self::fork_support::ForkSupport;
use self::request::Request;

/// The maximum number of messages that are signed concurrently for one `SigningOrder`, which is a batch of messages to sign.
pub(crate) const AT_ONCE: usize = 32;
/// The maximum number of requests in flight to one remote signer. It exceeds the limit for a single batch of messages (`AT_ONCE`), so a
/// large batch does not block others.
const CONNECTIONS: usize = 64;
/// The timeout for listing the signer's keys, and for other requests that no duty is waiting on.
const KEYS_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum size of the key list in bytes, enough for about 80,000 keys.
const KEYS_MAX: usize = 8 << 20;
/// The maximum size of the response to a signing request, in bytes.
const SIGNATURE_MAX: usize = 4 << 10;

/// A remote signer's URL and TLS settings. The `Debug` output omits credentials.
#[derive(Clone)]
pub struct RemoteSignerConfig {
    /// The signer's `http://` or `https://` URL, which may include `user:password`.
    pub url: Url,
    /// The PEM file with the signer's certificate, or that of its CA. If `None`, the system's CAs are trusted.
    pub certificate_authority: Option<PathBuf>,
    /// The PEM files with this node's TLS client certificate and its private key.
    pub client_certificate: Option<(PathBuf, PathBuf)>,
}

/// A client for a remote signer that holds some or all of this node's key shares.
pub struct RemoteSigner {
    connection: Connection,
    shares: BTreeMap<GroupKey, ShareKey>,
    /// The chain spec. It stays unset in commands that sign deposits or registrations, which do not know the chain.
    spec: OnceLock<Spec>,
    listed: RwLock<Listed>,
    forks: Mutex<BTreeMap<eth::Fork, fork_support::Experience>>,
    /// Whether this client verifies each signature that the remote signer returns. CLI commands need this. A running node does not, because
    /// it verifies signatures in batches when they are submitted.
    verifies: bool,
}

/// The cluster's validators for which the remote signer has listed a key: either this node's key share, or the validator's whole key.
///
/// A signer briefly lists no keys while it reloads them. So a share counts as held if it was in either of the signer's last two key lists.
#[derive(Debug, Default)]
struct Listed {
    shares: BTreeSet<GroupKey>,
    /// The validators whose key shares the remote signer listed in its previous response to a key list request. A signer that is reloading
    /// its keys briefly lists none, so a share only counts as lost when it is missing from two lists in a row.
    previous_shares: BTreeSet<GroupKey>,
    whole_keys: BTreeSet<GroupKey>,
}

/// The lock's validators, split by whether a remote signer holds their key shares.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoteKeys {
    /// The validators whose key share the signer holds.
    pub found: BTreeSet<GroupKey>,
    /// The validators whose key share the signer does not hold.
    pub missing: BTreeSet<GroupKey>,
}

impl RemoteSignerConfig {
    /// Validates the URL and the certificate files, without sending a request.
    ///
    /// # Errors
    /// Fails in the same cases as [`RemoteSigner::new`].
    pub fn check(&self) -> Result<(), Error> {
        Connection::new(self).map(drop)
    }
}

impl RemoteSigner {
    /// Creates a client, which sends no request until [`refresh`](RemoteSigner::refresh) is called. `validators` pairs each validator in
    /// the lock with the public key of this node's share.
    ///
    /// # Errors
    /// Fails if the URL or a certificate file is unusable.
    pub fn new(
        config: RemoteSignerConfig,
        validators: &[(GroupKey, ShareKey)],
        spec: Spec,
    ) -> Result<RemoteSigner, Error> {
        let signer = RemoteSigner::for_command(&config, validators)?;
        Ok(RemoteSigner { spec: spec.into(), verifies: false, ..signer })
    }

    /// Creates a client for a one-off CLI command, as opposed to a running node. It verifies each signature that the remote signer returns.
    ///
    /// It has no chain spec, which deposits and registrations do not need. Call `learn` to set one before signing exits.
    pub(crate) fn for_command(
        config: &RemoteSignerConfig,
        validators: &[(GroupKey, ShareKey)],
    ) -> Result<RemoteSigner, Error> {
        Ok(RemoteSigner {
            connection: Connection::new(config)?,
            shares: validators.iter().copied().collect(),
            spec: OnceLock::new(),
            listed: RwLock::default(),
            forks: Mutex::default(),
            verifies: true,
        })
    }

    /// Sets the chain spec of a client that was created without one.
    pub(crate) fn learn(&self, spec: &Spec) {
        self.spec.get_or_init(|| spec.clone());
    }

    /// Fetches the signer's key list. Call this regularly, because a restarted signer may have different keys, and certificates get
    /// renewed.
    ///
    /// # Errors
    /// - The keys cannot be listed. The previous list then stays in effect.
    /// - The signer holds a validator's whole key ([`SignerError::WholeKey`]). The new list takes effect despite this error. The signer is
    ///   not used for any validator whose whole key it holds, but still signs for the other validators.
    pub async fn refresh(&self) -> Result<RemoteKeys, SignerError> {
        self.connection.renew_certificates();
        self.take_listed(&self.list().await?)
    }

    pub(crate) async fn list(&self) -> Result<BTreeSet<PublicKeyBytes>, SignerError> {
        let signer = || self.connection.signer.clone();
        let response =
            timeout_at((Instant::now() + KEYS_TIMEOUT).into(), self.connection.get("publicKeys", KEYS_MAX));
        let response = response.await.map_err(|_| SignerError::TimedOut { signer: signer() })??;
        if response.status != StatusCode::OK {
            return Err(response.failure(signer()));
        }
        let no_list = |why: String| SignerError::NoKeyList { signer: signer(), why };
        let body = response.body().map_err(no_list)?;
        let keys: Vec<String> = serde_json::from_slice(body).map_err(|error| no_list(error.to_string()))?;
        // What is no BLS key is no key of the lock either.
        Ok(keys.iter().filter_map(|key| key.parse().ok()).collect())
    }

    /// Records in `self.listed` which of this node's key shares are among `keys`, the signer's key list. Returns the validators whose
    /// shares were found, and those whose shares are missing. Fails if the signer holds a validator's whole key.
    pub(crate) fn take_listed(&self, keys: &BTreeSet<PublicKeyBytes>) -> Result<RemoteKeys, SignerError> {
        let shares = self.shares.iter().filter(|(_, share)| keys.contains(&share.0)).map(|(key, _)| *key);
        let whole_keys = self.shares.iter().filter(|(key, share)| key.0 != share.0 && keys.contains(&key.0));
        let whole_keys: BTreeSet<GroupKey> = whole_keys.map(|(key, _)| *key).collect();
        let found: BTreeSet<GroupKey> = shares.filter(|key| !whole_keys.contains(key)).collect();
        let missing = self.shares.keys().filter(|key| !found.contains(key)).copied().collect();
        let whole_key = whole_keys.first().copied();

        let mut listed = self.listed.write();
        *listed = Listed { shares: found.clone(), previous_shares: &listed.shares - &whole_keys, whole_keys };
        match whole_key {
            Some(key) => Err(SignerError::WholeKey { signer: self.connection.signer.clone(), key }),
            None => Ok(RemoteKeys { found, missing }),
        }
    }

    async fn sign_all(&self, order: SigningOrder, reuse: Reuse) -> Vec<Result<SignatureBytes, SignerError>> {
        let at_once = Semaphore::new(AT_ONCE);
        let one = async |message| {
            let _place = at_once.acquire().await;
            self.sign_one(message, reuse).await
        };
        let in_time = async |message| {
            let signature = timeout_at(order.until().into(), one(message)).await;
            signature
                .unwrap_or_else(|_| Err(SignerError::TimedOut { signer: self.connection.signer.clone() }))
        };
        join_all(order.messages().iter().map(in_time)).await
    }

    async fn sign_one(&self, message: &OrderedMessage, reuse: Reuse) -> Result<SignatureBytes, SignerError> {
        let key = message.key();
        let share = self.shares.get(&key).ok_or(SignerError::NoShare { key })?;
        let signer = || self.connection.signer.clone();
        if self.listed.read().whole_keys.contains(&key) {
            return Err(SignerError::WholeKey { signer: signer(), key });
        }
        let path = format!("sign/{share}");
        let send =
            |request: &Request<'_>| self.connection.post(&path, request.to_json(), SIGNATURE_MAX, reuse);
        let request = Request::new(message, self.spec.get())
            .ok_or_else(|| SignerError::NoRequest { signer: signer() })?;
        let mut response = send(&request).await?;
        if let (400 | 422, Some(older)) = (response.status.as_u16(), request.older_form()) {
            response = send(&older).await?;
        }
        if let Some((fork, kind)) = request.fork_and_kind() {
            self.forks.lock().entry(fork).or_default().note(kind, response.status.as_u16());
        }
        match response.status.as_u16() {
            200 => match signature_in(&response) {
                Ok(signature) if self.verifies && !is_by(share, message, &signature) => {
                    Err(SignerError::WrongSignature { signer: signer(), key })
                }
                signature => signature.map_err(|why| SignerError::NoSignature { signer: signer(), why }),
            },
            400 | 422 if let Some((fork, _)) = request.fork_and_kind() => {
                Err(response.lacks_fork(signer(), fork))
            }
            404 => Err(SignerError::UnknownKey { signer: signer(), key }),
            412 => {
                Err(SignerError::SlashingProtection { signer: signer(), key, message: response.message() })
            }
            _ => Err(response.failure(signer())),
        }
    }
}

impl Signer for RemoteSigner {
    fn name(&self) -> String {
        format!("the remote signer {}", self.connection.signer)
    }

    fn validators(&self) -> BTreeSet<GroupKey> {
        let listed = self.listed.read();
        &listed.shares | &listed.previous_shares
    }

    fn is_remote(&self) -> bool {
        true
    }

    fn sign(&self, order: SigningOrder) -> BoxFuture<'_, Vec<Result<SignatureBytes, SignerError>>> {
        Box::pin(self.sign_all(order, Reuse::Kept))
    }

    fn sign_again(&self, order: SigningOrder) -> BoxFuture<'_, Vec<Result<SignatureBytes, SignerError>>> {
        Box::pin(self.sign_all(order, Reuse::Never))
    }
}

impl fmt::Debug for RemoteSignerConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RemoteSignerConfig")
            .field("url", &shown(&self.url))
            .field("certificate_authority", &self.certificate_authority)
            .field("client_certificate", &self.client_certificate)
            .finish()
    }
}

impl fmt::Debug for RemoteSigner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let found = self.listed.read().shares.len();
        write!(f, "RemoteSigner {} with {found} of {} validators", self.connection.signer, self.shares.len())
    }
}

fn is_by(share: &ShareKey, message: &OrderedMessage, signature: &SignatureBytes) -> bool {
    let key = bls::PublicKey::from_bytes(share.0.as_bytes()).ok();
    let signature = bls::Signature::from_bytes(signature.as_bytes()).ok();
    key.zip(signature)
        .is_some_and(|(key, signature)| signature.verify(message.signing_root().as_bytes(), &key))
}

/// Parses the signature in a response, which is either JSON (`{"signature":"0x…"}`) or the bare signature.
fn signature_in(response: &HttpResponse) -> Result<SignatureBytes, String> {
    #[derive(serde::Deserialize)]
    struct Signed {
        signature: SignatureBytes,
    }
    let body = response.body()?;
    if body.trim_ascii_start().starts_with(b"{") {
        let signed: Result<Signed, _> = serde_json::from_slice(body);
        return signed.map(|signed| signed.signature).map_err(|error| error.to_string());
    }
    let text = String::from_utf8_lossy(body);
    text.trim().trim_matches('"').parse().map_err(|error: eth::HexError| error.to_string())
}
