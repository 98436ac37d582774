//! `phalanx keys list-removed` and `drop-removed`: the key shares of validators that have left the cluster.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::ExitCode;

use anyhow::bail;
use cluster::words::count;
use cluster::{GroupKey, Lock};
use error_help::Explanation;
use eth::Epoch;
use serde::Serialize;
use store::lock_rotation::RemovedShares;

use crate::arguments::{NodeFiles, RemovedValidators};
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
}

fn all(node: &NodeFiles) -> anyhow::Result<Vec<Removal>> {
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
            listed.extend(validators.iter().map(|&public_key| Listed { public_key, last_epoch, directory }));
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
        let validators = lines(std::slice::from_ref(removal)).join("\n");
        terminal::say(&format!("{directory} (last epoch {last}):\n{validators}"))?;
    }
    Ok(ExitCode::SUCCESS)
}

pub(super) fn drop(arguments: &RemovedValidators) -> anyhow::Result<ExitCode> {
    let removals = find(arguments, &arguments.node.lock()?)?;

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
    terminal::say(&format!(
        "Deleted the key shares of {validators}. Existing backups, and any validator client or remote signer, may still have copies."
    ))?;
    Ok(ExitCode::SUCCESS)
}
