//! What a command needs before its own work: a runtime and a log.

use anyhow::Context;
use tokio::runtime::Runtime;

use crate::arguments::{Log, LogColor, LogFormat};
use crate::errors::wrong_usage;

/// A runtime with one thread for each processor.
pub(crate) fn runtime() -> anyhow::Result<Runtime> {
    Runtime::new().context("cannot start the async runtime")
}

/// Starts the log with these flags.
pub(crate) fn start_log(log: &Log) -> anyhow::Result<telemetry::logging::Counters> {
    telemetry::logging::check_level(&log.log_level).map_err(wrong_usage)?;
    let options = telemetry::logging::Options {
        format: match log.log_format {
            LogFormat::Console => telemetry::logging::Format::Console,
            LogFormat::Logfmt => telemetry::logging::Format::Logfmt,
            LogFormat::Json => telemetry::logging::Format::Json,
        },
        level: log.log_level.clone(),
        color: match log.log_color {
            LogColor::Auto => telemetry::logging::Color::Auto,
            LogColor::Force => telemetry::logging::Color::Force,
            LogColor::Disable => telemetry::logging::Color::Disable,
        },
    };
    Ok(telemetry::logging::start(&options, log.log_output_path.as_deref())?)
}

/// Logs only errors between the lines of progress, unless a level is given.
pub(crate) fn terminal_log(log: &Log) -> Log {
    let is_default = log.log_level == "info";
    Log { log_level: if is_default { "error".to_owned() } else { log.log_level.clone() }, ..log.clone() }
}
