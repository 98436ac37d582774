//! Findings that depend on the validators' on-chain state: whether a stopped node has active validators, and whether a doppelganger check
//! can finish.

use cluster::words::count;

use crate::status::{Finding, Level, Subject, Topic};
use crate::step::Step;

/// The results of the `phalanx check` tests that depend on the validators' on-chain state. `Validators::default()` means that none of these
/// tests applied.
#[derive(Debug, Default)]
pub struct Validators {
    /// The number of active validators that this node is not signing for, because `phalanx check` found it stopped. Zero if the node is
    /// running, or has never run.
    pub active_while_stopped: usize,
    /// Whether the node was restored from a backup and has not finished its doppelganger check yet.
    ///
    /// After a restore, the check guards against signing with key shares that the cluster has since replaced. If a threshold of peers
    /// attest with shares from this node's cluster lock, the shares are still current, and the check ends. So a restored node can finish
    /// the check even without the beacon nodes' liveness API.
    pub is_restored: bool,
    /// Each beacon node's name, with its response to a validator liveness request. Empty unless a doppelganger check is pending.
    pub liveness: Vec<(String, Liveness)>,
}

/// The outcome of a liveness request to a beacon node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Liveness {
    /// The beacon node serves the validator liveness endpoint, which the doppelganger check needs.
    Served,
    /// The beacon node rejected the request with this HTTP status.
    Rejected(u16),
    /// The request timed out, or the beacon node is unavailable.
    Unknown,
}

impl Validators {
    pub(super) fn findings(&self) -> impl Iterator<Item = Finding> {
        self.stopped().into_iter().chain(self.liveness().map(|finding| finding.under(Topic::BeaconNodes)))
    }

    /// Returns a finding if the node is stopped while validators are active. It is only a warning, because scripts run `phalanx check`
    /// before they start a node.
    fn stopped(&self) -> Option<Finding> {
        if self.active_while_stopped == 0 {
            return None;
        }

        let active = count(self.active_while_stopped, "active validator");
        let finding =
            Finding::probed("node", Level::Poor, format!("not running, although the cluster has {active}"))
                .with_step("check the end of its log and start it, unless it is running on another machine");
        Some(Finding { key: Subject::Stopped, ..finding })
    }

    fn liveness(&self) -> Option<Finding> {
        const TITLE: &str = "liveness";

        let mut rejections = Vec::new();
        for (name, response) in &self.liveness {
            match response {
                Liveness::Served => {
                    let seen =
                        format!("{name} supports the liveness requests used by the doppelganger check");
                    return Some(Finding::probed(TITLE, Level::Good, seen));
                }
                Liveness::Rejected(code) => rejections.push(format!("{name} (HTTP {code})")),
                Liveness::Unknown => {}
            }
        }
        if rejections.is_empty() {
            return None;
        }

        let may_still_finish = self.is_restored || rejections.len() < self.liveness.len();
        let level = if may_still_finish { Level::Poor } else { Level::Wrong };
        let seen = format!(
            "the doppelganger check needs liveness requests, which are rejected by {}",
            rejections.join(", ")
        );
        Some(Finding::probed(TITLE, level, seen).with_step(Step::EnableLiveness))
    }
}

#[cfg(test)]
mod tests {
    use super::Liveness::{Rejected, Served, Unknown};
    use super::*;

    #[test]
    fn liveness_fails_only_if_all_beacon_nodes_reject_it_and_no_peers_will_end_the_wait() {
        for (responses, is_restored, expected) in [
            (&[][..], false, None),
            (&[Unknown], false, None),
            (&[Rejected(400), Served], false, Some(Level::Good)),
            (&[Rejected(400), Unknown], false, Some(Level::Poor)),
            (&[Rejected(400)], true, Some(Level::Poor)),
            (&[Rejected(400), Rejected(501)], false, Some(Level::Wrong)),
        ] {
            let liveness = responses.iter().map(|response| ("a".to_owned(), *response)).collect();
            let probed = Validators { liveness, is_restored, ..Validators::default() };
            assert_eq!(probed.findings().next().map(|finding| finding.level), expected, "{responses:?}");
        }
    }
}
