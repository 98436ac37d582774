//! Runs a relay for a devnet whose nodes do not all know each other's addresses.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use tokio::process::{Child, Command};
use url::Url;

use super::{Options, nodes, ports};
use crate::Error;

/// How long to wait for the relay to start responding.
const TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A running `phalanx relay`. Killed when dropped.
pub(super) struct Relay {
    url: Url,
    pub(super) address: SocketAddr,
    /// The relay's libp2p peer ID.
    pub(super) identity: String,
    _process: Child,
}

impl Relay {
    /// Starts a relay and waits until it responds.
    ///
    /// # Errors
    /// There is no free port, or the program does not start.
    pub(super) async fn start(options: &Options, cluster: &Path) -> Result<Relay, Error> {
        let addresses = ports::free(2)?;
        let directory = cluster.join("relay");
        let failed = |why| Error::File { path: directory.clone(), why };
        std::fs::create_dir_all(&directory).map_err(failed)?;
        let log = nodes::open_log(&directory.join("relay.log"))?;
        let errors = log.try_clone().map_err(failed)?;
        let mut command = Command::new(&options.node_program);
        command.arg("relay").arg("--data-dir").arg(&directory);
        command.arg("--p2p-tcp-address").arg(addresses[0].to_string());
        command.arg("--http-address").arg(addresses[1].to_string());
        command.args(["--log-level", &options.log_level]);
        command.stdin(Stdio::null()).stdout(log).stderr(errors);
        nodes::isolate(&mut command);
        let spawned = command.spawn();
        let process = spawned.map_err(|why| Error::Spawn { program: options.node_program.clone(), why })?;
        let url = nodes::url(addresses[1]);
        let http = reqwest::Client::builder().no_proxy().timeout(Duration::from_secs(2)).build();
        let http = http.expect("a client without certificates of its own");
        let identity = async || {
            let listed = http.get(url.clone()).send().await.ok()?.bytes().await.ok()?;
            let listed: Vec<String> = serde_json::from_slice(&listed).ok()?;
            Some(listed.first()?.rsplit_once("/p2p/")?.1.to_owned())
        };
        let responded = async {
            loop {
                match identity().await {
                    Some(identity) => return identity,
                    None => tokio::time::sleep(POLL_INTERVAL).await,
                }
            }
        };
        let log = directory.join("relay.log");
        let silent = |_| Error::NotReady(format!("the relay is not responding, see {}", log.display()));
        let identity = tokio::time::timeout(TIMEOUT, responded).await.map_err(silent)?;
        Ok(Relay { url, address: addresses[0], identity, _process: process })
    }

    pub(super) fn url(&self) -> Url {
        self.url.clone()
    }
}
