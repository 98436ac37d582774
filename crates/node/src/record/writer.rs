//! Writing inputs into files that take turns.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use cluster::GroupKey;
use duty::{Time, ValidatorConfig};
use eth::Spec;
use net::wire::Codec;
use tokio::sync::mpsc;
use zstd::stream::raw::CParameter;
use zstd::stream::write::Encoder;

use super::input_copy::InputCopy;
use super::lines::MAX_LINE;
use super::schema::{Bytes, Cluster, Entry, Header, Line};
use super::{DIRECTORY, FORMAT};

/// Inputs that may wait for the writer.
const WAITING: usize = 16_384;

/// Bytes after which the next file begins, whatever the time.
const MAX_FILE_BYTES: u64 = 64 << 20;

/// Files that are kept: the one being written, and those before it.
const FILES: usize = 2;

/// What a killed node may lose of its recording. What comes in between is written in one piece.
const PAUSE: Duration = Duration::from_secs(1);

/// How long the writer lets inputs gather. To wake for each would take the processor from the duty that it belongs to.
const GATHERING: Duration = Duration::from_millis(100);

/// How hard the writer tries to make it small.
const LEVEL: i32 = 3;

/// How far back what comes again is found, as a power of two of bytes. So the writer has that much memory, and so has the
/// reader. Most of what a node is told comes again within a slot: each peer sends the same.
const WINDOW_LOG: u32 = 23;

/// What a recorder has to know.
pub(crate) struct RecorderConfig {
    pub(crate) ledger: PathBuf,
    /// How long a file is written.
    pub(crate) minutes: u64,
    pub(crate) version: String,
    pub(crate) me: qbft::PeerIndex,
    pub(crate) takes_builders: bool,
    pub(crate) min_bid_gwei: u64,
    pub(crate) trusts_ledger: bool,
    pub(crate) began: Time,
    pub(crate) spec: Arc<Spec>,
    pub(crate) lock: Arc<cluster::Lock>,
    pub(crate) validators: BTreeMap<GroupKey, ValidatorConfig>,
    pub(crate) peers: Vec<cluster::NodePublicKey>,
}

/// The runtime's end of the recorder.
pub(crate) struct Recorder {
    sender: mpsc::Sender<Message>,
    lost: Arc<AtomicU64>,
}

enum Message {
    Input {
        at: Time,
        next_job: u64,
        input: InputCopy,
    },
    /// What has been told so far is to be on its way to the disk.
    Flush,
}

impl Recorder {
    /// Starts the writer; none when nothing is to be recorded.
    pub(crate) fn start(config: RecorderConfig) -> Option<Recorder> {
        if config.minutes == 0 {
            return None;
        }
        let (sender, messages) = mpsc::channel(WAITING);
        let lost = Arc::new(AtomicU64::new(0));
        let counted = Arc::clone(&lost);
        tokio::task::spawn_blocking(move || Writer::new(config, counted).run(messages));
        // It does not keep the writer from ending.
        let writer = sender.downgrade();
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(PAUSE).await;
                let Some(writer) = writer.upgrade() else { return };
                // A full channel is flushed the next time.
                let _ = writer.try_send(Message::Flush);
            }
        });
        Some(Recorder { sender, lost })
    }

    /// Records an input before the engine sees it.
    pub(crate) fn record(&self, at: Time, next_job: u64, input: InputCopy) {
        if self.sender.try_send(Message::Input { at, next_job, input }).is_err() {
            self.lost.fetch_add(1, Ordering::Relaxed);
        }
    }
}

pub(super) struct Writer {
    config: RecorderConfig,
    codec: Codec,
    directory: PathBuf,
    lost: Arc<AtomicU64>,
    file: Option<Open>,
    /// After a failure nothing is tried before then.
    pause_until: Time,
    /// What every new file begins with, so that it can be replayed by itself: the latest duties of each epoch, who is
    /// connected, and what peers told.
    context: BTreeMap<String, String>,
}

struct Open {
    output: Encoder<'static, File>,
    began: Time,
    /// Its length when it was last flushed.
    bytes: u64,
}

impl Open {
    fn flush(&mut self) -> io::Result<()> {
        self.output.flush()?;
        self.bytes = self.output.get_ref().metadata()?.len();
        Ok(())
    }
}

impl Writer {
    pub(super) fn new(config: RecorderConfig, lost: Arc<AtomicU64>) -> Writer {
        let codec = Codec::new(config.peers.clone(), Arc::clone(&config.spec));
        let directory = config.ledger.with_file_name(DIRECTORY);
        let pause_until = Time(i64::MIN);
        Writer { config, codec, directory, lost, file: None, pause_until, context: BTreeMap::new() }
    }

    fn run(mut self, mut messages: mpsc::Receiver<Message>) {
        let (mut is_warned, mut latest) = (false, Time(0));
        while let Some(message) = next(&mut messages) {
            let written = match message {
                Message::Flush => self.flush(),
                Message::Input { at, next_job, input } => {
                    latest = at;
                    self.write(at, next_job, input)
                }
            };
            if let Err(error) = written {
                self.file = None;
                self.pause_until = latest.plus_ms(60_000);
                if error.kind() == io::ErrorKind::StorageFull {
                    // The slashing ledger may be on the same disk, and needs the room more.
                    let recorded = recordings(&self.directory).unwrap_or_default();
                    recorded.into_iter().for_each(|file| drop(fs::remove_file(file)));
                }
                if !std::mem::replace(&mut is_warned, true) {
                    let directory = self.directory.display();
                    tracing::warn!(topic = "record", %directory, %error, "what happens is not recorded");
                }
            }
        }
        // If it fails, the file ends in the middle, as that of a killed node does.
        self.end_file().unwrap_or_default();
    }

    pub(super) fn write(&mut self, at: Time, next_job: u64, input: InputCopy) -> io::Result<()> {
        let lost = self.lost.swap(0, Ordering::Relaxed);
        let entry = Entry { at: at.0, lost, input: input.line(&self.codec) };
        let mut line = serde_json::to_string(&entry)?;
        if line.len() > MAX_LINE {
            self.lost.fetch_add(lost + 1, Ordering::Relaxed);
            return Ok(());
        }
        let is_full = self.file.as_ref().is_none_or(|file| {
            let minutes = (at.0 - file.began.0) / 60_000_000_000;
            minutes >= self.config.minutes as i64 || file.bytes > MAX_FILE_BYTES
        });
        if is_full && at >= self.pause_until {
            self.end_file()?;
            self.file = Some(self.begin(at, next_job)?);
        }
        line.push('\n');
        if let Some(file) = &mut self.file {
            file.output.write_all(line.as_bytes())?;
        }
        self.remember(&entry.input, line);
        Ok(())
    }

    pub(super) fn flush(&mut self) -> io::Result<()> {
        self.file.as_mut().map_or(Ok(()), Open::flush)
    }

    pub(super) fn end_file(&mut self) -> io::Result<()> {
        self.file.take().map_or(Ok(()), |file| file.output.finish().map(drop))
    }

    /// Begins a file. One that cannot be begun leaves nothing: it would take the place of an older one that is whole.
    fn begin(&mut self, at: Time, next_job: u64) -> io::Result<Open> {
        fs::create_dir_all(&self.directory)?;
        let path = self.directory.join(format!("{:020}.jsonl.zst", at.0.max(0)));
        let begun = self.begin_at(&path, at, next_job);
        if begun.is_err() {
            let _ = fs::remove_file(&path);
        }
        let begun = begun?;
        self.drop_old()?;
        Ok(begun)
    }

    fn begin_at(&self, path: &Path, at: Time, next_job: u64) -> io::Result<Open> {
        let mut output = Encoder::new(File::create(path)?, LEVEL)?;
        output.include_checksum(true)?;
        output.set_parameter(CParameter::WindowLog(WINDOW_LOG))?;
        output.long_distance_matching(true)?;
        let RecorderConfig {
            version,
            me,
            takes_builders,
            min_bid_gwei,
            trusts_ledger,
            began,
            spec,
            lock,
            validators,
            peers,
            ..
        } = &self.config;
        let header = Header {
            format: FORMAT,
            version: version.clone(),
            me: me.0,
            takes_builders: *takes_builders,
            min_bid_gwei: *min_bid_gwei,
            trusts_ledger: *trusts_ledger || next_job != 0,
            // A later file is of an engine that has lived for a while: it votes in what begins after.
            began_ns: if next_job == 0 { began.0 } else { at.0 },
            next_job,
            genesis: spec.genesis,
            spec: spec.to_api(),
            cluster: Some(Cluster {
                peers: peers.iter().map(|peer| Bytes(peer.to_bytes().to_vec())).collect(),
                threshold: lock.definition.threshold as usize,
                validators: validators
                    .iter()
                    .map(|(key, validator)| (key.0, validator.fee_recipient))
                    .collect(),
            }),
            lock: None,
        };
        writeln!(output, "{}", serde_json::to_string(&header)?)?;
        for line in self.context.values() {
            output.write_all(line.as_bytes())?;
        }
        let mut file = Open { output, began: at, bytes: 0 };
        file.flush()?;
        Ok(file)
    }

    fn drop_old(&self) -> io::Result<()> {
        let mut files = recordings(&self.directory)?;
        let surplus = files.len().saturating_sub(FILES);
        files.drain(..surplus).try_for_each(fs::remove_file)
    }

    fn remember(&mut self, input: &Line, line: String) {
        match input {
            Line::Resolved(duties) => {
                let name = format!("duties {:020}", duties.epoch().0);
                if duties.are_whole() || !self.context.contains_key(&name) {
                    self.context.insert(name, line);
                }
                let epochs = self.context.keys().filter(|key| key.starts_with("duties")).count();
                if epochs > 3 {
                    let oldest = self.context.keys().find(|key| key.starts_with("duties")).cloned();
                    oldest.map(|oldest| self.context.remove(&oldest));
                }
            }
            Line::Connected(peer) => drop(self.context.insert(format!("peer {peer}"), line)),
            Line::Disconnected(peer) => drop(self.context.remove(&format!("peer {peer}"))),
            Line::FeeRecipients(_) => drop(self.context.insert("fees".to_owned(), line)),
            Line::PeerTold { peer, .. } => drop(self.context.insert(format!("told {peer}"), line)),
            _ => {}
        }
    }
}

/// The next message; after a quiet time only when more have gathered.
fn next(messages: &mut mpsc::Receiver<Message>) -> Option<Message> {
    messages.try_recv().ok().or_else(|| messages.blocking_recv().inspect(|_| std::thread::sleep(GATHERING)))
}

/// The recordings in a directory, the oldest first.
pub(super) fn recordings(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = fs::read_dir(directory)?.filter_map(|entry| Some(entry.ok()?.path()));
    // Format 2 had no `.zst`.
    let is_one = |path: &PathBuf| path.extension().is_some_and(|end| end == "jsonl" || end == "zst");
    let mut files: Vec<_> = entries.filter(is_one).collect();
    files.sort();
    Ok(files)
}
