//! Limits retries and hedges to about a tenth of an endpoint's requests, like gRPC's retry throttling.

use std::time::Duration;

/// The cost of one retry or hedge, in tokens. Each new request earns one token.
const COST: u64 = 10;

/// The bonus, in tokens, for a retry or hedge that gets the response. Without it, requests that fail twice behind a load balancer with a
/// dead replica would exhaust the budget, even though retrying helps there.
const FOR_SUCCESS: u64 = 3 * COST;

/// The budget earns one token per interval, even when the endpoint is idle. With one validator, requests alone would take days to refill
/// it.
const TRICKLE: Duration = Duration::from_millis(400);

/// The spending limit for requests that fail repeatedly. A permanently missing key cannot use up more than this.
const FOR_ANY: u64 = 20 * COST;

/// The higher spending limit for a request's first retry or hedge, which is enough for most transient faults.
const FOR_FIRST: u64 = 30 * COST;

/// The spending limit for block requests. They have a separate account, so that a lost block does not drain the attestations' budget.
const FOR_BLOCKS: u64 = 40 * COST;

/// How costly it is to lose a request's response. Block requests are retried more aggressively, from a separate budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Priority {
    /// A block, or its payload.
    Block,
    /// Any other duty.
    Usual,
}

#[derive(Debug, Default)]
pub(crate) struct Budget {
    spent: u64,
    spent_on_blocks: u64,
    /// The total number of tokens earned through elapsed time.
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

    /// Refunds the retries of a request that finally succeeded, plus a bonus. An endpoint that has recovered thus soon gets all waiting
    /// requests.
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
