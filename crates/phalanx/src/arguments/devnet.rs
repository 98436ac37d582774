//! Flags of `phalanx devnet`.

use clap::{Args, ValueEnum};
use devnet::run::{BadBlocks, BeaconFault, Foreign, NamedClients, SlowNode};
use eth::LocalForks;
use url::Url;

use super::values::{PathToWrite, node_at_slot, validator_at_slot};
use super::{Log, Secret};

#[derive(Debug, Args)]
pub(crate) struct Devnet {
    /// Run a one-minute demo showing that no duties are missed when a node goes down. Uses 8 validators, 5 slots and --kill 3@3, then
    /// suggests what to try next
    #[arg(long, conflicts_with_all = ["beacon_node", "json", "slots"])]
    pub(crate) demo: bool,
    /// Number of nodes: 4, 7, 10 or 13
    #[arg(long, default_value = "4", value_parser = ["4", "7", "10", "13"], help_heading = "Cluster")]
    pub(crate) nodes: String,
    /// Number of validators [default: 32, or 4 with Izar]
    #[arg(long, help_heading = "Cluster")]
    pub(crate) validators: Option<u64>,
    /// Generate the validator keys in a key ceremony (DKG) instead of splitting known keys
    #[arg(long, conflicts_with = "beacon_node", help_heading = "Cluster")]
    pub(crate) ceremony: bool,
    /// What signs with the key shares: validator clients, the nodes themselves, remote signers, or a mix
    #[arg(long, value_enum, default_value_t = DevnetSigner::Client, help_heading = "Cluster")]
    pub(crate) signer: DevnetSigner,
    /// Accept blocks from builders. The embedded chain includes one
    #[arg(long, help_heading = "Cluster")]
    pub(crate) builder: bool,
    /// Run some nodes with another program, such as a different client or an older build: NODES=COMMAND, with nodes numbered from 0. Can be
    /// repeated. Placeholders: {node}, {dir} (data directory), {beacon-node}, {validator-api}, {monitoring}, {p2p} (P2P listen address),
    /// {peers} (as in --p2p-peers) and {relay} (as in --p2p-relays). For a Phalanx build, {run} expands to all the arguments this program
    /// would get. Arguments are separated by spaces
    #[arg(long, value_name = "NODES=COMMAND", help_heading = "Cluster")]
    pub(crate) foreign: Vec<Foreign>,
    /// Extra `phalanx run` flags, separated by spaces, for every node except those in --foreign. Can be repeated
    #[arg(long, value_name = "FLAGS", allow_hyphen_values = true, help_heading = "Cluster")]
    pub(crate) node_flags: Vec<String>,
    /// Give the nodes no peer addresses, so that they connect through a relay
    #[arg(long, help_heading = "Cluster")]
    pub(crate) relay_only: bool,
    /// P2P relay to use [default: a built-in relay, if the nodes need one]
    #[arg(long, value_name = "URL", help_heading = "Cluster")]
    pub(crate) relay: Option<Secret<Url>>,
    /// Directory for all files. Must be new or empty [default: a temporary directory, removed afterwards]
    #[arg(long, help_heading = "Cluster")]
    pub(crate) dir: Option<PathToWrite>,
    /// Print the report as JSON, with progress on standard error
    #[arg(long)]
    pub(crate) json: bool,

    /// Number of slots to run [default: 34, or until three epochs after Izar]
    #[arg(long, help_heading = "Course")]
    pub(crate) slots: Option<u64>,
    /// Kill a node at a slot: NODE@SLOT, with nodes numbered from 0 and slots from 1. Can be repeated
    #[arg(long, value_name = "NODE@SLOT", value_parser = node_at_slot, help_heading = "Course")]
    pub(crate) kill: Vec<(usize, u64)>,
    /// Restart a killed node at a slot: NODE@SLOT. Can be repeated
    #[arg(long, value_name = "NODE@SLOT", value_parser = node_at_slot, help_heading = "Course")]
    pub(crate) restart: Vec<(usize, u64)>,
    /// Switch a --foreign node to this program at a slot, or back again the next time: NODE@SLOT. Can be repeated
    #[arg(long, value_name = "NODE@SLOT", value_parser = node_at_slot, help_heading = "Course")]
    pub(crate) switch: Vec<(usize, u64)>,
    /// Start replacing the last operator at this slot. The new key shares take effect about ten epochs later, so the run must be longer
    /// than that
    #[arg(long, value_name = "SLOT", conflicts_with = "beacon_node", help_heading = "Course")]
    pub(crate) replace: Option<u64>,
    /// Exit a validator at a slot: VALIDATOR@SLOT. Can be repeated [default: the last validator, halfway through, unless --beacon-node is
    /// set]
    #[arg(long, value_name = "VALIDATOR@SLOT", value_parser = validator_at_slot, help_heading = "Course")]
    pub(crate) exit: Vec<(u64, u64)>,
    /// Reorg out the previous block at this slot. At the start of an epoch, this changes the next epoch's duties
    #[arg(long, value_name = "SLOT", conflicts_with = "beacon_node", help_heading = "Course")]
    pub(crate) reorg: Option<u64>,
    /// Stop justifying epochs after this one, as if too few validators were attesting
    #[arg(long, value_name = "EPOCH", conflicts_with = "beacon_node", help_heading = "Course")]
    pub(crate) last_justified: Option<u64>,
    /// Assign validators from this index onwards to a single sync subcommittee each, as on a large network [default: all can be in several]
    #[arg(long, value_name = "VALIDATOR", conflicts_with = "beacon_node", help_heading = "Course")]
    pub(crate) one_subcommittee_from: Option<u64>,
    /// Assign no sync committee duties, which is typical for a mainnet cluster
    #[arg(long, conflicts_with = "beacon_node", help_heading = "Course")]
    pub(crate) no_sync_duties: bool,

    /// Round-trip time between nodes, in milliseconds
    #[arg(long, value_name = "MS", help_heading = "Distance")]
    pub(crate) round_trip_ms: Option<u32>,
    /// Each node's upload speed in Mbit/s, shared by all its peer connections
    #[arg(long, value_name = "MBIT", help_heading = "Distance")]
    pub(crate) uplink_mbit: Option<u32>,
    /// Give one node a longer round-trip time and its own upload speed, for example 3=200,5
    #[arg(long, value_name = "NODE=MS,MBIT", help_heading = "Distance")]
    pub(crate) slow_node: Option<SlowNode>,
    /// Delay each block's arrival at each beacon node by a random time of up to this many milliseconds
    #[arg(long, value_name = "MS", conflicts_with = "beacon_node", help_heading = "Distance")]
    pub(crate) head_spread_ms: Option<u32>,
    /// Seed for the random delays [default: 0]
    #[arg(long, requires = "head_spread_ms", help_heading = "Distance")]
    pub(crate) seed: Option<u64>,
    /// Earliest time into the slot at which beacon nodes see a block, to simulate a slow proposer. --head-spread-ms is added on top
    #[arg(long, value_name = "MS", conflicts_with = "beacon_node", help_heading = "Distance")]
    pub(crate) block_at_ms: Option<u32>,
    /// Time that beacon nodes take to build a block, in milliseconds
    #[arg(long, value_name = "MS", conflicts_with = "beacon_node", help_heading = "Distance")]
    pub(crate) build_ms: Option<u32>,
    /// Make a node's beacon node fail at block building. FAULT is silent (never responds), fee-recipient (builds for the wrong address) or
    /// parent (builds on an unknown block). Can be repeated
    #[arg(long, value_name = "NODE=FAULT", conflicts_with = "beacon_node", help_heading = "Distance")]
    pub(crate) bad_blocks: Vec<BadBlocks>,

    /// Number of beacon nodes per node, 1 to 8, used in order as its main endpoints [default: 1]
    #[arg(long, value_name = "N", conflicts_with = "beacon_node", help_heading = "Beacon nodes")]
    pub(crate) beacon_nodes: Option<u8>,
    /// Inject a beacon node fault: NODES[/ENDPOINTS]=FAULT[@FROM[-UNTIL]], for example all/0=hung or 1,2/0=stale@8-15. Nodes and endpoints
    /// are numbered from 0, slots from 1. FAULT is hung, stale, optimistic, syncing, fork, phantom-heads, flapping, flooding, endless,
    /// overstating, v1-only, keeps-blocks, refuses-once, later:MS, slow:MS, value:GWEI, fullness:PERCENT, or one of the --bad-blocks faults
    /// (silent, fee-recipient, parent). With habits, each beacon node mimics the real client set in --clients. With first-lost, first-late,
    /// first-refused, first-cut or first-empty, the first request to each route fails. Can be repeated
    #[arg(long, value_name = "WHERE=FAULT", conflicts_with = "beacon_node", help_heading = "Beacon nodes")]
    pub(crate) beacon_fault: Vec<BeaconFault>,
    /// Clients that the beacon nodes report: NODES[/ENDPOINTS]=CONSENSUS[+EXECUTION], for example 0,1/0=teku+besu. Can be repeated
    /// [default: a diverse mix]
    #[arg(long, value_name = "WHERE=CLIENTS", conflicts_with = "beacon_node", help_heading = "Beacon nodes")]
    pub(crate) clients: Vec<NamedClients>,

    /// Preset for the embedded chain: 8 or 32 slots per epoch
    #[arg(long, value_enum, default_value_t = PresetName::Minimal, help_heading = "Chain")]
    pub(crate) preset: PresetName,
    /// Slots per epoch, to cover many epochs with the mainnet preset [default: from the preset]
    #[arg(long, conflicts_with = "beacon_node", help_heading = "Chain")]
    pub(crate) slots_per_epoch: Option<u64>,
    /// Fork schedule of the embedded chain, for example fulu@0,gloas@2,heze@3. Without an entry for epoch 0, the chain starts at the fork
    /// before the first one named. With izar@6, the cluster first makes and registers post-quantum keys [default: heze@0]
    #[arg(long, value_name = "FORK@EPOCH,…", conflicts_with = "beacon_node", help_heading = "Chain")]
    pub(crate) fork: Option<LocalForks>,
    /// Slot duration in milliseconds [default: as fast as this machine can sustain, but at least 3000, or 2000 at Fulu; longer with killed
    /// nodes, since each round with a killed leader takes time; 12000 with simulated latency, --beacon-nodes or --beacon-fault]
    #[arg(long, help_heading = "Chain")]
    pub(crate) slot_ms: Option<u64>,
    /// Multiply the time allowed for node startup and work by this factor, from 1 to 20, for example under an emulator. Does not affect an
    /// explicit --slot-ms
    #[arg(long, value_name = "FACTOR", default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=20), help_heading = "Chain")]
    pub(crate) pace_factor: u8,
    /// Number of blobs per block
    #[arg(long, default_value_t = 0, help_heading = "Chain")]
    pub(crate) blobs: usize,
    /// Transaction data per block, in KiB
    #[arg(long, value_name = "KIB", default_value_t = 0, help_heading = "Chain")]
    pub(crate) payload_kib: usize,
    /// Use this beacon node instead of the embedded chain. Its validators must use the interop keys and must not be running in any other
    /// client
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
