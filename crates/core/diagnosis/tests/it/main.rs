//! Tests the diagnosis of simulated clusters against the losses on their chain.

mod against_the_chain;
mod books;
mod cluster;
mod month;
mod network;
mod one_validator;
mod operator;
mod rules;
mod situations;
