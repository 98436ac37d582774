//! Development only: fuzz targets for everything that decodes untrusted bytes.
//!
//! ```text
//!   testing/fuzz/run TARGET     libFuzzer ───────────┐
//!                                            ├──► run(target, bytes): no panic, limited memory
//!   cargo test          seeds, all of them   │
//!                       changed a little ────┘
//! ```
//!
//! A target is a function of bytes. It asserts that decoded data can be encoded and decoded again, and that memory stays below
//! [`MEMORY`]. The product's encoders make the `seeds`, so that a search begins with valid inputs.
//!
//! Never here: anything the product needs.
//!
//! Read next: [`TARGETS`], then `engine.rs`, which fuzzes a whole cluster with the messages of a liar.
#![allow(clippy::disallowed_types, reason = "it takes the time that a target needs")]

mod chain;
mod client;
mod cluster_files;
mod engine;
mod fast_wire;
mod keeper;
mod key_files;
mod memory;
mod net_bytes;
mod samples;
mod server;

use std::time::{Duration, Instant};

pub use memory::MEMORY;

#[global_allocator]
static ALLOCATOR: memory::Counting = memory::Counting;

#[derive(Clone, Copy)]
pub struct Target {
    pub name: &'static str,
    /// Runs it on some bytes.
    pub run: fn(&[u8]),
    pub seeds: fn() -> Vec<Vec<u8>>,
}

pub const TARGETS: &[Target] = &[
    Target { name: "frame", run: net_bytes::frame, seeds: net_bytes::frame_seeds },
    Target { name: "peer_info", run: net_bytes::peer_info, seeds: net_bytes::peer_info_seeds },
    Target { name: "preferences", run: net_bytes::preferences, seeds: net_bytes::preferences_seeds },
    Target { name: "registrations", run: net_bytes::registrations, seeds: net_bytes::registrations_seeds },
    Target { name: "consensus", run: net_bytes::consensus, seeds: net_bytes::consensus_seeds },
    Target { name: "consensus_signed", run: net_bytes::signed, seeds: net_bytes::signed_seeds },
    Target { name: "value", run: net_bytes::value, seeds: net_bytes::value_seeds },
    Target { name: "partials", run: net_bytes::partials, seeds: net_bytes::partials_seeds },
    Target { name: "vote", run: fast_wire::vote, seeds: fast_wire::vote_seeds },
    Target { name: "peer_message", run: fast_wire::peer_message, seeds: fast_wire::peer_message_seeds },
    Target { name: "bundle", run: fast_wire::bundle, seeds: fast_wire::bundle_seeds },
    Target { name: "ceremony", run: net_bytes::ceremony, seeds: net_bytes::ceremony_seeds },
    Target { name: "witness", run: net_bytes::watermarks, seeds: net_bytes::watermark_seeds },
    Target { name: "server", run: server::request, seeds: server::seeds },
    Target { name: "client", run: client::check_response, seeds: client::seeds },
    Target { name: "events", run: client::events, seeds: client::event_seeds },
    Target { name: "lock", run: cluster_files::lock, seeds: cluster_files::lock_seeds },
    Target { name: "definition", run: cluster_files::definition, seeds: cluster_files::definition_seeds },
    Target { name: "enr", run: cluster_files::enr, seeds: cluster_files::enr_seeds },
    Target { name: "keystore", run: key_files::keystore, seeds: key_files::keystore_seeds },
    Target { name: "interchange", run: key_files::interchange, seeds: key_files::interchange_seeds },
    Target { name: "keeper", run: keeper::requests, seeds: keeper::seeds },
    Target { name: "engine", run: engine::liar, seeds: engine::seeds },
];

pub fn target(name: &str) -> Option<Target> {
    TARGETS.iter().find(|target| target.name == name).copied()
}

/// Runs a target on some bytes with limited memory. Returns its time.
pub fn run(target: &Target, bytes: &[u8]) -> Duration {
    let begin = Instant::now();
    memory::limited(|| (target.run)(bytes));
    begin.elapsed()
}
