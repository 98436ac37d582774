//! Findings from probing each beacon node individually, including the parts of block production that are safe to test.

use std::time::Duration;

use cluster::Network;
use cluster::words::count;
use eth::Spec;

use super::chain_views::ChainViews;
use super::running_node::RunningNode;
use crate::forks::{ForkDates, Gap, Grade, UnsupportedFork, announcement_missed};
use crate::status::{Finding, Level, Subject, Topic};
use crate::step::Step;
use crate::words::{Advice, listed, sentence};

/// A beacon node that lags by more than this many slots counts as syncing, even if it reports being synced.
const SYNCING_SLOTS: u64 = 32;

const SLOW_RESPONSE: Duration = Duration::from_millis(250);

#[derive(Default)]
pub struct BeaconNodes {
    /// The error from loading the chain configuration that the node has saved in its data directory. If this is set, no beacon node is
    /// queried.
    pub chain_file_error: Option<String>,
    /// The chain's configuration, if a beacon node reports it.
    pub spec: Option<Spec>,
    /// Each beacon node, in the configured order.
    pub endpoints: Vec<Endpoint>,
    pub views: ChainViews,
    /// The forks' requirements that the beacon nodes are not known to meet.
    pub fork_gaps: Vec<Gap>,
}

pub struct Endpoint {
    /// The beacon node's URL, with secrets removed.
    pub name: String,
    /// The beacon node's responses, or the error if it did not even return its chain configuration.
    pub responses: Result<Responses, String>,
}

/// One beacon node's responses to the test requests of `phalanx check`.
pub struct Responses {
    pub spec: Spec,
    /// The beacon node's self-reported health, or why the request failed.
    pub health: Result<Health, String>,
    /// The result of asking the beacon node for the current epoch's proposer duties. `Err` says why the request failed.
    pub lists_proposers: Result<(), String>,
    /// Whether the beacon node accepts a request large enough for ten blobs. `None` if the test was skipped or inconclusive.
    pub takes_large_requests: Option<bool>,
}

/// A beacon node's self-reported version and sync status, and its measured latency.
#[derive(Default)]
pub struct Health {
    pub version: Option<String>,
    /// The beacon node's execution client, if known.
    pub execution_client: Option<String>,
    pub latency: Duration,
    pub peers: Option<u64>,
    pub is_syncing: bool,
    /// How many slots the beacon node reports being behind.
    pub sync_distance: u64,
    /// Whether the beacon node cannot reach its execution client.
    pub is_execution_offline: bool,
    /// Whether the execution client has not verified the head block yet.
    pub is_optimistic: bool,
}

impl BeaconNodes {
    pub(super) fn findings(&self, now: u64, node: Option<&RunningNode>) -> Vec<Finding> {
        let mut findings = Vec::new();
        findings.extend(self.chain_file_error.iter().map(|why| Finding::probed("spec", Level::Wrong, why)));
        for endpoint in &self.endpoints {
            findings.extend(endpoint.findings(now));
        }
        let Some(spec) = &self.spec else { return findings };

        findings.extend(self.views.findings(spec.slots_per_epoch));
        findings.extend(self.building(node));
        findings.extend(self.fork_gaps.iter().map(|gap| Finding::of_fork(&gap.advice())));
        let missed = ForkDates::of(spec).missed;
        findings.extend(missed.map(|missed| Finding::of_fork(&announcement_missed(missed.fork))));
        findings
    }

    pub(super) fn failing(&self) -> Vec<&str> {
        let is_failing = |endpoint: &&Endpoint| match &endpoint.responses {
            Ok(Responses { health: Ok(health), .. }) => matches!(health.fault(), Some((Level::Wrong, ..))),
            _ => true,
        };
        self.endpoints.iter().filter(is_failing).map(|endpoint| endpoint.name.as_str()).collect()
    }

    /// Returns the beacon nodes' fork readiness grades. A beacon node that does not respond counts as untested.
    pub(super) fn fork_grades(&self) -> Vec<Grade> {
        let mut grades: Vec<Grade> = self.fork_gaps.iter().map(Gap::grade).collect();
        if self.endpoints.iter().any(|endpoint| endpoint.responses.is_err()) {
            grades.push(Grade::Unknown);
        }
        grades
    }

    /// Returns the findings about block production, based only on the cluster's real proposals. No test block is requested, because that
    /// could disrupt a real proposal: it makes Teku lose the real block for the same slot.
    fn building(&self, node: Option<&RunningNode>) -> Vec<Finding> {
        let mut findings = Vec::new();
        let mut untested = Vec::new();
        for Endpoint { name, .. } in self.endpoints.iter().filter(|endpoint| endpoint.responses.is_ok()) {
            if let Some(slot) = node.and_then(|node| node.built_slot(name)) {
                let seen = format!("{name} built a valid block for slot {slot}");
                findings.push(Finding::probed("building", Level::Good, seen));
            } else if !node.is_some_and(|node| node.remembers_failed_build(name)) {
                untested.push(name.clone());
            }
        }

        if !untested.is_empty() {
            let seen = format!(
                "block production has not been tested on {}, because a test request could disrupt a real proposal. The cluster's next \
                 proposal will test building, signing and publishing",
                listed(untested.into_iter())
            );
            findings
                .push(Finding { key: Subject::Untested, ..Finding::probed("next block", Level::Good, seen) });
        }
        findings
    }
}

impl Endpoint {
    fn findings(&self, now: u64) -> Vec<Finding> {
        let name = &self.name;
        let title = format!("beacon node {name}");
        let responses = match &self.responses {
            Ok(responses) => responses,
            Err(why) => return vec![Finding::probed(title, Level::Wrong, why)],
        };

        let health = match &responses.health {
            Ok(health) => {
                health.finding(title).in_brief(format!("{name} synced ({} ms)", health.latency.as_millis()))
            }
            Err(why) => Finding::probed(title, Level::Wrong, why),
        };
        let can_work = health.level != Level::Wrong;

        let mut findings = vec![health, chain(name, &responses.spec), forks(name, &responses.spec, now)];
        if can_work {
            findings.push(responses.proposals(name));
        }
        findings
    }
}

fn chain(name: &str, spec: &Spec) -> Finding {
    let network = Network::from_fork_version(spec.genesis.genesis_fork_version)
        .map_or_else(|| spec.config_name.clone(), |network| network.name.into_owned());
    let seen = format!(
        "{name} is on {network} ({} slots per epoch, {} ms per slot)",
        spec.slots_per_epoch, spec.slot_duration_ms
    );
    Finding::probed("spec", Level::Good, seen)
}

fn forks(name: &str, spec: &Spec, now: u64) -> Finding {
    let Some(fork) = UnsupportedFork::of(spec) else {
        return Finding::probed(
            "forks",
            Level::Good,
            format!("this release supports every fork that {name} has scheduled"),
        );
    };

    let level = if now < fork.begins { Level::Poor } else { Level::Wrong };
    let Advice { cause, step } = fork.advice(now);
    let finding = Finding::probed("forks", level, &cause).with_step(step).under(Topic::Forks);
    Finding { help: format!("{} {} {}", sentence(&cause), fork.consequence(now), finding.step), ..finding }
}

impl Responses {
    fn proposals(&self, name: &str) -> Finding {
        let title = format!("proposals at {name}");
        if let Err(why) = &self.lists_proposers {
            return Finding::probed(title, Level::Poor, format!("failed to fetch proposer duties: {why}"))
                .with_step("check its log, and that no proxy is blocking the validator endpoints");
        }

        match self.takes_large_requests {
            Some(true) => Finding::probed(
                title,
                Level::Good,
                "serves proposer duties, and accepts requests large enough for ten blobs",
            ),
            Some(false) => {
                let seen = "the beacon node or its proxy rejects requests large enough for ten blobs, so it cannot publish such a block";
                Finding::probed(title, Level::Poor, seen).with_step("raise the request size limit to 16 MiB")
            }
            None => Finding::probed(
                title,
                Level::Good,
                "serves proposer duties; its request size limit could not be tested",
            ),
        }
    }
}

impl Health {
    fn finding(&self, title: String) -> Finding {
        let mut seen = self.version.clone().unwrap_or_else(|| "unknown version".to_owned());
        if let Some(client) = &self.execution_client {
            seen.push_str(&format!(" with {client}"));
        }
        seen.push_str(&format!(", latency {} ms", self.latency.as_millis()));
        if let Some(peers) = self.peers {
            seen.push_str(&format!(", {}", count(peers, "peer")));
        }

        match self.fault() {
            Some((level, fault, step)) => {
                Finding::probed(title, level, format!("{seen}; {fault}")).with_step(step)
            }
            None => Finding::probed(title, Level::Good, seen),
        }
    }

    /// Returns the beacon node's most serious fault, if any, as its severity, a description and a suggested fix. If a running Phalanx node
    /// can also detect the fault, the fix is the same one that it suggests.
    fn fault(&self) -> Option<(Level, &'static str, Step)> {
        if self.is_syncing || self.sync_distance > SYNCING_SLOTS {
            Some((Level::Wrong, "still syncing", Step::AwaitSync))
        } else if self.is_execution_offline {
            Some((Level::Wrong, "its execution client is offline", Step::RepairExecutionClient))
        } else if self.is_optimistic {
            Some((
                Level::Wrong,
                "its execution client has not verified the head yet",
                Step::RepairExecutionClient,
            ))
        } else if self.peers == Some(0) {
            Some((Level::Wrong, "it has no peers", "check its P2P ports and internet connection".into()))
        } else if self.latency > SLOW_RESPONSE {
            Some((
                Level::Poor,
                "responding slowly",
                "use a beacon node on this machine or local network".into(),
            ))
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use duty::beacon_nodes::Condition;
    use serde_json::json;

    use super::*;
    use crate::samples::spec;

    fn responses() -> Responses {
        Responses {
            spec: spec(),
            health: Ok(Health::default()),
            lists_proposers: Ok(()),
            takes_large_requests: Some(true),
        }
    }

    #[test]
    fn a_probe_and_a_running_node_give_the_same_step() {
        for (health, condition) in [
            (Health { is_syncing: true, ..Health::default() }, Condition::Syncing),
            (Health { is_execution_offline: true, ..Health::default() }, Condition::NoExecution),
            (Health { is_optimistic: true, ..Health::default() }, Condition::NoExecution),
        ] {
            assert_eq!(Some(health.finding(String::new()).action), Step::of_condition(condition));
        }
    }

    #[test]
    fn a_rejection_on_the_way_of_a_block_is_a_warning() {
        let without_proposers = Responses { lists_proposers: Err("status 403".to_owned()), ..responses() };
        let with_limit = Responses { takes_large_requests: Some(false), ..responses() };
        assert_eq!(
            [responses(), without_proposers, with_limit].map(|responses| responses.proposals("a").level),
            [Level::Good, Level::Poor, Level::Poor]
        );
    }

    #[test]
    fn building_is_untested_until_a_real_block_shows_its_result() {
        let endpoints =
            ["a", "b", "c"].map(|name| Endpoint { name: name.to_owned(), responses: Ok(responses()) });
        let probed = BeaconNodes { endpoints: endpoints.into(), ..BeaconNodes::default() };
        let [untested] = &probed.building(None)[..] else { panic!("one finding names all") };
        assert!(
            untested.key == Subject::Untested && untested.help.contains("not been tested on a, b and c,")
        );

        let status = json!({
            "beacon_nodes": { "own": [{ "name": "a", "built_slot": "7" }, { "name": "b" }, { "name": "c" }] },
            "verdict": { "troubles": [{ "key": "building/1" }] },
        });
        let node = RunningNode {
            status: serde_json::from_value(status).expect("a status"),
            ..RunningNode::default()
        };
        let [built, untested] = &probed.building(Some(&node))[..] else {
            panic!("the verdict tells of the failure")
        };
        assert_eq!(built.help, "a built a valid block for slot 7");
        assert!(untested.help.contains("not been tested on c,"));
    }
}
