//! Creates and opens the slashing ledger. A ledger always begins with a declared signing history.
//!
//! ```text
//!   create cluster ─┐                                    ┌─► ledger, all validators known
//!   slashing init ──┼─► signing-history.json ──start──►──┤
//!   slashing import ┘     (the declaration)              └─► signing-history.json.imported
//! ```
//!
//! The declared history is an EIP-3076 file. If it was made before a beacon node was known, it names no network, and
//! the node's own is meant. If it names no validators either ([`directory::empty_history`]), the validators that the
//! ledger does not know have never signed.
//!
//! A declaration is marked as imported only when its content is durable in the ledger. So a crash at any point leaves the
//! ledger and the declaration, and a second import changes nothing. A node with neither of them does not start: a deleted
//! ledger must never look like a new one. For the same reason no ledger begins with a declaration that cannot be marked.

mod declaration;
mod markers;

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use cluster::{GroupKey, Lock};
use custody::{Owner, SqliteStore};
use eth::Root;
use slashing::{Imported, Interchange, Ledger, MemoryStore, Strategy};

use crate::{DataDirectory, Error, cluster_files, directory, names};
use declaration::Declaration;

pub(crate) use markers::write_doppelganger_marker;
pub use markers::{
    awaits_doppelganger_check, begin_doppelganger_check, begin_doppelganger_check_at_import,
    declare_after_charon, remove_charon_marker, remove_doppelganger_marker, trace_of_phalanx,
};

/// Checks that there is a ledger, or a readable declaration to create it from. Opens and writes nothing.
///
/// # Errors
/// [`Error::NoLedger`]: both are missing. Or a declaration cannot be read, which is an error even if there is a
/// ledger.
pub fn require(data: &DataDirectory) -> Result<(), Error> {
    let path = data.ledger();
    let declared = declaration::find(data)?;
    declared.iter().try_for_each(|file| read_history(file).map(|_| ()))?;
    // An empty ledger would permit whatever the lost one has signed already.
    if declared.is_empty() && !exists(path)? {
        return Err(missing(data));
    }
    Ok(())
}

/// The error for a node without a ledger. One in the usual place shows that the setting is wrong, and a new ledger would lack its history.
pub fn missing(data: &DataDirectory) -> Error {
    let path = data.ledger().to_owned();
    let usual = data.lock().with_file_name(crate::names::LEDGER);
    if usual != path && usual.exists() {
        return Error::LedgerElsewhere { path, usual };
    }
    Error::NoLedger { path }
}

/// Opens the ledger after importing the declared histories. `declaration` is the path next to the cluster lock.
///
/// # Errors
/// [`Error::NoLedger`], [`Error::NoHistory`] and [`Error::Unmarkable`]: the ledger must know each of the owner's
/// validators, or its history must be declared. Or a file cannot be used.
pub fn open_ledger(data: &DataDirectory, owner: &Owner) -> Result<Ledger<SqliteStore>, Error> {
    open_declared(data, owner).map(|(ledger, _)| ledger)
}

/// Takes the decisions of [`open_ledger`] without opening the ledger, so that its node may run. `network` is the chain's genesis
/// validators root; without it, that of the files is taken to be right.
///
/// # Errors
/// Those of [`open_ledger`], except that another process has the ledger.
pub fn try_ledger(data: &DataDirectory, lock: &Lock, network: Option<Root>) -> Result<(), Error> {
    let path = data.ledger();
    require(data)?;
    let held = if exists(path)? { Some(SqliteStore::examine(path, None)?) } else { None };
    let of_files = match &held {
        Some(held) => Some(held.genesis_validators_root),
        None => declared(data)?.map(|(_, history)| history.metadata.genesis_validators_root),
    };
    let owner = owner(lock, network.or(of_files).unwrap_or_default());
    let unknown = held.map_or(owner.validators.clone(), |held| {
        unknown_among(
            &owner,
            held.validators.iter().map(|(key, _)| key).collect(),
            held.genesis_validators_root,
        )
    });
    require_declared(path, &unknown, declaration::read_all(data, &owner)?)?;
    if exists(path)? {
        SqliteStore::examine(path, Some(&owner))?;
    } else {
        SqliteStore::require_room(path)?;
    }
    let file = path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let directory = Path::new(".").join(file.with_file_name(""));
    let files = ["", ".lock", names::LEDGER_LOG_SUFFIX].map(|suffix| declaration::with_suffix(&file, suffix));
    files.into_iter().filter(|file| file.exists()).chain([directory]).try_for_each(|path| {
        let written = rustix::fs::access(&path, rustix::fs::Access::WRITE_OK);
        written.map_err(|cause| Error::Write { path, cause: cause.into() })
    })
}

/// The owner of the ledger of a node with this lock, on the chain with this genesis validators root.
pub fn owner(lock: &Lock, genesis_validators_root: Root) -> Owner {
    let validators = lock.validators.iter().map(|validator| validator.group_key).collect();
    Owner { genesis_validators_root, lock_hash: lock.lock_hash, validators }
}

/// The result of an import.
#[derive(Debug)]
pub struct ImportOutcome {
    /// The ledger's report.
    pub imported: Imported,
    /// Validators without any history yet. The imported history stays declared until theirs are declared too.
    pub missing: Vec<GroupKey>,
}

/// Imports a history, by group keys, into the ledger. Creates the ledger if it is missing.
///
/// The history of new validators is declared first, so that no crash can leave a ledger that knows them without it.
/// It stays declared while other validators have none: their histories may come from other clients.
///
/// # Errors
/// The history is of another network or has impossible numbers; or a file cannot be used.
pub fn import(
    data: &DataDirectory,
    owner: &Owner,
    history: &Interchange,
    strategy: Strategy,
) -> Result<ImportOutcome, Error> {
    let path = data.ledger();
    let mut checked = check_import(owner, history).map_err(|error| rules_error(path, error))?;
    let is_known = exists(path)?;
    let unknown = unknown_validators(path, owner)?;
    // Earlier declarations still count: this history may be about other validators.
    let mut declared = declaration::read_all(data, owner)?;
    declared.retain(|declared| declared.obstacle.is_none());
    if unknown.is_empty() && declared.is_empty() {
        let imported = rules(path, open(path, owner)?.import(history, strategy))?;
        return Ok(ImportOutcome { imported, missing: Vec::new() });
    }
    let mut news = match strategy {
        Strategy::Complete => history.clone(),
        Strategy::Minimal => highest(owner, history).map_err(|error| rules_error(path, error))?,
    };
    if is_known {
        // Only validators that the ledger does not know are declared. The declaration may stay for long, and would be
        // outdated for the others if the ledger is lost.
        let unknown: BTreeSet<_> = unknown.iter().map(|key| key.0).collect();
        news.data.retain(|validator| unknown.contains(&validator.pubkey));
    }
    let all = [news].into_iter().chain(declared.into_iter().map(|declared| declared.history));
    let whole = Interchange::join(all).map_err(|error| rules_error(path, error))?;
    let named = whole.keys();
    let missing: Vec<GroupKey> = unknown.into_iter().filter(|key| !named.contains(&key.0)).collect();
    if !named.is_empty() {
        declaration::write(data, &whole)?;
    }
    if !missing.is_empty() {
        if is_known {
            let mut ledger = rules(path, Ledger::open(SqliteStore::open_unowned(path)?))?;
            let conflicts = rules(path, ledger.import(history, strategy))?.conflicts;
            checked.conflicts.retain(|conflict| !conflicts.contains(conflict));
            checked.conflicts.extend(conflicts);
        }
        return Ok(ImportOutcome { imported: checked, missing });
    }
    // The node takes a start with a ledger for a later one, and would not watch.
    if awaits_doppelganger_check(data)? {
        write_doppelganger_marker(data)?;
    }
    let (mut ledger, declared) = open_declared(data, owner)?;
    let mut imported = rules(path, ledger.import(history, strategy))?;
    // This import repeats the declared one, so the ledger reports its conflicts only there.
    imported.conflicts.extend(declared.conflicts);
    Ok(ImportOutcome { imported, missing })
}

/// The declared history that is not imported yet, with the path of a declaration. If one declares that no validator
/// has ever signed, it is that one. Declarations that cannot be marked as imported do not count.
///
/// # Errors
/// A declaration cannot be read, or two are of different networks.
pub fn declared(data: &DataDirectory) -> Result<Option<(PathBuf, Interchange)>, Error> {
    let mut found = Vec::new();
    for file in declaration::find(data)? {
        let history = read_history(&file)?;
        if declaration::can_be_marked(&file).is_ok() {
            found.push((file, history));
        }
    }
    if let Some(of_all) = found.iter().position(|(_, history)| directory::is_empty_history(history)) {
        return Ok(Some(found.swap_remove(of_all)));
    }
    let Some(file) = found.first().map(|(file, _)| file.clone()) else { return Ok(None) };
    let joined = Interchange::join(found.into_iter().map(|(_, history)| history));
    let joined = joined.map_err(|error| in_file(&file, error))?;
    Ok(Some((file, joined)))
}

/// Declares a history in place of the earlier one. The next start imports it. Returns the path.
///
/// # Errors
/// It can be written neither next to the lock nor next to the ledger.
pub fn declare(data: &DataDirectory, history: &Interchange) -> Result<PathBuf, Error> {
    declaration::write(data, history)
}

/// The owner's validators that the ledger does not know; all of them if there is no ledger.
///
/// # Errors
/// The ledger is damaged or in use by another process, or the disk fails.
pub fn unknown_validators(path: &Path, owner: &Owner) -> Result<Vec<GroupKey>, Error> {
    if !exists(path)? {
        return Ok(owner.validators.clone());
    }
    let ledger = rules(path, Ledger::open(SqliteStore::open_unowned(path)?))?;
    Ok(unknown_among(owner, ledger.validators().collect(), ledger.genesis_validators_root()))
}

fn unknown_among(owner: &Owner, known: BTreeSet<&GroupKey>, network: Root) -> Vec<GroupKey> {
    let is_new = |key: &&GroupKey| !known.contains(key);
    let unknown: Vec<GroupKey> = owner.validators.iter().filter(is_new).copied().collect();
    // If the ledger belongs to another cluster, opening it reports a better error.
    let is_foreign = !known.is_empty() && unknown.len() == owner.validators.len();
    if is_foreign || network != owner.genesis_validators_root { Vec::new() } else { unknown }
}

/// Opens an existing ledger.
///
/// # Errors
/// It is missing, damaged, of another owner, or in use by another process; or the disk fails.
pub fn open(path: &Path, owner: &Owner) -> Result<Ledger<SqliteStore>, Error> {
    rules(path, Ledger::open(SqliteStore::open(path, owner)?))
}

/// Longest history that is read; it holds ten million attestations.
const MAX_HISTORY_BYTES: usize = 2 << 30;

/// Reads an EIP-3076 file that Phalanx has written.
///
/// # Errors
/// The file cannot be read, or is no EIP-3076 file of version 5.
pub fn read_history(path: &Path) -> Result<Interchange, Error> {
    Interchange::parse(&history_bytes(path)?).map_err(|error| in_file(path, error))
}

/// The content of a file with signing histories.
///
/// # Errors
/// It cannot be read, or is too long.
pub fn history_bytes(path: &Path) -> Result<Vec<u8>, Error> {
    cluster_files::read("signing history", path, "Name an EIP-3076 file", MAX_HISTORY_BYTES)
}

/// Opens the ledger with all declared histories. Reports the conflicts that they have.
fn open_declared(data: &DataDirectory, owner: &Owner) -> Result<(Ledger<SqliteStore>, Imported), Error> {
    let path = data.ledger();
    let declared = declaration::read_all(data, owner)?;
    let is_known = exists(path)?;
    if !is_known && declared.is_empty() {
        return Err(missing(data));
    }
    let declared = require_declared(path, &unknown_validators(path, owner)?, declared)?;
    let mut ledger = if is_known { open(path, owner)? } else { create(path, owner)? };
    let mut all = Imported::default();
    for declaration in &declared {
        let imported = rules(path, ledger.import(&declaration.history, Strategy::Complete))?;
        all.conflicts.extend(imported.conflicts);
        if declaration.obstacle.is_none() {
            let file = declaration.path.display();
            let validators = imported.validators.len();
            let conflicts = all.conflicts.len();
            tracing::info!(
                topic = "ledger",
                %file,
                validators,
                conflicts,
                "imported the declared signing history into the slashing ledger"
            );
        }
    }
    let mut markable = declared.iter().filter(|declaration| declaration.obstacle.is_none());
    markable.try_for_each(|declaration| declaration::mark(&declaration.path))?;
    Ok((ledger, all))
}

/// Creates an empty ledger that knows the owner's validators.
fn create(path: &Path, owner: &Owner) -> Result<Ledger<SqliteStore>, Error> {
    let mut ledger = rules(path, Ledger::open(SqliteStore::create(path, owner)?))?;
    rules(path, ledger.register(owner.validators.iter().copied()))?;
    Ok(ledger)
}

/// Checks that each of these validators is declared by name: an export can lack keys by mistake. A declaration that
/// cannot be marked as imported does not count here; it only adds restrictions for validators that are known
/// otherwise.
fn require_declared(
    path: &Path,
    unknown: &[GroupKey],
    declared: Vec<Declaration>,
) -> Result<Vec<Declaration>, Error> {
    let names = |declaration: &Declaration, key: &GroupKey| {
        declaration.history.data.iter().any(|history| history.pubkey == key.0)
    };
    let markable: BTreeSet<_> =
        declared.iter().filter(|it| it.obstacle.is_none()).flat_map(|it| it.history.keys()).collect();
    let Some(key) = unknown.iter().find(|key| !markable.contains(&key.0)) else { return Ok(declared) };
    let fixed = declared.into_iter().find(|declaration| names(declaration, key));
    match fixed.and_then(|declaration| Some((declaration.path, declaration.obstacle?))) {
        Some((declaration, cause)) => Err(Error::Unmarkable { path: path.to_owned(), declaration, cause }),
        None => Err(Error::NoHistory { path: path.to_owned(), key: *key }),
    }
}

/// Imports into memory first, so that a refused file does not leave an empty ledger behind.
///
/// # Errors
/// The history is of another network than the owner, or has impossible numbers.
pub fn check_import(owner: &Owner, history: &Interchange) -> Result<Imported, slashing::Error> {
    in_memory(owner, history, Strategy::Complete).map(|(_, imported)| imported)
}

/// Reduces the history to the highest epochs and slots of each validator that it names.
fn highest(owner: &Owner, history: &Interchange) -> Result<Interchange, slashing::Error> {
    let (ledger, _) = in_memory(owner, history, Strategy::Minimal)?;
    let mut marks = ledger.export();
    let named = history.keys();
    marks.data.retain(|validator| named.contains(&validator.pubkey));
    Ok(marks)
}

fn in_memory(
    owner: &Owner,
    history: &Interchange,
    strategy: Strategy,
) -> Result<(Ledger<MemoryStore>, Imported), slashing::Error> {
    let mut ledger = Ledger::open(MemoryStore::new(owner.genesis_validators_root))?;
    ledger.register(owner.validators.iter().copied())?;
    let imported = ledger.import(history, strategy)?;
    Ok((ledger, imported))
}

/// Whether the name exists, even as a link to a disk that is not mounted.
///
/// # Errors
/// The directory cannot be read.
pub fn exists(path: &Path) -> Result<bool, Error> {
    match path.symlink_metadata() {
        Ok(_) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(cause) => {
            let remedy = "Check the permissions of its directory";
            Err(Error::Read {
                what: "slashing ledger or signing history",
                path: path.to_owned(),
                cause,
                remedy,
            })
        }
    }
}

fn rules<T>(path: &Path, result: Result<T, slashing::Error>) -> Result<T, Error> {
    result.map_err(|error| rules_error(path, error))
}

fn rules_error(path: &Path, cause: slashing::Error) -> Error {
    Error::LedgerRules { path: path.to_owned(), cause }
}

fn in_file(path: &Path, error: slashing::Error) -> Error {
    Error::Invalid { what: "signing history", path: path.to_owned(), why: error.to_string() }
}
