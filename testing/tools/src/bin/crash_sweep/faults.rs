//! Makes system calls on the ledger's files fail.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use duty::DutyKind;
use eth::Slot;

use crate::call::Call;
use crate::checks::{self, SLOW_SLOTS};
use crate::cluster::Cluster;
use crate::disk::{Image, log_of};
use crate::options::Options;
use crate::report::Report;
use crate::strace::{OUTGOING, Tracer, Watch};
use devnet::Error;

/// The faults begin and end this long before a slot.
pub(crate) const EARLY: Duration = Duration::from_millis(150);

const ERRORS: [&str; 3] = ["ENOSPC", "EIO", "EROFS"];

/// Duties that do not need the ledger.
const HARMLESS: [DutyKind; 2] = [DutyKind::SyncMessage, DutyKind::Randao];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Extent {
    Once,
    /// That call and all later ones of the same name in the slot.
    FromThere,
    /// Every call of the slot.
    Everything,
}

/// Counts the ledger's calls in a slot, then lets the first, the second, … fail, alone or with all that follow.
pub(crate) async fn sweep(
    options: &Options,
    cluster: &mut Cluster,
    scratch: &Path,
    report: &mut Report,
    progress: &mut impl FnMut(&str),
) -> Result<(), Error> {
    let seen = count_calls(cluster, scratch, report).await?;
    progress(&format!("ledger's files: {seen:?} in a slot"));
    let everything =
        ERRORS.map(|error| Fault { error, calls: OUTGOING.join(","), at: 1, extent: Extent::Everything });
    let each = ERRORS.into_iter().flat_map(|error| single(error, &seen)).step_by(options.every.max(1));
    for fault in everything.into_iter().chain(each) {
        progress(&fault.done(cluster, scratch, report).await?);
    }
    Ok(())
}

/// How many calls of each name the ledger makes on its files in a slot in which the victim works.
async fn count_calls(
    cluster: &mut Cluster,
    scratch: &Path,
    report: &mut Report,
) -> Result<BTreeMap<String, usize>, Error> {
    for _ in 0..SLOW_SLOTS {
        let slot = cluster.next_slot();
        cluster.until(slot, EARLY).await;
        let tracer = attach(cluster, None, scratch).await?;
        cluster.until(Slot(slot.0 + 1), EARLY).await;
        let calls = tracer.end().await;
        cluster.read_new()?;
        if !calls.is_empty() && cluster.did(slot, DutyKind::Attester) {
            let mut seen = BTreeMap::new();
            calls.into_iter().for_each(|call| *seen.entry(call.name).or_default() += 1);
            return Ok(seen);
        }
        report.slow_slots += 1;
    }
    report.violate("survey", "no slot in which the victim works could be watched".to_owned());
    Ok(BTreeMap::new())
}

fn single(error: &'static str, seen: &BTreeMap<String, usize>) -> Vec<Fault> {
    let mut faults = Vec::new();
    for (calls, count) in seen {
        for (at, extent) in (1..=*count).flat_map(|at| [(at, Extent::Once), (at, Extent::FromThere)]) {
            faults.push(Fault { error, calls: calls.clone(), at, extent });
        }
    }
    faults
}

pub(crate) async fn attach(
    cluster: &mut Cluster,
    inject: Option<String>,
    scratch: &Path,
) -> Result<Tracer, Error> {
    let files = vec![cluster.ledger().to_owned(), log_of(cluster.ledger())];
    let watch = Watch { id: cluster.threads()?.ledger, whole_process: false, files, inject };
    Tracer::attach(&watch, scratch.join("faults.strace")).await
}

/// Reads what the victim has sent, copies its ledger, and then ends the trace. Returns the copy and the traced calls.
///
/// The victim goes on running. A later copy could have a commit whose sync is missing from the trace, and a later reading could have a
/// signature whose record is missing from the copy.
pub(crate) async fn detach(cluster: &mut Cluster, tracer: Tracer) -> Result<(Image, Vec<Call>), Error> {
    cluster.read_new()?;
    let image = Image::of(cluster.ledger())?;
    Ok((image, tracer.end().await))
}

struct Fault {
    error: &'static str,
    /// Names of system calls, each counted by itself.
    calls: String,
    at: usize,
    extent: Extent,
}

impl Fault {
    async fn done(
        &self,
        cluster: &mut Cluster,
        scratch: &Path,
        report: &mut Report,
    ) -> Result<String, Error> {
        let Fault { error, calls, at, extent } = self;
        let plus = if *extent == Extent::Once { "" } else { "+" };
        let inject = format!("{calls}:error={error}:when={at}{plus}");
        cluster.until(cluster.next_slot(), EARLY).await;
        let before = Image::of(cluster.ledger())?;
        let tracer = attach(cluster, Some(inject), scratch).await?;
        // On a busy machine the slot may have begun before the fault, and a signature may rightly have left in it.
        let slot = cluster.next_slot();
        cluster.until(Slot(slot.0 + 1), EARLY).await;
        let (after, calls) = detach(cluster, tracer).await?;
        let mut wrong = checks::lost_without_power(cluster, &before, &after, &calls, scratch);
        if *extent == Extent::Everything {
            wrong.extend(without_ledger(cluster, slot));
        }
        let failed: Vec<&Call> = calls.iter().filter(|call| call.returned == Some(-1)).collect();
        let Some(first) = failed.first() else {
            report.not_reached += 1;
            return Ok(format!("  slot {slot}: {error} at call {at} of {}: not reached", self.calls));
        };
        let place = format!("{} {}", first.name, cluster.name_of(&first.target));
        // The victim retries. As soon as it can write, it may sign late duties.
        cluster.read_new()?;
        wrong.extend(checks::in_ledger(cluster, scratch)?);
        wrong.extend(checks::attests(cluster, Slot(slot.0 + 1), report).await?);
        let (what, place) = match extent {
            Extent::Once => (error.to_string(), place),
            Extent::FromThere => (format!("{error} from there on"), place),
            Extent::Everything => (format!("{error} for a slot"), "everything".to_owned()),
        };
        let line = format!("  slot {slot}: {what} at {place}, {} calls fail", failed.len());
        report.point(&what, &place, wrong);
        Ok(line)
    }
}

/// Checks that the victim sent no slashable type of signature in the slot, and did the duties that need no ledger.
pub(crate) fn without_ledger(cluster: &Cluster, slot: Slot) -> Vec<String> {
    let mut wrong = Vec::new();
    if let Some(released) = cluster.observer.released().find(|released| released.slot == slot) {
        wrong.push(format!("{slot}/{} left though the ledger could not write", released.kind.name()));
    }
    let stopped = HARMLESS.into_iter().filter(|kind| {
        let is_late = cluster.was_late(slot, *kind);
        cluster.others_did(slot, *kind) && !cluster.did(slot, *kind) && !is_late
    });
    wrong.extend(stopped.map(|kind| format!("{slot}/{} was not done, and needs no ledger", kind.name())));
    wrong
}
