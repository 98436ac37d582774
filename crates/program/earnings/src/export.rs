//! Exports what the history keeps for ever: each validator's daily totals, the proposals and their fee checks.
//!
//! An export is one zstd frame of JSON lines: a [`Head`], then one [`ExportedDay`] per day, oldest first. Backups contain exports, so every
//! later release has to read this format.

use std::collections::HashMap;
use std::io::{self, BufWriter, Write};
use std::ops::Range;

use cluster::GroupKey;
use eth::Root;
use serde::{Deserialize, Serialize};

use super::calendar::Date;
use super::fees::Fee;
use super::figures::Totals;
use super::file::FileError;
use super::reader::Reader;
use super::row::{bounds, json, number};

/// The size limit of an export. Ten years of 10,000 validators take about 300 MB.
pub const EXPORT_BYTES: usize = 512 << 20;

pub(super) const FORMAT: u64 = 1;

/// The first line of an export.
#[derive(Serialize, Deserialize)]
pub(super) struct Head {
    pub(super) earnings_format: u64,
    pub(super) genesis_validators_root: Root,
    pub(super) genesis_time: u64,
    pub(super) slot_ms: u64,
    pub(super) slots_per_epoch: u64,
    /// `None` until the history has an epoch.
    pub(super) first_epoch: Option<u64>,
    pub(super) operators: Vec<String>,
    pub(super) validators: Vec<(u64, GroupKey)>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct ExportedDay {
    pub(super) date: String,
    pub(super) is_imported: bool,
    /// The cluster's totals, in the order of `Totals::NAMES`.
    pub(super) total: [i64; 12],
    /// The indices of the validators that have totals for this day.
    pub(super) validators: Vec<u64>,
    /// One column for each of `Totals::NAMES`, in the order of `validators`. Columns compress far better than rows.
    pub(super) columns: [Vec<i64>; 12],
    /// For each stored epoch: its number, whether it is complete, and the earned and the possible Gwei.
    pub(super) epochs: Vec<(u64, bool, i64, i64)>,
    /// For each epoch of the last day: its number, and the attestations that were due, included and late.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) inclusion: Vec<(u64, [i64; 3])>,
    pub(super) proposals: Vec<ExportedProposal>,
    /// Each checked block's root, with the result.
    pub(super) fees: Vec<(Root, Fee)>,
}

/// A proposal as stored, before its fee check is applied.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct ExportedProposal {
    pub(super) slot: u64,
    pub(super) validator: u64,
    pub(super) is_missed: bool,
    pub(super) consensus_gwei: Option<i64>,
    pub(super) execution_gwei: Option<i64>,
    pub(super) is_estimated: bool,
}

impl ExportedProposal {
    /// The query for the proposals of a range of epochs, in the form that [`of_row`](Self::of_row) reads.
    pub(super) fn query(slots_per_epoch: u64) -> String {
        format!(
            "SELECT epoch * {slots_per_epoch} + slot, validator, is_missed, consensus_gwei, execution_gwei, is_estimated FROM proposals
             WHERE epoch >= ? AND epoch < ?"
        )
    }

    pub(super) fn of_row(row: &rusqlite::Row<'_>) -> rusqlite::Result<ExportedProposal> {
        Ok(ExportedProposal {
            slot: number(row, 0)?,
            validator: number(row, 1)?,
            is_missed: row.get(2)?,
            consensus_gwei: row.get(3)?,
            execution_gwei: row.get(4)?,
            is_estimated: row.get(5)?,
        })
    }

    /// Returns what the proposal adds to its day. The estimated value of a missed block is not stored, and counts as zero.
    pub(super) fn totals(&self) -> Totals {
        let (consensus, execution) = (self.consensus_gwei.unwrap_or(0), self.execution_gwei.unwrap_or(0));
        Totals {
            earned_gwei: consensus,
            possible_gwei: consensus,
            block_gwei: consensus,
            execution_reported_gwei: if self.is_estimated { 0 } else { execution },
            execution_estimated_gwei: if self.is_estimated { execution } else { 0 },
            blocks: (!self.is_missed).into(),
            missed_blocks: self.is_missed.into(),
            ..Totals::default()
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Exported {
    pub days: u64,
    /// The number of days that were left out, because a damaged page of the file holds their totals.
    pub damaged_days: u64,
    pub damaged_rows: usize,
}

impl Reader {
    /// Writes the whole history to `output`, apart from what is damaged.
    ///
    /// # Errors
    /// The file's chain or validators cannot be read, the disk fails, or `output` cannot be written.
    pub fn export(&self, output: impl Write) -> Result<Exported, FileError> {
        let mut encoder = zstd::Encoder::new(output, zstd::DEFAULT_COMPRESSION_LEVEL)?;
        encoder.include_checksum(true)?;
        let mut output = BufWriter::new(encoder);

        let validators = self.known_validators()?;
        write_line(&mut output, &self.head(&validators)?)?;

        let indices = validators.iter().map(|(id, index, _)| (*id, *index)).collect();
        let mut exported = Exported::default();
        for date in self.dates(Date(0), Date(u32::MAX)) {
            match self.exported_day(date, &indices) {
                Ok(None) => {}
                Ok(Some(day)) => {
                    write_line(&mut output, &day)?;
                    exported.days += 1;
                }
                Err(error) if error.is_damage() => exported.damaged_days += 1,
                Err(error) => return Err(error),
            }
        }

        output.into_inner().map_err(io::IntoInnerError::into_error)?.finish()?.flush()?;
        Ok(Exported { damaged_rows: self.damaged_rows(), ..exported })
    }

    pub(super) fn head(&self, validators: &[(i64, u64, GroupKey)]) -> Result<Head, FileError> {
        Ok(Head {
            earnings_format: FORMAT,
            genesis_validators_root: Root(
                self.file.query_row("SELECT root FROM chain", [], |row| row.get(0))?,
            ),
            genesis_time: self.calendar.genesis_time,
            slot_ms: self.calendar.slot_ms,
            slots_per_epoch: self.calendar.slots_per_epoch,
            first_epoch: (!self.due.is_empty()).then_some(self.due.start),
            operators: self.unless_damaged(self.rows(
                "SELECT node_key FROM operators ORDER BY id",
                [],
                |row| Ok(cluster::text::shown(&row.get::<_, String>(0)?)),
            ))?,
            validators: validators.iter().map(|(_, index, key)| (*index, *key)).collect(),
        })
    }

    /// `indices` maps the file's validator IDs to indices on the chain.
    fn exported_day(
        &self,
        date: Date,
        indices: &HashMap<i64, u64>,
    ) -> Result<Option<ExportedDay>, FileError> {
        let _one_moment = self.file.unchecked_transaction()?;
        let epochs = self.calendar.epochs_of(date, date);

        let fees = if self.file.table_exists(None, "fees")? {
            let slots = bounds(&epochs)
                .map(|epoch| epoch.saturating_mul(self.calendar.slots_per_epoch.cast_signed()));
            let query = "SELECT block, fee FROM fees WHERE slot >= ? AND slot < ?";
            self.unless_damaged(self.rows(query, slots, |row| Ok((Root(row.get(0)?), json(row, 1)?))))?
        } else {
            Vec::new()
        };
        let total = self.cluster_on(date)?;
        if total.is_none() && fees.is_empty() {
            return Ok(None);
        }

        let (mut validators, mut columns) = (Vec::new(), <[Vec<i64>; 12]>::default());
        for (id, totals) in self.validators_on(date)? {
            let Some(index) = indices.get(&id) else { continue };
            validators.push(*index);
            for (column, value) in columns.iter_mut().zip(totals.values()) {
                column.push(value);
            }
        }

        let query = "SELECT epoch, is_complete, earned_gwei, possible_gwei FROM epochs WHERE epoch >= ? AND epoch < ?";
        let stored = self
            .rows(query, bounds(&epochs), |row| Ok((number(row, 0)?, row.get(1)?, row.get(2)?, row.get(3)?)));
        let query = ExportedProposal::query(self.calendar.slots_per_epoch);
        let proposals = self.rows(&query, bounds(&epochs), ExportedProposal::of_row);

        // Damage to any other table does not cost the day's totals.
        Ok(Some(ExportedDay {
            date: date.to_string(),
            is_imported: self.unless_damaged(self.is_imported(date))?,
            total: total.unwrap_or_default().values(),
            validators,
            columns,
            epochs: self.unless_damaged(stored)?,
            inclusion: self.unless_damaged(self.inclusion(&epochs))?,
            proposals: self.unless_damaged(proposals)?,
            fees,
        }))
    }

    fn inclusion(&self, epochs: &Range<u64>) -> Result<Vec<(u64, [i64; 3])>, FileError> {
        if !self.file.table_exists(None, "inclusion")? {
            return Ok(Vec::new());
        }

        let query = "SELECT epoch, due, included, late FROM inclusion WHERE epoch >= ? AND epoch < ?";
        self.rows(query, bounds(epochs), |row| Ok((number(row, 0)?, [row.get(1)?, row.get(2)?, row.get(3)?])))
    }
}

fn write_line(mut output: impl Write, value: &impl Serialize) -> io::Result<()> {
    serde_json::to_writer(&mut output, value)?;
    writeln!(output)
}
