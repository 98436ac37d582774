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
use remedy::Explanation;
use url::Url;

pub(crate) use backup::{Backup, Restore};
pub(crate) use changes::{
    Approve, Approver, Changes, Chosen, Decline, ExitFiles, InviteFlags, Suggest, SuggestFlags,
};
pub(crate) use cluster_files::{
    Cluster, ClusterMerge, ClusterShow, ClusterSign, ClusterTypedData, ClusterVerify, Wallets,
};
pub(crate) use combine::Combine;
pub(crate) use create_dkg::CreateDkg;
pub(crate) use deposit::{Deposit, DepositCheck, DepositCombine, DepositSign};
pub(crate) use devnet::{Devnet, DevnetSigner, PresetName};
pub(crate) use dkg::{CeremonyFlags, CharonVersion, Dkg, KeymanagerFlags, PeerFlags};
pub(crate) use edit::{Edit, EditFlags};
pub(crate) use exit::{Exit, ExitBroadcast, ExitDrop, ExitList, ExitSign};
pub(crate) use fee_recipient::{FeeRecipient, FeeRecipientApply, FeeRecipientSign};
pub(crate) use fleet::{Fleet, FleetChoice, FleetFlags, FleetSuggest};
pub(crate) use keys::{Keys, KeysDropFormer, KeysEncrypt, KeysPlace};
pub(crate) use notify::{Notify, NotifyTest};
pub(crate) use rehearsal::{REHEARSAL_ADDRESS, Rehearsal, RehearsalPace};
pub(crate) use relay::Relay;
pub(crate) use report::{Report, ReportTable};
pub(crate) use secret::{Secret, without_secrets};
pub(crate) use shared::{BeaconNodes, NewKeystores, NodeFiles, P2P_PORT, RunningNode, Signing, ValidatorApi};
pub(crate) use slashing::{
    Slashing, SlashingExport, SlashingImport, SlashingInit, SlashingResume, SlashingShow,
};
pub(crate) use up::{TermsFlags, Up};
pub(crate) use validators::{ForWallet, Validators, ValidatorsList};
use values::{Gas, Gwei, PathToWrite, WholeEth, address, ip_address, item, listen_address};

/// A distributed validator client for Ethereum: one validator, several nodes, no single point of failure.
#[derive(Debug, Parser)]
#[command(name = "phalanx", version, max_term_width = 110, arg_required_else_help = true)]
pub(crate) struct Arguments {
    /// A configuration file: TOML, with the names of flags as keys [default: phalanx.toml, if there is one]
    #[arg(long, env = "PHALANX_CONFIG_FILE", value_name = "FILE", global = true)]
    pub(crate) config_file: Option<PathBuf>,
    /// Reach beacon nodes, execution nodes and P2P relays through the proxy of HTTP_PROXY, HTTPS_PROXY or ALL_PROXY
    #[arg(long, env = "PHALANX_USE_PROXY", global = true, num_args = 0..=1, default_value = "false", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) use_proxy: bool,
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Set up a cluster with invitations, and run its node
    ///
    /// The first operator adds --new and sends the others the invitations that it prints. They run it without, and paste
    /// theirs. After a stop the same command goes on where the node was. It also takes the flags of `phalanx run`.
    Up(Box<Up>),
    /// Run one node of a cluster.
    Run(Box<Run>),
    /// Examine what a node needs
    ///
    /// That is its files, disk and clock, the beacon nodes, what signs, and the peers.
    /// It takes the flags of `phalanx run` and changes nothing. It works before a cluster is joined, and tells most while the
    /// node runs. The exit code is 1 if something is wrong, or while the node is starting.
    Check(Box<Check>),
    /// Show the verdict, peers and duties of a running node
    ///
    /// The exit code is 1 if the node is starting or not ready, or if the cluster stands still.
    Status(StatusOf),
    /// Try the alerts
    #[command(subcommand, arg_required_else_help = true)]
    Notify(Notify),
    /// Write one encrypted file with all that this node needs
    ///
    /// The node may run meanwhile. The file also restores after changes of the cluster, with the help of one other operator. The node
    /// says when a new one is due.
    Backup(Box<Backup>),
    /// Make a node's directory from its backup
    ///
    /// Then `phalanx up` starts the node. The old node must never run again.
    Restore(Restore),
    /// Suggest a change of the cluster to the other operators
    ///
    /// It shows what changes, asks, and approves it for you. The running nodes pass the suggestion on, and carry it out when
    /// enough operators have run `phalanx approve`.
    #[command(subcommand, arg_required_else_help = true)]
    Suggest(Box<Suggest>),
    /// See what a suggestion changes, and approve it
    ///
    /// This node signs or deals only for what is approved here, on its own machine.
    Approve(Box<Approve>),
    /// Decline a suggestion, also after approving it
    Decline(Decline),
    /// Take back your own suggestion or invitation
    ///
    /// `phalanx withdraw` does the same. To take out ETH, see `phalanx validators`.
    #[command(alias = "withdraw")]
    Retract(Decline),
    /// List the suggestions and their state
    Changes(Changes),
    /// Look after the nodes of many clusters at once
    ///
    /// A fleet is a directory with fleet.toml, which has the settings of all nodes, and with one node directory for each cluster.
    /// Every other command works on one of them with --data-dir.
    #[command(subcommand, arg_required_else_help = true)]
    Fleet(Fleet),
    /// Create a cluster, or the identity of a node.
    #[command(subcommand, arg_required_else_help = true)]
    Create(Create),
    /// Take part in a distributed key generation (DKG)
    ///
    /// The operators make the validators' keys together, and no machine ever holds a whole key.
    /// All operators run this at the same time, with the same definition. A node that is stopped or killed resumes
    /// when it is started again.
    Dkg(Box<Dkg>),
    /// Change the validators, key shares or operators of a cluster
    ///
    /// Its validators continue meanwhile.
    /// All operators that take part run this at the same time, with the same arguments except for their own files.
    #[command(subcommand, arg_required_else_help = true)]
    Edit(Edit),
    /// Run a P2P relay for nodes that cannot connect directly
    Relay(Box<Relay>),
    /// Show the record (ENR) of a node.
    Enr(NodeFiles),
    /// Protect this node's keystores, or delete former ones
    #[command(subcommand, arg_required_else_help = true)]
    Keys(Keys),
    /// Show, verify and sign cluster files
    #[command(subcommand, arg_required_else_help = true)]
    Cluster(Cluster),
    /// Manage the slashing protection of a node.
    #[command(subcommand, arg_required_else_help = true)]
    Slashing(Slashing),
    /// Show the validators' stages, or prepare a wallet's transaction
    ///
    /// Without a further command it shows each validator's stage, when the next one comes, its balance, and where stake and
    /// fees go. The other commands check the chain's conditions and print unsigned transactions. They need no key.
    #[command(subcommand, arg_required_else_help = true)]
    Validators(Validators),
    /// Show earnings, losses and each operator's participation
    ///
    /// It reads the history that this node keeps for a year, whether or not the node runs. Days are those of UTC.
    Report(Report),
    /// Exit validators by hand. The usual way is `phalanx suggest exit`
    #[command(subcommand, arg_required_else_help = true)]
    Exit(Exit),
    /// See which deposits are missing, or sign further ones
    #[command(subcommand, arg_required_else_help = true)]
    Deposit(Deposit),
    /// Change fee recipients and gas limits
    #[command(subcommand, arg_required_else_help = true)]
    FeeRecipient(FeeRecipient),
    /// Recover the validators' whole keys, to end a cluster
    ///
    /// This ends the protection of the cluster: whoever gets these keystores controls the validators. Never use them
    /// while the cluster runs, or the validators are slashed.
    Combine(Combine),
    /// Replay a recording, to see why a duty was missed
    Replay(Replay),
    /// Run a complete cluster on an embedded chain, and report
    ///
    /// The run covers all duties: blocks, attestations, aggregates, sync committee messages and contributions,
    /// builder registrations and exits. The exit code is 0 only if no duty was missed and all checks passed.
    Devnet(Box<Devnet>),
    /// Practise with a cluster on a chain without money
    #[command(subcommand, arg_required_else_help = true)]
    Rehearsal(Rehearsal),
    /// Look at the configuration
    #[command(subcommand, arg_required_else_help = true)]
    Config(Config),
    /// Print the completions for a shell
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
    /// Write the manual pages
    Manual {
        /// The directory for them
        directory: PathToWrite,
    },
    /// Print the version, and on standard error the commit.
    Version,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Config {
    /// Show the settings that `phalanx run` would take, and from where, and fail where it would
    ///
    /// It takes the flags of `phalanx run` and changes nothing, so it works beside a running node. It asks no beacon node and no
    /// signer: `phalanx check` does.
    Check(Box<Run>),
}

#[derive(Debug, Subcommand)]
pub(crate) enum Create {
    /// Create all files of a cluster on this machine: with new keys, or by splitting existing ones.
    ///
    /// The whole keys exist on this machine meanwhile. If the operators do not trust each other, use a DKG
    /// instead.
    Cluster(Box<CreateCluster>),
    /// Create the definition of a DKG. All operators take part with the same file
    Dkg(Box<CreateDkg>),
    /// Create the identity of a node: its private key.
    Enr(Enr),
}

/// Log flags.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Log")]
pub(crate) struct Log {
    /// Format of log lines.
    #[arg(long, env = "PHALANX_LOG_FORMAT", value_enum, default_value_t = LogFormat::Console)]
    pub(crate) log_format: LogFormat,
    /// debug, info, warn or error; or a filter like `net=debug,info`.
    #[arg(long, env = "PHALANX_LOG_LEVEL", default_value = "info")]
    pub(crate) log_level: String,
    /// When to colour the console.
    #[arg(long, env = "PHALANX_LOG_COLOR", value_enum, default_value_t = LogColor::Auto)]
    pub(crate) log_color: LogColor,
    /// Also append the log to this file.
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
    /// Dismiss the failures that the node remembers of this slot, once their cause is settled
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
    /// This machine's uplink in Mbit/s, as a speed test shows it, to estimate whether blocks will be in time
    #[arg(long, value_name = "MBIT", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) uplink_mbit: Option<u32>,
    #[command(flatten)]
    pub(crate) run: Run,
}

#[derive(Debug, Args)]
#[command(groups = protections::groups())]
pub(crate) struct Run {
    /// Confirm that the slashing ledger is the one that this node wrote last: start signing without asking the peers
    #[arg(long, env = "PHALANX_TRUST_LEDGER", group = protections::OFF_AT_1, num_args = 0..=1, default_value = "false", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) trust_ledger: bool,
    /// Confirm that Charon ran in this directory and has stopped: begin a slashing ledger, unless Phalanx has run here
    #[arg(long, env = "PHALANX_AFTER_CHARON", group = protections::OFF_AT_1, num_args = 0..=1, default_value = "false", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) after_charon: bool,
    /// Start even if the lock's hashes and signatures do not verify.
    #[arg(long, env = "PHALANX_NO_VERIFY", group = protections::OFF_AT_1, num_args = 0..=1, default_value = "false", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) no_verify: bool,
    /// Run the network code in a sandbox that cannot read the key shares, where the system allows that.
    #[arg(long, env = "PHALANX_CONFINE", group = protections::OFF_AT_0, num_args = 0..=1, default_value = "true", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) confine: bool,
    /// Refuse to start where the network code cannot run in a sandbox. A node that has run in one always refuses that.
    #[arg(long, env = "PHALANX_REQUIRE_CONFINEMENT", group = protections::OFF_AT_0, num_args = 0..=1, default_value = "false", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) require_confinement: bool,
    /// How many minutes to record for `phalanx replay`, next to the slashing ledger; 0 disables the recording
    #[arg(long, env = "PHALANX_RECORD_MINUTES", default_value_t = 120, value_parser = clap::value_parser!(u64).range(0..=1440))]
    pub(crate) record_minutes: u64,
    /// What to ask beacon nodes beside the duties, for earnings, the chain's queues and what blocks include: off, recent (no old states,
    /// and a pause after a slow answer) or all (for a beacon node that does such work without delaying duties)
    #[arg(long, env = "PHALANX_OPTIONAL_REQUESTS", default_value = "recent", value_name = "WHICH", value_parser = values::optional_requests)]
    pub(crate) optional_requests: node::OptionalRequests,
    /// This node's name among its peers, 32 characters at most.
    #[arg(long, env = "PHALANX_NICKNAME", default_value = "")]
    pub(crate) nickname: String,
    /// What logs and metrics call the nodes, in the order of the lock, such as Charon's names [default: from their keys].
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
    /// Accept blocks from builders [default: only if more than half of the cluster's operators have set it].
    #[arg(long, env = "PHALANX_BUILDER_API", num_args = 0..=1, default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) builder_api: Option<bool>,
    /// The weight of a builder's bid relative to the beacon node's own block, in percent; with 0 a bid is taken only
    /// if there is no such block [default: 100; but with --builder-api, any bid wins before Gloas].
    #[arg(long, env = "PHALANX_BUILDER_BOOST_FACTOR", value_name = "PERCENT")]
    pub(crate) builder_boost_factor: Option<u64>,
    /// Builders to ask from Gloas on, beside those of `phalanx suggest builders`. A threshold of the operators have to name the same.
    /// `http://127.0.0.1:18550#HOST` reaches the MEV relay HOST through MEV-Boost or Commit-Boost.
    #[arg(long, env = "PHALANX_BUILDER_URLS", value_name = "URL", value_delimiter = ',')]
    pub(crate) builder_urls: Vec<Secret<Url>>,
    /// The least that a builder has to bid from Gloas on, in Gwei, also in the blocks of other leaders.
    #[arg(long, env = "PHALANX_BUILDER_MIN_BID", value_name = "GWEI", default_value = "0")]
    pub(crate) builder_min_bid: Gwei,
    /// The graffiti of blocks, 32 bytes at most; or one for each validator, comma separated.
    #[arg(long, env = "PHALANX_GRAFFITI")]
    pub(crate) graffiti: Option<String>,

    #[command(flatten)]
    pub(crate) signing: Signing,
    /// The epochs of the doppelganger check, which watches whether another client still attests. It runs when a cluster with split keys
    /// starts for the first time; 0 signs at once
    #[arg(long, env = "PHALANX_DOPPELGANGER_EPOCHS", group = protections::OFF_AT_0, value_name = "EPOCHS", default_value_t = 2, value_parser = clap::value_parser!(u64).range(0..=100))]
    pub(crate) doppelganger_epochs: u64,

    #[command(flatten)]
    pub(crate) validator_api: ValidatorApi,
    /// The file with fee recipients, gas limits and builders that the node writes for an external validator client [default:
    /// vc-config/proposer-config.json next to the lock]
    #[arg(long, env = "PHALANX_PROPOSER_CONFIG_FILE", value_name = "FILE")]
    pub(crate) proposer_config_file: Option<PathBuf>,
    /// For a validator client that refuses blinded blocks. It makes the whole cluster send full blocks with their blobs, which
    /// slow uplinks deliver too late
    #[arg(long, env = "PHALANX_FULL_BLOCKS", num_args = 0..=1, default_value = "false", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) full_blocks: bool,
    /// The keymanager API of the validator client or remote signer. The node imports the keystores that it lacks, at each start and when the cluster changes
    #[arg(long, env = "PHALANX_SWITCH_KEYMANAGER_ADDRESS", value_name = "URL")]
    pub(crate) switch_keymanager_address: Option<Secret<Url>>,
    /// The file with the bearer token of that API, if it asks for one
    #[arg(
        long,
        env = "PHALANX_SWITCH_KEYMANAGER_TOKEN_FILE",
        value_name = "FILE",
        requires = "switch_keymanager_address"
    )]
    pub(crate) switch_keymanager_token_file: Option<PathBuf>,
    /// The address of metrics and health.
    #[arg(long, env = "PHALANX_MONITORING_ADDRESS", value_parser = listen_address, default_value = "127.0.0.1:3620")]
    pub(crate) monitoring_address: SocketAddr,

    /// The addresses to listen on for peers, over TCP and QUIC; without it the node only makes outgoing connections.
    #[arg(long, env = "PHALANX_P2P_TCP_ADDRESS", value_parser = listen_address, value_delimiter = ',', help_heading = "Peers")]
    pub(crate) p2p_tcp_address: Vec<SocketAddr>,
    /// The addresses to listen on for peers over QUIC, if they differ from those of TCP.
    #[arg(long, env = "PHALANX_P2P_UDP_ADDRESS", value_parser = listen_address, value_delimiter = ',', help_heading = "Peers")]
    pub(crate) p2p_udp_address: Vec<SocketAddr>,
    /// Ask the router to open the port for peers, by UPnP, NAT-PMP or PCP.
    #[arg(long, env = "PHALANX_P2P_PORT_MAPPING", num_args = 0..=1, default_value = "true", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new(), help_heading = "Peers")]
    pub(crate) p2p_port_mapping: bool,
    /// P2P relays through which peers meet that cannot connect directly: URLs, or multiaddrs with the relay's identity.
    #[arg(long, env = "PHALANX_P2P_RELAYS", value_delimiter = ',', help_heading = "Peers")]
    pub(crate) p2p_relays: Vec<Secret<net::RelaySource>>,
    /// This node's IP address for peers; with the port of the first --p2p-tcp-address.
    #[arg(long, env = "PHALANX_P2P_EXTERNAL_IP", value_parser = ip_address, help_heading = "Peers")]
    pub(crate) p2p_external_ip: Option<IpAddr>,
    /// This node's host name for peers, with the port if it differs: HOST or HOST:PORT.
    #[arg(long, env = "PHALANX_P2P_EXTERNAL_HOSTNAME", help_heading = "Peers")]
    pub(crate) p2p_external_hostname: Option<String>,
    /// Addresses of peers that replace those in their records: INDEX=HOST:PORT, the index as in the lock, from 0.
    #[arg(long, value_parser = item::<PeerAddress>, env = "PHALANX_P2P_PEERS", value_delimiter = ',', help_heading = "Peers")]
    pub(crate) p2p_peers: Vec<PeerAddress>,

    #[command(flatten)]
    pub(crate) alerts: notify::AlertFlags,
    #[command(flatten)]
    pub(crate) log: Log,
}

#[derive(Debug, Args)]
pub(crate) struct CreateCluster {
    /// The directory for the node directories. It must not exist, or be empty.
    #[arg(long, env = "PHALANX_CLUSTER_DIR", default_value = "cluster")]
    pub(crate) cluster_dir: PathToWrite,
    /// The name of the cluster.
    #[arg(long, env = "PHALANX_NAME", default_value = "")]
    pub(crate) name: String,
    /// The number of nodes.
    #[arg(long, env = "PHALANX_NODES", default_value_t = 4)]
    pub(crate) nodes: u8,
    /// How many nodes are needed for a signature [default: the quorum; less is refused].
    #[arg(long, env = "PHALANX_THRESHOLD")]
    pub(crate) threshold: Option<u8>,
    /// The number of new validators [default: 1].
    #[arg(long, env = "PHALANX_NUM_VALIDATORS")]
    pub(crate) num_validators: Option<usize>,
    /// Who receives the fees: one address, or one for each validator.
    #[arg(long, alias = "fee-recipient-address", env = "PHALANX_FEE_RECIPIENT_ADDRESSES", value_parser = address, value_delimiter = ',', required = true)]
    pub(crate) fee_recipient_addresses: Vec<eth::Address>,
    /// Who receives the stakes after an exit: one address, or one for each validator.
    #[arg(long, alias = "withdrawal-address", env = "PHALANX_WITHDRAWAL_ADDRESSES", value_parser = address, value_delimiter = ',', required = true)]
    pub(crate) withdrawal_addresses: Vec<eth::Address>,
    /// The network: mainnet, hoodi, sepolia or rehearsal.
    #[arg(long, env = "PHALANX_NETWORK", default_value = "mainnet")]
    pub(crate) network: String,
    /// The deposits to sign, in whole ETH, comma separated [default: 1 and 32; compounding: 1, 8, 32 and 256].
    #[arg(long, value_name = "ETH", env = "PHALANX_DEPOSIT_AMOUNTS", value_delimiter = ',')]
    pub(crate) deposit_amounts: Vec<WholeEth>,
    /// The gas limit of builder registrations.
    #[arg(long, env = "PHALANX_TARGET_GAS_LIMIT", value_name = "GAS", default_value_t = Gas(cluster::create::DEFAULT_GAS_LIMIT))]
    pub(crate) target_gas_limit: Gas,
    /// Create compounding validators (0x02 withdrawal credentials).
    #[arg(long, env = "PHALANX_COMPOUNDING", num_args = 0..=1, default_value = "false", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) compounding: bool,
    /// Where each node will listen for peers, IP:PORT for each. The cluster lock contains these addresses.
    #[arg(long, value_parser = item::<std::net::SocketAddrV4>, env = "PHALANX_P2P_ADDRESSES", value_delimiter = ',')]
    pub(crate) p2p_addresses: Vec<std::net::SocketAddrV4>,
    /// Encrypt the keystores weakly. For tests; refused on mainnet.
    #[arg(long, env = "PHALANX_INSECURE_KEYS", num_args = 0..=1, default_value = "false", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) insecure_keys: bool,

    /// Split existing keys instead of creating new ones.
    #[arg(long, env = "PHALANX_SPLIT_EXISTING_KEYS", num_args = 0..=1, default_value = "false", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new(), help_heading = "Existing keys")]
    pub(crate) split_existing_keys: bool,
    /// The directory of the existing keystores: keystore-*.json with keystore-*.txt.
    #[arg(long, env = "PHALANX_SPLIT_KEYS_DIR", help_heading = "Existing keys")]
    pub(crate) split_keys_dir: Option<PathBuf>,
    /// EIP-3076 files with everything that the existing keys have signed, comma separated. Stop their validator
    /// clients first, then export the files.
    #[arg(
        long,
        env = "PHALANX_SIGNING_HISTORY",
        conflicts_with = "no_signing_history",
        help_heading = "Existing keys"
    )]
    pub(crate) signing_history: Vec<PathBuf>,
    /// Confirm that the existing keys without a signature in --signing-history have never signed anything.
    #[arg(long, requires = "signing_history", help_heading = "Existing keys")]
    pub(crate) others_never_signed: bool,
    /// Confirm that the existing keys have never signed anything.
    #[arg(long, help_heading = "Existing keys")]
    pub(crate) no_signing_history: bool,

    #[command(flatten)]
    pub(crate) keystores: NewKeystores,
    #[command(flatten)]
    pub(crate) testnet: Testnet,
}

/// A custom network.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Custom network")]
pub(crate) struct Testnet {
    /// Its name.
    #[arg(long, env = "PHALANX_TESTNET_NAME")]
    pub(crate) testnet_name: Option<String>,
    /// Its genesis fork version.
    #[arg(long, env = "PHALANX_TESTNET_FORK_VERSION")]
    pub(crate) testnet_fork_version: Option<eth::Version>,
    /// Its chain id.
    #[arg(long, env = "PHALANX_TESTNET_CHAIN_ID")]
    pub(crate) testnet_chain_id: Option<u64>,
    /// Its genesis time, Unix seconds.
    #[arg(long, env = "PHALANX_TESTNET_GENESIS_TIMESTAMP")]
    pub(crate) testnet_genesis_timestamp: Option<u64>,
    /// Its Capella fork version.
    #[arg(long, env = "PHALANX_TESTNET_CAPELLA_HARD_FORK")]
    pub(crate) testnet_capella_hard_fork: Option<eth::Version>,
}

impl Testnet {
    /// Refuses a custom network without a genesis time. New validators get builder registrations with a timestamp,
    /// and MEV relays refuse one from before genesis.
    pub(crate) fn require_genesis(&self) -> anyhow::Result<()> {
        anyhow::ensure!(
            self.testnet_fork_version.is_none() || self.testnet_genesis_timestamp.is_some(),
            Explanation::new("a custom network needs a genesis time").help(
                "add --testnet-genesis-timestamp, which the builder registrations of new validators need"
            )
        );
        Ok(())
    }

    /// The network that these flags describe, if any.
    pub(crate) fn network(&self) -> Option<cluster::Network> {
        let version = self.testnet_fork_version?;
        Some(cluster::Network {
            name: self.testnet_name.clone().unwrap_or_else(|| "testnet".to_owned()).into(),
            genesis_fork_version: version,
            capella_fork_version: self.testnet_capella_hard_fork.unwrap_or(version),
            chain_id: self.testnet_chain_id.unwrap_or(1337),
            genesis_time: self.testnet_genesis_timestamp.unwrap_or(0),
        })
    }
}

#[derive(Debug, Args)]
pub(crate) struct Enr {
    /// The node's directory.
    #[arg(long, env = "PHALANX_DATA_DIR", default_value = ".charon")]
    pub(crate) data_dir: PathBuf,
}

/// Flags of `phalanx replay`.
#[derive(Debug, Args)]
pub(crate) struct Replay {
    /// A recording, or the directory of recordings (`record` next to the slashing ledger) [default: the node's]
    pub(crate) path: Option<PathBuf>,
    /// Show only this duty: SLOT/KIND, for instance 1234/attester
    #[arg(long, value_name = "SLOT/KIND")]
    pub(crate) duty: Option<String>,
    /// Show only missed duties, with the step that failed, the missing peers, and what to do
    #[arg(long)]
    pub(crate) missed: bool,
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
