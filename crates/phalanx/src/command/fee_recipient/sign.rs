//! `phalanx fee-recipient sign`.

use std::collections::BTreeMap;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::bail;
use cluster::create::DEFAULT_GAS_LIMIT;
use cluster::{GroupKey, Lock, OperatorName};
use eth::{PublicKeyBytes, SignedValidatorRegistration, ValidatorRegistration};
use store::{cluster_files, fees};

use super::PartialRegistrations;
use super::changes::{first_return, in_words, require_kept_recipients, require_sound};
use super::holding::Holding;
use crate::arguments::{FeeRecipientSign, GAS_LIMITS};
use crate::command::cluster_files::runtime;
use crate::command::partials;
use crate::terminal;

/// What is to be signed. It must be the same at all operators.
struct Change {
    messages: Vec<ValidatorRegistration>,
    /// See [`PartialRegistrations::fee_recipients_as_of`].
    fee_recipients_as_of: BTreeMap<PublicKeyBytes, u64>,
}

/// Signs registrations with this node's shares and writes the file for the other operators.
pub(crate) fn sign(arguments: &FeeRecipientSign) -> anyhow::Result<ExitCode> {
    let lock = arguments.node.lock()?;
    let keys = cluster_files::key_table(&lock, &arguments.node.lock_file)?;
    let holding = Holding::read(&lock, &keys, arguments.node.overrides())?;
    holding.warn();
    let change = match &arguments.file {
        Some(path) => from_file(path, &lock)?,
        None => from_flags(arguments, &holding)?,
    };
    require_sound(&change.messages, store::clock::unix_now())?;
    let ledger = arguments.node.ledger();
    let paid = fees::last_paid(&ledger);
    require_kept_recipients(&change.messages, &change.fee_recipients_as_of, &holding, &paid)?;
    // An operator that names the address means it.
    let returning =
        first_return(&change.messages, &lock, &holding, &paid).filter(|_| arguments.fee_recipient.is_none());
    let wanted: Vec<GroupKey> = change.messages.iter().map(|message| GroupKey(message.pubkey)).collect();
    let runtime = runtime()?;
    for message in &change.messages {
        let gas_limit = message.gas_limit;
        if gas_limit != holding.known(message.pubkey)?.gas_limit && !GAS_LIMITS.contains(&gas_limit) {
            bail!(
                "no network has a gas limit of {gas_limit}: begin again with --gas-limit in gas, such as {DEFAULT_GAS_LIMIT}"
            );
        }
    }
    let signer = runtime.block_on(partials::signer(&arguments.node, &arguments.signing, &lock, &wanted))?;
    confirm(&change.messages, &holding, returning, arguments.yes)?;
    let (index, signatures) = (signer.index(), runtime.block_on(signer.registrations(&change.messages))?);
    let signed = |(message, signature)| SignedValidatorRegistration { message, signature };
    let partial = PartialRegistrations {
        share_index: index.number(),
        fork_version: lock.definition.fork_version,
        registrations: change.messages.into_iter().zip(signatures).map(signed).collect(),
        fee_recipients_as_of: change.fee_recipients_as_of,
    };
    let path = arguments.output.clone();
    let path = path.unwrap_or_else(|| PathBuf::from(format!("fee-recipients-share{index}.json")));
    partials::write_new(&path, &partial)?;
    terminal::say(&format!(
        "{}: signed by {}\nThe other operators sign the same with this file: `phalanx fee-recipient sign FILE`. Files \
         of {} operators make the change complete: `phalanx fee-recipient apply`",
        path.display(),
        OperatorName::of_share(index.number()),
        lock.definition.threshold
    ))?;
    Ok(ExitCode::SUCCESS)
}

fn from_file(path: &Path, lock: &Lock) -> anyhow::Result<Change> {
    let others = PartialRegistrations::read(path)?;
    if others.fork_version != lock.definition.fork_version {
        bail!("{}: these registrations are for another network than the cluster's", path.display());
    }
    let messages = others.registrations.iter().map(|registration| registration.message).collect();
    Ok(Change { messages, fee_recipients_as_of: others.fee_recipients_as_of })
}

fn from_flags(arguments: &FeeRecipientSign, holding: &Holding) -> anyhow::Result<Change> {
    if arguments.fee_recipient.is_none() && arguments.gas_limit.is_none() {
        bail!("there is nothing to change: add --fee-recipient, --gas-limit or both");
    }
    if arguments.fee_recipient.is_some_and(|address| address.is_zero()) {
        bail!("--fee-recipient: no one controls the zero address, so the fees would be lost");
    }
    if arguments.gas_limit == Some(DEFAULT_GAS_LIMIT) {
        eprintln!(
            "note: {DEFAULT_GAS_LIMIT} is the default, which from Gloas on follows the network's gas limit schedule. Any other \
             value holds as it is"
        );
    }
    let wanted: Vec<GroupKey> = match arguments.all {
        true => holding.registrations.keys().copied().collect(),
        false => arguments.validator_public_keys.iter().map(|key| GroupKey(*key)).collect(),
    };
    let now = store::clock::unix_now();
    let mut change = Change { messages: Vec::new(), fee_recipients_as_of: BTreeMap::new() };
    for key in wanted {
        let known = holding.known(key.0)?;
        change.messages.push(ValidatorRegistration {
            fee_recipient: arguments.fee_recipient.unwrap_or(known.fee_recipient),
            gas_limit: arguments.gas_limit.unwrap_or(known.gas_limit),
            // The newest one counts, also if the clock of an earlier signer was a little ahead.
            timestamp: now.max(known.timestamp.saturating_add(1)),
            pubkey: key.0,
        });
        if arguments.fee_recipient.is_none() {
            change.fee_recipients_as_of.insert(key.0, known.timestamp);
        }
    }
    Ok(change)
}

/// Shows what changes, and asks if there is a terminal. A return to a former fee recipient needs an answer or `--yes`.
fn confirm(
    messages: &[ValidatorRegistration],
    holding: &Holding,
    returning: Option<&ValidatorRegistration>,
    is_confirmed: bool,
) -> anyhow::Result<()> {
    let pair = |new: &ValidatorRegistration| Ok((holding.known(new.pubkey)?, *new));
    let changes = in_words(&messages.iter().map(pair).collect::<anyhow::Result<Vec<_>>>()?);
    terminal::say(&changes)?;
    if let Some((message, _)) = holding.first_outdated(messages) {
        eprintln!(
            "warning: a later registration of {} holds already, so this change cannot be applied",
            message.pubkey
        );
    }
    if let Some(ValidatorRegistration { pubkey, fee_recipient, .. }) = returning {
        eprintln!(
            "warning: besides the gas limit, this takes the fees of {pubkey} back to the former address {fee_recipient}. Ask \
             the operator who began it whether that is meant"
        );
    }
    if is_confirmed || (returning.is_none() && !std::io::stdin().is_terminal()) {
        return Ok(());
    }
    // The operator has to see the changes also when the output goes to a file.
    if !std::io::stdout().is_terminal() {
        eprintln!("{changes}");
    }
    terminal::confirm("Sign?", "yes")
}
