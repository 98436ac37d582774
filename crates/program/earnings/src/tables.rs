//! Writes an earnings report as CSV (RFC 4180), one table at a time. Amounts are whole Gwei, so a spreadsheet's locale cannot misread a
//! decimal separator.

use std::io::Write;

use super::calendar::Date;
use super::figures::{Report, Totals, ValidatorEarnings};

pub struct Csv<W: Write>(csv::Writer<W>);

enum Cell {
    Number(Option<i128>),
    Text(String),
}

fn number(value: impl Into<i128>) -> Cell {
    Cell::Number(Some(value.into()))
}

fn optional(value: Option<impl Into<i128>>) -> Cell {
    Cell::Number(value.map(Into::into))
}

fn text(value: impl ToString) -> Cell {
    Cell::Text(value.to_string())
}

fn names_of_sums() -> Vec<&'static str> {
    [&Totals::NAMES[..], &["verified_fees_gwei", "lost_fees_gwei"]].concat()
}

fn sums(totals: Totals) -> impl Iterator<Item = Cell> {
    totals.values().into_iter().chain([totals.verified_fees_gwei, totals.lost_fees_gwei]).map(number)
}

impl Cell {
    /// Formats the cell so that it is safe to open in a spreadsheet. Text that looks like a formula gets a leading apostrophe, and
    /// semicolons are replaced because they may split the cell.
    fn written(self) -> String {
        match self {
            Cell::Number(value) => value.map(|value| value.to_string()).unwrap_or_default(),
            Cell::Text(text) => {
                let text = text.replace(|character: char| character.is_control() || character == ';', " ");
                let is_formula = text.trim_start().starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠']);
                if is_formula { format!("'{text}") } else { text }
            }
        }
    }
}

impl<W: Write> Csv<W> {
    pub fn new(output: W) -> Csv<W> {
        Csv(csv::WriterBuilder::new().terminator(csv::Terminator::CRLF).from_writer(output))
    }

    /// Writes the table of days, with one row per day.
    pub fn days(&mut self, report: &Report) -> std::io::Result<()> {
        self.head(&["date", "known_epochs", "gap_epochs"], &[&names_of_sums()[..], &["source"]].concat())?;
        for day in &report.days {
            let cells = [text(&day.date), number(day.period.known_epochs), number(day.period.gap_epochs)];
            self.row(cells.into_iter().chain(sums(day.period.totals)).chain([text(day.source.name())]))?;
        }
        self.0.flush()
    }

    pub fn validator_head(&mut self) -> std::io::Result<()> {
        self.head(&["from", "to", "index", "public_key"], &names_of_sums())?;
        self.0.flush()
    }

    /// Writes one row per validator, with its totals for the days from `first` to `last`.
    pub fn validators(
        &mut self,
        first: Date,
        last: Date,
        validators: &[ValidatorEarnings],
    ) -> std::io::Result<()> {
        for it in validators {
            let cells = [text(first), text(last), number(it.index), text(it.public_key)];
            self.row(cells.into_iter().chain(sums(it.totals)))?;
        }
        self.0.flush()
    }

    /// Writes the table of proposals, with one row per proposal.
    pub fn proposals(&mut self, report: &Report) -> std::io::Result<()> {
        self.head(
            &["time", "slot", "validator", "is_missed"],
            &["consensus_gwei", "execution_gwei", "is_execution_estimated", "is_execution_verified"],
        )?;
        for it in &report.proposals {
            self.row([
                text(cluster::utc_time(it.time)),
                number(it.slot),
                number(it.validator),
                text(it.is_missed),
                optional(it.consensus_gwei),
                optional(it.execution_gwei),
                text(it.is_execution_estimated),
                text(it.is_execution_verified),
            ])?;
        }
        self.0.flush()
    }

    /// Writes the table that shows whether the cluster's blocks paid the fee recipient, with one row per block that was checked.
    pub fn fees(&mut self, report: &Report) -> std::io::Result<()> {
        self.head(
            &["time", "slot", "outcome", "named_address"],
            &[
                "paid_gwei",
                "evidence",
                "own_block_gwei",
                "leader",
                "reason",
                "builder",
                "bid_gwei",
                "promised_gwei",
                "trusted_gwei",
                "promise_paid_gwei",
            ],
        )?;
        for it in &report.fees {
            self.row([
                text(cluster::utc_time(it.time)),
                number(it.slot),
                text(it.outcome.name()),
                text(it.named_address.map(|address| address.to_string()).unwrap_or_default()),
                optional(it.paid_gwei),
                text(it.evidence.name()),
                optional(it.own_block_gwei),
                text(it.leader.as_deref().unwrap_or_default()),
                text(it.reason.map(|reason| reason.name()).unwrap_or_default()),
                text(it.builder.as_deref().unwrap_or_default()),
                optional(it.bid_gwei),
                optional(it.promised_gwei),
                optional(it.trusted_gwei),
                optional(it.promise_paid_gwei),
            ])?;
        }
        self.0.flush()
    }

    /// Writes the table of lost rewards, with one row per entry in `report.losses`.
    pub fn losses(&mut self, report: &Report) -> std::io::Result<()> {
        self.head(&["time", "slot", "duty", "count", "validator"], &["lost_gwei", "reason", "missing"])?;
        for it in &report.losses {
            self.row([
                text(cluster::utc_time(it.time)),
                number(it.slot),
                text(it.duty.noun()),
                number(it.count),
                optional(it.validator),
                number(it.lost_gwei),
                text(&it.reason),
                text(it.missing.join(" and ")),
            ])?;
        }
        self.0.flush()
    }

    /// Writes the participation table, with one row per operator.
    pub fn operators(&mut self, report: &Report) -> std::io::Result<()> {
        self.head(&["name", "position", "node_key"], &["attestations", "signed", "missing_in_losses"])?;
        for it in &report.operators {
            self.row([
                text(&it.name),
                optional(it.position.map(|position| position as u64)),
                text(&it.node_key),
                number(it.attestations),
                number(it.signed),
                number(it.missing_in_losses),
            ])?;
        }
        self.0.flush()
    }

    /// Copies a `table` that [`Csv`] has written for one cluster, and puts the cluster's name in front of each row.
    pub fn of_cluster(&mut self, name: &str, table: &[u8], with_head: bool) -> std::io::Result<()> {
        let mut table = csv::Reader::from_reader(table);
        if with_head {
            self.0.write_record(["cluster"].into_iter().chain(table.headers()?))?;
        }

        let name = text(name).written();
        for row in table.records() {
            self.0.write_record([name.as_str()].into_iter().chain(&row?))?;
        }
        self.0.flush()
    }

    fn head(&mut self, first: &[&str], more: &[&str]) -> std::io::Result<()> {
        self.row(first.iter().chain(more).map(text))
    }

    fn row(&mut self, cells: impl IntoIterator<Item = Cell>) -> std::io::Result<()> {
        self.0.write_record(cells.into_iter().map(Cell::written)).map_err(|error| match error.into_kind() {
            csv::ErrorKind::Io(error) => error,
            other => std::io::Error::other(format!("{other:?}")),
        })
    }
}
