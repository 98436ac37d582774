//! Warns about settings that have no effect, and explains why.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::bail;
use clap::{Arg, Command};
use error_help::Explanation;

use super::advice;
use super::value::{list, parsed, switch};
use super::{Origin, Setting, Settings, is_named};
use crate::arguments::values::{ip_address, listen_address};

const NO_TRACES: &str = "tracing is not supported; phalanx replay shows each step of a duty";
const TRUST_PER_BUILDER: &str = "trust is set per builder; see phalanx suggest builders";

/// Flags of Charon's `run` that Phalanx accepts and ignores, so that existing compose files still work.
pub(crate) const IGNORED: &[(&str, &str)] = &[
    ("p2p-disable-reuseport", "outgoing connections always use their own ports"),
    (
        "private-key-file-lock",
        "the slashing protection database is locked, which already keeps a second node out",
    ),
    ("manifest-file", "only the cluster lock is read; see --lock-file"),
    ("debug-address", "there is no debug endpoint; phalanx replay shows what a node did"),
    ("consensus-protocol", "only qbft is supported"),
    ("feature-set", "there are no feature sets"),
    ("feature-set-enable", "there are no feature sets"),
    ("feature-set-disable", "there are no feature sets"),
    ("loki-addresses", "collect logs with --log-format=logfmt instead"),
    ("loki-service", "collect logs with --log-format=logfmt instead"),
    ("otlp-address", NO_TRACES),
    ("otlp-service-name", NO_TRACES),
    ("otlp-headers", NO_TRACES),
    ("otlp-insecure", NO_TRACES),
    ("jaeger-address", NO_TRACES),
    ("jaeger-service", NO_TRACES),
    ("fetch-feerecipient-updates", "there is no central service; see phalanx fee-recipient"),
    ("publish-address", "there is no central service"),
    ("publish-timeout", "there is no central service"),
    ("graffiti-disable-client-append", "nothing is appended to the graffiti"),
    ("proc-directory", "phalanx check covers the node's requirements"),
    ("builder-max-execution-payment", TRUST_PER_BUILDER),
    ("proposer-config-builder-max-execution-payment", TRUST_PER_BUILDER),
    ("proposer-config-builder-urls", "use --builder-urls, or phalanx suggest builders"),
    ("proposer-config-builder-min-bid", "use --builder-min-bid"),
    ("proposer-config-builder-boost-factor", "use --builder-boost-factor"),
    (
        "proposer-config-gas-limit",
        "the gas limit is set for the whole cluster; see phalanx suggest fee-recipient",
    ),
    ("synthetic-block-proposals", "synthetic duties are not supported; see phalanx devnet"),
    ("simnet-slot-duration", "there is no simnet; see phalanx devnet"),
    ("simnet-validator-keys-dir", "there is no simnet; see phalanx devnet"),
    ("simnet-beacon-mock", "there is no simnet; see phalanx devnet"),
    ("simnet-beacon-mock-fuzz", "there is no simnet; see phalanx devnet"),
    ("simnet-validator-mock", "there is no simnet; see phalanx devnet"),
];

/// Flags of Charon's `create dkg` that Phalanx accepts and ignores, each with the reason.
const IGNORED_BY_DKG: &[(&str, &str)] = &[
    ("publish", "there is no central service; send the definition to the operators yourself"),
    ("publish-address", "there is no central service"),
    ("execution-client-rpc-endpoint", "wallets sign later; see phalanx cluster sign"),
];

/// Pairs `(setting, prerequisite)`, where the node setting has no effect unless the prerequisite is also set.
///
/// The settings that limit builder bids are deliberately not listed as needing `builder-api`. Even without it, this node may get bids from
/// builders that its peers have configured, or that the cluster has agreed on.
const NEEDS: [(&str, &str); 9] = [
    ("builder-urls", "builder-api"),
    ("validator-keys-password-file", "validator-keys-dir"),
    ("web3signer-ca-file", "web3signer-url"),
    ("web3signer-cert-file", "web3signer-url"),
    ("web3signer-key-file", "web3signer-url"),
    ("testnet-name", "testnet-fork-version"),
    ("testnet-chain-id", "testnet-fork-version"),
    ("testnet-genesis-timestamp", "testnet-fork-version"),
    ("testnet-capella-hard-fork", "testnet-fork-version"),
];

impl Settings {
    /// Returns the reason why the command ignores the flag `name`, or `None` if it is not an ignored flag. Such flags are accepted only for
    /// compatibility with Charon.
    pub(super) fn ignores(&self, name: &str) -> Option<&'static str> {
        let table = if self.is_one_of(&["create dkg"]) {
            IGNORED_BY_DKG
        } else if self.describes_node() {
            IGNORED
        } else {
            &[]
        };
        table.iter().find(|(ignored, _)| *ignored == name).map(|(_, why)| *why)
    }

    /// Handles a setting that the current command does not accept.
    ///
    /// A setting that no command knows stops a starting node if it is in a config file outside the node's directory. Elsewhere, such as in
    /// an environment variable, it gets a warning.
    ///
    /// A setting meant for another command is usually ignored silently, because all commands share the config files and variables. But
    /// commands that run or check the node, such as `run` and `up`, warn. A node could otherwise run for months while its operator believes
    /// that the setting applies.
    pub(super) fn report_unused(&mut self, setting: &Setting) -> anyhow::Result<()> {
        let name = setting.name.as_str();
        let origin = &setting.origin;
        let lacks_address = name.starts_with("p2p-") && self.flag(name).is_some() && !self.is_settled(name);
        let warning = match (self.ignores(name), command_with(&self.program, name)) {
            (Some(why), _) => format!("{setting} is ignored: {why}"),
            (_, None) if matches!(origin, Origin::LastStart(_)) && self.describes_node() => format!(
                "{setting} has no effect and will be dropped when the node starts: this version does not support --{name}. Set it \
                 again after you upgrade"
            ),
            _ if matches!(origin, Origin::LastStart(_)) => return Ok(()),
            _ if !self.describes_node() && origin.is_charons() => return Ok(()),
            (_, Some(_)) if !self.describes_node() && origin.node_file().is_some() && !lacks_address => {
                return Ok(());
            }
            _ if IGNORED.iter().any(|(ignored, _)| *ignored == name) => return Ok(()),
            (_, None) if matches!(origin, Origin::File(_)) && !self.can_skip_key(name, origin) => {
                bail!(
                    Explanation::new(format!("{origin}: unknown flag --{name}"))
                        .help(self.advice_for_unknown(name))
                )
            }
            (_, None) => {
                let advice = self.advice_for_unknown(name);
                self.report_mistake(
                    origin,
                    format!("{setting} has no effect: unknown flag --{name}. {advice}"),
                );
                return Ok(());
            }
            _ if self.flag(name).is_some() => {
                format!("{setting} has no effect here: pass --{name} on the command line")
            }
            (_, Some(other)) if self.describes_node() => {
                self.report_foreign(setting, &other);
                return Ok(());
            }
            _ => return Ok(()),
        };
        self.warn_once(warning);
        Ok(())
    }

    /// Warns that a setting has no effect on the current command, because the setting belongs to the subcommand `other`.
    ///
    /// A setting of `phalanx up` is only queued here, because it may still be needed to set up a cluster. `report_set_up_settings` later
    /// decides whether to warn about it.
    fn report_foreign(&mut self, setting: &Setting, other: &str) {
        let name = setting.name.as_str();
        if self.program.find_subcommand("up").is_some_and(|up| has_variable(up, name)) {
            self.set_up_settings.push(setting.clone());
            return;
        }

        let lookalike = advice::for_lookalike(name);
        let advice = lookalike.map_or_else(|| format!("Pass it to `{other}` instead"), str::to_owned);
        let warning = no_effect(setting, &advice);

        // A file outside the node's directory may be shared with the command that takes the setting.
        let may_be_shared = setting.origin.node_file().is_none() && has_variable(&self.program, name);
        if setting.origin.is_charons() || (may_be_shared && lookalike.is_none()) {
            self.warn_once(warning);
        } else {
            self.report_mistake(&setting.origin, warning);
        }
    }

    /// Warns the operator about settings that have no effect, because they apply only while `phalanx up` is setting up a new cluster.
    fn report_set_up_settings(&mut self) {
        let lock = self.path("lock-file").filter(|lock| lock.exists() && self.is_one_of(&["config check"]));
        if self.is_like_up && lock.is_none() {
            return;
        }

        for setting in std::mem::take(&mut self.set_up_settings) {
            // Packages pass the network at every start, and their operators cannot remove it.
            let is_network_variable =
                setting.name == "network" && matches!(setting.origin, Origin::Variable(_));
            if is_network_variable && lock.as_ref().is_some_and(|lock| is_on_network(lock, &setting)) {
                continue;
            }

            let lookalike = advice::for_lookalike(&setting.name);
            let advice = lookalike
                .unwrap_or("It only applies while `phalanx up` sets up a cluster, so remove it afterwards");
            let warning = no_effect(&setting, advice);
            if lookalike.is_some() && lock.is_some() && !setting.origin.is_charons() {
                self.report_mistake(&setting.origin, warning);
            } else {
                self.warn_once(warning);
            }
        }
    }

    fn warn_once(&mut self, warning: String) {
        if !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
    }

    /// Warns about an unknown or invalid setting that the command ignores. If it comes from a config file, also records it in `mistakes`,
    /// the list of lines that the operator should fix.
    ///
    /// Environment variables are not recorded there, because Docker Compose files and Kubernetes set unrelated ones that also start with
    /// `PHALANX_` or `CHARON_`.
    pub(super) fn report_mistake(&mut self, origin: &Origin, warning: String) {
        if origin.is_operators_file() && !self.mistakes.contains(&warning) {
            self.mistakes.push(warning.clone());
        }
        self.warn_once(warning);
    }

    /// In `config check`, warns about a config file line that a higher-priority source overrides. Other commands do not warn, because
    /// overriding is the normal way to change one setting.
    pub(super) fn report_overridden(&mut self, setting: &Setting) {
        let is_default = self.package_defaults.contains(setting) || self.fleet_ports.contains(setting);
        if !self.is_one_of(&["config check"]) || !setting.origin.is_operators_file() || is_default {
            return;
        }
        let Some(flag) = self.flag(&setting.name) else { return };

        let mut value = setting.value.to_string_lossy().into_owned();
        if flag.get_value_delimiter().is_some() {
            value = list(flag, &value, false);
        }
        if value.is_empty() || value == self.joined(&setting.name) {
            return;
        }

        if let Err(why) = parsed(flag, value.as_ref()) {
            self.report_mistake(&setting.origin, format!("{setting} is ignored: {why}"));
        } else if let Some(winner) = self.given(&setting.name) {
            self.warnings.push(format!("{setting} is overridden by {winner}"));
        }
    }

    pub(super) fn warn_of_lone_settings(&mut self) {
        self.report_set_up_settings();
        for (name, needed) in NEEDS {
            let is_on = match self.get(needed) {
                Some(setting) => switch(&setting.value) != Some(false),
                // Without this setting, the node follows its peers.
                None => needed == "builder-api",
            };
            if is_on || !self.describes_node() {
                continue;
            }
            let Some(setting) = self.get(name).cloned() else { continue };
            self.warnings.push(format!("{setting} has no effect on the node without --{needed}"));
            if setting.origin.node_file().is_some() {
                self.remove(name);
            }
        }
        if self.describes_node()
            && self.get("no-validator-api").is_some_and(|it| switch(&it.value) == Some(true))
        {
            let given =
                ["vc-tls-cert-file", "validator-api-address"].into_iter().filter_map(|name| self.get(name));
            let unused: Vec<String> = given
                .filter(|it| !self.fleet_ports.contains(it) && !self.package_defaults.contains(it))
                .map(|it| format!("{it} has no effect with --no-validator-api"))
                .collect();
            self.warnings.extend(unused);
        }
        self.warnings.extend(self.unreachable_address());
    }

    /// Returns a warning if the node advertises an external address, but has no P2P listener that could receive connections to it. That is
    /// the case if it does not listen at all, or only on loopback or the other IP version.
    fn unreachable_address(&self) -> Option<String> {
        let external = self.get("p2p-external-ip").or(self.get("p2p-external-hostname"))?;
        let default =
            self.flag("p2p-tcp-address")?.get_default_values().iter().filter_map(|value| value.to_str());
        let given = self.joined("p2p-tcp-address");
        let mut listeners: Vec<_> = given.split(',').flat_map(listen_address).collect();
        if given.is_empty() {
            listeners.extend(default.flat_map(listen_address));
        }
        let Some(port) = listeners.first().map(SocketAddr::port) else {
            return Some(format!(
                "{external} advertises an address, but the node is not listening for peers: add --p2p-tcp-address"
            ));
        };
        let text = external.value.to_str()?;
        let ip = ip_address(text).ok().or_else(|| Some(listen_address(text).ok()?.ip()))?;
        let (version, all) = if ip.is_ipv4() { ("IPv4", "0.0.0.0") } else { ("IPv6", "[::]") };
        let is_reached = |listener: &SocketAddr| {
            listener.ip().is_unspecified()
                || listener.is_ipv4() == ip.is_ipv4() && (ip.is_loopback() || !listener.ip().is_loopback())
        };
        if listeners.iter().any(is_reached) {
            return None;
        }
        Some(format!(
            "{external} is an {version} address, but the node is not listening for external {version} connections. Unless a proxy \
             forwards them, add {all}:{port} to --p2p-tcp-address"
        ))
    }
}

fn no_effect(setting: &Setting, advice: &str) -> String {
    format!("{setting} has no effect on a running node. {advice}")
}

fn is_on_network(lock: &Path, network: &Setting) -> bool {
    let actual = store::cluster_files::load_lock(lock).ok().and_then(|lock| lock.definition.network());
    actual.is_some_and(|actual| network.value.eq_ignore_ascii_case(&*actual.name))
}

/// Returns true if the command or one of its subcommands accepts this setting from a `PHALANX_*` environment variable or a config file.
fn has_variable(command: &Command, name: &str) -> bool {
    let variable = format!("PHALANX_{}", name.to_uppercase().replace('-', "_"));
    let is_it = |flag: &Arg| flag.get_env().is_some_and(|env| *env == *variable || is_named(flag, name));
    command.get_arguments().any(is_it) || command.get_subcommands().any(|inner| has_variable(inner, name))
}

/// Returns the name of the first command that has a flag or an environment variable with this name.
fn command_with(command: &Command, name: &str) -> Option<String> {
    let variable = format!("PHALANX_{}", name.to_uppercase().replace('-', "_"));
    if command.get_arguments().any(|flag| is_named(flag, name) || flag.get_env() == Some(variable.as_ref())) {
        return Some(command.get_name().to_owned());
    }
    let inner = command.get_subcommands().find_map(|inner| command_with(inner, name))?;
    Some(format!("{} {inner}", command.get_name()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The flags of `charon run` in v1.11, and those that 2.0 adds.
    const OF_CHARON: &str = "beacon-node-endpoints beacon-node-headers beacon-node-submit-timeout beacon-node-timeout \
        builder-api consensus-protocol debug-address execution-client-rpc-endpoint fallback-beacon-node-endpoints \
        feature-set feature-set-disable feature-set-enable fetch-feerecipient-updates graffiti \
        graffiti-disable-client-append jaeger-address jaeger-service lock-file log-color log-format log-level \
        log-output-path loki-addresses loki-service manifest-file monitoring-address nickname no-verify otlp-address \
        otlp-headers otlp-insecure otlp-service-name overrides-file p2p-disable-reuseport p2p-external-hostname \
        p2p-external-ip p2p-relays p2p-tcp-address p2p-udp-address private-key-file private-key-file-lock \
        proc-directory publish-address publish-timeout simnet-beacon-mock simnet-beacon-mock-fuzz \
        simnet-slot-duration simnet-validator-keys-dir simnet-validator-mock synthetic-block-proposals \
        testnet-capella-hard-fork testnet-chain-id testnet-fork-version testnet-genesis-timestamp testnet-name \
        validator-api-address vc-tls-cert-file vc-tls-key-file \
        builder-boost-factor builder-max-execution-payment builder-min-bid builder-urls proposer-config-file";

    #[test]
    fn every_flag_of_charons_run_is_taken_or_ignored_with_a_word() {
        let command = Settings::new().program;
        let run = command.find_subcommand("run").expect("there is such a command");
        for flag in OF_CHARON.split_whitespace() {
            let argument = run.get_arguments().find(|argument| argument.get_long() == Some(flag));
            let ignored = IGNORED.iter().find(|(name, _)| *name == flag);
            let works = argument.is_some_and(|argument| argument.get_env().is_some());
            assert!(works != ignored.is_some(), "--{flag} works, or is ignored with a reason");
        }
    }
}
