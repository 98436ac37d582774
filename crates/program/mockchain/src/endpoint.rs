//! The runtime state of a mock beacon node: its address, its fault schedule, and the requests that it has received.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use eth::Slot;
use tokio::sync::watch;
use url::Url;

use crate::beacon_node::BeaconNode;
use crate::clock::Clock;
use crate::constants::CLOCK_DISPARITY_NS;
use crate::fault::Fault;

/// The number of steps into which a slot is divided to time simulated faults. Faults start and end at slot boundaries, but a flapping
/// beacon node goes up and down within a slot.
const STEPS_IN_SLOT: i64 = 8;
/// How many eighths of a slot a flapping beacon node stays up, and then down. The cycle does not divide a slot evenly, so each kind of duty
/// encounters both states.
const FLAPPING_STEPS: i64 = 3;

/// A handle to a running mock beacon node, for injecting faults and counting requests. Clones refer to the same node.
#[derive(Clone, Debug)]
pub struct Endpoint(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    url: Url,
    node: BeaconNode,
    clock: Clock,
    slot_ns: i64,
    faults: watch::Sender<Vec<(Fault, Range<Slot>)>>,
    requests: Mutex<BTreeMap<String, u64>>,
    /// For each route, the latest slot in which a request was rejected. This implements the fault that rejects each route's first request
    /// in every slot.
    refused: Mutex<BTreeMap<String, Slot>>,
    /// The API routes on which a simulated transient fault has already been injected. Such a fault occurs only once per route.
    faulted_routes: Mutex<BTreeSet<String>>,
    /// The latest slot whose block was requested too early, before the slot began. Used to simulate a beacon node that refuses such a
    /// request, and then also refuses later requests for the same slot's block.
    spoiled: Mutex<Option<Slot>>,
    /// The time until which the beacon node is too busy to respond, in nanoseconds since genesis.
    busy_until_ns: AtomicI64,
}

impl Endpoint {
    pub(crate) fn new(url: Url, node: BeaconNode, clock: Clock, slot_ns: i64) -> Endpoint {
        let (faults, requests) = (watch::Sender::new(Vec::new()), Mutex::default());
        Endpoint(Arc::new(Inner {
            url,
            node,
            clock,
            slot_ns,
            faults,
            requests,
            refused: Mutex::default(),
            faulted_routes: Mutex::default(),
            spoiled: Mutex::default(),
            busy_until_ns: i64::MIN.into(),
        }))
    }

    pub fn url(&self) -> Url {
        self.0.url.clone()
    }

    /// Injects a fault from the start of the current slot on. So if the fault stops the beacon node from following the chain, the node also
    /// loses the current slot's block, even if it has already seen it.
    pub fn add(&self, fault: Fault) {
        self.add_during(fault, self.slot()..Slot(u64::MAX));
    }

    /// Injects a fault for a range of slots. If the range includes slot 0, the fault is also active before genesis.
    pub fn add_during(&self, fault: Fault, slots: Range<Slot>) {
        self.0.faults.send_modify(|faults| faults.push((fault, slots)));
    }

    /// Removes all faults, including those scheduled for later. Requests that are already hanging never get a response.
    pub fn heal(&self) {
        self.0.faults.send_modify(Vec::clear);
    }

    pub fn node_in(&self, slot: Slot) -> BeaconNode {
        let mut node = self.0.node;
        for (fault, slots) in self.0.faults.borrow().iter().filter(|(_, slots)| slots.contains(&slot)) {
            node.behaviour = node.behaviour.with(*fault, slots.start);
        }
        node
    }

    /// Returns the number of requests since the last call, including those without a response. The keys are method and route, such as `GET
    /// /eth/v1/beacon/headers/{id}`.
    pub fn take_requests(&self) -> BTreeMap<String, u64> {
        std::mem::take(&mut self.requests())
    }

    pub(crate) fn is_first_in_slot(&self, route: &str) -> bool {
        let slot = self.slot();
        self.0
            .refused
            .lock()
            .expect("nothing panics while it holds the counts")
            .insert(route.to_owned(), slot)
            != Some(slot)
    }

    /// Returns true the first time it is called for `route`, and false afterwards. This limits a simulated transient fault to one request
    /// per route.
    pub(crate) fn take_transient_fault(&self, route: &str) -> bool {
        self.0
            .faulted_routes
            .lock()
            .expect("nothing panics while it holds the routes")
            .insert(route.to_owned())
    }

    /// Returns true if the mock beacon node must refuse to build a block for `slot`. Call this on each block request for that slot.
    ///
    /// This simulates a client that builds no block for a slot once it has been asked too early. A request is too early if it precedes the
    /// slot's start by more than the allowed clock disparity.
    pub(crate) fn is_spoiled(&self, slot: Slot) -> bool {
        let mut spoiled = self.0.spoiled.lock().expect("nothing panics while it holds the slot");
        let begins_ns = i64::try_from(slot.0).unwrap_or(i64::MAX).saturating_mul(self.0.slot_ns);
        if self.0.clock.now_ns().saturating_add(CLOCK_DISPARITY_NS) < begins_ns {
            *spoiled = Some(slot);
        }
        *spoiled == Some(slot)
    }

    pub(crate) fn count(&self, route: String) {
        *self.requests().entry(route).or_default() += 1;
    }

    /// Simulates a busy beacon node, which does not respond for the next `steps` time steps. A step is an eighth of a slot.
    pub(crate) fn occupy(&self, steps: i64) {
        self.0.busy_until_ns.fetch_max(self.0.clock.now_ns() + steps * self.step_ns(), Ordering::Relaxed);
    }

    /// Waits until the mock beacon node can respond again, if a call to `occupy` has made it busy. Otherwise returns at once.
    pub(crate) async fn until_free(&self) {
        let until_ns = self.0.busy_until_ns.load(Ordering::Relaxed);
        if until_ns > self.0.clock.now_ns() {
            self.0.clock.until(until_ns).await;
        }
    }

    pub(crate) fn slot(&self) -> Slot {
        Slot(u64::try_from(self.0.clock.now_ns() / self.0.slot_ns).unwrap_or(0))
    }

    /// Returns this mock beacon node's configuration, with the simulated faults that are active in the current slot.
    pub(crate) fn node(&self) -> BeaconNode {
        self.node_in(self.slot())
    }

    /// Whether the beacon node has the `Flapping` fault, which makes it alternate between up and down, and is currently down.
    pub(crate) fn is_down(&self) -> bool {
        let turn = self.0.clock.now_ns().div_euclid(FLAPPING_STEPS * self.step_ns());
        self.node().behaviour.is_flapping && turn % 2 != 0
    }

    /// Waits until `holds` returns true. The condition is rechecked whenever the faults change, and every eighth of a slot.
    pub(crate) async fn until(&self, holds: impl Fn(&Endpoint) -> bool) {
        let mut changes = self.0.faults.subscribe();
        loop {
            let next_ns = (self.0.clock.now_ns().div_euclid(self.step_ns()) + 1) * self.step_ns();
            if holds(self) {
                return;
            }
            tokio::select! {
                // The sender is the endpoint itself.
                _ = changes.changed() => {}
                () = self.0.clock.until(next_ns) => {}
            }
        }
    }

    fn step_ns(&self) -> i64 {
        self.0.slot_ns / STEPS_IN_SLOT
    }

    fn requests(&self) -> MutexGuard<'_, BTreeMap<String, u64>> {
        self.0.requests.lock().expect("nothing panics while it holds the counts")
    }
}
