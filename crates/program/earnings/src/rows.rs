//! Exports and imports the earnings database as plain rows. A compromised process could craft a database file that exploits SQLite. So a
//! process that holds key shares rebuilds the database from exported rows, instead of opening a file that another process wrote.
//!
//! Each line is JSON: a table name and the values of one row. The last line is `null`.

use std::io::{BufRead, Read, Write};
use std::path::Path;

use rusqlite::types::Value;
use rusqlite::{Connection, params_from_iter};
use serde::{Deserialize, Serialize};

use super::file::{FileError, connect, create_tables};

/// The maximum length of one exported database row, in bytes. The row for an epoch that is not finalized yet lists each validator's
/// earnings, and takes a few megabytes for 100,000 validators.
const LINE_BYTES: u64 = 256 << 20;

/// The maximum total size of an exported earnings history. Ten years of history for 30,000 validators are smaller.
const ALL_BYTES: u64 = 16 << 30;

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Cell {
    Null,
    Integer(i64),
    Real(f64),
    Text(String),
    Blob(Vec<u8>),
}

impl From<Value> for Cell {
    fn from(value: Value) -> Cell {
        match value {
            Value::Null => Cell::Null,
            Value::Integer(number) => Cell::Integer(number),
            Value::Real(number) => Cell::Real(number),
            Value::Text(text) => Cell::Text(text),
            Value::Blob(bytes) => Cell::Blob(bytes),
        }
    }
}

impl From<Cell> for Value {
    fn from(cell: Cell) -> Value {
        match cell {
            Cell::Null => Value::Null,
            Cell::Integer(number) => Value::Integer(number),
            Cell::Real(number) => Value::Real(number),
            Cell::Text(text) => Value::Text(text),
            Cell::Blob(bytes) => Value::Blob(bytes),
        }
    }
}

/// Writes all rows of the earnings database at `path` to `output`, one JSON line each.
///
/// # Errors
/// The file cannot be read, or the output cannot be written.
pub fn export_rows(path: &Path, mut output: impl Write) -> Result<(), FileError> {
    let file = connect(path)?;
    for table in &tables()? {
        // A stored history may lack some tables.
        if !file.table_exists(None, table.as_str())? {
            continue;
        }
        let mut query = file.prepare(&format!("SELECT * FROM {table}"))?;
        let columns = query.column_count();
        let mut rows = query.query([])?;
        while let Some(row) = rows.next()? {
            let cells = (0..columns).map(|column| row.get::<_, Value>(column).map(Cell::from));
            let cells: Vec<Cell> = cells.collect::<Result<_, _>>()?;
            serde_json::to_writer(&mut output, &(table, cells)).map_err(std::io::Error::from)?;
            writeln!(output)?;
        }
    }
    writeln!(output, "null")?;
    Ok(output.flush()?)
}

/// Replaces the earnings database at `path` with a new file built from `rows`, the output of `export_rows`. This function never opens the
/// old file. A separate process reads the old file and exports the rows.
///
/// That process has write access to `path`, because SQLite may have to roll back an interrupted write before it can read. If the process
/// kept running, it could also modify the new file. So `end_reader` must stop the process, and is called before the new file is moved into
/// place.
///
/// # Errors
/// The rows are incomplete or match no table, or the new file cannot be written. The old file is then left in place.
pub fn import_rows(
    path: &Path,
    rows: impl BufRead,
    end_reader: impl FnOnce() -> std::io::Result<()>,
) -> Result<(), FileError> {
    let path = path.canonicalize()?;
    let draft = path.with_added_extension("rebuilt");
    remove_if_present(&journal_of(&draft))?;
    std::fs::write(&draft, [])?;
    let filled = fill(&draft, rows);
    // The process that read the old file can write to its path, so it must exit before the new file is moved there.
    end_reader()?;
    if let Err(error) = filled {
        remove_if_present(&draft)?;
        return Err(error);
    }
    // SQLite would apply the old file's journal to the new one.
    remove_if_present(&journal_of(&path))?;
    Ok(std::fs::rename(&draft, &path)?)
}

fn fill(draft: &Path, rows: impl BufRead) -> Result<(), FileError> {
    let mut file = connect(draft)?;
    let transaction = file.transaction()?;
    create_tables(&transaction)?;
    let tables = tables()?;
    let mut rows = rows.take(ALL_BYTES);
    let mut line = String::new();
    loop {
        line.clear();
        rows.by_ref().take(LINE_BYTES).read_line(&mut line)?;
        let row: Option<(String, Vec<Cell>)> = serde_json::from_str(&line).map_err(|_| FileError::Damaged)?;
        let Some((table, cells)) = row else { return Ok(transaction.commit()?) };
        let table = tables.iter().find(|known| **known == table).ok_or(FileError::Damaged)?;
        let places = vec!["?"; cells.len()].join(", ");
        let values = cells.into_iter().map(Value::from);
        transaction
            .prepare_cached(&format!("INSERT INTO {table} VALUES ({places})"))?
            .execute(params_from_iter(values))?;
    }
}

/// Lists the tables of this release's schema. The names never come from the file, which may be crafted.
fn tables() -> rusqlite::Result<Vec<String>> {
    let empty = Connection::open_in_memory()?;
    create_tables(&empty)?;

    let mut query = empty.prepare("SELECT name FROM sqlite_schema WHERE type = 'table'")?;
    query.query_map([], |row| row.get(0))?.collect()
}

fn journal_of(path: &Path) -> std::path::PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push("-journal");
    name.into()
}

fn remove_if_present(path: &Path) -> std::io::Result<()> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}
