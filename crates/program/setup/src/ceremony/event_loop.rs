//! The event loop of a ceremony. It journals and applies incoming events, and executes the ceremony's outputs.

use std::time::Duration;

use cluster::Lock;
use dkg::{Failure, Output, Stage, Waiting, is_final_output};
use net::ceremony::{Event, Host};
use qbft::PeerIndex;
use store::clock::unix_now;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::Progress;
use super::call_off;
use super::invitations::UsedInvitations;
use super::journal_entry::JournalEntry;
use super::journaled::JournaledCeremony;
use super::local_jobs::LocalJobs;
use super::operator_names::OperatorNames;
use crate::Error;

/// Maximum number of network events, such as peer messages, that are written to the key ceremony's write-ahead log in one batch.
const BATCH: usize = 256;

/// How long a key ceremony stage may go without progress before the operator is shown which peers it is waiting for.
const MISSING_AFTER: Duration = Duration::from_secs(2);

/// How long a node that has finished waits for its peers to leave. They may be gone already.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a node waits for all operators to connect before it shows the deadline to its operator.
const STILL_WAITING_AFTER: Duration = Duration::from_secs(15);

/// The minimum time that a node stays connected after it aborts the ceremony. A peer may mistake the abort for a temporary rejection and
/// retry after a second. Staying connected lets that retry learn of the abort.
const PEER_RETRY_WINDOW: Duration = Duration::from_secs(2);

pub(super) struct CeremonyLoop {
    host: Host,
    me: PeerIndex,
    names: OperatorNames,
    /// How long one stage of the key ceremony may wait for peers before this node gives up with an error.
    timeout: Duration,
    jobs: LocalJobs,
    invitations: UsedInvitations,
    /// The progress that was last shown.
    shown: Option<Progress>,
}

impl CeremonyLoop {
    pub(super) fn new(
        host: Host,
        me: PeerIndex,
        invitations: UsedInvitations,
        jobs: LocalJobs,
        timeout: Duration,
    ) -> CeremonyLoop {
        CeremonyLoop {
            names: OperatorNames::new(host.clone()),
            timeout,
            host,
            me,
            jobs,
            invitations,
            shown: None,
        }
    }

    /// Runs the key ceremony until it finishes or fails. Returns the new cluster lock, or `None` if this operator is leaving the cluster.
    /// `first` holds the ceremony's initial actions, such as messages to send, which are carried out before any event is read.
    ///
    /// `stop` ends this node's run immediately. `called_off` aborts the ceremony because the cluster change was cancelled, unless this node
    /// has already signed the new cluster lock.
    pub(super) async fn run(
        &mut self,
        ceremony: &mut JournaledCeremony,
        (first, mut events): (Vec<Output>, mpsc::Receiver<Event>),
        report: &mut (dyn FnMut(Progress) + Send),
        (stop, called_off): (CancellationToken, CancellationToken),
    ) -> Result<Option<Lock>, Error> {
        let mut outputs = first;
        let leave_timeout = tokio::time::sleep(LEAVE_TIMEOUT);
        tokio::pin!(leave_timeout);
        let mut is_leaving = ceremony.waiting().stage == Stage::Leaving;
        let mut stage = ceremony.waiting().stage;
        let mut since = Instant::now();
        let mut has_reported_timeout = false;
        loop {
            for output in outputs.drain(..) {
                match output {
                    Output::Finished => {
                        self.jobs.finish().await?;
                        return Ok(ceremony.lock());
                    }
                    Output::Failed(failure) => {
                        let why = self.explain(&failure);
                        self.host.give_up(&why);
                        // One of these jobs withdraws the promise of the ledger.
                        self.jobs.finish().await?;
                        return Err(Error::CeremonyFailed { why });
                    }
                    output => {
                        self.jobs.start(&output, ceremony);
                        self.host.send(&output);
                    }
                }
            }
            let progress = self.progress(ceremony);
            let is_due = self.is_due(&progress);
            if is_due {
                self.shown = Some(progress.clone());
                report(progress.clone());
            }
            if !is_leaving && ceremony.waiting().stage == Stage::Leaving {
                is_leaving = true;
                leave_timeout.as_mut().reset(Instant::now() + LEAVE_TIMEOUT);
            }
            if ceremony.waiting().stage != stage {
                stage = ceremony.waiting().stage;
                since = Instant::now();
            }
            let staying = peers_that_stay(ceremony);
            let entries = tokio::select! {
                () = stop.cancelled() => return Err(Error::CeremonyStopped),
                () = tokio::time::sleep(MISSING_AFTER), if !is_due && self.shown.as_ref() != Some(&progress) => {
                    self.shown = Some(progress.clone());
                    report(progress);
                    continue;
                }
                () = tokio::time::sleep_until(since + STILL_WAITING_AFTER), if stage == Stage::Gathering && !has_reported_timeout => {
                    has_reported_timeout = true;
                    report(Progress::StillWaiting { until: unix_now() + self.timeout.saturating_sub(since.elapsed()).as_secs() });
                    continue;
                }
                () = tokio::time::sleep_until(since + self.timeout) => {
                    let missing = self.listed(&ceremony.waiting().peers);
                    return Err(Error::CeremonyOverdue { missing, waited: self.timeout });
                }
                () = &mut leave_timeout, if !staying.is_empty() => {
                    staying.into_iter().map(JournalEntry::Left).collect()
                }
                why = self.invitations.used_again(), if !ceremony.has_signed() => {
                    let why = call_off::give_up(&self.host, stage, &why);
                    self.jobs.finish().await?;
                    tokio::time::sleep(PEER_RETRY_WINDOW).await;
                    return Err(Error::CeremonyFailed { why });
                }
                // It goes through the journal, so that a restarted node does not sign the lock after its promise is withdrawn.
                () = called_off.cancelled(), if !ceremony.has_signed() => {
                    vec![JournalEntry::GaveUp(self.me, "the change was cancelled".to_owned())]
                }
                entry = self.jobs.next() => vec![entry?],
                entries = next(&mut self.names, &mut events, report) => entries.ok_or(Error::CeremonyStopped)?,
            };
            let gave_up: Vec<(PeerIndex, String)> = entries.iter().filter_map(gave_up).collect();
            // Signing and checking for a thousand validators takes seconds. The network must go on meanwhile.
            outputs = tokio::task::block_in_place(|| ceremony.apply(entries))?;
            if !outputs.iter().any(is_final_output) {
                let is_finished = ceremony.lock().is_some();
                let progress = |(peer, why)| Progress::GaveUp { peer: self.names.of(peer), why, is_finished };
                gave_up.into_iter().map(progress).for_each(&mut *report);
            }
        }
    }

    /// Returns the key ceremony's current stage and the operators that this node is waiting for, to show to the user.
    ///
    /// A stage begins with the node waiting for everyone, which is not worth showing. So the list of operators is empty if the user has not
    /// been shown this stage yet. In `Stage::Gathering`, where the operators connect, the list is filled in from the start.
    fn progress(&self, ceremony: &JournaledCeremony) -> Progress {
        let waiting = ceremony.waiting();
        let is_new = !matches!(&self.shown, Some(Progress::Waiting { stage, .. }) if *stage == waiting.stage);
        let missing = if !is_new || waiting.stage == Stage::Gathering {
            waiting.peers.into_iter().map(|peer| self.names.of(peer)).collect()
        } else {
            Vec::new()
        };
        Progress::Waiting { stage: waiting.stage, missing }
    }

    /// Returns true if `progress` should be reported to the operator immediately. That is the case when the key ceremony moves to its next
    /// stage, and when a peer connects at the start of the ceremony.
    fn is_due(&self, progress: &Progress) -> bool {
        match (&self.shown, progress) {
            (Some(shown), progress) if shown == progress => false,
            (Some(Progress::Waiting { stage: shown, .. }), Progress::Waiting { stage, .. }) => {
                stage != shown || *stage == Stage::Gathering
            }
            _ => true,
        }
    }

    fn listed(&self, peers: &[PeerIndex]) -> String {
        peers.iter().map(|peer| self.names.of(*peer).to_string()).collect::<Vec<_>>().join(", ")
    }

    fn explain(&self, failure: &Failure) -> String {
        if failure.culprits.is_empty() {
            failure.cause.to_string()
        } else {
            format!("{}: {}", self.listed(&failure.culprits), failure.cause)
        }
    }
}

/// Returns the peers that may still need this node in the key ceremony's last stage. In any other stage, the list is empty.
///
/// A finished node stays online in case a peer lacks its final message. A peer shows that it is done by disconnecting. If this node
/// restarts, it can miss that disconnect and list the peer forever, so the caller needs a timeout.
fn peers_that_stay(ceremony: &JournaledCeremony) -> Vec<PeerIndex> {
    let Waiting { stage, mut peers } = ceremony.waiting();
    peers.retain(|_| stage == Stage::Leaving);
    peers
}

/// Waits for network events that are inputs to the ceremony, and returns them as a batch. Returns `None` if the network has stopped.
async fn next(
    names: &mut OperatorNames,
    events: &mut mpsc::Receiver<Event>,
    report: &mut (dyn FnMut(Progress) + Send),
) -> Option<Vec<JournalEntry>> {
    let mut arrived = Vec::new();
    let mut entries = Vec::new();
    while entries.is_empty() {
        if events.recv_many(&mut arrived, BATCH).await == 0 {
            return None;
        }
        for event in arrived.drain(..) {
            match event {
                Event::Joined(peer) => entries.push(JournalEntry::Joined(peer)),
                Event::Left(peer) => entries.push(JournalEntry::Left(peer)),
                Event::Reached { peer, step } => entries.push(JournalEntry::Reached(peer, step)),
                Event::Message(frame) => entries.push(JournalEntry::Frame(frame)),
                Event::GaveUp { peer, why } => entries.push(JournalEntry::GaveUp(peer, why)),
                Event::Refused { peer, why } => report(Progress::Refused { peer: names.of(peer), why }),
                Event::Named { peer, nickname, version } => {
                    names.learn(peer, nickname.clone());
                    let peer = names.of(peer).to_string();
                    tracing::info!(topic = "dkg", peer, nickname, version, "Operator connected");
                }
            }
        }
    }
    Some(entries)
}

fn gave_up(entry: &JournalEntry) -> Option<(PeerIndex, String)> {
    if let JournalEntry::GaveUp(peer, why) = entry { Some((*peer, why.clone())) } else { None }
}
