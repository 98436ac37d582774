//! `phalanx validators`: shows the validators' status, and builds unsigned transactions for their owner's wallet.

mod list;
mod register;
mod wallet;

use std::process::ExitCode;

use staking::validator_status::Action;

use crate::arguments::Validators;

pub(crate) fn run(command: Validators) -> anyhow::Result<ExitCode> {
    match command {
        Validators::List(arguments) => list::list(&arguments),
        Validators::TopUp(it) => wallet::print(&it.wallet, Action::TopUp(it.amount.0), it.stake_goes_to),
        Validators::Compound(it) => wallet::print(&it, Action::Compound, None),
        Validators::Consolidate(it) => {
            wallet::print(&it.wallet, Action::Consolidate(it.into), it.stake_goes_to)
        }
        Validators::Withdraw(it) => wallet::print(&it.wallet, Action::Withdraw(it.amount.0), None),
        Validators::Exit(it) => wallet::print(&it, Action::Exit, None),
        Validators::Register(arguments) => register::print(&arguments),
    }?;
    Ok(ExitCode::SUCCESS)
}
