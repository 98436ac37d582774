//! Fills a history from an export: that of a backup, of a damaged file, or of another operator.
//!
//! The validators' totals are stored by day, so the epochs of two histories cannot be mixed within a day. A day is therefore replaced as a
//! whole, and never added to. That is why no import can count anything twice. Only a block's value and its fee check, which are
//! stored by slot, come from whichever side knows them.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io::{self, BufRead, BufReader, Read};
use std::ops::Range;
use std::path::Path;

use eth::Root;
use rusqlite::{Connection, params};
use serde::{Deserialize, Serialize};

use super::calendar::{Calendar, Date};
use super::export::{ExportedDay, ExportedProposal, FORMAT, Head};
use super::fees::{Fee, FeeOutcome};
use super::file::{
    Added, CLUSTER, FIRST_EPOCH, FileError, HistoryFile, add_missing_tables, add_to_day, added_by, signed,
    validator_id,
};
use super::reader::Reader;
use super::row::{bounds, totals};

/// The size limit of one line. A day of 100,000 validators takes 6 MB.
const LINE_BYTES: u64 = 64 << 20;

/// The size limit of a decompressed export. Ten years of 10,000 validators take 2 GB.
const PLAIN_BYTES: u64 = 16 << 30;

/// The limit of any imported number, far above any real amount or slot. Thousands of such numbers add up without an overflow.
const LARGEST: u64 = 1 << 50;

/// About how many bytes of an export go into one transaction. The node writes between two transactions.
const BATCH_BYTES: usize = 2 << 20;

/// Why an export cannot be imported.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    #[error("it is not an earnings export, or it is damaged")]
    NoExport,
    /// The export has a later format.
    #[error("it was written by a newer release")]
    Newer,
    /// The export shares no operator or no validator with the history, or is of another chain.
    #[error("it belongs to a different cluster")]
    OtherCluster,
    /// The history cannot be read or written.
    #[error(transparent)]
    History(#[from] FileError),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Imported {
    pub imported_days: u64,
    /// The days for which the history already had at least as many epochs.
    pub unchanged_days: u64,
    /// The days that were skipped, because they are malformed, out of order or in the future.
    pub invalid_days: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    ThisNode,
    Peer { today: Date },
}

/// Fills the gaps in the history at `path` from another operator's export. The node may be running. `now` is in Unix seconds.
///
/// # Errors
/// The export is unusable, in which case nothing has changed. Or the history cannot be written, in which case the import can be repeated.
pub fn import_history(path: &Path, export: &[u8], now: u64) -> Result<Imported, ImportError> {
    let (head, days) = open(export)?;
    let reader = Reader::open(path, now)?;
    if !head.is_of_same_cluster(&reader.head(&reader.known_validators()?)?) {
        return Err(ImportError::OtherCluster);
    }

    // The other operator's clock may be a little ahead.
    let today = Date::at(now.saturating_add(3_600));
    fill(&head.file_at(path, Vec::new()), &head, days, Origin::Peer { today })
}

/// Creates the history at `path` from the same node's earlier export. The file must be missing, or hold no earnings yet.
///
/// # Errors
/// The export is unusable, or the history cannot be written.
pub fn restore_history(path: &Path, export: &[u8]) -> Result<Imported, ImportError> {
    let (head, days) = open(export)?;
    let file = head.file_at(path, head.operators.clone());
    file.prepare()?;
    fill(&file, &head, days, Origin::ThisNode)
}

impl HistoryFile {
    /// Starts this history anew with all days that are still readable in `damaged`, the file that was set aside.
    ///
    /// # Errors
    /// Nothing is readable, that file is of another chain, or the new one cannot be written.
    pub fn salvage(&self, damaged: &Path) -> Result<Imported, ImportError> {
        self.prepare()?;

        let mut export = Vec::new();
        Reader::open(damaged, 0)?.export(&mut export)?;
        restore_history(&self.path, &export)
    }
}

impl Head {
    fn calendar(&self) -> Calendar {
        Calendar {
            genesis_time: self.genesis_time,
            slot_ms: self.slot_ms,
            slots_per_epoch: self.slots_per_epoch,
        }
    }

    fn file_at(&self, path: &Path, operators: Vec<String>) -> HistoryFile {
        HistoryFile {
            path: path.to_owned(),
            root: self.genesis_validators_root,
            calendar: self.calendar(),
            operators,
        }
    }

    fn is_of_same_cluster(&self, own: &Head) -> bool {
        let operators = BTreeSet::from_iter(&own.operators);
        let validators = BTreeSet::from_iter(&own.validators);

        (self.genesis_validators_root, self.calendar()) == (own.genesis_validators_root, own.calendar())
            && self.operators.iter().any(|key| operators.contains(key))
            && (validators.is_empty() || self.validators.iter().any(|it| validators.contains(it)))
    }
}

fn open(export: &[u8]) -> Result<(Head, impl BufRead), ImportError> {
    #[derive(Deserialize)]
    struct Version {
        earnings_format: u64,
    }

    let plain = || zstd::Decoder::with_buffer(export).map_err(|_| ImportError::NoExport);
    match io::copy(&mut plain()?.take(PLAIN_BYTES), &mut io::sink()) {
        Ok(length) if length < PLAIN_BYTES => {}
        _ => return Err(ImportError::NoExport),
    }

    let mut lines = BufReader::new(plain()?);
    let first = next_line(&mut lines)?.unwrap_or_default();
    if serde_json::from_slice::<Version>(&first).is_ok_and(|it| it.earnings_format > FORMAT) {
        return Err(ImportError::Newer);
    }
    let head = serde_json::from_slice::<Head>(&first)
        .ok()
        .filter(|head| head.slot_ms > 0 && head.slots_per_epoch > 0);
    Ok((head.ok_or(ImportError::NoExport)?, lines))
}

/// Reads a line. The rest of a line above `LINE_BYTES` is skipped, which leaves it malformed.
fn next_line(lines: &mut impl BufRead) -> Result<Option<Vec<u8>>, FileError> {
    let mut line = Vec::new();
    if lines.take(LINE_BYTES).read_until(b'\n', &mut line)? == 0 {
        return Ok(None);
    }
    if !line.ends_with(b"\n") {
        lines.skip_until(b'\n')?;
    }
    Ok(Some(line))
}

fn fill(
    file: &HistoryFile,
    head: &Head,
    mut lines: impl BufRead,
    origin: Origin,
) -> Result<Imported, ImportError> {
    let mut import = Import {
        calendar: file.calendar,
        origin,
        ids: HashMap::new(),
        latest: None,
        counts: Imported::default(),
    };
    file.write(|connection| {
        add_missing_tables(connection)?;
        file.operator_ids(connection)?;
        for (index, key) in &head.validators {
            import.ids.insert(*index, validator_id(connection, key, *index)?);
        }
        if let Some(first) = head.first_epoch.filter(|first| *first < LARGEST) {
            let earlier = format!("UPDATE chain SET first_epoch = min(?1, ifnull({FIRST_EPOCH}, ?1))");
            connection.execute(&earlier, [signed(first)])?;
        }
        Ok(())
    })?;

    loop {
        let (mut batch, mut bytes) = (Vec::new(), 0);
        while bytes < BATCH_BYTES
            && let Some(line) = next_line(&mut lines)?
        {
            bytes += line.len();
            batch.extend(import.parse(&line));
        }
        if bytes == 0 {
            return Ok(import.counts);
        }
        file.write(|connection| {
            batch.iter().try_for_each(|(date, day)| import.take(connection, *date, day))
        })?;
    }
}

struct Import {
    calendar: Calendar,
    origin: Origin,
    /// The history's validator IDs, by index on the chain.
    ids: HashMap<u64, i64>,
    /// The latest valid day so far.
    latest: Option<Date>,
    counts: Imported,
}

impl Import {
    fn parse(&mut self, line: &[u8]) -> Option<(Date, ExportedDay)> {
        let day = serde_json::from_slice::<ExportedDay>(line).ok();
        let day = day
            .and_then(|day| Some((day.date.parse().ok()?, day)))
            .filter(|(date, day)| self.is_valid(*date, day));
        match &day {
            Some((date, _)) => self.latest = Some(*date),
            None => self.counts.invalid_days += 1,
        }
        day
    }

    fn is_valid(&self, date: Date, day: &ExportedDay) -> bool {
        let epochs = self.calendar.epochs_of(date, date);
        let proposed = day.proposals.iter().map(|it| it.slot);
        let mut slots = proposed.chain(day.fees.iter().map(|(_, fee)| fee.slot));
        let of_proposals =
            day.proposals.iter().flat_map(|it| [&it.consensus_gwei, &it.execution_gwei]).flatten();
        let mut amounts = day
            .columns
            .iter()
            .flatten()
            .chain(&day.total)
            .chain(of_proposals)
            .chain(day.inclusion.iter().flat_map(|(_, counts)| counts));

        self.latest < Some(date)
            && !matches!(self.origin, Origin::Peer { today } if date > today)
            && day.columns.iter().all(|column| column.len() == day.validators.len())
            && day.validators.iter().all(|index| self.ids.contains_key(index))
            && day.proposals.iter().map(|it| it.slot).collect::<BTreeSet<_>>().len() == day.proposals.len()
            && day.epochs.is_sorted_by(|earlier, later| earlier.0 < later.0)
            && day.epochs.iter().all(|(epoch, ..)| epochs.contains(epoch))
            && day.inclusion.iter().all(|(epoch, _)| epochs.contains(epoch))
            && slots.all(|slot| epochs.contains(&self.epoch_of(slot)))
            && amounts.all(|amount| amount.unsigned_abs() < LARGEST)
    }

    fn epoch_of(&self, slot: u64) -> u64 {
        slot / self.calendar.slots_per_epoch
    }

    fn take(&mut self, file: &Connection, date: Date, day: &ExportedDay) -> Result<(), FileError> {
        let epochs = self.calendar.epochs_of(date, date);

        let has_changed = if self.origin == Origin::ThisNode || self.is_better(file, date, day)? {
            let own = self.proposals(file, &epochs)?;
            let kept = self.clear(file, date, &epochs, day)?;
            add_to_day(file, date, &kept, 1)?;
            self.insert(file, date, day)?;
            self.add_values(file, date, own.values())?;
            self.insert_fees(file, day.fees.iter())?;
            true
        } else {
            // An epoch that is not final may still be taken back, with exactly what this node has added for it.
            let open = open_epochs(file, &epochs)?;
            let is_final = |slot: u64| !open.contains(&signed(self.epoch_of(slot)));

            let values = self.add_values(file, date, day.proposals.iter().filter(|it| is_final(it.slot)))?;
            values + self.insert_fees(file, day.fees.iter().filter(|(_, fee)| is_final(fee.slot)))? > 0
        };

        if !has_changed {
            self.counts.unchanged_days += 1;
            return Ok(());
        }
        if day.is_imported || self.origin != Origin::ThisNode {
            file.execute("INSERT OR IGNORE INTO imported_days VALUES (?)", [date.0])?;
        }
        self.counts.imported_days += 1;
        Ok(())
    }

    /// Whether the export has more complete epochs of the day, or as many and rows that the history has lost.
    fn is_better(&self, file: &Connection, date: Date, day: &ExportedDay) -> Result<bool, FileError> {
        let own = "SELECT count(*) FROM epochs WHERE is_complete AND epoch >= ? AND epoch < ?";
        let epochs = bounds(&self.calendar.epochs_of(date, date));
        let own: i64 = file.prepare_cached(own)?.query_row(epochs, |row| row.get(0))?;
        let theirs = day.epochs.iter().filter(|(_, is_complete, ..)| *is_complete).count() as i64;
        if theirs != own {
            return Ok(theirs > own);
        }

        let mut rows = file.prepare_cached(
            "SELECT * FROM days WHERE day = ?
             AND (validator = ? OR validator IN (SELECT id FROM validators WHERE typeof(public_key) = 'blob' AND length(public_key) = 48))",
        )?;
        let earned = rows.query_map([date.0.into(), CLUSTER], |row| {
            let sign = if row.get::<_, i64>(1)? == CLUSTER { 1 } else { -1 };
            Ok(sign * i128::from(totals(row)?.earned_gwei))
        })?;
        let is_own_whole = earned.flatten().sum::<i128>() == 0;
        let is_theirs_whole =
            day.columns[0].iter().copied().map(i128::from).sum::<i128>() == day.total[0].into();

        Ok(is_theirs_whole && !is_own_whole)
    }

    /// Returns the history's readable proposals, by slot.
    fn proposals(
        &self,
        file: &Connection,
        epochs: &Range<u64>,
    ) -> Result<BTreeMap<u64, ExportedProposal>, FileError> {
        let mut query = file.prepare_cached(&ExportedProposal::query(self.calendar.slots_per_epoch))?;
        let rows = query.query_map(bounds(epochs), |row| Ok(ExportedProposal::of_row(row).ok()))?;
        let rows: Vec<Option<ExportedProposal>> = rows.collect::<Result<_, _>>()?;

        Ok(rows.into_iter().flatten().map(|it| (it.slot, it)).collect())
    }

    /// Gives the day's blocks of unknown value the one that `others` have for them, and returns how many got one.
    fn add_values<'a>(
        &self,
        file: &Connection,
        date: Date,
        others: impl Iterator<Item = &'a ExportedProposal>,
    ) -> Result<usize, FileError> {
        let stored = self.proposals(file, &self.calendar.epochs_of(date, date))?;

        let mut count = 0;
        for other in others.filter(|other| !other.is_missed && other.execution_gwei.is_some()) {
            if let Some(own) = stored.get(&other.slot)
                && (own.validator, own.is_missed, own.execution_gwei) == (other.validator, false, None)
                && let Some(id) = self.ids.get(&own.validator)
            {
                let known = ExportedProposal {
                    execution_gwei: other.execution_gwei,
                    is_estimated: other.is_estimated,
                    ..*own
                };
                self.insert_proposal(file, &known)?;
                for (proposal, sign) in [(own, -1), (&known, 1)] {
                    add_to_day(file, date, &[CLUSTER, *id].map(|id| (id, proposal.totals().values())), sign)?;
                }
                count += 1;
            }
        }
        Ok(count)
    }

    /// Empties the history's day, and returns the amounts that must be added back because the export lacks them. These are the epochs that
    /// are not final yet, and the blocks. The history knows no other amounts by epoch, so any further epoch becomes a gap.
    fn clear(
        &self,
        file: &Connection,
        date: Date,
        epochs: &Range<u64>,
        day: &ExportedDay,
    ) -> Result<Added, FileError> {
        let theirs: BTreeMap<u64, bool> =
            day.epochs.iter().map(|(epoch, is_complete, ..)| (*epoch, *is_complete)).collect();
        let mut kept = Added::new();

        for epoch in open_epochs(file, epochs)? {
            match added_by(file, epoch.cast_unsigned())? {
                Some(added) if !theirs.contains_key(&epoch.cast_unsigned()) => kept.extend(added),
                _ => drop(file.execute("DELETE FROM open_epochs WHERE epoch = ?", [epoch])?),
            }
        }

        let is_final = "epoch >= ? AND epoch < ? AND epoch NOT IN (SELECT epoch FROM open_epochs)";
        file.execute(&format!("UPDATE epochs SET is_complete = 0 WHERE {is_final}"), bounds(epochs))?;
        file.execute(&format!("DELETE FROM inclusion WHERE {is_final}"), bounds(epochs))?;
        file.execute("DELETE FROM days WHERE day = ?", [date.0])?;

        let mut remove = file.prepare_cached(&format!(
            "DELETE FROM proposals WHERE {is_final}
             RETURNING epoch * {} + slot, validator, is_missed, consensus_gwei, execution_gwei, is_estimated",
            self.calendar.slots_per_epoch
        ))?;
        let removed: Vec<Option<ExportedProposal>> = remove
            .query_map(bounds(epochs), |row| Ok(ExportedProposal::of_row(row).ok()))?
            .collect::<Result<_, _>>()?;

        let their_slots = BTreeSet::from_iter(day.proposals.iter().map(|it| it.slot));
        for own in removed.into_iter().flatten() {
            let is_covered =
                their_slots.contains(&own.slot) || theirs.get(&self.epoch_of(own.slot)) == Some(&true);
            if !is_covered && let Some(id) = self.ids.get(&own.validator) {
                self.insert_proposal(file, &own)?;
                kept.extend([CLUSTER, *id].map(|id| (id, own.totals().values())));
            }
        }
        Ok(kept)
    }

    fn insert(&self, file: &Connection, date: Date, day: &ExportedDay) -> Result<(), FileError> {
        let row = |(at, index)| (self.ids[index], std::array::from_fn(|column| day.columns[column][at]));
        let mut added: Added = vec![(CLUSTER, day.total)];
        added.extend(day.validators.iter().enumerate().map(row));
        add_to_day(file, date, &added, 1)?;

        let mut insert = file.prepare_cached("INSERT OR REPLACE INTO epochs VALUES (?, ?, ?, ?)")?;
        for (epoch, is_complete, earned_gwei, possible_gwei) in &day.epochs {
            insert.execute(params![signed(*epoch), is_complete, earned_gwei, possible_gwei])?;
        }
        for proposal in &day.proposals {
            self.insert_proposal(file, proposal)?;
        }

        let mut insert = file.prepare_cached("INSERT OR REPLACE INTO inclusion VALUES (?, ?, ?, ?)")?;
        for (epoch, [due, included, late]) in &day.inclusion {
            insert.execute(params![signed(*epoch), due, included, late])?;
        }
        Ok(())
    }

    /// Returns how many fee checks are new. This node's own stays, unless it was inconclusive.
    fn insert_fees<'a>(
        &self,
        file: &Connection,
        fees: impl Iterator<Item = &'a (Root, Fee)>,
    ) -> Result<usize, FileError> {
        let mut insert = file.prepare_cached(
            "INSERT INTO fees VALUES (?, ?, ?, ?, ?) ON CONFLICT DO UPDATE
             SET block = excluded.block, is_known = excluded.is_known, fee = excluded.fee WHERE excluded.is_known AND NOT is_known",
        )?;

        let mut count = 0;
        for (block, fee) in fees {
            let fee = Fee { time: self.calendar.time_of_slot(fee.slot), ..fee.clone() };
            let json = serde_json::to_string(&fee).expect("numbers and texts are representable in JSON");
            let is_known = fee.outcome != FeeOutcome::Unknown;
            count += insert.execute(params![
                signed(fee.slot),
                signed(self.epoch_of(fee.slot)),
                block.0,
                is_known,
                json
            ])?;
        }
        Ok(count)
    }

    fn insert_proposal(&self, file: &Connection, it: &ExportedProposal) -> rusqlite::Result<usize> {
        file.prepare_cached("INSERT OR REPLACE INTO proposals VALUES (?, ?, ?, ?, ?, ?, ?)")?.execute(
            params![
                signed(self.epoch_of(it.slot)),
                signed(it.slot % self.calendar.slots_per_epoch),
                signed(it.validator),
                it.is_missed,
                it.consensus_gwei,
                it.execution_gwei,
                it.is_estimated
            ],
        )
    }
}

fn open_epochs(file: &Connection, epochs: &Range<u64>) -> rusqlite::Result<Vec<i64>> {
    let mut open = file.prepare_cached("SELECT epoch FROM open_epochs WHERE epoch >= ? AND epoch < ?")?;
    open.query_map(bounds(epochs), |row| row.get(0))?.collect()
}
