//! Flags of the alerts, and of `phalanx notify`.

use anyhow::ensure;
use clap::{Args, Subcommand};
use telemetry::alerts::{self, MOST_RECEIVERS, Receiver};
use url::Url;

use super::secret::{Readable, Secret};
use super::shared::NodeFiles;
use super::values::{bare, service};

#[derive(Debug, Subcommand)]
pub(crate) enum Notify {
    /// Send a message to each receiver of alerts, and one heartbeat
    ///
    /// Without flags it takes the node's settings. The exit code is 1 if one of them fails.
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
    /// Where alerts go: a topic of ntfy, a bot of Telegram, or a webhook of Discord, Slack or your own. May be repeated
    #[arg(long, env = "PHALANX_NOTIFY", value_name = "URL", value_delimiter = ',', help_heading = "Alerts")]
    notify: Vec<Secret<Receiver>>,
    /// An address that is requested once a minute while the node works, for a service that alerts when that stops. May be repeated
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
                "{flag} names {given} addresses, and {MOST_RECEIVERS} are the most"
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
