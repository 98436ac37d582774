//! `phalanx check`.

use std::process::ExitCode;

use cluster::words::count;
use setup::check::{Confinement, Finding, Verdict};

use crate::arguments::Check;
use crate::environment::runtime;
use crate::settings::Settings;
use crate::terminal;

/// A node waits for a slow beacon node, so the check gives it a slot of mainnet too.
const PATIENCE: std::time::Duration = std::time::Duration::from_secs(12);

/// Examines everything that the node needs. The exit code is 0 if nothing is wrong.
pub(crate) fn check(arguments: Check, settings: &Settings) -> anyhow::Result<ExitCode> {
    let node = &arguments.run.node;
    let has_yet_to_join = settings.given("lock-file").or(settings.given("private-key-file")).is_none()
        && matches!(node.lock_file.try_exists(), Ok(false))
        && !node.data_dir.join(store::names::CONFIGURATION).exists();
    let config = super::run::config(&arguments.run, telemetry::logging::Counters::default())?;
    let config = of_node(config, arguments.uplink_mbit);
    let runtime = runtime()?;
    let findings = if has_yet_to_join {
        runtime
            .block_on(terminal::waiting_for("the beacon nodes", setup::check::check_before_joining(&config)))
    } else {
        let exit_files = super::exit::record::check_exit_files(node, arguments.run.beacon.endpoints());
        let both = async { tokio::join!(setup::check::check(&config), exit_files) };
        let (mut findings, exit_files) =
            runtime.block_on(terminal::waiting_for("beacon nodes, signers or peers", both));
        findings.extend(exit_files);
        findings
    };
    match arguments.json {
        true => terminal::say(&serde_json::to_string_pretty(&findings)?)?,
        false => terminal::say(&page(&findings))?,
    }
    let is_wrong = findings.iter().any(|finding| finding.verdict > Verdict::Poor);
    Ok(if is_wrong { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

/// How a start with this configuration would go.
fn confinement(config: &node::Config) -> Confinement {
    match node::UnconfinedReason::of(config) {
        Ok(None) => Confinement::Confined { is_as_root: node::is_confined_as_root(&config.data) },
        Ok(Some(open)) => {
            let is_meant = open.is_temporary() || open == node::UnconfinedReason::Setting;
            Confinement::Open { why: open.to_string(), is_meant }
        }
        Err(error) => Confinement::Refused(error.to_string()),
    }
}

/// What is examined of a node with this configuration.
fn of_node(config: node::Config, uplink_mbit: Option<u32>) -> setup::check::Config {
    let builder_api = config.takes_builders();
    setup::check::Config {
        confinement: confinement(&config),
        files: config.membership(),
        overrides_file: config.overrides_file,
        beacon_node_endpoints: config.beacon_node_endpoints,
        fallback_beacon_node_endpoints: config.fallback_beacon_node_endpoints,
        spare_beacon_node_endpoints: config.spare_beacon_node_endpoints,
        beacon_node_headers: config.beacon_node_headers,
        beacon_node_timeout: config.beacon_node_timeout.unwrap_or(PATIENCE),
        validator_keys_dir: config.validator_keys_dir,
        validator_keys_passphrase: config.validator_keys_passphrase,
        remote_signers: config.remote_signers,
        monitoring_address: config.monitoring_address,
        p2p_tcp_addresses: config.p2p_tcp_addresses,
        p2p_udp_addresses: config.p2p_udp_addresses,
        p2p_peers: config.p2p_peers,
        builder_api,
        own_builders: config.own_builders,
        execution_node: config.execution_node,
        peer_names: config.peer_names,
        uplink_mbit,
    }
}

/// The verdict, what is good, and last what needs a hand: there it does not scroll away.
fn page(findings: &[Finding]) -> String {
    let graded = |verdict| findings.iter().filter(move |finding| finding.verdict == verdict);
    let (faults, warnings) =
        (graded(Verdict::Wrong).count(), count(graded(Verdict::Poor).count(), "warning"));
    let title = match findings.iter().map(|finding| finding.verdict).max() {
        Some(Verdict::Wrong) => format!("Something is wrong: {} and {warnings}", count(faults, "fault")),
        Some(Verdict::Starting) => format!("The node is starting: no fault and {warnings}"),
        Some(Verdict::Poor) => format!("{warnings} below can cost duties or money"),
        Some(Verdict::Good) | None => "All is well".to_owned(),
    };
    let parts = [Verdict::Good, Verdict::Poor, Verdict::Starting, Verdict::Wrong]
        .map(|verdict| graded(verdict).map(line).collect::<Vec<_>>().join("\n"));
    [title].into_iter().chain(parts).filter(|part| !part.is_empty()).collect::<Vec<_>>().join("\n\n")
}

fn line(Finding { subject, verdict, text, .. }: &Finding) -> String {
    let verdict = match verdict {
        Verdict::Good => "good ",
        Verdict::Poor => "poor ",
        Verdict::Starting => "wait ",
        Verdict::Wrong => "WRONG",
    };
    terminal::one_line(&format!("{verdict}  {subject}: {text}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_verdict_comes_first_and_the_problems_last() {
        let findings = [
            ("clock", Verdict::Wrong),
            ("port", Verdict::Poor),
            ("disk", Verdict::Good),
            ("spec", Verdict::Good),
        ]
        .map(|(subject, verdict)| Finding {
            gloas_gap: None,
            subject: subject.to_owned(),
            verdict,
            text: "seen".to_owned(),
        });
        assert_eq!(
            page(&findings),
            "Something is wrong: 1 fault and 1 warning

good   disk: seen
good   spec: seen

poor   port: seen

WRONG  clock: seen"
        );
        assert!(page(&findings[1..]).starts_with("1 warning below can cost duties or money\n"));
        assert_eq!(page(&findings[3..]), "All is well\n\ngood   spec: seen");
    }
}
