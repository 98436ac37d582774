//! The command-line flags that set where a node sends its alerts and heartbeats, and the arguments of `phalanx notify`.

use anyhow::ensure;
use clap::{Args, Subcommand};
use telemetry::alerts::{self, MOST_RECEIVERS, Receiver};
use url::Url;

use super::secret::{Readable, Secret};
use super::shared::NodeFiles;
use super::values::{bare, service};

#[derive(Debug, Subcommand)]
pub(crate) enum Notify {
    /// Send a test message to each alert destination, and one heartbeat
    ///
    /// Uses the node's settings unless you pass flags. Exits with code 1 if any delivery fails.
    Test(NotifyTest),
}

#[derive(Debug, Args)]
pub(crate) struct NotifyTest {
    #[command(flatten)]
    pub(crate) node: NodeFiles,
    #[command(flatten)]
    pub(crate) alerts: AlertFlags,
}

#[derive(Debug, Args)]
pub(crate) struct AlertFlags {
    /// Alert destination: an ntfy topic, a Telegram bot, or a Discord, Slack or custom webhook. Can be repeated
    #[arg(long, env = "PHALANX_NOTIFY", value_name = "URL", value_delimiter = ',', help_heading = "Alerts")]
    notify: Vec<Secret<Receiver>>,
    /// URL to ping once a minute while the node is healthy, for a service that alerts you when the pings stop. Can be repeated
    #[arg(
        long,
        env = "PHALANX_HEARTBEAT",
        value_name = "URL",
        value_delimiter = ',',
        help_heading = "Alerts"
    )]
    heartbeat: Vec<Secret<Url>>,
}

impl AlertFlags {
    pub(crate) fn config(&self) -> anyhow::Result<alerts::Config> {
        let receivers = Secret::all(self.notify.clone());
        let heartbeats = Secret::all(self.heartbeat.clone());
        for (flag, given) in [("--notify", receivers.len()), ("--heartbeat", heartbeats.len())] {
            ensure!(
                given <= MOST_RECEIVERS,
                "{flag} has {given} addresses, but the limit is {MOST_RECEIVERS}"
            );
        }
        Ok(alerts::Config { receivers, heartbeats })
    }
}

impl Readable for Receiver {
    fn read(text: &str) -> Result<Receiver, String> {
        let text = bare(text);
        let (name, address) =
            text.split_at(text.split("://").next().and_then(|start| start.find('+')).map_or(0, |at| at + 1));
        format!("{name}{}", service(address)?).parse()
    }
}
