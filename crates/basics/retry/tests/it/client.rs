//! A simulated node that needs several responses in each slot, and requests them with one of three strategies. Times are in milliseconds.

use std::collections::BTreeMap;
use std::time::Duration;

use retry::{Backoff, EndpointState, Next, Priority, RequestId, RetryPolicy, Try};

use crate::server::{Habits, Reply, Server};

pub(crate) const SLOT_MS: u64 = 12_000;
pub(crate) const TICK_MS: u64 = 20;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Way {
    Once,
    Rule,
    /// An overdue request is resent at doubling intervals, and a rejected duplicate fails the request.
    Doubling,
}

#[derive(Clone, Debug)]
pub(crate) struct World {
    pub(crate) habits: Habits,
    pub(crate) slots: u64,
    /// The messages of a slot. They are numbered through all slots, and have their value until their slot ends.
    pub(crate) messages: usize,
    pub(crate) hedge_after_ms: u64,
    /// The message that is a block.
    pub(crate) block: Option<usize>,
}

#[derive(Debug)]
pub(crate) struct Outcome {
    /// When each response arrived, relative to its slot.
    pub(crate) responses: BTreeMap<usize, u64>,
    pub(crate) requests: usize,
    pub(crate) has_drained: bool,
}

struct Open {
    id: RequestId,
    has_failed: bool,
    is_refused: bool,
    wake_at: u64,
    interval_ms: u64,
}

struct Client {
    way: Way,
    endpoint: EndpointState,
    server: Server,
    open: BTreeMap<usize, Open>,
    responses: BTreeMap<usize, u64>,
    latency_ms: u64,
}

impl World {
    pub(crate) fn run(&self, way: Way) -> Outcome {
        let server = Server::new(self.habits.clone());
        let mut client = Client {
            way,
            endpoint: EndpointState::default(),
            server,
            open: BTreeMap::new(),
            responses: BTreeMap::new(),
            latency_ms: 0,
        };
        for now in (0..self.slots * SLOT_MS).step_by(TICK_MS as usize) {
            if now % SLOT_MS == 0 {
                client.begin_slot(self, now);
            }
            client.take_replies(now);
            client.repeat(now);
        }
        Outcome {
            responses: client.responses,
            requests: client.server.requests,
            has_drained: client.server.is_idle(),
        }
    }
}

impl Client {
    fn begin_slot(&mut self, world: &World, now: u64) {
        for abandoned in std::mem::take(&mut self.open).into_values() {
            self.endpoint.end(abandoned.id);
        }

        let first = (now / SLOT_MS) as usize * world.messages;
        for message in first..first + world.messages {
            let is_block = world.block == Some(message);
            let policy = RetryPolicy {
                kind: if is_block { "block" } else { "attestation" },
                priority: if is_block { Priority::Block } else { Priority::Usual },
                hedge_after: Duration::from_millis(world.hedge_after_ms),
                backoff: Backoff::between_ms(100, if is_block { 400 } else { 4_000 }),
                lifetime: Duration::from_millis(SLOT_MS),
            };
            let id = self.endpoint.begin(policy, Duration::from_millis(now));
            let interval_ms = world.hedge_after_ms.max(self.latency_ms * 3 / 2);
            let wake_at = if matches!(self.way, Way::Doubling) { now + interval_ms } else { now };
            self.open
                .insert(message, Open { id, has_failed: false, is_refused: false, wake_at, interval_ms });
            self.server.take(message, Try::Main, now);
        }
    }

    fn take_replies(&mut self, now: u64) {
        for (message, copy, reply) in self.server.work(now, TICK_MS) {
            let Some(open) = self.open.get_mut(&message) else { continue };
            match (reply, copy) {
                (Reply::Response, _) => {
                    self.endpoint.note_response(open.id, copy, Duration::from_millis(now));
                    self.endpoint.end(open.id);
                    self.open.remove(&message);
                    self.latency_ms = now % SLOT_MS;
                    self.responses.insert(message, now % SLOT_MS);
                }
                (Reply::Failure, Try::Main) => {
                    self.endpoint.note_failure(open.id, None, Duration::from_millis(now));
                    open.has_failed = true;
                    open.wake_at = now;
                }
                (Reply::Failure, Try::Hedge) => {
                    self.endpoint.note_failed_hedge(open.id, Duration::from_millis(now));
                    open.wake_at = now;
                }
                (Reply::Rejection, _) => {
                    self.endpoint.note_rejected_hedge(open.id);
                    open.is_refused = true;
                }
            }
        }
    }

    fn repeat(&mut self, now: u64) {
        if matches!(self.way, Way::Doubling) {
            self.open.retain(|_, open| !open.is_refused || now < open.wake_at);
        }

        for (message, open) in self.open.iter_mut().filter(|(_, open)| open.wake_at <= now) {
            let next = match self.way {
                Way::Once => Next::Never,
                Way::Rule if open.has_failed => self.endpoint.next_try(open.id, Duration::from_millis(now)),
                Way::Rule => self.endpoint.next_hedge(open.id, Duration::from_millis(now)),
                Way::Doubling => {
                    open.interval_ms *= 2;
                    open.wake_at = now + open.interval_ms;
                    Next::Send
                }
            };
            match next {
                Next::Send | Next::Replace => {
                    self.server.take(*message, if open.has_failed { Try::Main } else { Try::Hedge }, now);
                    open.has_failed = false;
                }
                Next::WaitUntil(at) => open.wake_at = at.as_millis() as u64,
                Next::Never => open.wake_at = u64::MAX,
            }
        }
    }
}
