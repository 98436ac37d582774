//! Stores the end of the grace period for previous fee recipients. During that period, the node still accepts blocks that pay a previous
//! recipient. Operators often restart their nodes right after changing a recipient, so the period must survive a restart.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use cluster::GroupKey;
use duty::ValidatorConfig;
use eth::{Address, Epoch, PublicKeyBytes, SignedValidatorRegistration};
use serde::{Deserialize, Serialize};

use crate::{DataDirectory, json_file, names};

/// The maximum size of the file of previous fee recipients, which is enough for 100,000 validators.
const MAX_BYTES: usize = 64 << 20;

#[derive(Serialize, Deserialize)]
struct Entry {
    pubkey: PublicKeyBytes,
    fee_recipient: Address,
    #[serde(rename = "former")]
    previous: Vec<(Address, Epoch)>,
}

pub fn path(data: &DataDirectory) -> PathBuf {
    data.path(names::PREVIOUS_FEE_RECIPIENTS)
}

/// Reads each validator's current and previous fee recipients. A missing or damaged file gives an empty map.
pub fn read(path: &Path) -> BTreeMap<GroupKey, ValidatorConfig> {
    let entries: Vec<Entry> = json_file::read_if_intact(path, MAX_BYTES).unwrap_or_default();
    let validator = |Entry { pubkey, fee_recipient, previous }| {
        (GroupKey(pubkey), ValidatorConfig { fee_recipient, previous_recipients: previous })
    };
    entries.into_iter().map(validator).collect()
}

/// Serializes each validator's current and previous fee recipients as JSON, for the file at [`path`].
pub fn to_json(validators: &BTreeMap<GroupKey, ValidatorConfig>) -> Vec<u8> {
    let entry = |(key, config): (&GroupKey, &ValidatorConfig)| Entry {
        pubkey: key.0,
        fee_recipient: config.fee_recipient,
        previous: config.previous_recipients.clone(),
    };
    let entries: Vec<Entry> = validators.iter().map(entry).collect();
    serde_json::to_vec(&entries).expect("addresses are representable in JSON")
}

/// Returns each validator's current and previous fee recipients, to store in the node's new data directory after a cluster change. The
/// current ones come from `in_effect`, and the previous ones from the old directory's file at `path`.
///
/// A node accepts blocks that pay a replaced recipient for two more epochs. Suppose the cluster lock has address A, but the operators
/// switched to B long ago. Without a record that B is already in use, the node would think that the switch had just happened, and would
/// accept A again.
pub fn handed_over(
    path: &Path,
    in_effect: &[SignedValidatorRegistration],
) -> BTreeMap<GroupKey, ValidatorConfig> {
    let mut stored = read(path);
    let mut validators = BTreeMap::new();
    for SignedValidatorRegistration { message, .. } in in_effect {
        let key = GroupKey(message.pubkey);
        // Keep the stored entry only if its fee recipient is still the current one.
        let matching_entry = stored.remove(&key).filter(|entry| entry.fee_recipient == message.fee_recipient);
        validators.insert(key, matching_entry.unwrap_or(ValidatorConfig::paying(message.fee_recipient)));
    }
    validators
}
