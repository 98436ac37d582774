//! Compares the signatures that the victim sent with the records in its ledger.

use std::path::Path;
use std::time::Duration;

use duty::DutyKind;
use eth::{Epoch, Slot};
use slashing::Signable;

use crate::call::Call;
use crate::cluster::Cluster;
use crate::disk::{Image, Records, Unsynced};
use crate::load::Load;
use crate::report::Report;
use devnet::Error;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Slots in a row that may be too slow to count.
pub(crate) const SLOW_SLOTS: u64 = 8;

/// Checks that the ledger has a record of each signature that the victim sent, and that none is slashable. Returns the
/// violations.
pub(crate) fn in_ledger(cluster: &Cluster, scratch: &Path) -> Result<Vec<String>, Error> {
    let mut wrong = missing(cluster, "the ledger", Image::of(cluster.ledger())?.records(scratch));
    wrong.extend(cluster.observer.contradictions());
    Ok(wrong)
}

/// Like `in_ledger`, and for the ledgers that a power cut would leave now. `before` is a copy of its files from before
/// the calls. The victim must not run.
pub(crate) fn on_disk(
    cluster: &Cluster,
    before: &Image,
    calls: &[Call],
    scratch: &Path,
) -> Result<Vec<String>, Error> {
    let mut wrong = in_ledger(cluster, scratch)?;
    let after = Image::of(cluster.ledger())?;
    wrong.extend(lost_without_power(cluster, before, &after, calls, scratch));
    Ok(wrong)
}

/// The signatures that were sent and that a power cut would remove from the ledger. `calls` must have all writes between the copies
/// `before` and `after`.
pub(crate) fn lost_without_power(
    cluster: &Cluster,
    before: &Image,
    after: &Image,
    calls: &[Call],
    scratch: &Path,
) -> Vec<String> {
    let unsynced = Unsynced::after(calls, cluster.ledger());
    if unsynced.bytes() == 0 {
        return Vec::new();
    }
    let cut = after.after_power_cut(&unsynced, before);
    let torn = after.torn(&unsynced, before);
    let mut lost = missing(cluster, "the ledger after a power cut", cut.records(scratch));
    lost.extend(missing(cluster, "the ledger after a power cut with torn writes", torn.records(scratch)));
    lost
}

fn missing(cluster: &Cluster, ledger: &str, records: Result<Records, String>) -> Vec<String> {
    let records = match records {
        Ok(records) => records,
        Err(why) => return vec![format!("{ledger} does not open: {why}")],
    };
    let released = cluster.observer.released();
    let missing = released.filter(|released| {
        // For a response to the client, only the root is known.
        let what = released.what.unwrap_or(match released.kind {
            DutyKind::Proposer => Signable::Block { slot: released.slot },
            _ => Signable::Attestation { source: Epoch(0), target: cluster.spec.epoch_of(released.slot) },
        });
        !records.covers(released.key, released.signing_root, what)
    });
    let each = missing.map(|released| {
        let (slot, kind) = (released.slot, released.kind.name());
        let how = if released.what.is_some() { "a signature" } else { "the client's answer" };
        format!("{slot}/{kind} of {} left as {how}, and {ledger} has no record of it", released.key)
    });
    each.collect()
}

/// Checks that the victim attests before the end of the slot.
///
/// A slot does not count if the other nodes fail, too, if the victim is only late, or if the machine is overloaded.
/// Then the next slot is checked.
pub(crate) async fn attests(
    cluster: &mut Cluster,
    slot: Slot,
    report: &mut Report,
) -> Result<Option<String>, Error> {
    for slot in (slot.0..slot.0 + SLOW_SLOTS).map(Slot) {
        let load = Load::begin();
        if attests_in(cluster, slot).await? {
            return Ok(None);
        }
        let is_late = cluster.was_late(slot, DutyKind::Attester);
        if cluster.others_did(slot, DutyKind::Attester) && !is_late && !load.is_heavy() {
            return Ok(Some(format!(
                "it did not attest in slot {slot}; it says: {}",
                cluster.last_log_line()
            )));
        }
        report.slow_slots += 1;
    }
    Ok(Some(format!("it did not attest in any slot from {slot} on; it says: {}", cluster.last_log_line())))
}

async fn attests_in(cluster: &mut Cluster, slot: Slot) -> Result<bool, Error> {
    let end_ns = cluster.spec.slot_start_ns(Slot(slot.0 + 1));
    loop {
        let is_over = cluster.clock.now_ns() >= end_ns;
        cluster.read_new()?;
        let did = cluster.did(slot, DutyKind::Attester);
        if did || is_over {
            return Ok(did);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Checks the chain after the sweep.
pub(crate) fn end(cluster: &mut Cluster, report: &mut Report) -> Result<(), Error> {
    cluster.read_new()?;
    let (slashable, wrong) = cluster.message_counts();
    if slashable > 0 {
        report.violate("chain", format!("{slashable} contradicting messages reached the chain"));
    }
    if wrong > 0 {
        report.violate("chain", format!("{wrong} wrong signatures reached the chain"));
    }
    report.released = cluster.observer.seen();
    Ok(())
}
