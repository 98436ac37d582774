//! Stores the latest result of each test of whether this node's beacon nodes, signers and builders are ready for the forks.

use std::collections::BTreeMap;

use crate::forks::{Gap, Grade, pending_test};
use crate::words::Advice;

/// A test of whether one part of the node's setup, such as a remote signer, is ready for the forks.
///
/// The variants are ordered by how much a failure would cost the validators, costliest first. Each `usize` is an index into the node's list
/// of remote signers or beacon nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ForkTest {
    /// Tests whether the remote signer with this index supports all of the forks' messages.
    RemoteSigner(usize),
    /// Tests whether the validator client uses the cluster's fee recipient and gas limit, and signs proposer preferences and the requests
    /// for builders' bids.
    ValidatorClient,
    /// Tests whether the beacon node with this index has scheduled the forks and serves the Gloas API routes.
    BeaconNode(usize),
    /// Whether the beacon node with this index accepts the real proposer preferences. It has a result only after a refusal.
    Preferences(usize),
    /// Whether the cluster signs the gas limit that the network has scheduled. It has a result only after a failure.
    GasLimit,
    /// Tests whether the public keys that the cluster has configured for its builders belong to builders registered on chain.
    BuilderKeys,
    BuildersRespond,
    /// Tests whether the builders that the cluster is configured to use actually get their bids into its blocks, at least occasionally.
    BuilderWins,
    /// Tests whether an execution client is available to verify that builders really paid the fee recipient what their bids promised.
    ExecutionClient,
}

impl ForkTest {
    fn while_pending(self) -> Advice {
        let subject = match self {
            ForkTest::ValidatorClient => {
                return Advice::new(
                    "the validator client has not sent its fee recipients yet",
                    "keep it running: most clients send them once a validator is active",
                );
            }
            ForkTest::RemoteSigner(_) => "a remote signer",
            ForkTest::BeaconNode(_) | ForkTest::Preferences(_) | ForkTest::GasLimit => "a beacon node",
            ForkTest::BuilderKeys | ForkTest::BuildersRespond | ForkTest::BuilderWins => "the builders",
            ForkTest::ExecutionClient => "the execution client",
        };
        pending_test(&format!("the node has not tested {subject} yet"))
    }
}

/// The latest result of each test of whether this node is ready for the forks. A result lists the requirements (`Gap`s) that are unmet
/// or could not be verified, so an empty list is a pass. `None` means that the test has no result yet.
#[derive(Debug, Default)]
pub struct ForkResults(BTreeMap<ForkTest, Option<Vec<Gap>>>);

impl ForkResults {
    /// Marks one of the tests of readiness for the forks as pending, discarding any earlier result.
    pub fn expect(&mut self, test: ForkTest) {
        self.0.insert(test, None);
    }

    /// Whether every readiness test has run and found no problem.
    pub fn have_all_passed(&self) -> bool {
        !self.0.is_empty() && self.0.values().all(|gaps| gaps.as_ref().is_some_and(Vec::is_empty))
    }

    /// Whether any test of this node's readiness for the forks is still waiting for its result.
    pub(crate) fn is_any_pending(&self) -> bool {
        self.0.values().any(Option::is_none)
    }

    /// Explains the first test that has not passed.
    pub(crate) fn doubt(&self) -> Option<Advice> {
        self.0.iter().find_map(|(test, gaps)| match gaps {
            Some(gaps) => gaps.first().map(Gap::advice),
            None => Some(test.while_pending()),
        })
    }

    /// Stores `gaps`, the problems that `test` has just found with this node's readiness for the forks. Returns the problems from its
    /// previous run, or an empty list if it had no result.
    pub fn replace(&mut self, test: ForkTest, gaps: &[Gap]) -> Vec<Gap> {
        self.0.insert(test, Some(gaps.to_vec())).flatten().unwrap_or_default()
    }

    /// Returns the unmet or untested requirements that the operator can act on. Omits the untested ones of a beacon node for which
    /// `is_failing` returns true, because that beacon node's failure is reported separately.
    pub(super) fn gaps(&self, is_failing: impl Fn(usize) -> bool) -> Vec<Gap> {
        let mut shown = Vec::new();
        for (test, gaps) in &self.0 {
            let is_explained = matches!(test, ForkTest::BeaconNode(position) if is_failing(*position));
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
        let mut results = ForkResults::default();
        assert!(!results.have_all_passed());
        results.replace(ForkTest::ExecutionClient, &[]);
        results.expect(ForkTest::BeaconNode(0));
        assert!(!results.have_all_passed());
        assert_eq!(results.doubt().expect("pending").cause, "the node has not tested a beacon node yet");

        results.replace(ForkTest::BeaconNode(0), &[Gap::BeaconNodeRefusesTest("a".to_owned())]);
        assert!(results.doubt().expect("inconclusive").cause.contains("rejected an empty test list"));
        assert!(!results.have_all_passed() && results.gaps(|_| false).is_empty());
        results.replace(ForkTest::BeaconNode(0), &[]);
        assert!(results.have_all_passed() && results.doubt().is_none());
    }
}
