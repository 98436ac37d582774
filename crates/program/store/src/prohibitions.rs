//! Reads marker files that forbid an action, and fails closed. If such a file exists but cannot be parsed, everything that it might forbid
//! is blocked.

use std::io::ErrorKind;
use std::path::Path;

use error_help::Explanation;
use eth::Root;

use crate::{DataDirectory, Error, cluster_files, names};

/// The maximum size of the `left-cluster` marker file, which holds one hash.
const MAX_MARKER_BYTES: usize = 1 << 10;

/// Whether a marker file that forbids an action is in effect. Returns false only if the file is definitely absent, not for a broken link or
/// a disk error.
pub(crate) fn is_set(marker: &Path) -> bool {
    match marker.symlink_metadata() {
        Ok(_) => true,
        Err(error) => !matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory),
    }
}

/// If this node has left a cluster, returns the hash of that cluster's lock file, as recorded in the marker file `left-cluster`.
///
/// # Errors
/// The marker file exists but cannot be read or parsed.
pub fn left_lock(data: &DataDirectory) -> Result<Option<Root>, Error> {
    const WHAT: &str = "the marker file";
    const HELP: &str = "If you have left the cluster, disable the node's service. Otherwise delete the file";

    let path = data.path(names::LEFT);
    if !is_set(&path) {
        return Ok(None);
    }

    let bytes = cluster_files::read(WHAT, &path, HELP, MAX_MARKER_BYTES)?;
    match String::from_utf8_lossy(&bytes).trim().parse() {
        Ok(lock_hash) => Ok(Some(lock_hash)),
        Err(_) => {
            let why = Explanation::new("line 1 is not a cluster lock hash").help(HELP);
            Err(Error::Invalid { what: WHAT, path, why })
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use reconfiguration::node_state::History;

    use super::*;

    #[test]
    fn a_broken_link_in_place_of_a_marker_still_forbids() {
        let place = tempfile::tempdir().expect("a directory");
        let data = DataDirectory::at(place.path());
        assert_eq!(data.node_state().history, History::Own);

        for name in [names::RESTORED, names::KEYS_WATCHED, names::LEFT] {
            std::os::unix::fs::symlink("not-mounted", data.path(name)).expect("linked");
        }
        assert!(data.node_state().waits_after_restore());
        assert!(left_lock(&data).is_err());
    }

    #[test]
    fn the_marker_of_a_node_that_has_left_is_understood_or_refused() {
        let place = tempfile::tempdir().expect("a directory");
        let data = DataDirectory::at(place.path());
        assert_eq!(left_lock(&data).expect("no marker"), None);

        let hash = Root([7; 32]);
        fs::write(data.path(names::LEFT), format!("{hash}\r\n")).expect("written");
        assert_eq!(left_lock(&data).expect("an editor has only added a line end"), Some(hash));

        for damaged in ["", "0x0707"] {
            fs::write(data.path(names::LEFT), damaged).expect("written");
            let said = left_lock(&data).expect_err("it is refused").to_string();
            assert!(said.contains(names::LEFT) && said.contains("line 1"), "{said}");
        }
    }
}
