//! Tests of the `phalanx` program from outside: files, messages, exit codes.
#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "these tests live in time and on sockets"
)]

mod alerts;
mod backup;
mod backup_notes;
mod beacon_node;
mod burn_addresses;
mod ceremony;
mod ceremony_kills;
mod chain_constants;
mod changes;
mod check;
mod client_stores;
mod cluster_files;
mod combine;
mod create_cluster;
mod create_dkg;
mod dappnode_fields;
mod dashboard;
mod deposits;
mod devnet_flags;
mod dialogues;
mod documents;
mod encodings;
mod enr;
mod environment;
mod exits;
mod fee_recipients;
mod fleet;
mod help;
mod in_place;
mod keeper;
mod keys;
mod lido;
mod mounts;
mod pace;
mod packaging;
mod process;
mod program;
mod prompts;
mod proposer_config;
mod rehearsal;
mod relay;
mod released;
mod report;
mod run_ends;
mod run_refuses;
mod screens;
mod secrets;
#[cfg(target_os = "linux")]
mod service;
mod settings;
mod slashing_ledger;
mod split_keys;
mod terminal;
mod unusable_files;
mod up;
mod validators;
mod version;
mod web;
