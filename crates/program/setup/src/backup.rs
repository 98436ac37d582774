//! The backup of a node: one file with all that the node needs, which `age` and `tar` open too.
//!
//! ```text
//!   a node's files and ledger ──collect──► Backup ──seal──► file ──open──► Backup ──restore──► a new directory
//! ```
//!
//! The archive has the files under the names of a node's directory, wherever the settings had put them. Of the slashing ledger it
//! has the highest signatures and a promised handover. docs/operate/restore.md lists the content.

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
