//! Tests of the node's parts with real files, threads and curves.
#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "these tests live on disks and threads"
)]

mod chain_file;
mod directory;
mod joining;
mod ledger;
mod ledger_control;
mod ledger_setup;
mod worker;
