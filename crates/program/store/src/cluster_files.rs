//! Reads and verifies the cluster files of a node.

mod source;
pub(crate) mod verified;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::num::NonZero;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use cluster::{BatchContext, Check, GroupKey, Lock, NodeKey, ShareKey, Workers};
use duty::ValidatorConfig;
use error_help::{Explain, Explanation};
use eth::Address;
use qbft::PeerIndex;
use signer::{KeyTable, ValidatorKeys, batch_seed};
use zeroize::Zeroizing;

use self::verified::VerifiedMarker;
use crate::DataDirectory;
use crate::Error;
use crate::formats::Format;

pub use source::{load_cluster_file, load_definition, read_definition};

const MAX_KEY_BYTES: usize = 4096;

/// The locations of a node's cluster lock and key, and how much of the lock to verify.
#[derive(Clone, Debug)]
pub struct MembershipConfig {
    pub data: DataDirectory,
    /// The node's secp256k1 key.
    pub private_key_file: PathBuf,
    /// Whether the caller has already verified the signatures that the operators' and the creator's Ethereum wallets made on the cluster
    /// definition in the lock. If so, that check is skipped.
    pub wallets_verified: bool,
    /// Whether to accept a lock whose hashes and signatures do not verify.
    pub no_verify: bool,
}

/// This node's membership in its cluster: the cluster lock, the node's key, and its position among the operators.
pub struct Membership {
    /// The cluster lock. It has been verified, unless the operator turned the checks off. Its builder registrations are an exception:
    /// `Membership::registrations` verifies them later.
    pub lock: Arc<Lock>,
    /// The secp256k1 private key that identifies this node to its peers. It is not a validator key.
    pub key: NodeKey,
    pub me: PeerIndex,
    pub share: bls::ShareIndex,
    pub(crate) lock_file: PathBuf,
    keys: Arc<KeyTable>,
    /// The marker file that lets later starts skip the verification of the cluster lock. `None` if the marker already exists, or if
    /// verification is skipped.
    ///
    /// `Membership::load` verifies everything except the lock's builder registrations. So do not write the marker until
    /// `Membership::registrations` has verified those too.
    pub(crate) marker_to_write: Option<VerifiedMarker>,
}

impl Membership {
    /// Reads the cluster lock and the node's key, and finds this node's position in the lock.
    ///
    /// # Errors
    /// The lock or the key is unreadable or invalid, or they do not belong together ([`Error::ForeignKey`]). An unsafe threshold is refused
    /// even with [`MembershipConfig::no_verify`].
    pub fn load(config: &MembershipConfig) -> Result<Membership, Error> {
        let (lock, json) = read_lock(config.data.lock())?;
        // No `?` yet: errors in the lock are reported before errors in the key file.
        let key_result = load_key(&config.private_key_file);
        let checks_wallets = !config.wallets_verified;
        // A marker file records that this cluster lock was verified, and whether the wallets' signatures were checked. Compute the marker
        // that this lock would have. That needs the node's key, which authenticates the marker.
        let mut marker = None;
        if let Ok(node_key) = &key_result
            && !config.no_verify
        {
            marker = Some(VerifiedMarker::new(&config.data, node_key, &json, checks_wallets));
        }
        drop(json);
        // If an earlier start has verified exactly this lock file, the slow checks are skipped.
        let was_verified = marker.as_ref().is_some_and(VerifiedMarker::exists);
        let validator_keys = if was_verified { KeyTable::of_verified(&lock) } else { verify(&lock, config)? };
        require_safe_threshold(&lock, config.data.lock())?;
        let key = key_result?;
        let share = own_share(&lock, &key, config)?;
        Ok(Membership {
            lock: Arc::new(lock),
            key,
            me: PeerIndex(share.number() - 1),
            share,
            lock_file: config.data.lock().to_owned(),
            keys: Arc::new(validator_keys),
            marker_to_write: if was_verified { None } else { marker },
        })
    }

    pub fn key_table(&self) -> Arc<KeyTable> {
        Arc::clone(&self.keys)
    }

    pub fn validators(&self) -> BTreeMap<GroupKey, ValidatorConfig> {
        validators(&self.lock)
    }

    pub fn shares(&self) -> Vec<(GroupKey, ShareKey)> {
        let own = usize::from(self.me.0);
        let shares = self.lock.validators.iter();
        shares.filter_map(|validator| Some((validator.group_key, *validator.shares.get(own)?))).collect()
    }
}

/// Verifies `next`, the cluster lock that a cluster change has produced, before the node restarts with it. Runs the same checks as a
/// starting node, but on one thread. `path` is the lock's file.
///
/// On success, writes a marker file into `directory`, so that the restart can skip these checks.
///
/// # Errors
/// A starting node would refuse the lock, or the node's identity key cannot be read.
pub(crate) fn verify_ahead(
    config: &MembershipConfig,
    next: &Lock,
    path: &Path,
    directory: &Path,
) -> Result<(), Error> {
    let key = load_key(&config.private_key_file)?;
    let checks_wallets = !config.wallets_verified;
    let marker = VerifiedMarker::new(&DataDirectory::at(directory), &key, &next.to_json(), checks_wallets);
    if !marker.exists() {
        let mut checks = Vec::from(Check::ALL);
        if !checks_wallets {
            checks.retain(|check| *check != Check::WalletSignatures);
        }
        // With `--no-verify`, the lock's keys are still decoded, but nothing else is checked and no marker is written.
        if config.no_verify {
            checks.clear();
        }
        let verified =
            next.verify_batched(&checks, &BatchContext { workers: &cluster::Sequential, seed: batch_seed() });
        verified.map_err(|error| invalid("next cluster lock", path, error.explain()))?;
        if !config.no_verify {
            marker.write();
        }
    }
    require_safe_threshold(next, path)?;
    // Check that the next lock lists this node. Pass a config with the next lock's path, so that an error points to that file.
    let config_of_next_lock =
        MembershipConfig { data: DataDirectory::new(path, config.data.ledger()), ..config.clone() };
    own_share(next, &key, &config_of_next_lock).map(drop)
}

/// Rejects a cluster lock whose signing threshold is below the BFT consensus quorum, because two sets of nodes could then sign conflicting
/// messages. Also rejects a threshold above the number of operators, and more than 255 operators. This check runs even if the operator
/// skips the other checks of the lock.
fn require_safe_threshold(lock: &Lock, path: &Path) -> Result<(), Error> {
    let threshold = lock.definition.threshold as usize;
    let operators = lock.definition.operators.len();
    let quorum = qbft::minimum_threshold(operators);
    // If the threshold is below the quorum, two sets of signers may have no honest node in common. The two sets could then sign conflicting
    // messages.
    if threshold < quorum {
        return Err(Error::UnsafeThreshold { threshold, quorum, operators });
    }
    let has_too_many_operators = operators > u8::MAX.into();
    if threshold > operators || has_too_many_operators {
        let why =
            Explanation::new(format!("it has an invalid threshold of {threshold} for {operators} operators"))
                .help("Get an intact copy");
        return Err(invalid("cluster lock", path, why));
    }
    Ok(())
}

fn own_share(lock: &Lock, key: &NodeKey, config: &MembershipConfig) -> Result<bls::ShareIndex, Error> {
    lock.share_index(&key.public_key()).map_err(|why| Error::ForeignKey {
        key: config.private_key_file.clone(),
        lock: config.data.lock().to_owned(),
        why: why.to_string(),
    })
}

/// Returns the duty engine's configuration for each validator, which is its fee recipient in the cluster lock. A validator without one gets
/// the zero address.
pub fn validators(lock: &Lock) -> BTreeMap<GroupKey, ValidatorConfig> {
    let configured = lock.validators.iter().map(|validator| {
        let fee_recipient = validator.fee_recipient.unwrap_or(Address::ZERO);
        (validator.group_key, ValidatorConfig::paying(fee_recipient))
    });
    configured.collect()
}

/// Verifies the cluster lock's hashes, threshold, key shares and signatures, and returns the validators' public keys. With `--no-verify`,
/// only decodes the keys.
///
/// Two checks are left out:
///
/// - The builder registrations. [`Membership::registrations`] verifies them later, in the background.
/// - The signatures by the operators' and the creator's Ethereum wallets, if `config.wallets_verified` is set.
fn verify(lock: &Lock, config: &MembershipConfig) -> Result<KeyTable, Error> {
    if config.no_verify {
        tracing::warn!(topic = "lock", "Skipping cluster lock verification (--no-verify)");
        return key_table(lock, config.data.lock());
    }
    let mut checks = Vec::from(Check::ALL);
    checks.retain(|check| *check != Check::Registrations);
    if config.wallets_verified {
        checks.retain(|check| *check != Check::WalletSignatures);
    }
    check_and_decode_keys(lock, &checks, config.data.lock())
}

/// Decodes the public keys of all validators of a lock. `path` is for the error.
///
/// # Errors
/// A key is invalid, which only happens in a lock that was not verified.
pub fn key_table(lock: &Lock, path: &Path) -> Result<KeyTable, Error> {
    let no_checks: &[Check] = &[];
    check_and_decode_keys(lock, no_checks, path)
}

fn check_and_decode_keys(lock: &Lock, checks: &[Check], path: &Path) -> Result<KeyTable, Error> {
    let keys = lock.verify_batched(checks, &BatchContext { workers: &Cores, seed: batch_seed() });
    let keys = keys.map_err(|error| invalid("cluster lock", path, error.explain()))?;
    let parsed = lock.validators.iter().zip(keys);
    let table = parsed.map(|(validator, keys)| {
        (validator.group_key, ValidatorKeys { group: keys.group, shares: keys.shares })
    });
    Ok(KeyTable::new(lock.definition.threshold as u8, table.collect()))
}

/// Reads a cluster lock without verifying it.
///
/// # Errors
/// The file cannot be read, or is not a cluster lock.
pub fn load_lock(path: &Path) -> Result<Lock, Error> {
    read_lock(path).map(|(lock, _)| lock)
}

/// Reads and parses a cluster lock, and also returns the file's bytes.
fn read_lock(path: &Path) -> Result<(Lock, Vec<u8>), Error> {
    let missing = "Pass the cluster lock with --lock-file. If this node has lost its files, restore its backup with `phalanx restore FILE`";
    let json = read("cluster lock", path, missing, source::MAX_BYTES)?;
    let lock = Lock::parse(&json).map_err(|error| {
        // If the file is recognisable as another kind of file, say so instead of showing the parser's error.
        let why = Format::mistaken(&json, &[Format::LOCK]).unwrap_or_else(|| error.to_string());
        invalid("cluster lock", path, why)
    })?;
    Ok((lock, json))
}

/// Reads a node's private key.
///
/// # Errors
/// The file cannot be read, or holds no key.
pub fn load_key(path: &Path) -> Result<NodeKey, Error> {
    load_secret_key("private key", path, "Pass the node key with --private-key-file")
}

/// Reads a secp256k1 key from a file with 64 hex digits.
///
/// `what` is the file's name in error messages. `advice_if_missing` is the help text to show if the file does not exist.
///
/// # Errors
/// The file cannot be read, or does not contain a key.
pub fn load_secret_key(
    what: &'static str,
    path: &Path,
    advice_if_missing: &'static str,
) -> Result<NodeKey, Error> {
    let bytes = Zeroizing::new(read(what, path, advice_if_missing, MAX_KEY_BYTES)?);
    let text = cluster::text::decode(&bytes).map_err(|error| invalid(what, path, error.explain()))?;
    let text = Zeroizing::new(text.into_owned());
    NodeKey::from_text(&text).map_err(|error| invalid(what, path, error.explain()))
}

/// Reads a file of at most `max_bytes`. `what` names the file in errors, and `missing` is the advice to give if the file does not exist.
///
/// # Errors
/// The file cannot be read, or is longer than `max_bytes`.
pub fn read(
    what: &'static str,
    path: &Path,
    missing: &'static str,
    max_bytes: usize,
) -> Result<Vec<u8>, Error> {
    let too_long = || invalid(what, path, format!("the file exceeds the limit of {max_bytes} bytes"));
    let failed = |cause| Error::Read { what, path: path.to_owned(), cause, help: missing };
    match path.metadata() {
        Ok(file) if file.is_file() && file.len() > max_bytes as u64 => return Err(too_long()),
        // A node looks for several missing files each second. In the sandbox, each attempt to open one is a round trip to the keeper.
        Err(cause) if cause.kind() == std::io::ErrorKind::NotFound => return Err(failed(cause)),
        _ => {}
    }

    // A pipe reports no length, so it passes the check above. Therefore limit the read too, to one byte more than allowed.
    let read_limited = |file: File| {
        // The buffer has one spare byte, so that the reader finds the end of the file without growing the buffer.
        let length = file.metadata().map_or(0, |data| data.len()).min(max_bytes as u64);
        let mut bytes = Vec::with_capacity(length as usize + 1);
        file.take(max_bytes as u64 + 1).read_to_end(&mut bytes).map(|_| bytes)
    };
    let bytes = File::open(path).and_then(read_limited).map_err(failed)?;
    if bytes.len() > max_bytes { Err(too_long()) } else { Ok(bytes) }
}

pub(crate) fn invalid(what: &'static str, path: &Path, why: impl Into<Explanation>) -> Error {
    Error::Invalid { what, path: path.to_owned(), why: why.into() }
}

/// Verifies a lock on all of the machine's processors. The verification is split into independent jobs ("pieces"). Each processor gets one
/// thread that runs these jobs.
struct Cores;

impl Workers for Cores {
    fn run_all(&self, pieces: usize, work: &(dyn Fn(usize) + Sync)) {
        let threads = std::thread::available_parallelism().map_or(1, NonZero::get).min(pieces);
        let next = AtomicUsize::new(0);
        let take_pieces = || loop {
            let piece = next.fetch_add(1, Ordering::Relaxed);
            if piece >= pieces {
                break;
            }
            work(piece);
        };
        std::thread::scope(|scope| {
            for _ in 1..threads {
                scope.spawn(take_pieces);
            }
            take_pieces();
        });
    }
}

#[cfg(test)]
mod tests;
