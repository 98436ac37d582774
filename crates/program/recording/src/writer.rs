//! Writes the duty engine's inputs, such as peer messages and beacon node responses, to rotating, compressed files for `phalanx replay`.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;

use duty::beacon_nodes::BeaconRules;
use duty::{ConsensusRules, Input, PeerMessage, Time};
use eth::Spec;
use qbft::PeerIndex;
use store::DataDirectory;
use store::names;
use tokio::sync::mpsc::error::TryRecvError;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use wire::charon::Codec;
use zstd::stream::raw::CParameter;
use zstd::stream::write::Encoder;

use super::FORMAT;
use super::input_copy::{INPUT_BYTES, InputCopy, size_of_copy};
use super::lines::MAX_LINE;
use super::quota::{Quotas, WAITING_BYTES};
use super::retention::{self, recordings};
use super::schema::{BeaconNodes, Bytes, Cluster, Entry, Header, Line};

/// The file size in bytes at which a recording is rotated, regardless of its age.
const MAX_FILE_BYTES: u64 = 64 << 20;

/// How long the writer waits for more inputs to batch up. Waking for each input would take CPU time from the duty that it belongs to.
const GATHERING: Duration = Duration::from_millis(250);

/// The zstd compression level. Higher levels gain nothing, because a recording consists of incompressible signatures and of data that
/// repeats far apart.
const LEVEL: i32 = 1;

/// The base-2 logarithm of the compression window's size in bytes. The writer and the reader each need that much memory.
///
/// The window only has to cover about one slot of inputs. Most repetition is within a slot, because all peers send the same values.
const WINDOW_LOG: u32 = 22;

/// The size in bytes from which a recorded line counts as large, as when it holds a block with blobs or many transactions.
///
/// zstd's memory use grows with the data in the current frame, up to the window size. A small cluster's usual lines take hours to fill the
/// window, but a few large lines fill it at once. So the writer starts a new frame after large lines, to free the memory.
///
/// The writer first waits until a slot after the last large line. Until then peers may send copies of the same block, which compress well
/// within one frame.
const LARGE_LINE: usize = 512 << 10;

/// The recorder's settings, and the engine configuration that it writes to each file's header.
pub struct RecorderConfig {
    pub data: DataDirectory,
    /// How many minutes each file covers before it is rotated. 0 disables recording.
    pub minutes: u64,
    pub version: String,
    pub me: PeerIndex,
    pub takes_builders: bool,
    /// The minimum builder bid, in Gwei.
    pub min_bid_gwei: u64,
    pub start: duty::StartState,
    /// The duty engine's consensus rules. The recording stores only the two configurable ones: whether the node supports Phalanx's own
    /// consensus protocol besides Charon's, and whether its validator client needs unblinded blocks.
    pub rules: ConsensusRules,
    /// Each beacon node's role (main, fallback or spare), and how many must agree on an attestation's source and target.
    pub beacon_nodes: BeaconRules,
    pub began: Time,
    pub spec: Arc<Spec>,
    /// The cluster lock, which lists the cluster's validators and the public keys of their key shares.
    pub lock: Arc<cluster::Lock>,
    /// The identity public key of each operator's node, in the order of the operators in the cluster lock.
    pub peers: Vec<cluster::NodePublicKey>,
}

/// A handle for recording the duty engine's inputs, such as peer messages and beacon node responses, for a later replay. It queues them for
/// the writer thread without blocking.
pub struct Recorder {
    sender: mpsc::Sender<Message>,
    /// Wakes the writer, which otherwise looks for inputs once a slot.
    bell: SyncSender<()>,
    quotas: Quotas,
    lost: Arc<AtomicU64>,
}

struct Message {
    at: Time,
    next_job: u64,
    input: InputCopy,
    /// The space that this input takes up in the writer's queue, as one semaphore permit per byte. Each peer, and the node itself, has a
    /// limited number of permits. The writer releases the permits once it has written the input.
    _waiting: OwnedSemaphorePermit,
}

impl Recorder {
    /// Starts the writer thread. Returns `None` if recording is disabled.
    pub fn start(config: RecorderConfig) -> Option<Recorder> {
        if config.minutes == 0 {
            return None;
        }
        // The channel has room for everything that the quotas admit, so that no source can crowd out another.
        let (sender, messages) = mpsc::channel(config.peers.len().max(1) * WAITING_BYTES / INPUT_BYTES);
        let quotas = Quotas::new(config.spec.slot_duration_ns());
        let lost = Arc::new(AtomicU64::new(0));
        let counted = Arc::clone(&lost);
        let (bell, rung) = sync_channel(1);
        tokio::task::spawn_blocking(move || Writer::new(config, counted).run(messages, &rung));
        Some(Recorder { sender, bell, quotas, lost })
    }

    /// Records an input, such as a peer message, before the duty engine handles it. `from` is the peer that sent it, if one did. `next_job`
    /// is the ID that the duty engine will give its next background job.
    pub fn record(&mut self, at: Time, next_job: u64, from: Option<PeerIndex>, input: &Input) {
        let waiting = self.quotas.take(from, size_of_copy(input), at);
        let message =
            waiting.map(|waiting| Message { at, next_job, input: InputCopy::of(input), _waiting: waiting });
        if message.is_none_or(|message| self.sender.try_send(message).is_err()) {
            self.lost.fetch_add(1, Ordering::Relaxed);
        }

        if !is_routine(input) {
            // A full channel means that the writer is about to wake.
            let _ = self.bell.try_send(());
        }
    }
}

pub(super) struct Writer {
    config: RecorderConfig,
    codec: Codec,
    directory: PathBuf,
    lost: Arc<AtomicU64>,
    file: Option<Open>,
    /// After a write failure, the earliest time at which to start a new file.
    retry_at: Time,
    /// The lines that every new file starts with, so that it can be replayed on its own: each epoch's latest duties, the connected peers,
    /// the beacon nodes' clients, and what peers have reported about themselves. They are kept compressed, since a large cluster's duties
    /// take megabytes.
    context: BTreeMap<String, Box<[u8]>>,
}

struct Open {
    output: Encoder<'static, File>,
    began: Time,
    /// The file's length at the last flush.
    bytes: u64,
    /// When the latest line of at least `LARGE_LINE` bytes was written. One slot later, the writer starts a new zstd frame to free the
    /// compressor's memory. `None` if the current frame has no such line.
    large_line_at: Option<Time>,
}

fn begin_frame(file: File) -> io::Result<Encoder<'static, File>> {
    let mut output = Encoder::new(file, LEVEL)?;
    output.include_checksum(true)?;
    output.set_parameter(CParameter::WindowLog(WINDOW_LOG))?;
    output.long_distance_matching(true)?;
    Ok(output)
}

impl Open {
    /// Writes a line. If at least one slot has passed since the last line of `LARGE_LINE` bytes or more, first starts a new zstd frame to
    /// free the compression window's memory.
    ///
    /// Such a large line holds a block. Keeping it in the window helps only while peers may send copies of that block, which they no longer
    /// do a slot later.
    fn write(&mut self, line: &str, at: Time, slot_ns: i64) -> io::Result<()> {
        if self.large_line_at.take_if(|large| at.0 - large.0 >= slot_ns).is_some() {
            self.output.do_finish()?;
            self.output = begin_frame(self.output.get_ref().try_clone()?)?;
        }
        if line.len() >= LARGE_LINE {
            self.large_line_at = Some(at);
        }
        self.output.write_all(line.as_bytes())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.output.flush()?;
        self.bytes = self.output.get_ref().metadata()?.len();
        Ok(())
    }
}

impl Writer {
    pub(super) fn new(config: RecorderConfig, lost: Arc<AtomicU64>) -> Writer {
        let codec = Codec::new(config.peers.clone(), Arc::clone(&config.spec));
        let directory = config.data.path(names::RECORD);
        let retry_at = Time(i64::MIN);
        Writer { config, codec, directory, lost, file: None, retry_at, context: BTreeMap::new() }
    }

    fn run(mut self, mut messages: mpsc::Receiver<Message>, bell: &Receiver<()>) {
        // The first start finds no directory, and any other failure will show at the first write.
        let _ = retention::note_start(&self.directory, self.unix_time(self.config.began));

        let slot = Duration::from_millis(self.config.spec.slot_duration_ms);
        let mut is_warned = false;
        let mut latest = Time(0);
        let mut is_flushed = true;
        loop {
            let written = match messages.try_recv() {
                Ok(Message { at, next_job, input, _waiting }) => {
                    (latest, is_flushed) = (at, false);
                    self.write(at, next_job, input)
                }
                Err(TryRecvError::Empty) if !is_flushed => {
                    is_flushed = true;
                    self.flush()
                }
                Err(TryRecvError::Empty) => {
                    if bell.recv_timeout(slot).is_ok() {
                        std::thread::sleep(GATHERING);
                        let _ = bell.try_recv();
                    }
                    continue;
                }
                Err(TryRecvError::Disconnected) => break,
            };
            if let Err(error) = written {
                self.file = None;
                self.retry_at = latest.plus_ms(60_000);
                if error.kind() == io::ErrorKind::StorageFull {
                    // The slashing ledger may be on the same disk, and needs the room more.
                    let recorded = recordings(&self.directory).unwrap_or_default();
                    recorded.into_iter().for_each(|file| drop(fs::remove_file(file)));
                }
                if !std::mem::replace(&mut is_warned, true) {
                    let directory = self.directory.display();
                    tracing::warn!(topic = "record", %directory, %error, "Failed to write duty trace");
                }
            }
        }
        // If it fails, the file ends in the middle, as that of a killed node does.
        self.end_file().unwrap_or_default();
    }

    pub(super) fn write(&mut self, at: Time, next_job: u64, input: InputCopy) -> io::Result<()> {
        let lost = self.lost.swap(0, Ordering::Relaxed);
        let entry = Entry { at: at.0, lost, input: input.line(&self.codec) };
        // A permit shows that the node is signing, so later files begin without the doppelganger check, and without a gap.
        if let Line::Permitted { duty: (slot, _), .. } = entry.input {
            let start = &mut self.config.start;
            (start.doppelganger_epochs, start.unchecked) = (0, None);
            start.last_attested = Some(self.config.spec.epoch_of(slot));
        }
        let mut line = serde_json::to_string(&entry)?;
        if line.len() > MAX_LINE {
            self.lost.fetch_add(lost + 1, Ordering::Relaxed);
            return Ok(());
        }
        let is_full = self.file.as_ref().is_none_or(|file| {
            let minutes = (at.0 - file.began.0) / 60_000_000_000;
            minutes >= self.config.minutes as i64 || file.bytes > MAX_FILE_BYTES
        });
        if is_full && at >= self.retry_at {
            self.end_file()?;
            self.file = Some(self.begin(at, next_job)?);
        }
        line.push('\n');
        if let Some(file) = &mut self.file {
            file.write(&line, at, self.config.spec.slot_duration_ns())?;
        }
        self.remember(&entry.input, &line)
    }

    pub(super) fn flush(&mut self) -> io::Result<()> {
        self.file.as_mut().map_or(Ok(()), Open::flush)
    }

    pub(super) fn end_file(&mut self) -> io::Result<()> {
        self.file.take().map_or(Ok(()), |file| file.output.finish().map(drop))
    }

    /// Starts a new recording file, and deletes old ones.
    ///
    /// If writing the new file fails, the new file is removed. Otherwise a later rotation would delete a complete recording in its place.
    fn begin(&mut self, at: Time, next_job: u64) -> io::Result<Open> {
        fs::create_dir_all(&self.directory)?;
        let path = self.directory.join(format!("{:020}.jsonl.zst", at.0.max(0)));
        let begun = self.begin_at(&path, at, next_job);
        if begun.is_err() {
            let _ = fs::remove_file(&path);
        }
        let begun = begun?;
        retention::drop_old(&self.directory, self.config.spec.genesis.genesis_time, self.unix_time(at))?;
        Ok(begun)
    }

    fn begin_at(&self, path: &Path, at: Time, next_job: u64) -> io::Result<Open> {
        let mut output = begin_frame(File::create(path)?)?;
        let RecorderConfig {
            version, me, takes_builders, min_bid_gwei, start, began, spec, lock, peers, ..
        } = &self.config;
        let header = Header {
            format: FORMAT,
            version: version.clone(),
            me: me.0,
            takes_builders: *takes_builders,
            min_bid_gwei: *min_bid_gwei,
            trusts_ledger: start.trusts_ledger || next_job != 0,
            doppelganger_epochs: start.doppelganger_epochs,
            is_restored: start.is_restored,
            doubts_shares: start.is_restored && !start.are_shares_confirmed,
            has_ceremony_keys: start.is_restored && start.has_ceremony_keys,
            barred: start.barred.clone(),
            unchecked: start.unchecked.clone(),
            checks_gaps: start.checks_gaps,
            last_attested: start.last_attested,
            watched: start.watched,
            protocol: self.config.rules.protocol,
            needs_full_blocks: self.config.rules.needs_full_blocks,
            beacon_nodes: BeaconNodes::of(&self.config.beacon_nodes),
            // A later file is of an engine that has lived for a while: it votes in what begins after.
            began_ns: if next_job == 0 { began.0 } else { at.0 },
            next_job,
            genesis: spec.genesis,
            spec: spec.to_api(),
            cluster: Some(Cluster {
                peers: peers.iter().map(|peer| Bytes(peer.to_bytes().to_vec())).collect(),
                threshold: lock.definition.threshold as usize,
                validators: store::cluster_files::validators(lock)
                    .iter()
                    .map(|(key, validator)| (key.0, validator.fee_recipient))
                    .collect(),
            }),
            lock: None,
        };
        writeln!(output, "{}", serde_json::to_string(&header)?)?;
        for line in self.context.values() {
            zstd::stream::copy_decode(&line[..], &mut output)?;
        }
        let mut file = Open { output, began: at, bytes: 0, large_line_at: None };
        file.flush()?;
        Ok(file)
    }

    fn unix_time(&self, at: Time) -> u64 {
        self.config.spec.genesis.genesis_time.saturating_add_signed(at.0 / 1_000_000_000)
    }

    fn remember(&mut self, input: &Line, line: &str) -> io::Result<()> {
        let packed = || zstd::bulk::compress(line.as_bytes(), LEVEL).map(Vec::into_boxed_slice);
        let (source, input) = match input {
            Line::From { source, input } => (*source, &**input),
            input => (0, input),
        };
        match input {
            Line::Clients(Some(_), Some(_)) => {
                self.context.insert(format!("clients {source}"), packed()?);
                self.context.remove(&format!("clients {source} in part"));
            }
            // The engine keeps a name that a later line lacks.
            Line::Clients(None, None) => {}
            Line::Clients(..) => drop(self.context.insert(format!("clients {source} in part"), packed()?)),
            Line::BeaconReport(peer, _) => drop(self.context.insert(format!("report {peer}"), packed()?)),
            Line::Resolved(duties) => {
                let name = format!("duties {:020}", duties.epoch().0);
                if duties.are_whole() || !self.context.contains_key(&name) {
                    self.context.insert(name, packed()?);
                }
                let epochs = self.context.keys().filter(|key| key.starts_with("duties")).count();
                if epochs > 3 {
                    let oldest = self.context.keys().find(|key| key.starts_with("duties")).cloned();
                    oldest.map(|oldest| self.context.remove(&oldest));
                }
            }
            Line::Connected(peer) => drop(self.context.insert(format!("peer {peer}"), packed()?)),
            // Without it the replay would take the peer for an old one until its next status.
            Line::Status(peer, _) => drop(self.context.insert(format!("status {peer}"), packed()?)),
            Line::Disconnected(peer) => {
                self.context.remove(&format!("peer {peer}"));
                self.context.remove(&format!("status {peer}"));
                self.context.remove(&format!("report {peer}"));
            }
            Line::Brake { .. } => drop(self.context.insert("brake".to_owned(), packed()?)),
            Line::SharesContradicted(_) => drop(self.context.insert("shares".to_owned(), packed()?)),
            Line::SharesConfirmed(_) => drop(self.context.insert("confirmed".to_owned(), packed()?)),
            Line::DoubtedPeers(_) => drop(self.context.insert("doubted".to_owned(), packed()?)),
            Line::Slashed(_) => drop(self.context.insert("slashed".to_owned(), packed()?)),
            Line::FeeRecipients(_) => drop(self.context.insert("fees".to_owned(), packed()?)),
            Line::Joined(_) => drop(self.context.insert("any joined".to_owned(), packed()?)),
            Line::GathersProofs(_) => drop(self.context.insert("gathers proofs".to_owned(), packed()?)),
            Line::TakesBuilders(_) => drop(self.context.insert("takes builders".to_owned(), packed()?)),
            Line::Builders(_) => drop(self.context.insert("builders".to_owned(), packed()?)),
            Line::PeerReported { peer, .. } => drop(self.context.insert(format!("told {peer}"), packed()?)),
            _ => {}
        }
        Ok(())
    }
}

/// Whether an idle node has such inputs too. A killed node may lose a slot of these from its recording, and `GATHERING` of the others.
fn is_routine(input: &Input) -> bool {
    matches!(
        input,
        Input::Tick
            | Input::Head { .. }
            | Input::SyncStatus { .. }
            | Input::CheckpointsPolled { .. }
            | Input::WallTime { .. }
            | Input::PeerClock { .. }
            | Input::PeerInfo { .. }
            | Input::WatermarkQuery { .. }
            | Input::WatermarkReply { .. }
            | Input::Message { message: PeerMessage::Status(_) | PeerMessage::BeaconNodes(_), .. }
    )
}

#[cfg(test)]
pub(super) mod tests {
    use bls::ShareIndex;
    use cluster::GroupKey;
    use duty::{Duty, DutyKind, Partial, PartialSet, Signed};
    use eth::{Epoch, PublicKeyBytes, SignatureBytes, Slot};

    use super::*;

    /// Returns a peer message with partial signatures for 2,000 validators. It counts as about 1 MiB against the per-peer limit on bytes
    /// that wait to be written to disk.
    pub(crate) fn large_input() -> Input {
        let partial = |number: u16| {
            let mut key = [0; 48];
            key[..2].copy_from_slice(&number.to_be_bytes());
            let (share, signed) = (ShareIndex::new(2).expect("not zero"), Signed::Randao { epoch: Epoch(0) });
            (GroupKey(PublicKeyBytes(key)), Partial { share, signed, signature: SignatureBytes::ZERO })
        };
        let set = PartialSet {
            duty: Duty::new(Slot(0), DutyKind::Randao),
            partials: (0..2_000).map(partial).collect(),
        };
        Input::Partials { from: PeerIndex(1), set }
    }

    #[test]
    fn with_a_stalled_writer_a_peers_large_messages_are_left_out_and_other_inputs_are_not() {
        let (sender, stalled) = mpsc::channel(1_000);
        let mut recorder =
            Recorder { sender, bell: sync_channel(1).0, quotas: Quotas::new(1), lost: Arc::default() };
        let large = large_input();
        (0..100).for_each(|slot| recorder.record(Time(slot), 0, Some(PeerIndex(1)), &large));
        assert_eq!((stalled.len(), recorder.lost.load(Ordering::Relaxed)), (32, 68));
        recorder.record(Time(100), 0, Some(PeerIndex(2)), &large);
        recorder.record(Time(100), 0, None, &Input::Tick);
        assert_eq!(stalled.len(), 34);
    }
}
