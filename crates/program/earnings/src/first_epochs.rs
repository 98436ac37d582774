//! Stores when each validator passed the doppelganger check, which is when its earnings become the cluster's.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use eth::{Epoch, PublicKeyBytes};
use rusqlite::params;

use crate::file::{FileError, HistoryFile, signed};

/// The first epoch of each validator that has been under the doppelganger check. `None` while it still is.
pub type FirstEpochs = BTreeMap<GroupKey, Option<Epoch>>;

impl HistoryFile {
    /// Stores that the validators in `entering` are under the doppelganger check, and that all which are no longer `unchecked` have passed
    /// it by `now`.
    pub fn note_unchecked(
        &self,
        entering: &BTreeSet<GroupKey>,
        unchecked: &BTreeSet<GroupKey>,
        now: Epoch,
    ) -> Result<FirstEpochs, FileError> {
        let mut all = FirstEpochs::new();
        self.write(|file| {
            let mut query = file.prepare("SELECT public_key, first_epoch FROM first_epochs")?;
            let read = |row: &rusqlite::Row<'_>| {
                Ok((
                    GroupKey(PublicKeyBytes(row.get(0)?)),
                    row.get::<_, Option<i64>>(1)?.map(|epoch| Epoch(epoch.cast_unsigned())),
                ))
            };
            all = query.query_map([], read)?.collect::<Result<_, _>>()?;

            let passed = all.iter().filter(|(key, first)| first.is_none() && !unchecked.contains(key));
            let mut changed = Vec::from_iter(passed.map(|(key, _)| (*key, Some(now))));
            changed.extend(entering.iter().filter(|key| all.get(key) != Some(&None)).map(|key| (*key, None)));

            let mut store = file.prepare("INSERT OR REPLACE INTO first_epochs VALUES (?, ?)")?;
            for (key, first) in changed {
                store.execute(params![key.0.0, first.map(|epoch| signed(epoch.0))])?;
                all.insert(key, first);
            }
            Ok(())
        })?;
        Ok(all)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_validator_begins_when_it_passes_and_again_after_its_return() {
        let place = tempfile::tempdir().expect("a directory");
        let file =
            HistoryFile::new(place.path().join("earnings.sqlite"), &diagnosis::samples::spec(), Vec::new());
        file.prepare().expect("created");

        let key = GroupKey(PublicKeyBytes([1; 48]));
        let first = |is_unchecked: bool, now| {
            let unchecked = BTreeSet::from_iter(is_unchecked.then_some(key));
            file.note_unchecked(&unchecked, &unchecked, Epoch(now)).expect("stored").get(&key).copied()
        };
        let seen = [first(false, 1), first(true, 2), first(false, 5), first(false, 6), first(true, 30)];
        assert_eq!(seen, [None, Some(None), Some(Some(Epoch(5))), Some(Some(Epoch(5))), Some(None)]);
    }
}
