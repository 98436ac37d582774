//! The `phalanx slashing` commands, which manage the slashing protection database.
//!
//! - `init` declares that the validators have never signed.
//! - `import`, `export` and `show` transfer or print the signing history.
//! - `resume` lets a node sign again after a failed cluster change, a restore from backup, or a slashing. In the first two cases, the
//!   operator vouches that no newer key shares exist.

mod brake;
mod resume;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, bail};
use cluster::words::count;
use cluster::{GroupKey, Lock, Network};
use custody::ledger_page::{Detail, watermark};
use custody::{Owner, SqliteStore};
use error_help::Explanation;
use eth::{Epoch, KnownChain, Root};
use slashing::{Interchange, Ledger, Strategy, Watermark};
use store::chain_file::ChainFile;
use store::clock::EpochClock;
use store::ledger_control::{self, LedgerContents};
use store::{DataDirectory, directory, ledger_setup};

pub(crate) use self::resume::resume;
use super::histories;
use crate::arguments::values::PathToWrite;
use crate::arguments::{NodeFiles, SlashingExport, SlashingImport, SlashingInit, SlashingShow};
use crate::environment::runtime;
use crate::terminal;

/// Declares that the validators have never signed. This only writes the declaration. The slashing protection database is created at the
/// node's first start, once the network is known.
pub(crate) fn init(arguments: &SlashingInit) -> anyhow::Result<ExitCode> {
    let data = arguments.node.data();
    if arguments.after_charon {
        return init_after_charon(&arguments.node);
    }
    let declared = ledger_setup::declared(&data)?;
    if let Some((file, declared)) = &declared
        && directory::is_empty_history(declared)
    {
        bail!(
            "{} already marks these validators as never having signed, and will be imported at the next start",
            file.display()
        );
    }
    let lock = arguments.node.lock()?;
    let mut undeclared = undeclared(&arguments.node, &lock)?;
    if let Some((_, declared)) = &declared {
        let named = declared.keys();
        undeclared.retain(|key| !named.contains(&key.0));
    }
    if undeclared.is_empty() {
        bail!(
            "nothing to do: {} or the declared signing history already covers every validator in the cluster lock. A slashing \
             protection database is never overwritten",
            data.ledger().display()
        );
    }
    let count = count(undeclared.len(), "validator");
    // A declaration without validators means all of them. It would be wrong next to another declaration, and next to
    // a ledger, which may be lost before the next start.
    let mut whole = declared.map_or_else(directory::empty_history, |(_, declared)| declared);
    if !whole.data.is_empty() || exists(data.ledger())? {
        whole.add_never_signed(undeclared.into_iter().map(|key| key.0));
    }
    ledger_setup::declare(&data, &whole)?;
    terminal::say(&format!("Marked {count} as never having signed. This takes effect at the next start"))?;
    Ok(ExitCode::SUCCESS)
}

/// Marks the data directory as previously run by Charon.
///
/// Charon keeps no signing history that could be imported, and may have signed in any slot so far. So at its next start, the node creates a
/// slashing protection database that refuses to sign for any slot or epoch up to that start.
fn init_after_charon(file: &NodeFiles) -> anyhow::Result<ExitCode> {
    let lock = file.lock()?;
    if let Some(trace) = ledger_setup::trace_of_phalanx(&file.data())? {
        bail!(
            Explanation::new(format!(
                "{} shows that Phalanx has already run here, so this is not a Charon directory",
                trace.display()
            ))
            .help(
                "If you lost the slashing protection database, see the recovery steps in docs/operate/slashing-protection.md"
            )
        );
    }
    ledger_setup::declare_after_charon(&file.data())?;
    terminal::say(&format!(
        "Marked {} as previously run by Charon. The next start will create the slashing protection database. The node will sign \
         blocks after a slot or two, and attestations from the next epoch. In a cluster of two or three nodes, it will wait two epochs",
        count(lock.validators.len(), "validator")
    ))?;
    Ok(ExitCode::SUCCESS)
}

/// Returns the cluster's validators that are not yet registered in the slashing protection database. If there is no database, that is all
/// of them.
fn undeclared(file: &NodeFiles, lock: &Lock) -> anyhow::Result<Vec<GroupKey>> {
    let all = lock.validators.iter().map(|validator| validator.group_key);
    if !exists(&file.ledger())? {
        return Ok(all.collect());
    }
    let ledger = open(file)?;
    Ok(all.filter(|key| ledger.watermark(key).is_none()).collect())
}

pub(crate) fn import(arguments: &SlashingImport) -> anyhow::Result<ExitCode> {
    let lock = arguments.node.lock()?;
    let files = [arguments.history.as_slice(), &arguments.signing_history].concat();
    let history = histories::read(&files)?;
    // The import itself only makes the ledger stricter.
    terminal::warn(histories::failed_deletions(&files));
    let of_whole_keys = last_target_of_whole_keys(&history, &lock);
    let history = by_group_key(history, &lock);
    let validators = || lock.validators.iter().map(|validator| validator.group_key);
    for key in history.keys().into_iter().filter(|key| validators().all(|known| known.0 != *key)) {
        eprintln!("warning: {key} is not in this cluster; skipped its history");
    }
    let path = arguments.node.ledger();
    let genesis_validators_root = network(&arguments.node, &lock, &history)?;
    let owner =
        Owner { genesis_validators_root, lock_hash: lock.lock_hash, validators: validators().collect() };
    let data = arguments.node.data();
    let history = complete(arguments, &owner, history)?;
    let cannot_import = || format!("cannot import {}", histories::names(&files));
    if !arguments.accept_future
        && let Err(ahead) = require_past(&history, &lock, &data)
    {
        // The flag would not help a history that is invalid.
        ledger_setup::check_import(&owner, &history).with_context(cannot_import)?;
        return Err(ahead.context(cannot_import()));
    }
    let is_new = !exists(&path)?;
    if is_new && let Some(last) = of_whole_keys {
        // A history that is refused must leave nothing behind.
        ledger_setup::check_import(&owner, &history).with_context(cannot_import)?;
        let now = known_spec(&lock, &data)?.map(|spec| EpochClock::of(&spec).current_epoch());
        if ledger_setup::begin_doppelganger_check_at_import(&data, last, now)? {
            eprintln!(
                "note: this history was signed with the full validator keys. On its first start, the node will run a doppelganger \
                 check to see whether another client is still attesting with them (--doppelganger-epochs)"
            );
        }
    }
    let strategy = if arguments.minimal { Strategy::Minimal } else { Strategy::Complete };
    let outcome = ledger_setup::import(&data, &owner, &history, strategy).with_context(cannot_import)?;
    histories::warn_of(&outcome.imported.conflicts);
    let count = count(outcome.imported.validators.len(), "validator");
    if !outcome.missing.is_empty() {
        eprintln!(
            "warning: the signing history is still missing for these validators:\n{}\nThe node will not start until the history is \
             complete. Import it from every client that has had these keys. Empty histories do not count, because some clients export \
             them for validators that have signed. Run `phalanx slashing init --no-signing-history` only if the validators have never \
             signed anything",
            histories::list(&outcome.missing)
        );
        terminal::say(&format!("Saved the history of {count} for later import into {}", path.display()))?;
        return Ok(ExitCode::SUCCESS);
    }
    if is_new {
        eprintln!(
            "warning: a new slashing protection database has no record of earlier cluster changes. If the cluster has reshared its \
             keys, changed operators or removed validators, do not start this node with the previous cluster lock: it has expired"
        );
    }
    let made = if is_new { " (newly created)" } else { "" };
    terminal::say(&format!("Imported the history of {count} into {}{made}", path.display()))?;
    Ok(ExitCode::SUCCESS)
}

/// Returns the highest target epoch that `history` records under the validators' own public keys. Entries under the public keys of key
/// shares, which is what a cluster's validator client exports, are ignored.
fn last_target_of_whole_keys(history: &Interchange, lock: &Lock) -> Option<Epoch> {
    let ours: BTreeSet<_> = lock.validators.iter().map(|validator| validator.group_key.0).collect();
    history.last_target(|key| ours.contains(key))
}

/// The chain's constants, if they are known without a beacon node.
fn known_spec(lock: &Lock, data: &DataDirectory) -> anyhow::Result<Option<eth::Spec>> {
    Ok(ChainFile::of(data).known(lock.definition.fork_version)?.map(|KnownChain { spec, .. }| spec))
}

/// How many epochs into the future an imported history may reach. After a resharing, the history of the new key shares starts at the future
/// epoch in which they take over.
const EPOCHS_AHEAD: u64 = 64;

/// Rejects an EIP-3076 signing history in which one of the cluster's validators signed more than `EPOCHS_AHEAD` epochs after the current
/// epoch. Importing it would irreversibly stop that validator from signing until then.
///
/// The check is skipped if the chain config, and so the current epoch, is unknown.
fn require_past(history: &Interchange, lock: &Lock, data: &DataDirectory) -> anyhow::Result<()> {
    let Some(spec) = known_spec(lock, data)? else { return Ok(()) };
    let present = EpochClock::of(&spec).current_epoch();
    let ours: BTreeSet<_> = lock.validators.iter().map(|validator| validator.group_key.0).collect();
    for validator in history.data.iter().filter(|validator| ours.contains(&validator.pubkey)) {
        let votes = validator.signed_attestations.iter().map(|vote| vote.target_epoch.max(vote.source_epoch));
        let blocks = validator.signed_blocks.iter().map(|block| spec.epoch_of(block.slot));
        let last = votes.chain(blocks).max().unwrap_or(Epoch(0));
        if last.0 > present.0.saturating_add(EPOCHS_AHEAD) {
            bail!(
                Explanation::new(format!(
                    "nothing was imported: the history shows that {} signed in epoch {last}, but the current epoch is only {present}. \
                     The validator would be unable to sign until then",
                    validator.pubkey
                ))
                .help("Check the file and this machine's clock")
                .help("If that signature really exists, it must be imported: add --accept-future")
            );
        }
    }
    Ok(())
}

/// Returns the genesis validators root to use for importing `history`. It comes from the first available of these sources:
///
/// 1. The existing slashing protection database.
/// 2. The network of the cluster lock, if that is a known network.
/// 3. The metadata of `history`.
fn network(file: &NodeFiles, lock: &Lock, history: &Interchange) -> anyhow::Result<Root> {
    if exists(&file.ledger())? {
        return Ok(open(file)?.genesis_validators_root());
    }
    let reported = history.metadata.genesis_validators_root;
    let known = Network::from_fork_version(lock.definition.fork_version);
    let root = known.and_then(|network| network.genesis_validators_root()).unwrap_or(reported);
    if root.is_zero() {
        bail!(
            Explanation::new("the signing history does not identify its network, and the cluster lock is for an unknown network")
                .help(
                    "add the network's genesis_validators_root to the file (any beacon node returns it at /eth/v1/beacon/genesis)"
                )
        );
    }
    Ok(root)
}

/// Prepares a signing history for import. Fills in a missing network, and removes empty entries, because some clients export an empty entry
/// for a validator that has signed.
///
/// Then deals with the cluster's validators that have no history in this file, in the slashing DB, or in an earlier import:
///
/// - With `--others-never-signed`, they are marked as never having signed.
/// - Without the flag, they are left alone if the file covers at least one of the cluster's validators. Another file may cover the rest.
/// - Otherwise, they are marked once the operator confirms at a prompt that they have never signed.
fn complete(
    arguments: &SlashingImport,
    owner: &Owner,
    mut history: Interchange,
) -> anyhow::Result<Interchange> {
    let is_confirmed = arguments.others_never_signed;
    if history.metadata.genesis_validators_root.is_zero() {
        history.metadata.genesis_validators_root = owner.genesis_validators_root;
    }
    history.drop_empty();
    let reported = history.keys();
    if !is_confirmed && owner.validators.iter().any(|key| reported.contains(&key.0)) {
        // Another history may be about the other validators.
        return Ok(history);
    }
    let path = arguments.node.ledger();
    let mut silent = ledger_setup::unknown_validators(&path, owner)?;
    match ledger_setup::declared(&arguments.node.data())? {
        Some((_, declared)) if directory::is_empty_history(&declared) => silent.clear(),
        Some((_, declared)) => {
            let declared = declared.keys();
            silent.retain(|key| !declared.contains(&key.0));
        }
        None => {}
    }
    silent.retain(|key| !reported.contains(&key.0));
    histories::confirm_never_signed(&silent, is_confirmed)?;
    history.add_never_signed(silent.into_iter().map(|key| key.0));
    Ok(history)
}

/// Replaces each key share's public key in `history` with the public key of its validator (the group key). A validator client in a cluster
/// holds only key shares, so it exports its history under their public keys.
fn by_group_key(mut history: Interchange, lock: &Lock) -> Interchange {
    let shares = lock.validators.iter();
    let groups: BTreeMap<_, _> = shares
        .flat_map(|validator| validator.shares.iter().map(|share| (share.0, validator.group_key.0)))
        .collect();
    for validator in &mut history.data {
        if let Some(group) = groups.get(&validator.pubkey) {
            validator.pubkey = *group;
        }
    }
    history
}

/// Exports the ledger as an EIP-3076 file.
pub(crate) fn export(arguments: &SlashingExport) -> anyhow::Result<ExitCode> {
    let ledger = read(&arguments.node, Detail::All)?;
    let json = ledger.history.to_json();
    if ledger.is_node_running {
        eprintln!(
            "warning: the node is running, so this export will not include anything it signs from now on. To move the validators to \
             another client, permanently stop the node and export again"
        );
    }
    if *arguments.output == *Path::new("-") {
        terminal::say(&json)?;
        return Ok(ExitCode::SUCCESS);
    }
    let path = PathToWrite::new_file(Some(&arguments.output), "slashing-protection.json", "after `export`")?;
    directory::write_file(&path, json.as_bytes(), 0o644)?;
    let advice = if ledger.is_node_running {
        ""
    } else {
        ". Permanently stop this node before you use the export elsewhere"
    };
    eprintln!("Exported to {}{advice}", path.display());
    Ok(ExitCode::SUCCESS)
}

pub(crate) fn show(arguments: &SlashingShow) -> anyhow::Result<ExitCode> {
    let ledger = read(&arguments.node, Detail::Highest)?;
    let validators: Vec<(GroupKey, Watermark)> =
        ledger.history.data.iter().map(|history| (GroupKey(history.pubkey), watermark(history))).collect();
    if arguments.json {
        crate::json::set_result(as_json(&ledger, &validators));
        return Ok(ExitCode::SUCCESS);
    }
    terminal::say(&as_table(&ledger, &validators))?;
    Ok(ExitCode::SUCCESS)
}

fn as_table(ledger: &LedgerContents, validators: &[(GroupKey, Watermark)]) -> String {
    let root = format!("genesis validators root  {}", ledger.history.metadata.genesis_validators_root);
    let heading = format!("{:<98}  {:>8}  {:>8}  {:>10}", "validator", "source", "target", "block slot");
    let row = |(key, watermark): &(GroupKey, Watermark)| {
        let [source, target, block] = columns(watermark);
        format!("{:<98}  {source:>8}  {target:>8}  {block:>10}", key.to_string())
    };
    let end = ledger.handover.map(|handover| {
        format!("key shares expire after epoch {} and will not sign in later epochs", handover.last_epoch)
    });
    let lines: Vec<String> =
        [root].into_iter().chain(end).chain([heading]).chain(validators.iter().map(row)).collect();
    lines.join("\n")
}

fn columns(watermark: &Watermark) -> [String; 3] {
    let never = || "-".to_owned();
    [
        watermark.vote.map_or_else(never, |vote| vote.source.to_string()),
        watermark.vote.map_or_else(never, |vote| vote.target.to_string()),
        watermark.block.map_or_else(never, |slot| slot.to_string()),
    ]
}

fn as_json(ledger: &LedgerContents, validators: &[(GroupKey, Watermark)]) -> serde_json::Value {
    let entries: Vec<_> = validators
        .iter()
        .map(|(key, watermark)| {
            serde_json::json!({
                "pubkey": key.to_string(),
                "source_epoch": watermark.vote.map(|vote| vote.source.to_string()),
                "target_epoch": watermark.vote.map(|vote| vote.target.to_string()),
                "block_slot": watermark.block.map(|slot| slot.to_string()),
            })
        })
        .collect();
    let root = ledger.history.metadata.genesis_validators_root.to_string();
    serde_json::json!({
        "genesis_validators_root": root,
        "last_epoch": ledger.handover.map(|handover| handover.last_epoch.to_string()),
        "validators": entries
    })
}

/// Reads the slashing protection database, even while its node is running. `detail` selects all records, or only each validator's highest
/// epochs and slot.
fn read(file: &NodeFiles, detail: Detail) -> anyhow::Result<LedgerContents> {
    Ok(runtime()?.block_on(ledger_control::read(&file.ledger(), detail))?)
}

fn open(file: &NodeFiles) -> anyhow::Result<Ledger<SqliteStore>> {
    Ok(Ledger::open(SqliteStore::open_unowned(&file.ledger())?)?)
}

fn exists(path: &Path) -> anyhow::Result<bool> {
    path.try_exists().with_context(|| format!("cannot access {}", path.display()))
}
