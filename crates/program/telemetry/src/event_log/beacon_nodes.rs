//! Logs one line for each change in a beacon node's condition, in whether the beacon nodes agree on the chain, and in the cluster's
//! exposure to a bug in a single client.

use std::time::Duration;

use cluster::words::duration;
use diagnosis::{Observations, beacon_nodes};
use duty::beacon_nodes::{Condition, EndpointDetail, Exposure, Harm, Overview, Side};
use parking_lot::Mutex;
use qbft::PeerIndex;

/// The maximum length of a logged client name, which is untrusted text from the beacon node.
const CLIENT_CHARACTERS: usize = 32;

/// Logs the first contact with a beacon node. `url` has no credentials. `client` is a name, or a version string that begins with one.
pub fn log_beacon_node_connected(url: &str, client: Option<&str>, synced: bool) {
    let name = client.and_then(|client| client.trim().split('/').next()).filter(|name| !name.is_empty());
    let client = name.map(|name| String::from_iter(name.chars().take(CLIENT_CHARACTERS)));
    tracing::info!(topic = "beacon", %url, client, synced, "Connected to beacon node");
}

/// Logs the new condition of one of this node's beacon nodes. `problem` describes its latest failed request and how to fix it. If the
/// beacon node has recovered, `lasted` is how long it was unhealthy.
pub fn log_beacon_node(
    endpoint: &str,
    condition: Condition,
    detail: Option<&EndpointDetail>,
    problem: Option<&str>,
    lasted: Option<Duration>,
) {
    let words = beacon_nodes::condition(condition);
    let text = beacon_nodes::next_step(condition).map(|step| step.to_string());
    let condition = condition.name();
    if text.is_none() {
        let after = lasted.map(|lasted| duration(lasted.as_secs()));
        return tracing::info!(topic = "beacon", endpoint, condition, after, "Beacon node is {words}");
    }
    let slots_behind = detail.map(|detail| detail.slots_behind).filter(|slots| *slots > 0);
    tracing::warn!(
        topic = "beacon",
        endpoint,
        condition,
        slots_behind,
        problem,
        text,
        "Beacon node is {words}"
    );
}

pub fn log_lasting_problem(endpoint: &str, condition: Condition, lasted: Duration) {
    let words = beacon_nodes::condition(condition);
    let text = beacon_nodes::next_step(condition).map(|step| step.to_string());
    let condition = condition.name();
    let minutes = lasted.as_secs() / 60;
    tracing::warn!(topic = "beacon", endpoint, condition, minutes, text, "Beacon node is still {words}");
}

pub(super) fn log_split(sides: &[Side], status: &Mutex<Observations>, name: impl Fn(PeerIndex) -> String) {
    if sides.is_empty() {
        return tracing::info!(topic = "beacon", "Beacon nodes agree on the chain again");
    }
    let text = beacon_nodes::split(&Overview { split: sides.to_vec(), ..latest(status) }, name).join(" ");
    tracing::error!(topic = "beacon", text, "Beacon nodes disagree on the chain");
}

pub(super) fn log_exposure(
    exposure: &Exposure,
    status: &Mutex<Observations>,
    name: impl Fn(PeerIndex) -> String,
) {
    let text =
        beacon_nodes::exposure(&Overview { exposure: exposure.clone(), ..latest(status) }, name).join(" ");
    if exposure.lacks_second_client || exposure.harm() == Harm::WrongFork {
        tracing::warn!(topic = "beacon", text, "Client diversity is too low");
    } else {
        tracing::info!(topic = "beacon", text, "Client diversity changed");
    }
}

fn latest(status: &Mutex<Observations>) -> Overview {
    status.lock().beacon_overview.as_deref().cloned().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use diagnosis::samples::{cluster, degraded, name};
    use duty::Time;

    use super::*;

    #[test]
    fn each_change_is_one_line_whose_level_says_how_bad_it_is() {
        let (status, file) =
            (Mutex::new(Observations::new(0, Time(0))), tempfile::NamedTempFile::new().expect("a file"));
        let (overview, stopped) = (degraded(), cluster(&["LHGE", "LHNM", "NBBU", "TKRH"], false));
        status.lock().beacon_overview = Some(overview.clone().into());
        let lines = tracing_subscriber::fmt().without_time().with_target(false).with_ansi(false);
        tracing::subscriber::with_default(lines.with_writer(file.reopen().expect("a file")).finish(), || {
            log_beacon_node_connected("one", Some("Lighthouse/v8.1.0/x86_64-linux"), true);
            log_beacon_node_connected("two", None, false);
            log_beacon_node("one", Condition::Behind, overview.local.first(), Some("timed out"), None);
            log_beacon_node("one", Condition::Healthy, overview.local.first(), Some("timed out"), None);
            log_split(&overview.split, &status, name);
            log_split(&[], &status, name);
            log_exposure(&overview.exposure, &status, name);
            log_exposure(&stopped.exposure, &status, name);
        });
        let text = std::fs::read_to_string(file.path()).expect("text").replace(['"', '\\'], "");
        let split = beacon_nodes::split(&overview, name).join(" ");
        let [wrong_fork, stop] =
            [overview, stopped].map(|overview| beacon_nodes::exposure(&overview, name).join(" "));
        assert_eq!(
            text.lines().map(str::trim).collect::<Vec<_>>(),
            [
                "INFO Connected to beacon node topic=beacon url=one client=Lighthouse synced=true",
                "INFO Connected to beacon node topic=beacon url=two synced=false",
                "WARN Beacon node is behind the chain topic=beacon endpoint=one condition=behind slots_behind=10 problem=timed out \
                 text=Check its execution client and peer count, even if it reports being synced.",
                "INFO Beacon node is healthy topic=beacon endpoint=one condition=healthy",
                &format!("ERROR Beacon nodes disagree on the chain topic=beacon text={split}"),
                "INFO Beacon nodes agree on the chain again topic=beacon",
                &format!("WARN Client diversity is too low topic=beacon text={wrong_fork}"),
                &format!("INFO Client diversity changed topic=beacon text={stop}"),
            ]
        );
    }
}
