//! The victim's ledger after a kill: as it is, and as a power cut would have left it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use cluster::GroupKey;
use custody::SqliteStore;
use eth::Root;
use slashing::{Floor, Ledger, Signable};

use crate::call::{Call, Target};
use devnet::Error;

const LOG: &str = "-wal";

/// The unit that a disk writes as a whole.
const SECTOR_BYTES: usize = 512;

pub(crate) struct Image {
    database: Vec<u8>,
    log: Option<Vec<u8>>,
}

/// Parts of a file, by offset and length.
type Ranges = Vec<(u64, u64)>;

/// The ranges that were written and not synced.
#[derive(Debug, Default)]
pub(crate) struct Unsynced {
    database: Ranges,
    log: Ranges,
}

#[derive(Debug, Default)]
pub(crate) struct Records {
    exact: BTreeSet<(GroupKey, Root)>,
    floors: BTreeMap<GroupKey, Floor>,
}

impl Records {
    /// Whether the ledger has the record of an attestation or block, or a floor that refuses every other one of its epoch or slot. A
    /// node that starts without its peers' reports raises its floors, and later deletes the records below them.
    pub(crate) fn covers(&self, key: GroupKey, signing_root: Root, what: Signable) -> bool {
        let is_floored = self.floors.get(&key).is_some_and(|floor| match what {
            Signable::Attestation { source, target } => {
                floor.vote.is_some_and(|floor| floor.source >= source && floor.target >= target)
            }
            Signable::Block { slot } => floor.block >= Some(slot),
        });
        is_floored || self.exact.contains(&(key, signing_root))
    }
}

impl Image {
    /// Copies the files.
    ///
    /// # Errors
    /// They cannot be read.
    pub(crate) fn of(ledger: &Path) -> Result<Image, Error> {
        let read =
            |path: &Path| std::fs::read(path).map_err(|why| Error::File { path: path.to_owned(), why });
        let log = log_of(ledger);
        let log = if log.exists() { Some(read(&log)?) } else { None };
        Ok(Image { database: read(ledger)?, log })
    }

    /// The files after a power cut: unsynced ranges have their old content.
    pub(crate) fn after_power_cut(&self, unsynced: &Unsynced, before: &Image) -> Image {
        self.without(unsynced, before, |_| true)
    }

    /// The files after a power cut that kept every other unsynced sector.
    pub(crate) fn torn(&self, unsynced: &Unsynced, before: &Image) -> Image {
        self.without(unsynced, before, |at| (at / SECTOR_BYTES).is_multiple_of(2))
    }

    /// Opens a copy, as a start of the node would, and reads it.
    ///
    /// # Errors
    /// The ledger refuses the files, with its reason.
    pub(crate) fn records(&self, directory: &Path) -> Result<Records, String> {
        let copy = tempfile::tempdir_in(directory).map_err(|why| why.to_string())?;
        let path = copy.path().join("ledger.sqlite");
        std::fs::write(&path, &self.database).map_err(|why| why.to_string())?;
        if let Some(log) = &self.log {
            std::fs::write(log_of(&path), log).map_err(|why| why.to_string())?;
        }
        let store = SqliteStore::open_unowned(&path).map_err(|why| why.to_string())?;
        let ledger = Ledger::open(store).map_err(|why| why.to_string())?;
        let mut records = Records::default();
        for validator in ledger.export().data {
            let key = GroupKey(validator.pubkey);
            records.floors.extend(ledger.floor(&key).map(|floor| (key, floor)));
            let votes = validator.signed_attestations.iter().filter_map(|vote| vote.signing_root);
            let blocks = validator.signed_blocks.iter().filter_map(|block| block.signing_root);
            records.exact.extend(votes.chain(blocks).map(|root| (key, root)));
        }
        Ok(records)
    }

    fn without(&self, unsynced: &Unsynced, before: &Image, is_lost: impl Fn(usize) -> bool) -> Image {
        let revert = |bytes: &[u8], ranges: &Ranges, old: &[u8]| {
            let mut bytes = bytes.to_vec();
            for (offset, length) in ranges {
                let begin = usize::try_from(*offset).unwrap_or(usize::MAX).min(bytes.len());
                let end =
                    begin.saturating_add(usize::try_from(*length).unwrap_or(usize::MAX)).min(bytes.len());
                let lost = (begin..end).filter(|at| is_lost(*at));
                lost.for_each(|at| bytes[at] = old.get(at).copied().unwrap_or_default());
            }
            bytes
        };
        let old_log = before.log.as_deref().unwrap_or_default();
        let log = self.log.as_ref().map(|log| revert(log, &unsynced.log, old_log));
        Image { database: revert(&self.database, &unsynced.database, &before.database), log }
    }
}

impl Unsynced {
    /// The unsynced ranges after these calls of the ledger's thread. Earlier writes are synced, since each commit ends
    /// with a sync.
    pub(crate) fn after(calls: &[Call], ledger: &Path) -> Unsynced {
        let log = log_of(ledger);
        let mut pending: BTreeMap<&Path, Ranges> = BTreeMap::new();
        for call in calls {
            let Target::File(path) = &call.target else { continue };
            let path = match path {
                path if path == ledger => ledger,
                path if *path == log => log.as_path(),
                _ => continue,
            };
            if let (Some(range), true) = (call.range(), call.returned != Some(-1)) {
                pending.entry(path).or_default().push(range);
            } else if call.is_sync() {
                pending.remove(path);
            }
        }
        let mut of = |path: &Path| pending.remove(path).unwrap_or_default();
        Unsynced { database: of(ledger), log: of(&log) }
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.database.iter().chain(&self.log).map(|(_, length)| length).sum()
    }
}

pub(crate) fn log_of(ledger: &Path) -> PathBuf {
    let mut name = ledger.as_os_str().to_owned();
    name.push(LOG);
    name.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_was_synced_survives_a_power_cut() {
        let ledger = Path::new("/d/ledger.sqlite");
        let calls = Call::all_in(concat!(
            "1.1 pwrite64(9</d/ledger.sqlite-wal>, \"\"..., 24, 32) = 24\n",
            "1.2 fdatasync(9</d/ledger.sqlite-wal>) = 0\n",
            "1.3 pwrite64(9</d/ledger.sqlite-wal>, \"\"..., 1024, 1024) = 1024\n",
            "1.4 pwrite64(8</d/ledger.sqlite>, \"\"..., 4, 2) = 4\n",
            "1.4 pwrite64(8</d/ledger.sqlite>, \"\"..., 4, 6) = -1 ENOSPC (No space left on device)\n",
            "1.5 fdatasync(9</d/ledger.sqlite-wal>) = -1 EIO (Input/output error) (INJECTED)\n",
            "1.6 fdatasync(9</d/ledger.sqlite-wal>) = 0 (INJECTED)\n",
        ));
        let unsynced = Unsynced::after(&calls, ledger);
        assert_eq!((unsynced.log.clone(), unsynced.database.clone()), (vec![(1024, 1024)], vec![(2, 4)]));
        assert_eq!(unsynced.bytes(), 1028);
        let image = Image { database: vec![7; 10], log: Some(vec![9; 1536]) };
        let before = Image { database: vec![5; 4], log: None };
        let left = image.after_power_cut(&unsynced, &before);
        assert_eq!(left.database, [7, 7, 5, 5, 0, 0, 7, 7, 7, 7], "a page as it was, and one that is new");
        let log = left.log.expect("a log");
        assert!(log[..1024].iter().all(|byte| *byte == 9) && log[1024..].iter().all(|byte| *byte == 0));
        let torn = image.torn(&unsynced, &before).log.expect("a log");
        assert!(torn[1024..].iter().all(|byte| *byte == 0), "an even sector");
        assert_eq!(torn.len(), 1536);
    }

    #[test]
    fn a_floor_stands_for_the_records_that_it_covers_and_for_no_others() {
        use eth::{Epoch, PublicKeyBytes, Slot};
        let key = GroupKey(PublicKeyBytes([1; 48]));
        let floor = Floor {
            vote: Some(slashing::AttestationEpochs { source: Epoch(2), target: Epoch(3) }),
            block: Some(Slot(9)),
        };
        let records = Records { exact: [(key, Root([1; 32]))].into(), floors: [(key, floor)].into() };
        let attestation =
            |source, target| Signable::Attestation { source: Epoch(source), target: Epoch(target) };
        let [block, later_block] = [9, 10].map(|slot| Signable::Block { slot: Slot(slot) });
        let covered = [attestation(2, 3), attestation(2, 4), attestation(3, 3), block, later_block]
            .map(|what| records.covers(key, Root::ZERO, what));
        assert_eq!(covered, [true, false, false, true, false]);
        assert!(records.covers(key, Root([1; 32]), later_block));
    }
}
