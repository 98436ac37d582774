//! The latest result of each test of the readiness for Gloas.

use std::collections::BTreeMap;

use crate::gloas::{Gap, Grade};

/// One of the node's tests. Signers and beacon nodes go by their positions. The test whose gaps cost most comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum GloasTest {
    /// Whether a remote signer knows all messages.
    RemoteSigner(usize),
    /// Whether the validator client has the cluster's settings, and signs what a proposal needs.
    ValidatorClient,
    /// Whether a beacon node has the fork and its routes.
    BeaconNode(usize),
    /// Whether the listed keys are builders on the chain.
    BuilderKeys,
    /// Whether the builders answer.
    BuildersRespond,
    /// Whether the listed builders win blocks.
    BuilderWins,
    /// Whether promises can be checked.
    ExecutionClient,
}

/// The gaps that each test has found last. `None` stands for a test that has no result yet.
#[derive(Debug, Default)]
pub struct GloasResults(BTreeMap<GloasTest, Option<Vec<Gap>>>);

impl GloasResults {
    /// Notes that a test has no result yet.
    pub fn expect(&mut self, test: GloasTest) {
        self.0.insert(test, None);
    }

    /// Whether every test has run, and has found no gap.
    pub fn have_all_passed(&self) -> bool {
        !self.0.is_empty() && self.0.values().all(|gaps| gaps.as_ref().is_some_and(Vec::is_empty))
    }

    /// Whether some test has no result yet.
    pub(crate) fn is_any_pending(&self) -> bool {
        self.0.values().any(Option::is_none)
    }

    /// Replaces a test's result, and returns the former one.
    pub fn replace(&mut self, test: GloasTest, gaps: &[Gap]) -> Vec<Gap> {
        self.0.insert(test, Some(gaps.to_vec())).flatten().unwrap_or_default()
    }

    /// The gaps on which the operator can act. A beacon node that `is_failing` has a trouble of its own, which also explains why it cannot be tested.
    pub(super) fn gaps(&self, is_failing: impl Fn(usize) -> bool) -> Vec<Gap> {
        let mut shown = Vec::new();
        for (test, gaps) in &self.0 {
            let is_explained = matches!(test, GloasTest::BeaconNode(position) if is_failing(*position));
            shown.extend(
                gaps.iter().flatten().filter(|gap| gap.grade() == Grade::Unmet || !is_explained).cloned(),
            );
        }
        shown.retain(|gap| !gap.is_inconclusive());
        shown
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_that_is_awaited_or_has_shown_nothing_has_not_passed_and_is_no_problem() {
        let mut results = GloasResults::default();
        assert!(!results.have_all_passed());
        results.replace(GloasTest::ExecutionClient, &[]);
        results.expect(GloasTest::BeaconNode(0));
        assert!(!results.have_all_passed());

        results.replace(GloasTest::BeaconNode(0), &[Gap::BeaconNodeRefusesTest("a".to_owned())]);
        assert!(!results.have_all_passed() && results.gaps(|_| false).is_empty());
        results.replace(GloasTest::BeaconNode(0), &[]);
        assert!(results.have_all_passed());
    }
}
