//! The readiness for Gloas of the parties that have no finding of their own: the execution client and the validator client.

use diagnosis::gloas::first_epoch;
use eth::Spec;

use super::running::RunningNode;
use super::{Config, Finding, Verdict};
use crate::gloas::test_execution_client;

const CLIENT_UNSEEN: &str = "It is unknown whether the validator client is ready for Gloas, because only a running node sees its \
                             settings. Check again when both have run for an epoch.";

pub(super) async fn check(config: &Config, spec: Option<&Spec>, node: Option<&RunningNode>) -> Vec<Finding> {
    let Some(spec) = spec.filter(|spec| first_epoch(spec).is_some()) else { return Vec::new() };
    let mut findings = Vec::new();
    let list = store::builders::read(&config.files.data);
    if let Some(gap) = test_execution_client(config.execution_node.as_ref(), &list, spec).await {
        let mut troubles = node.iter().flat_map(|node| &node.status.verdict.troubles);
        let is_in_verdict = troubles.any(|trouble| trouble.remedy.contains(&gap.text()));
        if !is_in_verdict {
            findings.push(Finding::new("Gloas", Verdict::Poor, gap.text()));
        }
    }
    let needs_client = config.validator_keys_dir.is_none() && config.remote_signers.is_empty();
    if needs_client && node.is_none() {
        findings.push(Finding::new("Gloas", Verdict::Poor, CLIENT_UNSEEN));
    }
    findings
}
