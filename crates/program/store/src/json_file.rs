//! Reads and replaces the JSON files that the node keeps for itself.

use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::{Error, cluster_files, directory};

/// Returns `None` if the file is missing, damaged or longer than `max_bytes`. Only for content that the node can do without.
pub(crate) fn read_if_intact<T: DeserializeOwned>(path: &Path, max_bytes: usize) -> Option<T> {
    serde_json::from_slice(&cluster_files::read("file", path, "", max_bytes).ok()?).ok()
}

/// Replaces the file atomically and durably.
pub(crate) fn write(path: &Path, content: &(impl Serialize + ?Sized), mode: u32) -> Result<(), Error> {
    let json = serde_json::to_vec(content).expect("the node's own types are representable in JSON");
    directory::replace_file(path, &json, mode)
}
