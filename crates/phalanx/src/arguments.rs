//! The command line arguments. Flags that work as in Charon have the same names.
#![allow(
    rustdoc::broken_intra_doc_links,
    rustdoc::invalid_html_tags,
    reason = "these comments are the plain text of `--help`"
)]

mod backup;
mod beacon_nodes;
mod changes;
mod cluster_files;
mod combine;
mod create_cluster;
mod create_dkg;
mod deposit;
mod devnet;
mod dkg;
mod edit;
mod exit;
mod fee_recipient;
mod fleet;
pub(crate) mod help;
mod keys;
mod notify;
#[cfg(test)]
mod page;
mod pq_keys;
pub(crate) mod protections;
mod rehearsal;
mod relay;
mod report;
mod secret;
mod shared;
mod slashing;
mod up;
mod validators;
pub(crate) mod values;

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use clap::{Args, Parser, Subcommand, ValueEnum};

use net::PeerAddress;
use url::Url;

pub(crate) use backup::{Backup, Restore};
pub(crate) use changes::{
    Approve, Approver, BuilderFlags, Changes, Chosen, Decline, Delimiter, ExistingKeys, ExitFiles, FeeTable,
    InviteFlags, Suggest, SuggestFlags,
};
pub(crate) use cluster_files::{
    Cluster, ClusterMerge, ClusterShow, ClusterSign, ClusterTypedData, ClusterVerify, Wallets,
};
pub(crate) use combine::Combine;
pub(crate) use create_cluster::{CreateCluster, Testnet};
pub(crate) use create_dkg::CreateDkg;
pub(crate) use deposit::{Deposit, DepositCheck, DepositCombine, DepositSign};
pub(crate) use devnet::{Devnet, DevnetSigner, PresetName};
pub(crate) use dkg::{CeremonyFlags, CharonVersion, Dkg, KeymanagerFlags, PeerFlags};
pub(crate) use edit::{Edit, EditFlags};
pub(crate) use exit::{Exit, ExitBroadcast, ExitDrop, ExitList, ExitSign};
pub(crate) use fee_recipient::{FeeRecipient, FeeRecipientApply, FeeRecipientSign};
pub(crate) use fleet::{Fleet, FleetChoice, FleetConsent, FleetFlags, FleetSuggest};
pub(crate) use keys::{Keys, KeysDropFormer, KeysEncrypt, KeysExport, KeysPlace, RemovedValidators};
pub(crate) use notify::{Notify, NotifyTest};
pub(crate) use pq_keys::{PqKeys, PqPlanFlags};
pub(crate) use rehearsal::{REHEARSAL_ADDRESS, Rehearsal, RehearsalPace};
pub(crate) use relay::Relay;
pub(crate) use report::{Period, Report, ReportTable};
pub(crate) use secret::{Secret, without_secrets};
pub(crate) use shared::{
    BeaconNodes, JsonFlag, NewKeystores, NodeFiles, P2P_PORT, RunningNode, Signing, ValidatorApi,
};
pub(crate) use slashing::{
    Slashing, SlashingExport, SlashingImport, SlashingInit, SlashingResume, SlashingShow,
};
pub(crate) use up::{ClusterFlags, Up};
pub(crate) use validators::{ForWallet, Validators, ValidatorsList, ValidatorsRegister};
use values::{Gwei, PathToWrite, ip_address, item, listen_address};

/// A distributed validator client for Ethereum: one validator, several nodes, no single point of failure.
#[derive(Debug, Parser)]
#[command(name = "phalanx", version, max_term_width = 110, arg_required_else_help = true)]
pub(crate) struct Arguments {
    /// TOML config file, with flag names as keys [default: phalanx.toml, if it exists]
    #[arg(long, env = "PHALANX_CONFIG_FILE", value_name = "FILE", global = true)]
    pub(crate) config_file: Option<PathBuf>,
    /// Connect to beacon nodes, execution clients and P2P relays through the proxy in HTTP_PROXY, HTTPS_PROXY or ALL_PROXY
    #[arg(long, env = "PHALANX_USE_PROXY", global = true, num_args = 0..=1, default_value = "false", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) use_proxy: bool,
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Create or join a cluster, and run your node
    ///
    /// The first operator runs this with --new and sends the printed invitations to the others, who run it without --new and paste their
    /// invitation. If the node stops, run the same command to resume. Also accepts all `phalanx run` flags.
    Up(Box<Up>),
    /// Run a node in an existing cluster
    Run(Box<Run>),
    /// Check the node's setup for problems
    ///
    /// Checks files, disk, clock, beacon nodes, signers and peers, without changing anything. Accepts all `phalanx run` flags. You can run
    /// it before joining a cluster, but it reports the most while the node is running. Exits with code 1 if a check fails or the node is
    /// still starting.
    Check(Box<Check>),
    /// Show the health, peers and duties of a running node
    ///
    /// Exits with code 1 if the node is starting or not ready, or if the cluster is down.
    Status(StatusOf),
    /// Test your alerts
    #[command(subcommand, arg_required_else_help = true)]
    Notify(Notify),
    /// Back up this node to a single encrypted file
    ///
    /// The node can keep running. The backup also works after the cluster changes, with help from one other operator. The node reminds you
    /// when a new backup is due.
    Backup(Box<Backup>),
    /// Restore a node from a backup
    ///
    /// Afterwards, start the node with `phalanx up`. The old node must never run again.
    Restore(Restore),
    /// Suggest a cluster change to the other operators
    ///
    /// Shows the change, asks for confirmation and records your approval. The running nodes share the suggestion and apply it once enough
    /// operators have run `phalanx approve`.
    #[command(subcommand, arg_required_else_help = true)]
    Suggest(Box<Suggest>),
    /// Review and approve a suggested change
    ///
    /// This node only signs or reshares keys for changes that you approve on this machine.
    Approve(Box<Approve>),
    /// Decline a suggested change, even after approving it
    Decline(Decline),
    /// Retract your own suggestion or invitation
    ///
    /// To withdraw ETH, see `phalanx validators`.
    Retract(Decline),
    /// List suggested changes and their status
    Changes(Changes),
    /// Manage your nodes in many clusters at once
    ///
    /// A fleet is a directory that contains fleet.toml, with the settings shared by all nodes, and one data directory per cluster. To run
    /// any other command on one of the nodes, use --data-dir.
    #[command(subcommand, arg_required_else_help = true)]
    Fleet(Fleet),
    /// Create a cluster, a cluster definition or a node identity
    #[command(subcommand, arg_required_else_help = true)]
    Create(Create),
    /// Take part in a key ceremony (DKG)
    ///
    /// The operators generate the validator keys together, so no machine ever holds a full key. All operators run this at the same time
    /// with the same cluster definition. If the command is stopped or killed, run it again to resume.
    Dkg(Box<Dkg>),
    /// Change a cluster's validators, key shares or operators
    ///
    /// The validators stay online during the change. All participating operators run this at the same time, with the same arguments apart
    /// from their own file paths.
    #[command(subcommand, arg_required_else_help = true)]
    Edit(Edit),
    /// Run a P2P relay for nodes that cannot connect directly
    Relay(Box<Relay>),
    /// Print this node's ENR
    Enr(NodeFiles),
    /// Encrypt this node's keystores, or delete old key shares
    #[command(subcommand, arg_required_else_help = true)]
    Keys(Keys),
    /// Follow and confirm the post-quantum keys for the Izar fork
    #[command(subcommand)]
    PqKeys(PqKeys),
    /// Show, verify and sign cluster files
    #[command(subcommand, arg_required_else_help = true)]
    Cluster(Cluster),
    /// Manage the slashing protection database and the slashing brake
    #[command(subcommand, arg_required_else_help = true)]
    Slashing(Slashing),
    /// List validators, or prepare a wallet transaction
    ///
    /// Without a subcommand, shows each validator's stage, the time of its next stage, its balance, withdrawal address and fee recipient.
    /// The subcommands check the on-chain preconditions and print unsigned transactions. They do not need any keys.
    #[command(subcommand, arg_required_else_help = true)]
    Validators(Validators),
    /// Show rewards, missed duties and operator participation
    ///
    /// Reads this node's history. The node does not need to be running. Dates are in UTC.
    Report(Report),
    /// Exit validators manually (normally use `phalanx suggest exit`)
    #[command(subcommand, arg_required_else_help = true)]
    Exit(Exit),
    /// Check which deposits are missing, or sign new ones
    #[command(subcommand, arg_required_else_help = true)]
    Deposit(Deposit),
    /// Change fee recipients and gas limits
    #[command(subcommand, arg_required_else_help = true)]
    FeeRecipient(FeeRecipient),
    /// Reconstruct the full validator keys to dissolve a cluster
    ///
    /// This removes the cluster's protection: anyone who gets these keystores controls the validators. Never use them while the cluster is
    /// running, or the validators will be slashed.
    Combine(Combine),
    /// Replay a recording to see why a duty was missed
    Replay(Replay),
    /// Test a whole cluster on a local chain and print a report
    ///
    /// The run covers all duties: blocks, attestations, aggregates, sync committee messages and contributions, builder registrations and
    /// exits. Exits with code 0 only if no duty was missed and all checks passed.
    Devnet(Box<Devnet>),
    /// Practise running a cluster on a simulated chain
    #[command(subcommand, arg_required_else_help = true)]
    Rehearsal(Rehearsal),
    /// Inspect the configuration
    #[command(subcommand, arg_required_else_help = true)]
    Config(Config),
    /// Print shell completions
    Completions {
        /// Shell to generate completions for
        shell: clap_complete::Shell,
    },
    /// Generate man pages
    Manual {
        /// Output directory
        directory: PathToWrite,
    },
    /// Print the version (and the commit, on standard error)
    Version,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Config {
    /// Validate the settings for `phalanx run` and show where each one comes from
    ///
    /// Accepts all `phalanx run` flags and changes nothing, so it is safe to use while the node is running. It does not contact beacon
    /// nodes or signers; use `phalanx check` for that.
    Check(Box<ConfigCheck>),
}

#[derive(Debug, Args)]
pub(crate) struct ConfigCheck {
    /// Print the settings as JSON, including the defaults that depend on the data directory
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) run: Run,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Create {
    /// Create all cluster files on this machine, with new keys or by splitting existing ones
    ///
    /// This machine temporarily holds the full validator keys. If the operators do not trust each other, use a key ceremony (DKG) instead.
    Cluster(Box<CreateCluster>),
    /// Create the cluster definition for a key ceremony (DKG). All operators use the same file
    Dkg(Box<CreateDkg>),
    /// Create a node identity (private key and ENR)
    Enr(Enr),
}

/// Log flags.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Log")]
pub(crate) struct Log {
    /// Log format
    #[arg(long, env = "PHALANX_LOG_FORMAT", value_enum, default_value_t = LogFormat::Console)]
    pub(crate) log_format: LogFormat,
    /// Log level (debug, info, warn or error), or a filter such as `net=debug,info`
    #[arg(long, env = "PHALANX_LOG_LEVEL", default_value = "info")]
    pub(crate) log_level: String,
    /// When to use colour in console logs
    #[arg(long, env = "PHALANX_LOG_COLOR", value_enum, default_value_t = LogColor::Auto)]
    pub(crate) log_color: LogColor,
    /// Also append logs to this file
    #[arg(long, env = "PHALANX_LOG_OUTPUT_PATH")]
    pub(crate) log_output_path: Option<PathToWrite>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum LogFormat {
    Console,
    Logfmt,
    Json,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum LogColor {
    Auto,
    Force,
    Disable,
}

/// Flags of `phalanx status`.
#[derive(Debug, Args)]
pub(crate) struct StatusOf {
    #[command(flatten)]
    pub(crate) running: RunningNode,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Show every section
    #[arg(long)]
    pub(crate) verbose: bool,
    /// Dismiss the failures recorded for this slot, once you have fixed the cause
    #[arg(long, value_name = "SLOT", conflicts_with = "json")]
    pub(crate) dismiss: Option<u64>,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
}

/// Flags of `phalanx check`.
#[derive(Debug, Args)]
pub(crate) struct Check {
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// List every probe
    #[arg(long)]
    pub(crate) verbose: bool,
    /// This machine's upload speed in Mbit/s, used to estimate whether blocks will be on time
    #[arg(long, value_name = "MBIT", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) uplink_mbit: Option<u32>,
    #[command(flatten)]
    pub(crate) run: Run,
}

#[derive(Debug, Args)]
#[command(groups = protections::groups())]
pub(crate) struct Run {
    /// Confirm that the slashing protection database (ledger) is the latest one this node wrote, and start signing without checking with
    /// peers
    #[arg(long, env = "PHALANX_TRUST_LEDGER", group = protections::OFF_AT_1, num_args = 0..=1, default_value = "false", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) trust_ledger: bool,
    /// Confirm that Charon ran in this directory and has stopped. Creates a slashing protection database, unless Phalanx has already run
    /// here
    #[arg(long, env = "PHALANX_AFTER_CHARON", group = protections::OFF_AT_1, num_args = 0..=1, default_value = "false", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) after_charon: bool,
    /// Start even if the cluster lock's hashes and signatures are invalid
    #[arg(long, env = "PHALANX_NO_VERIFY", group = protections::OFF_AT_1, num_args = 0..=1, default_value = "false", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) no_verify: bool,
    /// Run the networking code in a sandbox that cannot read the key shares, if the system supports it
    #[arg(long, env = "PHALANX_CONFINE", group = protections::OFF_AT_0, num_args = 0..=1, default_value = "true", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) confine: bool,
    /// Refuse to start if the sandbox (confinement) is unavailable. Always applies once a node has run in the sandbox
    #[arg(long, env = "PHALANX_REQUIRE_CONFINEMENT", group = protections::OFF_AT_0, num_args = 0..=1, default_value = "false", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) require_confinement: bool,
    /// Minutes of duty traces to record for `phalanx replay`, stored next to the slashing protection database; 0 disables recording
    #[arg(long, env = "PHALANX_RECORD_MINUTES", default_value_t = 120, value_parser = clap::value_parser!(u64).range(0..=1440))]
    pub(crate) record_minutes: u64,
    /// Extra beacon node queries for rewards, queue times and inclusion checks: off, recent (no historical states; backs off after a slow
    /// response) or all (if the beacon node can serve them without delaying duties)
    #[arg(long, env = "PHALANX_OPTIONAL_REQUESTS", default_value = "recent", value_name = "WHICH", value_parser = values::optional_requests)]
    pub(crate) optional_requests: node::OptionalRequests,
    /// Upload limit in Mbit/s while the cluster makes post-quantum keys without a dealer. Leave room for the beacon node
    #[arg(long, env = "PHALANX_PQ_UPLOAD_MBIT", value_name = "MBIT", default_value_t = setup::suggestion::pq_keys::DEFAULT_UPLOAD_MBIT, value_parser = clap::value_parser!(u32).range(2..=100_000))]
    pub(crate) pq_upload_mbit: u32,
    /// Nickname shown to the other operators, up to 32 characters
    #[arg(long, env = "PHALANX_NICKNAME", default_value = "")]
    pub(crate) nickname: String,
    /// Peer names for logs and metrics, in cluster lock order, for example the names Charon used [default: derived from the node keys]
    #[arg(long, env = "PHALANX_PEER_NAMES", value_parser = item::<String>, value_delimiter = ',', value_name = "NAME")]
    pub(crate) peer_names: Vec<String>,
    // The last of these flags have a heading, which would also apply to later flags without one.
    #[command(flatten)]
    pub(crate) wallets: Wallets,

    #[command(flatten)]
    pub(crate) node: NodeFiles,
    #[command(flatten)]
    pub(crate) beacon: BeaconNodes,
    #[command(flatten)]
    pub(crate) several_beacon_nodes: beacon_nodes::SeveralBeaconNodes,
    /// Accept blocks from builders [default: on only if more than half of the cluster's operators have enabled it]
    #[arg(long, env = "PHALANX_BUILDER_API", num_args = 0..=1, default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) builder_api: Option<bool>,
    /// Percentage multiplier applied to a builder's bid when comparing it with the local block; with 0, a bid is only used if there is no
    /// local block [default: 100; with --builder-api and a Charon peer, any bid wins before Gloas]
    #[arg(long, env = "PHALANX_BUILDER_BOOST_FACTOR", value_name = "PERCENT")]
    pub(crate) builder_boost_factor: Option<u64>,
    /// Builders to request bids from after the Gloas fork, in addition to those from `phalanx suggest builders`. A threshold of operators
    /// must list the same builder. Use `http://127.0.0.1:18550#HOST` to reach the MEV relay HOST through MEV-Boost
    #[arg(long, env = "PHALANX_BUILDER_URLS", value_name = "URL", value_delimiter = ',')]
    pub(crate) builder_urls: Vec<Secret<Url>>,
    /// Minimum builder bid after the Gloas fork, in Gwei. Also applies to blocks chosen by other nodes
    #[arg(long, env = "PHALANX_BUILDER_MIN_BID", value_name = "GWEI", default_value = "0")]
    pub(crate) builder_min_bid: Gwei,
    /// Block graffiti, up to 32 bytes; or one per validator, comma-separated, as PUBKEY=TEXT or in lock order
    #[arg(long, env = "PHALANX_GRAFFITI")]
    pub(crate) graffiti: Option<String>,

    #[command(flatten)]
    pub(crate) signing: Signing,
    /// Number of epochs to watch for another client attesting with the same keys. This doppelganger check runs once for each split key,
    /// and after a restore. 0 skips it, and also the search for a second signer after an outage
    #[arg(long, env = "PHALANX_DOPPELGANGER_EPOCHS", group = protections::OFF_AT_0, value_name = "EPOCHS", default_value_t = 2, value_parser = clap::value_parser!(u64).range(0..=100))]
    pub(crate) doppelganger_epochs: u64,

    #[command(flatten)]
    pub(crate) validator_api: ValidatorApi,
    /// File where the node writes fee recipients, gas limits and builders for an external validator client [default:
    /// vc-config/proposer-config.json next to the cluster lock]
    #[arg(long, env = "PHALANX_PROPOSER_CONFIG_FILE", value_name = "FILE")]
    pub(crate) proposer_config_file: Option<PathBuf>,
    /// Support a validator client that rejects blinded blocks. The whole cluster then exchanges full blocks and blobs, which can arrive too
    /// late on slow connections
    #[arg(long, env = "PHALANX_FULL_BLOCKS", num_args = 0..=1, default_value = "false", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) full_blocks: bool,
    /// Keymanager API of your validator client or remote signer. The node imports any missing keystores into it at startup and at each key
    /// rotation (switch)
    #[arg(long, env = "PHALANX_SWITCH_KEYMANAGER_ADDRESS", value_name = "URL")]
    pub(crate) switch_keymanager_address: Option<Secret<Url>>,
    /// File containing the keymanager API's bearer token, if it requires one
    #[arg(
        long,
        env = "PHALANX_SWITCH_KEYMANAGER_TOKEN_FILE",
        value_name = "FILE",
        requires = "switch_keymanager_address"
    )]
    pub(crate) switch_keymanager_token_file: Option<PathBuf>,
    /// Listen address for the dashboard, metrics and health checks
    #[arg(long, env = "PHALANX_MONITORING_ADDRESS", value_parser = listen_address, default_value = "127.0.0.1:3620")]
    pub(crate) monitoring_address: SocketAddr,
    /// Refuse HTTP requests under public host names, which web pages can use to read this node [default: true on loopback addresses]
    #[arg(long, env = "PHALANX_LOCAL_HOSTS_ONLY", value_name = "BOOL", value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) local_hosts_only: Option<bool>,

    /// P2P listen addresses (TCP and QUIC). If unset, the node only makes outgoing connections
    #[arg(long, env = "PHALANX_P2P_TCP_ADDRESS", value_parser = listen_address, value_delimiter = ',', help_heading = "Peers")]
    pub(crate) p2p_tcp_address: Vec<SocketAddr>,
    /// P2P listen addresses for QUIC, if different from the TCP addresses
    #[arg(long, env = "PHALANX_P2P_UDP_ADDRESS", value_parser = listen_address, value_delimiter = ',', help_heading = "Peers")]
    pub(crate) p2p_udp_address: Vec<SocketAddr>,
    /// Open the P2P port on the router using UPnP, NAT-PMP or PCP
    #[arg(long, env = "PHALANX_P2P_PORT_MAPPING", num_args = 0..=1, default_value = "true", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new(), help_heading = "Peers")]
    pub(crate) p2p_port_mapping: bool,
    /// P2P relays for peers that cannot connect directly: URLs, or multiaddrs that include the relay's peer ID
    #[arg(long, env = "PHALANX_P2P_RELAYS", value_delimiter = ',', help_heading = "Peers")]
    pub(crate) p2p_relays: Vec<Secret<net::RelaySource>>,
    /// IP address to advertise to peers, with the port from the first --p2p-tcp-address
    #[arg(long, env = "PHALANX_P2P_EXTERNAL_IP", value_parser = ip_address, help_heading = "Peers")]
    pub(crate) p2p_external_ip: Option<IpAddr>,
    /// Hostname to advertise to peers: HOST, or HOST:PORT if the port differs
    #[arg(long, env = "PHALANX_P2P_EXTERNAL_HOSTNAME", help_heading = "Peers")]
    pub(crate) p2p_external_hostname: Option<String>,
    /// Override the peer addresses in the ENRs: INDEX=HOST:PORT, where INDEX is the operator's position in the cluster lock, starting at 0
    #[arg(long, value_parser = item::<PeerAddress>, env = "PHALANX_P2P_PEERS", value_delimiter = ',', help_heading = "Peers")]
    pub(crate) p2p_peers: Vec<PeerAddress>,

    #[command(flatten)]
    pub(crate) alerts: notify::AlertFlags,
    #[command(flatten)]
    pub(crate) log: Log,
}

#[derive(Debug, Args)]
pub(crate) struct Enr {
    /// Data directory
    #[arg(long, env = "PHALANX_DATA_DIR", default_value = ".charon")]
    pub(crate) data_dir: PathBuf,
}

/// Flags of `phalanx replay`.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("part").multiple(true), mut_arg("json", |flag| flag.requires("part")))]
pub(crate) struct Replay {
    /// A recording, or a directory of recordings [default: the node's `record` directory, next to the slashing protection database]
    pub(crate) path: Option<PathBuf>,
    /// Show only this duty, for example 1234/attester
    #[arg(long, value_name = "SLOT/KIND", group = "part")]
    pub(crate) duty: Option<String>,
    /// Show only missed duties, with the step that failed, the missing peers, and what to do
    #[arg(long, group = "part")]
    pub(crate) missed: bool,
    #[command(flatten)]
    json: JsonFlag,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_command_line_is_well_formed() {
        [true, false].into_iter().for_each(|is_short| super::help::command(is_short).debug_assert());
    }
}
