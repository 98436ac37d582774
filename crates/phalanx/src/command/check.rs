//! `phalanx check`.

use std::collections::BTreeMap;
use std::process::ExitCode;

use cluster::words::count;
use diagnosis::findings::{of_lido_fees, of_proposer_config};
use diagnosis::probes::member::Confinement;
use diagnosis::status::{Finding, Level, Subject};
use serde::Serialize;

use crate::arguments::Check;
use crate::command::lido::Payouts;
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
    let proposer_config = node::check_proposer_config(&config);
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
        if !findings.iter().any(|finding| finding.key == Subject::ProposerConfig) {
            findings.extend(proposer_config.map(|problem| of_proposer_config(&problem.cause, &problem.help)));
        }
        if !findings.iter().any(|finding| finding.key == Subject::LidoFees)
            && let Ok(lock) = store::cluster_files::load_lock(&node.lock_file)
        {
            let payouts = Payouts::read(&lock, &node.lock_file, &config.overrides_file);
            findings.extend(payouts.wrong_fees().as_ref().map(of_lido_fees));
        }
        findings
    };

    terminal::say(&if arguments.json { json(&findings)? } else { page(&findings) })?;
    let is_wrong = findings.iter().any(|finding| finding.level == Level::Wrong);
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
        doppelganger_epochs: config.doppelganger_epochs,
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

fn json(findings: &[Finding]) -> serde_json::Result<String> {
    #[derive(Serialize)]
    struct Entry<'a> {
        subject: &'a str,
        verdict: Level,
        text: &'a str,
    }

    let entries = findings.iter().map(|it| Entry { subject: &it.title, verdict: it.level, text: &it.remedy });
    serde_json::to_string_pretty(&entries.collect::<Vec<_>>())
}

/// The parts of the page. What needs a hand comes last, where it does not scroll away.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Section {
    Good,
    Untested,
    Poor,
    Starting,
    Wrong,
}

impl Section {
    fn of(finding: &Finding) -> Section {
        match (finding.key, finding.level) {
            (Subject::Untested, _) => Section::Untested,
            (Subject::Starting, _) => Section::Starting,
            (_, Level::Good) => Section::Good,
            (_, Level::Poor) => Section::Poor,
            (_, Level::Wrong) => Section::Wrong,
        }
    }

    fn label(self) -> &'static str {
        match self {
            Section::Good => "good ",
            Section::Untested => "note ",
            Section::Poor => "poor ",
            Section::Starting => "wait ",
            Section::Wrong => "WRONG",
        }
    }
}

fn page(findings: &[Finding]) -> String {
    let mut sections: BTreeMap<Section, Vec<String>> = BTreeMap::new();
    for finding in findings {
        let section = Section::of(finding);
        let line = format!("{}  {}: {}", section.label(), finding.title, finding.remedy);
        sections.entry(section).or_default().push(terminal::one_line(&line));
    }

    let warnings = count(sections.get(&Section::Poor).map_or(0, Vec::len), "warning");
    let is_stopped = findings.iter().any(|finding| finding.key == Subject::Stopped);
    let title = match sections.last_key_value() {
        Some((Section::Wrong, faults)) => {
            format!("Something is wrong: {} and {warnings}", count(faults.len(), "fault"))
        }
        Some((Section::Starting, _)) => format!("The node is starting: no fault and {warnings}"),
        Some((Section::Poor, _)) if is_stopped => format!("The node is not running: {warnings} below"),
        Some((Section::Poor, _)) => format!("No fault, but {warnings} below"),
        Some((Section::Good | Section::Untested, _)) | None => "All is well".to_owned(),
    };

    let mut parts = vec![title];
    parts.extend(sections.values().map(|lines| lines.join("\n")));
    parts.join("\n\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_verdict_comes_first_and_the_problems_last() {
        let findings = [
            ("clock", Subject::Probe, Level::Wrong),
            ("port", Subject::Probe, Level::Poor),
            ("next block", Subject::Untested, Level::Good),
            ("disk", Subject::Probe, Level::Good),
            ("spec", Subject::Probe, Level::Good),
        ]
        .map(|(title, key, level)| Finding {
            title: title.to_owned(),
            key,
            level,
            remedy: "seen".to_owned(),
            ..Finding::default()
        });
        assert_eq!(
            page(&findings),
            "Something is wrong: 1 fault and 1 warning

good   disk: seen
good   spec: seen

note   next block: seen

poor   port: seen

WRONG  clock: seen"
        );
        assert!(page(&findings[1..]).starts_with("No fault, but 1 warning below\n"));
        assert!(page(&findings[2..]).starts_with("All is well\n"));
        let stopped = Finding { key: Subject::Stopped, ..findings[1].clone() };
        assert!(page(&[stopped]).starts_with("The node is not running: 1 warning below\n"));
        assert_eq!(
            json(&findings[..1]).expect("JSON"),
            "[\n  {\n    \"subject\": \"clock\",\n    \"verdict\": \"wrong\",\n    \"text\": \"seen\"\n  }\n]"
        );
    }
}
