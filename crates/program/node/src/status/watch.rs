//! Polls for state that produces no events: whether the peers respond, how full the disk is, and whether the keymanager accepts keystores.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use diagnosis::observations::POLL_INTERVAL;
use diagnosis::risk::Risk;
use diagnosis::{Facts, Identity};
use eth::Spec;
use qbft::PeerIndex;
use store::clock::Clock;
use store::ticks;
use tokio::time::{Instant, sleep};

use super::Status;
use crate::keymanager::FailedImports;

/// The number of `POLL_INTERVAL` ticks between status requests to the peers, while a peer reports that it cannot perform its duties.
/// Without these extra requests, this node could take a minute to notice that the peer has recovered.
const RETRY_AFTER: u64 = 5;

/// The shortest time between two looks for new problems. A problem's start time is that of the first look that sees it. That is precise
/// enough, because start times are displayed only to the minute.
const BETWEEN_ONSET_CHECKS: Duration = Duration::from_secs(5);

const BETWEEN_DISK_CHECKS: Duration = Duration::from_secs(60);

/// Monitors the peers' pings, and keeps the peers informed of whether this node can sign.
pub(crate) async fn peers(
    status: Arc<Status>,
    host: net::Host,
    (identity, me): (Identity, PeerIndex),
    clock: Clock,
    spec: Arc<Spec>,
) {
    let mut onsets_checked = Instant::now();
    for look in 1..=u64::MAX {
        ticks::next(POLL_INTERVAL).await;
        let connected = host.connected();
        let others = (0..=u8::MAX).map(PeerIndex).filter(|peer| *peer != me);
        let readings: Vec<_> =
            others.zip(host.peer_readings()).filter(|(peer, _)| connected.contains(peer)).collect();
        let awaits_recovery = status.update(|state| {
            state.liveness.look(readings.iter().map(|(peer, read)| (*peer, read.signs_of_life)), clock.now());
            for (peer, _) in readings.iter().filter(|(_, read)| read.is_pausing) {
                state.liveness.excuse(*peer);
            }
            state.pings =
                readings.iter().filter_map(|(peer, read)| Some((*peer, read.round_trip?))).collect();
            state.is_reached_from_outside = host.is_reached_from_outside();
            // The brake mostly stops the peers too, and they are released one by one.
            !state.holds.brake.is_empty() || connected.iter().any(|peer| state.peers.says_unable(*peer))
        });
        if awaits_recovery {
            ticks::wake();
            if look % RETRY_AFTER == 0 {
                host.refresh_peer_info();
            }
        }

        let facts = status.read(|state| Facts::gather(&identity, me.0.into(), state, clock.now(), &spec));
        host.set_ability(diagnosis::own_ability(&facts));

        if onsets_checked.elapsed() >= BETWEEN_ONSET_CHECKS {
            onsets_checked = Instant::now();
            let problems = diagnosis::diagnose(&facts).problems;
            status.update(|state| state.onsets.update(&problems, facts.now));
        }
    }
}

/// Periodically records the free space on the ledger's disk in the status. A hung disk blocks only this task.
pub(crate) async fn disk(status: Arc<Status>, ledger: PathBuf) {
    loop {
        let ledger = ledger.clone();
        let measured = tokio::task::spawn_blocking(move || store::disk::free_space(&ledger)).await;
        status.update(|state| state.free_bytes = measured.ok().and_then(Result::ok));
        sleep(BETWEEN_DISK_CHECKS).await;
    }
}

/// Copies keymanager import failures into the status. The imports start before the status exists, so they cannot report to it directly.
pub(crate) async fn keymanager(status: Arc<Status>, failed: FailedImports) {
    let mut locks = failed.subscribe();
    loop {
        let has_failed = !locks.borrow_and_update().is_empty();
        status.note_risk(Risk::Keymanager, has_failed);
        locks.changed().await.expect("this task holds a sender");
    }
}
