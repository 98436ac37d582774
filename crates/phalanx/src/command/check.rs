//! `phalanx check`: tests everything that the node needs, and reports the problems.

mod screen;
#[cfg(test)]
mod snapshots;

use std::process::ExitCode;

use diagnosis::findings::{of_lido_fees, of_proposer_config};
use diagnosis::probes::member::Confinement;
use diagnosis::status::{Finding, Level, Subject};
use serde::Serialize;

use crate::arguments::Check;
use crate::command::lido::Payouts;
use crate::environment::runtime;
use crate::settings::Settings;
use crate::terminal;

/// The timeout for beacon node requests, one mainnet slot. A running node waits for a slow beacon node, so the check does too.
const TIMEOUT: std::time::Duration = std::time::Duration::from_secs(12);

/// Runs `phalanx check`, which tests what the node depends on, such as the machine, beacon nodes, files, signers and peers. Prints the
/// findings.
///
/// The exit code is 1 if any finding is a failure (`Level::Wrong`). Warnings alone give exit code 0.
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

    if arguments.json {
        crate::json::set_verbatim(json(&findings, &crate::json::warnings())?);
    } else {
        terminal::say(&screen::screen(&findings, arguments.verbose))?;
    }
    let is_wrong = findings.iter().any(|finding| finding.level == Level::Wrong);
    Ok(if is_wrong { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

/// Determines whether a node started with this configuration would be sandboxed.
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
        beacon_node_timeout: config.beacon_node_timeout.unwrap_or(TIMEOUT),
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

/// The output is a list, so the command's `warnings`, such as that of a misspelt setting, become entries too.
fn json(findings: &[Finding], warnings: &[String]) -> serde_json::Result<String> {
    #[derive(Serialize)]
    struct Entry<'a> {
        subject: &'a str,
        verdict: Level,
        text: &'a str,
        /// The end of `text` that says what to do.
        #[serde(skip_serializing_if = "str::is_empty")]
        step: &'a str,
    }

    let entries = findings.iter().map(|it| Entry {
        subject: &it.title,
        verdict: it.level,
        text: &it.help,
        step: &it.step,
    });
    let warnings =
        warnings.iter().map(|text| Entry { subject: "settings", verdict: Level::Poor, text, step: "" });
    serde_json::to_string_pretty(&warnings.chain(entries).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_has_a_subject_a_verdict_and_a_text() {
        let (title, help) = ("clock".to_owned(), "seen".to_owned());
        assert_eq!(
            json(&[Finding { title, level: Level::Wrong, help, ..Finding::default() }], &[]).expect("JSON"),
            "[\n  {\n    \"subject\": \"clock\",\n    \"verdict\": \"wrong\",\n    \"text\": \"seen\"\n  }\n]"
        );
    }
}
