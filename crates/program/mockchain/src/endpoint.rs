//! A beacon node while it runs: its address, its faults over time, and the requests that it got.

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

/// Faults begin and end with a slot, and flapping goes in eighths of a slot.
const STEPS_IN_SLOT: i64 = 8;
/// The turns of a flapping beacon node do not fit into a slot, so that each duty meets it up and down.
const FLAPPING_STEPS: i64 = 3;

/// A beacon node that is being served. Its clones are the same one.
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
    /// The latest slot in which each route has refused its first request.
    refused: Mutex<BTreeMap<String, Slot>>,
    /// The routes that have had their lapse.
    faulted_routes: Mutex<BTreeSet<String>>,
    /// The latest slot whose block was requested too early.
    spoiled: Mutex<Option<Slot>>,
    /// Until when it answers nothing, in nanoseconds since genesis.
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

    /// Where its Beacon API is.
    pub fn url(&self) -> Url {
        self.0.url.clone()
    }

    /// Gives it a fault from the current slot on. A beacon node that leaves the chain forgets that slot's block.
    pub fn add(&self, fault: Fault) {
        self.add_during(fault, self.slot()..Slot(u64::MAX));
    }

    /// Gives it a fault in some slots. Slot 0 includes the time before genesis.
    pub fn add_during(&self, fault: Fault, slots: Range<Slot>) {
        self.0.faults.send_modify(|faults| faults.push((fault, slots)));
    }

    /// Ends all its faults, also those that have not begun. Requests that hang stay unanswered.
    pub fn heal(&self) {
        self.0.faults.send_modify(Vec::clear);
    }

    /// The beacon node with its faults in a slot.
    pub fn node_in(&self, slot: Slot) -> BeaconNode {
        let mut node = self.0.node;
        for (fault, slots) in self.0.faults.borrow().iter().filter(|(_, slots)| slots.contains(&slot)) {
            node.behaviour = node.behaviour.with(*fault, slots.start);
        }
        node
    }

    /// Its requests since the last call, answered or not, by method and route: `GET /eth/v1/beacon/headers/{id}`.
    pub fn take_requests(&self) -> BTreeMap<String, u64> {
        std::mem::take(&mut self.requests())
    }

    /// Whether this is the route's first request in the present slot.
    pub(crate) fn is_first_in_slot(&self, route: &str) -> bool {
        let slot = self.slot();
        self.0
            .refused
            .lock()
            .expect("nothing panics while it holds the counts")
            .insert(route.to_owned(), slot)
            != Some(slot)
    }

    /// Notes that the route has its lapse now. Returns false if it has had one before.
    pub(crate) fn take_transient_fault(&self, route: &str) -> bool {
        self.0
            .faulted_routes
            .lock()
            .expect("nothing panics while it holds the routes")
            .insert(route.to_owned())
    }

    /// Whether this request for the slot's block comes too early, or an earlier one did.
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

    /// Keeps it from answering for so many eighths of a slot.
    pub(crate) fn occupy(&self, steps: i64) {
        self.0.busy_until_ns.fetch_max(self.0.clock.now_ns() + steps * self.step_ns(), Ordering::Relaxed);
    }

    /// Waits until that time is over.
    pub(crate) async fn until_free(&self) {
        let until_ns = self.0.busy_until_ns.load(Ordering::Relaxed);
        if until_ns > self.0.clock.now_ns() {
            self.0.clock.until(until_ns).await;
        }
    }

    /// The current slot.
    pub(crate) fn slot(&self) -> Slot {
        Slot(u64::try_from(self.0.clock.now_ns() / self.0.slot_ns).unwrap_or(0))
    }

    /// The beacon node with its current faults.
    pub(crate) fn node(&self) -> BeaconNode {
        self.node_in(self.slot())
    }

    /// Whether it flaps and is down now.
    pub(crate) fn is_down(&self) -> bool {
        let turn = self.0.clock.now_ns().div_euclid(FLAPPING_STEPS * self.step_ns());
        self.node().behaviour.is_flapping && turn % 2 != 0
    }

    /// Waits until a condition on its faults holds.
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
