//! `phalanx notify test`: sends a test message to each configured alert destination.

use std::process::ExitCode;

use anyhow::ensure;
use error_help::Explanation;

use crate::arguments::NotifyTest;
use crate::environment::runtime;
use crate::terminal;

/// Tests each alert receiver. The exit code is 0 if all of them accept the message.
pub(crate) fn test(arguments: &NotifyTest) -> anyhow::Result<ExitCode> {
    let config = arguments.alerts.config()?;
    let own_file = arguments.node.data_dir.join(store::names::CONFIGURATION);
    ensure!(
        !config.receivers.is_empty() || !config.heartbeats.is_empty(),
        Explanation::new("no alert destination is configured, so the node will not send alerts")
            .help(format!("Add one with --notify URL, or with notify = [\"URL\"] in {}", own_file.display()))
            .about_file(&own_file)
    );
    let outcomes = runtime()?.block_on(terminal::waiting_for(
        "the alert destinations",
        telemetry::alerts::try_all(&config, "phalanx notify test"),
    ));
    for (receiver, outcome) in &outcomes {
        terminal::say(&terminal::one_line(&match outcome {
            Ok(()) => format!("sent    {receiver}"),
            Err(why) => format!("FAILED  {receiver}: {why}"),
        }))?;
    }
    Ok(if outcomes.iter().all(|(_, outcome)| outcome.is_ok()) {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}
