//! Hosts over loopback TCP, and the wire's encodings.

#![allow(clippy::disallowed_types, reason = "a relay names the time at which a reservation ends")]

mod ceremony;
mod cluster;
mod hostile;
mod hosts;
mod other_programs;
mod preferences;
mod queues;
mod raw_peer;
mod relays;
mod samples;
mod vectors;
mod watermarks;
mod wire_aggregates;
mod wire_caches;
mod wire_consensus;
mod wire_contributions;
mod wire_partials;
mod wire_small_partials;
mod wire_values;
