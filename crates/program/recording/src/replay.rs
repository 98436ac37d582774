//! Replays a recording by feeding a new engine the inputs that the node's engine received.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cluster::{GroupKey, Lock, NodePublicKey};
use diagnosis::beacon_nodes;
use diagnosis::protocol::is_fast;
use duty::{
    BeaconNodeId, BlockStatus, Config, ConsensusRules, Duty, DutyReport, Engine, EngineEvent, Input, JobId,
    Output, PeerMessage, PeerStatus, Sighting, Time, ValidatorConfig,
};
use eth::{Address, PublicKeyBytes, Root, Spec};
use qbft::PeerIndex;
use slashing::{Ledger, MemoryStore, Permit, Rejection, Request};
use store::cluster_files;
use wire::charon::Codec;

use super::FORMAT;
use super::line::Recorded;
use super::lines::Lines;
use super::retention::recordings;
use super::schema::{Bytes, Cluster, Entry, Header};

/// Why a recording cannot be replayed.
#[derive(Debug, thiserror::Error)]
pub enum ReplayError {
    /// A file cannot be read.
    #[error("cannot read {}: {cause}", path.display())]
    Read { path: PathBuf, cause: std::io::Error },
    /// A line of the file being replayed is corrupt, or was written by another program.
    #[error("{} line {line}: {why}", path.display())]
    Line {
        path: PathBuf,
        /// The line number, starting at 1.
        line: usize,
        why: String,
    },
    #[error("{} uses format {found}, but this version reads formats 2 to {FORMAT}: replay it with the version that wrote it", path.display())]
    Format { path: PathBuf, found: u32 },
}

/// One step of a replay: an input, and the outputs that the engine produced for it.
pub struct Step<'a> {
    pub at: Time,
    pub input: String,
    /// The number of inputs that the recorder dropped before this one.
    pub lost: u64,
    pub outputs: &'a [Output],
    /// True if the replayed input is only routine heartbeat traffic: a peer's periodic status message arrived unchanged, or it was time for
    /// this node to send its own.
    pub is_routine: bool,
    /// Whether the cluster is known to use the fast protocol, Phalanx's extension of Charon's consensus protocol
    /// (docs/protocol/fast-protocol.md). That requires all peers to support it.
    pub is_fast: bool,
    pub spec: &'a Spec,
    engine: &'a Engine,
}

impl Step<'_> {
    /// Returns the report with only those absent peers that the node's log has named.
    pub fn as_logged(&self, report: &DutyReport) -> DutyReport {
        DutyReport { absent: report.to_blame(|peer| self.engine.is_connected(peer)), ..report.clone() }
    }
}

/// Returns the recordings in the directory `path`, oldest first, or just `path` if it is a file.
///
/// # Errors
/// The directory cannot be read.
pub fn files(path: &Path) -> Result<Vec<PathBuf>, ReplayError> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    recordings(path).map_err(|cause| ReplayError::Read { path: path.to_owned(), cause })
}

/// Replays one recording, calling `show` for each step. A truncated file is not an error, since it just means that the node was stopped.
///
/// # Errors
/// The file cannot be read, has a corrupt line, or uses an unsupported format version.
pub fn replay(path: &Path, mut show: impl FnMut(&Step<'_>)) -> Result<(), ReplayError> {
    let damaged = |line, why: String| ReplayError::Line { path: path.to_owned(), line, why };
    let failed = |line, cause: io::Error| match cause.kind() {
        io::ErrorKind::InvalidData => damaged(line, format!("corrupt: {cause}")),
        _ => ReplayError::Read { path: path.to_owned(), cause },
    };
    let mut lines = Lines::open(path).map_err(|cause| failed(1, cause))?.zip(1..);
    let first =
        lines.next().map_or(Ok(Vec::new()), |(line, number)| line.map_err(|cause| failed(number, cause)))?;
    let mut actor = Actor::new(&header(path, &first)?).map_err(|why| damaged(1, why))?;
    for (line, number) in lines {
        let line = line.map_err(|cause| failed(number, cause))?;
        let entry: Entry =
            serde_json::from_slice(&line).map_err(|error| damaged(number, error.to_string()))?;
        actor.step(entry, &mut show).map_err(|why| damaged(number, why))?;
    }
    Ok(())
}

fn header(path: &Path, line: &[u8]) -> Result<Header, ReplayError> {
    let damaged = |why: String| ReplayError::Line { path: path.to_owned(), line: 1, why };
    let value: serde_json::Value =
        serde_json::from_slice(line).map_err(|error| damaged(format!("not a Phalanx recording: {error}")))?;
    match value.get("format").and_then(serde_json::Value::as_u64) {
        Some(found) if (2..=u64::from(FORMAT)).contains(&found) => {
            serde_json::from_slice(line).map_err(|error| damaged(error.to_string()))
        }
        Some(found) => {
            let found = u32::try_from(found).unwrap_or(u32::MAX);
            Err(ReplayError::Format { path: path.to_owned(), found })
        }
        None => Err(damaged("not a Phalanx recording".to_owned())),
    }
}

/// The cluster's peers, threshold and validators, as read from the header of the file being replayed.
struct Members {
    peers: Vec<NodePublicKey>,
    threshold: usize,
    validators: BTreeMap<GroupKey, ValidatorConfig>,
}

impl Members {
    fn of(header: &Header) -> Result<Members, String> {
        let text = |error: &dyn std::fmt::Display| error.to_string();
        if let Some(Cluster { peers, threshold, validators }) = &header.cluster {
            let peer = |bytes: &Bytes| {
                let bytes = bytes.0.as_slice().try_into().map_err(|error| text(&error))?;
                NodePublicKey::from_bytes(bytes).map_err(|error| text(&error))
            };
            let validator = |(key, fee_recipient): &(PublicKeyBytes, Address)| {
                (GroupKey(*key), ValidatorConfig::paying(*fee_recipient))
            };
            let peers = peers.iter().map(peer).collect::<Result<_, String>>()?;
            let validators = validators.iter().map(validator).collect();
            return Ok(Members { peers, threshold: *threshold, validators });
        }
        let lock = header.lock.as_ref().ok_or("it does not identify a cluster")?;
        let lock = Lock::parse(lock.get().as_bytes()).map_err(|error| text(&error))?;
        let operators = lock.operators().map_err(|error| text(&error))?;
        Ok(Members {
            peers: operators.into_iter().map(|operator| operator.public_key).collect(),
            threshold: lock.definition.threshold as usize,
            validators: cluster_files::validators(&lock),
        })
    }
}

/// A new duty engine (the state machine that performs validator duties), with the state needed to feed it the inputs that a node recorded.
struct Actor {
    engine: Engine,
    codec: Codec,
    spec: Arc<Spec>,
    /// For each duty, the duty engine's latest request to the slashing protection database for permission to sign.
    ///
    /// The recording stores only which validators were permitted, but the engine needs a real `Permit`. The replay gets one by passing this
    /// request to an in-memory database.
    requests: BTreeMap<Duty, Request>,
    /// The latest periodic status message (heartbeat) from each connected peer, formatted for display.
    statuses: BTreeMap<PeerIndex, String>,
    is_fast: bool,
    has_several_beacon_nodes: bool,
}

impl Actor {
    fn new(header: &Header) -> Result<Actor, String> {
        let spec = header.spec.iter().map(|(key, value)| (key.clone(), value.clone().into())).collect();
        let spec = Arc::new(Spec::from_api(&spec, header.genesis).map_err(|error| error.to_string())?);
        let Members { peers, threshold, validators } = Members::of(header)?;
        let config = Config {
            spec: Spec::clone(&spec),
            me: PeerIndex(header.me),
            peers: peers.len(),
            threshold,
            validators,
            takes_builders: header.takes_builders,
            min_bid_gwei: header.min_bid_gwei,
            builders: Default::default(),
            nonce: [0; 16],
            rules: ConsensusRules {
                protocol: header.protocol,
                needs_full_blocks: header.needs_full_blocks,
                ..ConsensusRules::CHARON
            },
            beacon_nodes: header.beacon_nodes.rules(),
        };
        let has_several_beacon_nodes = config.beacon_nodes.roles.len() > 1;
        if config.threshold < qbft::minimum_threshold(config.peers) {
            return Err(
                "its cluster lock has a signing threshold that is too low for the number of nodes".to_owned()
            );
        }
        let engine = Engine::new(config, &header.start_state(), Time(header.began_ns))
            .numbering_jobs_from(JobId(header.next_job));
        Ok(Actor {
            engine,
            codec: Codec::new(peers, Arc::clone(&spec)),
            spec,
            requests: BTreeMap::new(),
            statuses: BTreeMap::new(),
            is_fast: false,
            has_several_beacon_nodes,
        })
    }

    fn step(&mut self, entry: Entry, show: &mut impl FnMut(&Step<'_>)) -> Result<(), String> {
        let at = Time(entry.at);
        let lost = entry.lost;
        let input = match entry.input.input(self.spec.preset, &self.codec)? {
            Recorded::Input(input) => input,
            Recorded::Permit(duty, granted) => {
                let request = self.requests.remove(&duty);
                Input::Permitted { duty, permit: permit(request, &granted, &self.spec) }
            }
        };
        let source = if self.has_several_beacon_nodes { source_of(&input) } else { None };
        let shown = shown(&input) + &source.map(|id| format!(" (beacon node {})", id.0)).unwrap_or_default();
        let is_repeated = self.repeats_status(&input, &shown);
        let is_tick = matches!(input, Input::Tick);
        let mut outputs = Vec::new();
        self.engine.step(at, input, &mut outputs);
        for output in &outputs {
            match output {
                Output::Permit { duty, request } => drop(self.requests.insert(*duty, request.clone())),
                Output::Event(EngineEvent::Protocol(protocol)) => self.is_fast = is_fast(protocol),
                _ => {}
            }
        }
        let is_status =
            |output: &Output| matches!(output, Output::SendMessage { message: PeerMessage::Status(_), .. });
        let is_routine = (is_repeated || is_tick && !outputs.is_empty()) && outputs.iter().all(is_status);
        show(&Step {
            at,
            input: shown,
            lost,
            outputs: &outputs,
            is_routine,
            is_fast: self.is_fast,
            spec: &self.spec,
            engine: &self.engine,
        });
        Ok(())
    }

    /// Returns true if `input` is a peer's periodic status message that is unchanged since the previous one on that connection. Compares
    /// and remembers `shown`, the message formatted as text.
    fn repeats_status(&mut self, input: &Input, shown: &str) -> bool {
        match input {
            Input::Message { from, message: PeerMessage::Status(_) } => {
                self.statuses.insert(*from, shown.to_owned()).is_some_and(|last| last == shown)
            }
            Input::Disconnected(peer) => {
                self.statuses.remove(peer);
                false
            }
            _ => false,
        }
    }
}

/// Recreates, for a replay, the slashing protection database's permission for the `granted` validators to sign.
///
/// Only such a database can create a `Permit`, so this sets up an in-memory one that allows those validators and refuses the others in
/// `request`. This is safe because a replay signs nothing.
fn permit(request: Option<Request>, granted: &[GroupKey], spec: &Spec) -> Result<Permit, Rejection> {
    let Some(request) = request else { return Err(Rejection::LedgerClosed) };
    let closed = |_| Rejection::LedgerClosed;
    let store = MemoryStore::new(spec.genesis.genesis_validators_root);
    let mut ledger = Ledger::open(store).map_err(closed)?;
    ledger.register(request.items.iter().map(|item| item.key)).map_err(closed)?;
    let granted: BTreeSet<_> = granted.iter().collect();
    let mut other = request.clone();
    other.items.retain(|item| !granted.contains(&item.key));
    // Something else was signed before, so that this is refused.
    other.items.iter_mut().for_each(|item| item.signing_root = Root([0xff; 32]));
    if !other.items.is_empty() {
        drop(ledger.permit(other)?);
    }
    ledger.permit(request)
}

/// Returns the beacon node that the input came from, if the input identifies one.
fn source_of(input: &Input) -> Option<BeaconNodeId> {
    match input {
        Input::Head { source, .. }
        | Input::SyncStatus { source, .. }
        | Input::Clients { source, .. }
        | Input::CheckpointsPolled { source, .. } => Some(*source),
        Input::Fetched { info, .. } => Some(info.source),
        Input::FetchFailed { source, .. } | Input::BlockChecked { source, .. } => *source,
        _ => None,
    }
}

/// Describes a duty engine input in one line, for the output of `phalanx replay`.
fn shown(input: &Input) -> String {
    match input {
        Input::Tick => "timer tick".to_owned(),
        Input::Leave => "shutdown requested".to_owned(),
        Input::Resolved(duties) => format!(
            "duties for epoch {} received: {} attesting, {} proposing, {} in the sync committee{}",
            duties.epoch,
            duties.attesters.len(),
            duties.proposers.len(),
            duties.sync_members.len(),
            duties.unknown.iter().map(|kind| format!("; missing: {kind}")).collect::<String>()
        ),
        Input::ResolveFailed(epoch) => format!("failed to fetch duties for epoch {epoch}"),
        Input::Liveness { epoch, liveness: Some(liveness) } => {
            format!("{} validators were live in epoch {epoch}", liveness.live.len())
        }
        Input::Liveness { epoch, liveness: None } => format!("failed to fetch liveness for epoch {epoch}"),
        Input::BlocksSearched(Some(result)) => {
            format!(
                "found {} attestations in the blocks up to slot {}",
                result.attestations.len(),
                result.head_slot
            )
        }
        Input::Balances(balances) => format!("fetched the balances of {} validators", balances.len()),
        Input::BlocksSearched(None) => "failed to search recent blocks".to_owned(),
        Input::Sighted(Sighting::Attestation(found)) => {
            format!(
                "block {} includes {} attestations for slot {}",
                found.included_in,
                found.validators.len(),
                found.data.slot
            )
        }
        Input::Sighted(Sighting::Block { slot, root }) => format!("slot {slot} has block {root}"),
        Input::SightingVerified { evidence, is_valid: true } => format!("verified {evidence}"),
        Input::SightingVerified { evidence, is_valid: false } => format!("could not verify {evidence}"),
        Input::WallTime { ahead_ns } => {
            format!("system time is {} ms ahead of the node's clock", ahead_ns / 1_000_000)
        }
        Input::Priorities { slot, value } => format!(
            "{}: the priorities have {} in common",
            Duty::new(*slot, duty::DutyKind::InfoSync),
            short(&value.hash)
        ),
        Input::Head { head, .. } => format!("head for slot {}: {}", head.slot, head.root),
        Input::Fetched { duty, value, info } => {
            // Older recordings lack the second value, and are shown as before.
            let pays = info.payload_gwei.zip(info.consensus_gwei).map(|(payload, consensus)| {
                format!("; execution reward {payload} Gwei, consensus reward {consensus} Gwei")
            });
            format!("{duty}: fetched {} from the beacon node{}", short(&value.hash), pays.unwrap_or_default())
        }
        Input::FetchFailed { duty, .. } => format!("{duty}: failed to fetch duty data from the beacon node"),
        Input::HeadPayload { duty, payload } => {
            let status = match payload.is_present {
                Some(true) => "has",
                Some(false) => "is missing",
                None => "reported",
            };
            format!("{duty}: the beacon node {status} the payload of its head")
        }
        Input::BlockChecked { duty, status, .. } => {
            let status = match status {
                BlockStatus::Unknown => "does not know",
                BlockStatus::Optimistic => "has not verified",
                BlockStatus::Known { .. } => "has",
            };
            format!("{duty}: the beacon node {status} the block")
        }
        Input::Published { duty, assignments, accepted } => {
            format!("{duty}: published for {}, accepted: {accepted}", assignments.len())
        }
        Input::Consensus { message, .. } => {
            let duty::ConsensusMessage { duty, message, .. } = message;
            let value = message.value.as_ref().map(short).unwrap_or_default();
            format!(
                "{duty}: {:?} from peer {} in round {} {value}",
                message.kind, message.source.0, message.round
            )
        }
        Input::Message { from, message } => shown_message(message, &format!("from peer {}", from.0)),
        Input::Partials { from, set } => {
            format!("{}: {} partial signatures from peer {}", set.duty, set.partials.len(), from.0)
        }
        Input::Connected(peer) => format!("peer {} connected", peer.0),
        Input::Disconnected(peer) => format!("peer {} disconnected", peer.0),
        Input::Brake(stored) => {
            format!(
                "loaded {} unacknowledged causes of the brake from disk",
                stored.open().count() + stored.open_evidence().count()
            )
        }
        Input::SharesContradicted(true) => {
            "peers report that this node's key shares were replaced".to_owned()
        }
        Input::SharesContradicted(false) => "peers no longer dispute this node's key shares".to_owned(),
        Input::SharesConfirmed(true) => "the restored key shares are confirmed".to_owned(),
        Input::SharesConfirmed(false) => "the restored key shares are in doubt".to_owned(),
        Input::DoubtedPeers(peers) => format!("{} peers cannot confirm the restored key shares", peers.len()),
        Input::Slashed(slashed) => format!("the beacon node reports {} slashed validators", slashed.len()),
        Input::GathersProofs(true) => "selection proofs wait for all nodes".to_owned(),
        Input::GathersProofs(false) => "selection proofs no longer wait for all nodes".to_owned(),
        Input::TakesBuilders(true) => "builder blocks enabled to match peers".to_owned(),
        Input::TakesBuilders(false) => "builder blocks disabled to match peers".to_owned(),
        Input::Builders(list) => format!("the cluster lists {} builders", list.builders.len()),
        Input::Joined(joined) => format!("{} validators join at Izar", joined.len()),
        Input::Revealed { slot, .. } => format!("the keeper supplied the RANDAO reveal of slot {slot}"),
        Input::Prefer(preferences) => format!("preferences are due for slot {}", preferences.proposal_slot),
        Input::Keeper(reports) => format!("the keeper reported {} votes or signatures", reports.len()),
        Input::FeeRecipients(changed) => {
            format!("fee recipients changed for {} validators", changed.len())
        }
        Input::SyncStatus { status: None, .. } => "failed to fetch the beacon node's sync status".to_owned(),
        Input::SyncStatus { status: Some(status), .. } => format!(
            "the beacon node's head is at slot {}{}{}",
            status.head_slot,
            if status.is_syncing { "; it is syncing" } else { "" },
            if status.lacks_execution { "; its execution client is offline or behind" } else { "" }
        ),
        Input::Clients { clients, .. } => {
            format!("the beacon node is running {}", beacon_nodes::clients(*clients))
        }
        Input::CheckpointsPolled { slot, data: None, .. } => {
            format!("the beacon node returned no attestation data for slot {slot}")
        }
        Input::CheckpointsPolled { slot, data: Some(data), .. } => {
            format!("at slot {slot} the beacon node has {}", beacon_nodes::checkpoints(data.into()))
        }
        Input::PeerClock { peer, sample } => {
            format!("the clock of peer {} is {} ms ahead", peer.0, sample.ahead_ns / 1_000_000)
        }
        Input::PeerInfo { peer, .. } => format!("peer info received from peer {}", peer.0),
        Input::Query { request, query: client_query } => {
            let client_query = format!("{client_query:?}");
            format!(
                "validator client request ({}): {}",
                request.0,
                client_query.chars().take(120).collect::<String>()
            )
        }
        Input::Submit { request, submission } => {
            let submission = format!("{submission:?}");
            format!(
                "validator client submission ({}): {}",
                request.0,
                submission.chars().take(80).collect::<String>()
            )
        }
        Input::Consulted { duty, refused, .. } => {
            format!("{duty}: slashing protection would block {}", refused.len())
        }
        Input::Permitted { duty, permit: Ok(permit) } => {
            format!(
                "{duty}: slashing protection allowed {} and blocked {}",
                permit.granted().len(),
                permit.refused().len()
            )
        }
        Input::Permitted { duty, permit: Err(rejection) } => {
            format!("{duty}: blocked by slashing protection: {rejection}")
        }
        Input::Verified { job, good } => {
            let good_ones = good.iter().filter(|good| **good).count();
            format!("job {}: {good_ones} of {} signatures are valid", job.0, good.len())
        }
        Input::WatermarkQuery { from, query, .. } => {
            format!(
                "peer {} started its rollback check; watermarks requested: {}",
                from.0, query.wants_watermarks
            )
        }
        Input::WatermarkReply { from, reply } => {
            let marks = reply.seen.as_ref().map_or(0, duty::Watermarks::len);
            let twice = reply.duplicate.is_some();
            format!(
                "peer {} has seen signatures for {marks} validators; duplicate of this node: {twice}",
                from.0
            )
        }
        Input::WatermarksUnsupported(peer) => format!("peer {} could not report its watermarks", peer.0),
        Input::FastForwarded(Ok(behind)) => {
            format!(
                "the slashing DB was behind for {} validators",
                behind.iter().filter(|one| one.is_ledger_behind()).count()
            )
        }
        Input::FastForwarded(Err(rejection)) => {
            format!("failed to fast-forward the slashing DB: {rejection}")
        }
        Input::Combined { job, outcomes } => {
            let complete = outcomes.iter().filter(|outcome| outcome.signature.is_some()).count();
            format!("job {}: {complete} of {} signatures are complete", job.0, outcomes.len())
        }
    }
}

/// Formats a message between two cluster nodes as a single line. `route` names its sender or recipient, such as "from peer 2".
pub fn shown_message(message: &PeerMessage, route: &str) -> String {
    let what = match message {
        PeerMessage::Keeper { duty, .. } => format!("keeper's messages {route} for {duty}"),
        PeerMessage::Status(PeerStatus { votes_from, failed, needs_full_blocks, .. }) => {
            let votes = votes_from.map_or("not voting".to_owned(), |slot| format!("voting from slot {slot}"));
            let failed: String = failed.iter().map(|duty| format!("; has no value for {duty}")).collect();
            let full = if *needs_full_blocks { "; requires full blocks" } else { "" };
            format!("status {route}: {votes}{failed}{full}")
        }
        PeerMessage::BeaconNodes(report) => {
            let confirmed = report.confirmed.map_or("nothing".to_owned(), beacon_nodes::checkpoints);
            let head = report.head_slot.map(|slot| format!("; head at slot {slot}")).unwrap_or_default();
            let endpoints = report.endpoints.iter().map(|one| format!("; {}", beacon_nodes::endpoint(one)));
            format!(
                "beacon node report {route}: confirmed {confirmed}{head}{}",
                endpoints.collect::<String>()
            )
        }
        PeerMessage::Evidence(_) => format!("evidence of a second signer {route}"),
        PeerMessage::Slashed(slashed) => format!("report of {} slashed validators {route}", slashed.len()),
        PeerMessage::Skip { round, .. } => format!("request to skip to round {round} {route}"),
        PeerMessage::ValueRequest { hash, .. } => format!("request for value {} {route}", short(hash)),
        PeerMessage::Value { value, .. } => format!("value {} {route}", short(&value.hash)),
        PeerMessage::Payload(block) => format!("payload of block {} {route}", block.block_root()),
        PeerMessage::BlockRequest { root, .. } => format!("request for block {root} {route}"),
        PeerMessage::WholeBlock(block) => format!("copy of block {} {route}", block.block_root()),
        PeerMessage::SyncHead { head, .. } => format!("head {} {route}", head.root),
    };
    message.duty().map(|duty| format!("{duty}: ")).unwrap_or_default() + &what
}

fn short(hash: &qbft::Hash) -> String {
    const_hex::encode(&hash.0[..4])
}

#[cfg(test)]
mod tests;
