//! A node's data directory: every file in it, and how each is written safely.
//!
//! The *ledger* is the slashing protection database. The *brake* halts signing after a slashing. A *share bundle* is an encrypted backup of
//! a node's key shares, which the node's peers store.
//!
//! | subject | modules |
//! |---|---|
//! | which files there are, and where | [`names`], [`row`], [`DataDirectory`] |
//! | recognising the files that users supply | [`formats`] |
//! | atomic writes | [`directory`] |
//! | the cluster and its chain | [`cluster_files`], [`chain_file`], [`clock`], [`ticks`] |
//! | the slashing ledger | [`ledger_setup`], [`ledger_control`] |
//! | state that persists across restarts | [`backups`], [`exits`], [`selections`], [`peer_watermarks`], [`fees`] |
//! | settings | [`config_file`], [`last_start`], [`proposer_config`] |
//! | directories of earlier releases | [`migrations`] |
//!
//! **Never here:** a connection to a peer or a beacon node. The rules for what may be signed are in `slashing`. The ledger's tables and the
//! keystore format are in `custody`.
//!
//! **Read next:** [`names`], then [`ledger_setup`].

#![forbid(unsafe_code)]
#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "an I/O crate uses the clock and threads"
)]

pub mod attempts;
pub mod backups;
pub mod brake;
pub mod builder_requests;
pub mod builders;
pub mod chain_file;
pub mod changes;
pub mod client_stores;
pub mod clock;
pub mod cluster_files;
pub mod config_file;
pub mod damage;
mod data_directory;
pub mod directory;
pub mod disk;
mod error;
pub mod exit_record;
pub mod exits;
pub mod fees;
pub mod formats;
mod json_file;
pub mod keys_to_import;
pub mod last_start;
pub mod learned_addresses;
pub mod ledger_control;
pub mod ledger_setup;
pub mod lock_rotation;
pub mod migrations;
pub mod names;
mod node_state;
pub mod past_changes;
pub mod peer_watermarks;
pub mod permissions;
pub mod pq_keys;
pub mod prohibitions;
pub mod proposer_config;
#[cfg(test)]
mod read_back;
pub mod recovery;
pub mod replacement_proofs;
pub mod row;
pub mod selections;
pub mod share_bundles;
pub mod ticks;
pub mod usage;

pub use custody::help;
pub use data_directory::DataDirectory;
pub use error::Error;
pub use node_state::has_left;
