//! `phalanx exit drop`: deletes the voluntary exits that this node has stored for the given validators. The node then publishes no exit for
//! those validators until the operator signs or approves one again.

use std::collections::BTreeSet;
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context, ensure};
use cluster::words::count;
use cluster::{GroupKey, Lock};
use eth::VoluntaryExit;
use reconfiguration::exit_record::ExitRecord;
use staking::chain_view::ChainView;
use store::changes::StoredPool;
use store::clock::unix_now;
use store::exits::ExitStore;
use store::lock_rotation::LockRotation;
use store::{cluster_files, names};

use crate::arguments::{ExitDrop, NodeFiles};
use crate::environment::runtime;
use crate::terminal;

/// Deletes this node's stored exits for the given validators. Also prevents the node from publishing any exit for these validators that it
/// obtains later.
///
/// Needs no key shares. A beacon node is only needed if a validator is given by index, and no stored exit maps that index to a public key.
pub(crate) fn drop(arguments: &ExitDrop) -> anyhow::Result<ExitCode> {
    // In a directory that is no node's, a note would be a false comfort.
    let lock = Arc::new(arguments.node.lock()?);
    let data = arguments.node.data();
    // The copies go first, because a switch may put them in the place of the originals at any moment.
    let stores = [LockRotation::of(&data).exits(), ExitStore::partial(&data), ExitStore::complete(&data)];
    stores.iter().try_for_each(ExitStore::require_readable)?;
    let mut pool = pool(&arguments.node, &lock)?;
    let held = stores.iter().flat_map(ExitStore::by_validator).map(|(key, exit)| (key, exit.message));
    let entries = pool.iter().flat_map(|stored| stored.pool.entries());
    let known: Vec<_> = held.chain(entries.flat_map(|entry| entry.content().exits_to_sign(&lock))).collect();
    let record = super::record::read(&arguments.node);
    let keys = named(arguments, &lock, &known, &record)?;

    let discard = |store: &ExitStore| store.discard(|key, _| keys.contains(key)).map(BTreeSet::from_iter);
    let [copies, pending, complete] = &stores;
    pending.note_staying(&keys)?;
    // These notes remain if the operator later signs an exit for another epoch.
    for (key, exit) in known.iter().filter(|(key, _)| keys.contains(key)) {
        pending.note_dropped(key, exit.epoch)?;
    }
    let partial = &discard(copies)? | &discard(pending)?;
    let complete = discard(complete)?;
    let line = |what: &str, exit: &VoluntaryExit| {
        format!("validator {}: dropped {what} for epoch {}", exit.validator_index, exit.epoch)
    };
    let mut lines: Vec<String> = partial.iter().map(|exit| line("your exit signature", exit)).collect();
    lines.extend(complete.iter().map(|exit| line("the fully signed exit", exit)));
    if let Some(stored) = &mut pool {
        lines.extend(take_back_approvals(stored, &keys)?);
    }
    for sentence in record.in_words(&lock, &cluster::Roster::default(), |key| keys.contains(key)) {
        lines.push(format!("This cannot be revoked: {sentence}."));
    }
    if !partial.is_empty() {
        lines.push(
            "Your peers keep the signatures they have received and can still use them to complete the exit. Signatures from new key \
             shares cannot be combined with the old signatures, so consider `phalanx suggest new-shares`. If this node is running, restart \
             it to clear the signatures from memory too."
                .to_owned(),
        );
    }
    lines.push(format!(
        "This node will not broadcast an exit for {} unless you sign or approve one again.",
        if keys.len() == 1 {
            "this validator".to_owned()
        } else {
            format!("these {}", count(keys.len(), "validator"))
        }
    ));
    lines.push("A fully signed exit never expires. Any other node that has it will broadcast it, unless its operator drops it too.".to_owned());
    lines
        .push("Restoring an older backup could bring the exit back, so run `phalanx backup` now.".to_owned());
    terminal::say(&lines.join("\n"))?;
    Ok(ExitCode::SUCCESS)
}

/// Opens the node's store of the changes, such as validator exits, that operators have proposed with `phalanx suggest`. Returns `None` if
/// the node has never stored one.
fn pool(node: &NodeFiles, lock: &Arc<Lock>) -> anyhow::Result<Option<StoredPool>> {
    if !node.data().path(names::CHANGES).exists() {
        return Ok(None);
    }
    let key = cluster_files::load_key(&node.private_key_file)?;
    Ok(Some(StoredPool::open(&node.data(), Arc::clone(lock), key, unix_now())?))
}

/// Returns the validators that the flags select. `known` holds the exits that the node has seen, and is used to look up a validator's
/// public key by its index.
fn named(
    arguments: &ExitDrop,
    lock: &Lock,
    known: &[(GroupKey, VoluntaryExit)],
    record: &ExitRecord,
) -> anyhow::Result<BTreeSet<GroupKey>> {
    let all: BTreeSet<GroupKey> = lock.validators.iter().map(|validator| validator.group_key).collect();
    if let Some(key) = arguments.validator_public_key.map(GroupKey) {
        ensure!(all.contains(&key), "nothing was dropped: {key} is not a validator in this cluster");
        return Ok([key].into());
    }
    let Some(index) = arguments.validator_index else { return Ok(all) };
    let found = known.iter().filter(|(_, exit)| exit.validator_index == index);
    let mut found: BTreeSet<GroupKey> = found.map(|(key, _)| *key).collect();
    found.extend(record.keys_with(index).intersection(&all));
    if !found.is_empty() {
        return Ok(found);
    }
    let unknown = || {
        format!(
            "nothing was dropped: this node has no such exit, and validator index {index} could not be looked up on a beacon node. Use \
             --validator-public-key or --all, or set --beacon-node"
        )
    };
    let endpoints = arguments.beacon.endpoints();
    ensure!(!endpoints.urls.is_empty(), unknown());
    let data = arguments.node.data();
    let fetch = terminal::waiting_for_chain(ChainView::fetch(endpoints, lock, &data));
    let chain = runtime()?.block_on(fetch).with_context(unknown)?;
    let key = chain.validators.iter().find(|(_, validator)| validator.index == index).map(|(key, _)| *key);
    Ok([key.with_context(|| format!("nothing was dropped: validator {index} is not in this cluster"))?]
        .into())
}

/// Revokes the approval that this operator gave to each suggested cluster change that would sign an exit for one of `keys`. This includes
/// changes that only save pre-signed exits to files. Returns one line of output per revoked approval.
///
/// A change is skipped if it is too late to revoke: the change has ended, or the node has already sent its partial signatures to its peers.
fn take_back_approvals(stored: &mut StoredPool, keys: &BTreeSet<GroupKey>) -> anyhow::Result<Vec<String>> {
    let _claim = stored.claim(unix_now())?;
    let is_approved = |entry: &&reconfiguration::Entry| {
        let exits = entry.content().exits_to_sign(stored.pool.lock());
        entry.approved().contains(&stored.pool.me()) && exits.iter().any(|(key, _)| keys.contains(key))
    };
    let approved: Vec<_> =
        stored.pool.entries().into_iter().filter(is_approved).map(|entry| entry.id).collect();
    let mut lines = Vec::new();
    for id in approved {
        if let Ok(decline) = stored.pool.decline(id, unix_now()) {
            stored.store(&decline)?;
            stored.drop_held_signatures(id);
            lines.push(format!("suggestion {id}: your approval has been revoked"));
        }
    }
    Ok(lines)
}
