//! Flags of `phalanx devnet`.

use clap::{Args, ValueEnum};
use devnet::run::{BadBlocks, BeaconFault, Foreign, NamedClients, SlowNode};
use mockchain::LaterFork;
use url::Url;

use super::values::{PathToWrite, node_at_slot, validator_at_slot};
use super::{Log, Secret};

#[derive(Debug, Args)]
pub(crate) struct Devnet {
    /// Show in about a minute that no duty is lost when a node dies. It means 8 validators, 5 slots and --kill 3@3, and says what to
    /// try next
    #[arg(long, conflicts_with_all = ["beacon_node", "json", "slots"])]
    pub(crate) demo: bool,
    /// The number of nodes: 4, 7, 10 or 13.
    #[arg(long, default_value = "4", value_parser = ["4", "7", "10", "13"], help_heading = "Cluster")]
    pub(crate) nodes: String,
    /// The number of validators [default: 32].
    #[arg(long, help_heading = "Cluster")]
    pub(crate) validators: Option<u64>,
    /// Create the validators' keys in a DKG, as operators do, instead of splitting known ones
    #[arg(long, conflicts_with = "beacon_node", help_heading = "Cluster")]
    pub(crate) ceremony: bool,
    /// What signs with the nodes' key shares: validator clients, the nodes themselves, remote signers, or each for a part of the
    /// validators
    #[arg(long, value_enum, default_value_t = DevnetSigner::Client, help_heading = "Cluster")]
    pub(crate) signer: DevnetSigner,
    /// Accept blocks from builders; the embedded chain has one.
    #[arg(long, help_heading = "Cluster")]
    pub(crate) builder: bool,
    /// Let another program run some nodes, such as another client or an older build: NODES=COMMAND, nodes from 0. May be
    /// repeated. These stand for the node's own values: {node}, {dir} (its files), {beacon-node}, {validator-api},
    /// {monitoring}, {p2p} (to listen on for peers), {peers} (as in --p2p-peers) and {relay} (as in --p2p-relays). For a build
    /// of Phalanx, {run} stands for all arguments that this program would get. Spaces separate the arguments
    #[arg(long, value_name = "NODES=COMMAND", help_heading = "Cluster")]
    pub(crate) foreign: Vec<Foreign>,
    /// More flags of `phalanx run` for each node of this program; those of --foreign do not get them. Spaces separate the arguments.
    /// May be repeated
    #[arg(long, value_name = "FLAGS", allow_hyphen_values = true, help_heading = "Cluster")]
    pub(crate) node_flags: Vec<String>,
    /// Tell the nodes no addresses of peers: they meet through a relay
    #[arg(long, help_heading = "Cluster")]
    pub(crate) relay_only: bool,
    /// The relay to use [default: one of its own, if the nodes need any].
    #[arg(long, value_name = "URL", help_heading = "Cluster")]
    pub(crate) relay: Option<Secret<Url>>,
    /// The directory for all files. It must not exist, or be empty [default: a temporary directory, removed at the
    /// end].
    #[arg(long, help_heading = "Cluster")]
    pub(crate) dir: Option<PathToWrite>,
    /// Print the report as JSON, and the progress on standard error
    #[arg(long)]
    pub(crate) json: bool,

    /// The number of slots to run [default: 34].
    #[arg(long, help_heading = "Course")]
    pub(crate) slots: Option<u64>,
    /// Kill a node at a slot of the run: NODE@SLOT, nodes from 0, slots from 1. May be repeated.
    #[arg(long, value_name = "NODE@SLOT", value_parser = node_at_slot, help_heading = "Course")]
    pub(crate) kill: Vec<(usize, u64)>,
    /// Restart a killed node at a slot: NODE@SLOT. May be repeated.
    #[arg(long, value_name = "NODE@SLOT", value_parser = node_at_slot, help_heading = "Course")]
    pub(crate) restart: Vec<(usize, u64)>,
    /// Kill a node of --foreign at a slot and start it with this program, or the next time with the other again: NODE@SLOT. May be
    /// repeated.
    #[arg(long, value_name = "NODE@SLOT", value_parser = node_at_slot, help_heading = "Course")]
    pub(crate) switch: Vec<(usize, u64)>,
    /// Replace the last operator by a new one, from this slot on. The new key shares begin about ten epochs later, so
    /// the run must be longer than that
    #[arg(long, value_name = "SLOT", conflicts_with = "beacon_node", help_heading = "Course")]
    pub(crate) replace: Option<u64>,
    /// Exit a validator at a slot: VALIDATOR@SLOT. May be repeated [default: the last one, half way, unless
    /// --beacon-node is given].
    #[arg(long, value_name = "VALIDATOR@SLOT", value_parser = validator_at_slot, help_heading = "Course")]
    pub(crate) exit: Vec<(u64, u64)>,
    /// Replace the previous block by the one of this slot. At the start of an epoch this changes the duties of the
    /// next epoch.
    #[arg(long, value_name = "SLOT", conflicts_with = "beacon_node", help_heading = "Course")]
    pub(crate) reorg: Option<u64>,
    /// Justify no epoch after this one, as a chain on which too few validators attest.
    #[arg(long, value_name = "EPOCH", conflicts_with = "beacon_node", help_heading = "Course")]
    pub(crate) last_justified: Option<u64>,
    /// Put each validator from this one on into a single sync subcommittee, as on a large network [default: all may sit in
    /// several]
    #[arg(long, value_name = "VALIDATOR", conflicts_with = "beacon_node", help_heading = "Course")]
    pub(crate) one_subcommittee_from: Option<u64>,
    /// Assign no sync committee duties, as for most mainnet clusters at most times
    #[arg(long, conflicts_with = "beacon_node", help_heading = "Course")]
    pub(crate) no_sync_duties: bool,

    /// The round trip between two nodes
    #[arg(long, value_name = "MS", help_heading = "Distance")]
    pub(crate) round_trip_ms: Option<u32>,
    /// Each node's uplink in Mbit/s, which all its connections to peers share
    #[arg(long, value_name = "MBIT", help_heading = "Distance")]
    pub(crate) uplink_mbit: Option<u32>,
    /// Give one node a longer round trip to the others and an uplink of its own, as in 3=200,5
    #[arg(long, value_name = "NODE=MS,MBIT", help_heading = "Distance")]
    pub(crate) slow_node: Option<SlowNode>,
    /// Let each node's beacon node see each block later by a random time of up to this
    #[arg(long, value_name = "MS", conflicts_with = "beacon_node", help_heading = "Distance")]
    pub(crate) head_spread_ms: Option<u32>,
    /// The seed of those times [default: 0].
    #[arg(long, requires = "head_spread_ms", help_heading = "Distance")]
    pub(crate) seed: Option<u64>,
    /// Let no beacon node see a block earlier in its slot than this, as if a slow proposer had made it. The spread is added
    #[arg(long, value_name = "MS", conflicts_with = "beacon_node", help_heading = "Distance")]
    pub(crate) block_at_ms: Option<u32>,
    /// The time that beacon nodes take to build a block
    #[arg(long, value_name = "MS", conflicts_with = "beacon_node", help_heading = "Distance")]
    pub(crate) build_ms: Option<u32>,
    /// Let a node's beacon node fail at building. FAULT is silent (it never answers), fee-recipient (it builds for another address) or
    /// parent (it builds on a block that no other knows). May be repeated
    #[arg(long, value_name = "NODE=FAULT", conflicts_with = "beacon_node", help_heading = "Distance")]
    pub(crate) bad_blocks: Vec<BadBlocks>,

    /// The number of beacon nodes at each node, 1 to 8. The node gets them in order, as its main endpoints [default: 1].
    #[arg(long, value_name = "N", conflicts_with = "beacon_node", help_heading = "Beacon nodes")]
    pub(crate) beacon_nodes: Option<u8>,
    /// Give beacon nodes a fault: NODES[/ENDPOINTS]=FAULT[@FROM[-UNTIL]], as in all/0=hung or 1,2/0=stale@8-15. Nodes and endpoints count
    /// from 0, slots from 1. FAULT is hung, stale, optimistic, syncing, fork, phantom-heads, flapping, flooding, endless, overstating,
    /// v1-only, keeps-blocks, refuses-once, later:MS, slow:MS, value:GWEI, fullness:PERCENT, or silent, fee-recipient or parent as with
    /// --bad-blocks. With habits, each behaves like the real client of --clients. With first-lost, first-late, first-refused, first-cut or
    /// first-empty, the first request of each route goes wrong. May be repeated
    #[arg(long, value_name = "WHERE=FAULT", conflicts_with = "beacon_node", help_heading = "Beacon nodes")]
    pub(crate) beacon_fault: Vec<BeaconFault>,
    /// The clients that beacon nodes claim to run: NODES[/ENDPOINTS]=CONSENSUS[+EXECUTION], as in 0,1/0=teku+besu. May be repeated
    /// [default: a diverse mix]
    #[arg(long, value_name = "WHERE=CLIENTS", conflicts_with = "beacon_node", help_heading = "Beacon nodes")]
    pub(crate) clients: Vec<NamedClients>,

    /// The preset of the embedded chain: an epoch has 8 slots, or 32.
    #[arg(long, value_enum, default_value_t = PresetName::Minimal, help_heading = "Chain")]
    pub(crate) preset: PresetName,
    /// The number of slots in an epoch, to see many epochs with the mainnet preset [default: the preset's].
    #[arg(long, conflicts_with = "beacon_node", help_heading = "Chain")]
    pub(crate) slots_per_epoch: Option<u64>,
    /// Let the embedded chain, which begins at Fulu, go to a later fork: FORK@EPOCH, as in gloas@2
    #[arg(long, value_name = "FORK@EPOCH", conflicts_with = "beacon_node", help_heading = "Chain")]
    pub(crate) fork: Option<LaterFork>,
    /// The duration of its slots in milliseconds [default: what this machine can keep, but at least 2000; 3000 with a fork; more with
    /// killed nodes, since each round with a killed leader takes time; 12000 at a distance, and with --beacon-nodes or --beacon-fault].
    #[arg(long, help_heading = "Chain")]
    pub(crate) slot_ms: Option<u64>,
    /// Allow the nodes this many times the usual time for their start and their work, from 1 to 20. A node under an emulator needs that.
    /// It does not change the slots of --slot-ms
    #[arg(long, value_name = "FACTOR", default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=20), help_heading = "Chain")]
    pub(crate) pace_factor: u8,
    /// The number of blobs in each block.
    #[arg(long, default_value_t = 0, help_heading = "Chain")]
    pub(crate) blobs: usize,
    /// The KiB of transactions in each block.
    #[arg(long, value_name = "KIB", default_value_t = 0, help_heading = "Chain")]
    pub(crate) payload_kib: usize,
    /// Use this beacon node instead of the embedded chain. Its validators must have the interop keys, and no other
    /// client may run them.
    #[arg(long, value_name = "URL", help_heading = "Chain")]
    pub(crate) beacon_node: Option<Secret<Url>>,

    #[command(flatten)]
    pub(crate) log: Log,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum DevnetSigner {
    Client,
    Own,
    Web3signer,
    Mixed,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum PresetName {
    Minimal,
    Mainnet,
}
