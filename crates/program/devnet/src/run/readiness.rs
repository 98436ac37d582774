//! Waits at the start of a devnet run until every node reports that it is ready and every validator client has fetched its duties.

use std::time::Duration;

use diagnosis::Readiness;
use mockchain::Clock;

use super::nodes::Nodes;
use crate::Error;
use crate::vc::ValidatorClient;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long to wait for readiness on a chain that is already past genesis.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Waits until every node is ready and every validator client has its duties. Gives up at genesis if `until_genesis` is set, and otherwise
/// after a minute.
///
/// # Errors
/// A node exited, or is not ready in time.
pub async fn wait(
    nodes: &mut Nodes,
    clients: &[ValidatorClient],
    clock: &Clock,
    until_genesis: bool,
) -> Result<(), Error> {
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let http = reqwest::Client::builder().no_proxy().timeout(Duration::from_secs(2)).build();
    let http = http.expect("a client without certificates of its own");
    let begun_ns = clock.now_ns();
    loop {
        nodes.detect_exits(&mut |_| {});
        if let Some(problem) = nodes.problems().first() {
            return Err(Error::NotReady(problem.clone()));
        }
        let Some((node, why)) = unready(nodes, clients, &http).await else { return Ok(()) };
        let now_ns = clock.now_ns();
        let waited = Duration::from_nanos(now_ns.saturating_sub(begun_ns).max(0).unsigned_abs());
        if if until_genesis { now_ns >= 0 } else { waited > TIMEOUT } {
            let last = nodes.last_log_line(node);
            return Err(Error::NotReady(format!("node {node} is not ready: {why}. Last log output: {last}")));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns the first node that is not ready, with the reason.
async fn unready(
    nodes: &Nodes,
    clients: &[ValidatorClient],
    http: &reqwest::Client,
) -> Option<(usize, String)> {
    // Of a foreign node it is enough that its validator client has its duties.
    for (node, monitor) in nodes.monitors().into_iter().filter(|(node, _)| !nodes.is_foreign(*node)) {
        let ready = monitor.join("readyz").expect("a path joins");
        match http.get(ready).send().await {
            Err(why) => return Some((node, why.to_string())),
            Ok(response) if !response.status().is_success() => {
                let why = response.text().await.unwrap_or_default();
                // The only beacon node of a test chain has no peers, which is no reason to wait.
                if why != Readiness::BeaconNodeAlone.text() {
                    return Some((node, why));
                }
            }
            Ok(_) => {}
        }
    }
    let silent = clients.iter().position(|client| !client.is_ready());
    silent.map(|node| (node, "its validator client found no duties".to_owned()))
}
