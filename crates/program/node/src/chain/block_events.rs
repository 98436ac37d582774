//! Records metrics for when a beacon node first saw a block, when it imported the block, and its reorgs. Nothing else depends on these.

use std::time::Duration;

use duty::Time;
use eth::{Root, Slot, Spec};
use serde::Deserialize;
use telemetry::metrics::BlockMetrics;

/// The Beacon API event topics that feed the block and reorg metrics. If a beacon node does not support one of these topics, the node
/// subscribes to the rest.
pub(super) const TOPICS: [&str; 3] = ["block", "block_gossip", "chain_reorg"];

#[derive(Deserialize)]
struct Block {
    slot: Slot,
    block: Root,
}

#[derive(Deserialize)]
struct Reorganisation {
    depth: Slot,
}

/// Tracks the latest block at one beacon node, to measure how long it takes to arrive and be processed.
pub(super) struct BlockWatch {
    metrics: BlockMetrics,
    /// The latest block that the beacon node saw on gossip, and when.
    seen: Option<(Root, Time)>,
}

impl BlockWatch {
    pub(super) fn new(metrics: BlockMetrics) -> BlockWatch {
        BlockWatch { metrics, seen: None }
    }

    /// Updates a beacon node's metrics from one of its events. A `block_gossip` event records how far into the slot the beacon node first
    /// saw a block, and a `block` event records when it imported the block. A `chain_reorg` event records the reorg's depth.
    pub(super) fn note_event(
        &mut self,
        beacon_node: &str,
        (topic, data): (&str, &str),
        now: Time,
        spec: &Spec,
    ) -> Result<(), serde_json::Error> {
        if topic == "chain_reorg" {
            let Reorganisation { depth } = serde_json::from_str(data)?;
            self.metrics.reorganised(beacon_node, depth.0);
            return Ok(());
        }
        let Block { slot, block } = serde_json::from_str(data)?;
        let delay = since(Time(spec.slot_start_ns(slot)), now);
        if topic == "block" {
            self.metrics.imported(beacon_node, delay);
        } else {
            self.metrics.seen(beacon_node, delay);
            self.seen = Some((block, now));
        }
        Ok(())
    }

    /// Records the time from the beacon node first seeing `block` on gossip until `now`, when it announced the block as its head. Does
    /// nothing unless `block` is the latest one that it saw on gossip.
    pub(super) fn note_head(&mut self, beacon_node: &str, block: Root, now: Time) {
        if let Some((_, seen)) = self.seen.take_if(|(seen, _)| *seen == block) {
            self.metrics.processed(beacon_node, since(seen, now));
        }
    }
}

fn since(earlier: Time, now: Time) -> Duration {
    Duration::from_nanos(now.0.saturating_sub(earlier.0).max(0).unsigned_abs())
}

#[cfg(test)]
mod tests {
    use eth::{Fork, Genesis, Preset, Version};
    use prometheus_client::encoding::text::encode;
    use prometheus_client::registry::Registry;

    use super::*;

    #[test]
    fn each_event_is_in_its_metric() {
        let genesis = Genesis {
            genesis_time: 0,
            genesis_validators_root: Root::ZERO,
            genesis_fork_version: Version([0; 4]),
        };
        let spec = Spec::local(Preset::Minimal, genesis, 12_000, Fork::Fulu);
        let mut registry = Registry::default();
        let mut watch = BlockWatch::new(BlockMetrics::register(&mut registry));
        let block = format!(r#"{{"slot":"10","block":"{}","execution_optimistic":false}}"#, Root([7; 32]));
        let at = |ms| Time(120_000_000_000).plus_ms(ms);
        let mut event = |topic, data: &str, ms| watch.note_event("bn", (topic, data), at(ms), &spec);
        event("block_gossip", &block, 1_000).expect("an event");
        event("block", &block, 1_500).expect("an event");
        event("chain_reorg", r#"{"slot":"10","depth":"3","old_head_block":"0x00"}"#, 1_500)
            .expect("an event");
        assert!(event("block", "{}", 0).is_err());
        watch.note_head("bn", Root([7; 32]), at(1_750));
        watch.note_head("bn", Root([7; 32]), at(9_000));
        let mut text = String::new();
        encode(&mut text, &registry).expect("a string takes all");
        for (name, sum) in [
            ("app_beacon_node_sse_block_gossip", "1.0"),
            ("app_beacon_node_sse_block", "1.5"),
            ("app_beacon_node_sse_block_processing_time", "0.75"),
            ("app_beacon_node_sse_chain_reorg_depth", "3.0"),
        ] {
            let expected = format!("{name}_sum{{addr=\"bn\"}} {sum}\n");
            assert!(text.contains(&expected), "{expected} in {text}");
        }
    }
}
