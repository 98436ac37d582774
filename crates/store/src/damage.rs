//! Finds the damaged files that a node passes over, so that checks and backups can name them.

use std::fs;
use std::path::Path;

use serde::de::IgnoredAny;

use crate::{cluster_files, fees, names};

/// The longest of these files that is read.
const MAX_BYTES: usize = 16 << 20;

/// Files of JSON beside the ledger, or directories of exits, each with what the node lacks without it.
const BESIDE_LEDGER: [(&str, &str); 6] = [
    (names::RECOVERY_KEYS, "earlier backups do not restore after the next change of the cluster"),
    (names::ENDS, "the node cannot tell former nodes that their key shares have ended"),
    (names::PEER_ADDRESSES, "the node lacks the addresses of operators that have joined"),
    (names::FORMER_FEE_RECIPIENTS, "the node may refuse blocks shortly after a change of fee recipients"),
    (names::EXITS, "this operator's signature of that exit is lost"),
    (names::COMPLETE_EXITS, "this node does not publish that exit"),
];

/// A sentence for each file that the node starts without, because it cannot use it.
pub fn passed_over(ledger: &Path, overrides: &Path) -> Vec<String> {
    let fees =
        fees::read(overrides).err().map(|error| format!("changed fee recipients do not count: {error}"));
    let mut found = Vec::from_iter(fees);
    for (name, consequence) in BESIDE_LEDGER {
        let place = ledger.with_file_name(name);
        let is_directory = place.extension().is_none();
        let paths = match fs::read_dir(&place) {
            Ok(inside) => inside
                .flatten()
                .map(|entry| entry.path())
                .filter(|path| path.extension() == Some("json".as_ref()))
                .collect(),
            Err(_) => vec![place],
        };
        let is_sound = |bytes: Vec<u8>| match is_directory {
            true => serde_json::from_slice::<eth::SignedVoluntaryExit>(&bytes).is_ok(),
            false => serde_json::from_slice::<IgnoredAny>(&bytes).is_ok(),
        };
        for path in paths {
            // A running node may have deleted the file meanwhile.
            if !cluster_files::read("the file", &path, "", MAX_BYTES).is_ok_and(is_sound) && path.exists() {
                found.push(format!(
                    "{} is damaged or cannot be read, so {consequence}. Put a copy back, or delete it",
                    path.display()
                ));
            }
        }
    }
    found
}
