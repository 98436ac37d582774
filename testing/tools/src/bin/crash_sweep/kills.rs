//! Killing the victim at each system call of a signing slot.
//!
//! `strace` counts the calls for each thread and name. So the sweep kills at the first, second, … `writev` of the
//! network thread, and so on.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::time::Duration;

use duty::DutyKind;
use eth::Slot;

use crate::call::Call;
use crate::checks::{self, SLOW_SLOTS};
use crate::cluster::Cluster;
use crate::disk::Image;
use crate::options::Options;
use crate::report::Report;
use crate::strace::{Tracer, Watch};
use devnet::Error;

/// `strace` attaches this long before a slot.
const EARLY: Duration = Duration::from_millis(80);

/// Slots differ in their number of calls. The sweep tries 1.5 times the counted number plus this.
const MARGIN: usize = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ThreadRole {
    /// The engine, all sockets and the log.
    Network,
    Ledger,
    /// The ledger in the first slot of an epoch, when it also deletes old records.
    Upkeep,
    Recorder,
    /// The watermarks of the peers: an appended line, or once an epoch a new file that replaces the old one.
    Watermarks,
}

const ROLES: [ThreadRole; 5] = [
    ThreadRole::Ledger,
    ThreadRole::Recorder,
    ThreadRole::Watermarks,
    ThreadRole::Network,
    ThreadRole::Upkeep,
];

impl fmt::Display for ThreadRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ThreadRole::Network => "network",
            ThreadRole::Ledger => "ledger",
            ThreadRole::Upkeep => "upkeep",
            ThreadRole::Recorder => "recorder",
            ThreadRole::Watermarks => "witness",
        })
    }
}

/// Counts each thread's calls in a slot, then kills the victim at the first, the second, … of each.
pub(crate) async fn sweep(
    options: &Options,
    cluster: &mut Cluster,
    scratch: &Path,
    report: &mut Report,
    progress: &mut impl FnMut(&str),
) -> Result<(), Error> {
    report.slot.clear();
    // Only one slot of an epoch qualifies, so a partial sweep skips these.
    let roles = ROLES.into_iter().filter(|role| *role != ThreadRole::Upkeep || options.every == 1);
    for role in roles {
        let mut seen = count_calls(cluster, role, scratch, report).await?;
        seen.retain(|name, _| options.system_calls.is_empty() || options.system_calls.contains(name));
        progress(&format!("{role}: {seen:?} in a slot"));
        for (name, count) in seen {
            let most = count + count / 2 + MARGIN;
            for at in (1..=most).step_by(options.every.max(1)) {
                let kill = Kill { role, at, inject: format!("{name}:signal=SIGKILL:when={at}") };
                match kill.done(cluster, scratch, report).await? {
                    Some(line) => progress(&line),
                    // Slots differ: a call that did not come now may come in another slot.
                    None if at > count => break,
                    None => report.not_reached += 1,
                }
            }
        }
    }
    Ok(())
}

async fn count_calls(
    cluster: &mut Cluster,
    role: ThreadRole,
    scratch: &Path,
    report: &mut Report,
) -> Result<BTreeMap<String, usize>, Error> {
    for _ in 0..SLOW_SLOTS {
        let slot = role.next_slot(cluster);
        cluster.until(slot, EARLY).await;
        let tracers = Tracers::attach(cluster, role, None, scratch).await?;
        cluster.until(Slot(slot.0 + 1), EARLY).await;
        let (seen, _) = tracers.end().await;
        cluster.read_new()?;
        if seen.is_empty() || !cluster.did(slot, DutyKind::Attester) {
            report.slow_slots += 1;
            continue;
        }
        let mut count = BTreeMap::new();
        for call in &seen {
            *count.entry(call.name.clone()).or_default() += 1;
            report.note_counting(&place(role, call, cluster));
        }
        return Ok(count);
    }
    report.violate("survey", format!("{role}: no slot in which the victim works could be watched"));
    Ok(BTreeMap::new())
}

impl ThreadRole {
    fn next_slot(self, cluster: &Cluster) -> Slot {
        let next = cluster.next_slot();
        if self != ThreadRole::Upkeep {
            return next;
        }
        let length = cluster.spec.slots_per_epoch;
        Slot(next.0.div_ceil(length) * length)
    }
}

fn place(role: ThreadRole, call: &Call, cluster: &Cluster) -> String {
    format!("{role} {} {}", call.name, cluster.name_of(&call.target))
}

struct Kill {
    role: ThreadRole,
    at: usize,
    inject: String,
}

impl Kill {
    async fn done(
        &self,
        cluster: &mut Cluster,
        scratch: &Path,
        report: &mut Report,
    ) -> Result<Option<String>, Error> {
        let slot = self.role.next_slot(cluster);
        let disconnects = cluster.observer.disconnects().to_vec();
        cluster.until(slot, EARLY).await;
        let before = Image::of(cluster.ledger())?;
        let tracers = Tracers::attach(cluster, self.role, Some(&self.inject), scratch).await?;
        let next = Slot(slot.0 + 1);
        let (calls, ledger_calls) = if cluster.is_killed_before(next).await {
            tracers.ended().await
        } else {
            let seen = tracers.end().await;
            // The call may have come in the next slot, before `strace` detached.
            if !cluster.has_just_ended().await {
                return Ok(None);
            }
            seen
        };
        let unknown = || format!("{} unknown", self.role);
        let place = Call::last_open(&calls).map_or_else(unknown, |call| place(self.role, call, cluster));
        cluster.wait_for_disconnects(&disconnects).await?;
        let mut wrong = checks::on_disk(cluster, &before, &ledger_calls, scratch)?;
        let ready = cluster.restart().await?;
        report.ready.add(ready);
        let next = cluster.next_slot();
        wrong.extend(checks::attests(cluster, next, report).await?);
        let line = format!(
            "  slot {slot}: killed at call {} ({place}), ready after {} ms",
            self.at,
            ready.as_millis()
        );
        report.point("kill", &place, wrong);
        Ok(Some(line))
    }
}

struct Tracers {
    role: Tracer,
    /// The tracer of the ledger's thread, unless the other tracer has that thread already.
    ledger: Option<Tracer>,
}

impl Tracers {
    async fn attach(
        cluster: &mut Cluster,
        role: ThreadRole,
        inject: Option<&str>,
        scratch: &Path,
    ) -> Result<Tracers, Error> {
        let threads = cluster.threads()?;
        let alone = |id| Watch { id, whole_process: false, files: Vec::new(), inject: None };
        // Any thread may do this, so the filter is by file.
        let writer = |files| Watch { id: threads.process, whole_process: true, files, inject: None };
        let watch = match role {
            // The runtime's worker moves to another thread whenever a task blocks, so all threads are watched.
            ThreadRole::Network => writer(Vec::new()),
            ThreadRole::Ledger | ThreadRole::Upkeep => alone(threads.ledger),
            ThreadRole::Recorder => writer(cluster.recording().into_iter().collect()),
            ThreadRole::Watermarks => writer(
                ["witness.json", "witness.draft"].map(|name| cluster.ledger().with_file_name(name)).into(),
            ),
        };
        let watch = Watch { inject: inject.map(str::to_owned), ..watch };
        // Only one `strace` can attach to a thread.
        let ledger = match role == ThreadRole::Network && threads.is_confined {
            true => Some(Tracer::attach(&alone(threads.ledger), scratch.join("ledger.strace")).await?),
            false => None,
        };
        Ok(Tracers { role: Tracer::attach(&watch, scratch.join("lane.strace")).await?, ledger })
    }

    /// Detaches. Returns the calls of the thread and those of the ledger's thread.
    async fn end(self) -> (Vec<Call>, Vec<Call>) {
        let calls = self.role.end().await;
        let ledger = match self.ledger {
            Some(ledger) => ledger.end().await,
            None => calls.clone(),
        };
        (calls, ledger)
    }

    /// Like `end`, after the victim has ended.
    async fn ended(self) -> (Vec<Call>, Vec<Call>) {
        let calls = self.role.ended().await;
        let ledger = match self.ledger {
            Some(ledger) => ledger.ended().await,
            None => calls.clone(),
        };
        (calls, ledger)
    }
}
