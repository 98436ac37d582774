//! The embedded chain over HTTP, as nodes see it.

// Tests may look at the clock.
#![allow(clippy::disallowed_types, clippy::disallowed_methods)]

mod aggregates;
mod attestations;
mod beacon_nodes;
mod blocks;
mod builder;
mod contributions;
mod driver;
mod duties;
mod events;
mod exits;
mod faults;
mod finality;
mod gloas;
mod habits;
mod registrations;
mod rehearsal;
mod reorg;
mod rewards;
mod sync;
