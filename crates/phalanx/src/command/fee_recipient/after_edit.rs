//! Prints the validators' fee recipients after `phalanx edit` has changed the cluster and written the result to a new data directory. Warns
//! if the fee recipients there may be out of date.

use std::collections::{BTreeMap, BTreeSet};

use cluster::Lock;
use eth::Address;
use store::{cluster_files, fees, names};

use super::holding::Holding;
use crate::arguments::EditFlags;
use crate::terminal;

/// Prints the fee recipients in the output directory of `phalanx edit`, which holds the node's files for the changed cluster. Warns if they
/// may be out of date.
///
/// If `--overrides-file` is set, also copies the fee recipient overrides from the output directory into that file, because the node will
/// keep reading them from there.
pub(crate) fn report_after_edit(lock: &Lock, flags: &EditFlags) -> anyhow::Result<()> {
    let lock_file = flags.output_dir.join(names::LOCK);
    let keys = cluster_files::key_table(lock, &lock_file)?;
    let holding = Holding::read(lock, &keys, fees::beside(&lock_file))?;
    let mut counts: BTreeMap<Address, usize> = BTreeMap::new();
    holding.registrations.values().for_each(|one| *counts.entry(one.fee_recipient).or_default() += 1);
    for (address, count) in counts {
        terminal::say(&format!(
            "fee recipient for {}: {address}",
            cluster::words::count(count, "validator")
        ))?;
    }
    let changed = fees::read(&holding.file)?;
    let data = flags.node.data();
    if let Some((key, address)) = holding.missing_changes(&fees::last_paid(&data)).first_key_value() {
        eprintln!(
            "warning: this node has been sending fees for {key} to {address}, but that change was not in any operator's file. Copy the \
             node's --overrides-file to {}",
            holding.file.display()
        );
    } else if changed.is_empty() {
        terminal::say(&format!(
            "These are the addresses in the cluster lock. If they have changed since, copy {} from another operator to {}",
            names::FEE_OVERRIDES,
            flags.output_dir.display()
        ))?;
    }
    // A node that keeps its flags or its configuration goes on reading the named file.
    if let Some(named) = &flags.node.overrides_file {
        let known: BTreeSet<_> = fees::read(named)?.into_iter().collect();
        if !changed.iter().all(|one| known.contains(one)) {
            fees::add(named, &changed)?;
        }
    }
    Ok(())
}
