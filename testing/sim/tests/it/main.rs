//! Tests of the simulator: it is deterministic, finds broken invariants, and finds none in honest clusters.

mod ceremonies;
mod changes;
mod costs;
mod determinism;
mod endpoint_pairs;
mod invalid_forks;
mod lasting_faults;
mod liars;
mod lives;
mod pairs;
mod signers;
mod uplinks;
mod worlds;
