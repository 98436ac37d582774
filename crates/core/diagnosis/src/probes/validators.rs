//! Findings that depend on the validators' on-chain state: whether a stopped node has active validators, and whether the node can search
//! blocks for a second signer.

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
    /// Whether the node has split keys, and cannot pass its doppelganger check without the block search. A restored node can pass by
    /// seeing its peers attest.
    pub needs_search: bool,
    /// Each beacon node's name, with the outcome of the block search's requests.
    pub searches: Vec<(String, Result<(), String>)>,
}

impl Validators {
    pub(super) fn findings(&self) -> impl Iterator<Item = Finding> {
        self.stopped().into_iter().chain(self.block_search().map(|finding| finding.under(Topic::BeaconNodes)))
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

    fn block_search(&self) -> Option<Finding> {
        const TITLE: &str = "block search";

        if let Some((name, _)) = self.searches.iter().find(|(_, outcome)| outcome.is_ok()) {
            let seen = format!("{name} serves the requests that look for a second signer");
            return Some(Finding::probed(TITLE, Level::Good, seen));
        }

        let error = self.searches.first()?.1.as_ref().err()?;
        let level = if self.needs_search { Level::Wrong } else { Level::Poor };
        let seen = format!("no beacon node serves the requests that look for a second signer: {error}");
        Some(Finding::probed(TITLE, level, seen).with_step(Step::AllowBlockSearch))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_block_search_fails_only_if_no_beacon_node_serves_it_and_split_keys_depend_on_it() {
        for (served, needs_search, expected) in [
            (&[][..], true, None),
            (&[false, true], true, Some(Level::Good)),
            (&[false], false, Some(Level::Poor)),
            (&[false, false], true, Some(Level::Wrong)),
        ] {
            let outcome = |is_served: &bool| if *is_served { Ok(()) } else { Err("HTTP 403".to_owned()) };
            let searches = served.iter().map(|is_served| ("a".to_owned(), outcome(is_served))).collect();
            let probed = Validators { searches, needs_search, ..Validators::default() };
            assert_eq!(probed.findings().next().map(|finding| finding.level), expected, "{served:?}");
        }
    }
}
