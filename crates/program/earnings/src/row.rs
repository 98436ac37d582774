//! Converts between the history file's columns and values.

use std::ops::Range;

use rusqlite::Row;
use rusqlite::types::Type;
use serde::de::DeserializeOwned;

use super::figures::Totals;
use super::file::signed;

pub(super) fn bounds(epochs: &Range<u64>) -> [i64; 2] {
    [signed(epochs.start), signed(epochs.end)]
}

pub(super) fn number(row: &Row<'_>, column: usize) -> rusqlite::Result<u64> {
    row.get(column).map(i64::cast_unsigned)
}

pub(super) fn optional(row: &Row<'_>, column: usize) -> rusqlite::Result<Option<u64>> {
    Ok(row.get::<_, Option<i64>>(column)?.map(i64::cast_unsigned))
}

pub(super) fn json<T: DeserializeOwned>(row: &Row<'_>, column: usize) -> rusqlite::Result<T> {
    serde_json::from_str(&row.get::<_, String>(column)?)
        .map_err(|error| rusqlite::Error::FromSqlConversionFailure(column, Type::Text, error.into()))
}

pub(super) fn text(row: &Row<'_>, column: usize) -> rusqlite::Result<String> {
    Ok(cluster::text::shown(&row.get::<_, String>(column)?))
}

/// Reads an operator's display name from column 1 of `row`. Column 2 holds the operator's current index in the cluster, or NULL if the
/// operator has left.
///
/// The name of an operator who has left is prefixed with "former". The name contains the index, as in "operator 2", and that index may now
/// belong to someone else.
pub(super) fn name(row: &Row<'_>) -> rusqlite::Result<String> {
    let previous = if optional(row, 2)?.is_none() { "former " } else { "" };
    Ok(format!("{previous}{}", text(row, 1)?))
}

/// Reads reward amounts and duty counts from a query result. The row must hold the fields of `Totals` in order, starting at its third
/// column.
pub(super) fn totals(row: &Row<'_>) -> rusqlite::Result<Totals> {
    let mut totals = Totals::default();
    for (field, column) in totals.fields().into_iter().zip(2..) {
        *field = row.get(column)?;
    }
    Ok(totals)
}
