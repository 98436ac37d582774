//! Persists a node's state during cluster setup. Each file is replaced as a whole.

use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use cluster::NodeKey;
use serde::Serialize;
use serde::de::DeserializeOwned;
use store::{cluster_files, directory, names};
use zeroize::Zeroizing;

use crate::Error;

/// Maximum size of a file in which cluster setup saves its progress. The configuration of a cluster with 65,536 validators takes half of
/// this.
const MAX_BYTES: usize = 32 << 20;

/// The file mode. Only the owner may read the files, because they contain invitations.
const PRIVATE: u32 = 0o600;

/// Reads the JSON file in which an earlier run of cluster setup saved its progress. Returns `None` if the file does not exist.
pub(super) fn load<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, Error> {
    if !path.try_exists().map_err(|cause| unreadable(path, cause))? {
        return Ok(None);
    }
    let bytes = Zeroizing::new(cluster_files::read("set-up", path, "", MAX_BYTES)?);
    let saved = cluster::text::from_json(&bytes);
    Ok(saved.map(Some).map_err(|error| store::Error::Invalid {
        what: "set-up",
        path: path.to_owned(),
        why: error.to_string().into(),
    })?)
}

pub(super) fn save<T: Serialize>(path: &Path, value: &T) -> Result<(), Error> {
    let json = Zeroizing::new(serde_json::to_vec_pretty(value).expect("it is representable in JSON"));
    Ok(directory::replace_file(path, &json, PRIVATE)?)
}

/// Deletes the file at `path`, such as saved cluster setup progress or a pending invitation, so that the next run starts from the
/// beginning.
pub(super) fn remove(path: &Path) -> Result<(), Error> {
    Ok(directory::remove_durably(path)?)
}

/// Loads the node's key from `directory`, generating it on first use.
pub(super) fn node_key(directory: &Path) -> Result<NodeKey, Error> {
    let path = directory.join(names::PRIVATE_KEY);
    if path.try_exists().map_err(|cause| unreadable(&path, cause))? {
        return Ok(cluster_files::load_key(&path)?);
    }
    let key = NodeKey::generate(&mut fill).map_err(|error| super::failed(error.to_string()))?;
    let created = std::fs::DirBuilder::new().recursive(true).mode(0o700).create(directory);
    created.map_err(|cause| store::Error::Write { path: directory.to_owned(), cause })?;
    directory::replace_file(&path, key.to_text().as_bytes(), PRIVATE)?;
    Ok(key)
}

pub(super) fn fill(bytes: &mut [u8]) {
    getrandom::fill(bytes).expect("the operating system has randomness");
}

fn unreadable(path: &Path, cause: std::io::Error) -> store::Error {
    store::Error::Read { what: "set-up", path: path.to_owned(), cause, help: "" }
}
