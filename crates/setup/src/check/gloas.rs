//! The readiness for Gloas: its summary, and the execution client and the validator client, which have no finding of their own.

use diagnosis::gloas::{ForkReadiness, Grade, begins, first_epoch, fork_line, missed_announcement};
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
            findings.push(Finding::of_gloas(gap.grade(), gap.text()));
        }
    }
    let needs_client = config.validator_keys_dir.is_none() && config.remote_signers.is_empty();
    if needs_client && node.is_none() {
        findings.push(Finding::of_gloas(Grade::Unknown, CLIENT_UNSEEN));
    }
    findings
}

/// The fork's line, from all findings so far. `at_best` is what is known beyond them, as from the running node.
pub(super) fn summary(spec: Option<&Spec>, findings: &[Finding], at_best: ForkReadiness) -> Finding {
    const SUBJECT: &str = "fork readiness";
    let Some(spec) = spec else {
        return Finding::new(
            SUBJECT,
            Verdict::Poor,
            "Gloas is untested, because no beacon node tells its date",
        );
    };

    let gaps = findings.iter().filter_map(|finding| finding.gloas_gap);
    let readiness = gaps.map(ForkReadiness::from).fold(at_best, Ord::max);
    let missed = missed_announcement(spec);
    let has_date = missed.is_some() || begins(spec).is_some();
    let verdict = if has_date && readiness != ForkReadiness::Ready { Verdict::Poor } else { Verdict::Good };
    Finding::new(SUBJECT, verdict, fork_line(begins(spec), missed, store::clock::unix_now(), readiness))
}
