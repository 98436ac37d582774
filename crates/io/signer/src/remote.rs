//! Key shares in a remote signer, over the public remote signing API of Ethereum, which Web3Signer speaks.

mod connection;
mod gloas;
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
pub use self::gloas::GloasSupport;
use self::request::Request;

/// Messages of one order that are signed at the same time.
pub(crate) const AT_ONCE: usize = 32;
/// Requests that are open at the same time, for all orders together: a long order does not hold up another.
const CONNECTIONS: usize = 64;
/// Longest wait for the list of keys, and for other answers that no duty waits for.
const KEYS_TIMEOUT: Duration = Duration::from_secs(10);
/// Longest list of keys, for about 80,000 of them.
const KEYS_MAX: usize = 8 << 20;
/// Longest answer to a signing request.
const SIGNATURE_MAX: usize = 4 << 10;

/// Where a remote signer is, and how to trust it. `Debug` shows no credentials.
#[derive(Clone)]
pub struct RemoteSignerConfig {
    /// Its address, `http://` or `https://`; may carry `user:password`.
    pub url: Url,
    /// PEM file with the certificate of the signer, or of the authority that signed it. `None`: the system's authorities.
    pub certificate_authority: Option<PathBuf>,
    /// PEM files with the certificate that this node shows, and its key.
    pub client_certificate: Option<(PathBuf, PathBuf)>,
}

/// A remote signer that has this node's key shares, or some of them.
pub struct RemoteSigner {
    connection: Connection,
    shares: BTreeMap<GroupKey, ShareKey>,
    /// A command that signs deposits or registrations knows no chain.
    spec: OnceLock<Spec>,
    listed: RwLock<Listed>,
    gloas: Mutex<gloas::Experience>,
    /// A node verifies signatures in batches, when they are submitted. A command has each verified here.
    verifies: bool,
}

/// The validators of the lock, by what the signer listed last.
#[derive(Debug, Default)]
struct Listed {
    shares: BTreeSet<GroupKey>,
    /// Those of the list before. A signer that reloads its keys lists none for a moment, so only two lists in a row take a share away.
    previous_shares: BTreeSet<GroupKey>,
    whole_keys: BTreeSet<GroupKey>,
}

/// What a remote signer has of the lock's validators.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoteKeys {
    /// Those whose key share it has.
    pub found: BTreeSet<GroupKey>,
    /// Those whose key share it does not have.
    pub missing: BTreeSet<GroupKey>,
}

impl RemoteSignerConfig {
    /// Checks the address and the certificate files, without a request.
    ///
    /// # Errors
    /// Those of [`RemoteSigner::new`].
    pub fn check(&self) -> Result<(), Error> {
        Connection::new(self).map(drop)
    }
}

impl RemoteSigner {
    /// A client of the signer, which is not asked before [`refresh`](RemoteSigner::refresh). `validators` pairs each
    /// validator of the lock with the public key of this node's share.
    ///
    /// # Errors
    /// The address or a certificate file cannot be used.
    pub fn new(
        config: RemoteSignerConfig,
        validators: &[(GroupKey, ShareKey)],
        spec: Spec,
    ) -> Result<RemoteSigner, Error> {
        let signer = RemoteSigner::for_command(&config, validators)?;
        Ok(RemoteSigner { spec: spec.into(), verifies: false, ..signer })
    }

    /// A client that verifies each signature, and does not know the chain yet.
    pub(crate) fn for_command(
        config: &RemoteSignerConfig,
        validators: &[(GroupKey, ShareKey)],
    ) -> Result<RemoteSigner, Error> {
        Ok(RemoteSigner {
            connection: Connection::new(config)?,
            shares: validators.iter().copied().collect(),
            spec: OnceLock::new(),
            listed: RwLock::default(),
            gloas: Mutex::default(),
            verifies: true,
        })
    }

    /// Tells such a client the chain.
    pub(crate) fn learn(&self, spec: &Spec) {
        self.spec.get_or_init(|| spec.clone());
    }

    /// Asks the signer which keys it has. To be called regularly: a restarted signer may have others, and certificates are
    /// renewed. While it does not answer, what it listed last holds.
    ///
    /// # Errors
    /// The signer does not list its keys; or it has a validator's whole key ([`SignerError::WholeKey`]): the shares of such
    /// validators are not used, the others are.
    pub async fn refresh(&self) -> Result<RemoteKeys, SignerError> {
        self.connection.renew_certificates();
        self.take_listed(&self.list().await?)
    }

    /// All keys that the signer has.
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

    /// Notes which key shares are among the signer's keys.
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
        if let Some(kind) = request.gloas_kind() {
            self.gloas.lock().note(kind, response.status.as_u16());
        }
        match response.status.as_u16() {
            200 => match signature_in(&response) {
                Ok(signature) if self.verifies && !is_by(share, message, &signature) => {
                    Err(SignerError::WrongSignature { signer: signer(), key })
                }
                signature => signature.map_err(|why| SignerError::NoSignature { signer: signer(), why }),
            },
            400 | 422 if request.gloas_kind().is_some() => Err(response.lacks_gloas(signer())),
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

/// Signers answer with JSON (`{"signature":"0x…"}`) or with the signature alone.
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
