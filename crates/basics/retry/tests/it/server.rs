//! A signer or a beacon node with a queue and a capacity. All times are milliseconds.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;

use retry::Try;

#[derive(Clone, Debug, Default)]
pub(crate) struct Habits {
    pub(crate) workers: usize,
    /// How long a worker takes for a request. It finishes abandoned ones too.
    pub(crate) work_ms: u64,
    pub(crate) refuses_duplicates: bool,
    /// It takes requests then, and does no work.
    pub(crate) stall: Range<u64>,
    /// It fails each request at once then.
    pub(crate) outage: Range<u64>,
    /// No request arrives then.
    pub(crate) blackout: Range<u64>,
    /// It fails one request in so many, like a balancer with a dead replica.
    pub(crate) fails_one_in: Option<usize>,
    /// It never responds to half of the requests, chosen with this seed, like a balancer with a hanging replica.
    pub(crate) hanging_replica: Option<u64>,
    /// The messages whose first request never arrives.
    pub(crate) lost: BTreeSet<usize>,
    /// The messages for which it always fails.
    pub(crate) unknown: BTreeSet<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reply {
    Response,
    Failure,
    Rejection,
}

#[derive(Default)]
pub(crate) struct Server {
    habits: Habits,
    /// Each request with the work that it has had.
    queue: VecDeque<(usize, Try, u64)>,
    seen: BTreeSet<usize>,
    replies: Vec<(usize, Try, Reply)>,
    balancer: Option<fastrand::Rng>,
    pub(crate) requests: usize,
}

impl Server {
    pub(crate) fn new(habits: Habits) -> Server {
        let balancer = habits.hanging_replica.map(fastrand::Rng::with_seed);
        Server { habits, balancer, ..Server::default() }
    }

    pub(crate) fn take(&mut self, message: usize, copy: Try, now: u64) {
        self.requests += 1;
        let hangs = self.balancer.as_mut().is_some_and(fastrand::Rng::bool);
        if hangs || self.habits.lost.remove(&message) || self.habits.blackout.contains(&now) {
            return;
        }

        let is_unlucky = self.habits.fails_one_in.is_some_and(|count| self.requests.is_multiple_of(count));
        if is_unlucky || self.habits.outage.contains(&now) || self.habits.unknown.contains(&message) {
            self.replies.push((message, copy, Reply::Failure));
        } else if !self.seen.insert(message) && self.habits.refuses_duplicates {
            self.replies.push((message, copy, Reply::Rejection));
        } else {
            self.queue.push_back((message, copy, 0));
        }
    }

    /// Works for so long, and returns the replies.
    pub(crate) fn work(&mut self, now: u64, duration: u64) -> Vec<(usize, Try, Reply)> {
        if !self.habits.stall.contains(&now) {
            for (_, _, done) in self.queue.iter_mut().take(self.habits.workers) {
                *done += duration;
            }
        }
        while let Some((message, copy, _)) =
            self.queue.pop_front_if(|(_, _, done)| *done >= self.habits.work_ms)
        {
            self.replies.push((message, copy, Reply::Response));
        }
        std::mem::take(&mut self.replies)
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.queue.is_empty()
    }
}
