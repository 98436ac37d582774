//! Charon's encodings and those of the fast protocol: the bytes, and what is refused.

mod aggregates;
mod beacon_reports;
mod bundles;
mod caches;
mod consensus;
mod contributions;
mod fast_messages;
mod held_blocks;
mod partials;
mod priorities;
mod small_partials;
mod values;
mod vectors;
