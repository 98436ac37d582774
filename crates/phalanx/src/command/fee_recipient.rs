//! `phalanx fee-recipient sign|apply|list`: changes fee recipients and gas limits from files that the operators exchange.

mod after_edit;
mod apply;
mod changes;
mod file;
mod holding;
mod kept_recipients;
mod sign;

use std::process::ExitCode;

use eth::ValidatorRegistration;
use store::cluster_files;

use crate::arguments::FeeRecipientList;
use crate::terminal;
use holding::Holding;

pub(super) use after_edit::report_after_edit;
pub(crate) use apply::apply;
pub(super) use holding::overrides_file;
pub(crate) use sign::sign;

/// Prints a line for each validator.
pub(crate) fn list(arguments: &FeeRecipientList) -> anyhow::Result<ExitCode> {
    let lock = cluster_files::load_lock(&arguments.lock_file)?;
    let keys = cluster_files::key_table(&lock, &arguments.lock_file)?;
    let holding =
        Holding::read(&lock, &keys, overrides_file(&arguments.lock_file, arguments.overrides_file.as_ref()))?;
    holding.warn();
    for (key, registration) in holding.registrations {
        let ValidatorRegistration { fee_recipient, gas_limit, .. } = registration;
        terminal::say(&format!("{key} {fee_recipient} gas limit {gas_limit}"))?;
    }
    Ok(ExitCode::SUCCESS)
}
