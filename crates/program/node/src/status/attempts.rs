//! Tracks whether each component, such as a beacon node, signer or builder, succeeded in its latest attempt at each kind of work. The
//! results are persisted to disk. None of this blocks a duty.

use std::sync::Arc;
use std::time::Duration;

use cluster::builders::Builder;
use diagnosis::attempts::{Attempt, Attempts};
use diagnosis::{Identity, Observations, review};
use eth::Slot;
use qbft::PeerIndex;
use store::DataDirectory;
use tokio::task::spawn_blocking;

use super::Status;
use crate::chain::ChainClient;

/// How many epochs in the future a saved attempt may be dated. Later ones are discarded when loaded from disk. An attempt records whether a
/// beacon node, signer or builder succeeded at its latest task.
///
/// An attempt is dated by its duty's slot. That slot can be in the future, because proposer preferences are signed up to two epochs in
/// advance.
const EPOCHS_AHEAD: u64 = 3;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Tracks the result of the latest attempt by each beacon node, signer or builder at each kind of work, such as signing a block. Loads
/// earlier results from disk, then updates them every slot and saves any changes. Never returns.
pub(crate) async fn keep(chain: ChainClient, identity: Identity, me: PeerIndex, data: DataDirectory) {
    note_builders(&chain);
    restore(&chain, data.clone()).await;
    tokio::join!(
        review_each_slot(&chain, &identity, me),
        follow_files(Arc::clone(&chain.config.status), data)
    );
}

async fn restore(chain: &ChainClient, data: DataDirectory) {
    let read = spawn_blocking(move || (store::attempts::read(&data), store::attempts::dismissed(&data)));
    let Ok((stored, dismissed)) = read.await else { return };
    let stored = stored.unwrap_or_else(|error| {
        tracing::warn!(topic = "tracker", %error, "Discarding failure history (duties are not affected)");
        Vec::new()
    });

    let last = Slot(chain.current_slot().0 + EPOCHS_AHEAD * chain.config.spec.slots_per_epoch);
    let mut attempts = Attempts::restore(stored, last);
    attempts.dismiss(|attempt| dismissed.contains(&attempt.slot));
    chain.config.status.update(|state| {
        for Attempt { component, work, slot, fault, .. } in state.attempts.all().iter().cloned() {
            attempts.note(component, work, slot, fault);
        }
        state.attempts = attempts;
    });
}

fn note_builders(chain: &ChainClient) {
    let builders = chain.config.builders.direct();
    chain.config.status.update(|state| {
        state.builders.configured = builders.iter().map(Builder::name).collect();
        state.builders.trusted_gwei = builders.iter().map(|it| (it.name(), it.trusted_gwei)).collect();
    });
}

async fn review_each_slot(chain: &ChainClient, identity: &Identity, me: PeerIndex) {
    let config = &chain.config;
    loop {
        chain.quiet_moment().await;
        note_builders(chain);
        config.status.update(|state| review(identity, me.0.into(), state, config.clock.now(), &config.spec));
    }
}

/// Keeps `attempts.json` in the data directory up to date. Never returns. The file has the latest success or failure of each component,
/// such as a beacon node or signer.
///
/// This loop rewrites the file whenever the set of unresolved failures changes. It also clears the failures that the operator has dismissed
/// with `status --dismiss`. While there are no failures, the loop does not touch the disk.
async fn follow_files(status: Arc<Status>, data: DataDirectory) {
    let mut stored = status.read(open_faults);
    let mut has_warned = false;
    loop {
        store::ticks::next(POLL_INTERVAL).await;
        if status.read(|state| state.attempts.failures().next().is_some()) {
            let data = data.clone();
            let dismissed =
                spawn_blocking(move || store::attempts::dismissed(&data)).await.unwrap_or_default();
            status.update(|state| state.attempts.dismiss(|attempt| dismissed.contains(&attempt.slot)));
        }

        let faults = status.read(open_faults);
        // `status --dismiss` reads the file, so one that the operator has deleted is written again.
        let path = data.path(store::names::ATTEMPTS);
        let is_lost = !faults.is_empty() && spawn_blocking(move || !path.exists()).await.unwrap_or(false);
        if faults == stored && !is_lost {
            continue;
        }
        let all = status.read(|state| state.attempts.all().to_vec());
        let data = data.clone();
        match spawn_blocking(move || store::attempts::write(&data, &all)).await {
            Ok(Ok(())) => {
                stored = faults;
                has_warned = false;
            }
            Ok(Err(error)) if !has_warned => {
                has_warned = true;
                tracing::warn!(topic = "tracker", %error, "Failed to save failure history (duties are not affected)");
            }
            _ => {}
        }
    }
}

fn open_faults(observed: &Observations) -> Vec<Attempt> {
    observed.attempts.all().iter().filter(|attempt| attempt.has_open_fault()).cloned().collect()
}
