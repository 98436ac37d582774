//! Stands in for the block search if no beacon node serves it. A validator that nobody runs is penalised in every epoch, with or without
//! finality, so its balance falls.

use std::collections::BTreeMap;

use cluster::GroupKey;
use eth::Epoch;

/// The balances of some of the cluster's active validators, in Gwei.
pub type Balances = BTreeMap<GroupKey, u64>;

/// One fall is too few, because it may be a withdrawal.
const FALLS: u64 = 2;

/// The latest balances of each recent epoch.
#[derive(Debug, Default)]
pub(crate) struct BalanceHistory(BTreeMap<Epoch, Balances>);

impl BalanceHistory {
    pub(crate) fn note(&mut self, now: Epoch, balances: Balances) {
        // The node's own sync committee messages resume then, and raise the balances again.
        if self.shows_no_signer(now) {
            return;
        }

        self.0.insert(now, balances);
        self.0.retain(|epoch, _| epoch.0.saturating_add(FALLS) >= now.0);
    }

    /// Whether each validator that is known throughout has lost ETH in this epoch and in the one before.
    pub(crate) fn shows_no_signer(&self, now: Epoch) -> bool {
        let Some((first, latest)) = now.0.checked_sub(FALLS).zip(self.0.get(&now)) else { return false };
        let history = |key| -> Option<Vec<u64>> {
            (first..=now.0).map(|epoch| self.0.get(&Epoch(epoch))?.get(key).copied()).collect()
        };

        let mut histories = latest.keys().filter_map(history).peekable();
        histories.peek().is_some()
            && histories.all(|gwei| gwei.is_sorted_by(|earlier, later| earlier > later))
    }
}
