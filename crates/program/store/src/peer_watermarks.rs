//! Stores the highest epochs and slots that this node has seen each peer sign (the *watermarks*), so that they survive a restart.
//!
//! A peer needs these watermarks to detect whether its slashing protection database is an old copy. This node itself is not harmed if the
//! file is lost. So the file is written outside the signing path, and is not synced.
//!
//! The file has one JSON object per line. The first has all watermarks, and each later one has those that changed in a slot.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use cluster::GroupKey;
use duty::{AttestationEpochs, PeerMemory, PeerWatermarks, Time, Watermark};
use eth::{Epoch, PublicKeyBytes, Root, Slot};
use parking_lot::Mutex;
use qbft::PeerIndex;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::{DataDirectory, Error, names};

/// The maximum size of the file with the highest epochs and slots that each peer has signed. It takes about 200 bytes per peer and
/// validator.
const MAX_BYTES: u64 = 256 << 20;

/// The file is rewritten after this many appended lines, which is once an epoch.
const MAX_APPENDED: usize = 31;

/// The file with the highest epochs and slots that this node has seen each peer sign (the *watermarks*), for one cluster lock.
#[derive(Clone, Debug)]
pub struct WatermarkFile {
    path: PathBuf,
    lock_hash: Root,
}

#[derive(Serialize, Deserialize)]
struct Content {
    lock_hash: Root,
    peers: Vec<Peer>,
    /// When this node began its uninterrupted record of what its peers sign, in nanoseconds since genesis. Downtime of up to one slot does
    /// not count as an interruption. Reads as 0 if missing.
    #[serde(default)]
    since_ns: i64,
    /// When the file was written, in nanoseconds since genesis. The file covers what this node had seen its peers sign up to that time.
    /// Reads as 0 if missing.
    #[serde(default)]
    until_ns: i64,
    /// For each peer index, when the peer's current connection to this node was established, in nanoseconds since genesis. None of the
    /// peer's messages has been missed since then.
    #[serde(default)]
    linked_since_ns: BTreeMap<u8, i64>,
}

#[derive(Serialize, Deserialize)]
struct Peer {
    peer: u8,
    seen: Vec<Mark>,
}

#[derive(Serialize, Deserialize)]
struct Mark {
    key: PublicKeyBytes,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    source: Option<Epoch>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    target: Option<Epoch>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    block: Option<Slot>,
}

impl WatermarkFile {
    /// Returns a handle to the file in `data` that records the highest epochs and slots signed by each peer under the cluster lock
    /// `lock_hash`.
    pub fn of(data: &DataDirectory, lock_hash: Root) -> WatermarkFile {
        WatermarkFile { path: data.path(names::PEER_WATERMARKS), lock_hash }
    }

    /// Converts the stored record of each peer's highest signed epochs and slots from the cluster lock `previous` to its successor, `next`.
    /// The peers are re-indexed, because `next` may list the operators in a different order. Operators that have left are dropped. Does
    /// nothing unless the file belongs to `previous`.
    pub(crate) fn carry_over(data: &DataDirectory, previous: &cluster::Lock, next: &cluster::Lock) {
        let file = WatermarkFile::of(data, previous.lock_hash);
        let Ok(content) = file.read() else { return };
        if content.lock_hash != previous.lock_hash {
            return;
        }
        let operators = previous.operators().unwrap_or_default();
        let new_position = |peer: PeerIndex| {
            let operator = operators.get(usize::from(peer.0))?;
            let share = next.share_index(&operator.public_key).ok()?;
            // Share numbers start at 1, but peer indices start at 0.
            Some(PeerIndex(share.number() - 1))
        };
        let mut old = to_memory(content);
        for removed in previous.removed_by(next) {
            old.seen.values_mut().for_each(|marks| _ = marks.remove(&removed.group_key));
        }
        let seen =
            old.seen.into_iter().filter_map(|(peer, marks)| Some((new_position(peer)?, marks))).collect();
        let linked =
            old.linked.into_iter().filter_map(|(peer, time)| Some((new_position(peer)?, time))).collect();
        let renumbered = PeerMemory { seen, since: old.since, linked, until: old.until };
        // An error is ignored. The watermarks only serve to warn a peer whose ledger was rolled back, so this node can run without them.
        let _ = WatermarkFile::of(data, next.lock_hash).write(&renumbered);
    }

    /// Loads the highest epochs and slots that this node has seen each peer sign. The result is empty if their file cannot be read or
    /// belongs to another cluster.
    pub fn load(&self) -> PeerMemory {
        match self.read() {
            Ok(content) if content.lock_hash == self.lock_hash => to_memory(content),
            Ok(_) => PeerMemory::default(),
            Err(why) => {
                let path = self.path.display();
                tracing::warn!(topic = "witness", %path, why, "Failed to read the record of peers' latest signatures, starting without it");
                PeerMemory::default()
            }
        }
    }

    fn read(&self) -> Result<Content, String> {
        let empty_content = self.to_file_content(&PeerMemory::default());
        let length = match fs::metadata(&self.path) {
            Ok(metadata) => metadata.len(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(empty_content),
            Err(error) => return Err(error.to_string()),
        };
        if length > MAX_BYTES {
            return Err(format!("its size of {length} bytes exceeds the limit of {MAX_BYTES}"));
        }
        let json = fs::read(&self.path).map_err(|error| error.to_string())?;
        // A power cut can leave zeros in place of an append, and so of its leading line break.
        let mut lines = json.split(|byte| b"\n\0".contains(byte)).map(serde_json::from_slice::<Content>);
        let mut content = lines.next().expect("a split is never empty").map_err(|error| error.to_string())?;

        // A crash can tear or lose any line. The lines before it are still complete up to their own time.
        let lock_hash = content.lock_hash;
        for mut later in lines.map_while(|line| line.ok().filter(|later| later.lock_hash == lock_hash)) {
            content.peers.append(&mut later.peers);
            content = Content { peers: content.peers, ..later };
        }
        Ok(content)
    }

    /// Replaces the file's content with `memory`, the highest epochs and slots that each peer has signed.
    pub(crate) fn write(&self, memory: &PeerMemory) -> Result<(), Error> {
        let json = self.to_json(memory);
        let draft = self.path.with_file_name(names::PEER_WATERMARKS_DRAFT);
        let replace_atomically = || {
            fs::write(&draft, &json)?;
            fs::rename(&draft, &self.path)
        };
        // If the file cannot be replaced, overwrite it in place.
        replace_atomically().or_else(|cause| crate::directory::overwrite_instead(&self.path, &json, cause))
    }

    fn to_json(&self, memory: &PeerMemory) -> Vec<u8> {
        serde_json::to_vec(&self.to_file_content(memory)).expect("marks always make JSON")
    }

    /// Converts the in-memory record of each peer's highest signed epochs and slots to its on-disk form.
    fn to_file_content(&self, memory: &PeerMemory) -> Content {
        let to_stored = |(key, watermark): (&GroupKey, &Watermark)| Mark {
            key: key.0,
            source: watermark.vote.map(|vote| vote.source),
            target: watermark.vote.map(|vote| vote.target),
            block: watermark.block,
        };
        let mut peers = Vec::new();
        for (peer, watermarks) in &memory.seen {
            peers.push(Peer { peer: peer.0, seen: watermarks.iter().map(to_stored).collect() });
        }
        Content {
            lock_hash: self.lock_hash,
            peers,
            since_ns: memory.since.0,
            until_ns: memory.until.0,
            linked_since_ns: memory.linked.iter().map(|(peer, since)| (peer.0, since.0)).collect(),
        }
    }

    /// Starts a task that writes each update from `latest` to the file, until the channel closes. An update holds every peer's highest
    /// signed epochs and slots, and can take megabytes. So the task moves it out of the channel with `mem::take`.
    ///
    /// After each write, `report_failure` is called with `true` if the write failed, and `false` otherwise.
    pub fn store_latest(
        self,
        mut latest: watch::Receiver<Mutex<PeerMemory>>,
        report_failure: impl Fn(bool) + Send + 'static,
    ) -> JoinHandle<()> {
        tokio::spawn(async move {
            let mut has_warned = false;
            let mut writer = Writer::new(self);
            while latest.changed().await.is_ok() {
                let memory = std::mem::take(&mut *latest.borrow_and_update().lock());
                let storing = tokio::task::spawn_blocking(move || (writer.store(memory), writer));
                let Ok((written, returned)) = storing.await else { return };
                writer = returned;

                report_failure(written.is_err());
                if let Err(error) = written
                    && !has_warned
                {
                    has_warned = true;
                    tracing::warn!(topic = "witness", %error, "Failed to save the record of peers' latest signatures, so it will be lost on restart");
                }
            }

            // If this fails, the file keeps its appended lines.
            let _ = tokio::task::spawn_blocking(move || writer.finish()).await;
        })
    }
}

/// Keeps the file up to date by appending the changes.
struct Writer {
    file: WatermarkFile,
    /// The file and its length. `None` unless it is known to end with a whole line, and to hold `stored`.
    open: Option<(File, u64)>,
    stored: PeerMemory,
    appended: usize,
}

impl Writer {
    fn new(file: WatermarkFile) -> Writer {
        Writer { file, open: None, stored: PeerMemory::default(), appended: 0 }
    }

    fn store(&mut self, memory: PeerMemory) -> Result<(), Error> {
        let open = self.open.take().filter(|_| self.appended < MAX_APPENDED);
        self.open = open.and_then(|open| self.append(open, &memory));
        self.appended += 1;

        if self.open.is_none() {
            self.appended = 0;
            self.file.write(&memory)?;
            let open = File::options().append(true).open(&self.file.path);
            self.open = open.and_then(|open| open.metadata().map(|found| (open, found.len()))).ok();
        }
        self.stored = memory;
        Ok(())
    }

    /// Returns `None` if the write fails, or if someone else has deleted or changed the file.
    fn append(&self, (mut open, length): (File, u64), memory: &PeerMemory) -> Option<(File, u64)> {
        open.metadata().ok().filter(|found| found.nlink() > 0 && found.len() == length)?;

        let line = self.line_of_changes(memory);
        open.write_all(&line).ok()?;
        Some((open, length + line.len() as u64))
    }

    /// Leaves a single line.
    fn finish(self) -> Result<(), Error> {
        if self.appended == 0 { Ok(()) } else { self.file.write(&self.stored) }
    }

    fn line_of_changes(&self, memory: &PeerMemory) -> Vec<u8> {
        let mut seen = PeerWatermarks::new();
        for (peer, marks) in &memory.seen {
            // Both maps are sorted, and a running node forgets no validator.
            let mut stored = self.stored.seen.get(peer).into_iter().flatten().peekable();
            let changed = marks.iter().filter(|&mark| stored.next_if(|old| old.0 == mark.0) != Some(mark));
            seen.insert(*peer, changed.map(|(key, mark)| (*key, *mark)).collect());
        }

        let changes = PeerMemory { seen, linked: memory.linked.clone(), ..*memory };
        [b"\n".as_slice(), &self.file.to_json(&changes)].concat()
    }
}

/// Converts the parsed file to the in-memory record of the highest epochs and slots that this node has seen each peer sign.
fn to_memory(content: Content) -> PeerMemory {
    let to_watermark = |Mark { key, source, target, block }: Mark| {
        let vote = source.zip(target).map(|(source, target)| AttestationEpochs { source, target });
        (GroupKey(key), Watermark { vote, block })
    };
    let mut seen = PeerWatermarks::new();
    for Peer { peer: position, seen: marks } in content.peers {
        seen.entry(PeerIndex(position)).or_default().extend(marks.into_iter().map(to_watermark));
    }
    let linked = content.linked_since_ns.into_iter().map(|(peer, ns)| (PeerIndex(peer), Time(ns))).collect();
    PeerMemory { seen, since: Time(content.since_ns), linked, until: Time(content.until_ns) }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    const LOCK: Root = Root([3; 32]);

    fn seen() -> PeerMemory {
        let key = |number| GroupKey(PublicKeyBytes([number; 48]));
        let vote = AttestationEpochs { source: Epoch(0), target: Epoch(1) };
        let marks = [
            (key(1), Watermark { vote: Some(vote), block: None }),
            (key(2), Watermark { vote: Some(vote), block: Some(Slot(9)) }),
            (key(3), Watermark { vote: None, block: Some(Slot(0)) }),
        ];
        let seen = PeerWatermarks::from([(PeerIndex(2), marks.into()), (PeerIndex(3), [].into())]);
        PeerMemory { seen, since: Time(-5), linked: [(PeerIndex(2), Time(6))].into(), until: Time(7) }
    }

    #[test]
    fn watermarks_survive_a_restart() {
        let place = tempfile::tempdir().expect("a directory");
        let data = DataDirectory::at(place.path());
        let file = WatermarkFile::of(&data, LOCK);
        assert_eq!(file.load(), PeerMemory::default());
        file.write(&PeerMemory::default()).expect("written");
        file.write(&seen()).expect("written again");
        assert_eq!(WatermarkFile::of(&data, LOCK).load(), seen());
        assert_eq!(
            WatermarkFile::of(&data, Root([4; 32])).load(),
            PeerMemory::default(),
            "another cluster's"
        );
    }

    #[test]
    fn the_file_of_a_released_node_is_read() {
        let samples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../phalanx/tests/samples");
        let lock = "0x2cfb30103c81688bc0de79c96fb02a2b02f4ee9f2602a2eb195fb572df9ed847";
        let data = DataDirectory::at(&samples.join("b3f0f0c"));
        let seen = WatermarkFile::of(&data, lock.parse().expect("a root")).load();
        let PeerMemory { seen, since, linked, until } = seen;
        assert_eq!((since, linked.len(), until), (Time(0), 0, Time(0)), "it does not tell");
        assert_eq!(seen.keys().copied().collect::<Vec<_>>(), [1, 2, 3].map(PeerIndex));
        assert!(seen.values().all(|marks| marks.len() == 2), "{seen:?}");
    }

    #[test]
    fn a_damaged_file_counts_as_empty() {
        let place = tempfile::tempdir().expect("a directory");
        let file = WatermarkFile::of(&DataDirectory::at(place.path()), LOCK);
        file.write(&seen()).expect("written");
        let whole = fs::read(&file.path).expect("it is there");
        for length in 0..whole.len() {
            fs::write(&file.path, &whole[..length]).expect("cut off");
            assert_eq!(file.load(), PeerMemory::default(), "{length} bytes");
        }
    }

    /// `seen()` after this many slots, in each of which peer 2 has signed one block.
    fn after(slots: u8) -> PeerMemory {
        let mut memory = PeerMemory { until: Time(7 + i64::from(slots)), ..seen() };
        for slot in 0..slots {
            let key = GroupKey(PublicKeyBytes([slot % 5; 48]));
            let marks = memory.seen.entry(PeerIndex(2)).or_default();
            marks.entry(key).or_default().block = Some(Slot(10 + u64::from(slot)));
        }
        memory
    }

    #[test]
    fn a_slot_appends_only_its_changes_and_the_file_is_rewritten_once_an_epoch() {
        let place = tempfile::tempdir().expect("a directory");
        let file = WatermarkFile::of(&DataDirectory::at(place.path()), LOCK);
        let mut writer = Writer::new(file.clone());
        for slots in 0..70 {
            writer.store(after(slots)).expect("written");
            assert_eq!(file.load(), after(slots));

            let text = fs::read_to_string(&file.path).expect("it is there");
            assert_eq!(text.lines().count(), usize::from(slots % 32) + 1);
            assert!(text.lines().skip(1).all(|line| line.matches("key").count() == 1), "{text}");
        }
    }

    #[test]
    fn an_appended_line_has_its_format() {
        let writer = Writer {
            stored: seen(),
            ..Writer::new(WatermarkFile::of(&DataDirectory::at(Path::new(".")), LOCK))
        };
        let marks = format!(
            r#"[{{"peer":2,"seen":[{{"key":"0x{}","block":"10"}}]}},{{"peer":3,"seen":[]}}]"#,
            "00".repeat(48)
        );
        let times = r#""since_ns":-5,"until_ns":8,"linked_since_ns":{"2":6}"#;
        let expected = format!("\n{{\"lock_hash\":\"{LOCK}\",\"peers\":{marks},{times}}}");
        assert_eq!(String::from_utf8(writer.line_of_changes(&after(1))), Ok(expected));
    }

    #[test]
    fn a_damaged_line_ends_the_record_at_the_slot_before_it() {
        let place = tempfile::tempdir().expect("a directory");
        let file = WatermarkFile::of(&DataDirectory::at(place.path()), LOCK);
        let mut writer = Writer::new(file.clone());
        let ends = [0, 1, 2].map(|slots| {
            writer.store(after(slots)).expect("written");
            fs::read(&file.path).expect("it is there").len()
        });
        let whole = fs::read(&file.path).expect("it is there");

        for length in ends[0]..ends[1] {
            fs::write(&file.path, &whole[..length]).expect("cut off");
            assert_eq!(file.load(), after(0), "{length} bytes");
        }

        let mut with_hole = whole;
        with_hole[ends[0]..ends[1]].fill(0);
        fs::write(&file.path, with_hole).expect("written");
        assert_eq!(file.load(), after(0));
    }

    #[test]
    fn a_file_that_was_deleted_or_overwritten_gets_all_watermarks_again() {
        let damages: [fn(&Path, &[u8]); 2] = [
            |path, _| fs::remove_file(path).expect("deleted"),
            |path, old_copy| fs::write(path, old_copy).expect("overwritten"),
        ];
        for damage in damages {
            let place = tempfile::tempdir().expect("a directory");
            let file = WatermarkFile::of(&DataDirectory::at(place.path()), LOCK);
            let mut writer = Writer::new(file.clone());
            writer.store(after(0)).expect("written");
            writer.store(after(1)).expect("written");

            damage(&file.path, &file.to_json(&after(0)));
            writer.store(after(2)).expect("written");
            assert_eq!(file.load(), after(2));
        }
    }

    #[tokio::test]
    async fn the_latest_value_is_stored() {
        let place = tempfile::tempdir().expect("a directory");
        let file = WatermarkFile::of(&DataDirectory::at(place.path()), LOCK);
        let (sender, latest) = watch::channel(Mutex::default());
        let writer = file.clone().store_latest(latest, drop);
        sender.send(seen().into()).expect("it is read");
        drop(sender);
        writer.await.expect("it ends with its channel");
        assert_eq!(file.load(), seen());
    }
}
