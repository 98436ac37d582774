//! Integration tests of the crate's public interface.

mod aggregates;
mod attestations;
mod blinding;
mod contributions;
mod domains;
mod executable_spec;
mod hostile;
mod known_chain;
mod payloads;
mod proposals;
mod selections;
mod spec;
mod ssz_static;
mod vectors;
