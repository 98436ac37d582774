//! Tells the operator about the state of the node's key shares, key rotations and backups. The status always shows this information. The
//! log shows each message only when it is new.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cluster::utc_time;
use cluster::words::count;
use diagnosis::findings::backup_advice;
use diagnosis::risk::{Risk, StoredFile};
use diagnosis::shares::{NextLockFailure, SharesFacts, SharesMessage, Urgency};
use eth::Epoch;
use qbft::PeerIndex;
use reconfiguration::BackupNeed;
use reconfiguration::lifecycle::{
    Action, Findings, KeyAction, Lack, RestoredShares, Retention, SharesState, Waiting,
};
use store::names;
use tokio::time::Instant;

use super::jobs::Jobs;
use super::reading::Snapshot;
use crate::changes::context::Context;
use crate::changes::recovery::RecoveryProtocol;
use crate::changes::switch::unix_time;

/// The interval at which the log repeats "Key shares need attention", for example when this node's shares are outdated. A single warning
/// would get lost among those about missed duties.
const REMINDER: Duration = Duration::from_secs(60);

const KEPT: &str = "This node is keeping its old key shares in former-locks. Keep your older backups too";

/// The message shown after the old key shares have been deleted.
///
/// It tells the operator to make a new backup before destroying the earlier ones. Peers store an encrypted copy of this node's current key
/// shares, and the earlier backups hold the keys that decrypt the copy. Until there is a new backup, that may be the only way to recover
/// the current shares.
const DELETED: &str = "All operators have backed up their current key shares, so this node has deleted its old ones. Run `phalanx backup`. Then destroy \
     all earlier backups and any old keystores in a validator client or remote signer. Ask operators who have left to run `phalanx \
     keys drop-former`.";

const LOSES_EXITS: &str = "Your pending exits will be lost with the old key shares, because the threshold is being lowered. Sign any that you still want \
     again after the key rotation";

const DO_NOT_DEPOSIT_YET: &str = "Do not make their deposits until `phalanx deposit check` says it is safe";

const CANNOT_READ_OR_WRITE_SLASHED_LIST: &str = "Failed to save the list of slashed validators, retrying";

const KEEP_ORIGINALS: &str = "Leave the originals in place";

const ALL_HAVE_BACKUP_AND_ATTEST: &str = "All operators have a backup and are attesting";

const SIGN_EXITS_AGAIN_AFTER_SWITCH: &str =
    "Pending exits will not carry over to the new key shares. Sign them again after the key rotation";

pub(super) struct Texts {
    recovery: Arc<RecoveryProtocol>,
    waiting: Option<Waiting>,
    /// The log messages about key shares, backups and cluster changes from the previous status update. They are kept so that the current
    /// update does not log them again.
    previous_messages: BTreeSet<String>,
    /// The log messages that have come up so far in the current call of `show`, whether or not they were logged. The next call uses this
    /// set to avoid logging the same messages again.
    current_messages: BTreeSet<String>,
    remind_at: Option<Instant>,
    started: Instant,
}

impl Texts {
    pub(super) fn new(recovery: Arc<RecoveryProtocol>) -> Texts {
        Texts {
            recovery,
            waiting: None,
            previous_messages: BTreeSet::new(),
            current_messages: BTreeSet::new(),
            remind_at: None,
            started: Instant::now(),
        }
    }

    /// Reports the state of the node's cluster locks, key shares and backups to the operator. Updates what `phalanx status` shows, and logs
    /// the messages that are new since the previous call.
    pub(super) fn show(&mut self, findings: Findings, snapshot: &Snapshot, jobs: &Jobs) {
        // Remember the messages of the previous step, so that this step logs only new messages.
        self.previous_messages = std::mem::take(&mut self.current_messages);
        self.show_locks(&findings);
        self.show_restored_shares(&findings);
        let next_lock_failure = self.next_lock_failure(snapshot, jobs);
        self.show_shares(&findings, snapshot, next_lock_failure.clone());
        self.show_waiting(&findings, snapshot, next_lock_failure.map(|failure| failure.advice().text()));
        self.show_exit_failure(jobs);
        self.show_backups(snapshot, jobs);
        self.show_old_shares(&findings, snapshot, jobs);
        self.show_recovery(&findings, snapshot, jobs);
        self.show_brake_failure(snapshot, jobs);
    }

    /// Logs an error if the file that lists the slashed validators cannot be read or written. The node halts signing after a slashing, and
    /// needs that file to stay halted across a restart.
    ///
    /// A failure neither halts nor resumes signing. Other code retries the read or write.
    fn show_brake_failure(&mut self, snapshot: &Snapshot, jobs: &Jobs) {
        let failed_write = jobs.failures().find(|(action, _)| matches!(action, Action::StoreBrake(_)));
        let write_error = failed_write.map(|(_, why)| why);
        let read_error = snapshot.brake_failure.as_deref();
        let failure = write_error.or(read_error);
        self.recovery.context.status.note_risk(Risk::Unstored(StoredFile::Brake), failure.is_some());
        if let Some(error) = failure
            && self.note_and_check_if_new("brake")
        {
            tracing::error!(topic = "ledger", error, "{CANNOT_READ_OR_WRITE_SLASHED_LIST}");
        }
    }

    /// Records the log message `text`, and returns true if it should be logged. Returns false if the same message has already come up in
    /// this status update or the previous one.
    fn note_and_check_if_new(&mut self, text: &str) -> bool {
        let is_first_in_step = self.current_messages.insert(text.to_owned());
        is_first_in_step && !self.previous_messages.contains(text)
    }

    /// Records for `phalanx status` which peers run a different cluster lock than this node. Logs a warning when a peer is added to that
    /// list.
    fn show_locks(&self, findings: &Findings) {
        let Context { host, status, .. } = &*self.recovery.context;
        let known_before =
            status.update(|state| std::mem::replace(&mut state.other_locks, findings.other_locks.clone()));
        for peer in findings.other_locks.difference(&known_before) {
            let peer = host.operator(*peer);
            tracing::warn!(
                topic = "change",
                peer,
                help = "run `phalanx status` for the next step",
                "Peer is using a different cluster lock"
            );
        }
    }

    /// After a restore from a backup, records for `phalanx status` whether the peers have confirmed that the cluster still uses the
    /// restored key shares. While that is undecided, also records which peers have yet to confirm it.
    fn show_restored_shares(&self, findings: &Findings) {
        let Some(verdict) = &findings.restored else { return };
        let mut unconfirming = None;
        if let RestoredShares::Unconfirmed(peers) = verdict {
            unconfirming = Some(peers.iter().map(|peer| (*peer, findings.locks[peer])).collect());
        }
        self.recovery.context.status.update(|state| {
            state.are_shares_confirmed = *verdict == RestoredShares::Confirmed;
            state.unconfirming_peers = unconfirming;
        });
    }

    /// Returns the error, if any, from reading or verifying the new cluster lock that the node is due to switch to.
    fn next_lock_failure(&self, snapshot: &Snapshot, jobs: &Jobs) -> Option<NextLockFailure> {
        let failure = jobs.failures().find(|(action, _)| **action == Action::VerifyNext);
        let error = failure.map(|(_, why)| why).or(snapshot.next_failure.as_deref())?;
        let directory = self.recovery.context.lock_rotation().output();
        Some(NextLockFailure { error: error.to_owned(), directory: directory.display().to_string() })
    }

    /// Reports in the log and in `phalanx status` whether this node's key shares are current, expiring or outdated, and what the operator
    /// has to do about it.
    fn show_shares(
        &mut self,
        findings: &Findings,
        snapshot: &Snapshot,
        next_lock_failure: Option<NextLockFailure>,
    ) {
        let context = Arc::clone(&self.recovery.context);
        // During a switch to a new lock, peers briefly announce key shares that differ from ours. This node then stops signing, but that
        // does not merit a warning. So report a stop only once we know that our shares were replaced.
        let is_brief_mismatch = findings.shares.stops_signing() && !findings.are_shares_replaced;
        let last_epoch = findings.shares.last_epoch();
        let end_of =
            |last: Epoch| unix_time(&context.spec, context.spec.first_slot(Epoch(last.0.saturating_add(1))));
        let is_behind = matches!(findings.shares, SharesState::Behind(_));
        let shares = SharesFacts {
            state: if is_brief_mismatch { SharesState::Current } else { findings.shares.clone() },
            end_s: last_epoch.map_or(0, end_of),
            finished_lock: context.lock_rotation().finished_lock().display().to_string(),
            // A restored node decrypts share bundles with the recovery secret from its backup.
            fetching_for_s: if snapshot.disk.has_secret {
                Some(self.started.elapsed().as_secs())
            } else {
                None
            },
            has_abandoned: is_behind
                && store::replacement_proofs::abandoned(&context.config.data).next().is_some(),
            next_lock_failure,
        };
        self.log_shares(shares.message(context.epoch(), |peer| context.host.operator(peer)).as_ref());
        context.status.update(|state| {
            state.shares = shares;
            state.last_epoch = last_epoch;
            state.are_shares_replaced = findings.are_shares_replaced;
        });
    }

    /// Logs a message about the key shares, such as that they will expire, when it first appears and then every `REMINDER`. Does nothing if
    /// `message` is `None` or needs no action from the operator.
    fn log_shares(&mut self, message: Option<&SharesMessage>) {
        let Some(message) = message else { return };
        if message.urgency == Urgency::None {
            return;
        }
        let is_reminder_due = self.remind_at.is_none_or(|at| Instant::now() >= at);
        let is_new = self.note_and_check_if_new(&message.advice.cause);
        if is_new || is_reminder_due {
            self.remind_at = Some(Instant::now() + REMINDER);
            if message.urgency == Urgency::Alarm {
                tracing::error!(topic = "change", text = message.advice.text(), "Key shares need attention");
            } else {
                tracing::warn!(topic = "change", text = message.advice.text(), "Key shares need attention");
            }
        }
    }

    /// Reports, in the log and the status, what the node is waiting for before it switches to a new cluster lock, or why it cannot switch.
    /// Also warns if exits that were partially signed with the old key shares will be lost in the switch.
    fn show_waiting(&mut self, findings: &Findings, snapshot: &Snapshot, next_lock_failure: Option<String>) {
        let context = Arc::clone(&self.recovery.context);
        let wait_text = findings.waiting.map(|waiting| waiting_text(&context, snapshot, waiting));
        if let Some(current) = findings.waiting
            && self.waiting != Some(current)
        {
            log_new_wait(&context, snapshot, self.waiting, current);
        }
        self.waiting = findings.waiting;
        if let Some(failure) = &next_lock_failure
            && self.note_and_check_if_new(failure)
        {
            tracing::error!(topic = "change", error = failure, "Cannot switch to the next cluster lock");
        }
        let status_text = next_lock_failure.or(wait_text);
        *context.waiting.lock() = status_text;
        if findings.loses_exits && self.note_and_check_if_new(LOSES_EXITS) {
            tracing::warn!(topic = "exit", "{LOSES_EXITS}");
        }
    }

    /// Warns if the node failed to sign its pending exits again with the new key shares.
    ///
    /// A pending exit is one that this node has signed, but that still lacks enough partial signatures. Partial signatures from old and new
    /// shares do not combine, so the operator has to sign such an exit again after the key rotation.
    fn show_exit_failure(&mut self, jobs: &Jobs) {
        let failure =
            jobs.failures().find(|(action, _)| matches!(action, Action::Keys(KeyAction::CarryExits(_))));
        if let Some((_, error)) = failure
            && self.note_and_check_if_new(error)
        {
            tracing::warn!(topic = "exit", error, "{SIGN_EXITS_AGAIN_AFTER_SWITCH}");
        }
    }

    /// Updates the status with whether the operator should make a new backup, and logs a warning if so.
    ///
    /// Once the old key shares have been deleted, also tells the operator to make a new backup and then destroy the earlier ones. They
    /// still contain the old shares, and a threshold of those can rebuild the validator keys.
    fn show_backups(&mut self, snapshot: &Snapshot, jobs: &Jobs) {
        let recovery = Arc::clone(&self.recovery);
        let disk = &snapshot.disk;
        let status = &recovery.context.status;
        let mut backup_reminder = snapshot.backup_due;
        if backup_reminder.is_none() && disk.recovery_keys.is_empty() {
            backup_reminder = Some(BackupNeed::NoRecoveryKey);
        }
        status.update(|state| state.backup_need = backup_reminder);
        status.update(|state| state.has_backup = disk.has_backup);
        let mut warnings = Vec::from_iter(backup_reminder.map(|need| backup_advice(need).sentences()));
        if jobs.has_deleted_old_shares {
            warnings.push(DELETED.to_owned());
        }
        for text in warnings {
            if self.note_and_check_if_new(&text) {
                tracing::warn!(topic = "backup", text, "New backup needed");
            }
        }
    }

    /// Updates the line in the node's status report about old key shares, which a cluster change has replaced.
    ///
    /// The line says why the old shares are still on disk, or confirms their deletion, or reports an error.
    fn show_old_shares(&self, findings: &Findings, snapshot: &Snapshot, jobs: &Jobs) {
        let context = &self.recovery.context;
        let failure =
            jobs.failures().find(|(action, _)| **action == Action::Keys(KeyAction::DeleteOldShares));
        let error = failure.map(|(_, why)| why).or(snapshot.old_shares_failure.as_deref());
        let text = if let Some(error) = error {
            // Reading or deleting the old shares failed.
            Some(format!("Failed to manage the old key shares: {error}."))
        } else if jobs.has_deleted_old_shares {
            Some(DELETED.to_owned())
        } else if let Some(retention) = &findings.retention {
            Some(retention_text(context, retention))
        } else if snapshot.disk.old_shares.is_empty() {
            None
        } else {
            // Old shares exist, but their last epoch is unknown, so the node cannot determine when they are old enough to delete.
            Some(format!(
                "{KEPT}. The age of the old key shares is unknown, so they can only be deleted with `phalanx keys drop-former`."
            ))
        };
        context.status.update(|state| state.old_shares = text);
    }

    /// Updates the status text that says whether this node's latest key shares can be recovered from an older backup.
    ///
    /// Such a recovery needs an encrypted copy of the shares, so the text says whether peers store one. On a node that was restored from an
    /// outdated backup, the text also shows the progress in fetching the copy.
    fn show_recovery(&self, findings: &Findings, snapshot: &Snapshot, jobs: &Jobs) {
        let protocol = &self.recovery;
        let disk = &snapshot.disk;
        let latest = disk.next.as_ref().map_or(&protocol.locks.present, |next| &next.lock);
        // A `Seal` action creates the share bundle for one cluster lock.
        let seals_latest = |action: &Action| matches!(action, Action::Keys(KeyAction::Seal(lock, _)) if *lock == latest.summary.hash);
        let are_own_shares_replaced = matches!(findings.shares, SharesState::Behind(_));
        let bundle_text = match jobs.failures().find(|(action, _)| seals_latest(action)) {
            Some((_, why)) => Some(format!(
                "Backups made before the last cluster change cannot be restored, because this node failed to create an encrypted share \
                 bundle: {why}."
            )),
            // The cluster has replaced this node's key shares, so a backup of them is of no interest.
            None if are_own_shares_replaced => None,
            None => protocol.share_bundles.text(&latest.summary, &disk.share_bundles),
        };
        let catch_up_text = snapshot.recovery.clone();
        let text = match (catch_up_text, bundle_text) {
            (Some(first), Some(second)) => Some(format!("{first} {second}")),
            (first, second) => first.or(second),
        };
        protocol.context.status.update(|state| state.recovery = text);
    }
}

/// Logs what the node is waiting for: a switch to a new cluster lock, a restart, or its departure from the cluster. Call this whenever the
/// node starts to wait for a different event or a different time.
fn log_new_wait(context: &Context, snapshot: &Snapshot, previous: Option<Waiting>, current: Waiting) {
    // A `Turn` is a scheduled restart that loads new validators. Two `Turn`s in a row mean that the restart was postponed.
    if let (Some(Waiting::Turn(_)), Waiting::Turn(postponed_to)) = (previous, current) {
        let time = utc_time(unix_time(&context.spec, postponed_to));
        tracing::info!(
            topic = "change",
            "Too few other nodes can sign, so this node will load the new validators at {time}"
        );
    } else if matches!(current, Waiting::Restart(_)) && !context.is_sandboxed() {
        // This follows a plain restore too.
        tracing::info!(
            topic = "change",
            text = waiting_text(context, snapshot, current),
            "Restart scheduled"
        );
    } else {
        tracing::info!(
            topic = "change",
            text = waiting_text(context, snapshot, current),
            "Cluster change in progress"
        );
    }
}

/// Describes the event that the node waits for: a switch to a new cluster lock, a restart, or its departure from the cluster.
///
/// When a node leaves the cluster, it archives its keystores and stops.
fn waiting_text(context: &Context, snapshot: &Snapshot, waiting: Waiting) -> String {
    let time = |slot| utc_time(unix_time(&context.spec, slot));
    let after = |last: Epoch| Epoch(last.0.saturating_add(1));
    let current_epoch = context.spec.epoch_of(context.spec.slot_at_ns(context.clock.now().0));
    match waiting {
        Waiting::Handover(last) if let Some(leaving) = snapshot.leaving_validators => format!(
            "the cluster stops signing for {} at {} (epoch {}). The node will then switch to the new cluster lock automatically",
            count(leaving.get(), "validator"),
            time(context.spec.first_slot(after(last))),
            after(last)
        ),
        Waiting::Handover(last) if let Some(joining) = snapshot.joining_validators => format!(
            "the doppelganger check for {} begins at {} (epoch {}). The node will load the new key shares automatically{}",
            count(joining.get(), "imported validator"),
            time(context.spec.first_slot(after(last))),
            after(last),
            keystore_hint(context)
        ),
        Waiting::Handover(last) => format!(
            "the new key shares become active at {} (epoch {}). The node will switch to them automatically{}",
            time(context.spec.first_slot(after(last))),
            after(last),
            keystore_hint(context)
        ),
        Waiting::Turn(slot) => format!(
            "this node will load the new validators at {}{}. {DO_NOT_DEPOSIT_YET}",
            time(slot),
            keystore_hint(context)
        ),
        Waiting::Restart(slot) => {
            // A ceremony runs outside the sandbox. So a node restarts to join a ceremony, and again to return to the sandbox.
            if context.is_sandboxed() {
                format!("this node will restart at {} to join the key ceremony", time(slot))
            } else {
                format!("this node will restart at {} to re-enable the sandbox", time(slot))
            }
        }
        Waiting::Leaving(last) if current_epoch > last => {
            format!(
                "you left the cluster at the end of epoch {last}, so the node is archiving its key shares and stopping"
            )
        }
        Waiting::Leaving(last) => format!(
            "you are leaving the cluster. Keep the node running until {} (the end of epoch {last}), when it will archive its key \
             shares and stop",
            time(context.spec.first_slot(after(last)))
        ),
    }
}

/// Returns advice on getting the new keystores to an external validator client or remote signer, or an empty string if the node uses
/// neither.
///
/// The caller appends the advice to a sentence that has no full stop yet, so non-empty advice starts with ". ".
fn keystore_hint(context: &Context) -> String {
    let config = &context.config;
    if config.switch_keymanager.is_some() {
        return ". Before then, it will import the new keystores into the keymanager and confirm this in the log".to_owned();
    }
    let signs_by_itself = config.validator_keys_dir.is_some() && config.remote_signers.is_empty();
    if signs_by_itself {
        return String::new();
    }
    let new_keystores = context.lock_rotation().output().join(names::KEYSTORES);
    let final_directory = config.replaced_paths().keystores;
    format!(
        ". Before then, copy the keystores in {} to your validator client or remote signer. {KEEP_ORIGINALS}: the node will move them \
         to {}",
        new_keystores.display(),
        final_directory.display()
    )
}

/// Explains why the node is still keeping its old key shares.
///
/// They are deleted only once every operator's node uses the current cluster lock, reports a backup and is attesting.
fn retention_text(context: &Context, retention: &Retention) -> String {
    let lack_text = |(lack, operators): (&Lack, &Vec<PeerIndex>)| {
        let names: Vec<String> = operators.iter().map(|peer| context.host.operator(*peer)).collect();
        let missing_step = match lack {
            Lack::Lock => "connect with the current cluster lock",
            Lack::Backup => "run `phalanx backup` with all key shares, on this release or later",
            Lack::Signatures => "be ready and attesting",
        };
        format!("{} to {missing_step}", names.join(", "))
    };
    match retention {
        Retention::WaitFor(lacking) => {
            let awaited_steps: Vec<String> = lacking.iter().map(lack_text).collect();
            format!("{KEPT}. Waiting for {}.", awaited_steps.join("; and for "))
        }
        Retention::WaitUntil(epoch) => {
            format!(
                "{KEPT}. {ALL_HAVE_BACKUP_AND_ATTEST}, so the old key shares will be deleted in epoch {epoch}."
            )
        }
        Retention::Delete => {
            format!("{KEPT}. {ALL_HAVE_BACKUP_AND_ATTEST}, so the old key shares are being deleted now.")
        }
    }
}
