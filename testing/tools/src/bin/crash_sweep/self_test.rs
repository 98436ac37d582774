//! Tests the sweep itself: without syncs for a slot, it must find signatures that a power cut removes from the ledger.

use std::path::Path;

use duty::DutyKind;
use eth::Slot;

use crate::checks::{self, SLOW_SLOTS};
use crate::cluster::Cluster;
use crate::disk::Image;
use crate::faults::{EARLY, attach, detach};
use crate::report::Report;
use devnet::Error;

/// The calls return success and do nothing.
const NO_SYNCS: &str = "fsync,fdatasync:retval=0";

/// Disables the ledger's syncs for a slot in which the victim attests. The sweep must then find signatures without a
/// record.
pub(crate) async fn sweep(
    cluster: &mut Cluster,
    scratch: &Path,
    report: &mut Report,
    progress: &mut impl FnMut(&str),
) -> Result<(), Error> {
    for _ in 0..SLOW_SLOTS {
        cluster.until(cluster.next_slot(), EARLY).await;
        let before = Image::of(cluster.ledger())?;
        let tracer = attach(cluster, Some(NO_SYNCS.to_owned()), scratch).await?;
        // On a busy machine the slot may have begun before the syncs were disabled.
        let slot = cluster.next_slot();
        cluster.until(Slot(slot.0 + 1), EARLY).await;
        let (after, calls) = detach(cluster, tracer).await?;
        if !cluster.did(slot, DutyKind::Attester) {
            report.slow_slots += 1;
            continue;
        }
        let lost = checks::lost_without_power(cluster, &before, &after, &calls, scratch);
        let of_slot = format!("{slot}/{} ", DutyKind::Attester.name());
        let found = lost.iter().find(|why| why.starts_with(&of_slot));
        progress(&format!("  slot {slot}: no syncs; found: {}", found.map_or("nothing", String::as_str)));
        let blind = || "signatures left without a synced record, and the sweep did not notice".to_owned();
        report.point("no syncs", "ledger", found.is_none().then(blind).into_iter().collect());
        return Ok(());
    }
    report.violate("proof", "no slot in which the victim works could be watched".to_owned());
    Ok(())
}
