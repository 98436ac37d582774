//! Tests of the set-up with real files and sockets.
#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "these tests use sockets and the clock"
)]

mod joining;
