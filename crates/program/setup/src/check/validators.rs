//! Looks up the validators on chain for two checks, and skips the lookup if neither applies:
//!
//! - If the node is stopped, counts the cluster's validators that are active on chain, and so have duties that this node is missing.
//! - Unless the doppelganger check is disabled, tests whether the beacon nodes serve the block search.

use beacon::api::Validator;
use beacon::client::Client;
use cluster::Lock;
use diagnosis::probes::validators::Validators;
use eth::{Spec, ValidatorIndex};
use futures::future::join_all;
use store::clock::EpochClock;
use store::{DataDirectory, ledger_setup, names};

use super::Config;

/// Runs both checks, each only if it applies.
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
    let searches_blocks = config.doppelganger_epochs > 0;
    if !is_stopped && !searches_blocks {
        return Validators::default();
    }

    let has_new_shares = state.wait.is_none() && state.unused_shares(lock.lock_hash).is_some();
    let needs_search = !has_new_shares
        && !state.is_restored()
        && ledger_setup::needs_doppelganger_check(data, epoch).unwrap_or(false);

    let validators = look_up(lock, clients).await;
    let mut probed = Validators { needs_search, ..Validators::default() };
    if is_stopped {
        probed.active_while_stopped =
            validators.iter().filter(|validator| validator.status.is_active()).count();
    }

    // The search reads no blocks for validators that are not on the chain.
    if searches_blocks && let Some(validator) = validators.first() {
        probed.searches =
            join_all(clients.iter().map(|client| test_search(client, validator.index, spec))).await;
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

async fn test_search(client: &Client, index: ValidatorIndex, spec: &Spec) -> (String, Result<(), String>) {
    let outcome = client.test_block_search(index, spec).await;
    (client.endpoints().concat(), outcome.map_err(|error| error.to_string()))
}
