//! Tracks the requests to several beacon nodes for one duty's block or attestation data, and holds their responses until one is chosen.

use std::collections::BTreeMap;

use eth::Root;
use qbft::Time;

use crate::{BeaconNodeId, FetchInfo, Value};

/// The parallel requests to several beacon nodes for one duty's block or attestation data.
#[derive(Debug, Default)]
pub(crate) struct FanOut {
    /// When this node started to query its beacon nodes in parallel for the duty's block or attestation data. `None` once it has picked the
    /// response to use, or could not obtain any.
    pub(crate) since: Option<Time>,
    /// When to reassess the requests for the duty's block or attestation data, even if no further response has arrived. The node may then
    /// query another beacon node, or settle for a response that it has.
    pub(crate) check_at: Option<Time>,
    requests: BTreeMap<BeaconNodeId, Request>,
}

/// The latest request to one beacon node for a duty's block or attestation data.
#[derive(Debug)]
pub(crate) struct Request {
    pub(crate) at: Time,
    /// The head that the beacon node had announced when the request was sent.
    pub(crate) head: Option<Root>,
    /// How many requests this beacon node has been sent in the current attempt to fetch the duty's data from several beacon nodes (a
    /// fan-out).
    ///
    /// A new fan-out starts the count again. If this beacon node's request is still in flight at that point, its count carries over.
    pub(crate) tries: u8,
    /// When the request ended. `None` while it is in flight.
    pub(crate) ended_at: Option<Time>,
    /// The block or attestation data that the beacon node last returned. A retry within the same fan-out keeps the response until a new one
    /// arrives. The response is dropped when a winning response is chosen, or a new fan-out starts.
    pub(crate) response: Option<(Value, FetchInfo)>,
}

impl FanOut {
    /// Starts a new fan-out, in which several beacon nodes are queried in parallel for the duty's value. Requests that are still in flight
    /// are not repeated, and their responses count towards the new fan-out.
    pub(crate) fn open(&mut self, now: Time) {
        self.since = Some(now);
        self.forget_responses();
    }

    pub(crate) fn close(&mut self) {
        self.since = None;
        self.check_at = None;
    }

    fn forget_responses(&mut self) {
        self.requests.retain(|_, request| request.ended_at.is_none());
        for running in self.requests.values_mut() {
            running.response = None;
        }
    }

    pub(crate) fn note_sent(&mut self, source: BeaconNodeId, head: Option<Root>, now: Time) {
        let tries = self.request(source).map_or(0, |request| request.tries).saturating_add(1);
        let response = self.requests.remove(&source).and_then(|earlier| earlier.response);
        self.requests.insert(source, Request { at: now, head, tries, ended_at: None, response });
    }

    pub(crate) fn request(&self, source: BeaconNodeId) -> Option<&Request> {
        self.requests.get(&source)
    }

    /// Returns the requests in flight, each with the time at which it was sent.
    pub(crate) fn running(&self) -> impl Iterator<Item = (BeaconNodeId, Time)> {
        let running = self.requests.iter().filter(|(_, request)| request.ended_at.is_none());
        running.map(|(source, request)| (*source, request.at))
    }

    pub(crate) fn end(&mut self, source: BeaconNodeId, response: Option<(Value, FetchInfo)>, now: Time) {
        if let Some(request) = self.requests.get_mut(&source) {
            request.ended_at = Some(now);
            request.response = response.or(request.response.take());
        }
    }

    pub(crate) fn response(&self, source: BeaconNodeId) -> Option<&(Value, FetchInfo)> {
        self.request(source)?.response.as_ref()
    }

    /// Ends the parallel requests for the duty's attestation data or block, and returns the response of beacon node `source`. The other
    /// responses are discarded.
    pub(crate) fn choose(&mut self, source: BeaconNodeId) -> Option<(Value, FetchInfo)> {
        let response = self.requests.get_mut(&source)?.response.take();
        self.close();
        self.forget_responses();
        response
    }
}
