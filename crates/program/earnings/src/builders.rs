//! What each builder has promised and paid for the cluster's blocks.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::fees::Fee;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct BuilderTotals {
    pub name: String,
    pub blocks: usize,
    /// The blocks for which the chain took the bid from the builder's stake, and the sum of those bids.
    pub staked_blocks: usize,
    pub staked_gwei: i64,
    /// The blocks whose bid promised a payment inside the payload, which the chain does not enforce.
    pub promises: usize,
    pub broken_promises: usize,
    pub unchecked_promises: usize,
    pub promised_gwei: i64,
    pub promise_paid_gwei: i64,
}

impl BuilderTotals {
    fn add(&mut self, fee: &Fee) {
        self.blocks += 1;

        // A diverted bid has paid nothing, and the bid of a dropped payload may not have been taken.
        if let (Some(gwei @ 1..), Some(1..)) = (fee.bid_gwei, fee.paid_gwei) {
            self.staked_blocks += 1;
            self.staked_gwei = self.staked_gwei.saturating_add_unsigned(gwei);
        }

        if let Some(gwei @ 1..) = fee.promised_gwei {
            self.promises += 1;
            self.broken_promises += usize::from(fee.is_promise_broken());
            self.unchecked_promises += usize::from(fee.promise_paid_gwei.is_none());
            self.promised_gwei = self.promised_gwei.saturating_add_unsigned(gwei);
            self.promise_paid_gwei =
                self.promise_paid_gwei.saturating_add_unsigned(fee.promise_paid_gwei.unwrap_or(0));
        }
    }
}

/// Sums the fee checks by builder, sorted by name.
pub fn by_builder(fees: &[Fee]) -> Vec<BuilderTotals> {
    let mut builders: BTreeMap<&String, BuilderTotals> = BTreeMap::new();
    for fee in fees {
        if let Some(name) = &fee.builder {
            builders.entry(name).or_default().add(fee);
        }
    }
    builders.into_iter().map(|(name, totals)| BuilderTotals { name: name.clone(), ..totals }).collect()
}
