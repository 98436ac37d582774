//! Brings changed fee recipients and gas limits into the directory that a change of the cluster writes.
//!
//! The new lock repeats the registrations of the old one, so without this the first fee recipients would hold again. Each
//! node takes the newest registration that it has or that any peer has. One honest operator that knows a change is enough, and
//! no operator can bring back an older one.

use std::path::PathBuf;

use cluster::{Artefact, Lock};
use eth::SignedValidatorRegistration;
use futures::future::join_all;
use net::ceremony::Host;

use super::Options;
use crate::{Error, cluster_files, directory, fee_recipients, former_recipients};

/// Where the running node keeps its changed fee recipients.
#[derive(Clone, Debug)]
pub struct FeeFiles {
    /// The changed registrations. The file need not exist.
    pub overrides_file: PathBuf,
    /// The slashing ledger, beside which the former fee recipients are.
    pub ledger_file: PathBuf,
}

/// What this operator's file has. A new cluster has nothing.
pub(super) fn own(options: &Options) -> Result<Vec<SignedValidatorRegistration>, Error> {
    options.fee_files.as_ref().map_or(Ok(Vec::new()), |files| fee_recipients::read(&files.overrides_file))
}

/// What this operator tells its peers: at most one registration for each validator.
pub(super) fn offer(options: &Options) -> Result<Vec<SignedValidatorRegistration>, Error> {
    let (Some(lock), Some(files)) = (options.plan.running_lock(), &options.fee_files) else {
        return Ok(Vec::new());
    };
    holding(lock, files, own(options)?)
}

/// What the peers have, not verified. Those that do not answer are left out.
pub(super) async fn of_peers(options: &Options, host: &Host) -> Vec<SignedValidatorRegistration> {
    let Some(lock) = options.plan.running_lock() else { return Vec::new() };
    let peers = options.plan.participants().filter(|peer| *peer != options.plan.me());
    let answers = join_all(peers.map(|peer| host.registrations_of(peer, lock.validators.len()))).await;
    answers.into_iter().flatten().flatten().collect()
}

/// The files for the new directory; none if nothing has changed. The operator's file is read again, because it may have
/// changed while the ceremony waited.
pub(super) fn files(
    options: &Options,
    of_peers: Vec<SignedValidatorRegistration>,
) -> Result<Vec<Artefact>, Error> {
    let (Some(lock), Some(files)) = (options.plan.running_lock(), &options.fee_files) else {
        return Ok(Vec::new());
    };
    let holding = holding(lock, files, [own(options)?, of_peers].concat())?;
    if holding.is_empty() {
        return Ok(Vec::new());
    }
    let former = former_recipients::handed_over(&former_recipients::beside(&files.ledger_file), &holding);
    let file =
        |name: &str, json: Vec<u8>| Artefact { path: name.to_owned(), mode: 0o644, bytes: json.into() };
    Ok(vec![
        file(fee_recipients::FILE, fee_recipients::to_json(holding)),
        file(former_recipients::FILE, former_recipients::to_json(&former)),
    ])
}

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
    let keys = cluster_files::key_table(lock, &files.ledger_file.with_file_name(directory::LOCK))?;
    let effective = fee_recipients::effective(lock, &keys, registrations, fee_recipients::latest_time());
    Ok(effective.changed.into_values().collect())
}
