//! The chain constants and churn limits that determine how fast deposits, exits and withdrawals are processed.

use std::collections::BTreeMap;

use cluster::FULL_DEPOSIT;
use eth::{Address, Epoch, Fork, Spec};

/// One ETH in Gwei, which is `EFFECTIVE_BALANCE_INCREMENT` in the spec.
pub(super) const ETH: u64 = 1_000_000_000;

/// The maximum effective balance of a compounding validator, in Gwei (`MAX_EFFECTIVE_BALANCE_ELECTRA`).
pub(super) const MAX_STAKE: u64 = 2048 * ETH;

/// The last second of the year 9999. Times are capped at this, because a beacon node may report any epoch.
const LAST_TIME: u64 = 253_402_300_799;

/// The chain parameters needed to estimate queue waiting times and to build wallet transactions: the spec constants, the chain ID and the
/// deposit contract.
#[derive(Clone, Debug)]
pub(super) struct Rules {
    pub(super) spec: Spec,
    /// The preset's constants, overridden by any that a beacon node reported.
    constants: BTreeMap<String, String>,
    /// The chain ID that a beacon node reported. There is no default, because the built-in constants hold mainnet's ID, and a testnet
    /// transaction could end up on mainnet.
    pub(super) chain_id: Option<u64>,
    /// The deposit contract that a beacon node reported. There is no default, because the built-in constants hold mainnet's address, which
    /// is wrong on other networks.
    pub(super) deposit_contract: Option<Address>,
}

/// The churn limits: how much stake may be deposited, exited or consolidated per epoch, in Gwei.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Churn {
    pub(super) deposits: u64,
    pub(super) exits: u64,
    pub(super) consolidations: u64,
}

impl Rules {
    pub(super) fn new(spec: Spec) -> Rules {
        Rules { constants: spec.to_api(), spec, chain_id: None, deposit_contract: None }
    }

    pub(super) fn learn(&mut self, reported: BTreeMap<String, String>) {
        self.chain_id =
            reported.get("DEPOSIT_CHAIN_ID").and_then(|text| text.parse().ok()).filter(|id| *id > 0);
        self.deposit_contract = reported.get("DEPOSIT_CONTRACT_ADDRESS").and_then(|text| text.parse().ok());
        self.constants.extend(reported);
    }

    /// Looks up a constant by its name in the spec. The result is at least 1, so it is safe as a divisor.
    pub(super) fn number(&self, name: &str) -> u64 {
        self.constants.get(name).and_then(|text| text.parse().ok()).unwrap_or(1).max(1)
    }

    /// The churn limits of a chain with this active stake in Gwei.
    pub(super) fn churn(&self, stake: u64, epoch: Epoch) -> Churn {
        let part = |quotient| stake / self.number(quotient) / ETH * ETH;
        let least = self.number("MIN_PER_EPOCH_CHURN_LIMIT_ELECTRA");
        if self.spec.fork_at(epoch) >= Fork::Gloas {
            let exits = part("CHURN_LIMIT_QUOTIENT_GLOAS").max(least);
            let deposits = exits.min(self.number("MAX_PER_EPOCH_ACTIVATION_CHURN_LIMIT_GLOAS"));
            return Churn { deposits, exits, consolidations: part("CONSOLIDATION_CHURN_LIMIT_QUOTIENT") };
        }
        let all = part("CHURN_LIMIT_QUOTIENT").max(least);
        let capped = all.min(self.number("MAX_PER_EPOCH_ACTIVATION_EXIT_CHURN_LIMIT"));
        Churn { deposits: capped, exits: capped, consolidations: all - capped }
    }

    pub(super) fn takes_consolidations(&self, stake: u64, epoch: Epoch) -> bool {
        self.churn(stake, epoch).consolidations > FULL_DEPOSIT
    }

    /// Returns the epoch at which an activation or exit takes effect if the chain processes it in epoch `decided`.
    pub(super) fn in_effect(&self, decided: Epoch) -> Epoch {
        after(after(decided, 1), self.number("MAX_SEED_LOOKAHEAD"))
    }

    /// Returns the number of epochs from an exit until the stake becomes withdrawable.
    pub(super) fn withdrawal_delay(&self) -> u64 {
        self.number("MIN_VALIDATOR_WITHDRAWABILITY_DELAY")
    }

    /// Returns the number of epochs that one full withdrawal sweep over this many validators takes.
    pub(super) fn sweep_epochs(&self, validators: u64) -> u64 {
        validators.div_ceil(self.number("MAX_WITHDRAWALS_PER_PAYLOAD")).div_ceil(self.spec.slots_per_epoch)
    }

    /// The Unix time at which an epoch begins.
    pub(super) fn time(&self, epoch: Epoch) -> u64 {
        let ms = epoch.0.saturating_mul(self.spec.slots_per_epoch).saturating_mul(self.spec.slot_duration_ms);
        self.spec.genesis.genesis_time.saturating_add(ms / 1000).min(LAST_TIME)
    }
}

/// Adds `epochs` to `epoch`, saturating on overflow.
pub(super) fn after(epoch: Epoch, epochs: u64) -> Epoch {
    Epoch(epoch.0.saturating_add(epochs))
}

/// Sums the amounts, saturating on overflow because they come from a beacon node.
pub(super) fn sum(amounts: impl IntoIterator<Item = u64>) -> u64 {
    amounts.into_iter().fold(0, u64::saturating_add)
}
