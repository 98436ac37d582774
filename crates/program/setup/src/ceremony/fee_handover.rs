//! Carries updated fee recipients and gas limits over to the directory that a cluster change writes.
//!
//! The new lock repeats the old lock's registrations, so the original fee recipients would otherwise apply again. Each node asks its peers
//! for their registrations, and keeps the newest one that it or any peer has. So an update survives if at least one responding operator has
//! it, whatever the others send.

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

/// The locations of the running node's fee recipient files.
#[derive(Clone, Debug)]
pub struct FeeFiles {
    /// The file of registrations that override those in the lock. It need not exist.
    pub overrides_file: PathBuf,
    /// The node's data directory, which holds the list of previous fee recipients.
    pub data: DataDirectory,
}

/// Carries fee recipient overrides through one ceremony. Does nothing for a new cluster.
pub(super) struct FeeHandover {
    running: Option<(Lock, FeeFiles)>,
    /// The valid registrations in the operator's overrides file when the ceremony started.
    at_start: Vec<SignedValidatorRegistration>,
    /// The reasons why the new cluster directory may be missing a fee recipient change that should have been carried over from the old
    /// cluster.
    doubts: Mutex<Vec<String>>,
}

impl FeeHandover {
    /// Reads the operator's file of fee recipient overrides. This happens first, so that a corrupt file fails the ceremony before it sets
    /// the old key shares to expire.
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

    /// Fetches the peers' registrations, without verifying them.
    pub(super) async fn of_peers(&self, plan: &Plan, host: &Host) -> Vec<SignedValidatorRegistration> {
        let Some((lock, _)) = &self.running else { return Vec::new() };
        let send = |peer| async move {
            let response = host.registrations_of(peer, lock.validators.len()).await;
            (cluster::OperatorName::at(peer.0).peer_name(host.peer_name(peer)).to_string(), response)
        };
        self.on_response(join_all(plan.participants().filter(|peer| *peer != plan.me()).map(send)).await)
    }

    /// Merges the peers' responses, and records a warning about any peer that did not respond.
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

    /// Records why the registrations carried over to the new cluster's files may lack a recent fee recipient change. The reason is later
    /// shown as a warning. Does nothing unless the ceremony changes an existing cluster.
    pub(super) fn doubt(&self, why: String) {
        if self.running.is_some() {
            self.doubts.lock().push(why);
        }
    }

    /// Returns the warnings for the operator, each with a suggested fix.
    pub(super) fn warnings(&self) -> Vec<String> {
        let warning = |why: &String| {
            format!(
                "{why}. If the fee recipients in the new directory are out of date, copy {} into it from another operator",
                names::FEE_OVERRIDES
            )
        };
        self.doubts.lock().iter().map(warning).collect()
    }

    /// Returns two files for the output directory: the registrations that override the lock's, and the previous fee recipients. Returns no
    /// files if there are no overrides.
    ///
    /// Merges `of_peers`, the peers' registrations, with the operator's overrides file. That file is reread, because it may have changed
    /// during the ceremony. A corrupt file is only a warning here, because it must not prevent storing the new shares.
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

/// Returns the valid `registrations` that are in effect now, followed by those with a timestamp in the near future, which take effect at
/// that time.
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
