//! Tests of the ledger's file and thread, the keystores and the keyring through the public API.

#![allow(clippy::disallowed_types, reason = "an order has a time limit")]

mod ceremony_journal;
mod conversion;
mod damage;
mod disk;
mod failing_disks;
mod handle;
mod handover;
mod help_texts;
mod hostile_caller;
mod key_cache;
mod keyring;
mod keystore;
mod keystore_directory;
mod layouts;
mod ledger_file;
mod ledger_thread;
mod power_loss;
mod read_back;
mod setting;
mod shares;
mod shortcuts;
