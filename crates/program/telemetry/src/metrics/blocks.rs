//! Metrics for the blocks that a beacon node receives, under Charon's names.

use std::time::Duration;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;

use super::{short_histogram, slot_histogram};

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Address {
    addr: String,
}

type ByAddress = Family<Address, Histogram, fn() -> Histogram>;

#[derive(Clone)]
pub struct BlockMetrics {
    seen: ByAddress,
    imported: ByAddress,
    processed: ByAddress,
    reorganised: ByAddress,
}

fn depth_histogram() -> Histogram {
    Histogram::new([1.0, 2.0, 3.0, 4.0, 8.0, 16.0, 32.0])
}

impl BlockMetrics {
    pub fn register(registry: &mut Registry) -> BlockMetrics {
        let metrics = BlockMetrics {
            seen: Family::new_with_constructor(slot_histogram),
            imported: Family::new_with_constructor(slot_histogram),
            processed: Family::new_with_constructor(short_histogram),
            reorganised: Family::new_with_constructor(depth_histogram),
        };
        let seen = "Seconds from the start of a slot until the beacon node first saw its block";
        registry.register("app_beacon_node_sse_block_gossip", seen, metrics.seen.clone());
        let imported = "Seconds from the start of a slot until the beacon node imported its block";
        registry.register("app_beacon_node_sse_block", imported, metrics.imported.clone());
        let processed = "Seconds from when the beacon node first saw a block until it became the head";
        registry.register("app_beacon_node_sse_block_processing_time", processed, metrics.processed.clone());
        let depth = "Blocks removed from the beacon node's chain by a reorg";
        registry.register("app_beacon_node_sse_chain_reorg_depth", depth, metrics.reorganised.clone());
        metrics
    }

    /// Records how long after the start of its slot the beacon node first saw a block.
    pub fn seen(&self, addr: &str, delay: Duration) {
        observe(&self.seen, addr, delay.as_secs_f64());
    }

    /// Records how long after the start of its slot the beacon node imported a block.
    pub fn imported(&self, addr: &str, delay: Duration) {
        observe(&self.imported, addr, delay.as_secs_f64());
    }

    /// Records how long the beacon node took from first seeing a block to making it the head.
    pub fn processed(&self, addr: &str, took: Duration) {
        observe(&self.processed, addr, took.as_secs_f64());
    }

    pub fn reorganised(&self, addr: &str, depth: u64) {
        observe(&self.reorganised, addr, depth as f64);
    }
}

fn observe(family: &ByAddress, addr: &str, value: f64) {
    family.get_or_create(&Address { addr: addr.to_owned() }).observe(value);
}
