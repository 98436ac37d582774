//! The validator client, the remote signer, and runs that cannot start.

// Tests may look at the clock.
#![allow(clippy::disallowed_types, clippy::disallowed_methods)]

mod middleware;
mod remote_signer;
mod run;
mod validator_client;
