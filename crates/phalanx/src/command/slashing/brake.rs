//! `phalanx slashing resume --slashed`: the operator has looked into a slashing, and releases the brake.

use std::collections::BTreeSet;
use std::process::ExitCode;

use anyhow::bail;
use cluster::words::count;
use eth::ValidatorIndex;
use remedy::Explanation;

use crate::arguments::SlashingResume;
use crate::arguments::values::IndexOrAll;
use crate::terminal;

/// How many validators a message names.
const NAMED: usize = 10;

pub(super) fn release(arguments: &SlashingResume) -> anyhow::Result<ExitCode> {
    let data = arguments.node.data();
    let mut record = store::brake::read(&data)?;
    let open: BTreeSet<ValidatorIndex> = record.open().collect();
    if record.slashed.is_empty() {
        bail!(
            Explanation::new(format!(
                "{} names no slashed validator, so there is no brake to release",
                data.path(store::names::BRAKE).display()
            ))
            .help("If `phalanx status` shows one, the node cannot write that file: see its log")
        );
    }
    if open.is_empty() && arguments.slashed == [IndexOrAll(None)] {
        terminal::say("Every slashing that this node has stored is acknowledged already.")?;
        return Ok(ExitCode::SUCCESS);
    }
    for named in &arguments.slashed {
        let IndexOrAll(Some(index)) = *named else {
            record.acknowledged.extend(&open);
            continue;
        };
        if !record.slashed.contains(&index) {
            bail!(
                "this node has not stored a slashing of validator {index}, only of {}",
                list(&record.slashed)
            );
        }
        record.acknowledged.insert(index);
    }
    if !arguments.yes {
        eprintln!(
            "Whatever got a validator slashed probably has the keys of the others too. If it still signs, THE OTHERS ARE SLASHED as soon \
             as the cluster signs again."
        );
        terminal::confirm("Have you found it, and stopped it for good?", "stopped")?;
    }
    let left: BTreeSet<ValidatorIndex> = record.open().collect();
    store::brake::write_acknowledged(&data, record.acknowledged)?;
    terminal::say(&if left.is_empty() {
        "The brake of this node is released. The cluster signs again when a threshold of operators has done this.".to_owned()
    } else {
        format!("The brake still holds for {}: {}.", count(left.len(), "slashed validator"), list(&left))
    })?;
    Ok(ExitCode::SUCCESS)
}

fn list(validators: &BTreeSet<ValidatorIndex>) -> String {
    let named: Vec<String> = validators.iter().take(NAMED).map(ToString::to_string).collect();
    match validators.len().saturating_sub(NAMED) {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}
