//! The `phalanx run` flags for using several beacon nodes, and the checks that these flags are consistent with each other.

use anyhow::{Context, ensure};
use clap::Args;
use duty::beacon_nodes::{BeaconRules, ClientCode, Clients, Layer};
use url::Url;

use super::secret::Secret;
use super::values::item;
use super::{Run, protections};

#[derive(Debug, Args)]
#[command(next_help_heading = "Beacon node")]
pub(crate) struct SeveralBeaconNodes {
    /// Number of beacon nodes that must agree on an attestation's source and target, even while others are down [default: a majority of
    /// those that respond]
    #[arg(long, env = "PHALANX_BEACON_NODE_QUORUM", group = protections::OFF_AT_1, value_name = "N")]
    beacon_node_quorum: Option<usize>,
    /// Only accept a source and target if two different consensus clients and two different execution clients agree on them, on this node
    /// or its peers
    #[arg(long, env = "PHALANX_TWO_CLIENT_RULE", group = protections::OFF_AT_0, num_args = 0..=1, default_value = "false", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    two_client_rule: bool,
    /// Clients behind each beacon node, in order, with fallbacks and spares last, for example lighthouse+geth,teku+besu. Any name can be
    /// omitted [default: as reported by the beacon nodes]
    #[arg(long, env = "PHALANX_BEACON_NODE_CLIENTS", value_parser = item::<String>, value_delimiter = ',', value_name = "CONSENSUS+EXECUTION")]
    beacon_node_clients: Vec<String>,
}

/// The beacon nodes that this node is configured to use, without duplicates.
#[derive(Default)]
pub(crate) struct ChosenBeaconNodes {
    pub(crate) main: Vec<Url>,
    pub(crate) fallbacks: Vec<Url>,
    pub(crate) spares: Vec<Url>,
    /// The consensus and execution clients behind each beacon node. There is one entry per URL: first for `main`, then for `fallbacks`,
    /// then for `spares` (rate-limited beacon nodes, which are only queried while no other is healthy).
    pub(crate) clients: Vec<Clients>,
    pub(crate) quorum: Option<u8>,
    pub(crate) two_clients: bool,
}

impl Run {
    /// Validates the beacon node flags. A duplicate URL is dropped with a warning, because that beacon node would be counted twice.
    pub(crate) fn beacon_nodes(&self) -> anyhow::Result<ChosenBeaconNodes> {
        let flags = &self.several_beacon_nodes;
        let mut chosen =
            ChosenBeaconNodes { two_clients: flags.two_client_rule, ..ChosenBeaconNodes::default() };
        let lists = [
            ("--beacon-node-endpoints", &self.beacon.beacon_node_endpoints, &mut chosen.main),
            (
                "--fallback-beacon-node-endpoints",
                &self.beacon.fallback_beacon_node_endpoints,
                &mut chosen.fallbacks,
            ),
            ("--spare-beacon-node-endpoints", &self.beacon.spare_beacon_node_endpoints, &mut chosen.spares),
        ];
        let names = flags.beacon_node_clients.len();
        let given = lists.iter().map(|list| list.1.len()).sum::<usize>();
        ensure!(
            names <= given,
            "--beacon-node-clients has more entries ({names}) than there are beacon nodes ({given})"
        );
        let mut names = flags.beacon_node_clients.iter();
        let mut addresses = Vec::new();
        for (flag, urls, kept) in lists {
            for (number, Secret(url)) in (1..).zip(urls) {
                let clients = names.next().map_or(Ok(Clients::default()), |names| clients(names))?;
                let address = url.as_str().trim_end_matches('/');
                if let Some(first) = addresses.iter().position(|known| *known == address) {
                    tracing::warn!(
                        topic = "cmd",
                        "Ignoring duplicate beacon node: address {number} in {flag}"
                    );
                    chosen.clients[first] = chosen.clients[first].or(clients);
                    continue;
                }
                let most = BeaconRules::MOST;
                ensure!(
                    addresses.len() < most,
                    "{flag}: at most {most} beacon nodes are supported, including fallbacks and spares"
                );
                addresses.push(address);
                kept.push(url.clone());
                chosen.clients.push(clients);
            }
        }
        if let Some(quorum) = flags.beacon_node_quorum {
            let count = addresses.len();
            ensure!(
                (1..=count).contains(&quorum),
                "--beacon-node-quorum is {quorum}, but must be between 1 and the number of distinct beacon nodes ({count})"
            );
            chosen.quorum = u8::try_from(quorum).ok();
        }
        Ok(chosen)
    }
}

/// Parses a consensus and an execution client name: `lighthouse+geth`, `lighthouse`, `+geth` or an empty string.
fn clients(text: &str) -> anyhow::Result<Clients> {
    let (consensus, execution) = text.split_once('+').unwrap_or((text, ""));
    let code = |layer, kind: &str, name: &str| {
        let unknown = || {
            let known: Vec<String> =
                ClientCode::known(layer).iter().map(|code| code.to_string().to_lowercase()).collect();
            format!(
                "--beacon-node-clients: unknown {kind} client {name:?}. Known clients: {}",
                known.join(", ")
            )
        };
        if name.trim().is_empty() {
            return Ok(None);
        }
        ClientCode::named(layer, name).with_context(unknown).map(Some)
    };
    Ok(Clients {
        consensus: code(Layer::Consensus, "consensus", consensus)?,
        execution: code(Layer::Execution, "execution", execution)?,
    })
}

#[cfg(test)]
mod tests {
    use clap::FromArgMatches;

    use super::*;

    const TWO: &str = "--beacon-node-endpoints=http://a.example,http://b.example/key";

    fn chosen(flags: &[&str]) -> Result<ChosenBeaconNodes, String> {
        let command = Run::augment_args(clap::Command::new("run"));
        let matches = command.try_get_matches_from(["run"].iter().chain(flags)).expect("the flags are known");
        Run::from_arg_matches(&matches).expect("they parse").beacon_nodes().map_err(|error| error.to_string())
    }

    fn names(chosen: &ChosenBeaconNodes) -> Vec<String> {
        let name = |code: Option<ClientCode>| code.map(|code| code.to_string()).unwrap_or_default();
        chosen
            .clients
            .iter()
            .map(|clients| format!("{}+{}", name(clients.consensus), name(clients.execution)))
            .collect()
    }

    #[test]
    fn clients_are_named_by_position_and_any_may_be_left_out() {
        let flags = [
            TWO,
            "--spare-beacon-node-endpoints=http://d.example,http://e.example",
            "--fallback-beacon-node-endpoints=http://c.example",
            "--beacon-node-clients=Lighthouse+geth,,teku,+besu",
            "--beacon-node-quorum=5",
            "--two-client-rule",
        ];
        let all = chosen(&flags).expect("valid flags");
        assert_eq!(names(&all), ["Lighthouse+Geth", "+", "Teku+", "+Besu", "+"]);
        assert_eq!((all.main.len(), all.fallbacks.len(), all.spares.len()), (2, 1, 2));
        assert_eq!((all.quorum, all.two_clients), (Some(5), true));
        let plain = chosen(&[TWO]).expect("valid flags");
        assert_eq!((plain.quorum, plain.two_clients), (None, false));
    }

    #[test]
    fn a_repeated_address_has_one_vote_and_shifts_no_name() {
        let again = "--fallback-beacon-node-endpoints=http://B.example:80/key/,http://c.example";
        let all = chosen(&[TWO, again, "--beacon-node-clients=teku,prysm,+reth,nimbus"]).expect("it starts");
        assert_eq!(names(&all), ["Teku+", "Prysm+Reth", "Nimbus+"]);
        assert_eq!(all.fallbacks.iter().map(Url::as_str).collect::<Vec<_>>(), ["http://c.example/"]);
        assert!(chosen(&[TWO, again, "--beacon-node-quorum=4"]).is_err());
    }

    #[test]
    fn flags_that_cannot_be_met_are_refused_with_what_would_do() {
        let spares = |count: usize| {
            let urls: Vec<String> = (0..count).map(|number| format!("http://{number}.example")).collect();
            format!("--spare-beacon-node-endpoints={}", urls.join(","))
        };
        assert!(chosen(&[TWO, &spares(62)]).is_ok());
        for (flag, words) in [
            (
                "--beacon-node-quorum=0",
                "is 0, but must be between 1 and the number of distinct beacon nodes (2)",
            ),
            ("--beacon-node-quorum=3", "is 3, but must be between 1"),
            (
                "--beacon-node-clients=geth",
                "unknown consensus client \"geth\". Known clients: lighthouse, teku, ",
            ),
            (
                "--beacon-node-clients=teku+teku",
                "unknown execution client \"teku\". Known clients: nethermind, ",
            ),
            ("--beacon-node-clients=teku,teku,teku", "has more entries (3)"),
            (&spares(63), "at most 64 beacon nodes"),
        ] {
            let error = chosen(&[TWO, flag]).err().expect(flag);
            assert!(error.contains(words), "{error}");
        }
    }
}
