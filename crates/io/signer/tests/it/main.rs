//! Tests of remote signers, the signer of commands and the table of keys through the public API.

#![allow(clippy::disallowed_types, reason = "remote signers answer over sockets within a time limit")]

mod assignment;
mod key_table;
mod remote;
mod remote_requests;
mod remote_server;
mod remote_tls;
mod second_signer;
mod setting;
mod share_signer;
mod transient_faults;
