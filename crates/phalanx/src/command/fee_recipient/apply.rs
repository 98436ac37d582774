//! `phalanx fee-recipient apply`: combines the operators' partially signed validator registrations, and saves the result so that the node
//! uses the new fee recipients and gas limits.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::bail;
use cluster::{GroupKey, Lock};
use error_help::Explanation;
use eth::{PublicKeyBytes, Root, SignedValidatorRegistration, ValidatorRegistration};
use signer::KeyTable;
use store::{cluster_files, fees};

use super::PartialRegistrations;
use super::changes::{require_kept_recipients, require_sound};
use super::holding::Holding;
use crate::arguments::FeeRecipientApply;
use crate::command::lido::Payouts;
use crate::command::partials::{self, Gathered};
use crate::terminal;

/// Combines the operators' partial signatures, from the files that `phalanx fee-recipient sign` wrote, into fully signed builder
/// registrations. Writes these to the node's overrides file.
pub(crate) fn apply(arguments: &FeeRecipientApply) -> anyhow::Result<ExitCode> {
    let lock = arguments.node.lock()?;
    let keys = cluster_files::key_table(&lock, &arguments.node.lock_file)?;
    let (gathered, as_of) = gather(&arguments.files, &keys, &lock)?;
    let registrations = complete(&lock, &keys, gathered)?;
    let messages: Vec<_> = registrations.iter().map(|one| one.message).collect();
    require_sound(&messages, store::clock::unix_now())?;
    let path = arguments.node.overrides();
    let before = Holding::read(&lock, &keys, path.clone())?;
    if let Some((message, known)) =
        setup::suggestion::warnings::first_outdated(&messages, &before.registrations)
    {
        bail!(
            "nothing was changed: the change for {} is not newer than the current registration (fee recipient {}, gas limit {}). Start \
             over with `phalanx fee-recipient sign` on a node where `phalanx fee-recipient list` shows those values",
            message.pubkey,
            known.fee_recipient,
            known.gas_limit
        );
    }
    // The fee recipient may have changed since the operators signed.
    let data = arguments.node.data();
    require_kept_recipients(&messages, &as_of, &before, &fees::last_paid(&data))?;
    fees::add(&path, &registrations)?;
    let after = Holding::read(&lock, &keys, path.clone())?;
    if let Some(message) = messages.iter().find(|message| after.of(message) != Some(message)) {
        bail!(
            Explanation::new(format!(
                "{}: the change for {} has no effect, because the file has a newer entry for that validator",
                path.display(),
                message.pubkey
            ))
            .help(
                "If `phalanx fee-recipient list` warns about that entry, remove it and apply the change again"
            )
        );
    }
    for SignedValidatorRegistration { message, .. } in &registrations {
        terminal::say(&format!(
            "{}: fee recipient {}, gas limit {}",
            message.pubkey, message.fee_recipient, message.gas_limit
        ))?;
    }
    terminal::say(&format!(
        "Updated {}. A running node will load it within seconds and share it with the other Phalanx nodes",
        path.display()
    ))?;
    terminal::warn(Payouts::read(&lock, &arguments.node.lock_file, &path).warnings());
    Ok(ExitCode::SUCCESS)
}

/// Reads the operators' files of partially signed builder registrations, and verifies every signature. Returns the partial signatures,
/// grouped by registration.
///
/// The second result is for changes of only the gas limit. Such a change copies each validator's fee recipient from an older registration,
/// and the result has that registration's timestamp. If the files give different timestamps for a validator, the earliest is returned. The
/// caller must check that no later registration has changed the fee recipient.
fn gather(
    files: &[PathBuf],
    keys: &KeyTable,
    lock: &Lock,
) -> anyhow::Result<(Gathered<ValidatorRegistration>, BTreeMap<PublicKeyBytes, u64>)> {
    let mut gathered = Gathered::new();
    let mut as_of = BTreeMap::new();
    for path in files {
        let partial = PartialRegistrations::read(path)?;
        let signed = partial.registrations.iter().map(|signed| (signed.message, signed.signature)).collect();
        let from = (path.as_path(), partial.share_index);
        partials::gather(&mut gathered, from, signed, keys, |message| to_sign(message, lock))?;
        for (key, time) in partial.fee_recipients_as_of {
            let earliest = as_of.entry(key).or_insert(time);
            *earliest = time.min(*earliest);
        }
    }
    Ok((gathered, as_of))
}

fn to_sign(message: &ValidatorRegistration, lock: &Lock) -> (GroupKey, Root) {
    (GroupKey(message.pubkey), fees::root(message, lock.definition.fork_version))
}

fn complete(
    lock: &Lock,
    keys: &KeyTable,
    gathered: Gathered<ValidatorRegistration>,
) -> anyhow::Result<Vec<SignedValidatorRegistration>> {
    for (message, partials) in &gathered {
        if let Some(missing) = partials::missing(partials, lock.definition.threshold as usize) {
            bail!(
                Explanation::new(format!(
                    "nothing was changed: {} with fee recipient {}: {missing}",
                    message.pubkey, message.fee_recipient
                ))
                .help("send one of these files to the other operators, who sign it with `phalanx fee-recipient sign FILE`")
            );
        }
    }
    let complete = partials::combine(gathered, keys, |message| to_sign(message, lock))?;
    let signed = |(message, signature)| SignedValidatorRegistration { message, signature };
    Ok(complete.into_iter().map(signed).collect())
}
