//! Creates and opens the slashing ledger. A new ledger needs a *declaration*: an EIP-3076 file that states what the cluster's validators
//! have signed so far.
//!
//! 1. `phalanx create cluster`, `phalanx slashing init` or `phalanx slashing import` writes the declaration, `signing-history.json`.
//! 2. When the node starts, it imports the declaration into the ledger.
//! 3. Once the import is durable, the node renames the file to `signing-history.json.imported`. After a crash before this step, the import
//!    is simply repeated.
//!
//! A deleted ledger must never look like a new one, or the node would forget what it has signed. So a node refuses to start if it has
//! neither a ledger nor a declaration. A declaration that kept its name would defeat this check, so a ledger is created only if its
//! declaration can be renamed.
//!
//! A declaration may have been written before the genesis validators root was known. It is then assumed to be for this node's network. An
//! empty declaration ([`directory::empty_history`]) names no network and no validators. It states that all validators missing from the
//! ledger have never signed.

mod declaration;
mod markers;

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use cluster::{GroupKey, Lock};
use custody::{Owner, SqliteStore};
use error_help::Explain;
use eth::Root;
use slashing::{Imported, Interchange, Ledger, MemoryStore, Strategy};

use crate::{DataDirectory, Error, cluster_files, directory, names};
use declaration::Declaration;

pub use markers::{
    are_keys_split, awaits_doppelganger_check, barred_validators, begin_doppelganger_check,
    begin_doppelganger_check_at_import, declare_after_charon, is_checking_any, needs_doppelganger_check,
    release_barred_validators, remove_charon_marker, remove_doppelganger_marker, trace_of_phalanx,
    unchecked_validators, write_unchecked_validators,
};
pub(crate) use markers::{update_unchecked, write_doppelganger_marker};

/// Checks that the node has a ledger (its slashing protection database), or a readable EIP-3076 signing history from which to create one.
/// This does not prove that creating it will succeed. The ledger is not opened, and no file is written.
///
/// # Errors
///
/// [`Error::NoLedger`] if both are missing. An unreadable signing history is an error even if there is a ledger, because the node would
/// import it at startup.
pub fn require(data: &DataDirectory) -> Result<(), Error> {
    let path = data.ledger();
    let declared = declaration::find(data)?;
    for file in &declared {
        read_history(file)?;
    }
    // Never start with an empty ledger: if the real one was lost, the node could sign something slashable.
    if declared.is_empty() && !exists(path)? {
        return Err(missing(data));
    }
    Ok(())
}

/// Returns the error for a missing ledger.
///
/// If a ledger exists at the default path, the configured path is probably wrong. The error then names the existing ledger, so that the
/// operator does not create an empty one.
pub fn missing(data: &DataDirectory) -> Error {
    let path = data.ledger().to_owned();
    let usual = data.lock().with_file_name(crate::names::LEDGER);
    if usual != path && usual.exists() {
        return Error::LedgerElsewhere { path, usual };
    }
    Error::NoLedger { path }
}

/// Opens or creates the ledger, and imports any EIP-3076 signing history files that are waiting in the data directory. Each file is then
/// renamed to mark it as imported.
///
/// # Errors
///
/// - [`Error::NoLedger`]: there is neither a database nor a history file.
/// - [`Error::NoHistory`]: a validator is neither in the database nor in a history file.
/// - [`Error::Unmarkable`]: a new validator's history is only in a file that cannot be renamed.
/// - Any other error: a file cannot be used.
pub fn open_ledger(data: &DataDirectory, owner: &Owner) -> Result<Ledger<SqliteStore>, Error> {
    open_and_import_declared(data, owner).map(|(ledger, _)| ledger)
}

/// Checks that [`open_ledger`] would succeed. This check does not lock the ledger, so it also works while the node runs.
///
/// The chain's genesis validators root comes from the first of these that exists: `genesis_root`, the ledger, or an EIP-3076 file that is
/// waiting to be imported.
///
/// # Errors
/// The errors of [`open_ledger`]. However, a ledger in use by another process is not an error here.
pub fn try_ledger(data: &DataDirectory, lock: &Lock, genesis_root: Option<Root>) -> Result<(), Error> {
    let path = data.ledger();
    // There must be a ledger, or a history from which to create one.
    require(data)?;
    let ledger_exists = exists(path)?;
    let contents = if ledger_exists { Some(SqliteStore::examine(path, None)?) } else { None };
    let root_in_files = match &contents {
        Some(stored) => Some(stored.genesis_validators_root),
        None => declared(data)?.map(|(_, history)| history.metadata.genesis_validators_root),
    };
    let expected_owner = owner(lock, genesis_root.or(root_in_files).unwrap_or_default());
    let unknown = match contents {
        Some(stored) => {
            let known = stored.validators.iter().map(|(key, _)| key).collect();
            missing_from_ledger(&expected_owner, known, stored.genesis_validators_root)
        }
        None => expected_owner.validators.clone(),
    };
    // Each validator that the ledger lacks needs a declared history.
    let declarations = declaration::read_all(data, &expected_owner)?;
    if let Some(key) = first_without_history(&unknown, &declarations) {
        return Err(missing_history_error(path, key, declarations));
    }
    // A node may have started and created the ledger since the earlier check, so check the path again.
    if exists(path)? {
        // With an owner, `examine` also checks that the ledger belongs to this cluster and network.
        SqliteStore::examine(path, Some(&expected_owner))?;
    } else {
        SqliteStore::require_no_ledger_files(path)?;
    }
    require_writable(path)
}

/// Checks that this user can write to the ledger's directory and to all existing ledger files.
fn require_writable(ledger: &Path) -> Result<(), Error> {
    let real_path = ledger.canonicalize().unwrap_or_else(|_| ledger.to_owned());
    let parent = real_path.with_file_name("");
    // A bare file name has an empty parent, which is not a usable path. So put `./` in front of the parent. If the parent is absolute,
    // `join` leaves it unchanged.
    let directory = Path::new(".").join(parent);
    let files =
        ["", ".lock", names::LEDGER_LOG_SUFFIX].map(|suffix| declaration::with_suffix(&real_path, suffix));
    let existing_files = files.into_iter().filter(|file| file.exists());
    for path in existing_files.chain([directory]) {
        let access = rustix::fs::access(&path, rustix::fs::Access::WRITE_OK);
        access.map_err(|cause| Error::Write { path, cause: cause.into() })?;
    }
    Ok(())
}

/// Returns the values that tie a slashing protection database to one cluster: the chain, the hash of the cluster lock, and the validators.
pub fn owner(lock: &Lock, genesis_validators_root: Root) -> Owner {
    let validators = lock.validators.iter().map(|validator| validator.group_key).collect();
    Owner { genesis_validators_root, lock_hash: lock.lock_hash, validators }
}

/// The result of importing a signing history into the ledger.
#[derive(Debug)]
pub struct ImportOutcome {
    /// A summary of the EIP-3076 import. It lists which of the file's validators were imported, and which were skipped as unknown to the
    /// slashing protection database.
    ///
    /// The summary also lists the imported records that are slashable together with another record, in the file or in the database.
    pub imported: Imported,
    /// The cluster's validators that still need a signing history: they are neither in the slashing protection database nor in any history
    /// supplied so far.
    ///
    /// No validator is added to the database until this list is empty. Meanwhile, the histories supplied for new validators wait in a
    /// staging file, `signing-history.json`.
    pub missing: Vec<GroupKey>,
}

/// Imports a signing history into the ledger. The history must name each validator by its public key, not by the key of a share. `strategy`
/// says whether to keep recent messages, or only the highest epochs and slot.
///
/// Histories of validators that are already in the ledger are imported immediately.
///
/// Histories of the cluster's other validators wait in a staging file, and the result lists the validators that still lack one. The call
/// that supplies the last history adds all those validators together, and creates the ledger if needed. So a crash never leaves a validator
/// in the ledger without its history.
///
/// # Errors
/// The history is for another network, an epoch or slot is out of range, or a file cannot be used.
pub fn import(
    data: &DataDirectory,
    owner: &Owner,
    history: &Interchange,
    strategy: Strategy,
) -> Result<ImportOutcome, Error> {
    let path = data.ledger();
    // First try the import on an in-memory ledger. This dry run rejects a bad history before anything is written.
    let dry_run_report = check_import(owner, history).map_err(|error| rules_error(path, error))?;
    let ledger_exists = exists(path)?;
    let new_validators = unknown_validators(path, owner)?;
    let earlier_histories = usable_declared_histories(data, owner)?;
    let has_nothing_to_declare = new_validators.is_empty() && earlier_histories.is_empty();
    if has_nothing_to_declare {
        let imported = with_ledger_path(path, open(path, owner)?.import(history, strategy))?;
        return Ok(ImportOutcome { imported, missing: Vec::new() });
    }
    let to_declare = match strategy {
        Strategy::Complete => history.clone(),
        Strategy::Minimal => {
            reduce_to_watermarks(owner, history).map_err(|error| rules_error(path, error))?
        }
    };
    let still_without_history =
        write_declaration(data, to_declare, earlier_histories, new_validators, ledger_exists)?;
    let imported = if still_without_history.is_empty() {
        import_for_all_validators(data, owner, history, strategy)?
    } else if ledger_exists {
        import_for_known_validators(path, history, strategy, dry_run_report)?
    } else {
        // The ledger cannot be created yet, so return the report of the dry run.
        dry_run_report
    };
    Ok(ImportOutcome { imported, missing: still_without_history })
}

/// Writes the EIP-3076 file that waits to be imported into the slashing protection database. Returns those of `new_validators`, the
/// validators not yet in the database, for which the file has no history.
///
/// The file is overwritten with `earlier_histories` plus `to_declare`. So pass its previous content as `earlier_histories`, which is kept
/// in full. If the database exists, `to_declare` is first reduced to the records of `new_validators`.
fn write_declaration(
    data: &DataDirectory,
    mut to_declare: Interchange,
    earlier_histories: Vec<Interchange>,
    new_validators: Vec<GroupKey>,
    ledger_exists: bool,
) -> Result<Vec<GroupKey>, Error> {
    if ledger_exists {
        // Declare only the validators that the ledger lacks. For the other validators, the ledger may hold later signatures than
        // `to_declare` does. If the ledger were lost and then rebuilt from the declaration, those signatures would be missing.
        let new_keys: BTreeSet<_> = new_validators.iter().map(|key| key.0).collect();
        to_declare.data.retain(|validator| new_keys.contains(&validator.pubkey));
    }
    // The declaration file will be overwritten, so also include the histories that were declared earlier.
    let all = [to_declare].into_iter().chain(earlier_histories);
    let merged = Interchange::join(all).map_err(|error| rules_error(data.ledger(), error))?;
    let listed_keys = merged.keys();
    let still_without_history: Vec<GroupKey> =
        new_validators.into_iter().filter(|key| !listed_keys.contains(&key.0)).collect();
    if !listed_keys.is_empty() {
        declaration::write(data, &merged)?;
    }
    Ok(still_without_history)
}

/// Reads the EIP-3076 files that are waiting to be imported into the slashing protection database, except those that cannot be renamed.
///
/// A later import renames its file to mark it as done. If a file were imported without that mark, the node would use it again to rebuild a
/// lost database. The rebuilt database would lack all signatures made since the first import.
fn usable_declared_histories(data: &DataDirectory, owner: &Owner) -> Result<Vec<Interchange>, Error> {
    let mut declarations = declaration::read_all(data, owner)?;
    declarations.retain(Declaration::can_be_marked_imported);
    Ok(declarations.into_iter().map(|declaration| declaration.history).collect())
}

/// Imports `history` into the slashing protection database, which is created if it is missing. `owner` describes the database's network and
/// cluster. The caller has checked that each of the cluster's validators has a history.
fn import_for_all_validators(
    data: &DataDirectory,
    owner: &Owner,
    history: &Interchange,
    strategy: Strategy,
) -> Result<Imported, Error> {
    // Once a ledger exists, the node runs the doppelganger check only if a marker file requests it. This function may create the ledger. So
    // if the check is still due, write the marker first.
    if awaits_doppelganger_check(data)? {
        write_doppelganger_marker(data)?;
    }
    // First add the missing validators from the declared history file, then import `history`.
    let (mut ledger, declared_report) = open_and_import_declared(data, owner)?;
    let mut report = with_ledger_path(data.ledger(), ledger.import(history, strategy))?;
    report.conflicts.extend(declared_report.conflicts);
    Ok(report)
}

/// Imports `history` only for the validators that are already in the slashing protection database at `path`. Returns `report`, extended by
/// the conflicts found: imported blocks or attestations that form a slashable pair with another, such as a double vote.
fn import_for_known_validators(
    path: &Path,
    history: &Interchange,
    strategy: Strategy,
    mut report: Imported,
) -> Result<Imported, Error> {
    // `open_unowned` registers no validators, and `import` skips unknown ones.
    let mut ledger = with_ledger_path(path, Ledger::open(SqliteStore::open_unowned(path)?))?;
    let conflicts = with_ledger_path(path, ledger.import(history, strategy))?.conflicts;
    // `report` may already list some of these conflicts. Remove those first, so that none appears twice.
    report.conflicts.retain(|conflict| !conflicts.contains(conflict));
    report.conflicts.extend(conflicts);
    Ok(report)
}

/// Returns the signing history that is waiting in the data directory to be imported, with its file's path, or `None` if there is none.
/// Several EIP-3076 files are merged, and the first file's path is returned. Changes no history file.
///
/// An import must rename its file to mark it as done, so files that cannot be renamed are skipped.
///
/// A special empty file, as written by `phalanx slashing init`, declares that the validators missing from the slashing DB have never
/// signed. Merging would lose that meaning, so such a file is returned on its own.
///
/// # Errors
/// A file cannot be read, or two files are for different networks.
pub fn declared(data: &DataDirectory) -> Result<Option<(PathBuf, Interchange)>, Error> {
    let mut found = Vec::new();
    for file in declaration::find(data)? {
        let history = read_history(&file)?;
        // Skip a file that cannot be marked as imported. Such a file would still await import after the node has signed more. A lost ledger
        // would then be rebuilt from the file, without those later signatures.
        if declaration::require_markable(&file).is_ok() {
            found.push((file, history));
        }
    }
    let position_of_empty_history =
        found.iter().position(|(_, history)| directory::is_empty_history(history));
    if let Some(position) = position_of_empty_history {
        return Ok(Some(found.swap_remove(position)));
    }
    let Some(file) = found.first().map(|(file, _)| file.clone()) else { return Ok(None) };
    let joined = Interchange::join(found.into_iter().map(|(_, history)| history));
    let joined = joined.map_err(|error| in_file(&file, error))?;
    Ok(Some((file, joined)))
}

/// Writes a signing history to a file, called a *declaration*. The node imports this file into its ledger at the next start. Any earlier
/// declaration is replaced. Returns the file's path.
///
/// # Errors
/// The file can be written neither next to the lock nor next to the ledger.
pub fn declare(data: &DataDirectory, history: &Interchange) -> Result<PathBuf, Error> {
    declaration::write(data, history)
}

/// Returns the cluster's validators (`owner.validators`) that are missing from the slashing protection database at `path`. If no database
/// exists, returns all of them.
///
/// Returns an empty list if the database belongs to another cluster or network. That mismatch is reported later with a clearer error, when
/// the database is opened for `owner`.
///
/// # Errors
/// The database is damaged or in use by another process, or the disk fails.
pub fn unknown_validators(path: &Path, owner: &Owner) -> Result<Vec<GroupKey>, Error> {
    if !exists(path)? {
        return Ok(owner.validators.clone());
    }
    let ledger = with_ledger_path(path, Ledger::open(SqliteStore::open_unowned(path)?))?;
    Ok(missing_from_ledger(owner, ledger.validators().collect(), ledger.genesis_validators_root()))
}

/// Returns the owner's validators that the ledger lacks. `known` lists the ledger's validators, and `network` is the ledger's genesis
/// validators root.
///
/// Returns an empty list if the ledger belongs to another cluster or network. That mismatch is reported later with a clearer error, when
/// the ledger is opened.
fn missing_from_ledger(owner: &Owner, known: BTreeSet<&GroupKey>, network: Root) -> Vec<GroupKey> {
    let has_own_validator = owner.validators.iter().any(|key| known.contains(key));
    let is_of_this_cluster = known.is_empty() || has_own_validator;
    let is_own_ledger = is_of_this_cluster && network == owner.genesis_validators_root;
    if !is_own_ledger {
        return Vec::new();
    }
    owner.validators.iter().filter(|key| !known.contains(key)).copied().collect()
}

/// Opens an existing slashing protection database for the network and cluster that `owner` describes.
///
/// # Errors
/// The database is missing or damaged, belongs to another network or cluster, or is in use by another process. The call also fails on a
/// disk error.
pub fn open(path: &Path, owner: &Owner) -> Result<Ledger<SqliteStore>, Error> {
    with_ledger_path(path, Ledger::open(SqliteStore::open(path, owner)?))
}

/// The maximum size of a signing history file, enough for ten million attestations.
const MAX_HISTORY_BYTES: usize = 2 << 30;

/// Reads an EIP-3076 file that Phalanx wrote.
///
/// # Errors
/// The file cannot be read, or is not a version 5 EIP-3076 file.
pub fn read_history(path: &Path) -> Result<Interchange, Error> {
    Interchange::parse(&history_bytes(path)?).map_err(|error| in_file(path, error))
}

/// Reads the bytes of a file with signing histories.
///
/// # Errors
/// The file cannot be read, or is too long.
pub fn history_bytes(path: &Path) -> Result<Vec<u8>, Error> {
    cluster_files::read("signing history", path, "Pass an EIP-3076 interchange file", MAX_HISTORY_BYTES)
}

/// Opens or creates the slashing protection database, and imports the declared histories: the EIP-3076 files waiting in the data directory.
/// Also returns any imported records that conflict with others, such as double votes.
///
/// Each file is then renamed, which marks it as imported. A file that cannot be renamed is imported again at every start.
fn open_and_import_declared(
    data: &DataDirectory,
    owner: &Owner,
) -> Result<(Ledger<SqliteStore>, Imported), Error> {
    let path = data.ledger();
    let declarations = declaration::read_all(data, owner)?;
    let ledger_exists = exists(path)?;
    if !ledger_exists && declarations.is_empty() {
        return Err(missing(data));
    }
    let new_validators = unknown_validators(path, owner)?;
    if let Some(key) = first_without_history(&new_validators, &declarations) {
        return Err(missing_history_error(path, key, declarations));
    }
    let mut ledger = if ledger_exists { open(path, owner)? } else { create(path, owner)? };
    let mut all = Imported::default();
    for declaration in &declarations {
        let imported = with_ledger_path(path, ledger.import(&declaration.history, Strategy::Complete))?;
        all.conflicts.extend(imported.conflicts);
        // If the file cannot be marked as imported, the node imports it again at every start. Do not log these repeated imports.
        if declaration.can_be_marked_imported() {
            let file = declaration.path.display();
            let validators = imported.validators.len();
            // This count includes the conflicts of the earlier files.
            let conflicts = all.conflicts.len();
            tracing::info!(topic = "ledger", %file, validators, conflicts, "Imported signing history into the slashing DB");
        }
    }
    // Mark the declarations as imported only after the ledger has stored them, so that a crash cannot lose a history.
    for declaration in &declarations {
        if declaration.can_be_marked_imported() {
            declaration::mark(&declaration.path)?;
        }
    }
    Ok((ledger, all))
}

/// Creates a slashing protection database for the cluster and network that `owner` identifies. The cluster's validators are registered in
/// it, with no signing history yet.
fn create(path: &Path, owner: &Owner) -> Result<Ledger<SqliteStore>, Error> {
    let mut ledger = with_ledger_path(path, Ledger::open(SqliteStore::create(path, owner)?))?;
    with_ledger_path(path, ledger.register(owner.validators.iter().copied()))?;
    Ok(ledger)
}

/// Returns the first of `validators` that has no usable signing history in `declared`, the EIP-3076 files that are waiting to be imported.
///
/// A file is usable only if it can be renamed after the import, so a file in a read-only directory is not. Such a file would look
/// unimported forever. If the slashing DB were later lost, the node would rebuild it from that outdated file.
fn first_without_history(validators: &[GroupKey], declared: &[Declaration]) -> Option<GroupKey> {
    let mut declared_keys = BTreeSet::new();
    for declaration in declared {
        if declaration.can_be_marked_imported() {
            declared_keys.extend(declaration.history.keys());
        }
    }
    validators.iter().find(|key| !declared_keys.contains(&key.0)).copied()
}

/// Returns the error for validator `key`, which has no signing history that can be imported. `declared` holds the EIP-3076 files that await
/// import, each already tested for whether it can be renamed.
///
/// The error is `Unmarkable` if the validator's history is in a file that failed this test, and `NoHistory` otherwise.
fn missing_history_error(ledger: &Path, key: GroupKey, declared: Vec<Declaration>) -> Error {
    // An import must rename its history file, so it skips a file that cannot be renamed. If the validator's history is in a skipped file,
    // name that file in the error.
    let with_validator = declared.into_iter().find(|declaration| declaration.history.keys().contains(&key.0));
    if let Some(Declaration { path, marking_error: Some(cause), .. }) = with_validator {
        return Error::Unmarkable { path: ledger.to_owned(), declaration: path, cause };
    }
    Error::NoHistory { path: ledger.to_owned(), key }
}

/// Checks that `history` can be imported, by importing it into a ledger in memory. That way, a refused history leaves no empty ledger on
/// disk.
///
/// # Errors
/// The history does not match the network of `owner`, or has an epoch or slot out of range.
pub fn check_import(owner: &Owner, history: &Interchange) -> Result<Imported, slashing::Error> {
    import_in_memory(owner, history, Strategy::Complete).map(|(_, imported)| imported)
}

/// Keeps only the highest epochs and slots for each validator in the history.
fn reduce_to_watermarks(owner: &Owner, history: &Interchange) -> Result<Interchange, slashing::Error> {
    let (ledger, _) = import_in_memory(owner, history, Strategy::Minimal)?;
    let mut marks = ledger.export();
    let listed_keys = history.keys();
    marks.data.retain(|validator| listed_keys.contains(&validator.pubkey));
    Ok(marks)
}

fn import_in_memory(
    owner: &Owner,
    history: &Interchange,
    strategy: Strategy,
) -> Result<(Ledger<MemoryStore>, Imported), slashing::Error> {
    let mut ledger = Ledger::open(MemoryStore::new(owner.genesis_validators_root))?;
    ledger.register(owner.validators.iter().copied())?;
    let imported = ledger.import(history, strategy)?;
    Ok((ledger, imported))
}

/// Whether the path exists. A broken symbolic link counts too, because it may point to a disk that is not mounted.
///
/// # Errors
/// The directory cannot be read.
pub fn exists(path: &Path) -> Result<bool, Error> {
    match path.symlink_metadata() {
        Ok(_) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(cause) => {
            let help = "Check the permissions of its directory";
            Err(Error::Read { what: "slashing DB or signing history", path: path.to_owned(), cause, help })
        }
    }
}

fn with_ledger_path<T>(path: &Path, result: Result<T, slashing::Error>) -> Result<T, Error> {
    result.map_err(|error| rules_error(path, error))
}

fn rules_error(path: &Path, cause: slashing::Error) -> Error {
    Error::LedgerRules { path: path.to_owned(), cause }
}

fn in_file(path: &Path, error: slashing::Error) -> Error {
    Error::Invalid { what: "signing history", path: path.to_owned(), why: error.explain() }
}
