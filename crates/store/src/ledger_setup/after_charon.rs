//! A ledger that begins in the directory of a Charon node, which keeps none.
//!
//! Such a ledger lacks what the Charon node has signed. So the node at first signs only above what can have been signed, and
//! ignores `--trust-ledger` until the ledger is trusted. A marker next to the ledger records this state.

use std::fs;
use std::path::{Path, PathBuf};

use super::{declaration, exists};
use crate::{Error, directory, names};

/// What only Phalanx leaves next to a ledger, apart from the ledger.
const TRACES: [&str; 3] = [names::PEER_WATERMARKS, names::SELECTIONS, names::AFTER_CHARON];

/// A file that shows that Phalanx has run here. A ledger that is missing then was lost, and may have held a promise.
///
/// # Errors
/// The directory cannot be read.
pub fn trace_of_phalanx(ledger: &Path, next_to_lock: &Path) -> Result<Option<PathBuf>, Error> {
    let declared = declaration::places(ledger, next_to_lock);
    let imported = declared.iter().map(|place| declaration::with_suffix(place, names::IMPORTED_SUFFIX));
    let log = declaration::with_suffix(ledger, names::LEDGER_LOG_SUFFIX);
    let beside = TRACES.iter().map(|name| ledger.with_file_name(name));
    for place in [ledger.to_owned(), log].into_iter().chain(declared.clone()).chain(imported).chain(beside) {
        if exists(&place)? {
            return Ok(Some(place));
        }
    }
    Ok(None)
}

/// Declares that a ledger begins after Charon. The next start creates it.
///
/// # Errors
/// The files cannot be written.
pub fn declare_after_charon(ledger: &Path, next_to_lock: &Path) -> Result<(), Error> {
    // The marker comes first: without it, the declaration would say that the validators have never signed.
    directory::replace_file(&ledger.with_file_name(names::AFTER_CHARON), b"", 0o644)?;
    declaration::write(ledger, next_to_lock, &directory::empty_history()).map(drop)
}

/// Whether the ledger may still lack what Charon signed.
pub fn may_lack_charon(ledger: &Path) -> bool {
    ledger.with_file_name(names::AFTER_CHARON).exists()
}

/// Deletes the marker. To be called once the ledger is trusted.
pub fn remove_charon_marker(ledger: &Path) {
    // Usually there is no marker.
    let _ = fs::remove_file(ledger.with_file_name(names::AFTER_CHARON));
}
