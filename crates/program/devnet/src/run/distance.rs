//! Options that simulate a geographically distributed cluster: network latency and bandwidth, and slow or faulty beacon nodes.

use std::ops::Range;
use std::str::FromStr;
use std::time::Duration;

use eth::Slot;
use mockchain::{BeaconNode, BuildFault, Fault};

use super::endpoints::{BeaconFault, ENDPOINTS_AT_MOST};
use crate::Error;

/// The maximum simulated round-trip time. Establishing a connection takes several round trips, so with much longer ones the nodes' dials
/// would time out.
const ROUND_TRIP_MS_AT_MOST: u32 = 2000;
const UPLINK_MBIT_AT_MOST: u32 = 10_000;
const NODES_AT_MOST: usize = 13;

/// The network and beacon node conditions to simulate, so that nodes on one machine behave like nodes in different homes. The default
/// simulates nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Distance {
    /// The simulated round-trip time between any two nodes, in milliseconds. `None` adds no latency.
    pub round_trip_ms: Option<u32>,
    /// Each node's upload bandwidth in Mbit/s, shared by all its peer connections.
    pub uplink_mbit: Option<u32>,
    /// One node with a slower network link than the others.
    pub slow_node: Option<SlowNode>,
    /// Each mock beacon node sees each block after a random delay of up to this many milliseconds. `None` adds no random delay.
    pub head_spread_ms: Option<u32>,
    /// The seed for the random delay with which each beacon node sees each block. The field `head_spread_ms` sets the maximum delay.
    pub seed: u64,
    /// How many milliseconds into a slot the mock beacon nodes see the slot's block at the earliest. The random delay of `head_spread_ms`
    /// comes on top. `None` means 0.
    pub block_at_ms: Option<u32>,
    pub build_ms: Option<u32>,
    /// The block production faults to inject, such as no response or a wrong fee recipient. Each entry names a cluster node, and applies to
    /// all of its beacon nodes.
    pub bad_blocks: Vec<BadBlocks>,
    /// The number of beacon nodes per node. Defaults to one.
    pub beacon_nodes: Option<u8>,
    pub beacon_faults: Vec<BeaconFault>,
}

/// A cluster node with a slower simulated network connection than the others. Its latency and bandwidth override the values for the other
/// nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SlowNode {
    /// The node's zero-based index.
    pub node: usize,
    pub round_trip_ms: u32,
    pub uplink_mbit: u32,
}

/// A block-building fault to inject into one node's beacon nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BadBlocks {
    /// The node's zero-based index.
    pub node: usize,
    pub fault: BuildFault,
}

impl Distance {
    /// Returns true if any of the options for simulated network and beacon node conditions differs from its default.
    pub(super) fn is_given(&self) -> bool {
        *self != Distance::default()
    }

    /// Returns true if the nodes are connected by simulated network links.
    pub(super) fn has_lines(&self) -> bool {
        self.round_trip_ms.is_some() || self.uplink_mbit.is_some() || self.slow_node.is_some()
    }

    /// Returns true if these options simulate beacon node conditions, such as delays or faults. That is possible only on the devnet's mock
    /// chain, not on a real one.
    pub(super) fn changes_beacon_nodes(&self) -> bool {
        self.head_spread_ms.or(self.block_at_ms).or(self.build_ms).is_some()
            || !self.bad_blocks.is_empty()
            || self.beacon_nodes.is_some()
            || !self.beacon_faults.is_empty()
    }

    /// Returns the indices of the nodes that these settings single out by number: those in `slow_node` (a slow network link) and those in
    /// `bad_blocks` (faulty block production).
    pub(super) fn named_nodes(&self) -> impl Iterator<Item = usize> {
        self.slow_node.iter().map(|slow| slow.node).chain(self.bad_blocks.iter().map(|bad| bad.node))
    }

    /// Returns the longest round-trip time between any two nodes.
    pub(super) fn longest_round_trip_ms(&self) -> u32 {
        self.slow_node.map(|slow| slow.round_trip_ms).max(self.round_trip_ms).unwrap_or(0)
    }

    /// Returns the simulated delay at this node's end of a connection. A message's one-way latency is the sender's delay plus the
    /// receiver's.
    pub(super) fn delay(&self, node: usize) -> Duration {
        let usual = Duration::from_millis(self.round_trip_ms.unwrap_or(0).into()) / 4;
        match self.slow_node.filter(|slow| slow.node == node) {
            Some(slow) => (Duration::from_millis(slow.round_trip_ms.into()) / 2).saturating_sub(usual),
            None => usual,
        }
    }

    /// Returns a node's upload bandwidth in Mbit/s, or `None` if it is unlimited.
    pub(super) fn uplink(&self, node: usize) -> Option<u32> {
        self.slow_node.filter(|slow| slow.node == node).map(|slow| slow.uplink_mbit).or(self.uplink_mbit)
    }

    /// Returns how many mock beacon nodes each cluster node gets. Defaults to one.
    pub(super) fn endpoints(&self) -> usize {
        self.beacon_nodes.map_or(1, usize::from)
    }

    /// Returns the configuration of mock beacon node number `endpoint` of the cluster node `node`. It includes the simulated delays, but
    /// none of the failures that the run injects.
    pub(super) fn beacon_node(&self, node: usize, endpoint: usize) -> BeaconNode {
        BeaconNode {
            number: u8::try_from(1 + node + endpoint * NODES_AT_MOST).expect("nodes and endpoints are few"),
            block_at_ms: self.block_at_ms.unwrap_or(0),
            head_spread_ms: self.head_spread_ms.unwrap_or(0),
            seed: self.seed,
            build_ms: self.build_ms.unwrap_or(0),
            ..BeaconNode::default()
        }
    }

    /// Returns the simulated failures, such as hanging or building bad blocks, to inject into beacon node `endpoint` of cluster node
    /// `node`. Each comes with the slots in which it is active.
    pub(super) fn faults(&self, node: usize, endpoint: usize) -> Vec<(Fault, Range<Slot>)> {
        let bad = self.bad_blocks.iter().filter(|bad| bad.node == node);
        let named = self.beacon_faults.iter().filter(|named| named.at.contains(node, endpoint));
        bad.map(|bad| (Fault::Build(bad.fault), Slot(0)..Slot(u64::MAX)))
            .chain(named.map(|named| (named.fault, named.slots())))
            .collect()
    }

    /// Rejects values that are out of range or contradictory, and block delays that do not fit in a slot of `slot_ms`.
    pub(super) fn check(&self, slot_ms: u64) -> Result<(), Error> {
        let refuse = |why: String| Err(Error::Options(why));
        if let Some(count) = self.beacon_nodes.filter(|count| !(1..=ENDPOINTS_AT_MOST).contains(count)) {
            return refuse(format!(
                "{count} beacon nodes requested, but each node supports 1 to {ENDPOINTS_AT_MOST}"
            ));
        }
        let longest = self.longest_round_trip_ms();
        if longest > ROUND_TRIP_MS_AT_MOST {
            return refuse(format!(
                "a round trip of {longest} ms is outside the range 0 to {ROUND_TRIP_MS_AT_MOST}"
            ));
        }
        let mut uplinks = self.uplink_mbit.into_iter().chain(self.slow_node.map(|slow| slow.uplink_mbit));
        if let Some(mbit) = uplinks.find(|mbit| !(1..=UPLINK_MBIT_AT_MOST).contains(mbit)) {
            return refuse(format!(
                "an uplink of {mbit} Mbit/s is outside the range 1 to {UPLINK_MBIT_AT_MOST}"
            ));
        }
        if self.slow_node.is_some_and(|slow| slow.round_trip_ms < longest) {
            return refuse(format!(
                "--slow-node has a shorter round trip than the {longest} ms of --round-trip-ms"
            ));
        }
        let BeaconNode { block_at_ms, head_spread_ms, build_ms, .. } = self.beacon_node(0, 0);
        let seen_ms = u64::from(block_at_ms.max(build_ms)) + u64::from(head_spread_ms);
        if seen_ms >= slot_ms {
            return refuse(format!(
                "beacon nodes would see a block {seen_ms} ms into a {slot_ms} ms slot: lower --block-at-ms, --build-ms or \
                 --head-spread-ms"
            ));
        }
        let is_second =
            |bad: &&BadBlocks| self.bad_blocks.iter().any(|other| other.node == bad.node && other != *bad);
        match self.bad_blocks.iter().find(is_second) {
            Some(bad) => refuse(format!("--bad-blocks gives node {} two faults", bad.node)),
            None => Ok(()),
        }
    }
}

/// Parses `NODE=MS,MBIT`: the node's index, its round-trip time to the other nodes in milliseconds, and its upload bandwidth in Mbit/s.
impl FromStr for SlowNode {
    type Err = String;

    fn from_str(text: &str) -> Result<SlowNode, String> {
        let read = || {
            let (node, line) = text.split_once('=')?;
            let (ms, mbit) = line.split_once(',')?;
            Some(SlowNode {
                node: node.parse().ok()?,
                round_trip_ms: ms.parse().ok()?,
                uplink_mbit: mbit.parse().ok()?,
            })
        };
        read().ok_or_else(|| {
            format!("{text:?} is not in the form NODE=MS,MBIT with whole numbers, such as 3=200,5")
        })
    }
}

/// Parses `NODE=FAULT`, such as `1=silent`. `NODE` is the zero-based index of a devnet node. `FAULT` says how that node's beacon nodes fail
/// at building blocks: `silent`, `fee-recipient` or `parent`.
impl FromStr for BadBlocks {
    type Err = String;

    fn from_str(text: &str) -> Result<BadBlocks, String> {
        let form = || format!("{text:?} is not in the form NODE=FAULT, such as 1=silent");
        let (node, fault) = text.split_once('=').ok_or_else(form)?;
        Ok(BadBlocks { node: node.parse().map_err(|_| form())?, fault: fault.parse()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shares_of_two_nodes_add_up_to_half_their_round_trip() {
        let slow_node = "3=200,5".parse().ok();
        let distance =
            Distance { round_trip_ms: Some(80), uplink_mbit: Some(25), slow_node, ..Distance::default() };
        let one_way = |from, to| (distance.delay(from) + distance.delay(to)).as_millis();
        assert_eq!([one_way(0, 1), one_way(0, 3), one_way(3, 2)], [40, 100, 100]);
        assert_eq!([distance.uplink(0), distance.uplink(3)], [Some(25), Some(5)]);
        let alone = Distance { slow_node, ..Distance::default() };
        assert_eq!(
            (alone.delay(0), alone.delay(3).as_millis(), alone.uplink(0)),
            (Duration::ZERO, 100, None)
        );
    }

    #[test]
    fn each_beacon_node_has_its_own_number_and_only_the_named_ones_fail() {
        let bad_blocks = vec!["1=parent".parse().expect("a fault")];
        let beacon_faults = vec!["all/1=hung".parse().expect("a fault")];
        let distance = Distance { bad_blocks, beacon_faults, ..Distance::default() };
        let of = |node, endpoint| {
            let faults: Vec<Fault> =
                distance.faults(node, endpoint).into_iter().map(|(fault, _)| fault).collect();
            (distance.beacon_node(node, endpoint).number, faults)
        };
        let parent = Fault::Build(BuildFault::UnknownParent);
        assert_eq!(
            [of(0, 0), of(1, 0), of(1, 1)],
            [(1, vec![]), (2, vec![parent]), (15, vec![parent, Fault::Hung])]
        );
        assert!(distance.is_given() && !distance.has_lines());
    }
}
