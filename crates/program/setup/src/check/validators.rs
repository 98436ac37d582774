//! Looks up the validators on chain for two checks, and skips the lookup if neither applies:
//!
//! - If the node is stopped, counts the cluster's validators that are active on chain, and so have duties that this node is missing.
//! - If a doppelganger check is pending, tests whether the beacon nodes serve the liveness API that it needs.

use beacon::api::Validator;
use beacon::client::Client;
use cluster::Lock;
use diagnosis::probes::validators::{Liveness, Validators};
use eth::{Epoch, Spec, ValidatorIndex};
use futures::future::join_all;
use store::clock::EpochClock;
use store::{DataDirectory, ledger_setup, names};

use super::Config;

/// Runs two checks on the cluster's validators, each only if it applies. If neither applies, returns an empty result.
///
/// - If the Phalanx node is stopped, counts the active validators, so that the operator can be warned about missed duties.
/// - If the node has a doppelganger check ahead, tests whether each beacon node serves the liveness API that the check needs.
///
/// `clients` has one API client per beacon node. `has_responded` is true if the Phalanx node responded at its monitoring address, and so is
/// not stopped.
pub(super) async fn probe(
    config: &Config,
    lock: &Lock,
    clients: &[Client],
    spec: &Spec,
    has_responded: bool,
) -> Validators {
    let data = &config.files.data;
    let state = data.node_state();
    let epoch = EpochClock::of(spec).current_epoch();

    let is_stopped = !has_responded && has_stopped(data);
    let has_new_shares = state.wait.is_none() && state.unused_shares(lock.lock_hash).is_some();
    let has_check_ahead = config.doppelganger_epochs > 0
        && !has_new_shares
        && ledger_setup::needs_doppelganger_check(data, epoch).unwrap_or(false);
    if !is_stopped && !has_check_ahead {
        return Validators::default();
    }

    let validators = look_up(lock, clients).await;
    let mut probed = Validators { is_restored: state.is_restored(), ..Validators::default() };
    if is_stopped {
        probed.active_while_stopped =
            validators.iter().filter(|validator| validator.status.is_active()).count();
    }

    // The doppelganger check makes no liveness request for validators that are not on the chain.
    if has_check_ahead && let Some(validator) = validators.first() {
        let previous = Epoch(epoch.0.saturating_sub(1));
        probed.liveness =
            join_all(clients.iter().map(|client| liveness(client, previous, validator.index))).await;
    }
    probed
}

/// Returns true if a node has run in this directory and is not running now.
///
/// An earlier run is detected by files that only a node writes. The slashing protection database is not one of them, because commands can
/// create it before the first start. The node counts as running if a process has that database open, even if the node did not respond to
/// this check.
fn has_stopped(data: &DataDirectory) -> bool {
    let has_run = [names::PEER_WATERMARKS, names::EARNINGS].iter().any(|name| data.path(name).exists());
    has_run && !custody::SqliteStore::is_in_use(data.ledger())
}

/// Fetches the lock's validators from the first beacon node that knows any of them. A syncing beacon node may not know them yet.
async fn look_up(lock: &Lock, clients: &[Client]) -> Vec<Validator> {
    let keys: Vec<_> = lock.validators.iter().map(|validator| validator.group_key.0).collect();
    for client in clients {
        if let Ok(validators) = client.validators_by_pubkey(&keys).await
            && !validators.is_empty()
        {
            return validators;
        }
    }
    Vec::new()
}

async fn liveness(client: &Client, epoch: Epoch, index: ValidatorIndex) -> (String, Liveness) {
    let response = match client.liveness(epoch, &[index]).await {
        Ok(_) => Liveness::Served,
        Err(error) => error.liveness_rejection().map_or(Liveness::Unknown, Liveness::Rejected),
    };
    (client.endpoints().concat(), response)
}
