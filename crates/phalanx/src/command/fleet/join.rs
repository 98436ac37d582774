//! `phalanx fleet join`: joins several running clusters as a new operator, with one invitation (a secret join string) per cluster.
//!
//! Runs `phalanx up` twice for each cluster. The first run gets the verification code, a fingerprint that the operators compare. The second
//! creates the key shares.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::ExitCode;

use anyhow::ensure;
use cluster::words::count;
use error_help::Explanation;
use serde_json::Value;
use store::names;

use super::rows::{self, Level, Row};
use super::{fronts, newcomers};
use crate::command::up::until::{self, Until};
use crate::fleet::Fleet;
use crate::terminal;

/// The maximum number of clusters for which `phalanx fleet join` computes the verification code at the same time. The operators compare
/// this code (the "number") before they admit a new operator. Computing one code takes 128 MiB.
const NUMBERS_AT_ONCE: usize = 4;

pub(super) fn join(fleet_dir: &Path, file: &Path, given: Option<&str>) -> anyhow::Result<ExitCode> {
    let fleet = Fleet::open(fleet_dir)?;
    let invitations = newcomers::read_invitations(file)?;
    let up = |name: &str, until: Until, number: Option<&str>| -> anyhow::Result<Value> {
        fleet.admit(name)?;
        let words: Vec<_> = ["up".into()]
            .into_iter()
            .chain(number.map(|number| format!("--accept-terms={number}").into()))
            .collect();
        let mut command = fronts::command_at(&fleet.member(name), &words)?;
        command.env(until::VARIABLE, until.word());

        fronts::follow(
            command,
            &invitations[name],
            // A ceremony can wait for hours, and its warnings say why.
            |warning| {
                if until == Until::Keys {
                    terminal::warn([format!("{name}: {warning}")]);
                }
            },
        )
    };
    let mut rows = Vec::new();
    let mut numbers = BTreeMap::new();
    let has_node = |name: &&String| {
        let directory = fleet.member(name).directory;
        directory.join(names::LOCK).exists() && !directory.join(names::SET_UP).exists()
    };
    let (there, joining): (Vec<&String>, Vec<&String>) = invitations.keys().partition(has_node);
    let help = "If that node joined with this invitation, start its service. If it belongs to a different cluster, rename this cluster in the \
         invitations file";
    rows.extend(
        there
            .into_iter()
            .map(|name| (name.clone(), Row::new(Level::Poor, "Node already exists", vec![help.to_owned()]))),
    );

    eprintln!("Contacting the inviting nodes for {}.", count(joining.len(), "cluster"));
    for (name, met) in fronts::at_once(&joining, NUMBERS_AT_ONCE, |name| up(name, Until::Number, None)) {
        match met.and_then(|result| params_and_number(name, result)) {
            Ok(number) => _ = numbers.insert(name.as_str(), number),
            Err(error) => {
                rows.push(((*name).clone(), Row::failed("Not joined", crate::errors::in_full(&error))))
            }
        }
    }
    if let Some(number) = newcomers::number(numbers.values().flatten().cloned()) {
        terminal::say(&newcomers::comparison(&number, numbers.values().flatten().count()))?;
        ensure!(
            given.is_some() || crate::passphrase::can_prompt(),
            Explanation::new("the verification code has not been confirmed yet").help(format!(
                "If all operators see this verification code, run the same command with --number {}",
                number.replace(' ', "-")
            ))
        );
        match given {
            Some(given) => newcomers::require_same(given, Some(&number))?,
            None => terminal::confirm(
                "Do all operators see this verification code, and is the cluster configuration correct?",
                "yes",
            )?,
        }
    }

    let confirmed: Vec<(&str, Option<String>)> = numbers.into_iter().collect();
    if !confirmed.is_empty() {
        eprintln!(
            "Waiting for approvals and key ceremonies. If you press Ctrl-C, run the same command to resume."
        );
    }
    let mut services = Vec::new();
    for ((name, _), made) in fronts::at_once(&confirmed, confirmed.len(), |(name, number)| {
        let made = up(name, Until::Keys, number.as_deref());
        // Its key shares begin at their time, however long the other clusters take.
        if has_node(&&(*name).to_owned()) {
            eprintln!("{name} has received its key shares. Start its node now.");
        }
        made
    }) {
        let has_keys = |_| {
            ensure!(
                has_node(&&(*name).to_owned()),
                "stopped before the key ceremony ended: run the same command to resume"
            );
            Ok(())
        };
        let row = match made.and_then(has_keys) {
            Ok(()) => Row::new(Level::Good, "Key shares received", Vec::new()),
            Err(error) => Row::failed("Not joined", crate::errors::in_full(&error)),
        };
        if row.level == Level::Good {
            services.push(format!("phalanx@{name}"));
        }
        rows.push(((*name).to_owned(), row));
    }
    let code = rows::show(rows, false)?;
    if !services.is_empty() {
        services.sort();
        terminal::say(&format!(
            "\nStart these nodes now, then run `phalanx fleet backup`. If you installed the package:\n  sudo systemctl enable --now {}",
            services.join(" ")
        ))?;
    }
    Ok(code)
}

/// Prints a cluster's configuration from the `result` of `phalanx up`, and returns its verification code. Returns `None` if the operator
/// has already confirmed this cluster.
fn params_and_number(name: &str, result: Value) -> anyhow::Result<Option<String>> {
    let Ok(until::Terms { configuration, verification_code }) = serde_json::from_value(result) else {
        return Ok(None);
    };
    let indented: String = configuration.lines().map(|line| format!("  {line}\n")).collect();

    terminal::say(&format!(
        "{name}\n{indented}  Verification code for this cluster only: {verification_code}\n"
    ))?;
    Ok(Some(verification_code))
}
