//! The diagnosis of simulated clusters, judged by what their chain has lost.

mod against_the_chain;
mod books;
mod cluster;
mod month;
mod network;
mod one_validator;
mod operator;
mod rules;
mod situations;
