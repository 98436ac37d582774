//! Limits retries and hedges to about a tenth of an endpoint's requests, like gRPC's retry throttling.

use std::time::Duration;

/// How many tokens a retry or hedge (a duplicate of a pending request) takes from the endpoint's retry budget, a token bucket. Each new
/// request earns one token, so ten requests pay for one retry.
const COST: u64 = 10;

/// The bonus that the retry budget (a token bucket) earns when a retry or hedged request succeeds, on top of a refund of the tokens spent.
/// Behind a load balancer with a dead replica, it is normal for a request to fail twice before it succeeds. Without the bonus, those
/// retries would exhaust the budget.
const FOR_SUCCESS: u64 = 3 * COST;

/// The retry budget, a token bucket, regains one token per this interval. Each new request also earns a token. But a node with one
/// validator sends so few requests that they alone would take days to refill the bucket.
const TRICKLE: Duration = Duration::from_millis(400);

/// How many tokens of an endpoint's retry budget (a token bucket) any retry may use: enough for 20 retries. Beyond that, only a request's
/// first retry is allowed, up to `FOR_FIRST`. A duplicate of a pending request counts as a retry.
///
/// This caps the load from a permanent failure, such as a key that a signer does not have.
const FOR_ANY: u64 = 20 * COST;

/// How many tokens of an endpoint's retry budget (a token bucket) may be used by requests' first retries: enough for 30 retries at `COST`
/// tokens each. A duplicate of a pending request counts as a retry.
///
/// Second and later retries stop at the lower limit `FOR_ANY`. That keeps a reserve for first retries, which are enough for most transient
/// faults.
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

    /// Gives back the retry budget that a request spent on its `retries`, plus a bonus (`FOR_SUCCESS`), after it has finally succeeded. So
    /// once an endpoint recovers, all waiting requests can soon be retried. Does nothing if `retries` is zero.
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
