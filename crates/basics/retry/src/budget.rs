//! Limits retries and hedges to about a tenth of an endpoint's requests, like gRPC's retry throttling.

use std::time::Duration;

/// The cost of one retry or hedge, in tokens. Each new request earns one token.
const COST: u64 = 10;

/// The extra tokens that the retry budget earns when a retry or hedged request succeeds. Behind a load balancer with a dead replica, a
/// request may fail twice before a retry succeeds. Without this bonus, such requests would exhaust the budget.
const FOR_SUCCESS: u64 = 3 * COST;

/// The interval at which the retry budget, a token bucket, regains one token even if the endpoint is idle. Each new request also earns a
/// token, but with one validator that alone would take days to refill the bucket.
const TRICKLE: Duration = Duration::from_millis(400);

/// The retry budget's limit for a request's second and later retries or hedges.
///
/// Each retry or hedge adds `COST` tokens to the endpoint's debt, which shrinks with time and new requests. The attempt is denied if it
/// would take the debt above this limit. This caps the cost of a permanent failure, such as a key that a signer does not have. First
/// retries use `FOR_FIRST` instead.
const FOR_ANY: u64 = 20 * COST;

/// The retry budget's limit for a request's first retry or hedge. The attempt is denied if it would take the endpoint's token debt above
/// this limit.
///
/// This is higher than the limit for later attempts (`FOR_ANY`), so that some budget is reserved for first retries. One retry is enough for
/// most transient faults.
const FOR_FIRST: u64 = 30 * COST;

/// The token limit for retries and hedges of block requests. Their tokens are counted separately, so that a lost block does not drain the
/// attestations' retry budget.
const FOR_BLOCKS: u64 = 40 * COST;

/// A request's priority for retries. Block requests are retried more aggressively, from a separate budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Priority {
    /// A block, or its payload.
    Block,
    /// Any duty other than a block or its payload.
    Usual,
}

#[derive(Debug, Default)]
pub(crate) struct Budget {
    spent: u64,
    spent_on_blocks: u64,
    /// The total number of retry tokens credited so far for elapsed time, at one per `TRICKLE` interval.
    trickled: u64,
}

impl Budget {
    pub(crate) fn note_request(&mut self) {
        self.earn(1);
    }

    /// Charges the budget for one retry or hedge. Returns false if the budget does not allow it.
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

    /// Returns the tokens spent on `retries` to the budget, plus `FOR_SUCCESS` extra tokens, after the request has finally succeeded. So
    /// once an endpoint recovers, all waiting requests can soon be retried.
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
