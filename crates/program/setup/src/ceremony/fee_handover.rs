//! Preserves updated fee recipients and gas limits when a key ceremony changes the cluster, by writing them next to the new cluster lock.
//!
//! The new cluster lock repeats the old one's builder registrations, so the original values would otherwise apply again. Each node asks its
//! peers for their updated registrations, and keeps the newest valid one for each validator. So an update survives if at least one
//! responding operator has it, even if others send outdated or invalid ones.

use std::path::PathBuf;

use cluster::{Artefact, Lock};
use dkg::Plan;
use eth::SignedValidatorRegistration;
use futures::future::join_all;
use net::ceremony::Host;
use parking_lot::Mutex;
use store::fees::{self, previous};
use store::{DataDirectory, cluster_files, names};

use crate::Error;

/// Where the running node stores the fee recipient changes made since its cluster lock was created.
#[derive(Clone, Debug)]
pub struct FeeFiles {
    /// The file of registrations that override those in the lock. It need not exist.
    pub overrides_file: PathBuf,
    /// The node's data directory. It lists the previous fee recipients, which the node still accepts for a grace period after a change.
    pub data: DataDirectory,
}

/// Carries updated fee recipients and gas limits over to the cluster lock that a key ceremony produces. Does nothing for a new cluster.
///
/// Operators update these settings by signing builder registrations that override those in the cluster lock. The new lock repeats the old
/// lock's registrations. So without the overrides, the original values would apply again.
pub(super) struct FeeHandover {
    running: Option<(Lock, FeeFiles)>,
    /// The valid builder registrations in this node's `--overrides-file` when the key ceremony started. They hold the fee recipient and gas
    /// limit changes made since the cluster lock was created.
    at_start: Vec<SignedValidatorRegistration>,
    /// The reasons why the new cluster directory may be missing a fee recipient change that should have been carried over from the old
    /// cluster.
    doubts: Mutex<Vec<String>>,
}

impl FeeHandover {
    /// Starts carrying the fee recipient overrides over to the cluster that a key ceremony will produce, by reading the operator's
    /// overrides file.
    ///
    /// Call this at the start of the ceremony. A corrupt file then fails it early, before the slashing DB has been told to stop signing
    /// with the current key shares.
    pub(super) fn begin(lock: Option<&Lock>, files: Option<&FeeFiles>) -> Result<FeeHandover, Error> {
        let running = lock.cloned().zip(files.cloned());
        let at_start = match &running {
            Some((lock, files)) => holding(lock, files, fees::read(&files.overrides_file)?)?,
            None => Vec::new(),
        };
        Ok(FeeHandover { running, at_start, doubts: Mutex::default() })
    }

    /// Returns the registrations to send to peers: the newest one for each validator.
    pub(super) fn offer(&self) -> Vec<SignedValidatorRegistration> {
        fees::newest(self.at_start.iter().copied()).into_values().collect()
    }

    /// Fetches from each peer the builder registrations that have changed a fee recipient or gas limit since the cluster lock was created.
    /// They are not verified until they are passed to `FeeHandover::files`.
    pub(super) async fn of_peers(&self, plan: &Plan, host: &Host) -> Vec<SignedValidatorRegistration> {
        let Some((lock, _)) = &self.running else { return Vec::new() };
        let send = |peer| async move {
            let response = host.registrations_of(peer, lock.validators.len()).await;
            (cluster::OperatorName::at(peer.0).peer_name(host.peer_name(peer)).to_string(), response)
        };
        self.on_response(join_all(plan.participants().filter(|peer| *peer != plan.me()).map(send)).await)
    }

    /// Returns the builder registrations from all peers in one list, without verifying or deduplicating them. `responses` pairs each peer's
    /// name with the registrations that it sent, or `None` if it did not respond. Records a warning that names the peers that did not
    /// respond.
    fn on_response(
        &self,
        responses: Vec<(String, Option<Vec<SignedValidatorRegistration>>)>,
    ) -> Vec<SignedValidatorRegistration> {
        let silent: Vec<_> = responses
            .iter()
            .filter(|(_, response)| response.is_none())
            .map(|(name, _)| name.as_str())
            .collect();
        if !silent.is_empty() {
            self.doubt(format!("no response about fee recipient changes from {}", silent.join(", ")));
        }
        responses.into_iter().filter_map(|(_, response)| response).flatten().collect()
    }

    /// Records a warning that the key ceremony's output may be missing a recent fee recipient change. `why` gives the cause, such as a peer
    /// that did not respond. Does nothing for a new cluster.
    pub(super) fn doubt(&self, why: String) {
        if self.running.is_some() {
            self.doubts.lock().push(why);
        }
    }

    /// Returns warnings that the node's new data directory, which the key ceremony writes, may have outdated fee recipients. Each gives the
    /// cause and a suggested fix.
    pub(super) fn warnings(&self) -> Vec<String> {
        let warning = |why: &String| {
            format!(
                "{why}. If the fee recipients in the new directory are out of date, copy {} into it from another operator",
                names::FEE_OVERRIDES
            )
        };
        self.doubts.lock().iter().map(warning).collect()
    }

    /// Returns two files for the new cluster lock's directory, so that updated fee recipients still apply there:
    ///
    /// - The builder registrations that override those in the lock.
    /// - The previous fee recipients, which the node accepts for a grace period after an update. Without this file, the grace period would
    ///   begin again.
    ///
    /// Returns no files if there are no overrides.
    ///
    /// The overrides come from the peers (`of_peers`) and from this node's `--overrides-file`. That file is reread, because it may have
    /// changed during the key ceremony. A corrupt file is only a warning here, because it must not prevent storing the new key shares.
    pub(super) fn files(&self, of_peers: Vec<SignedValidatorRegistration>) -> Result<Vec<Artefact>, Error> {
        let Some((lock, files)) = &self.running else { return Ok(Vec::new()) };
        let own = fees::read(&files.overrides_file).unwrap_or_else(|error| {
            self.doubt(format!(
                "{error}. The new directory contains the file as it was when the command started"
            ));
            Vec::new()
        });
        let holding = holding(lock, files, [self.at_start.clone(), own, of_peers].concat())?;
        if holding.is_empty() {
            return Ok(Vec::new());
        }
        let newest: Vec<_> = fees::newest(holding.iter().copied()).into_values().collect();
        let previous = previous::handed_over(&previous::path(&files.data), &newest);
        let file =
            |name: &str, json: Vec<u8>| Artefact { path: name.to_owned(), mode: 0o644, bytes: json.into() };
        Ok(vec![
            file(names::FEE_OVERRIDES, fees::to_json(holding)),
            file(names::PREVIOUS_FEE_RECIPIENTS, previous::to_json(&previous)),
        ])
    }
}

/// Filters `registrations` to those that are correctly signed and newer than the cluster lock's. Returns the ones in effect now, followed
/// by those that take effect within `CLOCK_TOLERANCE_S` seconds.
fn holding(
    lock: &Lock,
    files: &FeeFiles,
    mut registrations: Vec<SignedValidatorRegistration>,
) -> Result<Vec<SignedValidatorRegistration>, Error> {
    // Honest operators all send the same, which is verified once.
    registrations.sort_unstable();
    registrations.dedup();
    if registrations.is_empty() {
        return Ok(registrations);
    }
    let keys = cluster_files::key_table(lock, files.data.lock())?;
    let due = fees::effective(lock, &keys, registrations, store::clock::unix_now());
    let pending = fees::effective(lock, &keys, due.early, fees::latest_time());
    Ok(due.changed.into_values().chain(pending.changed.into_values()).collect())
}

#[cfg(test)]
mod tests {
    use fixtures::{cluster, registration};

    use super::*;

    fn files_in(place: &tempfile::TempDir) -> FeeFiles {
        FeeFiles { overrides_file: place.path().join("overrides"), data: DataDirectory::at(place.path()) }
    }

    #[test]
    fn a_damaged_file_is_refused_at_the_start_and_only_warned_of_at_the_end() {
        let (place, lock) = (tempfile::tempdir().expect("a directory"), cluster().lock);
        let (files, version) = (files_in(&place), lock.definition.fork_version);
        let due = registration(0, 7, store::clock::unix_now(), version);
        let pending = registration(0, 8, fees::latest_time(), version);
        fees::add(&files.overrides_file, &[due, pending]).expect("written");
        let handover = FeeHandover::begin(Some(&lock), Some(&files)).expect("the file is whole");
        assert_eq!(handover.offer(), [pending]);

        std::fs::write(&files.overrides_file, "[").expect("written");
        let written = handover.files(Vec::new()).expect("the result is stored");
        assert_eq!(written[0].bytes[..], fees::to_json(vec![due, pending])[..]);
        assert!(handover.warnings()[0].contains("when the command started"));
        let rejection = FeeHandover::begin(Some(&lock), Some(&files)).err().expect("it is damaged");
        assert!(rejection.to_string().contains("Copy the file from another operator"), "{rejection}");
    }

    #[test]
    fn peers_that_do_not_respond_are_named_also_if_others_know_a_change() {
        let (place, lock) = (tempfile::tempdir().expect("a directory"), cluster().lock);
        let handover = FeeHandover::begin(Some(&lock), Some(&files_in(&place))).expect("there is no file");
        let known = registration(0, 7, store::clock::unix_now(), lock.definition.fork_version);
        handover.on_response(vec![("b".to_owned(), Some(Vec::new()))]);
        assert!(handover.warnings().is_empty());
        let responses = [("a", None), ("b", Some(vec![known])), ("c", None)];
        assert_eq!(
            handover.on_response(responses.map(|(name, response)| (name.to_owned(), response)).into()),
            [known]
        );
        let warning = handover.warnings().concat();
        assert!(
            warning.contains("changes from a, c. ") && warning.contains(names::FEE_OVERRIDES),
            "{warning}"
        );
    }
}
