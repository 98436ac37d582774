//! The nodes' partial selection proofs, stored for a restart.
//!
//! Peers send theirs once an epoch, and some never repeat them. Without them a restarted node could not tell which validators
//! aggregate, and would aggregate nothing until the next epoch. The engine verifies what comes from disk like what comes from
//! peers. A lost or damaged file costs at most that, so nothing waits for the disk.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use duty::{DutyKind, PartialSet};
use eth::{Epoch, Spec};
use net::wire::Codec;
use qbft::PeerIndex;

/// The directory, next to the slashing ledger.
const DIRECTORY: &str = "selections";

/// Longest file. There is one for each peer and epoch; 10,000 validators take 4 MB.
const MAX_BYTES: u64 = 16 << 20;

/// Sets that may wait for the disk. More are not stored.
const WAITING: usize = 1_024;

/// Stores the sets of this node and its peers.
#[derive(Debug)]
pub(crate) struct SelectionStore {
    sender: SyncSender<(String, Vec<u8>)>,
}

impl SelectionStore {
    /// Reads what is stored for the current epoch and later ones, deletes the rest, and starts to write.
    pub(crate) fn open(
        ledger: &Path,
        codec: &Codec,
        now: Epoch,
    ) -> (SelectionStore, Vec<(PeerIndex, PartialSet)>) {
        let directory = ledger.with_file_name(DIRECTORY);
        let sets = load(&directory, codec, now);
        let (sender, receiver) = sync_channel(WAITING);
        let write = move || write_all(&directory, &receiver);
        let thread = std::thread::Builder::new().name("selections".to_owned());
        thread.spawn(write).expect("the system has threads");
        (SelectionStore { sender }, sets)
    }

    /// Stores a set, if it has selection proofs.
    pub(crate) fn store(&self, from: PeerIndex, set: &PartialSet, codec: &Codec, spec: &Spec) {
        if matches!(set.duty.kind, DutyKind::PrepareAggregator | DutyKind::PrepareSyncContribution) {
            let name = file_name(spec.epoch_of(set.duty.slot), from);
            // A disk that is too slow costs no more than a lost file.
            let _ = self.sender.try_send((name, codec.encode_partials(set)));
        }
    }
}

fn file_name(epoch: Epoch, peer: PeerIndex) -> String {
    format!("{epoch}-{peer}")
}

/// The epoch and peer of a file.
fn parse_name(path: &Path) -> Option<(Epoch, PeerIndex)> {
    let (epoch, peer) = path.file_name()?.to_str()?.split_once('-')?;
    Some((Epoch(epoch.parse().ok()?), PeerIndex(peer.parse().ok()?)))
}

fn load(directory: &Path, codec: &Codec, now: Epoch) -> Vec<(PeerIndex, PartialSet)> {
    let mut sets = Vec::new();
    for path in files(directory) {
        match parse_name(&path) {
            Some((epoch, peer)) if epoch >= now => {
                let lines = fs::read_to_string(&path).unwrap_or_default();
                let decoded = lines.lines().filter_map(|line| {
                    // A crash may have cut the last line off.
                    let bytes = const_hex::decode(line).ok()?;
                    Some((peer, codec.partial_set(&bytes, peer).ok()?.set))
                });
                sets.extend(decoded);
            }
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

/// Writes until the store is dropped. Files of past epochs go when one of a later epoch begins.
fn write_all(directory: &Path, receiver: &Receiver<(String, Vec<u8>)>) {
    let mut open: BTreeMap<String, (File, u64)> = BTreeMap::new();
    while let Ok((name, bytes)) = receiver.recv() {
        if !open.contains_key(&name) {
            let Some(file) = begin(directory, &name) else { continue };
            open.insert(name.clone(), file);
            let latest = files(directory).iter().filter_map(|path| Some(parse_name(path)?.0)).max();
            let is_past = |path: &Path| {
                parse_name(path).zip(latest).is_some_and(|((epoch, _), latest)| epoch.0 + 2 < latest.0)
            };
            for path in files(directory).iter().filter(|path| is_past(path)) {
                let _ = fs::remove_file(path);
            }
            open.retain(|name, _| !is_past(Path::new(name)));
        }
        let Some((file, written)) = open.get_mut(&name) else { continue };
        let line = const_hex::encode(bytes) + "\n";
        *written += line.len() as u64;
        if *written <= MAX_BYTES {
            // What cannot be written is missing after a restart, and that is all.
            let _ = file.write_all(line.as_bytes());
        }
    }
}

fn begin(directory: &Path, name: &str) -> Option<(File, u64)> {
    fs::create_dir_all(directory).ok()?;
    let file = OpenOptions::new().create(true).append(true).open(directory.join(name)).ok()?;
    let written = file.metadata().ok()?.len();
    Some((file, written))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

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
        let samples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../phalanx/tests/samples");
        let sets = load(&samples.join("8878174").join(DIRECTORY), &codec(), Epoch(0));
        assert_eq!(sets.iter().map(|(peer, _)| *peer).collect::<Vec<_>>(), [PeerIndex(1); 4]);
    }

    #[test]
    fn selections_of_this_epoch_are_there_after_a_restart() {
        let (place, codec) = (tempfile::tempdir().expect("a directory"), codec());
        let ledger = place.path().join("ledger");
        let (store, sets) = SelectionStore::open(&ledger, &codec, Epoch(2));
        assert!(sets.is_empty());
        for (slot, peer) in [(8, 1), (16, 1), (17, 2), (25, 0)] {
            let peer_index = PeerIndex(peer);
            store.store(peer_index, &set(slot, peer, DutyKind::PrepareAggregator), &codec, &spec());
        }
        let expected = [(PeerIndex(1), Slot(16)), (PeerIndex(2), Slot(17)), (PeerIndex(0), Slot(25))];
        drop(store);
        let found = || {
            let sets = load(&place.path().join(DIRECTORY), &codec, Epoch(2));
            sets.into_iter().map(|(peer, set)| (peer, set.duty.slot)).collect::<Vec<_>>()
        };
        while found().len() < expected.len() {
            std::thread::yield_now();
        }
        assert_eq!(found(), expected);
        assert!(!place.path().join(DIRECTORY).join("1-1").exists(), "a past epoch");
        // The end of a file that a crash cut off does no harm.
        let path = place.path().join(DIRECTORY).join("2-1");
        let text = fs::read_to_string(&path).expect("readable");
        fs::write(&path, format!("{text}{}", &text[..21])).expect("written");
        assert_eq!(found(), expected);
    }
}
