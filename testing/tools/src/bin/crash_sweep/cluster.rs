//! The cluster around the victim: an embedded chain, four real nodes, four validator clients.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use cluster::{GroupKey, Lock};
use devnet::Error;
use devnet::run::files::{self, FEE_RECIPIENT, Files};
use devnet::run::nodes::Nodes;
use devnet::run::readiness;
use devnet::vc::{UnsignedDataLog, ValidatorClient, ValidatorClientConfig};
use diagnosis::Readiness;
use duty::DutyKind;
use eth::{Preset, Slot, Spec, ValidatorIndex};
use mockchain::{Chain, ChainConfig, Clock, Scenario};
use qbft::PeerIndex;
use tokio::time::timeout;
use wire::charon::Codec;

use crate::call::Target;
use crate::disk::log_of;
use crate::observer::PeerObserver;
use crate::options::Options;
use crate::threads::Threads;

pub(crate) const VICTIM: usize = 3;

const NODES: u8 = 4;

/// All validators of the chain: in each slot of the minimal preset some of them attest and one proposes.
const VALIDATORS: u64 = 32;

/// Seconds nodes get to start before genesis.
const HEADSTART_SECONDS: u64 = 10;

/// Longer than a node needs to start on a busy machine.
const START_TIMEOUT: Duration = Duration::from_secs(60);
const START_DELAY: Duration = Duration::from_millis(5);

/// Longest time from a kill to the end of the process.
const EXIT_TIMEOUT: Duration = Duration::from_millis(50);

/// Longest time until the peers have recorded a disconnect. They write each second.
const DISCONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const DISCONNECT_DELAY: Duration = Duration::from_millis(10);

pub(crate) struct Cluster {
    pub(crate) spec: Arc<Spec>,
    pub(crate) clock: Clock,
    pub(crate) observer: PeerObserver,
    chain: Chain,
    nodes: Nodes,
    _clients: Vec<ValidatorClient>,
    keys: Vec<GroupKey>,
    ledger: PathBuf,
    /// Last, so that it is removed after the nodes have stopped.
    _files: Files,
}

impl Cluster {
    /// Makes the cluster's files, starts everything, and waits until it works.
    pub(crate) async fn start(options: &Options) -> Result<Cluster, Error> {
        let run = options.run(NODES, VALIDATORS);
        let files = files::create_embedded(&run).await?;
        let (chain, spec) = chain(options, &files).await?;
        let mut nodes = Nodes::prepare(&run, &files, chain.url(), None)?;
        // With one worker thread, the system calls have one order.
        nodes.set_variable(VICTIM, "TOKIO_WORKER_THREADS", "1");
        for peer in peers() {
            nodes.set_flag(peer, "--record-minutes", "1000");
        }
        nodes.start_all()?;
        let shown = Arc::new(UnsignedDataLog::default());
        let clients = clients(&files, &nodes, &shown);
        let clock = Clock::Wall { genesis_time: spec.genesis.genesis_time };
        readiness::wait(&mut nodes, &clients, &clock, true).await?;
        let ledger = files.node(VICTIM).join(store::names::LEDGER);
        let observer = observer(&files, &spec, shown)?;
        let keys = files.group_keys().to_vec();
        Ok(Cluster { spec, clock, observer, chain, nodes, _clients: clients, keys, ledger, _files: files })
    }

    pub(crate) fn ledger(&self) -> &Path {
        &self.ledger
    }

    /// The newest file of the victim's recording.
    pub(crate) fn recording(&self) -> Option<PathBuf> {
        let directory = self.ledger.with_file_name(store::names::RECORD);
        let files = std::fs::read_dir(directory).ok()?.flatten().map(|entry| entry.path());
        files.filter(|path| path.extension().is_some_and(|end| end == "zst")).max()
    }

    pub(crate) fn last_log_line(&self) -> String {
        let log = std::fs::read_to_string(self.nodes.log(VICTIM)).unwrap_or_default();
        devnet::child_log::last_message(&log)
    }

    /// The first slot that has not begun. Slot 0 has no block and does not count.
    pub(crate) fn next_slot(&self) -> Slot {
        let now_ns = self.clock.now_ns();
        if now_ns < 0 { Slot(1) } else { Slot(self.spec.slot_at_ns(now_ns).0 + 1) }
    }

    pub(crate) async fn until(&self, slot: Slot, before: Duration) {
        let before_ns = i64::try_from(before.as_nanos()).unwrap_or_default();
        self.clock.until(self.spec.slot_start_ns(slot) - before_ns).await;
    }

    pub(crate) fn threads(&mut self) -> Result<Threads, Error> {
        let gone = || Error::Tracing("the victim does not run".to_owned());
        let id = self.nodes.process(VICTIM).and_then(|child| child.id()).ok_or_else(gone)?;
        Threads::of(id)
    }

    pub(crate) async fn is_killed_before(&mut self, slot: Slot) -> bool {
        let clock = self.clock.clone();
        let end_ns = self.spec.slot_start_ns(slot);
        tokio::select! {
            biased;
            status = self.nodes.ended(VICTIM) => status.is_some(),
            () = clock.until(end_ns) => false,
        }
    }

    pub(crate) async fn has_just_ended(&mut self) -> bool {
        timeout(EXIT_TIMEOUT, self.nodes.ended(VICTIM)).await.is_ok_and(|status| status.is_some())
    }

    /// Waits until each peer has read the victim's last messages and has recorded the disconnect.
    pub(crate) async fn wait_for_disconnects(&mut self, before: &[u64]) -> Result<(), Error> {
        let begun = Instant::now();
        self.read_new()?;
        let has_parted = |now: &[u64]| now.iter().zip(before).all(|(now, before)| now > before);
        while !has_parted(self.observer.disconnects()) && begun.elapsed() < DISCONNECT_TIMEOUT {
            tokio::time::sleep(DISCONNECT_DELAY).await;
            self.read_new()?;
        }
        Ok(())
    }

    pub(crate) fn name_of(&self, target: &Target) -> String {
        let is_of = |port: u16, address: SocketAddr| address.port() == port;
        let named = match target {
            Target::File(path) if *path == self.ledger => "ledger",
            Target::File(path) if *path == log_of(&self.ledger) => "ledger's log",
            Target::File(path) if path.extension().is_some_and(|end| end == "zst") => "recording",
            Target::File(path) if *path == self.nodes.log(VICTIM) => "log",
            Target::File(path) => return path.file_name().unwrap_or_default().to_string_lossy().into_owned(),
            Target::Wakeup => "wake-up",
            Target::Connection(here, there) => {
                let calls = |address| is_of(*here, address);
                if calls(self.nodes.validator_api_address(VICTIM)) {
                    "validator client"
                } else if Some(*there) == self.chain.url().port() {
                    "beacon node"
                } else if peers().any(|peer| is_of(*there, self.nodes.peer_address(peer)))
                    || calls(self.nodes.peer_address(VICTIM))
                {
                    "peer"
                } else {
                    "monitoring"
                }
            }
            Target::Other(_) => "other",
        };
        named.to_owned()
    }

    /// Reads what the peers and the client have recorded since the last call.
    pub(crate) fn read_new(&mut self) -> Result<(), Error> {
        let (chain, keys) = (&self.chain, &self.keys);
        let key = |validator: ValidatorIndex| keys[validator.0 as usize];
        let attesters = |slot| chain.attesters(slot).into_iter().map(key).collect();
        self.observer.read_new(attesters, |slot| key(chain.proposer(slot)))
    }

    /// Starts the victim again on its files. Returns the time until it is ready.
    pub(crate) async fn restart(&mut self) -> Result<Duration, Error> {
        self.nodes.restart(VICTIM)?;
        self.ready().await
    }

    pub(crate) async fn stop_victim(&mut self) -> Result<(), Error> {
        let Some(id) = self.nodes.process(VICTIM).and_then(|child| child.id()) else { return Ok(()) };
        let mut kill = tokio::process::Command::new("sh");
        let reported = kill.arg("-c").arg(format!("kill -TERM {id}")).status().await;
        reported.map_err(|why| Error::Spawn { program: "sh".into(), why })?;
        let ended = timeout(START_TIMEOUT, self.nodes.ended(VICTIM)).await;
        ended.map(drop).map_err(|_| Error::Tracing("the victim does not exit after SIGTERM".to_owned()))
    }

    /// Moves the victim's ledger to another place, from its next start on.
    pub(crate) fn move_ledger(&mut self, to: &Path) -> Result<(), Error> {
        let file_error = |why| Error::File { path: to.to_owned(), why };
        std::fs::copy(&self.ledger, to).map_err(file_error)?;
        std::fs::remove_file(&self.ledger).map_err(file_error)?;
        self.ledger = to.to_owned();
        self.nodes.set_flag(VICTIM, "--slashing-ledger-file", &to.display().to_string());
        Ok(())
    }

    /// Starts the victim where it cannot write, waits until it exits, and returns the last line of its log.
    pub(crate) async fn refused_start(&mut self) -> Result<String, Error> {
        self.nodes.restart(VICTIM)?;
        match timeout(START_TIMEOUT, self.nodes.ended(VICTIM)).await {
            Ok(_) => Ok(self.last_log_line()),
            Err(_) => Err(Error::Tracing("the victim started where it cannot write".to_owned())),
        }
    }

    /// How many slashable messages and how many wrong signatures the chain received.
    pub(crate) fn message_counts(&self) -> (u64, u64) {
        let counts = self.chain.messages().counts();
        (counts.slashable, counts.signatures_wrong)
    }

    /// Whether a peer received the victim's partial signatures for a duty before the end of the slot.
    pub(crate) fn did(&self, slot: Slot, kind: DutyKind) -> bool {
        let end_ns = self.spec.slot_start_ns(Slot(slot.0 + 1));
        self.observer.arrived_ns(slot, kind).is_some_and(|arrived_ns| arrived_ns < end_ns)
    }

    /// Whether the first peer received the victim's partial signatures for a duty after the slot.
    pub(crate) fn was_late(&self, slot: Slot, kind: DutyKind) -> bool {
        self.observer.arrived_ns(slot, kind).is_some() && !self.did(slot, kind)
    }

    /// Whether the cluster did a duty of the slot. It does not need the victim for that.
    pub(crate) fn others_did(&self, slot: Slot, kind: DutyKind) -> bool {
        let outcome = self.chain.slot(slot);
        match kind {
            DutyKind::Attester => outcome.attesters.iter().any(|attester| attester.attested.is_some()),
            DutyKind::SyncMessage => outcome.sync_members.iter().any(|member| member.signed.is_some()),
            // Without a reveal there is no block.
            DutyKind::Randao | DutyKind::Proposer => outcome.proposal.is_some(),
            _ => false,
        }
    }

    async fn ready(&mut self) -> Result<Duration, Error> {
        let begun = Instant::now();
        let http = reqwest::Client::builder().no_proxy().timeout(Duration::from_secs(1)).build();
        let http = http.expect("a client without certificates of its own");
        let url = self.nodes.monitor(VICTIM).join("readyz").expect("a path joins");
        while begun.elapsed() < START_TIMEOUT {
            if let Ok(response) = http.get(url.clone()).send().await {
                let is_well = response.status().is_success();
                // The only beacon node of a test chain has no peers, which is no reason to wait.
                if is_well || response.text().await.is_ok_and(|why| why == Readiness::BeaconNodeAlone.text())
                {
                    return Ok(begun.elapsed());
                }
            }
            tokio::time::sleep(START_DELAY).await;
        }
        Err(Error::NotReady(format!("the victim does not get ready; it says: {}", self.last_log_line())))
    }
}

fn peers() -> impl Iterator<Item = usize> {
    (0..usize::from(NODES)).filter(|node| *node != VICTIM)
}

async fn chain(options: &Options, files: &Files) -> Result<(Chain, Arc<Spec>), Error> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let config = ChainConfig {
        preset: Preset::Minimal,
        slot_ms: options.slot_ms,
        genesis_time: now + HEADSTART_SECONDS,
        validators: files.group_keys().iter().map(|key| key.0).collect(),
        withdrawal_credentials: Vec::new(),
        listen: SocketAddr::from(([127, 0, 0, 1], 0)),
        scenario: Scenario::default(),
    };
    let spec = Arc::new(config.spec());
    Ok((Chain::start(config).await?, spec))
}

fn clients(files: &Files, nodes: &Nodes, shown: &Arc<UnsignedDataLog>) -> Vec<ValidatorClient> {
    let client = |(node, shares)| {
        ValidatorClient::start(ValidatorClientConfig {
            node: nodes.validator_api(node),
            shares,
            distributed: true,
            builder: false,
            fee_recipient: FEE_RECIPIENT,
            unsigned_data: if node == VICTIM { Arc::clone(shown) } else { Arc::default() },
            clock: None,
            only_exits: false,
        })
    };
    files.take_shares().into_iter().enumerate().map(client).collect()
}

fn observer(files: &Files, spec: &Arc<Spec>, shown: Arc<UnsignedDataLog>) -> Result<PeerObserver, Error> {
    let path = files.node(VICTIM).join(store::names::LOCK);
    let json = std::fs::read(&path).map_err(|why| Error::File { path, why })?;
    let operators = Lock::parse(&json)?.operators()?;
    let codec =
        Codec::new(operators.into_iter().map(|operator| operator.public_key).collect(), Arc::clone(spec));
    let directories = peers().map(|peer| files.node(peer).join(store::names::RECORD)).collect();
    let victim = PeerIndex(u8::try_from(VICTIM).expect("a handful of nodes"));
    Ok(PeerObserver::new(codec, Arc::clone(spec), victim, directories, shown))
}
