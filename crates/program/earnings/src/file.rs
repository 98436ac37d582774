//! Writes the earnings history, an SQLite database with totals per validator and day.
//!
//! Validators are identified by public key and operators by node key, so the file survives cluster changes.
//!
//! A reorg can change the rewards of an epoch that is not finalized. For each such epoch, the database remembers the amounts that were
//! added to the totals, so that they can be subtracted again.
//!
//! Every operation uses its own connection and a single transaction, so a deleted file or a full disk cannot leave a broken connection
//! behind.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use cluster::GroupKey;
use diagnosis::BlockSteps;
use diagnosis::rewards::ASSESSED_EPOCHS;
use eth::{Epoch, Root, Spec};
use rusqlite::{
    Connection, ErrorCode, OpenFlags, OptionalExtension, Transaction, TransactionBehavior, params,
    params_from_iter,
};

use super::accounts::Accounts;
use super::calendar::{Calendar, Date};
use super::fees::{Fee, FeeOutcome};
use super::figures::Totals;
use super::journal::Signatures;

/// The schema version, stored in `PRAGMA user_version`.
pub(super) const VERSION: i64 = 1;

/// For how many days before today single losses and block timelines are kept. Totals, proposals and fees never expire.
pub(super) const KEPT_DAYS: u32 = 366;

/// The number of epochs for which the earnings database keeps attestation inclusion counts. They must cover a day on every network, so this
/// is one day on Gnosis Chain, which has the shortest epochs.
pub(super) const INCLUSION_EPOCHS: u64 = 1_080;

/// The names of the database tables that are pruned, each with its row limit.
///
/// On a chain with many validators, such as mainnet, the limits hold a year of details even with many missed duties. On a chain with few
/// validators, the cluster proposes more often, and may reach the limits sooner.
const KEPT_ROWS: [(&str, i64); 4] = [
    ("losses", 600_000),
    ("block_steps", 10_000),
    ("attestations", ASSESSED_EPOCHS.cast_signed()),
    ("inclusion", INCLUSION_EPOCHS.cast_signed()),
];

/// The validator ID in the `days` table under which the whole cluster's totals are stored.
pub(super) const CLUSTER: i64 = 0;

/// The SQL that creates the tables which every release uses. Tables that were added since are in `LATER_TABLES`.
///
/// Before the SQL runs, the placeholder `TOTALS` is replaced with one column for each stored field of [`Totals`].
const TABLES: &str = "
    CREATE TABLE chain (root BLOB, genesis_time, slot_ms, slots_per_epoch, first_epoch);
    CREATE TABLE validators (id INTEGER PRIMARY KEY, public_key BLOB UNIQUE, chain_index);
    CREATE TABLE operators (id INTEGER PRIMARY KEY, node_key TEXT UNIQUE, name TEXT, position);
    CREATE TABLE reasons (id INTEGER PRIMARY KEY, code TEXT UNIQUE);
    CREATE TABLE days (day, validator, TOTALS, PRIMARY KEY (day, validator)) WITHOUT ROWID;
    CREATE TABLE signatures (day, operator, attestations, signed, PRIMARY KEY (day, operator)) WITHOUT ROWID;
    CREATE TABLE epochs (epoch INTEGER PRIMARY KEY, is_complete, earned_gwei, possible_gwei);
    CREATE TABLE open_epochs (epoch INTEGER PRIMARY KEY, anchor BLOB, added TEXT);
    CREATE TABLE proposals (epoch, slot, validator, is_missed, consensus_gwei, execution_gwei, is_estimated,
        PRIMARY KEY (epoch, slot)) WITHOUT ROWID;
    CREATE TABLE losses (epoch, number, slot, duty, count, validator, lost_gwei, reason, missing TEXT,
        PRIMARY KEY (epoch, number)) WITHOUT ROWID;";

/// The SQL that creates the tables which were added after the first version of the schema. They hold each block's fee check and timings,
/// per-epoch attestation figures, the days that came from another operator, and when validators passed the
/// doppelganger check. [`Fee`] and [`BlockSteps`] are stored as JSON.
///
/// A stored history may lack these tables, so each opening creates the missing ones.
const LATER_TABLES: &str = "
    CREATE TABLE IF NOT EXISTS fees (slot INTEGER PRIMARY KEY, epoch, block BLOB, is_known, fee TEXT);
    CREATE TABLE IF NOT EXISTS block_steps (slot INTEGER PRIMARY KEY, epoch, steps TEXT);
    CREATE TABLE IF NOT EXISTS attestations (epoch INTEGER PRIMARY KEY, count, possible_gwei, lost_gwei);
    CREATE TABLE IF NOT EXISTS inclusion (epoch INTEGER PRIMARY KEY, due, included, late);
    CREATE TABLE IF NOT EXISTS imported_days (day INTEGER PRIMARY KEY);
    CREATE TABLE IF NOT EXISTS first_epochs (public_key BLOB PRIMARY KEY, first_epoch) WITHOUT ROWID;";

/// The SQL expression for the history's first epoch, in a query on the table `chain`. It does not depend on that value being intact.
pub(super) const FIRST_EPOCH: &str = "(SELECT min(epoch) FROM (
    SELECT min(epoch) AS epoch FROM epochs UNION ALL SELECT first_epoch WHERE typeof(first_epoch) = 'integer'))";

/// The amounts that one epoch adds to a day: validator IDs, each with the values of its [`Totals`].
pub(super) type Added = Vec<(i64, [i64; 12])>;

#[derive(Debug, thiserror::Error)]
pub enum FileError {
    #[error("{0}")]
    Database(#[from] rusqlite::Error),
    /// The file cannot be created or moved.
    #[error("{0}")]
    Io(#[from] std::io::Error),
    #[error("the file is corrupt")]
    Damaged,
    #[error("the file belongs to a different chain")]
    OtherChain,
    #[error("the file was written by a newer release: install that release")]
    Newer,
}

impl FileError {
    /// Returns true if the error is caused by the file's contents rather than by the disk.
    pub fn is_damage(&self) -> bool {
        let FileError::Database(error) = self else {
            return matches!(self, FileError::Damaged | FileError::OtherChain);
        };
        // Missing tables have the general code, and values of a wrong type have none.
        matches!(
            error.sqlite_error_code(),
            None | Some(ErrorCode::NotADatabase | ErrorCode::DatabaseCorrupt | ErrorCode::Unknown)
        )
    }
}

#[derive(Clone, Debug)]
pub struct HistoryFile {
    pub(super) path: PathBuf,
    pub(super) root: Root,
    pub(super) calendar: Calendar,
    pub(super) operators: Vec<String>,
}

/// Which epochs the earnings database already contains, so that the task that fetches rewards knows what is left to fetch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The first epoch that the history covers. `None` until a validator is active.
    pub first: Option<Epoch>,
    /// The recent epochs for which the database has earnings data, complete or partial.
    pub stored: BTreeSet<Epoch>,
    /// The stored epochs that are not final yet, each with the root of its last block.
    pub open: BTreeMap<Epoch, Root>,
    /// The stored epochs that are not finalized yet, and for which some rewards or missed blocks are still unknown. A retry can replace
    /// their data.
    pub incomplete: BTreeSet<Epoch>,
}

/// Returns every absolute path that may be opened for the earnings database at `path`: the file itself, the `.damaged` name to
/// which a corrupt database is moved, and the SQLite journal of each. Paths with symlinks resolved are included, because SQLite resolves them first.
pub fn files(path: &Path) -> Vec<PathBuf> {
    let whole = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let in_real_directory = || Some(whole.parent()?.canonicalize().ok()?.join(whole.file_name()?));
    let real = whole.canonicalize().ok().or_else(in_real_directory);
    let with_endings = |file: PathBuf| {
        ["", "-journal", ".damaged", ".damaged-journal"]
            .map(|ending| std::ffi::OsString::from_iter([file.as_os_str(), ending.as_ref()]).into())
    };
    real.into_iter().chain([whole]).flat_map(with_endings).collect()
}

/// Opens an existing history database. Readers and the writer wait for each other's locks.
pub(super) fn connect(path: &Path) -> Result<Connection, FileError> {
    set_up(Connection::open_with_flags(path, OpenFlags::SQLITE_OPEN_READ_WRITE)?)
}

/// Like [`connect`], but a file that has lost its end still opens, so that its other pages can be read.
pub(super) fn connect_to_read(path: &Path) -> Result<Connection, FileError> {
    let connection = Connection::open_with_flags(path, OpenFlags::SQLITE_OPEN_READ_WRITE)?;
    connection.pragma_update(None, "writable_schema", true)?;
    set_up(connection)
}

fn set_up(connection: Connection) -> Result<Connection, FileError> {
    connection.busy_timeout(Duration::from_secs(10))?;
    // A confined process has no directory for temporary files.
    connection.pragma_update(None, "temp_store", "MEMORY")?;
    match version(&connection)? > VERSION {
        true => Err(FileError::Newer),
        false => Ok(connection),
    }
}

/// Creates the tables of the earnings history in an empty database.
pub(super) fn create_tables(file: &Connection) -> rusqlite::Result<()> {
    file.execute_batch(&TABLES.replace("TOTALS", &Totals::NAMES.join(", ")))?;
    add_missing_tables(file)?;
    file.pragma_update(None, "user_version", VERSION)
}

pub(super) fn add_missing_tables(file: &Connection) -> rusqlite::Result<()> {
    file.execute_batch(LATER_TABLES)
}

pub(super) fn version(connection: &Connection) -> rusqlite::Result<i64> {
    connection.query_row("PRAGMA user_version", [], |row| row.get(0))
}

/// Casts to `i64`, preserving all bits, because SQLite only has signed integers.
pub(super) fn signed(number: u64) -> i64 {
    number.cast_signed()
}

impl HistoryFile {
    /// Creates a handle for the earnings database at `path`, without opening the file. `operators` holds the public identity key of each
    /// current operator's node, in hex.
    pub fn new(path: PathBuf, spec: &Spec, operators: Vec<String>) -> HistoryFile {
        HistoryFile {
            path,
            root: spec.genesis.genesis_validators_root,
            calendar: Calendar::of(spec),
            operators,
        }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Creates the database if it is missing, and checks that it is intact and belongs to this chain.
    pub fn prepare(&self) -> Result<(), FileError> {
        if !self.path.try_exists()? {
            std::fs::File::create_new(&self.path)?;
        }
        self.write(|file| {
            let Calendar { genesis_time, slot_ms, slots_per_epoch } = self.calendar;
            let chain = params![self.root.0, signed(genesis_time), signed(slot_ms), signed(slots_per_epoch)];
            if version(file)? == 0 {
                create_tables(file)?;
                file.execute("INSERT INTO chain VALUES (?, ?, ?, ?, NULL)", chain)?;
            }
            add_missing_tables(file)?;
            if file.query_row("PRAGMA quick_check(1)", [], |row| row.get::<_, String>(0))? != "ok" {
                return Err(FileError::Damaged);
            }
            let same = "SELECT (root, genesis_time, slot_ms, slots_per_epoch) = (?, ?, ?, ?) FROM chain";
            if file.query_row(same, chain, |row| row.get(0))? { Ok(()) } else { Err(FileError::OtherChain) }
        })
    }

    /// Renames the file with a `.damaged` suffix, replacing any earlier damaged copy, and returns the new path.
    pub fn set_aside(&self) -> Result<PathBuf, FileError> {
        let aside = self.path.with_added_extension("damaged");
        std::fs::rename(&self.path, &aside)?;
        Ok(aside)
    }

    /// Returns which epochs the earnings database contains.
    ///
    /// `from` limits only the `stored` field of the result, which lists the epochs from `from` onwards. The other fields cover the whole
    /// database: its first epoch, and the epochs that are not finalized yet.
    pub fn progress(&self, from: Epoch) -> Result<Progress, FileError> {
        let file = connect(&self.path)?;
        let epoch = |number: i64| Epoch(number.cast_unsigned());
        let first = file
            .query_row(&format!("SELECT {FIRST_EPOCH} FROM chain"), [], |row| row.get::<_, Option<i64>>(0))?;
        let mut stored = file.prepare("SELECT epoch FROM epochs WHERE epoch >= ?")?;
        let stored =
            stored.query_map([signed(from.0)], |row| row.get(0).map(epoch))?.collect::<Result<_, _>>()?;
        let mut open = file.prepare(
            "SELECT epoch, anchor FROM open_epochs WHERE typeof(anchor) = 'blob' AND length(anchor) = 32",
        )?;
        let open = open
            .query_map([], |row| Ok((epoch(row.get(0)?), Root(row.get(1)?))))?
            .collect::<Result<_, _>>()?;
        let mut incomplete =
            file.prepare("SELECT epoch FROM open_epochs JOIN epochs USING (epoch) WHERE NOT is_complete")?;
        let incomplete = incomplete.query_map([], |row| row.get(0).map(epoch))?.collect::<Result<_, _>>()?;
        Ok(Progress { first: first.map(epoch), stored, open, incomplete })
    }

    /// Sets the first epoch that the earnings history covers, unless it is already set.
    pub fn begin(&self, epoch: Epoch) -> Result<(), FileError> {
        self.write(|file| {
            Ok(file
                .execute("UPDATE chain SET first_epoch = ? WHERE first_epoch IS NULL", [signed(epoch.0)])
                .map(drop)?)
        })
    }

    /// Adds `signatures` to the daily counts of how many of the cluster's attestations each operator has partially signed. Also stores
    /// `names`, the current operators' names in the order of the cluster lock.
    pub fn add_signatures(&self, names: &[String], signatures: &Signatures) -> Result<(), FileError> {
        self.write(|file| {
            file.execute("UPDATE operators SET position = NULL", [])?;
            let ids = self.operator_ids(file)?;
            for (position, (id, name)) in (0_i64..).zip(ids.iter().zip(names)) {
                file.execute(
                    "UPDATE operators SET name = ?, position = ? WHERE id = ?",
                    params![name, position, id],
                )?;
            }
            let add = "INSERT INTO signatures VALUES (?, ?, ?, ?) ON CONFLICT DO UPDATE
                SET attestations = attestations + excluded.attestations, signed = signed + excluded.signed";
            for (epoch, (attestations, by_operator)) in &signatures.epochs {
                for (id, count) in ids.iter().zip(by_operator) {
                    file.execute(
                        add,
                        params![self.calendar.day_of(epoch.0).0, id, *attestations as i64, *count as i64],
                    )?;
                }
            }
            Ok(())
        })
    }

    /// Stores the cluster's earnings, proposals and losses for one epoch, replacing any earlier data for that epoch. An epoch that is
    /// already final is left unchanged.
    pub fn store(&self, accounts: &Accounts) -> Result<(), FileError> {
        self.write(|file| self.store_in(file, accounts))
    }

    /// Stores the result of checking whether `block` paid the fee recipient. Replaces any earlier result for `fee.slot`, even one for a
    /// different block.
    pub fn store_fee(&self, block: Root, fee: &Fee) -> Result<(), FileError> {
        let json = serde_json::to_string(fee).expect("numbers and texts are representable in JSON");
        let epoch = fee.slot / self.calendar.slots_per_epoch;
        let is_known = fee.outcome != FeeOutcome::Unknown;
        let row = params![signed(fee.slot), signed(epoch), block.0, is_known, json];
        self.write(|file| {
            Ok(file.execute("INSERT OR REPLACE INTO fees VALUES (?, ?, ?, ?, ?)", row).map(drop)?)
        })
    }

    /// Stores the timeline of a block proposal.
    ///
    /// An earlier run of the node may have stored a timeline for the same slot. That one is kept if it records any activity and `steps`
    /// shows that this run did not take part in the proposal.
    pub fn store_steps(&self, steps: &BlockSteps) -> Result<(), FileError> {
        const QUERY: &str = "INSERT INTO block_steps VALUES (?, ?, ?) ON CONFLICT DO UPDATE SET steps = excluded.steps
            WHERE ? OR coalesce(steps ->> 'requested_ms', steps ->> 'decided_ms', steps ->> 'reason') IS NULL";

        let json = serde_json::to_string(steps).expect("numbers and texts are representable in JSON");
        let has_taken_part = steps.requested_ms.or(steps.decided_ms).is_some();
        let row = params![
            signed(steps.slot),
            signed(steps.slot / self.calendar.slots_per_epoch),
            json,
            has_taken_part
        ];
        self.write(|file| Ok(file.execute(QUERY, row).map(drop)?))
    }

    /// Returns true if the earnings database has a conclusive fee check for this block, whether or not the fee recipient was paid. A stored
    /// result with the outcome `Unknown` does not count.
    pub fn has_fee(&self, slot: eth::Slot, block: Root) -> Result<bool, FileError> {
        let query = "SELECT 1 FROM fees WHERE slot = ? AND block = ? AND is_known";
        Ok(connect(&self.path)?.prepare(query)?.exists(params![signed(slot.0), block.0])?)
    }

    /// Removes an epoch's stored earnings, and subtracts them from the daily totals. Call this when a reorg has replaced blocks on which
    /// those earnings were based.
    pub fn take_back(&self, epoch: Epoch) -> Result<(), FileError> {
        self.write(|file| self.remove(file, epoch))
    }

    /// Marks all epochs before `before` as final in this database. Until then, an epoch's stored results can be overwritten or removed, for
    /// example after a reorg. Afterwards, such attempts are ignored.
    pub fn settle(&self, before: Epoch) -> Result<(), FileError> {
        self.write(|file| {
            Ok(file.execute("DELETE FROM open_epochs WHERE epoch < ?", [signed(before.0)]).map(drop)?)
        })
    }

    pub(super) fn write(
        &self,
        change: impl FnOnce(&Transaction<'_>) -> Result<(), FileError>,
    ) -> Result<(), FileError> {
        let mut connection = connect(&self.path)?;
        let transaction = connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
        change(&transaction)?;
        Ok(transaction.commit()?)
    }

    pub(super) fn store_in(&self, file: &Connection, accounts: &Accounts) -> Result<(), FileError> {
        let epoch = signed(accounts.epoch.0);
        let day = self.calendar.day_of(accounts.epoch.0);
        self.remove(file, accounts.epoch)?;
        if file.prepare_cached("SELECT 1 FROM epochs WHERE epoch = ?")?.exists([epoch])? {
            return Ok(());
        }
        if !file.prepare_cached("SELECT 1 FROM days WHERE day >= ?")?.exists([day.0])? {
            self.forget_details_before(file, day.back(KEPT_DAYS))?;
        }
        let mut added = Vec::new();
        let mut sum = Totals::default();
        for (index, (key, totals)) in &accounts.validators {
            added.push((validator_id(file, key, index.0)?, totals.values()));
            sum.add(*totals);
        }
        added.insert(0, (CLUSTER, sum.values()));
        add_to_day(file, day, &added, 1)?;
        let added = serde_json::to_string(&added).expect("numbers are representable in JSON");
        file.prepare_cached("INSERT INTO open_epochs VALUES (?, ?, ?)")?.execute(params![
            epoch,
            accounts.anchor.0,
            added
        ])?;
        let row = params![epoch, accounts.is_complete, sum.earned_gwei, sum.possible_gwei];
        file.prepare_cached("INSERT INTO epochs VALUES (?, ?, ?, ?)")?.execute(row)?;
        let rewards = accounts.rewards;
        let row = params![epoch, rewards.attestations, rewards.possible_gwei, rewards.lost_gwei];
        file.prepare_cached("INSERT OR REPLACE INTO attestations VALUES (?, ?, ?, ?)")?.execute(row)?;
        let row = params![epoch, sum.attestations, sum.included, accounts.late];
        file.prepare_cached("INSERT OR REPLACE INTO inclusion VALUES (?, ?, ?, ?)")?.execute(row)?;

        // Slots are counted from the first of the epoch, which takes fewer bytes.
        let offset = |slot: u64| {
            signed(slot).saturating_sub(epoch.saturating_mul(signed(self.calendar.slots_per_epoch)))
        };
        for it in &accounts.proposals {
            file.prepare_cached("INSERT INTO proposals VALUES (?, ?, ?, ?, ?, ?, ?)")?.execute(params![
                epoch,
                offset(it.slot),
                signed(it.validator),
                it.is_missed,
                it.consensus_gwei,
                it.execution_gwei,
                it.is_execution_estimated
            ])?;
        }
        let operators = self.operator_ids(file)?;
        for (number, it) in (0_i64..).zip(&accounts.losses) {
            let reason =
                "INSERT INTO reasons VALUES (NULL, ?) ON CONFLICT DO UPDATE SET code = code RETURNING id";
            let reason: i64 = file.prepare_cached(reason)?.query_row([it.reason], |row| row.get(0))?;
            let missing = it.missing.iter().filter_map(|operator| operators.get(usize::from(operator.0)));
            let missing = missing.map(i64::to_string).collect::<Vec<_>>().join(" ");
            file.prepare_cached("INSERT INTO losses VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)")?.execute(
                params![
                    epoch,
                    number,
                    offset(it.slot.0),
                    it.duty as i64,
                    signed(it.count),
                    it.validator.map(|index| signed(index.0)),
                    it.gwei,
                    reason,
                    missing
                ],
            )?;
        }
        Ok(())
    }

    pub(super) fn operator_ids(&self, file: &Connection) -> rusqlite::Result<Vec<i64>> {
        let mut id = file.prepare_cached(
            "INSERT INTO operators VALUES (NULL, ?, '', NULL) ON CONFLICT DO UPDATE SET name = name RETURNING id",
        )?;
        self.operators.iter().map(|key| id.query_row([key], |row| row.get(0))).collect()
    }

    /// Deletes an epoch's stored rewards, proposals and losses, and subtracts the epoch from its day's totals. Does nothing if the epoch is
    /// stored as finalized, because a reorg cannot change it.
    fn remove(&self, file: &Connection, epoch: Epoch) -> Result<(), FileError> {
        let Some(added) = added_by(file, epoch.0)? else { return Ok(()) };
        add_to_day(file, self.calendar.day_of(epoch.0), &added, -1)?;
        for table in ["open_epochs", "epochs", "proposals", "losses", "attestations", "inclusion"] {
            file.execute(&format!("DELETE FROM {table} WHERE epoch = ?"), [signed(epoch.0)])?;
        }
        Ok(())
    }

    fn forget_details_before(&self, file: &Connection, day: Date) -> rusqlite::Result<()> {
        let epoch = signed(self.calendar.epochs_of(day, day).start);
        for table in ["open_epochs", "losses", "block_steps"] {
            file.execute(&format!("DELETE FROM {table} WHERE epoch < ?"), [epoch])?;
        }
        for (table, rows) in KEPT_ROWS {
            let oldest = format!("SELECT epoch FROM {table} ORDER BY epoch DESC LIMIT 1 OFFSET {rows}");
            file.execute(&format!("DELETE FROM {table} WHERE epoch <= ({oldest})"), [])?;
        }
        Ok(())
    }
}

/// Returns what an epoch has added to its day, or `None` if the epoch is final. An epoch with a damaged row counts as final.
pub(super) fn added_by(file: &Connection, epoch: u64) -> rusqlite::Result<Option<Added>> {
    let read = |row: &rusqlite::Row<'_>| Ok(row.get::<_, String>(0).ok());
    let mut query = file.prepare_cached("SELECT added FROM open_epochs WHERE epoch = ?")?;
    let json = query.query_row([signed(epoch)], read).optional()?.flatten();
    Ok(json.and_then(|json| serde_json::from_str(&json).ok()))
}

/// Returns the validator's ID in this file, and adds the validator if it is new.
pub(super) fn validator_id(file: &Connection, key: &GroupKey, index: u64) -> rusqlite::Result<i64> {
    let mut id = file.prepare_cached(
        "INSERT INTO validators VALUES (NULL, ?, ?) ON CONFLICT DO UPDATE SET chain_index = excluded.chain_index RETURNING id",
    )?;
    id.query_row(params![key.0.0, signed(index)], |row| row.get(0))
}

pub(super) fn add_to_day(
    file: &Connection,
    day: Date,
    added: &[(i64, [i64; 12])],
    sign: i64,
) -> rusqlite::Result<()> {
    let sums = Totals::NAMES.map(|name| format!("{name} = {name} + excluded.{name}")).join(", ");
    let mut add = file.prepare_cached(&format!(
        "INSERT INTO days VALUES (?, ?{}) ON CONFLICT DO UPDATE SET {sums}",
        ", ?".repeat(12)
    ))?;
    for (validator, values) in added {
        let values = values.map(|value| value.saturating_mul(sign));
        add.execute(params_from_iter([day.0.into(), *validator].into_iter().chain(values)))?;
    }
    Ok(())
}
