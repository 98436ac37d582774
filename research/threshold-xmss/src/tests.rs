//! Tests that play faulty operators, and so need the inside of the crate.

mod cluster;
mod dealer;
mod eavesdropper;
mod exhaustive;
mod fixture;
mod healing;
mod hostile_node;
mod joint;
mod keepers;
mod ledger;
mod liar;
mod replacement;
mod secrecy;
mod signing;
mod simulation;
mod vectors;
