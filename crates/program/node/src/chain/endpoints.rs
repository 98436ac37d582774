//! Polls the health of each beacon node. The duty engine compares the results, and this module applies its conclusions: it sets the order
//! in which beacon nodes are queried, updates the node's readiness, and logs changes.
//!
//! | request | usual interval | also sent |
//! |---|---|---|
//! | sync status | one slot, or six seconds if that is shorter | |
//! | peer count | one epoch | every four slots while the beacon node is behind; with each sync status while it has no peers |
//! | client names and version | 16 epochs | at startup; after a reconnect; each epoch while a name is unknown |
//!
//! With slots shorter than twelve seconds, the per-epoch requests are less frequent. See [`slow_intervals`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use beacon::api::Syncing;
use beacon::client::{ClientName, ClientNames};
use diagnosis::observations::BeaconNode;
use diagnosis::risk::Degradation;
use duty::beacon_nodes::{ClientCode, Clients, Condition, Layer, Overview, Ranking, SyncStatus};
use duty::{BeaconNodeId, Input};
use eth::Slot;
use telemetry::event_log;
use tokio::sync::{Notify, mpsc};
use tokio::time::Instant;

use super::{ChainClient, id};

/// The maximum interval between sync status requests.
const BETWEEN_POLLS: Duration = Duration::from_secs(6);

/// The number of epochs after which a beacon node that has named its consensus and execution client software is asked again.
///
/// The request has to be repeated, because the execution client can be replaced while this node's connection to the beacon node stays open.
const BETWEEN_NAMES_EPOCHS: u32 = 16;

/// How often to request the peer count of a beacon node that is behind, in slots. A lack of peers may be why the beacon node is behind, so
/// its count is refreshed more often than usual.
const BETWEEN_PEERS_BEHIND_SLOTS: u32 = 4;

/// The interval between log reminders about a beacon node that remains unhealthy.
const BETWEEN_REMINDERS: Duration = Duration::from_secs(600);

/// An ongoing period during which a beacon node is unhealthy.
#[derive(Clone, Copy)]
struct Outage {
    since: Instant,
    condition: Condition,
    logged_at: Instant,
}

/// The known health of each beacon node, keyed by endpoint position.
#[derive(Default)]
pub(super) struct Findings {
    /// The latest sync status of each polled endpoint, or `None` if the request failed.
    statuses: BTreeMap<usize, Option<Syncing>>,
    /// The indices of the beacon nodes that reported being optimistic in their latest sync status poll, but not in the poll before.
    ///
    /// These beacon nodes do not count as unsynced for being optimistic, because under Gloas, Grandine is briefly optimistic in every slot.
    briefly_optimistic: BTreeSet<usize>,
    /// For each synced endpoint, the slot since which its polls have reported it as synced.
    synced_since: BTreeMap<usize, Slot>,
    peers: BTreeMap<usize, u64>,
    outages: BTreeMap<usize, Outage>,
    overview: Arc<Overview>,
}

impl Findings {
    /// Records the sync status that the beacon node at index `position` reported in `slot`. `status` is `None` if the request failed.
    pub(super) fn note_status(&mut self, position: usize, status: Option<Syncing>, slot: Slot) {
        let was_verified =
            matches!(self.statuses.get(&position), Some(Some(previous)) if !previous.is_optimistic);
        if was_verified && status.as_ref().is_some_and(|status| status.is_optimistic) {
            self.briefly_optimistic.insert(position);
        } else {
            self.briefly_optimistic.remove(&position);
        }

        let is_synced = status.as_ref().map(|status| self.is_synced(position, status));
        let previous = self.statuses.insert(position, status);
        match (is_synced, previous) {
            (Some(true), _) => _ = self.synced_since.entry(position).or_insert(slot),
            // One lost poll is too short a time to fall behind and catch up.
            (None, Some(Some(_))) => {}
            _ => _ = self.synced_since.remove(&position),
        }
    }

    fn is_synced(&self, position: usize, status: &Syncing) -> bool {
        let stays_optimistic = status.is_optimistic && !self.briefly_optimistic.contains(&position);
        // A beacon node that has stalled may call itself synced.
        let has_stalled = self.slots_behind_peers(position).is_some();
        !(status.is_syncing || stays_optimistic || status.el_offline || has_stalled)
    }

    /// Returns how many slots the beacon node at index `position` lags behind the best head among the cluster's beacon nodes. `None` if the
    /// lag is too small for `Condition::Behind` (two slots).
    ///
    /// Also `None` unless some cluster node, which may be this one, has reported a later head than the beacon node's. This rules out a
    /// beacon node that is only behind the clock, as when the whole chain has stalled.
    fn slots_behind_peers(&self, position: usize) -> Option<u64> {
        let own = self.overview.local.get(position)?;
        let mut heads = self.overview.reports.iter().flatten().map(|report| report.head_slot);
        let is_behind = own.report.condition == Condition::Behind && heads.any(|slot| slot > own.head_slot);
        if is_behind { Some(own.slots_behind) } else { None }
    }

    /// Returns the state of the first responsive endpoint in `positions`. If none is responsive, returns `BeaconNode::Down` once all of
    /// them have been polled, and `None` until then.
    fn best(&self, positions: &[usize]) -> Option<BeaconNode> {
        let responding = positions.iter().find_map(|at| Some((*at, self.statuses.get(at)?.as_ref()?)));
        let Some((position, status)) = responding else {
            let are_all_polled = positions.iter().all(|at| self.statuses.contains_key(at));
            return if are_all_polled { Some(BeaconNode::Down) } else { None };
        };
        let behind_peers = self.slots_behind_peers(position);
        Some(BeaconNode::Up {
            syncing: !self.is_synced(position, status),
            behind: status.sync_distance.0.max(behind_peers.unwrap_or(0)),
            peers: self.peers.get(&position).copied(),
        })
    }
}

impl ChainClient {
    /// Keeps polling the beacon node at index `position` for its sync status, peer count and client names. Returns only when the duty
    /// engine, which receives the results through `inputs`, has stopped.
    pub(super) async fn poll(&self, position: usize, inputs: &mpsc::Sender<Input>) {
        let responded = Notify::new();
        tokio::select! {
            () = self.poll_status(position, inputs, &responded) => {}
            () = self.poll_peers_and_clients(position, inputs, &responded) => {}
        }
    }

    async fn poll_status(&self, position: usize, inputs: &mpsc::Sender<Input>, responded: &Notify) {
        let slot = Duration::from_millis(self.config.spec.slot_duration_ms);
        let mut ticks = self.config.clock.on_heartbeats(slot.min(BETWEEN_POLLS), &self.config.spec);
        loop {
            ticks.tick().await;
            // The only beacon node is not ready without peers anyway, so the requests for their count replace every other poll.
            if !self.config.client.has_several()
                && self.state.endpoints.lock().peers.get(&position) == Some(&0)
            {
                ticks.tick().await;
            }
            let reported = self.config.client.syncing_at(position).await.ok();
            let status = reported.as_ref().map(|reported| SyncStatus {
                head_slot: reported.head_slot,
                is_syncing: reported.is_syncing,
                lacks_execution: reported.is_optimistic || reported.el_offline,
            });
            self.update_findings(|findings| findings.note_status(position, reported, self.current_slot()));
            // With short slots, the next poll would hit the same moment of the next slot.
            if self.state.endpoints.lock().briefly_optimistic.contains(&position) {
                ticks.reset_after(BETWEEN_POLLS.min(slot / 2));
            }

            self.remind_of_outage(position);
            if inputs.send(Input::SyncStatus { source: id(position), status }).await.is_err() {
                return;
            }
            if status.is_some() {
                responded.notify_one();
            }
        }
    }

    /// Keeps polling the beacon node at index `position` for its peer count and the names of its client software.
    ///
    /// The loop wakes when `responded` signals that a separate sync status poll has succeeded. Both values rarely change, so each is
    /// requested only if its own interval has passed or the beacon node's event stream has reconnected.
    async fn poll_peers_and_clients(
        &self,
        position: usize,
        inputs: &mpsc::Sender<Input>,
        responded: &Notify,
    ) {
        let client = &self.config.client;
        let spec = &self.config.spec;
        let epoch = Duration::from_millis(spec.slot_duration_ms.saturating_mul(spec.slots_per_epoch));
        let (between_peers, between_names) =
            slow_intervals(Duration::from_millis(spec.slot_duration_ms), epoch);
        let between_peers_behind = BETWEEN_PEERS_BEHIND_SLOTS * Duration::from_millis(spec.slot_duration_ms);
        let mut peers_at = Instant::now();
        let mut peers_behind_at = Instant::now();
        let mut names_at = Instant::now();
        let mut connections = 1;
        let mut is_logged = false;
        loop {
            responded.notified().await;
            // The first connection may come before or after the first request for the names, and does not count as a reconnect.
            let opened = self.event_connections(position).max(1);
            let is_reconnected = opened != connections;
            connections = opened;
            let now = Instant::now();
            let is_behind = self.state.endpoints.lock().slots_behind_peers(position).is_some();
            if is_reconnected || now >= peers_at || (is_behind && now >= peers_behind_at) {
                peers_behind_at = now + between_peers_behind;
                let peers = client.at(position).peer_count().await.ok().map(|count| count.connected);
                peers_at = if peers == Some(0) { now } else { now + between_peers };
                self.update_findings(|findings| match peers {
                    Some(peers) => _ = findings.peers.insert(position, peers),
                    None => _ = findings.peers.remove(&position),
                });
            }
            if is_reconnected || now >= names_at {
                names_at = now + between_names;
                let names = client.clients_at(position).await.ok();
                if !is_logged {
                    is_logged = true;
                    self.log_connected(position, names.as_ref());
                }
                let Some(names) = names else { continue };
                let named = self.config.named_clients.get(position).copied().unwrap_or_default();
                let clients = named.or(clients_of(&names));
                if inputs.send(Input::Clients { source: id(position), clients }).await.is_err() {
                    return;
                }
                // Only the second version of the request has codes, and can name the execution client once that is back.
                if clients.execution.is_some() || names.consensus.code.is_none() {
                    names_at = now + BETWEEN_NAMES_EPOCHS * epoch;
                }
                if let Ok(version) = client.version().await {
                    self.config.metrics.upstream.version(version);
                }
            }
        }
    }

    fn log_connected(&self, position: usize, names: Option<&ClientNames>) {
        let is_synced = self.state.endpoints.lock().synced_since.contains_key(&position);
        let client = names.map(|names| names.consensus.name.as_str());
        event_log::log_beacon_node_connected(&self.config.client.endpoints()[position], client, is_synced);
    }

    /// Forgets the sync status and peer count of the beacon node at index `position`. Called when a spare, which is only queried while no
    /// other beacon node is healthy, goes idle again.
    pub(super) fn forget_endpoint(&self, position: usize) {
        self.config.status.note_degradation(Degradation::Events(position), None);
        self.update_findings(|findings| {
            findings.statuses.remove(&position);
            findings.synced_since.remove(&position);
            findings.peers.remove(&position);
        });
    }

    /// Returns the head slot from the endpoint's latest sync status, if the endpoint reported that it is synced.
    pub(super) fn synced_head(&self, position: usize) -> Option<Slot> {
        let findings = self.state.endpoints.lock();
        let status = findings.statuses.get(&position)?.as_ref()?;
        if status.is_syncing || status.is_optimistic {
            return None;
        }
        Some(status.head_slot)
    }

    /// Returns the beacon nodes that have been in sync without interruption since `slot`. Each is given as its index in the configured
    /// list. They are sorted in the order in which this node currently queries them.
    pub(super) fn synced_since(&self, slot: Slot) -> Vec<usize> {
        let mut positions = self.config.client.positions();
        let findings = self.state.endpoints.lock();
        positions.retain(|at| findings.synced_since.get(at).is_some_and(|since| *since <= slot));
        positions
    }

    /// Applies `change` to the endpoints' health records, then updates the node's readiness and metrics from the best endpoint.
    fn update_findings(&self, change: impl FnOnce(&mut Findings)) {
        let client = &self.config.client;
        let in_use: Vec<usize> = client.positions().into_iter().filter(|at| !client.is_idle(*at)).collect();
        let mut findings = self.state.endpoints.lock();
        change(&mut findings);
        let Some(beacon) = findings.best(&in_use) else { return };
        if let BeaconNode::Up { peers: Some(peers), .. } = beacon {
            self.config.metrics.upstream.peers(peers);
        }
        if !matches!(beacon, BeaconNode::Up { syncing: false, .. }) || !findings.outages.is_empty() {
            store::ticks::wake();
        }
        self.config.status.update(|state| {
            state.beacon = Some(beacon);
            state.peerless_beacon_nodes =
                findings.peers.iter().filter(|(_, peers)| **peers == 0).map(|(at, _)| *at).collect();
        });
    }

    /// Sets the order in which the beacon nodes are queried from now on.
    pub(crate) fn rank(&self, ranking: &Ranking) {
        let positions = |ids: &[BeaconNodeId]| ids.iter().map(|id| usize::from(id.0)).collect();
        self.config.client.rank(beacon::client::Ranking {
            preferred: positions(&ranking.preferred),
            reserve: positions(&ranking.reserve),
            contradicted: positions(&ranking.contradicted),
            needs_spares: ranking.needs_spares,
        });
        self.update_findings(|_| {});
    }

    /// Stores the duty engine's latest overview of the cluster's beacon nodes, such as their heads and whether they are syncing or behind.
    pub(crate) fn note_overview(&self, overview: &Arc<Overview>) {
        self.update_findings(|findings| findings.overview = Arc::clone(overview));
    }

    /// Records and logs a change in a beacon node's health, such as from healthy to syncing. If it is now unhealthy, the log line includes
    /// its recent request error, if any.
    pub(crate) fn note_condition(&self, source: BeaconNodeId, condition: Condition) {
        let client = &self.config.client;
        let position = usize::from(source.0);
        let is_unwell = !matches!(condition, Condition::Healthy | Condition::Idle);
        client.set_unwell(position, is_unwell);
        let problem = client.problem_at(position);
        let problem = if is_unwell { problem.map(|problem| problem.to_string()) } else { None };
        let mut findings = self.state.endpoints.lock();
        let now = Instant::now();
        let since = findings.outages.remove(&position).map(|outage| outage.since);
        if is_unwell {
            let outage = Outage { since: since.unwrap_or(now), condition, logged_at: now };
            findings.outages.insert(position, outage);
        }
        let detail = findings.overview.local.get(position).copied();
        drop(findings);
        event_log::log_beacon_node(
            &client.endpoints()[position],
            condition,
            detail.as_ref(),
            problem.as_deref(),
            since.map(|since| now - since),
        );
    }

    fn remind_of_outage(&self, position: usize) {
        let mut findings = self.state.endpoints.lock();
        if let Some(outage) = findings.outages.get_mut(&position)
            && outage.logged_at.elapsed() >= BETWEEN_REMINDERS
        {
            outage.logged_at = Instant::now();
            let Outage { since, condition, .. } = *outage;
            drop(findings);
            event_log::log_lasting_problem(
                &self.config.client.endpoints()[position],
                condition,
                since.elapsed(),
            );
        }
    }
}

/// Returns two intervals: how often to poll a beacon node for its peer count, and how often for its client name. The name is polled only
/// while it is unknown.
///
/// Both are normally one epoch. With slots shorter than 12 seconds, they are two and four epochs. This limits the load on the beacon node,
/// which already gets per-slot requests more often on such a chain.
fn slow_intervals(slot: Duration, epoch: Duration) -> (Duration, Duration) {
    if slot < 2 * BETWEEN_POLLS { (2 * epoch, 4 * epoch) } else { (epoch, epoch) }
}

/// Identifies a beacon node's consensus and execution clients from the names that it reported. For an unrecognised name, uses the reported
/// two-letter client code, such as `LH`.
fn clients_of(names: &ClientNames) -> Clients {
    let code = |layer, client: &ClientName| {
        let by_letters = || ClientCode::new(client.code.as_ref()?.as_bytes().try_into().ok()?);
        ClientCode::named(layer, &client.name).or_else(by_letters)
    };
    Clients {
        consensus: code(Layer::Consensus, &names.consensus),
        execution: names.execution.as_ref().and_then(|client| code(Layer::Execution, client)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The budget is two requests for each poll, and one an epoch.
    #[test]
    fn polls_and_checkpoint_requests_stay_within_their_budget_at_any_slot_length() {
        for slot in (1..=240).map(|tenths| Duration::from_millis(100 * tenths)) {
            let (epoch, poll) = (8 * slot, slot.min(BETWEEN_POLLS));
            let each = |delay: Duration| epoch.div_duration_f64(delay);
            let (peers, names) = slow_intervals(slot, epoch);
            let requested = each(poll) + each(slot) + each(peers) + 2.0 * each(names);
            assert!(requested <= 2.0 * each(poll) + 1.0 + 1e-9, "{requested} requests an epoch at {slot:?}");
        }
    }

    #[test]
    fn only_a_beacon_node_that_stays_optimistic_counts_as_syncing() {
        let mut findings = Findings::default();
        let mut poll = |is_optimistic| {
            let (head_slot, sync_distance) = (Slot(8), Slot(0));
            let status =
                Syncing { head_slot, sync_distance, is_syncing: false, is_optimistic, el_offline: false };
            findings.note_status(0, Some(status), head_slot);

            let is_syncing = matches!(findings.best(&[0]), Some(BeaconNode::Up { syncing: true, .. }));
            assert_eq!(findings.synced_since.is_empty(), is_syncing, "the doppelganger check agrees");
            is_syncing
        };

        assert!(poll(true), "nothing shows yet that it ever verifies a block");
        assert_eq!([false, true, false, true, false].map(&mut poll), [false; 5]);
        assert_eq!([true, true, true, false].map(&mut poll), [false, true, true, false]);
    }
}
