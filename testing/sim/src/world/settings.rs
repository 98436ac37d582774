//! The settings of a world.

use duty::beacon_nodes::{BeaconRules, Clients, Role};
use duty::{ConsensusRules, Protocol};
use eth::LocalForks;

use super::doppelganger::SplitKeys;

#[derive(Clone, Debug)]
pub struct Settings {
    /// Determines every random choice.
    pub seed: u64,
    pub nodes: usize,
    /// Partial signatures that make a group signature. None for the quorum.
    pub threshold: Option<usize>,
    /// The beacon nodes of each operator. Those that are not listed have one.
    pub beacon_nodes: Vec<BeaconSetup>,
    pub rules: ConsensusRules,
    /// The nodes that begin as old ones instead, and speak only Charon's protocol.
    pub old_nodes: Vec<usize>,
    /// The nodes that do not look for a second signer on the chain, like Charon.
    pub unwatchful_nodes: Vec<usize>,
    /// The nodes whose validator clients sign only full blocks.
    pub full_block_nodes: Vec<usize>,
    /// The nodes whose validator clients sign the head from the latest event, instead of requesting it from their node.
    pub event_driven_nodes: Vec<usize>,
    /// Makes the world comparable with one under other rules: each link has a fixed delay, and heads and requests of clients come at the
    /// same times. The number selects the stream of the remaining random choices.
    pub paired: Option<u64>,
    pub validators: u8,
    pub slots_per_epoch: u64,
    /// One of them proposes every so many slots; 0 for never.
    pub propose_every: u64,
    /// Validators in a committee. Of 64 one in four aggregates, of less than 32 all do.
    pub committee_length: u64,
    /// The number of the cluster's validators in the sync committee. Every third one has two committee positions.
    pub sync_members: u8,
    pub sync_period: u64,
    pub takes_builders: bool,
    pub min_bid_gwei: u64,
    /// Whether clients request one complete selection proof at a time.
    pub one_selection_per_request: bool,
    /// Whether selection proofs wait for all nodes, as with the built-in validator client.
    pub gathers_proofs: bool,
    pub queries_aggregators: bool,
    /// Least and greatest delay of a message.
    pub delay_ms: (i64, i64),
    /// A node that is far from the others, and how much longer each message to it or from it takes.
    pub far_node: Option<(usize, i64)>,
    /// The bandwidth of each node's uplink in Mbit/s. None if messages take no time to send, which is faster to simulate.
    pub uplink_mbit: Option<u64>,
    /// Messages in a thousand that arrive twice.
    pub duplicated: u64,
    /// Messages in a thousand that are lost, and their connection with them.
    pub lost: u64,
    /// Whether signatures are real. That is slower.
    pub has_real_signatures: bool,
    /// Most nodes that may lie.
    pub most_liars: usize,
    /// Whether each node's actions are recorded for assertions. The checker does not need that.
    pub is_observed: bool,
    /// Whether engines compute their times anew after every step. That is slower, and must change no event.
    pub recomputes_times: bool,
    /// When in the slot beacon nodes report a new head. None if they never do.
    pub head_ms: Option<i64>,
    pub forks: LocalForks,
    /// How the cluster begins if its keys were split. None for new keys, which need no doppelganger check.
    pub split_keys: Option<SplitKeys>,
}

#[derive(Clone, Debug)]
pub struct BeaconSetup {
    pub rules: BeaconRules,
    /// The clients of the first ones. The others name none.
    pub clients: Vec<Clients>,
}

impl BeaconSetup {
    /// Beacon nodes with these roles, without further demands.
    pub fn of(roles: &[Role]) -> BeaconSetup {
        BeaconSetup {
            rules: BeaconRules { roles: roles.to_vec(), ..BeaconRules::default() },
            clients: Vec::new(),
        }
    }
}

impl Settings {
    /// Partial signatures that make a group signature.
    pub fn threshold(&self) -> usize {
        self.threshold.unwrap_or(qbft::quorum(self.nodes))
    }

    pub(super) fn beacon_nodes_of(&self, peer: usize) -> BeaconSetup {
        self.beacon_nodes.get(peer).cloned().unwrap_or_else(|| BeaconSetup::of(&[Role::Main]))
    }

    pub(super) fn rules_of(&self, peer: usize) -> ConsensusRules {
        let protocol = if self.old_nodes.contains(&peer) { Protocol::Charon } else { self.rules.protocol };
        ConsensusRules { protocol, needs_full_blocks: self.full_block_nodes.contains(&peer), ..self.rules }
    }
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            seed: 1,
            nodes: 4,
            threshold: None,
            beacon_nodes: Vec::new(),
            rules: ConsensusRules::CHARON,
            old_nodes: Vec::new(),
            unwatchful_nodes: Vec::new(),
            full_block_nodes: Vec::new(),
            event_driven_nodes: Vec::new(),
            paired: None,
            validators: 8,
            slots_per_epoch: 8,
            propose_every: 4,
            committee_length: 64,
            sync_members: 3,
            sync_period: 256,
            takes_builders: false,
            min_bid_gwei: 0,
            one_selection_per_request: false,
            gathers_proofs: false,
            queries_aggregators: false,
            delay_ms: (5, 60),
            far_node: None,
            uplink_mbit: None,
            duplicated: 0,
            lost: 0,
            has_real_signatures: false,
            most_liars: 1,
            is_observed: true,
            recomputes_times: false,
            head_ms: Some(2_000),
            forks: LocalForks::HEZE,
            split_keys: None,
        }
    }
}
