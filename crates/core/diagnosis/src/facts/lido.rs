//! What a running node knows about its Lido validators.

use eth::Version;

use crate::lido::{self, Payout, WrongFees};
use crate::validator_status::{Stage, ValidatorSummary};

/// The problems and pending deposits of a cluster's Lido validators. The default value describes a cluster without any.
#[derive(Clone, Debug, Default)]
pub struct LidoFacts {
    /// The Lido validators that have the wrong fee recipient, or `None` if there are none. Lido requires the fees to go to its execution
    /// layer rewards vault.
    ///
    /// Slashed and exited validators are ignored, because they propose no more blocks.
    pub wrong_fees: Option<WrongFees>,
    /// How many validators that withdraw to a Lido vault are awaiting a deposit.
    pub unfunded: usize,
    /// How many of the cluster's other validators, which do not withdraw to a Lido vault, are awaiting a deposit. The deposit advice
    /// differs if the cluster has both kinds.
    pub others_unfunded: usize,
}

impl LidoFacts {
    pub(crate) fn of(chain: Version, validators: &[ValidatorSummary]) -> LidoFacts {
        let payouts = validators.iter().filter(|one| one.stage < Stage::Slashed).filter_map(|one| {
            Some(Payout {
                key: one.key,
                withdrawal: one.withdrawal_address?,
                fee_recipient: one.fee_recipient,
            })
        });
        let all_unfunded =
            validators.iter().filter(|one| matches!(one.stage, Stage::Unpaid | Stage::Underpaid));
        let unfunded =
            all_unfunded.clone().filter(|one| one.withdrawal_address.is_some_and(lido::is_vault)).count();

        LidoFacts {
            wrong_fees: WrongFees::find(chain, payouts, validators.len()),
            unfunded,
            others_unfunded: all_unfunded.count() - unfunded,
        }
    }
}
