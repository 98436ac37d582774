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
    BuilderAnswers,
    /// Whether the listed builders win blocks.
    BuilderWins,
    /// Whether promises can be checked.
    ExecutionClient,
}

/// The gaps that each test has found last.
#[derive(Debug, Default)]
pub struct GloasResults(BTreeMap<GloasTest, Vec<Gap>>);

impl GloasResults {
    /// Replaces a test's result, and returns the former one.
    pub fn replace(&mut self, test: GloasTest, gaps: &[Gap]) -> Vec<Gap> {
        self.0.insert(test, gaps.to_vec()).unwrap_or_default()
    }

    /// The gaps on which the operator can act. A beacon node that `is_failing` has a trouble of its own, which also explains why it cannot be tested.
    pub(super) fn gaps(&self, is_failing: impl Fn(usize) -> bool) -> Vec<Gap> {
        let mut shown = Vec::new();
        for (test, gaps) in &self.0 {
            let is_explained = matches!(test, GloasTest::BeaconNode(position) if is_failing(*position));
            shown.extend(gaps.iter().filter(|gap| gap.grade() == Grade::Unmet || !is_explained).cloned());
        }
        shown.retain(|gap| !gap.is_inconclusive());
        shown
    }
}
