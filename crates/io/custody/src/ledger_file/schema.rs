//! The tables of the ledger file, and the conversions of their columns. Changing the tables needs a new schema version.

use eth::{Epoch, Root, Slot};
use rusqlite::Connection;
use slashing::{AttestationEpochs, Floor};

/// Marks the file as a Phalanx ledger in SQLite's header ("PHLX").
pub(super) const APPLICATION_ID: i32 = 0x5048_4c58;

/// The schema version that a ledger has once a node has opened it. The lower versions have the same tables. The number only makes programs
/// that do not know the rest of the data directory refuse it.
pub(super) const SCHEMA_VERSION: i32 = 3;

/// Sets [`SCHEMA_VERSION`].
pub(super) fn raise_version(connection: &Connection) -> rusqlite::Result<()> {
    connection.pragma_update(None, "user_version", SCHEMA_VERSION)
}

/// The schema version of a file.
pub(super) fn version_of(connection: &Connection) -> rusqlite::Result<i32> {
    connection.pragma_query_value(None, "user_version", |row| row.get(0))
}

/// The tables of the slashing protection database. Allowing a signature adds records, and never deletes any. The `floor_*` columns hold
/// each validator's lower bound for signing, and `compact` deletes the records below it.
///
/// `ledger.in_use` detects a lost write-ahead log. Opening the database sets it to 1 in the main file, before any record is written to the
/// log. A clean close resets it. So a file that has `in_use = 1` but no log may have lost records.
///
/// `ledger.digest` is a checksum: the XOR of the SHA-256 hashes of all rows in all tables. When the file is opened, it reveals changes by
/// other programs.
pub(super) const TABLES: &str = "
    CREATE TABLE ledger (
        id INTEGER PRIMARY KEY CHECK (id = 1),
        genesis_validators_root BLOB NOT NULL CHECK (length(genesis_validators_root) = 32),
        lock_hash BLOB NOT NULL CHECK (length(lock_hash) = 32),
        in_use INTEGER NOT NULL CHECK (in_use IN (0, 1)),
        digest BLOB NOT NULL CHECK (length(digest) = 32)
    ) STRICT;
    CREATE TABLE validators (
        id INTEGER PRIMARY KEY,
        group_key BLOB NOT NULL UNIQUE CHECK (length(group_key) = 48),
        floor_source INTEGER,
        floor_target INTEGER,
        floor_slot INTEGER
    ) STRICT;
    CREATE TABLE attestations (
        id INTEGER PRIMARY KEY,
        validator INTEGER NOT NULL REFERENCES validators (id),
        source_epoch INTEGER NOT NULL,
        target_epoch INTEGER NOT NULL,
        signing_root BLOB CHECK (length(signing_root) = 32)
    ) STRICT;
    CREATE TABLE blocks (
        id INTEGER PRIMARY KEY,
        validator INTEGER NOT NULL REFERENCES validators (id),
        slot INTEGER NOT NULL,
        signing_root BLOB CHECK (length(signing_root) = 32)
    ) STRICT;
";

/// Creates the table for a *handover* to new key shares. The table holds the last epoch in which the old shares may sign. Its name is
/// `turn`, because existing ledger files use that name.
pub(super) const CREATE_HANDOVER: &str = "
    CREATE TABLE turn (
        id INTEGER PRIMARY KEY CHECK (id = 1),
        last_epoch INTEGER NOT NULL,
        slots_per_epoch INTEGER NOT NULL CHECK (slots_per_epoch > 0)
    ) STRICT;
";

/// Converts a number for SQLite. The ledger refuses numbers of 2^63 and above, so a failure here is a bug.
pub(super) fn sql_number(number: u64) -> rusqlite::Result<i64> {
    i64::try_from(number).map_err(|error| rusqlite::Error::ToSqlConversionFailure(Box::new(error)))
}

/// Converts a *floor*, a validator's lower bound for signing, into three columns: source epoch, target epoch and slot.
pub(super) fn floor_to_columns(floor: &Floor) -> rusqlite::Result<[Option<i64>; 3]> {
    let source = floor.vote.map(|vote| sql_number(vote.source.0)).transpose()?;
    let target = floor.vote.map(|vote| sql_number(vote.target.0)).transpose()?;
    let slot = floor.block.map(|slot| sql_number(slot.0)).transpose()?;
    Ok([source, target, slot])
}

/// Reads a signing root from a column of `row`. Returns `None` if the column is `NULL`.
pub(super) fn root_of(row: &rusqlite::Row<'_>, column: usize) -> rusqlite::Result<Option<Root>> {
    row.get::<_, Option<[u8; 32]>>(column).map(|bytes| bytes.map(Root))
}

/// Builds a validator's lower bound for signing from the columns `floor_source`, `floor_target` and `floor_slot`. The two epochs bound
/// attestations, and count only if both are set. The slot bounds blocks.
pub(super) fn floor_from_columns([source, target, slot]: [Option<i64>; 3]) -> Floor {
    let vote = source.zip(target).map(|(source, target)| AttestationEpochs {
        source: Epoch(from_sql_number(source)),
        target: Epoch(from_sql_number(target)),
    });
    Floor { vote, block: slot.map(|slot| Slot(from_sql_number(slot))) }
}

/// Converts an SQLite integer to `u64` by taking its absolute value.
///
/// Phalanx never writes a negative number, so only file damage can produce one. This conversion does not hide such damage, because the
/// database's checksum is computed from the signed values as they are stored.
pub(super) fn from_sql_number(number: i64) -> u64 {
    number.unsigned_abs()
}
