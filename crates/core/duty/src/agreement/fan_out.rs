//! The requests to several beacon nodes for one duty's value, and their responses until one is chosen.

use std::collections::BTreeMap;

use eth::Root;
use qbft::Time;

use crate::{BeaconNodeId, FetchInfo, Value};

/// The requests for one duty.
#[derive(Debug, Default)]
pub(crate) struct FanOut {
    /// Since when a value is being looked for. `None` once one was chosen, or none could be had.
    pub(crate) since: Option<Time>,
    /// When to look again, although no response has come.
    pub(crate) check_at: Option<Time>,
    requests: BTreeMap<BeaconNodeId, Request>,
}

/// The latest request to one beacon node.
#[derive(Debug)]
pub(crate) struct Request {
    pub(crate) at: Time,
    /// The head that the beacon node had announced by then.
    pub(crate) head: Option<Root>,
    /// How many requests it has had in this inquiry.
    pub(crate) tries: u8,
    /// `None` while the request is running.
    pub(crate) ended_at: Option<Time>,
    /// Its latest answer in this inquiry. That stays usable while a further request runs, and if that fails.
    pub(crate) response: Option<(Value, FetchInfo)>,
}

impl FanOut {
    /// Begins anew. Requests that are still running are not repeated, and their responses count.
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

    /// The running requests, each with the time at which it was made.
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

    /// Ends the inquiry with the response of this beacon node.
    pub(crate) fn choose(&mut self, source: BeaconNodeId) -> Option<(Value, FetchInfo)> {
        let response = self.requests.get_mut(&source)?.response.take();
        self.close();
        self.forget_responses();
        response
    }
}
