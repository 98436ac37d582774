//! The thread that signs with the post-quantum keys. It never waits for a ceremony.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant, SystemTime};

use cluster::GroupKey;
use eth::{DomainType, Slot, Spec};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use threshold_xmss::PublicKey;
use threshold_xmss::signing::{
    Dates, DatesFile, Event, Kind, Moment, Rules, Signer, SigningKey, Stocks, Subject, Voter,
};
use tokio::sync::{Notify, oneshot};

use super::dates_file::DatesPath;
use super::directory::CeremonyDirectory;
use super::disk;
use crate::request::ReducedMessage;
use crate::{Custody, EpochClock};

/// Further news are dropped until the node has fetched these.
const MAX_NEWS: usize = 16_384;

/// Bytes, which JSON carries as hex.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Bytes(#[serde(with = "const_hex::serde")] pub Vec<u8>);

/// What the network process can ask. It is not trusted.
#[derive(Serialize, Deserialize)]
pub enum SignCall {
    /// Begins to sign the messages that the ledger permits.
    Sign(Vec<SignRequest>),
    /// Takes messages from a peer's keeper.
    Receive(u8, Vec<Bytes>),
    /// Repeats what a peer may have missed.
    Connected(u8),
    /// Returns the RANDAO reveal of a slot.
    Reveal(PublicKey, Slot),
    /// Waits until there are news, and returns them.
    AwaitNews,
}

/// One message for one validator.
#[derive(Clone, Copy, Serialize, Deserialize)]
#[expect(missing_docs, reason = "they are those of the engine's request")]
pub struct SignRequest {
    pub validator: GroupKey,
    pub key: PublicKey,
    pub slot: Slot,
    pub message: ReducedMessage,
    pub has_proposal: bool,
}

/// The result of a [`SignCall`].
#[derive(Serialize, Deserialize)]
#[expect(missing_docs, reason = "each call says what it returns")]
pub enum SignReply {
    Nothing,
    Reveal(Bytes),
    News(Vec<News>),
}

/// What the node has to pass on, to a peer or to its engine.
#[derive(Serialize, Deserialize)]
pub enum News {
    /// A message for this operator's keeper.
    Send(u8, Subject, Bytes),
    /// This operator has voted.
    Voted(u8, GroupKey, Subject),
    /// The complete signature.
    Signed(GroupKey, Subject, Bytes),
    /// The key has too few free positions.
    NoLeaf(GroupKey, Subject),
    /// The keeper lacks the key, or its ledger refuses the message.
    NoKey(GroupKey, Subject),
    /// Comes at the start, and after a gap in the clock.
    Usable(Usable),
}

/// The slots from which a keeper can vote again after its start, and from which another restart loses nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usable(pub Slot, pub Slot);

enum Job {
    Add(CeremonyDirectory, Box<SigningKey>),
    Sign(Vec<(SignRequest, Subject)>),
    Call(SignCall),
    Stop,
}

#[derive(Default)]
struct Outbox {
    news: Mutex<Vec<News>>,
    filled: Notify,
}

impl Outbox {
    fn add(&self, news: impl Iterator<Item = News>) {
        let mut waiting = self.news.lock();
        let room = MAX_NEWS.saturating_sub(waiting.len());
        waiting.extend(news.take(room));

        if !waiting.is_empty() {
            self.filled.notify_one();
        }
    }
}

/// The queue is bounded by the link's limit on open requests, since each caller waits for its job.
#[derive(Clone)]
pub(super) struct SignerHandle {
    jobs: Sender<(Job, oneshot::Sender<SignReply>)>,
    outbox: Arc<Outbox>,
}

impl SignerHandle {
    pub(super) fn start(root: &Path, operators: usize, clock: EpochClock) -> SignerHandle {
        let ((jobs, receiver), outbox) = (channel(), Arc::<Outbox>::default());
        let (root, for_thread) = (root.to_owned(), Arc::clone(&outbox));

        let run = move || run(&root, operators, clock, &receiver, &for_thread);
        std::thread::Builder::new().name("pq-signer".to_owned()).spawn(run).expect("the system has threads");
        SignerHandle { jobs, outbox }
    }

    pub(super) fn add(&self, directory: CeremonyDirectory, key: SigningKey) {
        drop(self.queue(Job::Add(directory, Box::new(key))));
    }

    /// Ends once the note is on disk.
    pub(super) async fn stop(&self) {
        self.queue(Job::Stop).await;
    }

    pub(super) async fn call(&self, call: SignCall, custody: &Custody, spec: &Spec) -> SignReply {
        match call {
            SignCall::AwaitNews => {
                self.outbox.filled.notified().await;
                SignReply::News(std::mem::take(&mut self.outbox.news.lock()))
            }
            SignCall::Sign(requests) => {
                let mut requests = Vec::from_iter(
                    requests.into_iter().filter_map(|request| Some((request, subject(&request, spec)?))),
                );
                let wanted = Vec::from_iter(
                    requests
                        .iter()
                        .map(|(it, subject)| (it.message, subject.signing_root, vec![it.validator])),
                );
                let is_permitted = custody.permits(&wanted).await;

                let refused = requests.extract_if(.., |(it, subject)| {
                    !is_permitted(&it.message, subject.signing_root, it.validator)
                });
                self.outbox.add(
                    Vec::from_iter(refused)
                        .into_iter()
                        .map(|(it, subject)| News::NoKey(it.validator, subject)),
                );
                self.queue(Job::Sign(requests)).await
            }
            call => self.queue(Job::Call(call)).await,
        }
    }

    fn queue(&self, job: Job) -> impl Future<Output = SignReply> + use<> {
        let (sender, reply) = oneshot::channel();
        let _ = self.jobs.send((job, sender));
        async move { reply.await.unwrap_or(SignReply::Nothing) }
    }
}

/// The keeper computes the signing root itself. Returns `None` for a message that these keys never sign.
fn subject(request: &SignRequest, spec: &Spec) -> Option<Subject> {
    let (kind, slot, epoch, source) = match request.message {
        ReducedMessage::Attestation(data) => {
            (Kind::Attestation, data.slot, data.target.epoch, data.source.epoch.0)
        }
        ReducedMessage::Block(header) => (Kind::Block, header.slot, spec.epoch_of(header.slot), 0),
        ReducedMessage::Other(DomainType::BeaconBuilder, epoch, _) => {
            (Kind::Envelope, request.slot, epoch, 0)
        }
        ReducedMessage::Other(DomainType::ProposerPreferences, epoch, _) => {
            (Kind::Preferences, request.slot, epoch, 0)
        }
        ReducedMessage::Other(DomainType::PtcAttester, epoch, _) => {
            (Kind::PayloadVote, request.slot, epoch, 0)
        }
        ReducedMessage::Other(..) => return None,
    };

    let is_due = spec.epoch_of(slot) == epoch && !spec.has_bls(slot) && spec.check_known(epoch).is_ok();
    is_due.then(|| Subject { slot: slot.0, kind, source, signing_root: request.message.signing_root(spec) })
}

struct Files {
    dates: DatesPath,
    stocks: BTreeMap<PublicKey, (CeremonyDirectory, usize)>,
}

impl DatesFile for Files {
    fn save(&mut self, dates: &Dates) -> bool {
        let failed = |error: &_| tracing::error!(topic = "ledger", %error, "Cannot record the use of a post-quantum key, so it does not sign");
        self.dates.write(dates).inspect_err(failed).is_ok()
    }
}

impl Stocks for Files {
    fn read_batch(&mut self, key: &PublicKey, number: u32) -> Option<Vec<u8>> {
        let (directory, key) = self.stocks.get(key)?;
        disk::read_batch(directory, *key, number)
    }
}

fn run(
    root: &Path,
    operators: usize,
    clock: EpochClock,
    jobs: &Receiver<(Job, oneshot::Sender<SignReply>)>,
    outbox: &Outbox,
) {
    // After a restart within one process, the previous thread may still be writing its note.
    let lock = File::options().create(true).append(true).open(root.join("dates.lock"));
    let _exclusive = match lock.and_then(|file| file.lock().map(|()| file)) {
        Ok(file) => file,
        Err(error) => {
            return tracing::error!(topic = "signer", %error, "Cannot lock pq-keys/dates.lock, so post-quantum keys do not sign");
        }
    };

    let started = Instant::now();
    let now =
        || Moment { slot: clock.slot_at(SystemTime::now()).0, ms: started.elapsed().as_millis() as u64 };

    let mut files = Files { dates: DatesPath::of(root), stocks: BTreeMap::new() };
    let rules = Rules::start(clock.slots_per_epoch, now().slot, files.dates.read(), &mut files);
    let mut signer = Signer::new(files, Voter::new(rules, operators, clock.slots_per_epoch));
    let (mut reported, mut ticked_ms) = (None, 0);

    loop {
        let usable = Usable(Slot(signer.rules().usable_from()), Slot(signer.rules().settled_from()));
        let is_changed = reported.replace(usable) != Some(usable);
        let events = signer.take_events();
        outbox.add(
            events
                .into_iter()
                .filter_map(|event| news(&signer, event))
                .chain(is_changed.then_some(News::Usable(usable))),
        );

        let due_ms = signer.next_retry_ms().unwrap_or(u64::MAX).min(ticked_ms + clock.slot_duration_ms);
        if now().ms >= due_ms {
            ticked_ms = now().ms;
            signer.tick(now());
            continue;
        }

        match jobs.recv_timeout(Duration::from_millis(due_ms.saturating_sub(now().ms))) {
            Ok((Job::Stop, _stopped)) => return signer.stop(now()),
            Ok((job, reply)) => _ = reply.send(work(&mut signer, job, now, outbox)),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
    }
}

/// Reads the clock before each vote, and hands out each message before the next search.
fn work(signer: &mut Signer<Files>, job: Job, now: impl Fn() -> Moment, outbox: &Outbox) -> SignReply {
    let flush = |signer: &mut Signer<Files>| {
        outbox.add(signer.take_events().into_iter().filter_map(|event| news(signer, event)))
    };

    match job {
        Job::Add(directory, key) => {
            signer.stocks().stocks.insert(key.public_key, (directory, key.number));
            signer.add_key(*key);
        }
        Job::Sign(requests) => {
            for (SignRequest { validator, key, has_proposal, .. }, subject) in requests {
                // The ledger has checked the message for this validator only.
                if signer.key(&key).is_none_or(|key| key.validator != validator.0) {
                    outbox.add([News::NoKey(validator, subject)].into_iter());
                } else if !signer.sign(now(), key, subject, has_proposal) {
                    outbox.add([News::NoLeaf(validator, subject)].into_iter());
                }
                flush(signer);
            }
        }
        Job::Call(SignCall::Receive(peer, messages)) => {
            for Bytes(message) in messages {
                signer.receive(now(), peer, &message);
                flush(signer);
            }
        }
        Job::Call(SignCall::Connected(peer)) => signer.resend(peer),
        Job::Call(SignCall::Reveal(key, slot)) => {
            return signer
                .reveal(now(), &key, slot.0)
                .map_or(SignReply::Nothing, |proof| SignReply::Reveal(Bytes(proof)));
        }
        Job::Call(SignCall::Sign(_) | SignCall::AwaitNews) | Job::Stop => {}
    }
    SignReply::Nothing
}

fn news(signer: &Signer<Files>, event: Event) -> Option<News> {
    let validator = |key| signer.key(&key).map(|key| GroupKey(key.validator));
    Some(match event {
        Event::Send { to, subject, message } => News::Send(to, subject, Bytes(message)),
        Event::Voted { operator, key, subject } => News::Voted(operator, validator(key)?, subject),
        Event::Signed { key, subject, signature } => News::Signed(validator(key)?, subject, Bytes(signature)),
    })
}
