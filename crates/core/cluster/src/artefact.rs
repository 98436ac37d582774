//! Builds a node's cluster lock file, node key file and deposit data files in memory. The CLI writes them to the node's directory.

use std::collections::BTreeMap;
use std::fmt;

use eth::DepositData;
use zeroize::Zeroizing;

use crate::{Lock, Network, NodeKey, deposit};

/// A file to be written into a node's directory. Its bytes are wiped from memory when dropped.
#[derive(Clone)]
pub struct Artefact {
    /// The path, relative to the node's directory.
    pub path: String,
    /// The file's Unix permission bits.
    pub mode: u32,
    /// The content, which may be secret.
    pub bytes: Zeroizing<Vec<u8>>,
}

/// Read-only for all users.
const READ_ONLY: u32 = 0o444;
/// Readable by the node's user only.
const PRIVATE: u32 = 0o600;

impl Lock {
    /// Returns the files for the node with this key: the cluster lock, the node key, and the deposit data files. The `custody` crate
    /// creates the keystores.
    ///
    /// `new` is the number of newly created validators, which come last in the cluster lock. Only their deposits are included. Submitting a
    /// deposit data file sends ETH for every entry, so older validators would be funded again.
    pub fn artefacts(&self, key: &NodeKey, network: &Network, new: usize) -> Vec<Artefact> {
        let key = Artefact::new("charon-enr-private-key", PRIVATE, key.to_text().as_bytes().to_vec());
        let lock = Artefact::new("cluster-lock.json", READ_ONLY, self.to_json());
        let mut artefacts = vec![key, lock];
        let new = self.validators.iter().rev().take(new).rev();
        artefacts.extend(deposit_files(new.flat_map(|validator| &validator.deposits), network));
        artefacts
    }
}

/// The deposit files for the launchpad, one for each amount.
pub fn deposit_files<'a>(
    deposits: impl IntoIterator<Item = &'a DepositData>,
    network: &Network,
) -> Vec<Artefact> {
    let mut by_amount: BTreeMap<u64, Vec<DepositData>> = BTreeMap::new();
    for deposit in deposits {
        by_amount.entry(deposit.amount).or_default().push(*deposit);
    }
    let file = |(amount, deposits): (u64, Vec<DepositData>)| {
        let json = deposit::launchpad_json(&deposits, network);
        Artefact::new(&deposit::file_name(amount), READ_ONLY, json)
    };
    by_amount.into_iter().map(file).collect()
}

impl Artefact {
    fn new(path: &str, mode: u32, bytes: Vec<u8>) -> Artefact {
        Artefact { path: path.to_owned(), mode, bytes: Zeroizing::new(bytes) }
    }
}

impl fmt::Debug for Artefact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({:o}, {} bytes)", self.path, self.mode, self.bytes.len())
    }
}
