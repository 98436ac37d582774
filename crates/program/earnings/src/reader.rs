//! Reads summaries and reports from the earnings history. Works whether or not the node is running.
//!
//! An unreadable row is skipped and counted. The validators' totals are read one day at a time, so that a report of many years never keeps
//! the node from writing.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::ops::Range;
use std::path::Path;

use cluster::GroupKey;
use diagnosis::BlockSteps;
use diagnosis::rewards::{ASSESSED_EPOCHS, Earning, EpochRewards};
use eth::PublicKeyBytes;
use rusqlite::{Connection, Params, Row};

use super::builders::by_builder;
use super::calendar::{Calendar, Date};
use super::fees::Fee;
use super::figures::{
    Day, EpochEarnings, Gap, LastDay, Loss, MissedBlock, PaidDuty, Participation, Period, Proposal, Report,
    Source, Summary, Totals, ValidatorEarnings,
};
use super::file::{CLUSTER, FIRST_EPOCH, FileError, INCLUSION_EPOCHS, KEPT_DAYS, connect_to_read, signed};
use super::income::Block;
use super::losses::by_cause;
use super::row::{bounds, json, name, number, optional, text, totals};

/// The number of recent epochs whose earnings a [`Summary`] lists.
const SHOWN_EPOCHS: u64 = 64;
const SHOWN_ROWS: i64 = 50;

/// The maximum number of epochs to scan. That is two centuries on mainnet, and a year on a test chain with epochs of two seconds.
const MOST_EPOCHS: u64 = 16_000_000;

/// An open connection for querying the earnings history.
pub struct Reader {
    pub(super) file: Connection,
    pub(super) calendar: Calendar,
    /// The current time, in Unix seconds.
    now: u64,
    /// The epochs whose rewards should be in the database by now. An epoch in this range without stored rewards is reported as a gap.
    pub(super) due: Range<u64>,
    /// The hashes of the unreadable rows met so far. Several queries can meet the same row.
    damaged: RefCell<BTreeSet<u64>>,
}

type Rows<T> = Result<Vec<T>, FileError>;

/// The validators' totals over the days read so far.
#[derive(Default)]
struct Sums {
    by_id: HashMap<i64, Totals>,
    /// What the fee checks change in those totals, by validator index.
    corrections: HashMap<u64, Totals>,
}

impl Reader {
    /// Opens the earnings database at `path`. `now`, the current Unix time in seconds, determines today's date and which epochs should
    /// already have rewards.
    pub fn open(path: &Path, now: u64) -> Result<Reader, FileError> {
        let file = connect_to_read(path)?;
        let calendar =
            file.query_row("SELECT genesis_time, slot_ms, slots_per_epoch FROM chain", [], |row| {
                Ok(Calendar {
                    genesis_time: number(row, 0)?,
                    slot_ms: number(row, 1)?,
                    slots_per_epoch: number(row, 2)?,
                })
            })?;

        let bounds =
            |query: &str| file.query_row(query, [], |row| Ok((optional(row, 0)?, optional(row, 1)?)));
        let of_epochs = format!("SELECT {FIRST_EPOCH}, (SELECT max(epoch) + 1 FROM epochs) FROM chain");
        let (first, end) = match bounds(&of_epochs).map_err(FileError::from) {
            // The days are worth saving without their epochs.
            Err(error) if error.is_damage() => {
                let (first, last) =
                    bounds("SELECT (SELECT min(day) FROM days), (SELECT max(day) FROM days)")?;
                let epochs = |day: u64| {
                    let date = Date::at(day.saturating_mul(86_400));
                    calendar.epochs_of(date, date)
                };
                (first.map(|day| epochs(day).start), last.map(|day| epochs(day).end))
            }
            found => found?,
        };

        // The epoch that has just ended may still be collected.
        let end = end.unwrap_or(0).max(calendar.epoch_at(now).saturating_sub(1));
        let due = first.map_or(0..0, |first| first.max(end.saturating_sub(MOST_EPOCHS))..end.max(first));
        Ok(Reader { file, calendar, now, due, damaged: RefCell::default() })
    }

    /// Builds the report for the days from `first` to `last`, inclusive.
    pub fn report(&self, first: Date, last: Date) -> Result<Report, FileError> {
        let (mut days, mut sums) = (Vec::new(), Sums::default());
        for date in self.dates(first, last) {
            let _one_moment = self.file.unchecked_transaction()?;
            days.push(self.day(date)?);
            self.add_day(date, &mut sums)?;
        }

        let epochs = self.calendar.epochs_of(first, last);
        let latest = "SELECT max(epoch) FROM epochs WHERE epoch >= ? AND epoch < ?";
        let history_begins = if self.due.start > epochs.start {
            Some(self.calendar.time_of_epoch(self.due.start))
        } else {
            None
        };

        // A restored history has no unreadable rows, but still lacks them.
        let (total, validators) = (Period::of(&days), self.by_validator(sums)?);
        let of_validators =
            validators.iter().fold(0, |sum: i64, it| sum.saturating_add(it.totals.earned_gwei));
        let lacks_rows = of_validators != total.totals.earned_gwei;

        Ok(Report {
            history_begins,
            last_epoch: self.file.query_row(latest, bounds(&epochs), |row| optional(row, 0))?,
            total,
            days,
            validators,
            proposals: self.proposals(&epochs, i64::MAX)?,
            fees: self.fees(&epochs)?,
            losses: self.losses(&epochs, i64::MAX)?,
            operators: self.operators(first, last)?,
            gaps: self.gaps(self.due_of(&epochs))?,
            damaged_rows: self.damaged_rows().max(lacks_rows.into()),
        })
    }

    /// Builds the summary that a running node shows in its dashboard and uses for alerts. It covers the last year, so its cost is bounded.
    pub fn summary(&self) -> Result<Summary, FileError> {
        let today = Date::at(self.now);
        let calendar = self.calendar;
        let days: Vec<Day> =
            self.dates(today.back(KEPT_DAYS), today).map(|date| self.day(date)).collect::<Result<_, _>>()?;
        let last = |count: u32| {
            Period::of(&days[days.partition_point(|day| day.time < today.back(count - 1).time())..])
        };
        let year = self.last_year();
        let known =
            "SELECT (SELECT min(epoch) FROM epochs WHERE epoch >= ?), (SELECT max(epoch) + 1 FROM epochs)";
        let (first, end) = self
            .file
            .query_row(known, [signed(year.start)], |row| Ok((optional(row, 0)?, optional(row, 1)?)))?;

        let (month, operators) =
            (calendar.epochs_of(today.back(29), today), self.operators(today.back(29), today)?);
        Ok(Summary {
            since: first.map(|epoch| calendar.time_of_epoch(epoch)),
            until: end.map(|epoch| calendar.time_of_epoch(epoch)),
            note: None,
            today: last(1),
            week: last(7),
            month: last(30),
            all: Period::of(&days),
            epochs: self.last_epochs()?,
            last_day: self.last_day()?,
            earning: self.earning()?,
            validators: self.validators(today.back(29), today)?,
            proposals: self.proposals(&year, SHOWN_ROWS)?,
            losses: self.losses(&year, SHOWN_ROWS)?,
            causes: by_cause(&self.losses(&month, i64::MAX)?, &operators),
            fees: self.latest_fees(SHOWN_ROWS as u32)?,
            builders: by_builder(&self.fees(&month)?),
            operators,
            days,
        })
    }

    /// Returns each validator's totals for the days from `first` to `last`, inclusive.
    pub fn validators(&self, first: Date, last: Date) -> Rows<ValidatorEarnings> {
        let mut sums = Sums::default();
        for date in self.dates(first, last) {
            let _one_moment = self.file.unchecked_transaction()?;
            self.add_day(date, &mut sums)?;
        }
        self.by_validator(sums)
    }

    fn add_day(&self, date: Date, sums: &mut Sums) -> Result<(), FileError> {
        for (id, totals) in self.validators_on(date)? {
            sums.by_id.entry(id).or_default().add(totals);
        }
        for block in self.blocks(&self.calendar.epochs_of(date, date), i64::MAX)? {
            block.correct(sums.corrections.entry(block.forecast.validator).or_default());
        }
        Ok(())
    }

    fn by_validator(&self, mut sums: Sums) -> Rows<ValidatorEarnings> {
        let mut all = Vec::new();
        for (id, index, public_key) in self.known_validators()? {
            if let Some(mut totals) = sums.by_id.remove(&id) {
                totals.add(sums.corrections.remove(&index).unwrap_or_default());
                all.push(ValidatorEarnings { index, public_key, totals });
            }
        }
        Ok(all)
    }

    /// Returns each validator's ID in this file, its index and its key, sorted by index.
    pub(super) fn known_validators(&self) -> Rows<(i64, u64, GroupKey)> {
        self.rows("SELECT id, chain_index, public_key FROM validators ORDER BY chain_index", [], |row| {
            Ok((row.get(0)?, number(row, 1)?, GroupKey(PublicKeyBytes(row.get(2)?))))
        })
    }

    pub(super) fn validators_on(&self, date: Date) -> Rows<(i64, Totals)> {
        self.rows("SELECT * FROM days WHERE day = ? AND validator > ?", [date.0.into(), CLUSTER], |row| {
            Ok((row.get(1)?, totals(row)?))
        })
    }

    /// Returns the cluster's stored totals for a day, or `None` if the history has nothing for it.
    pub(super) fn cluster_on(&self, date: Date) -> Result<Option<Totals>, FileError> {
        let query = "SELECT * FROM days WHERE day = ? AND validator = ?";
        if let Some(totals) = self.rows(query, [date.0.into(), CLUSTER], totals)?.pop() {
            return Ok(Some(totals));
        }

        // The cluster's row may be damaged.
        Ok(self.validators_on(date)?.into_iter().map(|(_, totals)| totals).reduce(|mut sum, more| {
            sum.add(more);
            sum
        }))
    }

    pub(super) fn is_imported(&self, date: Date) -> Result<bool, FileError> {
        Ok(self.file.table_exists(None, "imported_days")?
            && self.file.prepare_cached("SELECT 1 FROM imported_days WHERE day = ?")?.exists([date.0])?)
    }

    pub(super) fn dates(&self, first: Date, last: Date) -> impl Iterator<Item = Date> + use<> {
        let begun = self.calendar.day_of(self.due.start);
        let reached = self.calendar.day_of(self.due.end.saturating_sub(1));
        let days = first.max(begun).0..=last.min(reached.max(Date::at(self.now))).0;
        (!self.due.is_empty()).then_some(days).into_iter().flatten().map(Date)
    }

    fn day(&self, date: Date) -> Result<Day, FileError> {
        let stored = self.cluster_on(date)?;
        let mut totals = stored.unwrap_or_default();
        let epochs = self.calendar.epochs_of(date, date);
        if totals.blocks > 0 {
            for block in self.blocks(&epochs, i64::MAX)? {
                block.correct(&mut totals);
            }
        }

        let due = self.due_of(&epochs);
        let known = "SELECT count(*) FROM epochs WHERE is_complete AND epoch >= ? AND epoch < ?";
        let known_epochs = self.rows(known, bounds(&due), |row| number(row, 0))?.into_iter().sum();
        let gap_epochs = (due.end - due.start).saturating_sub(known_epochs);

        let source = match stored {
            None if !due.is_empty() => Source::Missing,
            _ if self.is_imported(date)? => Source::Imported,
            _ => Source::Own,
        };
        Ok(Day {
            date: date.to_string(),
            time: date.time(),
            period: Period { totals, known_epochs, gap_epochs },
            source,
        })
    }

    fn last_epochs(&self) -> Rows<EpochEarnings> {
        let mut all = Vec::new();
        for epoch in self.due_of(&(self.due.end.saturating_sub(SHOWN_EPOCHS)..self.due.end)) {
            let query = "SELECT is_complete, earned_gwei, possible_gwei FROM epochs WHERE epoch = ?";
            let stored = self
                .rows(query, [signed(epoch)], |row| Ok((row.get::<_, bool>(0)?, row.get(1)?, row.get(2)?)))?;
            let (is_complete, earned_gwei, possible_gwei) = stored.first().copied().unwrap_or_default();
            all.push(EpochEarnings {
                epoch,
                time: self.calendar.time_of_epoch(epoch),
                is_gap: !is_complete,
                earned_gwei,
                possible_gwei,
            });
        }
        Ok(all)
    }

    fn last_day(&self) -> Result<LastDay, FileError> {
        let missed = self.missed_blocks(86_400, SHOWN_ROWS as usize)?;
        let mut day =
            LastDay { missed_blocks: missed.iter().map(|block| block.slot).collect(), ..LastDay::default() };
        if !self.file.table_exists(None, "inclusion")? {
            return Ok(day);
        }

        let length = (86_400_000 / self.calendar.epoch_ms()).clamp(1, INCLUSION_EPOCHS);
        let epochs = self.due_of(&(self.due.end.saturating_sub(length)..self.due.end));
        let query = "SELECT epoch, is_complete, due, included, late, earned_gwei, possible_gwei FROM inclusion JOIN epochs USING (epoch)
                     WHERE epoch >= ? AND epoch < ? ORDER BY epoch";
        let rows = self.rows(query, bounds(&epochs), |row| {
            let counts: [i64; 3] = [row.get(2)?, row.get(3)?, row.get(4)?];
            let is_known = row.get::<_, bool>(1)? || counts[0] > 0;
            Ok((number(row, 0)?, is_known.then_some(counts), row.get::<_, i64>(5)?, row.get::<_, i64>(6)?))
        })?;

        // The table may be younger than the history, so the day starts with its first row.
        let Some(&(first, ..)) = rows.first() else { return Ok(day) };
        // An epoch pays the attestations of the epoch before it.
        day.first_epoch = first.saturating_sub(1);
        day.attestations = vec![None; (epochs.end - first) as usize];
        for (epoch, counts, earned_gwei, possible_gwei) in rows {
            day.attestations[(epoch - first) as usize] = counts;
            day.earned_gwei = day.earned_gwei.saturating_add(earned_gwei);
            day.possible_gwei = day.possible_gwei.saturating_add(possible_gwei);
        }
        Ok(day)
    }

    fn gaps(&self, due: Range<u64>) -> Rows<Gap> {
        let query = "SELECT epoch FROM epochs WHERE is_complete AND epoch >= ? AND epoch < ? ORDER BY epoch";
        let mut gaps = Vec::new();
        let mut next = due.start;
        for known in self.rows(query, bounds(&due), |row| number(row, 0))?.into_iter().chain([due.end]) {
            if known > next {
                gaps.push(Gap { epoch: next, time: self.calendar.time_of_epoch(next), epochs: known - next });
            }
            next = known.saturating_add(1);
        }
        Ok(gaps)
    }

    fn proposals(&self, epochs: &Range<u64>, most: i64) -> Rows<Proposal> {
        let mut proposals: Vec<Proposal> = self.blocks(epochs, most)?.iter().map(Block::proposal).collect();
        for proposal in &mut proposals {
            proposal.steps = self.steps("WHERE slot = ?", signed(proposal.slot))?.pop();
        }
        Ok(proposals)
    }

    /// Returns the proposal timelines of the latest `most` blocks, newest first. A timeline records when each step of a proposal happened.
    pub fn latest_steps(&self, most: usize) -> Rows<BlockSteps> {
        self.steps("ORDER BY slot DESC LIMIT ?", i64::try_from(most).unwrap_or(i64::MAX))
    }

    /// Returns the latest `most` blocks that the cluster has missed in the last `seconds`, newest first.
    ///
    /// For a slot that the history has no rewards for yet, this node's own record of the proposal decides.
    pub fn missed_blocks(&self, seconds: u64, most: usize) -> Rows<MissedBlock> {
        let since = self.now.saturating_sub(seconds);
        let epochs = self.calendar.epoch_at(since)..self.due.end;
        let first_slot = epochs.start.saturating_mul(self.calendar.slots_per_epoch);

        let mut steps: BTreeMap<u64, BlockSteps> =
            self.steps("WHERE slot >= ?", signed(first_slot))?.into_iter().map(|it| (it.slot, it)).collect();
        let mut is_missed: BTreeMap<u64, bool> = steps.values().map(|it| (it.slot, it.is_lost)).collect();
        is_missed.extend(
            self.blocks(&epochs, i64::MAX)?.iter().map(|it| (it.forecast.slot, it.forecast.is_missed)),
        );

        let slots = is_missed.into_iter().rev().filter(|(_, is_missed)| *is_missed).map(|(slot, _)| slot);
        let missed = slots.map(|slot| MissedBlock {
            slot,
            time: self.calendar.time_of_slot(slot),
            steps: steps.remove(&slot),
        });
        Ok(missed.filter(|block| block.time >= since).take(most).collect())
    }

    /// Reads block proposal timelines, which record when each step of a proposal happened. `selection` is an SQL clause that picks the
    /// rows, and `value` is bound to its `?` parameter.
    fn steps(&self, selection: &str, value: i64) -> Rows<BlockSteps> {
        if !self.file.table_exists(None, "block_steps")? {
            return Ok(Vec::new());
        }

        let mut all: Vec<BlockSteps> =
            self.rows(&format!("SELECT steps FROM block_steps {selection}"), [value], |row| json(row, 0))?;
        for steps in &mut all {
            for name in steps.signers.iter_mut().chain(&mut steps.leader) {
                *name = cluster::text::shown(name);
            }
        }
        Ok(all)
    }

    fn earning(&self) -> Result<Earning, FileError> {
        if !self.file.table_exists(None, "attestations")? {
            return Ok(Earning::default());
        }

        let first = self.due.end.saturating_sub(ASSESSED_EPOCHS);
        let query =
            "SELECT epoch, count, possible_gwei, lost_gwei FROM attestations WHERE epoch >= ? ORDER BY epoch";
        let epochs = self.rows(query, [signed(first)], |row| {
            Ok(EpochRewards {
                epoch: eth::Epoch(number(row, 0)?),
                attestations: row.get(1)?,
                possible_gwei: row.get(2)?,
                lost_gwei: row.get(3)?,
            })
        })?;
        Ok(Earning::of(&epochs))
    }

    pub(super) fn blocks(&self, epochs: &Range<u64>, most: i64) -> Rows<Block> {
        let slots_per_epoch = self.calendar.slots_per_epoch;
        let fee = if self.file.table_exists(None, "fees")? {
            format!(
                "SELECT fee FROM fees WHERE fees.slot = it.epoch * {slots_per_epoch} + it.slot AND NOT it.is_missed"
            )
        } else {
            "NULL".to_owned()
        };
        let query = format!(
            "SELECT epoch, slot, validator, is_missed, consensus_gwei, execution_gwei, is_estimated, ({fee}) FROM proposals AS it
             WHERE epoch >= ? AND epoch < ? ORDER BY epoch DESC, slot DESC LIMIT {most}"
        );
        self.rows(&query, bounds(epochs), |row| {
            let (slot, time) = self.slot(row)?;
            let forecast = Proposal {
                slot,
                time,
                validator: number(row, 2)?,
                is_missed: row.get(3)?,
                consensus_gwei: row.get(4)?,
                execution_gwei: row.get(5)?,
                is_execution_estimated: row.get(6)?,
                is_execution_verified: false,
                steps: None,
            };

            // An unreadable fee check does not cost the proposal.
            Ok(Block { forecast, fee: json(row, 7).ok().map(Fee::without_guesses) })
        })
    }

    /// Returns what the fee recipient was owed and what it received for each of the latest `most` checked blocks, newest first.
    pub fn latest_fees(&self, most: u32) -> Result<Vec<Fee>, FileError> {
        if !self.file.table_exists(None, "fees")? {
            return Ok(Vec::new());
        }

        let query = "SELECT min(epoch), max(epoch) FROM (SELECT epoch FROM fees ORDER BY slot DESC LIMIT ?)";
        let epochs =
            self.file.query_row(query, [most], |row| Ok(optional(row, 0)?.zip(optional(row, 1)?)))?;
        let Some((first, last)) = epochs else { return Ok(Vec::new()) };
        let mut fees = self.fees(&(first..u64::saturating_add(last, 1)))?;
        fees.truncate(most as usize);
        Ok(fees)
    }

    /// Returns the stored results of checking whether the cluster's blocks in these epochs paid the fee recipient, newest first. Omits
    /// blocks that a reorg has since removed.
    fn fees(&self, epochs: &Range<u64>) -> Rows<Fee> {
        if !self.file.table_exists(None, "fees")? {
            return Ok(Vec::new());
        }
        let query = format!(
            "SELECT fee FROM fees WHERE slot >= ? * {slots} AND slot < ? * {slots} AND NOT EXISTS (SELECT 1 FROM proposals AS it
             WHERE it.epoch = fees.epoch AND it.slot = fees.slot % {slots} AND is_missed) ORDER BY slot DESC",
            slots = self.calendar.slots_per_epoch
        );
        self.rows(&query, bounds(epochs), |row| {
            let fee: Fee = json(row, 0)?;
            let leader = fee.leader.as_deref().map(cluster::text::shown);
            let builder = fee.builder.as_deref().map(cluster::text::shown);
            Ok(Fee { leader, builder, ..fee }.without_guesses())
        })
    }

    fn losses(&self, epochs: &Range<u64>, most: i64) -> Rows<Loss> {
        let names = self.rows("SELECT CAST(id AS TEXT), name, position FROM operators", [], |row| {
            Ok((row.get(0)?, name(row)?))
        })?;
        let names: BTreeMap<String, String> = names.into_iter().collect();
        let query = format!(
            "SELECT epoch, slot, duty, count, validator, lost_gwei, code, missing FROM losses CROSS JOIN reasons ON reason = id
             WHERE epoch >= ? AND epoch < ? ORDER BY epoch DESC, slot DESC, number LIMIT {most}"
        );
        let mut losses = self.rows(&query, bounds(epochs), |row| {
            let (slot, time) = self.slot(row)?;
            let duty = match row.get(2)? {
                0 => PaidDuty::Attestation,
                1 => PaidDuty::SyncMessage,
                _ => PaidDuty::Block,
            };
            let missing =
                row.get::<_, String>(7)?.split(' ').filter_map(|id| names.get(id).cloned()).collect();
            let count = number(row, 3)?;
            let validator = optional(row, 4)?;
            Ok(Loss {
                slot,
                time,
                duty,
                count,
                validator,
                lost_gwei: row.get(5)?,
                reason: text(row, 6)?,
                missing,
            })
        })?;

        losses.extend(self.blocks(epochs, i64::MAX)?.iter().filter_map(Block::loss));
        losses.sort_by_key(|loss| std::cmp::Reverse(loss.slot));
        losses.truncate(usize::try_from(most).unwrap_or(usize::MAX));
        Ok(losses)
    }

    fn operators(&self, first: Date, last: Date) -> Rows<Participation> {
        let query = "SELECT missing, sum(count) FROM losses WHERE epoch >= ? AND epoch < ? GROUP BY missing";
        let epochs = bounds(&self.calendar.epochs_of(first, last));
        let losses: Vec<(String, i64)> = self.rows(query, epochs, |row| Ok((row.get(0)?, row.get(1)?)))?;
        let query = "SELECT CAST(id AS TEXT), name, position, node_key, ifnull(sum(attestations), 0), ifnull(sum(signed), 0)
            FROM operators LEFT JOIN signatures ON operator = id AND day BETWEEN ? AND ? GROUP BY id ORDER BY position NULLS LAST, id";
        let mut operators = self.rows(query, [first.0, last.0], |row| {
            let id: String = row.get(0)?;
            let missed = losses.iter().filter(|(missing, _)| missing.split(' ').any(|other| other == id));
            Ok(Participation {
                name: name(row)?,
                position: row.get::<_, Option<u8>>(2)?.map(usize::from),
                node_key: text(row, 3)?,
                attestations: row.get(4)?,
                signed: row.get(5)?,
                missing_in_losses: missed.fold(0, |sum: i64, (_, count)| sum.saturating_add(*count)),
            })
        })?;
        operators.retain(|it| it.position.is_some() || it.attestations > 0 || it.missing_in_losses > 0);
        Ok(operators)
    }

    /// Returns the absolute slot and its start time, for a row whose first two columns are an epoch and a slot offset within it.
    fn slot(&self, row: &Row<'_>) -> rusqlite::Result<(u64, u64)> {
        let slot =
            number(row, 0)?.saturating_mul(self.calendar.slots_per_epoch).saturating_add_signed(row.get(1)?);
        Ok((slot, self.calendar.time_of_slot(slot)))
    }

    fn last_year(&self) -> Range<u64> {
        let first = Date::at(self.now).back(KEPT_DAYS);
        self.due_of(&(self.calendar.epochs_of(first, first).start..self.due.end))
    }

    fn due_of(&self, epochs: &Range<u64>) -> Range<u64> {
        let start = epochs.start.max(self.due.start);
        start..epochs.end.min(self.due.end).max(start)
    }

    pub(super) fn damaged_rows(&self) -> usize {
        self.damaged.borrow().len()
    }

    /// Returns nothing in place of a result that a damaged page has prevented, and counts that as a damaged row.
    pub(super) fn unless_damaged<T: Default>(&self, result: Result<T, FileError>) -> Result<T, FileError> {
        match result {
            Err(error) if error.is_damage() => {
                self.damaged.borrow_mut().insert(0);
                Ok(T::default())
            }
            result => result,
        }
    }

    /// Runs a query, and skips each row that `read` rejects.
    pub(super) fn rows<T>(
        &self,
        query: &str,
        values: impl Params,
        mut read: impl FnMut(&Row<'_>) -> rusqlite::Result<T>,
    ) -> Rows<T> {
        let mut query = self.file.prepare_cached(query)?;
        let mut rows = query.query(values)?;

        let mut all = Vec::new();
        while let Some(row) = rows.next()? {
            match read(row) {
                Ok(value) => all.push(value),
                Err(_) => {
                    let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(format!("{row:?}"));
                    self.damaged.borrow_mut().insert(hash);
                }
            }
        }
        Ok(all)
    }
}
