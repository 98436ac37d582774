//! Limits retries and hedges to about a tenth of an endpoint's requests, like gRPC's retry throttling.

use std::time::Duration;

/// How many tokens a retry or hedge (a duplicate of a pending request) takes from the endpoint's retry budget, a token bucket. Each new
/// request earns one token, so ten requests pay for one retry.
const COST: u64 = 10;

/// The bonus that the retry budget (a token bucket) earns when a retry or hedged request succeeds, on top of a refund of the tokens spent.
/// Behind a load balancer with a dead replica, it is normal for a request to fail twice before it succeeds. Without the bonus, those
/// retries would exhaust the budget.
const FOR_SUCCESS: u64 = 3 * COST;

/// The interval at which the retry budget, a token bucket, regains one token just because time has passed.
///
/// New requests also refill the bucket, by one token each. But a node with one validator may send only one request per epoch, and would
/// need more than a day to refill the bucket that way.
const TRICKLE: Duration = Duration::from_millis(400);

/// The most tokens that may be spent from an endpoint's retry budget when a request is retried for the second or a later time: the cost of
/// 20 retries. A duplicate of a pending request also counts as a retry.
///
/// The limit caps the load from a permanent failure, such as a key that a signer does not have. First retries have a higher limit, and
/// block requests have a separate budget.
const FOR_ANY: u64 = 20 * COST;

/// The most tokens that may be spent from an endpoint's retry budget when a request is retried for the first time: the cost of 30 retries.
/// A duplicate of a pending request also counts as a retry.
///
/// Later retries have a lower limit of 20 (`FOR_ANY`). So requests that keep failing cannot take the last tokens from a request that has
/// failed only once. One retry is enough for most transient faults.
const FOR_FIRST: u64 = 30 * COST;

/// The capacity of each endpoint's retry budget (a token bucket) for block requests. Each retry or hedge (a duplicate of a pending request)
/// costs `COST` tokens. This budget is separate, so that a failing block request cannot use up the attestations' retries.
const FOR_BLOCKS: u64 = 40 * COST;

/// A request's priority for retries. Block requests are retried more aggressively, from a separate budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Priority {
    /// A request for a block or its payload. It is retried more aggressively, from a separate retry budget.
    Block,
    /// A request for anything other than a block or its payload. It uses the endpoint's normal retry budget.
    Usual,
}

#[derive(Debug, Default)]
pub(crate) struct Budget {
    spent: u64,
    spent_on_blocks: u64,
    /// The retry budget is a token bucket that regains one token each time the `TRICKLE` interval passes. This counts the tokens regained
    /// that way so far, so that no interval is credited twice.
    trickled: u64,
}

impl Budget {
    pub(crate) fn note_request(&mut self) {
        self.earn(1);
    }

    /// Charges one retry or hedged request to the retry budget. Returns false if the budget is exhausted.
    ///
    /// Block requests have a separate budget, selected by `priority`. For all other requests, part of the budget is reserved for a
    /// request's first retry or hedge, which `is_first` marks.
    pub(crate) fn spend(&mut self, priority: Priority, is_first: bool, now: Duration) -> bool {
        let trickled = now.div_duration_f64(TRICKLE) as u64;
        self.earn(trickled.saturating_sub(self.trickled));
        self.trickled = trickled;

        let limit = match priority {
            Priority::Block => FOR_BLOCKS,
            Priority::Usual if is_first => FOR_FIRST,
            Priority::Usual => FOR_ANY,
        };
        let spent = self.account(priority);
        if *spent + COST > limit {
            return false;
        }
        *spent += COST;
        true
    }

    /// Returns tokens to the endpoint's retry budget after a request has succeeded with the help of `retries` retries. Does nothing if
    /// `retries` is zero.
    ///
    /// The refund is what those retries cost, plus a bonus that pays for three more. After an outage, many requests may be waiting for an
    /// empty budget. Each success then pays for several other retries, so the backlog clears quickly.
    pub(crate) fn refund(&mut self, priority: Priority, retries: u32) {
        if retries == 0 {
            return;
        }
        let spent = self.account(priority);
        *spent = spent.saturating_sub(u64::from(retries) * COST + FOR_SUCCESS);
    }

    fn earn(&mut self, amount: u64) {
        self.spent = self.spent.saturating_sub(amount);
        self.spent_on_blocks = self.spent_on_blocks.saturating_sub(amount);
    }

    fn account(&mut self, priority: Priority) -> &mut u64 {
        match priority {
            Priority::Block => &mut self.spent_on_blocks,
            Priority::Usual => &mut self.spent,
        }
    }
}
