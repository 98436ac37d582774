//! Findings about block builders: whether the operators agree on using them, and whether the configured builders respond.

use std::time::Duration;

use cluster::builders::{BUILDERS_MAX, Builder, InvalidBuilder};
use cluster::words::eth;
use eth::{Fork, Spec};

use super::running_node::RunningNode;
use crate::forks::{Gap, Grade, builders_unlisted};
use crate::status::{Finding, Level};

/// A builder with this latency or more is too slow, because beacon nodes wait about a second for a bid.
const SLOW: Duration = Duration::from_secs(1);

#[derive(Default)]
pub struct Builders {
    /// Whether the node accepts blocks from builders (`--builder-api`).
    pub is_on: bool,
    /// Whether the cluster's builder list has any entries.
    pub has_listed_builders: bool,
    /// True if it has been decided which builders to request bids from after the Gloas fork. Either the cluster has agreed on a list of
    /// builders, or this operator has configured their own.
    pub is_settled: bool,
    /// The names of the `--builder-urls` entries that the node ignores, because they duplicate a later entry or exceed the limit of
    /// `BUILDERS_MAX` builders.
    pub unused: Vec<String>,
    /// The builders in the cluster lock that the node ignores, by their position from 1.
    pub unusable_in_lock: Vec<(usize, InvalidBuilder)>,
    pub probed: Vec<ProbedBuilder>,
    /// True if it is too early to verify the builders' keys on chain. The chain has no builders until shortly after the Gloas fork.
    pub is_before_keys: bool,
}

pub struct ProbedBuilder {
    /// The builder's configuration, such as its URL and public keys.
    pub builder: Builder,
    /// The builder's URL, with secrets removed.
    pub address: String,
    /// True if the builder's name equals the host in its URL. If not, `phalanx check` shows the name as well as the URL.
    ///
    /// The name is normally the builder's own host name. So the two differ if the URL points to a sidecar such as MEV-Boost, which forwards
    /// requests to the builder.
    pub is_named_by_host: bool,
    pub response: Result<Duration, String>,
    /// Set if a public key in `builder.keys` does not belong to an active builder on chain, or if the keys could not be checked. From Gloas
    /// on, these keys identify the builder's bids.
    pub fork_gap: Option<Gap>,
}

impl Builders {
    pub(super) fn findings(&self, spec: Option<&Spec>, node: Option<&RunningNode>) -> Vec<Finding> {
        let mut findings = vec![self.setting(node)];
        // A running node names this in its verdict, together with what it knows of its peers.
        if self.are_unlisted(spec) && node.is_none() {
            findings.push(Finding::of_fork(&builders_unlisted()));
        }

        for name in &self.unused {
            let seen = format!(
                "ignoring an entry for {name}, because it duplicates a later entry or the node already has {BUILDERS_MAX} builders"
            );
            findings.push(Finding::probed("--builder-urls", Level::Poor, seen));
        }
        for (position, problem) in &self.unusable_in_lock {
            let seen = format!("ignoring builder {position} in the cluster lock: {problem}");
            let step = "agree on a new list with `phalanx suggest builders`. A URL with a password belongs in --builder-urls";
            findings.push(Finding::probed("builders", Level::Poor, seen).with_step(step));
        }
        findings.extend(self.probed.iter().map(|builder| self.finding(builder, node)));
        findings
    }

    /// Returns one grade for each problem with the builders' readiness for Gloas. An empty list means that no problem was found.
    ///
    /// - `Unmet` if a key configured for a builder is not an active builder's key on chain.
    /// - `Unknown` if a builder does not respond, or its keys could not be checked.
    /// - `Unmet` if builders are enabled, but the operators have not decided which ones to use after the fork. A running `node` reports
    ///   this problem itself, so it is then left out here.
    pub(super) fn fork_grades(&self, spec: Option<&Spec>, node: Option<&RunningNode>) -> Vec<Grade> {
        let mut grades: Vec<Grade> =
            self.probed.iter().flat_map(|builder| &builder.fork_gap).map(Gap::grade).collect();
        if self.probed.iter().any(|builder| builder.response.is_err()) {
            grades.push(Grade::Unknown);
        }
        if self.are_unlisted(spec) && node.is_none() {
            grades.push(Grade::Unmet);
        }
        grades
    }

    fn are_unlisted(&self, spec: Option<&Spec>) -> bool {
        self.is_on && !self.is_settled && spec.and_then(|spec| spec.fork_epoch(Fork::Gloas)).is_some()
    }

    fn setting(&self, node: Option<&RunningNode>) -> Finding {
        const TITLE: &str = "builders";
        if node.is_some_and(|node| node.others().any(|peer| peer.builder_api == Some(!self.is_on))) {
            return Finding::probed(
                TITLE,
                Level::Poor,
                "the nodes have different --builder-api settings, so blocks may be missed",
            )
            .with_step("use the same setting on all nodes");
        }

        let seen = if self.is_on {
            "enabled; builders and relays configured in the beacon node itself are not checked"
        } else if self.has_listed_builders {
            "the cluster's builder list will be used after the Gloas fork; no builders are used before it"
        } else {
            "disabled: the beacon node builds blocks locally"
        };
        let brief = match (self.is_on, self.has_listed_builders) {
            (true, _) => "enabled",
            (false, true) => "enabled from the Gloas fork",
            (false, false) => "disabled, blocks are built locally",
        };
        Finding::probed(TITLE, Level::Good, seen).in_brief(brief)
    }

    /// Returns the finding for one builder. A failing builder is at most a warning, because the beacon node then builds the block itself.
    fn finding(&self, probed: &ProbedBuilder, node: Option<&RunningNode>) -> Finding {
        let ProbedBuilder { builder, address, .. } = probed;
        let mut title = format!("builder {address}");
        if !probed.is_named_by_host {
            title.push_str(&format!(" for {}", builder.name()));
        }

        let has_broken_promise =
            node.is_some_and(|node| node.status.promise_broken_by == Some(builder.name()));
        let finding = match &probed.response {
            Err(why) => Finding::probed(title, Level::Poor, why)
                .with_step("correct --builder-urls or the cluster's builder list, or remove this builder"),
            Ok(took) if *took >= SLOW => Finding::probed(
                title,
                Level::Poor,
                format!("latency {} ms, too slow for a bid", took.as_millis()),
            )
            .with_step("use a closer builder"),
            Ok(_) if has_broken_promise => Finding::probed(
                title,
                Level::Poor,
                format!("{}, although this builder has missed a promised payment before", trust(builder)),
            )
            .with_step("run `phalanx status` to see how to stop trusting this builder"),
            Ok(took) => {
                let mut seen = format!("latency {} ms; {}", took.as_millis(), trust(builder));
                if self.is_before_keys && !builder.keys.is_empty() {
                    seen.push_str("; its keys can only be verified after the Gloas fork");
                }
                Finding::probed(title, Level::Good, seen)
            }
        };
        finding.with_gap(probed.fork_gap.as_ref())
    }
}

fn trust(builder: &Builder) -> String {
    match builder.trusted_gwei {
        0 => {
            "only bids paid from its stake count, because the cluster does not trust its promises".to_owned()
        }
        gwei => format!("promised payments are trusted up to {} ETH", eth(gwei)),
    }
}
