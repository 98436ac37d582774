//! Tests of the data directory with real files and threads.
#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "these tests live on disks and threads"
)]

mod chain_file;
mod directory;
mod ledger_control;
mod ledger_setup;
