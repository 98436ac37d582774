//! Measurements for a run with simulated latency: the delay that the cluster itself adds to attestations and blocks, late blocks, and
//! network traffic.

use std::fmt;

use eth::{Slot, Spec};
use mockchain::BeaconNode;

use super::latency::Latencies;

/// A block is assumed to need 1/`SPREADING_PART` of a slot to propagate to attesters: one second of a 12-second slot.
const SPREADING_PART: i64 = 12;
/// The maximum number of late blocks listed in the report.
const LATE_NAMED: usize = 16;

/// Latency and traffic measurements over all completed slots. `Display` prints them as lines of the report.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Timing {
    /// How long the cluster took to deliver each attestation to the mock chain. Measured from when a quorum of running nodes had the slot's
    /// block, or from when attestations were due, whichever was earlier.
    pub(super) attestations: Latencies,
    /// Each slot's block latency: from the earliest time at which any mock beacon node had built a block, until the mock chain received the
    /// signed block.
    pub(super) blocks: Latencies,
    /// The slots whose blocks arrived too late to propagate before attestations were due, and by how many milliseconds.
    pub(super) late: Vec<(Slot, i64)>,
    /// The average bytes per slot that each node sent over the simulated links. Empty if links are not simulated.
    pub(super) sent_per_slot: Vec<u64>,
}

/// The times of a slot's events, in nanoseconds into the slot.
#[derive(Clone, Debug, Default)]
pub(super) struct Moments {
    /// For each cluster node, its mock beacon nodes, with the simulated faults that were active during this slot.
    pub(super) beacon_nodes: Vec<Vec<BeaconNode>>,
    pub(super) built_ns: Option<i64>,
    /// When the mock chain received this slot's signed block, and when it finished verifying it, in nanoseconds into the slot. `None` if no
    /// block arrived.
    pub(super) block_ns: Option<(i64, i64)>,
    pub(super) attestations_ns: Vec<i64>,
}

impl Timing {
    /// Records the block and attestation latencies of one slot, from the timestamps in `moments`. `running` lists the nodes that were up.
    ///
    /// Attestation latency ends when the attestation reaches the chain. It starts at the earlier of these times:
    ///
    /// - When `quorum` of the running nodes can get the slot's block from at least one of their beacon nodes.
    /// - When attestations are due.
    pub(super) fn add(
        &mut self,
        spec: &Spec,
        slot: Slot,
        moments: &Moments,
        running: &[usize],
        quorum: usize,
    ) {
        let due_ns = spec.attestation_due_ns(slot);
        let mut head_ns = due_ns;
        if let Some((arrived_ns, imported_ns)) = moments.block_ns {
            let first_ns = |node: &usize| {
                let serving =
                    moments.beacon_nodes.get(*node)?.iter().filter(|at| at.behaviour.serves_the_head());
                serving.map(|at| at.seen_ns(slot, imported_ns)).min()
            };
            let mut seen: Vec<i64> = running.iter().filter_map(first_ns).collect();
            seen.sort_unstable();
            head_ns = seen.get(quorum - 1).map_or(due_ns, |seen_ns| due_ns.min(*seen_ns));
            if let Some(built_ns) = moments.built_ns {
                self.blocks.add_ns(arrived_ns - built_ns);
            }
            let over_ns = arrived_ns - (due_ns - spec.slot_duration_ns() / SPREADING_PART);
            if over_ns > 0 {
                self.late.push((slot, over_ns / 1_000_000));
            }
        }
        moments.attestations_ns.iter().for_each(|arrived_ns| self.attestations.add_ns(arrived_ns - head_ns));
    }

    /// Returns one message for each block that arrived too late to reach attesters before attestations were due. Returns at most
    /// `LATE_NAMED` messages.
    pub(super) fn problems(&self) -> impl Iterator<Item = String> {
        let line = |(slot, ms): &(Slot, i64)| {
            format!("slot {slot}: the block was {ms} ms too late to get the slot's attestations")
        };
        self.late.iter().take(LATE_NAMED).map(line)
    }
}

impl fmt::Display for Timing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // A real chain does not show when messages arrive.
        if let Some((p50, p99)) = self.attestations.median_and_p99_ms() {
            writeln!(
                f,
                "after the head     attestations p50 {p50} ms, p99 {p99} ms, measured from when a quorum of running nodes had the head"
            )?;
        }
        if let Some((p50, p99)) = self.blocks.median_and_p99_ms() {
            writeln!(
                f,
                "after the build    blocks p50 {p50} ms, p99 {p99} ms, measured from when the first beacon node built one"
            )?;
            let late = self.late.len();
            writeln!(
                f,
                "late blocks        {late} had less than 1/12 of a slot to propagate before attestations were due"
            )?;
        }
        if !self.sent_per_slot.is_empty() {
            let sent: Vec<String> = self.sent_per_slot.iter().map(u64::to_string).collect();
            writeln!(f, "network traffic    {} bytes sent per slot, by node", sent.join(", "))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use mockchain::{ChainConfig, Scenario};

    use super::*;

    const MS: i64 = 1_000_000;

    /// A slot of 12 s whose block is built after 300 ms, and whose attestation arrives after 4.2 s. Gloas begins with slot 8.
    /// The first beacon node of each node is half a second behind its second.
    fn timing(slot: u64, block_ms: Option<i64>, heads_ms: &[u32]) -> Timing {
        let scenario = Scenario { forks: "gloas@1".parse().expect("a schedule"), ..Scenario::default() };
        let spec =
            ChainConfig { scenario, ..ChainConfig::interop(eth::Preset::Minimal, 12_000, 0, 1) }.spec();
        let block_ns = block_ms.map(|ms| (ms * MS, (ms + 10) * MS));
        let node = |ms: &u32| {
            [ms + 500, *ms].map(|block_at_ms| BeaconNode { block_at_ms, ..BeaconNode::default() }).to_vec()
        };
        let beacon_nodes = heads_ms.iter().map(node).collect();
        let moments =
            Moments { beacon_nodes, built_ns: Some(300 * MS), block_ns, attestations_ns: vec![4200 * MS] };
        let mut timing = Timing::default();
        timing.add(&spec, Slot(slot), &moments, &Vec::from_iter(0..heads_ms.len()), 3);
        timing
    }

    #[test]
    fn attestations_count_from_the_head_of_a_quorum_or_from_when_they_are_due() {
        let took = |block_ms, heads_ms: &[u32]| timing(1, block_ms, heads_ms).attestations.percentile_ms(50);
        assert_eq!(took(Some(500), &[900, 0, 3000, 700]), Some(3300));
        assert_eq!(took(Some(500), &[900, 0, 3000]), Some(1200), "one node is dead");
        assert_eq!(took(Some(500), &[0; 4]), Some(3690), "no head before the block is verified");
        assert_eq!(
            [took(Some(500), &[5000; 4]), took(None, &[0; 4])],
            [Some(200); 2],
            "they are due after 4 s"
        );
    }

    #[test]
    fn a_block_counts_from_its_build_and_is_late_without_a_second_to_spread() {
        assert_eq!(timing(1, Some(500), &[0; 4]).blocks.percentile_ms(50), Some(200));
        let is_late = |(slot, ms)| !timing(slot, Some(ms), &[0; 4]).late.is_empty();
        assert_eq!([(1, 2990), (1, 3010), (8, 1990), (8, 2010)].map(is_late), [false, true, false, true]);
    }
}
