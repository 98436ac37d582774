//! Node backups. A backup is a single file with everything that the node needs, and can also be opened with `age` and `tar`.
//!
//! ```text
//!   a node's files and ledger ──collect──► Backup ──seal──► file ──open──► Backup ──restore──► a new directory
//! ```
//!
//! The archive stores each file under its standard name in a node's directory, wherever the settings had put it. docs/operate/restore.md
//! lists the contents.
//!
//! The ledger is not copied whole. A backup has only each validator's highest signed slot and epochs, and the key shares' expiry epoch if
//! one is set.

mod archive;
mod collect;
mod content;
mod error;
mod keystores;
mod restore;
pub mod share_bundle;
#[cfg(test)]
mod tests;

pub use archive::{Sealed, WORK_FACTOR, seal, seal_bytes};
pub use collect::{Collected, Sources, collect};
pub use content::{Backup, KEYSTORES_PASSPHRASE, Manifest, NAMED_FILES, Promise, named_file};
pub use error::Error;
pub use restore::{Restored, restore};
