//! Reads and writes `vc-config/proposer-config.json`, from which the start scripts of Obol's stack configure a validator client. The layout
//! matches Charon 2.0.
//!
//! The first field of a file that Phalanx wrote is a checksum of the rest. A file without a matching checksum is *foreign*: Charon or the
//! operator wrote or edited it. A foreign file is compared with the cluster's settings, and is never overwritten.

mod compare;

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use cluster::builders::Builder;
use cluster::{GroupKey, Lock, ShareKey, shown_address};
use eth::{Address, SignedValidatorRegistration};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use url::Url;

use crate::{Error, cluster_files, directory, fees};

/// The maximum size of the file, which is enough for 100,000 validators with an entry each.
const MAX_BYTES: usize = 32 << 20;

/// The text with which Phalanx starts `proposer-config.json`. It is followed by the checksum in hex, then `AFTER_CHECKSUM`, then the
/// content that the checksum covers.
const BEFORE_CHECKSUM: &str = "{\n  \"phalanx_checksum\": \"";
const AFTER_CHECKSUM: &str = "\",";

/// The expected content of `proposer-config.json`, the file that configures this node's external validator client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The cluster's validators, in the order in which the cluster lock file lists them.
    pub validators: Vec<ValidatorSettings>,
    pub builders: Vec<Builder>,
    /// The lowest builder bid that this node accepts for a block proposal, in Gwei.
    pub min_bid: u64,
    /// The node's builder boost factor, in percent.
    pub boost_factor: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ValidatorSettings {
    pub key: GroupKey,
    /// The public key of this node's share, which the validator client uses to identify the validator.
    pub share: ShareKey,
    /// The address that should receive the fees from this validator's blocks, including any change made since the cluster was created.
    pub fee_recipient: Address,
    pub gas_limit: u64,
    /// Whether `gas_limit` is the validator's intended limit, and not just a fallback.
    ///
    /// Some validators follow the network's gas limit schedule. Until the node knows that schedule, this field is false for them, and
    /// `gas_limit` comes from their builder registration.
    pub is_gas_limit_known: bool,
}

/// What currently exists at the path of `proposer-config.json`. This decides whether Phalanx may overwrite it.
#[derive(Debug, PartialEq, Eq)]
pub enum Existing {
    /// The file does not exist.
    Missing,
    /// A file that Phalanx wrote and nobody has edited since.
    Ours(Vec<u8>),
    /// A file that Phalanx must not overwrite: Charon or the operator wrote or edited it, or the path is a symbolic link. Holds the
    /// content.
    Foreign(Vec<u8>),
    /// `proposer-config.json` cannot be read, is not a regular file, or is too large. Holds the error message.
    Unreadable(String),
}

/// A problem with the proposer config file, to be shown to the operator. Neither field quotes a URL from the file, because it may contain a
/// password.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    /// What is wrong with the validator client's proposer config file.
    pub cause: String,
    pub help: String,
}

/// Returns each validator's proposer settings (fee recipient and gas limit).
///
/// - `position` is the operator's index in the cluster lock. The validator client knows each validator by the public key of this operator's
///   share.
/// - `changed` holds the builder registrations that override those in the cluster lock. The caller must have verified their signatures.
/// - `scheduled_gas_limit` is the limit from the network's gas limit schedule, if known. It replaces a registered limit that equals
///   `DEFAULT_GAS_LIMIT`, or the default that the lock was created with.
pub fn validators(
    lock: &Lock,
    position: usize,
    changed: &BTreeMap<GroupKey, SignedValidatorRegistration>,
    scheduled_gas_limit: Option<u64>,
) -> Vec<ValidatorSettings> {
    let in_lock = fees::in_lock(lock);
    let lock_default_gas_limit = fees::default_gas_limit_in_lock(lock);

    let settings = |validator: &cluster::Validator| {
        let key = validator.group_key;
        let changed = changed.get(&key).map(|registration| registration.message);
        let registered = changed.unwrap_or(in_lock[&key]).gas_limit;
        let follows_schedule = fees::follows_schedule(registered, lock_default_gas_limit);
        let fee_recipient = changed.map(|changed| changed.fee_recipient).or(validator.fee_recipient);
        Some(ValidatorSettings {
            key,
            share: *validator.shares.get(position)?,
            fee_recipient: fee_recipient.unwrap_or(Address::ZERO),
            gas_limit: scheduled_gas_limit.filter(|_| follows_schedule).unwrap_or(registered),
            is_gas_limit_known: !follows_schedule || scheduled_gas_limit.is_some(),
        })
    };
    lock.validators.iter().filter_map(settings).collect()
}

/// Reads the `proposer-config.json` at `path`, and uses its checksum to tell whether Phalanx wrote it and nobody has edited it since.
pub fn read(path: &Path) -> Existing {
    let is_link = match path.symlink_metadata() {
        Ok(metadata) => metadata.is_symlink(),
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            return Existing::Missing;
        }
        Err(error) => return Existing::Unreadable(error.to_string()),
    };

    // Opening a pipe would block.
    if !path.is_file() {
        return Existing::Unreadable("it is not a regular file or a symlink to one".to_owned());
    }

    match cluster_files::read("proposer config", path, "", MAX_BYTES) {
        Ok(bytes) if !is_link && has_valid_checksum(&bytes) => Existing::Ours(bytes),
        Ok(bytes) => Existing::Foreign(bytes),
        Err(Error::Read { cause, .. }) => Existing::Unreadable(cause.to_string()),
        Err(_) => Existing::Unreadable(format!("it exceeds the limit of {} MiB", MAX_BYTES >> 20)),
    }
}

/// Atomically writes `proposer-config.json` to `path`. The caller must have checked that the file is missing, or that [Phalanx wrote it and
/// nobody has edited it](Existing::Ours).
///
/// # Errors
/// The file or its directory cannot be written.
pub fn write(path: &Path, json: &[u8]) -> Result<(), Error> {
    // The client often runs as another user, so it needs access whatever the umask is.
    if let Some(parent) = path.parent().filter(|parent| !parent.as_os_str().is_empty() && !parent.exists()) {
        fs::create_dir_all(parent)
            .and_then(|()| fs::set_permissions(parent, fs::Permissions::from_mode(0o755)))
            .map_err(|cause| Error::Write { path: parent.to_owned(), cause })?;
    }
    directory::replace_file(path, json, 0o644)
}

fn checksum(content: &[u8]) -> String {
    const_hex::encode(Sha256::digest(content))
}

fn has_valid_checksum(file: &[u8]) -> bool {
    let parts = file.strip_prefix(BEFORE_CHECKSUM.as_bytes()).and_then(|rest| rest.split_at_checked(64));
    let Some((stored, rest)) = parts else { return false };
    rest.strip_prefix(AFTER_CHECKSUM.as_bytes()).is_some_and(|content| stored == checksum(content).as_bytes())
}

#[derive(Serialize)]
struct Document {
    version: &'static str,
    /// The fee recipients that differ from `default_config`. Start scripts iterate over this map, so it is written even if it is empty.
    proposer_config: BTreeMap<ShareKey, Exception>,
    default_config: Entry,
}

/// Charon rejects the whole file if a validator has any other setting of its own.
#[derive(Serialize)]
struct Exception {
    fee_recipient: String,
}

#[derive(Serialize)]
struct Entry {
    #[serde(skip_serializing_if = "Option::is_none")]
    fee_recipient: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    gas_limit: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    builder: Option<BuilderSection>,
}

#[derive(Serialize)]
struct BuilderSection {
    min_bid: String,
    builder_boost_factor: String,
    max_execution_payment: &'static str,
    builders: Vec<BuilderEntry>,
}

#[derive(Serialize)]
struct BuilderEntry {
    url: String,
}

impl Settings {
    /// Returns the content for `proposer-config.json`. Its first field is a checksum of the rest, by which Phalanx recognises a file that
    /// it wrote and nobody has edited.
    pub fn to_json(&self) -> Vec<u8> {
        let fee_recipient = most_common(self.validators.iter().map(|validator| validator.fee_recipient));
        let gas_limit = most_common(self.validators.iter().map(|validator| validator.gas_limit));

        let exception = |validator: &ValidatorSettings| {
            let differs = Some(validator.fee_recipient) != fee_recipient;
            differs.then(|| {
                (validator.share, Exception { fee_recipient: shown_address(validator.fee_recipient) })
            })
        };
        let document = Document {
            version: "v1.0.0",
            proposer_config: self.validators.iter().filter_map(exception).collect(),
            default_config: Entry {
                fee_recipient: fee_recipient.map(shown_address),
                gas_limit: gas_limit.map(|limit| limit.to_string()),
                builder: self.builder_section(),
            },
        };

        let json = serde_json::to_string_pretty(&document).expect("the settings are representable in JSON");
        let content = format!("{}\n", json.strip_prefix('{').expect("the document is an object"));
        format!("{BEFORE_CHECKSUM}{}{AFTER_CHECKSUM}{content}", checksum(content.as_bytes())).into_bytes()
    }

    fn builder_section(&self) -> Option<BuilderSection> {
        if self.builders.is_empty() {
            return None;
        }
        Some(BuilderSection {
            min_bid: self.min_bid.to_string(),
            // A client may take 0 to mean that builders are off, but other leaders need its signature on the requests.
            builder_boost_factor: self.boost_factor.max(1).to_string(),
            // The node values the bids by the cluster's trust in each builder. Lodestar accepts no other value without a flag.
            max_execution_payment: "0",
            builders: self.builders.iter().map(|builder| BuilderEntry { url: client_url(builder) }).collect(),
        })
    }
}

fn most_common<T: Ord>(values: impl Iterator<Item = T>) -> Option<T> {
    let mut counts = BTreeMap::new();
    for value in values {
        *counts.entry(value).or_insert(0_usize) += 1;
    }
    counts.into_iter().max_by_key(|(_, count)| *count).map(|(value, _)| value)
}

/// Returns a stripped-down URL for `builder`, to put into the validator client's proposer config: just an origin, plus a fragment if
/// needed.
///
/// The client never connects to this URL, because the node requests the bids. The client only signs an authorisation for those requests.
/// The authorisation must contain `builder.data`, the bytes that identify the builder. The client reads these bytes from the URL's
/// fragment, or uses the host name if there is no fragment.
///
/// So the URL can omit credentials and paths, which do not belong in a world-readable file. It also omits any character that a start
/// script's shell might interpret.
fn client_url(builder: &Builder) -> String {
    let plain_origin = |url: &str| {
        let origin = Url::parse(url).ok()?.origin().ascii_serialization();
        origin
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b".-_:/[]".contains(&byte))
            .then_some(origin)
    };
    let yields_data = |origin: &String| {
        Url::parse(origin).is_ok_and(|url| url.host_str().is_some_and(|host| host.as_bytes() == builder.data))
    };

    // The host name is the default data, and needs no support for fragments in the client.
    let origin = plain_origin(&builder.url);
    let named_host = || plain_origin(&format!("https://{}", builder.name())).filter(yields_data);
    origin.clone().filter(yields_data).or_else(named_host).unwrap_or_else(|| {
        let origin = origin.as_deref().unwrap_or("https://builder.invalid");
        format!("{origin}#{}", const_hex::encode_prefixed(&builder.data))
    })
}

#[cfg(test)]
mod tests;
