//! Tests of single rules by scripts, of whole clusters in a simulated network, and of numbers by shared vectors.

mod decision;
mod duplicates;
mod fast_properties;
mod justification;
mod leaderless;
mod liars;
mod limits;
mod memory;
mod network;
mod normal_case;
mod observer;
mod prepared_values;
mod properties;
mod quorum;
mod repeated_turns;
mod round_change;
mod script;
mod skipping;
mod vectors;
