//! The diagnosis of simulated clusters, judged by what their chain has lost.

mod cluster;
mod operator;
mod rules;
mod situations;
