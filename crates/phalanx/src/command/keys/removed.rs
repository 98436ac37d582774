//! `phalanx keys list-removed` and `drop-removed`: the key shares of validators that have left the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::ExitCode;

use anyhow::{bail, ensure};
use cluster::words::count;
use cluster::{GroupKey, Lock};
use error_help::Explanation;
use eth::Epoch;
use serde::Serialize;
use setup::monitoring::fetch_status;
use store::lock_rotation::RemovedShares;

use crate::arguments::{NodeFiles, RemovedValidators, RunningNode};
use crate::environment::runtime;
use crate::terminal;

/// Validators that one change has removed, and of which this node has key shares.
pub(super) struct Removal {
    pub(super) shares: RemovedShares,
    /// The last lock that listed them.
    pub(super) lock: Lock,
    pub(super) validators: BTreeSet<GroupKey>,
}

#[derive(Serialize)]
struct Listed<'a> {
    public_key: GroupKey,
    last_epoch: Option<Epoch>,
    directory: &'a Path,
    /// The verification codes of the recipients.
    exported_for: BTreeSet<String>,
}

fn all(node: &NodeFiles) -> anyhow::Result<Vec<Removal>> {
    // An unreadable removal may be a validator's latest, so the others do not stand in for it.
    let read = |shares: RemovedShares| {
        let lock = shares.lock()?;
        let validators = shares.validators(&lock)?.into_keys().collect();
        Ok(Removal { shares, lock, validators })
    };
    RemovedShares::all(&node.data())?.into_iter().map(read).collect()
}

/// Returns the removals of the named validators, each reduced to those validators.
///
/// Fails if a validator is still in `present`, the node's lock, or if the node has no key share of it.
pub(super) fn find(arguments: &RemovedValidators, present: &Lock) -> anyhow::Result<Vec<Removal>> {
    let wanted: BTreeSet<GroupKey> = arguments.validators.iter().copied().map(GroupKey).collect();
    if let Some(validator) = present.validators.iter().find(|validator| wanted.contains(&validator.group_key))
    {
        bail!(still_in_cluster(validator.group_key));
    }

    let mut removals = all(&arguments.node)?;
    for removal in &mut removals {
        removal.validators.retain(|key| wanted.contains(key));
    }
    removals.retain(|removal| !removal.validators.is_empty());

    let is_missing = |key: &&GroupKey| removals.iter().all(|removal| !removal.validators.contains(key));
    if let Some(key) = wanted.iter().find(is_missing) {
        bail!(
            Explanation::new(format!("this node has no key share of a removed validator {key}"))
                .help("`phalanx keys list-removed` shows the removed validators")
        );
    }
    Ok(removals)
}

pub(super) fn still_in_cluster(key: GroupKey) -> Explanation {
    Explanation::new(format!("validator {key} is still in this cluster"))
        .help("Run `phalanx suggest remove-validators`, and wait until this node has switched to the new cluster lock")
}

pub(super) fn lines(removals: &[Removal]) -> Vec<String> {
    removals.iter().flat_map(|removal| &removal.validators).map(|key| format!("  {key}")).collect()
}

pub(super) fn list(node: &NodeFiles, json: bool) -> anyhow::Result<ExitCode> {
    // A mistyped directory must not look like a node without removed validators.
    node.lock()?;
    let removals = all(node)?;

    if json {
        let mut listed = Vec::new();
        for Removal { shares, validators, .. } in &removals {
            let (last_epoch, directory) = (shares.last_epoch(), shares.directory.as_path());
            let mut exports = shares.exports()?;
            listed.extend(validators.iter().map(|&public_key| Listed {
                public_key,
                last_epoch,
                directory,
                exported_for: exports.remove(&public_key).unwrap_or_default(),
            }));
        }
        crate::json::set_verbatim(serde_json::to_string_pretty(&listed)?);
        return Ok(ExitCode::SUCCESS);
    }

    if removals.is_empty() {
        terminal::say("This node has no key shares of removed validators.")?;
    }
    for removal in &removals {
        let last = removal.shares.last_epoch().map_or("unknown".to_owned(), |epoch| epoch.to_string());
        let directory = terminal::one_line(&removal.shares.directory.display().to_string());
        let exports = removal.shares.exports()?;
        let line = |key| {
            let recipients = exports.get(key).into_iter().flatten();
            terminal::one_line(&format!(
                "{key}{}",
                String::from_iter(recipients.map(|code| format!(", exported for {code}")))
            ))
        };
        let validators =
            Vec::from_iter(removal.validators.iter().map(|key| format!("  {}", line(key)))).join("\n");
        terminal::say(&format!("{directory} (last epoch {last}):\n{validators}"))?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Without the operators' key shares, a validator that nobody runs can be neither handed over nor exited by them.
fn require_settled(arguments: &RemovedValidators, lock: &Lock, running: &RunningNode) -> anyhow::Result<()> {
    let status: Option<diagnosis::NodeStatus> =
        runtime()?.block_on(fetch_status(running.monitoring_address)).ok();
    let Some(status) = status.filter(|status| status.runs_lock(lock.lock_hash)) else {
        bail!(
            Explanation::new(
                "nothing was deleted: only the running node knows whether anybody runs these validators"
            )
            .help("Start the node. If you are sure that each one has exited or runs elsewhere, add --force")
        );
    };

    let states =
        BTreeMap::from_iter(status.removed_validators.iter().map(|known| (known.public_key, known.state)));
    for key in arguments.validators.iter().copied().map(GroupKey) {
        let state = states.get(&key).copied().unwrap_or_default();
        ensure!(
            state.is_settled(),
            Explanation::new(format!("nothing was deleted: validator {key} {}", state.text()))
                .help("Wait until its new holder has attested for three epochs, or exit it")
                .help("To give the validator up, add --force")
        );
    }
    Ok(())
}

pub(super) fn drop(
    arguments: &RemovedValidators,
    running: &RunningNode,
    is_forced: bool,
) -> anyhow::Result<ExitCode> {
    let lock = arguments.node.lock()?;
    let removals = find(arguments, &lock)?;
    if !is_forced {
        require_settled(arguments, &lock, running)?;
    }

    let lines = lines(&removals);
    let validators = count(lines.len(), "removed validator");
    eprintln!(
        "This will delete your key shares of {validators}:\n{}\nWithout a threshold of key shares, a validator can be neither exited \
         by the operators nor handed over. Continue only if each one has exited, or its new holder is attesting with the full key.",
        lines.join("\n")
    );
    if !arguments.yes {
        terminal::confirm("Delete them?", "delete")?;
    }

    for Removal { shares, lock, validators } in &removals {
        shares.delete(lock, validators)?;
    }
    crate::json::set_result(serde_json::json!({ "validators": arguments.validators }));
    terminal::say(&format!(
        "Deleted the key shares of {validators}. Existing backups, the share bundles that they open, and any validator client or remote signer, may still have copies."
    ))?;
    Ok(ExitCode::SUCCESS)
}
