//! Charon's encodings: the bytes, and what is refused.

mod aggregates;
mod caches;
mod consensus;
mod contributions;
mod partials;
mod priorities;
mod samples;
mod small_partials;
mod values;
mod vectors;
