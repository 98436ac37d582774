//! Simulated links and clocks. Each operator has one processor, whose work takes as long as it really takes this thread.

use std::collections::BTreeMap;
use std::time::Duration;

use threshold_xmss::Envelope;

/// The time that each envelope travels. The links have no limit of bandwidth.
pub(crate) const LINK_DELAY: Duration = Duration::from_millis(80);

/// The processor time of this thread. Linux updates it every few milliseconds, so only sums and long steps are exact.
pub(crate) fn thread_time() -> Duration {
    let statistics = std::fs::read_to_string("/proc/thread-self/schedstat").expect("measuring needs Linux");
    let nanoseconds = statistics.split(' ').next().and_then(|field| field.parse().ok());
    Duration::from_nanos(nanoseconds.expect("the first field is a number"))
}

/// What one operator has done since the last [`Network::take_costs`].
#[derive(Clone, Copy, Default)]
pub(crate) struct Costs {
    pub(crate) sent_bytes: usize,
    pub(crate) processor_time: Duration,
    /// The simulated time at which the operator finished its last work.
    pub(crate) clock: Duration,
    /// The longest chain of envelopes that has led to the operator.
    pub(crate) message_delays: usize,
}

/// For each kind of cost, the highest among the operators.
pub(crate) fn highest(costs: &[Costs]) -> Costs {
    costs.iter().fold(Costs::default(), |highest, next| Costs {
        sent_bytes: highest.sent_bytes.max(next.sent_bytes),
        processor_time: highest.processor_time.max(next.processor_time),
        clock: highest.clock.max(next.clock),
        message_delays: highest.message_delays.max(next.message_delays),
    })
}

pub(crate) struct Network {
    costs: Vec<Costs>,
    dead: Option<usize>,
    /// Each envelope with its message delays, by time of arrival and order of sending.
    in_flight: BTreeMap<(Duration, usize), (usize, Envelope)>,
    sent_envelopes: usize,
}

impl Network {
    pub(crate) fn new(operators: usize) -> Network {
        Network {
            costs: vec![Costs::default(); operators],
            dead: None,
            in_flight: BTreeMap::new(),
            sent_envelopes: 0,
        }
    }

    pub(crate) fn kill(&mut self, operator: usize) {
        self.dead = Some(operator);
    }

    pub(crate) fn is_alive(&self, operator: usize) -> bool {
        self.dead != Some(operator)
    }

    /// Runs `task` on the operator's processor.
    pub(crate) fn work<T>(&mut self, operator: usize, task: impl FnOnce() -> T) -> T {
        let start = thread_time();
        let result = task();
        let time = thread_time() - start;
        self.costs[operator].processor_time += time;
        self.costs[operator].clock += time;
        result
    }

    pub(crate) fn send(&mut self, envelopes: impl IntoIterator<Item = Envelope>) {
        for envelope in envelopes {
            self.sent_envelopes += 1;
            self.costs[envelope.sender].sent_bytes += envelope.size();
            let sender = self.costs[envelope.sender];
            if self.is_alive(envelope.recipient) {
                self.in_flight.insert(
                    (sender.clock + LINK_DELAY, self.sent_envelopes),
                    (sender.message_delays + 1, envelope),
                );
            }
        }
    }

    /// The next envelope to arrive. Its recipient's clock moves to that time.
    pub(crate) fn receive(&mut self) -> Option<Envelope> {
        let ((arrival, _), (message_delays, envelope)) = self.in_flight.pop_first()?;
        let recipient = &mut self.costs[envelope.recipient];
        recipient.clock = recipient.clock.max(arrival);
        recipient.message_delays = recipient.message_delays.max(message_delays);
        Some(envelope)
    }

    /// The costs of each operator. All clocks then start again at zero.
    pub(crate) fn take_costs(&mut self) -> Vec<Costs> {
        let fresh = vec![Costs::default(); self.costs.len()];
        std::mem::replace(&mut self.costs, fresh)
    }
}
