//! The nodes' partial selection proofs, stored for a restart.
//!
//! A peer sends its selection proofs once an epoch, and might not resend them after our restart. Without stored proofs, this node would
//! have to wait for the next epoch to learn which validators are aggregators.
//!
//! Losing a file costs at most one epoch of aggregation, so the node never waits for these writes. The engine verifies stored proofs just
//! like proofs from peers.
//!
//! A peer cannot fill the disk or cause a deletion. Only proofs that the engine has accepted are stored, and only the clock decides which
//! files are outdated.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use duty::{DutyKind, PartialSet};
use eth::{Epoch, Spec};
use qbft::PeerIndex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use wire::charon::Codec;

use crate::DataDirectory;
use crate::names;

/// The maximum size in bytes of a file of partial selection proofs, which determine the aggregators. There is one file for each peer and
/// epoch, and 10,000 validators take 4 MB.
const MAX_BYTES: u64 = 16 << 20;

/// The maximum number of batches of partial selection proofs that may wait to be written to disk. Further batches are dropped.
const MAX_QUEUED_SETS: usize = 1_024;

/// The maximum total size of the partial selection proofs that wait to be written to disk, in bytes.
const MAX_QUEUED_BYTES: usize = 16 << 20;

/// The duty engine, which runs the node's validator duties, accepts selection proofs up to this many epochs after the current epoch.
const EPOCHS_AHEAD: u64 = 2;

fn has_selections(set: &PartialSet) -> bool {
    matches!(set.duty.kind, DutyKind::PrepareAggregator | DutyKind::PrepareSyncContribution)
}

/// Whether selection proofs for `epoch` are worth keeping on disk in the epoch `now`. That is true from `now` up to `EPOCHS_AHEAD` epochs
/// after it.
fn is_current(epoch: Epoch, now: Epoch) -> bool {
    epoch.0.checked_sub(now.0).is_some_and(|ahead| ahead <= EPOCHS_AHEAD)
}

/// One node's encoded partial selection proofs, waiting for the background writer to append them to a file.
struct Entry {
    file: String,
    bytes: Vec<u8>,
    /// The current epoch at the time when these proofs were queued. The writer deletes the files of earlier epochs.
    now: Epoch,
    /// The bytes that this entry has reserved from the queue's memory limit. Dropping the entry releases them.
    reservation: OwnedSemaphorePermit,
}

#[derive(Debug)]
pub struct SelectionStore {
    sender: SyncSender<Entry>,
    queue_budget: Arc<Semaphore>,
}

impl SelectionStore {
    /// Opens the store, and starts the thread that writes to it.
    ///
    /// Also returns the stored selection proofs for the current and the coming epochs, as sets of partial signatures. The files of all
    /// other epochs are deleted.
    pub fn open(
        data: &DataDirectory,
        codec: &Codec,
        now: Epoch,
    ) -> (SelectionStore, Vec<(PeerIndex, PartialSet)>) {
        let directory = data.path(names::SELECTIONS);
        let sets = load(&directory, codec, now);
        let (sender, receiver) = sync_channel(MAX_QUEUED_SETS);
        let write = move || write_all(&directory, &receiver);
        let thread = std::thread::Builder::new().name("selections".to_owned());
        thread.spawn(write).expect("the system has threads");
        (SelectionStore { sender, queue_budget: Arc::new(Semaphore::new(MAX_QUEUED_BYTES)) }, sets)
    }

    /// Queues the partial selection proofs in `set`, signed by node `from`, to be written to disk so that they survive a restart. Ignores
    /// `set` if it holds other kinds of signatures, or if its epoch is before `now` or more than `EPOCHS_AHEAD` after it.
    pub fn store(&self, from: PeerIndex, set: &PartialSet, codec: &Codec, spec: &Spec, now: Epoch) {
        let epoch = spec.epoch_of(set.duty.slot);
        if !has_selections(set) || !is_current(epoch, now) {
            return;
        }
        let bytes = codec.encode_partials(set);
        let size = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
        // If the queue is full, the set is dropped. At worst, the node then misses some aggregation duties after a restart.
        if let Ok(reservation) = Arc::clone(&self.queue_budget).try_acquire_many_owned(size) {
            let _ = self.sender.try_send(Entry { file: file_name(epoch, from), bytes, now, reservation });
        }
    }
}

fn file_name(epoch: Epoch, peer: PeerIndex) -> String {
    format!("{epoch}-{peer}")
}

/// Parses a file name of the form `<epoch>-<peer index>`. Such a file holds the partial selection proofs that this peer signed for that
/// epoch.
fn parse_name(path: &Path) -> Option<(Epoch, PeerIndex)> {
    let (epoch, peer) = path.file_name()?.to_str()?.split_once('-')?;
    Some((Epoch(epoch.parse().ok()?), PeerIndex(peer.parse().ok()?)))
}

fn load(directory: &Path, codec: &Codec, now: Epoch) -> Vec<(PeerIndex, PartialSet)> {
    let mut sets = Vec::new();
    for path in files(directory) {
        match parse_name(&path) {
            Some((epoch, peer)) if is_current(epoch, now) => {
                let lines = fs::read_to_string(&path).unwrap_or_default();
                let decoded = lines.lines().filter_map(|line| {
                    // A line that does not decode is skipped, because a crash may have truncated the last line.
                    let bytes = const_hex::decode(line).ok()?;
                    Some((peer, codec.partial_set(&bytes, peer).ok()?.set))
                });
                sets.extend(decoded);
            }
            // The file is for an epoch that is not needed, so delete it.
            Some(_) => drop(fs::remove_file(&path)),
            None => {}
        }
    }
    sets
}

fn files(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten();
    let mut paths: Vec<PathBuf> = entries.filter_map(|entry| Some(entry.ok()?.path())).collect();
    paths.sort();
    paths
}

/// Appends each set of partial selection proofs from `receiver`, as one line, to the file in `directory` for its epoch and peer. Runs until
/// the store is dropped. Once a line would take a file beyond `MAX_BYTES`, nothing more is written to that file.
fn write_all(directory: &Path, receiver: &Receiver<Entry>) {
    // The `u64` is the total size of the file's lines in bytes. It includes the lines that were skipped because of the size limit.
    let mut open_files: BTreeMap<String, (File, u64)> = BTreeMap::new();
    while let Ok(Entry { file: name, bytes, now: current_epoch, reservation }) = receiver.recv() {
        if !open_files.contains_key(&name) {
            let Some(file_and_size) = open_for_append(directory, &name) else { continue };
            open_files.insert(name.clone(), file_and_size);
            // Delete the files of past epochs. This needs a directory scan, so do it only when a file is opened, not for every line.
            let is_past = |path: &Path| parse_name(path).is_some_and(|(epoch, _)| epoch < current_epoch);
            for path in files(directory).iter().filter(|path| is_past(path)) {
                let _ = fs::remove_file(path);
            }
            open_files.retain(|open_name, _| !is_past(Path::new(open_name)));
        }
        let Some((file, size)) = open_files.get_mut(&name) else { continue };
        let line = const_hex::encode(bytes) + "\n";
        *size += line.len() as u64;
        if *size <= MAX_BYTES {
            // A write error is ignored, because it only means that these proofs are missing after a restart.
            let _ = file.write_all(line.as_bytes());
        }
        // Release the entry's share of the queue's memory limit.
        drop(reservation);
    }
}

/// Opens a file for appending, and returns it with its current length.
fn open_for_append(directory: &Path, name: &str) -> Option<(File, u64)> {
    fs::create_dir_all(directory).ok()?;
    let file = OpenOptions::new().create(true).append(true).open(directory.join(name)).ok()?;
    let written = file.metadata().ok()?.len();
    Some((file, written))
}

#[cfg(test)]
mod tests {
    use cluster::GroupKey;
    use duty::{Duty, Partial, Signed};
    use eth::{Fork, Genesis, Preset, PublicKeyBytes, Root, SignatureBytes, Slot, ValidatorIndex, Version};

    use super::*;

    fn spec() -> Spec {
        let genesis = Genesis {
            genesis_time: 0,
            genesis_validators_root: Root::ZERO,
            genesis_fork_version: Version([0, 0, 0, 1]),
        };
        Spec::local(Preset::Minimal, genesis, 12_000, Fork::Fulu)
    }

    fn codec() -> Codec {
        let mut randomness = |bytes: &mut [u8]| bytes.fill(7);
        let key = cluster::NodeKey::generate(&mut randomness).expect("a key").public_key();
        Codec::new(vec![key; 4], Arc::new(spec()))
    }

    fn set(slot: u64, peer: u8, kind: DutyKind) -> PartialSet {
        let signed = Signed::CommitteeSelection { slot: Slot(slot), validator: ValidatorIndex(3) };
        let share = bls::ShareIndex::new(peer + 1).expect("not zero");
        let partial = Partial { share, signed, signature: SignatureBytes([9; 96]) };
        PartialSet::single(Duty::new(Slot(slot), kind), GroupKey(PublicKeyBytes([7; 48])), partial)
    }

    #[test]
    fn the_selections_of_a_released_node_are_read() {
        let samples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../phalanx/tests/samples");
        let sets = load(&samples.join("8878174").join(names::SELECTIONS), &codec(), Epoch(0));
        assert_eq!(sets.iter().map(|(peer, _)| *peer).collect::<Vec<_>>(), [PeerIndex(1); 4]);
    }

    #[test]
    fn selections_of_this_epoch_are_there_after_a_restart() {
        let (place, codec) = (tempfile::tempdir().expect("a directory"), codec());
        let data = DataDirectory::at(place.path());
        let (store, sets) = SelectionStore::open(&data, &codec, Epoch(2));
        assert!(sets.is_empty());
        for (slot, peer) in [(8, 1), (16, 1), (17, 2), (25, 0)] {
            let peer_index = PeerIndex(peer);
            store.store(peer_index, &set(slot, peer, DutyKind::PrepareAggregator), &codec, &spec(), Epoch(2));
        }
        let expected = [(PeerIndex(1), Slot(16)), (PeerIndex(2), Slot(17)), (PeerIndex(0), Slot(25))];
        drop(store);
        let found = || {
            let sets = load(&place.path().join(names::SELECTIONS), &codec, Epoch(2));
            sets.into_iter().map(|(peer, set)| (peer, set.duty.slot)).collect::<Vec<_>>()
        };
        while found().len() < expected.len() {
            std::thread::yield_now();
        }
        assert_eq!(found(), expected);
        assert!(!place.path().join(names::SELECTIONS).join("1-1").exists(), "a past epoch");
        // The end of a file that a crash cut off does no harm.
        let path = place.path().join(names::SELECTIONS).join("2-1");
        let text = fs::read_to_string(&path).expect("readable");
        fs::write(&path, format!("{text}{}", &text[..21])).expect("written");
        assert_eq!(found(), expected);
    }

    fn names(directory: &Path) -> Vec<String> {
        let name = |path: &PathBuf| path.file_name().expect("a name").to_string_lossy().into_owned();
        files(directory).iter().map(name).collect()
    }

    /// A store without a thread, and the queue that the thread would read.
    fn stalled(queue_budget: usize) -> (SelectionStore, Receiver<Entry>) {
        let (sender, receiver) = sync_channel(MAX_QUEUED_SETS);
        (SelectionStore { sender, queue_budget: Arc::new(Semaphore::new(queue_budget)) }, receiver)
    }

    #[test]
    fn only_the_clock_makes_files_past() {
        let (place, codec) = (tempfile::tempdir().expect("a directory"), codec());
        let write = |sets: &[(u64, u64)]| {
            let (store, receiver) = stalled(MAX_QUEUED_BYTES);
            for (epoch, now) in sets {
                let set = set(8 * epoch, 1, DutyKind::PrepareAggregator);
                store.store(PeerIndex(1), &set, &codec, &spec(), Epoch(*now));
            }
            drop(store);
            write_all(place.path(), &receiver);
            names(place.path())
        };
        // The directory may have a set of any epoch.
        fs::write(place.path().join("900-3"), "").expect("written");
        assert_eq!(write(&[(2, 2), (500, 2), (4, 2)]), ["2-1", "4-1", "900-3"]);
        assert_eq!(write(&[(3, 3)]), ["3-1", "4-1", "900-3"]);
        assert_eq!(load(place.path(), &codec, Epoch(3)).len(), 2);
        assert_eq!(names(place.path()), ["3-1", "4-1"]);
    }

    #[test]
    fn sets_that_wait_for_a_stalled_disk_are_bounded_in_bytes() {
        let (codec, set) = (codec(), set(16, 1, DutyKind::PrepareAggregator));
        let (store, receiver) = stalled(3 * codec.encode_partials(&set).len());
        for _ in 0..2 {
            (0..10).for_each(|_| store.store(PeerIndex(1), &set, &codec, &spec(), Epoch(2)));
            assert_eq!(receiver.try_iter().count(), 3);
        }
    }
}
