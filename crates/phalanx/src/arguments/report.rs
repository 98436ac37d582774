//! The arguments of `phalanx report`.

use clap::{Args, ValueEnum};
use earnings::Date;

use super::NodeFiles;

#[derive(Debug, Args)]
pub(crate) struct Report {
    /// Start date (UTC), for example 2026-11-01 [default: 29 days before the end date]
    #[arg(long, value_name = "DATE")]
    pub(crate) from: Option<Date>,
    /// End date, inclusive [default: today]
    #[arg(long, value_name = "DATE")]
    pub(crate) to: Option<Date>,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Print one table as CSV
    #[arg(long, value_name = "TABLE", conflicts_with = "json", num_args = 0..=1, default_missing_value = "days")]
    pub(crate) csv: Option<ReportTable>,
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
