//! Tests of the ledger file, the keystores and the keyring through the public API.

#![allow(clippy::disallowed_types, reason = "remote signers answer over sockets within a time limit")]

mod ceremony_journal;
mod conversion;
mod damage;
mod disk;
mod handover;
mod key_table;
mod keyring;
mod keystore;
mod keystore_directory;
mod layouts;
mod ledger_file;
mod power_loss;
mod read_back;
mod remedies;
mod remote;
mod remote_requests;
mod remote_server;
mod remote_tls;
mod second_signer;
mod setting;
mod share_signer;
mod shortcuts;
