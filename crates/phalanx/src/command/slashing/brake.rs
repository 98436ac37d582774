//! `phalanx slashing resume --slashed` and `--second-signer`: release the brake, which stops signing for all validators when one is slashed
//! or has a second signer. The latter also releases the validators that the doppelganger check has barred.

use std::collections::BTreeSet;
use std::process::ExitCode;

use anyhow::bail;
use cluster::words::count;
use error_help::Explanation;
use eth::{Slot, ValidatorIndex};
use slashing::BrakeRecord;
use store::chain_file::ChainFile;
use store::clock::Clock;
use store::ledger_setup;

use crate::arguments::values::IndexOrAll;
use crate::arguments::{NodeFiles, SlashingResume};
use crate::terminal;

/// The maximum number of validators listed in one message.
const NAMED: usize = 10;

pub(super) fn release(arguments: &SlashingResume) -> anyhow::Result<ExitCode> {
    let data = arguments.node.data();
    let mut record = store::brake::read(&data)?;
    // An engaged brake is released on its own, because a barred validator may have been handed over.
    if arguments.second_signer && !record.is_engaged() && release_barred(arguments, &mut record)? {
        return Ok(ExitCode::SUCCESS);
    }

    let open: BTreeSet<ValidatorIndex> = record.open().collect();
    if record.slashed.is_empty() && record.evidence.is_empty() {
        bail!(
            Explanation::new(format!(
                "{} lists no slashing and no second signer, so there is no slashing brake to release",
                data.path(store::names::BRAKE).display()
            ))
            .help("If `phalanx status` shows the brake as engaged, the node cannot write that file: check its log")
            .help("If the doppelganger check is running, it needs no release, and ends after two quiet epochs")
        );
    }
    let evidence = record.open_evidence().last();
    if !record.is_engaged() && arguments.slashed.iter().all(|named| named.0.is_none()) {
        terminal::say("Everything that engaged this node's slashing brake has already been acknowledged.")?;
        return Ok(ExitCode::SUCCESS);
    }
    for named in &arguments.slashed {
        let IndexOrAll(Some(index)) = *named else {
            record.acknowledged.extend(&open);
            continue;
        };
        if record.slashed.is_empty() {
            bail!(
                Explanation::new(format!("this node has no record of validator {index} being slashed"))
                    .help("If `phalanx status` reports a second signer, use --second-signer")
            );
        }
        if !record.slashed.contains(&index) {
            bail!(
                "this node has no record of validator {index} being slashed, only of {}",
                list(&record.slashed)
            );
        }
        record.acknowledged.insert(index);
    }
    if !arguments.yes {
        match evidence.filter(|_| arguments.slashed.is_empty() || open.is_empty()) {
            Some(evidence) => eprintln!(
                "The chain has {evidence}. If its signer is still running, THE VALIDATORS CAN BE SLASHED as soon as the cluster resumes \
                 signing."
            ),
            None => eprintln!(
                "Whatever got this validator slashed probably has the other validators' keys too. If it is still signing, THE OTHER \
                 VALIDATORS WILL BE SLASHED as soon as the cluster resumes signing."
            ),
        }
        terminal::confirm("Have you found the cause and permanently stopped it?", "stopped")?;
    }

    // The signer's last messages may not have been found yet, and must not engage the brake again.
    let last_found = record.evidence.last().map(|evidence| evidence.slot);
    record.acknowledged_until = record.acknowledged_until.max(last_found).max(current_slot(&arguments.node));

    let left: BTreeSet<ValidatorIndex> = record.open().collect();
    store::brake::write_acknowledged(&data, &record)?;
    terminal::say(&if left.is_empty() {
        "Slashing brake released on this node. The cluster will resume signing once enough operators have done the same.".to_owned()
    } else {
        format!(
            "The slashing brake is still engaged for {}: {}.",
            count(left.len(), "slashed validator"),
            list(&left)
        )
    })?;
    Ok(ExitCode::SUCCESS)
}

/// Returns false if no validator is barred.
fn release_barred(arguments: &SlashingResume, record: &mut BrakeRecord) -> anyhow::Result<bool> {
    let data = arguments.node.data();
    let barred = ledger_setup::barred_validators(&data);
    if barred.is_empty() {
        return Ok(false);
    }

    let validators = count(barred.len(), "validator");
    if !arguments.yes {
        eprintln!(
            "Another client has attested for {validators}: {}. If it ever runs again, for example because a validator was handed over, \
             THE VALIDATORS CAN BE SLASHED.",
            list(&barred)
        );
        terminal::confirm("Have you permanently stopped that client?", "stopped")?;
    }

    // A running node reads the first file, and a starting one the second.
    record.bars_released_in = current_slot(&arguments.node);
    store::brake::write_acknowledged(&data, record)?;
    ledger_setup::release_barred_validators(&data)?;
    if record.bars_released_in.is_none() {
        terminal::say(
            "A running node cannot learn of this release, because the chain's settings are unreadable. Restart it.",
        )?;
    }
    terminal::say(&format!(
        "Released {validators} on this node. Signing starts after a new doppelganger check, once enough operators have done the same."
    ))?;
    Ok(true)
}

/// `None` if the node has not stored the chain's constants.
fn current_slot(node: &NodeFiles) -> Option<Slot> {
    let network = node.lock().ok()?.definition.fork_version;
    let spec = ChainFile::of(&node.data()).known(network).ok()??.spec;
    Some(spec.slot_at_ns(Clock::new(spec.genesis.genesis_time).now().0))
}

fn list(validators: &BTreeSet<impl ToString>) -> String {
    let named: Vec<String> = validators.iter().take(NAMED).map(ToString::to_string).collect();
    match validators.len().saturating_sub(NAMED) {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}
