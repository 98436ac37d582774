//! Runs in the background of `phalanx up` while the node is running. Once it is known which deposits are missing, prints instructions for
//! making them (the deposit advice), once.

use std::mem::discriminant;
use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use cluster::funding::{self, Blocker};
use staking::chain_view::Endpoints;
use staking::deposits::ClusterView;
use store::{cluster_files, names};

use super::place::Place;
use crate::arguments::{NodeFiles, Run};
use crate::command::deposit::advice::{self, Reader};
use crate::command::lido::Payouts;
use crate::environment::runtime;
use crate::terminal;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The delay before querying the beacon nodes again, if the last query could not yet determine which deposits the operator has to make.
const CHAIN_POLL_INTERVAL: Duration = Duration::from_secs(12);
/// The delay before querying the beacon nodes about deposits again, if the last query may have downloaded the deposit queue. The queue is
/// tens of megabytes.
const QUEUE_POLL_INTERVAL: Duration = Duration::from_secs(120);
/// How long to wait for all of the cluster's nodes before printing the deposit instructions. After this timeout, the instructions are
/// printed as soon as enough nodes are online to perform a duty.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Spawns a thread that prints the deposit instructions once they are available.
pub(super) fn announce(place: &Place, run: &Run) {
    let data = place.data().to_owned();
    let monitoring = run.monitoring_address;
    advice::remove_remaining(&data);
    if monitoring.port() == 0 {
        return;
    }
    let endpoints = run.beacon.endpoints();
    let node = run.node.clone();
    std::thread::spawn(move || {
        if let Err(error) =
            wait_for_advice(&data, &node, monitoring, &endpoints).and_then(|text| terminal::say(&text))
        {
            tracing::warn!(
                topic = "cmd",
                error = crate::errors::in_full(&error),
                "Failed to check for missing deposits"
            );
        }
    });
}

/// Polls the node and the chain until it can tell the operator which deposits to make, and returns that text. Logs what it is waiting for.
///
/// Some problems do not clear by waiting, such as a validator with the wrong withdrawal credentials. The returned `Ok` text then explains
/// the problem instead.
fn wait_for_advice(
    data: &Path,
    node: &NodeFiles,
    monitoring: SocketAddr,
    endpoints: &Endpoints,
) -> anyhow::Result<String> {
    let runtime = runtime()?;
    let lock = cluster_files::load_lock(&data.join(names::LOCK))?;
    terminal::warn(Payouts::read(&lock, &node.lock_file, &node.overrides()).warnings());
    let mut delay = POLL_INTERVAL;
    let mut running_since = None;
    let mut reported = None;
    let mut waits_for_backups = false;
    loop {
        std::thread::sleep(std::mem::replace(&mut delay, POLL_INTERVAL));
        // The node does not respond while it waits for its beacon node, and logs that itself.
        let Ok(status) = runtime.block_on(setup::monitoring::fetch_status(monitoring)) else { continue };
        let Some(view) = ClusterView::of(status) else { continue };
        let nodes = view.nodes(&lock);
        let running_for = running_since.get_or_insert_with(Instant::now).elapsed();
        if view.switching().is_some() || (!nodes.iter().all(|node| node.counts()) && running_for < TIMEOUT) {
            continue;
        }
        // The chain is looked at once even without enough nodes, since mostly all is paid.
        if reported == Some(discriminant(&Blocker::TooFewNodes)) && !funding::has_enough_nodes(&lock, &nodes)
        {
            continue;
        }
        let lacking = view.with_backup(&lock, Some(false));
        if waits_for_backups && !lacking.is_empty() {
            continue;
        }
        let chain = runtime.block_on(view.observe_chain(endpoints, &lock));
        let advised = funding::advise(&lock, &nodes, &chain.observations);
        if let Some(text) = advice::backups_first(&advised, &nodes, &view.roster, &lacking) {
            terminal::say(&advice::with_lido_warning(&lock.definition, text))?;
            waits_for_backups = true;
            continue;
        }
        let caution = advice::unreported_backups(&advised, &view.with_backup(&lock, None));
        let blocker = match advised {
            Ok(advice) => {
                let reader = if view.position() == Some(0) { Reader::Creator } else { Reader::Invitee };
                return Ok(caution
                    + &advice::advice_text(
                        &advice,
                        &lock,
                        &nodes,
                        &view.roster,
                        &chain.problems,
                        reader,
                        data,
                    )?);
            }
            Err(blocker) => blocker,
        };
        let text = caution + &advice::blocker_text(&blocker, &lock, &nodes, &view.roster, &chain.problems);
        delay = match blocker {
            Blocker::ForeignCredentials(_) | Blocker::Amounts(_) | Blocker::NoDeposit(_) => {
                return Ok(text);
            }
            Blocker::Disagreement | Blocker::UnknownQueue => QUEUE_POLL_INTERVAL,
            Blocker::NoFreshHead | Blocker::TooFewNodes => CHAIN_POLL_INTERVAL,
        };
        if reported.replace(discriminant(&blocker)) == reported {
            continue;
        }
        match blocker {
            // The operator has to act. Other blockers usually clear on their own.
            Blocker::UnknownQueue => terminal::say(&text)?,
            _ => tracing::info!(topic = "cmd", "{text}"),
        }
    }
}
