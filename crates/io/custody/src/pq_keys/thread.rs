//! Runs all of a keeper's ceremonies on one thread, so that no duty waits for them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::{Duration, Instant};

use eth::{Root, Spec};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use threshold_xmss::{Ceremony, Network, Outcome, Pace, Progress};
use tokio::sync::oneshot;

use super::directory::{CeremonyDirectory, OwnKey};
use super::disk::Disk;
use super::outbox::Outbox;
use super::signer::{SignCall, SignReply, SignerHandle};
use crate::{Custody, EpochClock, Passphrase};

/// Further calls get [`Reply::Nothing`].
const MAX_QUEUED_CALLS: usize = 64;

/// Limits the check of finished stock to about 20 MB/s.
const SCAN_PAUSE: Duration = Duration::from_millis(40);
const SCAN_INTERVAL: Duration = Duration::from_hours(24);

/// How often an unfinished ceremony looks for the operator's confirmation.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const MAKING_INTERVAL: Duration = Duration::from_millis(250);
const RETRY_DELAY: Duration = Duration::from_secs(30);

/// What the network process can ask. No reply contains a secret.
#[derive(Serialize, Deserialize)]
pub enum Call {
    /// Returns the [`Overview`]. With a list, first begins these ceremonies if the operator has approved them, and gives up all others
    /// that are unfinished.
    Overview(Option<BTreeSet<Root>>),
    /// Returns a ceremony's next query for a peer.
    Query(Root, u8),
    /// Returns the response to a peer's query.
    Respond(u8, #[serde(with = "const_hex::serde")] Vec<u8>),
    /// Takes a peer's response, and returns whether it was news.
    Receive(Root, u8, #[serde(with = "const_hex::serde")] Vec<u8>),
    /// Names the peers to which the network process can send a [`Reply::Message`].
    Reachable(BTreeSet<u8>),
    /// Waits for the next [`Reply::Message`] to this peer.
    Collect(u8),
    /// Takes such a message from a peer. Its bytes travel as an attachment.
    Deliver(u8, #[serde(skip)] Vec<u8>),
}

/// The result of a [`Call`].
#[derive(Serialize, Deserialize)]
#[expect(missing_docs, reason = "each call says what it returns")]
pub enum Reply {
    Nothing,
    Overview(Overview),
    Bytes(#[serde(with = "const_hex::serde")] Vec<u8>),
    News,
    /// Its bytes travel as an attachment.
    Message(#[serde(skip)] Vec<u8>),
}

/// The state of all ceremonies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Overview {
    /// Whether the thread has yet to act on the latest list, or to read its files.
    pub is_pending: bool,
    /// By ID.
    pub ceremonies: BTreeMap<Root, Summary>,
    /// Why other ceremonies do not run.
    pub errors: Vec<String>,
}

/// The state of one ceremony.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// The stage, and who has stock and backup.
    pub progress: Progress,
    /// The size of the whole stock.
    pub stock_bytes: u64,
    /// Empty until the ceremony is complete.
    pub keys: Vec<OwnKey>,
}

/// What the thread needs of the node's settings.
pub struct PqKeeperConfig {
    /// The directory of all ceremonies. It must exist.
    pub root: PathBuf,
    /// This node's operator.
    pub me: u8,
    /// The number of operators in the cluster lock.
    pub operators: usize,
    /// The only clock by which the keys sign.
    pub clock: EpochClock,
    /// The keystores' passphrase, if one is set.
    pub passphrase: Option<Passphrase>,
    /// Whether new seeds are encrypted with it.
    pub encrypts: bool,
}

/// The handle of this thread and of the signer's. The former ends after its present step once all clones are dropped.
#[derive(Clone)]
pub struct PqKeeper {
    signer: SignerHandle,
    calls: SyncSender<(Call, oneshot::Sender<Reply>)>,
    shared: Arc<Mutex<Shared>>,
    outbox: Arc<Outbox>,
}

#[derive(Default)]
struct Shared {
    overview: Overview,
    wanted: Option<BTreeSet<Root>>,
}

impl PqKeeper {
    /// Starts the thread.
    pub fn start(config: PqKeeperConfig) -> PqKeeper {
        let (calls, receiver) = sync_channel(MAX_QUEUED_CALLS);
        let overview = Overview { is_pending: true, ..Overview::default() };
        let shared = Arc::new(Mutex::new(Shared { overview, wanted: None }));

        let signer = SignerHandle::start(&config.root, config.operators, config.clock);
        let outbox = Arc::new(Outbox::default());
        let worker = Worker {
            outbox: Arc::clone(&outbox),
            signer: signer.clone(),
            config,
            shared: Arc::clone(&shared),
            running: BTreeMap::new(),
            errors: BTreeMap::new(),
            followed: None,
        };
        std::thread::Builder::new()
            .name("pq-keys".to_owned())
            .spawn(move || worker.run(&receiver))
            .expect("the system has threads");
        PqKeeper { signer, calls, shared, outbox }
    }

    /// A block or an attestation is signed only if the ledger of `custody` has recorded it.
    pub async fn sign(&self, call: SignCall, custody: &Custody, spec: &Spec) -> SignReply {
        self.signer.call(call, custody, spec).await
    }

    /// Stops signing, and leaves the note that lets the next start keep the free leaves.
    pub async fn stop(self) {
        self.signer.stop().await;
    }

    /// An overview comes at once, even while the thread computes a VRF tree.
    pub fn call(&self, call: Call) -> impl Future<Output = Reply> + use<> {
        let (sender, reply) = oneshot::channel();
        let mut overview = None;

        if let Call::Overview(wanted) = &call {
            let mut shared = self.shared.lock();
            if wanted.is_some() && *wanted != shared.wanted {
                shared.wanted.clone_from(wanted);
                shared.overview.is_pending = true;
            }
            overview = Some(shared.overview.clone());
        }

        let collected =
            if let Call::Collect(peer) = call { Some((peer, Arc::clone(&self.outbox))) } else { None };
        if collected.is_none() {
            // An overview only wakes the thread.
            let _ = self.calls.try_send((call, sender));
        }

        async move {
            match (overview, collected) {
                (Some(overview), _) => Reply::Overview(overview),
                (_, Some((peer, outbox))) => outbox.next(peer).await.map_or(Reply::Nothing, Reply::Message),
                _ => reply.await.unwrap_or(Reply::Nothing),
            }
        }
    }
}

struct Worker {
    outbox: Arc<Outbox>,
    signer: SignerHandle,
    config: PqKeeperConfig,
    shared: Arc<Mutex<Shared>>,
    running: BTreeMap<Root, Running>,
    /// The ceremonies that are loaded again after a pause.
    errors: BTreeMap<Root, String>,
    /// The latest list that the thread has acted on.
    followed: Option<BTreeSet<Root>>,
}

struct Running {
    ceremony: Ceremony<Disk>,
    /// What `progress.json` says.
    written: Option<Progress>,
}

impl Worker {
    fn run(mut self, calls: &Receiver<(Call, oneshot::Sender<Reply>)>) {
        // After a restart within one process, the previous thread may still be in its last step.
        let _exclusive = File::open(&self.config.root).inspect(|directory| _ = directory.lock());
        let (mut loaded_at, mut scanned_at) = (None::<Instant>, Instant::now());

        loop {
            let wanted = self.shared.lock().wanted.clone();
            let is_due = loaded_at.is_none_or(|at| !self.errors.is_empty() && at.elapsed() > RETRY_DELAY);
            if is_due || wanted != self.followed {
                self.follow(wanted);
                loaded_at = Some(Instant::now());
            }
            if scanned_at.elapsed() > SCAN_INTERVAL {
                self.running.values_mut().for_each(|running| running.ceremony.scan_again());
                scanned_at = Instant::now();
            }

            // The next step may take half a minute, so the overview has to announce it.
            self.publish();
            let ids = Vec::from_iter(self.running.keys().copied());
            let pace = ids.into_iter().filter_map(|id| self.with(id, Ceremony::work)).max();

            let is_unfinished = |running: &Running| running.ceremony.record().outcome == Outcome::Unfinished;
            let pause = match pace {
                Some(Pace::Now) => Duration::ZERO,
                Some(Pace::Slow) => SCAN_PAUSE,
                _ if self.running.values().any(|it| it.ceremony.is_making()) => MAKING_INTERVAL,
                _ if self.running.values().any(is_unfinished) || !self.errors.is_empty() => POLL_INTERVAL,
                _ => SCAN_INTERVAL,
            };

            let first = match calls.recv_timeout(pause) {
                Err(RecvTimeoutError::Disconnected) => {
                    return self
                        .running
                        .values_mut()
                        .for_each(|it| it.ceremony.host().directory.delete_progress());
                }
                received => received.ok(),
            };
            for (call, reply) in first.into_iter().chain(calls.try_iter().take(MAX_QUEUED_CALLS)) {
                let _ = reply.send(self.handle(call).unwrap_or(Reply::Nothing));
            }
        }
    }

    fn handle(&mut self, call: Call) -> Option<Reply> {
        match call {
            Call::Overview(_) | Call::Collect(_) => None,
            Call::Reachable(reachable) => {
                let network = Network { reachable, backlog_ms: self.outbox.backlog_ms() };
                self.running.values_mut().for_each(|running| running.ceremony.set_network(&network));
                None
            }
            Call::Deliver(peer, message) => {
                self.with(Root(*message.first_chunk()?), |ceremony| ceremony.deliver(peer, &message));
                None
            }
            Call::Query(id, peer) => self.with(id, |ceremony| Ok(ceremony.query(peer)))?.map(Reply::Bytes),
            Call::Respond(peer, query) => self.with(threshold_xmss::ceremony_of(&query)?, |ceremony| {
                Ok(Reply::Bytes(ceremony.respond(peer, &query)))
            }),
            Call::Receive(id, peer, response) => {
                self.with(id, |ceremony| ceremony.receive(peer, &response))?.then_some(Reply::News)
            }
        }
    }

    /// After an error, the ceremony's memory may be ahead of its disk. So it is dropped, and loaded again later.
    fn with<T>(&mut self, id: Root, act: impl FnOnce(&mut Ceremony<Disk>) -> io::Result<T>) -> Option<T> {
        let ceremony = &mut self.running.get_mut(&id)?.ceremony;
        match act(ceremony) {
            Ok(result) => {
                ceremony
                    .take_messages()
                    .into_iter()
                    .for_each(|(peer, message)| self.outbox.push(peer, message));
                Some(result)
            }
            Err(error) => {
                self.note_error(id, &error);
                None
            }
        }
    }

    fn note_error(&mut self, id: Root, error: &io::Error) {
        self.running.remove(&id);
        CeremonyDirectory::of(&self.config.root, id).delete_progress();
        if self.errors.insert(id, error.to_string()).is_none_or(|previous| previous != error.to_string()) {
            tracing::warn!(topic = "change", %error, "Post-quantum keys are unavailable, retrying");
        }
    }

    fn follow(&mut self, wanted: Option<BTreeSet<Root>>) {
        let directories = match CeremonyDirectory::all(&self.config.root) {
            Ok(directories) => directories,
            Err(error) => {
                self.followed = wanted;
                return self.note_error(Root::ZERO, &error);
            }
        };
        self.errors.retain(|id, _| directories.iter().any(|directory| directory.id == *id));

        for directory in directories {
            let (id, is_wanted) =
                (directory.id, wanted.as_ref().map(|wanted| wanted.contains(&directory.id)));
            if !self.running.contains_key(&id) {
                match self.open(&directory, is_wanted == Some(true)) {
                    Ok(opened) => {
                        self.errors.remove(&id);
                        self.running.extend(opened.map(|ceremony| (id, Running { ceremony, written: None })));
                    }
                    Err(error) => self.note_error(id, &error),
                }
            }
            if is_wanted == Some(false) {
                self.with(id, Ceremony::abandon);
            }
        }
        self.followed = wanted;
    }

    fn open(&self, directory: &CeremonyDirectory, may_begin: bool) -> io::Result<Option<Ceremony<Disk>>> {
        let PqKeeperConfig { me, passphrase, encrypts, .. } = &self.config;
        match Disk::load(directory, passphrase.as_ref(), *encrypts)? {
            None if may_begin => Disk::begin(directory, *me, passphrase.as_ref().filter(|_| *encrypts)),
            loaded => Ok(loaded),
        }
    }

    fn publish(&mut self) {
        for Running { ceremony, .. } in self.running.values_mut() {
            for key in ceremony.take_signing_keys() {
                self.signer.add(ceremony.host().directory.clone(), key);
            }
        }

        let ceremonies = self.running.iter_mut().map(|(id, running)| (*id, running.summary())).collect();
        let mut shared = self.shared.lock();
        let is_pending = shared.wanted != self.followed;
        shared.overview =
            Overview { is_pending, ceremonies, errors: self.errors.values().cloned().collect() };
    }
}

impl Running {
    /// Also keeps `progress.json` within one percent.
    fn summary(&mut self) -> Summary {
        let (progress, record) = (self.ceremony.progress(), self.ceremony.record());
        let stock_bytes = record.terms.plan.stock_bytes();
        let keys = OwnKey::all_of(record);

        let percent = |progress: &Progress| Progress {
            stored_bytes: progress.stored_bytes * 100 / stock_bytes,
            ..progress.clone()
        };
        if self.written.as_ref().map(percent) != Some(percent(&progress))
            && self.ceremony.host().directory.write_progress(&progress).is_ok()
        {
            self.written = Some(progress.clone());
        }
        Summary { progress, stock_bytes, keys }
    }
}
