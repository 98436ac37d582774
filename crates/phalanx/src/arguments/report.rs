//! The arguments of `phalanx report`.

use std::path::PathBuf;

use anyhow::{Context, ensure};
use clap::{Args, ValueEnum};
use earnings::Date;
use error_help::Explanation;

use super::NodeFiles;
use super::values::PathToWrite;

/// The days that a report covers.
#[derive(Debug, Args)]
pub(crate) struct Period {
    /// Start date (UTC), for example 2026-11-01 [default: 29 days before the end date]
    #[arg(long, value_name = "DATE")]
    from: Option<Date>,
    /// End date, inclusive [default: today]
    #[arg(long, value_name = "DATE")]
    to: Option<Date>,
    /// Calendar year (UTC), in place of --from and --to
    #[arg(long, conflicts_with_all = ["from", "to"], value_parser = clap::value_parser!(u16).range(1970..=9999))]
    year: Option<u16>,
}

impl Period {
    /// Returns the first and the last day.
    pub(crate) fn dates(&self) -> anyhow::Result<(Date, Date)> {
        if let Some(year) = self.year {
            return Date::bounds_of_year(year).context("--year is out of range");
        }

        let last = self.to.unwrap_or(Date::at(store::clock::unix_now()));
        let first = self.from.unwrap_or(last.back(29));
        ensure!(
            first <= last,
            Explanation::new(format!("--from {first} is after the end date, {last}"))
                .help("choose an earlier --from or a later --to")
        );
        Ok((first, last))
    }
}

#[derive(Debug, Args)]
pub(crate) struct Report {
    #[command(flatten)]
    pub(crate) period: Period,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Print one table as CSV
    #[arg(long, value_name = "TABLE", conflicts_with = "json", num_args = 0..=1, default_missing_value = "days")]
    pub(crate) csv: Option<ReportTable>,
    /// Write the whole history to a new file, from which another operator can fill their gaps
    #[arg(long, value_name = "FILE", conflicts_with_all = ["from", "to", "year", "csv", "import"])]
    pub(crate) export: Option<PathToWrite>,
    /// Fill this node's gaps from a file that another operator has written with --export
    #[arg(long, value_name = "FILE", conflicts_with_all = ["from", "to", "year", "csv"])]
    pub(crate) import: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum ReportTable {
    Days,
    Validators,
    ValidatorDays,
    Proposals,
    Fees,
    Losses,
    Operators,
}
