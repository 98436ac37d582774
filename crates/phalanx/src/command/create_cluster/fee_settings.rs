//! Finds the fee recipients that a validator client keeps beside its keys. A split replaces them, and a pool may fine that.
//!
//! ```text
//!   Lighthouse   validator_definitions.yml                          suggested_fee_recipient
//!   Lodestar     proposerConfigs/0x<key>                            feeRecipient
//!   Nimbus       validators/0x<key>/suggested_fee_recipient.hex
//! ```

use std::collections::BTreeMap;
use std::path::Path;

use cluster::shown_address;
use eth::{Address, PublicKeyBytes};
use store::cluster_files;

use super::nearby_keys::entries_below;

/// The size limit of one validator's settings.
const MAX_BYTES: usize = 64 << 10;

/// Returns a warning for each validator whose `new` fee recipient differs from the one in the client's files in `directory`.
pub(in crate::command) fn replaced(
    directory: &Path,
    new: impl Iterator<Item = (PublicKeyBytes, Address)>,
) -> Vec<String> {
    // The user may have named only Lodestar's directory of keystores.
    let paths = [directory.to_owned(), directory.join("../proposerConfigs")]
        .into_iter()
        .flat_map(|root| entries_below(&root).0);
    let mut former = BTreeMap::new();
    for path in paths {
        former.extend(read(&path).into_iter().map(|(key, address)| (key, (address, path.clone()))));
    }

    let warning = |(key, address): (PublicKeyBytes, Address)| {
        let (before, file) = former.get(&key).filter(|(before, _)| *before != address)?;
        Some(format!(
            "the fee recipient of {key} changes from {} (in {}) to {}. If a pool requires the former one, start over with that",
            shown_address(*before),
            file.display(),
            shown_address(address)
        ))
    };
    new.filter_map(warning).collect()
}

fn read(path: &Path) -> Vec<(PublicKeyBytes, Address)> {
    let text = || {
        let bytes = cluster_files::read("settings", path, "", MAX_BYTES).ok()?;
        Some(cluster::text::decode(&bytes).ok()?.to_string())
    };
    let name = |path: &Path| path.file_name()?.to_str().map(str::to_owned);

    let of_one = || match (name(path.parent()?)?.as_str(), name(path)?.as_str()) {
        ("proposerConfigs", key) => {
            let settings: serde_json::Value = serde_json::from_str(&text()?).ok()?;
            Some((key.parse().ok()?, settings["feeRecipient"].as_str()?.parse().ok()?))
        }
        (key, "suggested_fee_recipient.hex") => Some((key.parse().ok()?, text()?.trim().parse().ok()?)),
        _ => None,
    };

    match path.is_file() {
        true if path.ends_with("validator_definitions.yml") => {
            custody::defined_fee_recipients(path).unwrap_or_default()
        }
        true => Vec::from_iter(of_one()),
        false => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_clients_fee_recipient_is_named_only_if_it_changes() {
        let (key, former) = (PublicKeyBytes([0xab; 48]), Address([2; 20]));
        for (file, content) in [
            (
                "validators/validator_definitions.yml".to_owned(),
                format!(
                    "- enabled: true\n  voting_public_key: \"{key}\"\n  suggested_fee_recipient: \"{former}\"\n"
                ),
            ),
            (format!("proposerConfigs/{key}"), format!(r#"{{"feeRecipient":"{former}"}}"#)),
            (format!("validators/{key}/suggested_fee_recipient.hex"), format!("{former}\n")),
        ] {
            let place = tempfile::tempdir().expect("a directory");
            let path = place.path().join(&file);
            std::fs::create_dir_all(path.with_file_name("")).expect("made");
            std::fs::write(path, content).expect("written");

            let warnings = |new| replaced(place.path(), [(key, new)].into_iter());
            assert!(warnings(former).is_empty(), "{file}");
            assert!(warnings(Address([3; 20])).concat().contains(&format!("from {former}")), "{file}");
        }
    }
}
