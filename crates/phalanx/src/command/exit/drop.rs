//! `phalanx exit drop`.

use std::collections::BTreeSet;
use std::process::ExitCode;

use anyhow::ensure;
use cluster::GroupKey;
use eth::VoluntaryExit;
use store::exits::ExitStore;
use store::succession::Succession;

use crate::arguments::ExitDrop;
use crate::terminal;

/// Deletes exits that this node keeps. It needs neither a beacon node nor key shares.
pub(crate) fn drop(arguments: &ExitDrop) -> anyhow::Result<ExitCode> {
    // In a directory that is no node's, "no exit" would be a false comfort.
    arguments.node.lock()?;
    let is_named = |key: &GroupKey, exit: &VoluntaryExit| {
        arguments.all
            || arguments.validator_public_key == Some(key.0)
            || arguments.validator_index == Some(exit.validator_index.0)
    };
    let discard = |store: ExitStore| {
        store.require_readable()?;
        for (key, exit) in store.by_validator().iter().filter(|(key, exit)| is_named(key, &exit.message)) {
            store.note_dropped(key, exit.message.epoch)?;
        }
        store.discard(is_named)
    };
    let ledger = arguments.node.ledger();
    // The copies go first, because a switch may put them in the place of the originals at any moment.
    let mut partial = BTreeSet::from_iter(discard(Succession::beside(&ledger).exits())?);
    partial.extend(discard(ExitStore::partial(&ledger))?);
    let complete = BTreeSet::from_iter(discard(ExitStore::complete(&ledger))?);
    ensure!(
        !partial.is_empty() || !complete.is_empty(),
        "this node keeps no such exit. `phalanx exit list` shows who has signed, and `phalanx decline` answers a suggested exit"
    );
    let line = |what: &str, exit: &VoluntaryExit| {
        format!("validator {}: {what} for epoch {} is dropped", exit.validator_index, exit.epoch)
    };
    let mut lines: Vec<String> = partial.iter().map(|exit| line("this operator's signature", exit)).collect();
    lines.extend(complete.iter().map(|exit| line("the complete exit", exit)));
    if !partial.is_empty() {
        lines.push(
            "The peers keep the signatures that they have got, and can still complete the exit with them. New key shares do not add \
             up with those: `phalanx suggest new-shares`. If this node runs, restart it, so that it forgets them too."
                .to_owned(),
        );
    }
    if !complete.is_empty() {
        lines.push("A complete exit is valid for ever. Every other node that has it publishes it, unless its operator drops it too.".to_owned());
    }
    lines.push(
        "A restore from an earlier backup may bring the exit back, so run `phalanx backup`.".to_owned(),
    );
    terminal::say(&lines.join("\n"))?;
    Ok(ExitCode::SUCCESS)
}
