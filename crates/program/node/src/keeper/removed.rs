//! Lists the removed validators for the node, which cannot see their directory.

use std::collections::BTreeMap;
use std::path::PathBuf;

use cluster::{GroupKey, Lock};
use eth::Epoch;
use store::DataDirectory;
use store::lock_rotation::RemovedShares;

/// Each removal's keystores. Its lock can be large, so it is read only once.
#[derive(Default)]
pub(super) struct RemovedValidators(BTreeMap<PathBuf, BTreeMap<GroupKey, PathBuf>>);

impl RemovedValidators {
    /// Returns the validators that `present` does not list, each with its last epoch in the cluster.
    pub(super) fn list(
        &mut self,
        data: &DataDirectory,
        present: &Lock,
    ) -> Result<BTreeMap<GroupKey, Option<Epoch>>, store::Error> {
        let mut removed = BTreeMap::new();
        for removal in RemovedShares::all(data)? {
            let keystores = self.0.entry(removal.directory.clone()).or_insert_with(|| {
                let read = read(&removal, data, present).inspect_err(|error| {
                    tracing::warn!(topic = "change", %error, "Failed to read the key shares of removed validators");
                });
                read.unwrap_or_default()
            });

            let last_epoch = removal.last_epoch();
            for (key, _) in keystores.iter().filter(|(_, keystore)| keystore.exists()) {
                let known: &mut Option<Epoch> = removed.entry(*key).or_default();
                *known = last_epoch.max(*known);
            }
        }

        for validator in &present.validators {
            removed.remove(&validator.group_key);
        }
        Ok(removed)
    }
}

fn read(
    removal: &RemovedShares,
    data: &DataDirectory,
    present: &Lock,
) -> Result<BTreeMap<GroupKey, PathBuf>, store::Error> {
    let lock = removal.lock()?;
    let keystores = removal.validators(&lock)?;
    removal.retire_returned(data, &lock, present)?;
    Ok(keystores)
}
