//! `phalanx slashing resume --slashed`: lets the node sign again after the operator has investigated a slashing. When one validator is
//! slashed, a safeguard called the brake stops signing for the cluster's other validators.

use std::collections::BTreeSet;
use std::process::ExitCode;

use anyhow::bail;
use cluster::words::count;
use error_help::Explanation;
use eth::ValidatorIndex;

use crate::arguments::SlashingResume;
use crate::arguments::values::IndexOrAll;
use crate::terminal;

/// The maximum number of validators listed in one message.
const NAMED: usize = 10;

pub(super) fn release(arguments: &SlashingResume) -> anyhow::Result<ExitCode> {
    let data = arguments.node.data();
    let mut record = store::brake::read(&data)?;
    let open: BTreeSet<ValidatorIndex> = record.open().collect();
    if record.slashed.is_empty() {
        bail!(
            Explanation::new(format!(
                "{} lists no slashed validators, so there is no slashing brake to release",
                data.path(store::names::BRAKE).display()
            ))
            .help("If `phalanx status` shows the brake as engaged, the node cannot write that file: check its log")
        );
    }
    if open.is_empty() && arguments.slashed == [IndexOrAll(None)] {
        terminal::say("All slashings recorded by this node have already been acknowledged.")?;
        return Ok(ExitCode::SUCCESS);
    }
    for named in &arguments.slashed {
        let IndexOrAll(Some(index)) = *named else {
            record.acknowledged.extend(&open);
            continue;
        };
        if !record.slashed.contains(&index) {
            bail!(
                "this node has no record of validator {index} being slashed, only of {}",
                list(&record.slashed)
            );
        }
        record.acknowledged.insert(index);
    }
    if !arguments.yes {
        eprintln!(
            "Whatever got this validator slashed probably has the other validators' keys too. If it is still signing, THE OTHER \
             VALIDATORS WILL BE SLASHED as soon as the cluster resumes signing."
        );
        terminal::confirm("Have you found the cause and permanently stopped it?", "stopped")?;
    }
    let left: BTreeSet<ValidatorIndex> = record.open().collect();
    store::brake::write_acknowledged(&data, record.acknowledged)?;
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

fn list(validators: &BTreeSet<ValidatorIndex>) -> String {
    let named: Vec<String> = validators.iter().take(NAMED).map(ToString::to_string).collect();
    match validators.len().saturating_sub(NAMED) {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}
