//! Gathers the data from which `cluster::funding` decides whether it is safe to deposit for the validators: the states of the cluster's
//! nodes, and what each beacon node reports about the validators and their deposits.

use std::num::NonZeroU64;

use cluster::funding::{NodeState, Observation};
use cluster::{Lock, OperatorName};
use diagnosis::status::{self, NodeStatus, Peer};
use eth::{Epoch, Slot};
use futures::future::join_all;
use qbft::PeerIndex;
use reconfiguration::switch::own_turn;
use store::clock::Clock;

use crate::Error;
use crate::chain_view::{self, Endpoints};

/// The cluster as a running node sees it: a part of its `/status.json`.
#[derive(Clone, Debug)]
pub struct ClusterView {
    genesis_time: u64,
    slot_ms: NonZeroU64,
    slots_per_epoch: Option<NonZeroU64>,
    peers: Vec<Peer>,
    pub roster: cluster::Roster,
    /// The health of each entry in `peers`, as assessed by the queried node.
    diagnosed: Vec<status::NodeState>,
}

/// What the beacon nodes reported about the cluster's validators and their deposits.
#[derive(Debug, Default)]
pub struct ChainReport {
    /// The cluster's on-chain validators and the pending deposit queue, as seen by each beacon node that responded.
    pub observations: Vec<Observation>,
    /// Messages that explain why a beacon node's report is incomplete. Each names the beacon node.
    pub problems: Vec<String>,
}

impl ClusterView {
    /// Extracts the state of the cluster's nodes and the chain's timing from one node's `/status.json`. Returns `None` if the slot length
    /// is zero, which no real node reports.
    pub fn of(status: NodeStatus) -> Option<ClusterView> {
        Some(ClusterView {
            genesis_time: status.genesis_time,
            slot_ms: NonZeroU64::new(status.slot_ms)?,
            slots_per_epoch: NonZeroU64::new(status.slots_per_epoch),
            roster: status.roster(),
            peers: status.peers,
            diagnosed: status.verdict.nodes.iter().map(|node| node.state).collect(),
        })
    }

    /// Returns the operator index of the node whose `/status.json` this view was built from. Returns `None` if the status does not list
    /// that node.
    pub fn position(&self) -> Option<usize> {
        self.peers.iter().position(|peer| peer.is_me)
    }

    /// Returns, for each operator's node, whether it is connected, runs the cluster lock `lock`, and can perform its duties.
    pub fn nodes(&self, lock: &Lock) -> Vec<NodeState> {
        let state = |(position, peer): (usize, &Peer)| match (peer.lock_hash, peer.is_able) {
            _ if !peer.is_me && !peer.is_connected => NodeState::Absent,
            (None, _) => NodeState::Absent,
            (Some(hash), _) if hash != lock.lock_hash => NodeState::OtherLock,
            _ if self.has_failed(position) => NodeState::Unable,
            (_, None) => NodeState::Unreported,
            (_, Some(false)) => NodeState::Unable,
            (_, Some(true)) => NodeState::Able,
        };
        self.peers.iter().enumerate().map(state).collect()
    }

    /// Returns true if the node that we queried for the cluster's status has diagnosed the node of operator `position` as failing.
    ///
    /// Each node also reports its own health, but do not rely on that alone. The report may be a minute old, and nodes that run Charon send
    /// none.
    fn has_failed(&self, position: usize) -> bool {
        use status::NodeState::{BeaconNodeFailing, NotSigning, Silent, Unable};
        matches!(self.diagnosed.get(position), Some(Silent | Unable | BeaconNodeFailing | NotSigning))
    }

    /// Returns the operators whose nodes still have to restart to load the cluster's new lock, or `None` if there are none.
    ///
    /// The nodes take turns to restart, one per epoch, so that the others keep signing. The second value is the Unix time, in seconds, by
    /// which all these nodes will have reached their turn.
    pub fn switching(&self) -> Option<(Vec<OperatorName>, u64)> {
        let positions =
            (0..=u8::MAX).zip(&self.peers).filter(|(_, peer)| peer.is_switching).map(|(at, _)| at);
        let slots_per_epoch = self.slots_per_epoch?;
        let now = Epoch(self.present().0 / slots_per_epoch);
        let last = positions.clone().map(|at| own_turn(PeerIndex(at), self.peers.len(), now)).max()?;
        let ms = last.0.saturating_mul(slots_per_epoch.get()).saturating_mul(self.slot_ms.get());
        Some((self.roster.names(positions.map(usize::from)), self.genesis_time.saturating_add(ms / 1_000)))
    }

    /// Returns operators by whether their node reports a backup of its key shares for the cluster lock `lock`. `reported` selects the
    /// nodes:
    ///
    /// - `Some(true)`: those that report a backup.
    /// - `Some(false)`: those that report having none.
    /// - `None`: those that report neither, or are not known to run `lock`.
    pub fn with_backup(&self, lock: &Lock, reported: Option<bool>) -> Vec<OperatorName> {
        let fits = |(_, peer): &(usize, &Peer)| {
            let has_backup = if peer.lock_hash == Some(lock.lock_hash) { peer.has_backup } else { None };
            has_backup == reported
        };
        self.roster.names(self.peers.iter().enumerate().filter(fits).map(|(position, _)| position))
    }

    /// Returns what each beacon node reports about the cluster's validators and their deposits, along with any errors. Each node is queried
    /// separately, so that one node's chain head is never paired with another's deposit data.
    pub async fn observe_chain(&self, endpoints: &Endpoints, lock: &Lock) -> ChainReport {
        let send =
            |url: &url::Url| self.observe(Endpoints { urls: vec![url.clone()], ..endpoints.clone() }, lock);
        let mut report = ChainReport::default();
        for response in join_all(endpoints.urls.iter().map(send)).await {
            let (observation, problem) = response.unwrap_or_else(|error| (None, Some(error.to_string())));
            report.observations.extend(observation);
            report.problems.extend(problem);
        }
        report
    }

    /// Queries one beacon node for its head, the cluster's validators and, if needed, the pending deposit queue. The second value says why
    /// the result is incomplete or missing, if it is.
    async fn observe(
        &self,
        endpoint: Endpoints,
        lock: &Lock,
    ) -> Result<(Option<Observation>, Option<String>), Error> {
        let client = chain_view::client(endpoint, lock)?;
        let name = client.endpoints().concat();
        let sync = client.syncing().await?;
        let head = client.head().await?;
        let mut observed = Observation {
            head: head.slot,
            present: self.present(),
            is_verified: !(head.execution_optimistic || sync.is_syncing || sync.el_offline),
            validators: Default::default(),
            queue: None,
        };
        if !observed.is_fresh() {
            let why = if observed.is_verified {
                format!("is at head slot {}, but the current slot is {}", head.slot, observed.present)
            } else {
                "is syncing, or its execution client has not verified its head".to_owned()
            };
            return Ok((Some(observed), Some(format!("{name} {why}"))));
        }
        let keys: Vec<_> = lock.validators.iter().map(|validator| validator.group_key.0).collect();
        observed.validators = client.stakes(&keys).await?;
        if !observed.needs_queue(lock) {
            return Ok((Some(observed), None));
        }
        match client.pending_deposits().await {
            Ok(queue) => observed.queue = Some(queue.into_iter().map(|pending| pending.data).collect()),
            Err(error) => return Ok((Some(observed), Some(error.to_string()))),
        }
        // A deposit that left the queue between the two requests would be in neither response.
        if client.stakes(&keys).await? != observed.validators {
            return Ok((None, Some(format!("{name} processed a deposit while this check was running"))));
        }
        Ok((Some(observed), None))
    }

    /// Returns the current slot. It is computed from this machine's clock, with the genesis time and slot duration that the Phalanx node
    /// reported, so no beacon node can influence it.
    fn present(&self) -> Slot {
        let since_genesis_ms = Clock::new(self.genesis_time).now().0 / 1_000_000;
        Slot(u64::try_from(since_genesis_ms).unwrap_or(0) / self.slot_ms)
    }
}
