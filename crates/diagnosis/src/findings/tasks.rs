//! What waits for the operator although nothing is wrong: approvals, a backup, a deposit.

use cluster::utc_time;
use cluster::words::count;

use crate::facts::{BackupNeed, Facts};
use crate::status::{Change, ChangeKind, Finding, Level, Subject};
use crate::step::Step;
use crate::validator_status::Stage;
use crate::words::{Advice, listed};

/// A backup comes before a deposit, since only the backup makes the deposit safe.
pub(crate) fn tasks(facts: &Facts) -> Vec<Finding> {
    let waiting = facts.changes.iter().filter(|change| change.waits_for_me);
    let mut tasks: Vec<Finding> = waiting.map(|change| approval(change, facts)).collect();
    // A node that fetches its new key shares has only outdated ones to back up.
    if let Some(need) = facts.backup_need
        && !facts.shares.is_fetching()
    {
        let advice = backup_advice(need);
        let consequence = "If its disk fails, its key shares may be lost.";
        tasks.push(
            Finding::new(Subject::Backup, Level::Poor, "A backup is due", consequence, advice.step)
                .because(&advice.cause),
        );
    }
    if let Some(task) = super::lido::deposit(facts) {
        tasks.push(task);
    } else if facts.stages.has([Stage::Unpaid, Stage::Underpaid]) {
        let step = "Run `phalanx deposit check`, which says whether to pay, and what. If you have just paid, do not pay again.";
        let consequence = "A validator earns only after its deposit.";
        tasks.push(Finding::new(
            Subject::Deposit,
            Level::Poor,
            "The node has not seen all deposits yet",
            consequence,
            step,
        ));
    }
    if facts.active == 0 && facts.is_in_sync_committee && facts.stages.has([Stage::Exited, Stage::Withdrawn])
    {
        let title = "A validator that has exited is still in a sync committee";
        let step = "Keep the node running. `phalanx validators` says until when.";
        tasks.push(Finding::new(
            Subject::SyncCommittee,
            Level::Poor,
            title,
            "Its absence would be penalised.",
            step,
        ));
    }
    tasks.extend(facts.exposed_secrets.as_deref().and_then(super::of_exposed_secrets));
    tasks.extend(super::proposer_config::restart(facts));
    tasks.extend(ignored_settings(&facts.ignored_settings));
    tasks
}

fn ignored_settings(reasons: &[String]) -> Option<Finding> {
    const SHOWN: usize = 10;

    if reasons.is_empty() {
        return None;
    }
    let title = format!("The node ignores {} of its settings", count(reasons.len(), "line"));
    let cause = format!("{title}: {}", reasons[..reasons.len().min(SHOWN)].join("; "));
    let step = "Correct the settings, try them with `phalanx config check`, and restart the node.";
    Some(
        Finding::new(Subject::Settings, Level::Poor, &title, "Such a line has no effect.", step)
            .because(&cause),
    )
}

fn approval(change: &Change, facts: &Facts) -> Finding {
    let title = format!("A change waits for your approval: {}", change.title);
    let finding = Finding::new(
        Subject::Approval,
        Level::Poor,
        &title,
        "It waits for your answer.",
        next_step(change, facts),
    );
    finding.because(&format!("{} has made a suggestion to {}", change.author, change.title))
}

/// Why a backup is due, and how to make it.
pub fn backup_advice(need: BackupNeed) -> Advice {
    let keep_older = "run `phalanx backup`, and keep the older backups too";
    match need {
        BackupNeed::NoBackup => Advice::new(
            "this node has no backup",
            "run `phalanx backup`, and keep the file on another machine",
        ),
        BackupNeed::NewShares => Advice::new(
            "the new key shares of this node are in no backup",
            "run `phalanx backup` now, and keep the older backups too",
        ),
        BackupNeed::NewLock => {
            Advice::new("the cluster has changed since the last backup of this node", keep_older)
        }
        BackupNeed::NoRecoveryKey => Advice::new(
            "the backup of this node would not restore after a change of the cluster",
            "run `phalanx backup` again",
        ),
    }
}

/// A second suggestion of a kind would block the first one's approvals. So a step that asks for one leads to the open suggestion instead.
pub(super) fn defer_to_open_suggestion(finding: &mut Finding, facts: &Facts) {
    for change in facts.changes.iter().filter(|change| !change.is_closed) {
        // A node whose key shares have ended hears no more of its suggestions.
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
        format!("Answer the suggestion to {title} by {deadline}: `phalanx approve {id}` shows it, and asks.")
    } else if change.missing.is_empty() {
        format!("Wait until the nodes have carried out suggestion {id}, to {title}.")
    } else {
        format!(
            "Ask {} to answer suggestion {id}, to {title}, by {deadline}.",
            listed(change.missing.iter().cloned())
        )
    }
}

/// A list of builders is needed when Gloas begins, even if its suggestion lasts longer.
fn deadline_s(change: &Change, facts: &Facts) -> u64 {
    match facts.gloas_begins {
        Some(begins) if change.kind == ChangeKind::Builders && facts.now < begins => {
            change.expires_s.min(begins)
        }
        _ => change.expires_s,
    }
}
