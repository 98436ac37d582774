//! The events to come, by time. Events of the same time keep their order.

use std::cmp::Ordering;
use std::collections::BinaryHeap;

use duty::Time;

use super::Event;

#[derive(Default)]
pub(super) struct Queue {
    events: BinaryHeap<Planned>,
    planned: u64,
}

struct Planned {
    at: Time,
    number: u64,
    event: Event,
}

impl Queue {
    pub(super) fn plan(&mut self, at: Time, event: Event) {
        self.planned += 1;
        self.events.push(Planned { at, number: self.planned, event });
    }

    pub(super) fn next(&mut self) -> Option<(Time, Event)> {
        self.events.pop().map(|planned| (planned.at, planned.event))
    }
}

/// The heap returns the greatest element first, so the order is reversed.
impl Ord for Planned {
    fn cmp(&self, other: &Planned) -> Ordering {
        (other.at, other.number).cmp(&(self.at, self.number))
    }
}

impl PartialOrd for Planned {
    fn partial_cmp(&self, other: &Planned) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Planned {
    fn eq(&self, other: &Planned) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Planned {}
