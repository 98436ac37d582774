//! Stores the signed authorisations with which the cluster's proposers request bids from builders (Gloas), in `builder-requests.json`.
//!
//! The nodes sign an authorisation only before its slot starts. A node that restarts just before a proposal may thus be too late to get a
//! lost authorisation signed again. Without this file, that block would get no bids from the builders that the cluster queries directly.
//!
//! The stored signatures are complete, not partial, so they stay valid when the key shares change.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use eth::{SignedBuilderRequestAuth, Slot};
use parking_lot::Mutex;

use crate::{DataDirectory, json_file, names};

/// The maximum size of `builder-requests.json`, which stores the signed authorisations for requesting bids from builders. Those for eight
/// builders in every slot of three epochs take less than a sixth of this.
const MAX_BYTES: usize = 4 << 20;

/// The signed authorisations with which the cluster's upcoming proposers request bids from builders (Gloas). Clones share one state. The
/// default value is in-memory only.
#[derive(Clone, Default)]
pub struct BuilderRequestStore(Arc<Shared>);

#[derive(Default)]
struct Shared {
    /// The signed authorisations for requesting bids, keyed by slot and builder. A builder is identified by the bytes that the proposer
    /// signs for it (`Builder::data`), normally its host name.
    requests: Mutex<BTreeMap<(Slot, Vec<u8>), SignedBuilderRequestAuth>>,
    /// The file in which `requests` is saved across restarts, or `None` for an in-memory store. The mutex is held while the file is
    /// written.
    file: Mutex<Option<PathBuf>>,
}

impl BuilderRequestStore {
    /// Loads the proposers' signed authorisations to request bids from builders (Gloas), as saved by the node's previous run. A missing or
    /// damaged file counts as empty.
    ///
    /// The signatures are not verified here. The builder verifies them, and a forged authorisation does no more harm than a missing one.
    pub fn load(data: &DataDirectory) -> BuilderRequestStore {
        let file = data.path(names::BUILDER_REQUESTS);
        let stored: Vec<SignedBuilderRequestAuth> =
            json_file::read_if_intact(&file, MAX_BYTES).unwrap_or_default();
        let store =
            BuilderRequestStore(Arc::new(Shared { file: Mutex::new(Some(file)), ..Shared::default() }));
        store.add(&stored, Slot(0));
        store
    }

    /// Returns the stored authorisation to request a bid for `slot` from one builder.
    ///
    /// `data` selects the builder. It is the `data` field of the signed authorisation, and is normally the builder's host name. A builder
    /// may require other bytes in that field instead.
    pub fn get(&self, slot: Slot, data: &[u8]) -> Option<SignedBuilderRequestAuth> {
        self.0.requests.lock().get(&(slot, data.to_vec())).cloned()
    }

    /// Adds proposers' signed authorisations to request bids from builders, and forgets the stored ones for slots before `now`. Does not
    /// write to disk.
    pub fn add(&self, signed: &[SignedBuilderRequestAuth], now: Slot) {
        let mut requests = self.0.requests.lock();
        requests.retain(|(slot, _), _| *slot >= now);
        for request in signed {
            requests.insert((request.message.slot, request.message.data.to_vec()), request.clone());
        }
    }

    /// Writes the signed authorisations to request bids from builders to disk. Blocks on disk I/O, but does not hold up [`get`](Self::get).
    pub fn save(&self) {
        let locked_path = self.0.file.lock();
        let Some(path) = locked_path.as_ref() else { return };
        let requests: Vec<SignedBuilderRequestAuth> = self.0.requests.lock().values().cloned().collect();
        // Anyone who reads a request can use it to fetch the builder's bid in the validator's name.
        if let Err(error) = json_file::write(path, &requests, 0o600) {
            tracing::warn!(
                topic = "bcast", %error,
                "Failed to save signed builder requests, so a block proposed right after a restart would get no bids"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use eth::{BuilderRequestAuth, SignatureBytes};

    use super::*;

    fn request(slot: u64) -> SignedBuilderRequestAuth {
        let data = b"relay".to_vec().try_into().expect("it is short");
        let message = BuilderRequestAuth { data, slot: Slot(slot) };
        SignedBuilderRequestAuth { message, signature: SignatureBytes([7; 96]) }
    }

    #[test]
    fn requests_outlast_a_restart_until_their_slot_is_over() {
        let place = tempfile::tempdir().expect("a directory");
        let load = || BuilderRequestStore::load(&DataDirectory::at(place.path()));
        let store = load();
        store.add(&[request(19), request(20)], Slot(10));
        store.add(&[], Slot(20));
        store.save();
        assert_eq!([19, 20].map(|slot| load().get(Slot(slot), b"relay")), [None, Some(request(20))]);
        assert_eq!(load().get(Slot(20), b"other"), None);

        let file = place.path().join("builder-requests.json");
        let signature = request(20).signature;
        let sample =
            format!(r#"[{{"message":{{"data":"0x72656c6179","slot":"20"}},"signature":"{signature}"}}]"#);
        assert_eq!(std::fs::read_to_string(&file).expect("it was written"), sample);
        std::fs::write(&file, "[").expect("it is written");
        assert_eq!(load().get(Slot(20), b"relay"), None);
    }
}
