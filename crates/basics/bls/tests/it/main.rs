//! Tests through the public API.

mod batch;
mod cluster;
mod combine;
mod culprits;
mod dealing;
mod derivation;
mod encoding;
mod proof_of_sharing;
mod session;
mod shown;
mod unanimous;
mod vectors;
