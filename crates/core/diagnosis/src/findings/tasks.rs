//! Tasks for the operator that are not faults, such as approvals, a backup or a deposit.

use cluster::utc_time;
use cluster::words::count;

use crate::facts::{BackupNeed, Facts};
use crate::risk::Risk;
use crate::status::{Change, ChangeKind, Finding, Level, Subject};
use crate::step::Step;
use crate::validator_status::Stage;
use crate::words::{Advice, listed};

/// Returns the operator's pending tasks. Backing up the key shares is listed before making a deposit, so that no stake depends on shares
/// that a disk failure could destroy.
pub(crate) fn tasks(facts: &Facts) -> Vec<Finding> {
    let waiting = facts.changes.iter().filter(|change| change.waits_for_me);
    let mut tasks: Vec<Finding> = waiting.map(|change| approval(change, facts)).collect();
    // A node that fetches its new key shares has only outdated ones to back up.
    if let Some(need) = facts.backup_need
        && !facts.shares.is_fetching()
    {
        let advice = backup_advice(need);
        let consequence = "If the disk fails, its key shares may be lost.";
        tasks.push(
            Finding::new(Subject::Backup, Level::Poor, "Backup needed", consequence, advice.step)
                .because(&advice.cause),
        );
    }
    if let Some(task) = super::lido::deposit(facts) {
        tasks.push(task);
    } else if facts.stages.has([Stage::Unpaid, Stage::Underpaid]) {
        let step = "Run `phalanx deposit check` to see whether to deposit, and how much. If you have just made a deposit, do not send it again.";
        let consequence = "Validators only start earning after the deposit.";
        tasks.push(Finding::new(
            Subject::Deposit,
            Level::Poor,
            "Some deposits have not been seen on chain yet",
            consequence,
            step,
        ));
    }
    if facts.active == 0 && facts.is_in_sync_committee && facts.stages.has([Stage::Exited, Stage::Withdrawn])
    {
        let title = "An exited validator is still in a sync committee";
        let step = "Keep the node running. `phalanx validators` shows how long it is still needed.";
        tasks.push(Finding::new(
            Subject::SyncCommittee,
            Level::Poor,
            title,
            "The validator will be penalised if it goes offline.",
            step,
        ));
    }
    tasks.extend(doppelganger_check(facts));
    tasks.extend(super::pq_keys::tasks(facts));
    tasks.extend(super::removed::needless_shares(facts));
    tasks.extend(facts.exposed_secrets.as_deref().and_then(super::of_exposed_secrets));
    tasks.extend(super::proposer_config::restart(facts));
    tasks.extend(ignored_settings(&facts.ignored_settings));
    tasks
}

/// A check that has found another client is a problem instead.
fn doppelganger_check(facts: &Facts) -> Option<Finding> {
    let held = facts.unchecked.active_beside_others;
    if held == 0 || facts.risks.contains(&Risk::OtherClient) {
        return None;
    }

    let title = format!("Doppelganger check for {}", count(held, "validator"));
    let consequence = "This node does not sign for them until their check has passed.";
    let step = "Keep their previous validator client stopped. The check ends by itself.";
    Some(Finding::new(Subject::DoppelgangerCheck, Level::Poor, &title, consequence, step))
}

fn ignored_settings(reasons: &[String]) -> Option<Finding> {
    const SHOWN: usize = 10;

    if reasons.is_empty() {
        return None;
    }
    let title = format!("Ignoring {} in the settings", count(reasons.len(), "line"));
    let cause = format!("{title}: {}", reasons[..reasons.len().min(SHOWN)].join("; "));
    let step = "Fix the settings, verify them with `phalanx config check`, and restart the node.";
    Some(
        Finding::new(Subject::Settings, Level::Poor, &title, "Ignored lines have no effect.", step)
            .because(&cause),
    )
}

fn approval(change: &Change, facts: &Facts) -> Finding {
    let title = format!("Approval needed: {}", change.title);
    let finding = Finding::new(
        Subject::Approval,
        Level::Poor,
        &title,
        "Your approval is needed.",
        next_step(change, facts),
    );
    finding.because(&format!("{} has suggested a change: {}", change.author, change.title))
}

pub fn backup_advice(need: BackupNeed) -> Advice {
    let keep_older = "run `phalanx backup`, and keep your older backups too";
    match need {
        BackupNeed::NoBackup => Advice::new(
            "this node has not been backed up",
            "run `phalanx backup` and store the file on another machine",
        ),
        BackupNeed::NewShares => Advice::new(
            "this node's new key shares have not been backed up",
            "run `phalanx backup` now, and keep your older backups too",
        ),
        BackupNeed::NewLock => {
            Advice::new("the cluster has changed since this node's last backup", keep_older)
        }
        BackupNeed::NoRecoveryKey => Advice::new(
            "this node's backup would not be restorable after a cluster change",
            "run `phalanx backup` again",
        ),
    }
}

/// Rewrites the advice in a problem report (`finding`) that tells the operator to suggest a cluster change, if such a change is already
/// awaiting approval or in progress. The new advice points to that existing change. A second suggested change would compete with the first
/// and block its approvals.
pub(super) fn defer_to_open_suggestion(finding: &mut Finding, facts: &Facts) {
    for change in facts.changes.iter().filter(|change| !change.is_closed) {
        // A node whose key shares have expired gets no more updates on its suggestions.
        let is_own_stop = matches!(finding.key, Subject::NotReady | Subject::SharesEnd | Subject::Standstill);
        if matches!(finding.action, Step::Suggest(kind, _) if kind == change.kind) && !is_own_stop {
            finding.replace_step(next_step(change, facts));
        }
    }
}

fn next_step(change: &Change, facts: &Facts) -> String {
    let Change { id, title, .. } = change;
    let deadline = utc_time(deadline_s(change, facts));
    if change.waits_for_me {
        format!("Run `phalanx approve {id}` by {deadline} to review the suggestion to {title}.")
    } else if change.missing.is_empty() {
        format!("Wait for the nodes to apply suggestion {id} ({title}).")
    } else {
        format!(
            "Ask {} to respond to suggestion {id} ({title}) by {deadline}.",
            listed(change.missing.iter().cloned())
        )
    }
}

/// Returns the deadline for operators to respond to a cluster change that one of them has suggested, in Unix seconds.
///
/// This is normally when the suggestion expires. A change to the cluster's list of block builders is needed by the Gloas fork. So its
/// deadline is the fork, if that is still ahead and comes sooner.
fn deadline_s(change: &Change, facts: &Facts) -> u64 {
    match facts.forks.begins(eth::Fork::Gloas) {
        Some(begins) if change.kind == ChangeKind::Builders && facts.now < begins => {
            change.expires_s.min(begins)
        }
        _ => change.expires_s,
    }
}
