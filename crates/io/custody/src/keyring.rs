//! Key shares in this process's memory.

#![allow(unsafe_code, reason = "only the C library leaves memory out of core dumps")]

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, LazyLock};
use std::thread;

use bls::{HashedMessage, SecretKey, Signature};
use cluster::{GroupKey, ShareKey};
use eth::{PublicKeyBytes, Root, SignatureBytes};
use futures::future::BoxFuture;
use parking_lot::RwLock;
use slashing::Permit;

use crate::{Error, OrderedMessage, Signer, SignerError, SigningOrder, SigningPermit};

/// The signature or error for each message in a `SigningOrder`, which is a batch of messages to sign.
type Signatures = Vec<Result<SignatureBytes, SignerError>>;

/// The key shares of one node, by validator. A share can be added while the keyring is already signing with other shares.
pub struct Keyring {
    validators: Lookup,
    secrets: RwLock<Secrets>,
    /// The validators for which this keyring holds the full, unsplit private key instead of a share. This set is empty in a node's keyring.
    whole_keys: BTreeSet<GroupKey>,
}

/// A partial signature made with one of this node's key shares. The signature and the hashed signing root are also kept as BLS curve
/// points, so that they need not be recomputed when partial signatures are combined. No field is secret.
#[derive(Debug)]
pub struct OwnSignature {
    /// The validator that the signature is for.
    pub key: GroupKey,
    /// The signature in its serialized form.
    pub bytes: SignatureBytes,
    /// The signature as a decoded curve point.
    pub signature: Signature,
    /// The signing root, and that root hashed to the curve.
    pub message: Arc<(Root, HashedMessage)>,
}

/// Holds secrets in protected memory. If the system allows it, this memory is never swapped to disk or written to core dumps.
struct Secrets {
    /// Keeps the memory of `keys` from being swapped. This field must be declared before `keys`, so that the memory is unlocked before it
    /// is freed.
    _locked: Option<region::LockGuard>,
    /// The secret keys. This vector never grows beyond its initial capacity, so the keys never move out of the locked memory.
    keys: Vec<SecretKey>,
    positions: BTreeMap<GroupKey, usize>,
}

impl Drop for Secrets {
    fn drop(&mut self) {
        // Drop the keys now, so that they erase themselves while their memory is still locked.
        self.keys.clear();
    }
}

impl Secrets {
    /// Allocates room for the secrets of `validators` validators, and protects that memory from swapping and core dumps.
    fn with_capacity(validators: usize) -> Secrets {
        // Reserve at least one entry, because an empty memory region cannot be locked.
        let keys: Vec<SecretKey> = Vec::with_capacity(validators.max(1));
        let bytes = keys.capacity() * size_of::<SecretKey>();
        #[cfg(target_os = "linux")]
        if let Err(error) = leave_out_of_dumps(keys.as_ptr().cast(), bytes) {
            tracing::warn!(topic = "sign", %error, help = "allow the madvise system call", "Key shares are not excluded from core dumps");
        }
        let locked = region::lock(keys.as_ptr(), bytes);
        if let Err(error) = &locked {
            tracing::warn!(
                topic = "sign", %error,
                help = "raise the locked memory limit (`ulimit -l`), or disable swap",
                "Key shares in memory may be swapped to disk"
            );
        }
        Secrets { _locked: locked.ok(), keys, positions: BTreeMap::new() }
    }

    fn insert(&mut self, key: GroupKey, secret: SecretKey) {
        match self.positions.get(&key) {
            Some(position) => self.keys[*position] = secret,
            None => {
                self.positions.insert(key, self.keys.len());
                self.keys.push(secret);
            }
        }
    }

    fn get(&self, key: &GroupKey) -> Option<&SecretKey> {
        self.keys.get(*self.positions.get(key)?)
    }
}

/// Excludes the pages of this memory from core dumps, including the dumps that a debugger makes.
#[cfg(target_os = "linux")]
fn leave_out_of_dumps(start: *const u8, bytes: usize) -> std::io::Result<()> {
    let page = region::page::floor(start);
    // SAFETY: this advice changes neither the content of the pages nor the access to them.
    let result = unsafe {
        libc::madvise(page.cast_mut().cast(), start.addr() - page.addr() + bytes, libc::MADV_DONTDUMP)
    };
    if result == 0 { Ok(()) } else { Err(std::io::Error::last_os_error()) }
}

impl Keyring {
    /// A keyring without secrets. `validators` pairs each validator with the public key of this node's share.
    pub fn new(validators: &[(GroupKey, ShareKey)]) -> Keyring {
        let validators = Lookup::new(validators);
        let secrets = RwLock::new(Secrets::with_capacity(validators.by_share.len()));
        Keyring { validators, secrets, whole_keys: BTreeSet::new() }
    }

    /// Creates a keyring that holds whole validator keys instead of key shares.
    pub fn of_whole_keys(secrets: impl IntoIterator<Item = SecretKey>) -> Keyring {
        let with_public_key =
            |secret: SecretKey| (GroupKey(PublicKeyBytes(secret.public_key().to_bytes())), secret);
        let secrets: BTreeMap<_, _> = secrets.into_iter().map(with_public_key).collect();
        // `Keyring::new` expects a public key share for each validator. The validator's own public key stands in for it.
        let validators: Vec<_> = secrets.keys().map(|key| (*key, ShareKey(key.0))).collect();
        let keyring = Keyring { whole_keys: secrets.keys().copied().collect(), ..Keyring::new(&validators) };
        let mut held = keyring.secrets.write();
        for (key, secret) in secrets {
            held.insert(key, secret);
        }
        drop(held);
        keyring
    }

    /// Converts `permit` into a [`SigningPermit`] for this keyring's whole keys. A whole key is a validator key that is not split into
    /// shares, and only test networks use such keys. Messages for any other key are left out.
    ///
    /// `permit` may come from an in-memory slashing DB. The rule that a message must be on disk before it is signed is enforced only for
    /// key shares.
    pub fn permit_whole_keys(&self, permit: &Permit) -> SigningPermit {
        SigningPermit::new(permit, |key| self.whole_keys.contains(key))
    }

    /// Adds a secret, and returns the validator it belongs to.
    ///
    /// # Errors
    /// The secret is not a share of this node ([`Error::UnknownShare`]), or is a validator's whole key ([`Error::WholeKey`]).
    pub fn add(&self, secret: SecretKey) -> Result<GroupKey, Error> {
        let public_key = PublicKeyBytes(secret.public_key().to_bytes());
        self.add_with_public_key(secret, &public_key)
    }

    /// Works like [`add`](Keyring::add) for a caller that has just computed the public key from this secret.
    pub(crate) fn add_with_public_key(
        &self,
        secret: SecretKey,
        public_key: &PublicKeyBytes,
    ) -> Result<GroupKey, Error> {
        let key = self.validator_of(public_key)?;
        self.secrets.write().insert(key, secret);
        Ok(key)
    }

    /// Returns the validator whose key share has this public key.
    ///
    /// # Errors
    /// Fails if none of this node's key shares has the public key `share`. The error is `Error::WholeKey` if `share` is a validator's own
    /// public key, and `Error::UnknownShare` otherwise.
    pub fn validator_of(&self, share: &PublicKeyBytes) -> Result<GroupKey, Error> {
        self.validators.validator_of(share)
    }

    /// Returns the validators whose key shares have not been added.
    pub fn missing(&self) -> Vec<GroupKey> {
        let secrets = self.secrets.read();
        self.validators.by_share.values().filter(|key| secrets.get(key).is_none()).copied().collect()
    }

    /// Signs `root` with the share of each validator in `keys`, and blocks until that is done.
    ///
    /// The first result is the root's hash on the curve, or `None` if nothing was signed. The second result has one signature per
    /// validator, or `None` where the key share is missing.
    pub(crate) fn sign_root<'a>(
        &self,
        root: Root,
        keys: impl Iterator<Item = &'a GroupKey>,
    ) -> (Option<HashedMessage>, Vec<Option<Signature>>) {
        let secrets = self.secrets.read();
        let wanted: Vec<Option<&SecretKey>> = keys.map(|key| secrets.get(key)).collect();
        let held: Vec<&SecretKey> = wanted.iter().flatten().copied().collect();
        // Hashing to the curve is slow, so skip it if there is no share to sign with.
        if held.is_empty() {
            return (None, vec![None; wanted.len()]);
        }
        let hashed = HashedMessage::new(root.as_bytes());
        let mut signatures = sign_in_parallel(&hashed, &held).into_iter();
        let mut results = Vec::with_capacity(wanted.len());
        for secret in wanted {
            results.push(if secret.is_some() { signatures.next() } else { None });
        }
        (Some(hashed), results)
    }

    /// Signs the messages, and returns one result per message. Messages with the same signing root are signed together, so that
    /// the root is hashed to the curve only once.
    fn sign_all(&self, messages: &[OrderedMessage]) -> Signatures {
        // Each result starts as `NoShare`. A signature replaces it if this node has the key share.
        let mut results: Signatures =
            messages.iter().map(|message| Err(SignerError::NoShare { key: message.key() })).collect();
        let mut by_root: BTreeMap<Root, Vec<(usize, GroupKey)>> = BTreeMap::new();
        for (position, message) in messages.iter().enumerate() {
            by_root.entry(message.signing_root()).or_default().push((position, message.key()));
        }
        for (root, signers) in by_root {
            let (_, signatures) = self.sign_root(root, signers.iter().map(|(_, key)| key));
            for ((position, _), signature) in signers.iter().zip(signatures) {
                if let Some(signature) = signature {
                    results[*position] = Ok(SignatureBytes(signature.to_bytes()));
                }
            }
        }
        results
    }
}

/// The minimum number of signatures that justifies another thread: about five milliseconds of work.
const SIGNATURES_PER_THREAD: usize = 16;

/// Spreads a large batch, such as one slot's attestations of thousands of validators, over the processors.
fn sign_in_parallel(message: &HashedMessage, keys: &[&SecretKey]) -> Vec<Signature> {
    static PROCESSORS: LazyLock<usize> =
        LazyLock::new(|| thread::available_parallelism().map_or(1, usize::from));

    let sign = |keys: &[&SecretKey]| bls::sign_each(keys.iter().map(|key| (*key, message)));
    let mut parts = keys.chunks(keys.len().div_ceil(*PROCESSORS).max(SIGNATURES_PER_THREAD));
    let first = parts.next().unwrap_or_default();

    thread::scope(|scope| {
        let others: Vec<_> = parts
            .map(|part| (part, thread::Builder::new().spawn_scoped(scope, move || sign(part))))
            .collect();

        let mut signatures = sign(first);
        for (part, worker) in others {
            // A machine that has no threads left must still sign.
            signatures
                .extend(worker.map_or_else(|_| sign(part), |it| it.join().expect("signing does not panic")));
        }
        signatures
    })
}

impl Signer for Arc<Keyring> {
    fn name(&self) -> String {
        "this node's keystores".to_owned()
    }

    fn validators(&self) -> BTreeSet<GroupKey> {
        self.secrets.read().positions.keys().copied().collect()
    }

    fn sign(&self, order: SigningOrder) -> BoxFuture<'_, Signatures> {
        let keyring = Arc::clone(self);
        // No check is needed here. Every message in a `SigningOrder` already has its required permit or consent.
        let work = move || keyring.sign_all(order.messages());
        Box::pin(async { tokio::task::spawn_blocking(work).await.expect("signing does not panic") })
    }
}

impl fmt::Debug for Keyring {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let secrets = self.secrets.read();
        write!(f, "Keyring of {} of {} validators", secrets.keys.len(), self.validators.by_share.len())
    }
}

/// Maps a key share's public key to the validator that the share belongs to. Also recognises a validator's full key, to reject it with a
/// specific error.
struct Lookup {
    by_share: BTreeMap<PublicKeyBytes, GroupKey>,
    group_keys: BTreeSet<PublicKeyBytes>,
}

impl Lookup {
    fn new(validators: &[(GroupKey, ShareKey)]) -> Lookup {
        Lookup {
            by_share: validators.iter().map(|(key, share)| (share.0, *key)).collect(),
            group_keys: validators.iter().map(|(key, _)| key.0).collect(),
        }
    }

    fn validator_of(&self, share_key_bytes: &PublicKeyBytes) -> Result<GroupKey, Error> {
        if let Some(key) = self.by_share.get(share_key_bytes) {
            return Ok(*key);
        }
        if self.group_keys.contains(share_key_bytes) {
            return Err(Error::WholeKey { key: GroupKey(*share_key_bytes) });
        }
        Err(Error::UnknownShare { share_key: ShareKey(*share_key_bytes) })
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;

    /// Whether the kernel has this flag for the memory at this address.
    fn has_flag(address: usize, wanted: &str) -> bool {
        let maps = std::fs::read_to_string("/proc/self/smaps").expect("Linux has it");
        let mut is_in_range = false;
        for line in maps.lines() {
            let (first, rest) = line.split_once(' ').unwrap_or_default();
            let hex = |digits| usize::from_str_radix(digits, 16).ok();
            if let Some((Some(start), Some(end))) =
                first.split_once('-').map(|(start, end)| (hex(start), hex(end)))
            {
                is_in_range = (start..end).contains(&address);
            } else if is_in_range && first == "VmFlags:" {
                return rest.split(' ').any(|flag| flag == wanted);
            }
        }
        panic!("no memory at {address:x}")
    }

    #[test]
    fn no_secret_is_swapped_to_disk_or_dumped() {
        // Some pages, and less than any system allows to lock.
        for validators in [0, 1, 1000] {
            let secrets = Secrets::with_capacity(validators);
            let first = secrets.keys.as_ptr().addr();
            let last = first + validators.saturating_sub(1) * size_of::<SecretKey>();
            // Locked, and left out of dumps.
            for flag in ["lo", "dd"] {
                assert!(has_flag(first, flag) && has_flag(last, flag), "{flag}, {validators} validators");
            }
        }
    }
}
