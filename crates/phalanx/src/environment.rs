//! Sets up the async runtime and logging for a command.

use anyhow::Context;
use tokio::runtime::Runtime;

use crate::arguments::{Log, LogColor, LogFormat};
use crate::errors::wrong_usage;

/// Creates a tokio runtime with one worker thread per CPU.
pub(crate) fn runtime() -> anyhow::Result<Runtime> {
    // The default of ten seconds would end and restart the blocking threads in every slot.
    let keep_alive = std::time::Duration::from_secs(60);
    tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .thread_keep_alive(keep_alive)
        .build()
        .context("cannot start the async runtime")
}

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

/// Returns the log flags for a command that prints progress. The default level `info` becomes `error`, so that log lines do not clutter the
/// output.
pub(crate) fn terminal_log(log: &Log) -> Log {
    let is_default = log.log_level == "info";
    Log { log_level: if is_default { "error".to_owned() } else { log.log_level.clone() }, ..log.clone() }
}
