//! Hosts over loopback TCP.

#![allow(clippy::disallowed_types, reason = "a relay names the time at which a reservation ends")]

mod ceremony;
mod cluster;
mod crowding;
mod encodings;
mod hostile;
mod hosts;
mod other_programs;
mod priorities;
mod queues;
mod raw_peer;
mod recurring;
mod relays;
mod subprotocols;
mod watermarks;
