//! `phalanx pq-keys`: shows the post-quantum keys, and stores the operator's confirmation.
//!
//! The verification code comes from the keeper's file, never from the running node, which an intruder may control.

use std::collections::BTreeMap;
use std::process::ExitCode;

use anyhow::bail;
use cluster::GroupKey;
use custody::pq_keys::CeremonyDirectory;
use diagnosis::NodeStatus;
use diagnosis::pq_keys::{PqCeremony, PqValidator, Registration};
use error_help::Explanation;
use reconfiguration::Id;
use serde_json::json;
use setup::monitoring::fetch_status;
use threshold_xmss::{Code, Record};

use crate::arguments::{NodeFiles, PqKeys, RunningNode};
use crate::environment::runtime;
use crate::terminal;

pub(crate) fn run(command: &PqKeys) -> anyhow::Result<ExitCode> {
    match command {
        PqKeys::List { json, running, node } => list(node, running, *json),
        PqKeys::Confirm { code, node } => confirm(node, *code),
    }?;
    Ok(ExitCode::SUCCESS)
}

pub(super) fn ceremony(directory: &CeremonyDirectory, record: &Record) -> Option<PqCeremony> {
    Some(PqCeremony {
        id: directory.id,
        stock_bytes: record.terms.plan.stock_bytes(),
        progress: directory.progress()?,
    })
}

pub(super) fn text(directory: &CeremonyDirectory, record: &Record) -> String {
    ceremony(directory, record)
        .map_or("waiting for this node to start".to_owned(), |ceremony| ceremony.text())
}

fn list(node: &NodeFiles, running: &RunningNode, is_json: bool) -> anyhow::Result<()> {
    let (lock, records) = (node.lock()?, store::pq_keys::records(&node.data())?);
    let status: Option<NodeStatus> = runtime()?.block_on(fetch_status(running.monitoring_address)).ok();
    let status = status.filter(|status| status.runs_lock(lock.lock_hash));
    if status.is_none() {
        terminal::warning(
            "the node is not running, so nothing makes progress, and the registrations are unknown",
        );
    }

    let known = status.and_then(|status| status.pq_keys).unwrap_or_default();
    let on_chain =
        BTreeMap::from_iter(known.validators.iter().map(|validator| (validator.public_key, *validator)));
    let validator = |key: &eth::PublicKeyBytes| {
        let unknown = PqValidator {
            public_key: GroupKey(*key),
            index: None,
            registration: Registration::Unknown,
            lasts_until_s: None,
        };
        on_chain.get(&unknown.public_key).copied().unwrap_or(unknown)
    };

    if is_json {
        let entry = |(directory, record): &(CeremonyDirectory, Record)| {
            let key = |key: threshold_xmss::Key| json!({ "validator": key.validator, "public_key": key.public_key, "vrf_root": key.vrf_root });
            json!({
                "id": directory.id,
                "plan": record.terms.plan,
                "progress": directory.progress(),
                "is_ready": ceremony(directory, record).is_some_and(|it| it.is_ready()),
                "code": record.unconfirmed_code().map(|code| code.to_string()),
                "keys": Vec::from_iter(record.keys().into_iter().map(key)),
            })
        };
        let ceremonies = Vec::from_iter(records.iter().map(entry));
        crate::json::set_result(
            json!({ "ceremonies": ceremonies, "validators": known.validators, "deadline_s": known.deadline_s }),
        );
        return Ok(());
    }

    let mut lines = Vec::new();
    for (directory, record) in &records {
        lines.push(format!("Keys of suggestion {}: {}", Id(directory.id), text(directory, record)));
        lines.extend(record.unconfirmed_code().map(comparison));
        lines.extend(record.keys().iter().map(|key| validator(&key.validator)).map(line));
    }

    // These have not paired yet, and so have no record.
    let pairing = known
        .ceremonies
        .iter()
        .filter(|ceremony| records.iter().all(|(directory, _)| directory.id != ceremony.id));
    lines.extend(
        pairing.map(|ceremony| format!("Keys of suggestion {}: {}", Id(ceremony.id), ceremony.text())),
    );

    let with_key = store::pq_keys::validators(&node.data())?;
    let others = Vec::from_iter(
        known.validators.iter().filter(|it| !with_key.contains(&it.public_key)).copied().map(line),
    );
    if !others.is_empty() {
        lines.push("Other validators of the cluster:".to_owned());
        lines.extend(others);
    }

    lines.extend(
        known
            .deadline_s
            .map(|time| format!("Registrations must be final before {}.", cluster::utc_time(time))),
    );
    if lines.is_empty() {
        lines.push(
            "No post-quantum keys. Make them with `phalanx suggest pq-keys`, or see `phalanx changes`."
                .to_owned(),
        );
    }
    terminal::say(&lines.join("\n"))
}

fn line(PqValidator { public_key, index, registration, lasts_until_s }: PqValidator) -> String {
    let name = index.map_or_else(|| public_key.to_string(), |index| index.to_string());
    let end =
        lasts_until_s.map(|time| format!(", signs until {}", cluster::utc_time(time))).unwrap_or_default();
    format!("  validator {name}  {}{end}", registration.text())
}

fn comparison(code: Code) -> String {
    format!(
        "\n    {code}\n\nCompare this code with EVERY other operator, by phone or in person. If all have the same, run\n\
         `phalanx pq-keys confirm CODE`. If not, run `phalanx decline`: somebody may be intercepting the keys.\n"
    )
}

fn confirm(node: &NodeFiles, code: Code) -> anyhow::Result<()> {
    // A mistyped directory must not look like a node without keys.
    node.lock()?;
    let records = store::pq_keys::records(&node.data())?;

    match records.iter().find(|(_, record)| record.code() == Some(code) && !matches!(record.outcome, threshold_xmss::Outcome::Failed(_))) {
        Some((directory, _)) => {
            directory.confirm(code)?;
            terminal::say("Confirmed. The keys are made once every operator has confirmed. Follow the progress with `phalanx pq-keys`.")
        }
        None if records.iter().any(|(_, record)| record.unconfirmed_code().is_some()) => bail!(
            Explanation::new("nothing was confirmed: this node has a different verification code")
                .help("Check it for typing mistakes. It also changes if a node restarts before all have one, so run `phalanx pq-keys` again")
                .help("If the operators' codes still differ, somebody may be intercepting the keys. Run `phalanx decline`")
        ),
        None => bail!(Explanation::new("no post-quantum keys are waiting for your confirmation").help("`phalanx pq-keys` shows their progress")),
    }
}
