//! Lets a test see each step of each engine, as a node's runtime does.

use duty::{Engine, Input, Output, Time};
use qbft::PeerIndex;

/// Sees what happens at the nodes, and changes nothing. Times are those of the node's own clock.
pub trait Observer {
    fn started(&mut self, node: usize, me: PeerIndex, now: Time);
    fn before_step(&mut self, node: usize, engine: &Engine, input: &Input, now: Time);
    fn after_step(&mut self, node: usize, engine: &Engine, outputs: &[Output], now: Time);
}
