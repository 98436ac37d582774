//! `phalanx fee-recipient sign`: signs new builder registrations with this node's key shares, and writes them to a file for the other
//! operators.

use std::io::IsTerminal;
use std::path::Path;
use std::process::ExitCode;

use anyhow::bail;
use cluster::{GroupKey, Lock, OperatorName};
use custody::Consent;
use error_help::Explanation;
use eth::SignedValidatorRegistration;

use super::PartialRegistrations;
use super::review::{Change, Fees, Review};
use crate::arguments::FeeRecipientSign;
use crate::arguments::values::PathToWrite;
use crate::command::partials;
use crate::environment::runtime;
use crate::terminal;

/// Runs `phalanx fee-recipient sign`. Signs builder registrations that have the new fee recipient or gas limit with this node's key shares,
/// and writes the partial signatures to a file to pass to the other operators.
pub(crate) fn sign(arguments: &FeeRecipientSign) -> anyhow::Result<ExitCode> {
    let lock = arguments.node.lock()?;
    let fees = Fees::read(&arguments.node, &lock)?;
    let change = match &arguments.file {
        Some(path) => change_from_file(path, &lock)?,
        None => change_from_flags(arguments, &fees)?,
    };
    let is_address_typed = arguments.fee_recipient.is_some();
    let review = fees.review(&change, is_address_typed)?;
    let wanted: Vec<GroupKey> = change.messages.iter().map(|message| GroupKey(message.pubkey)).collect();
    let runtime = runtime()?;
    let signer = runtime.block_on(partials::signer(&arguments.node, &arguments.signing, &lock, &wanted))?;
    let default_name = format!("fee-recipients-share{}.json", signer.index());
    let how_to_name_another_file = "with --output";
    let path = PathToWrite::new_file(arguments.output.as_ref(), &default_name, how_to_name_another_file)?;
    confirm(&review, arguments.yes)?;
    let consent = Consent::given_by_operator(&change.messages);
    let index = signer.index();
    let signatures = runtime.block_on(signer.registrations(&consent))?;
    let signed = |(message, signature)| SignedValidatorRegistration { message, signature };
    let partial = PartialRegistrations {
        share_index: index.number(),
        fork_version: lock.definition.fork_version,
        registrations: change.messages.into_iter().zip(signatures).map(signed).collect(),
        fee_recipients_as_of: change.fee_recipients_as_of,
    };
    partials::write(&path, &partial)?;
    let operator = OperatorName::of_share(index.number());
    terminal::say(&format!("{}: signed by {operator}\n{}", path.display(), next_steps(&lock)))?;
    Ok(ExitCode::SUCCESS)
}

/// Returns the instructions for the operator's next step: pass the output file to the other operators for signing. The change applies once
/// a threshold of operators have signed.
fn next_steps(lock: &Lock) -> String {
    format!(
        "Send this file to the other operators, who sign it with `phalanx fee-recipient sign FILE`. Collect the files from {} \
         operators, then run `phalanx fee-recipient apply`",
        lock.definition.threshold
    )
}

/// Reads the builder registrations that another operator has signed with their key shares, so that this operator can sign the same fee
/// recipients and gas limits. The signatures in the file are ignored. Fails if the file is for another network.
fn change_from_file(path: &Path, lock: &Lock) -> anyhow::Result<Change> {
    let partial = PartialRegistrations::read(path)?;
    if partial.fork_version != lock.definition.fork_version {
        bail!("{}: these registrations are for a different network", path.display());
    }
    let messages = partial.registrations.iter().map(|registration| registration.message).collect();
    Ok(Change { messages, fee_recipients_as_of: partial.fee_recipients_as_of })
}

fn change_from_flags(arguments: &FeeRecipientSign, fees: &Fees<'_>) -> anyhow::Result<Change> {
    if arguments.fee_recipient.is_none() && arguments.gas_limit.is_none() {
        bail!(
            Explanation::new("there is nothing to change").help("add --fee-recipient, --gas-limit or both")
        );
    }
    if arguments.fee_recipient.is_some_and(|address| address.is_zero()) {
        bail!("--fee-recipient: no one controls the zero address, so the fees would be lost");
    }
    let named: Vec<GroupKey> = arguments.validator_public_keys.iter().copied().map(GroupKey).collect();
    fees.change(&named, arguments.fee_recipient, arguments.gas_limit.map(|gas| gas.0))
}

/// Shows the changes and prompts for confirmation. The prompt is skipped with `--yes`, or if there is no terminal. But reverting to a
/// previous fee recipient may be a mistake, so that change needs confirmation or `--yes` even without a terminal.
fn confirm(review: &Review, has_yes_flag: bool) -> anyhow::Result<()> {
    terminal::say(&review.text)?;
    review.warnings.iter().for_each(|warning| eprintln!("warning: {warning}"));
    let returns_to_previous_recipient = review.is_return;
    let needs_confirmation = returns_to_previous_recipient || std::io::stdin().is_terminal();
    if has_yes_flag || !needs_confirmation {
        return Ok(());
    }
    // Also print the changes to standard error, so that the operator sees them when the output is redirected.
    if !std::io::stdout().is_terminal() {
        eprintln!("{}", review.text);
    }
    terminal::confirm("Sign?", "yes")
}
