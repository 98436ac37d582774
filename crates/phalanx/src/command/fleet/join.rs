//! `phalanx fleet join`: joins several running clusters as a new operator, with one invitation (a secret join string) per cluster.
//!
//! Runs `phalanx up` twice for each cluster. The first run gets the verification code, a fingerprint that the operators compare. The second
//! creates the key shares.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::{ExitCode, Output};

use anyhow::ensure;
use cluster::words::count;
use error_help::Explanation;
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
    let up = |name: &str, until: Until, number: Option<&str>| -> anyhow::Result<Output> {
        fleet.admit(name)?;
        let words: Vec<_> = ["up".into()]
            .into_iter()
            .chain(number.map(|number| format!("--accept-terms={number}").into()))
            .collect();
        fronts::run_with(
            &fleet.member(name),
            &words,
            &invitations[name],
            Some((until::VARIABLE, until.word())),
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
        match met.and_then(|output| params_and_number(name, &output)) {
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
        let has_keys = |output: Output| {
            if output.status.success() && has_node(&&(*name).to_owned()) {
                Ok(())
            } else {
                Err(fronts::failure_in_text(&output))
            }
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

/// Prints a cluster's parameters from the `output` of `phalanx up`. Returns the cluster's verification code (the "number"), a fingerprint
/// that the operators compare. Returns `None` if the operator has already confirmed this cluster.
fn params_and_number(name: &str, output: &Output) -> anyhow::Result<Option<String>> {
    ensure!(output.status.success(), fronts::failure_in_text(output));
    let said = String::from_utf8_lossy(&output.stdout);
    let Some((params, number)) = said.rsplit_once(until::NUMBER) else { return Ok(None) };
    terminal::say(&format!(
        "{name}\n{}  Verification code for this cluster only: {}\n",
        params.lines().map(|line| format!("  {line}\n")).collect::<String>(),
        number.trim()
    ))?;
    Ok(Some(number.trim().to_owned()))
}
