//! Diagnoses a node: what is wrong, what it costs the validators, and what the operator should do next.
//!
//! The data passes through four stages:
//!
//! 1. `Observations`: the node, or the simulator, records what it sees of itself, its peers and its beacon nodes. These observations also
//!    determine the node's `Readiness` to sign, which goes into its reports to peers.
//! 2. `Facts`: a snapshot of the node and its cluster, taken from the observations.
//! 3. `Verdict`: the overall diagnosis and its findings, which `diagnose` computes from the facts.
//! 4. `NodeStatus`: the status served at `/status.json`, which includes the verdict. Commands, the dashboard and alerts display it.
//!
//! A *finding* is a problem that loses money or puts it at risk. It has a cause, a consequence and one next step. Commands, the dashboard
//! and alerts only display findings, and make no assessments of their own. The test results of `phalanx check` are also assessed in this
//! crate, in [`probes`].
//!
//! **Never here:** this crate must not use a clock, a mutex, a file or a socket. This lets the simulator test the diagnosis against the
//! actual losses on its chain (`tests/it/situations.rs`).
//!
//! **Read next:** [`facts`], then [`diagnose`] and [`status`].

#![forbid(unsafe_code)]

pub mod attempts;
pub mod banner;
pub mod beacon_nodes;
mod block_steps;
mod evidence;
pub mod exits;
pub mod explanation;
pub mod facts;
pub mod findings;
pub mod forks;
mod gather;
pub mod history;
mod identity;
pub mod lido;
pub mod losses;
mod nodes;
pub mod observations;
mod onsets;
pub mod pq_keys;
pub mod probes;
pub mod protocol;
mod readiness;
pub mod removed;
mod review;
pub mod rewards;
pub mod risk;
pub mod samples;
pub mod shares;
mod snapshot;
pub mod status;
mod step;
pub mod tolerance;
pub mod validator_status;
mod verdict;
pub mod words;

pub use block_steps::BlockSteps;
pub use evidence::{is_proven_able, is_proven_over};
pub use facts::Facts;
pub use identity::Identity;
pub use nodes::own_ability;
pub use observations::Observations;
pub use readiness::Readiness;
pub use review::review;
pub use status::NodeStatus;
pub use step::Step;
pub use verdict::diagnose;
