//! Limits the repetitions to about a tenth of a party's requests, like gRPC's retry throttling.

use std::time::Duration;

/// What a repetition costs. Each new request earns 1.
const COST: u64 = 10;

/// What a repetition earns by bringing the answer. Without that, the requests that fail twice behind a balancer with a dead replica
/// would use up the budget, although repeating helps there.
const FOR_SUCCESS: u64 = 3 * COST;

/// The time in which a quiet party earns 1. With one validator, the requests alone would take days to refill the budget.
const TRICKLE: Duration = Duration::from_millis(400);

/// So much may be spent when a request fails again and again. A key that is gone for good takes no more.
const FOR_ANY: u64 = 20 * COST;

/// So much for the first repetition of a request, which ends most lapses.
const FOR_FIRST: u64 = 30 * COST;

/// The reserve for blocks. It is an account of its own, so that a lost block leaves no debt for the attestations.
const FOR_BLOCKS: u64 = 40 * COST;

/// What the loss of an answer costs.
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
    /// How much has trickled in since the start.
    trickled: u64,
}

impl Budget {
    pub(crate) fn note_request(&mut self) {
        self.earn(1);
    }

    /// Pays for a repetition, if the budget allows one.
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

    /// Repetitions that end with the answer were no waste. So a party that has recovered soon gets all that is waiting.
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
