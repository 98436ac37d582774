//! Finds a node's post-quantum keys. `custody::pq_keys` describes their files.

use std::collections::BTreeSet;
use std::io;

use cluster::GroupKey;
use custody::pq_keys::{CeremonyDirectory, OwnKey};
use error_help::Explanation;
use threshold_xmss::{Outcome, Record};

use crate::{DataDirectory, Error, names};

pub fn error(cause: io::Error) -> Error {
    Error::Setting { flag: "--data-dir", why: Explanation::new(cause.to_string()) }
}

pub fn directories(data: &DataDirectory) -> Result<Vec<CeremonyDirectory>, Error> {
    CeremonyDirectory::all(&data.path(names::PQ_KEYS)).map_err(error)
}

/// Returns the ceremonies that have stored a record, oldest first.
pub fn records(data: &DataDirectory) -> Result<Vec<(CeremonyDirectory, Record)>, Error> {
    let mut all = Vec::new();
    for directory in directories(data)? {
        all.extend(directory.record().map_err(error)?.map(|record| (directory, record)));
    }

    all.sort_by_key(|(_, record)| record.terms.plan.vrf_first_slot);
    Ok(all)
}

/// Returns all complete keys that can be read. The keeper reports the other files.
pub fn keys(data: &DataDirectory) -> Vec<OwnKey> {
    let records =
        directories(data).unwrap_or_default().into_iter().filter_map(|directory| directory.record().ok()?);
    records.flat_map(|record| OwnKey::all_of(&record)).collect()
}

/// Without the file, the gap counts from the ledger's last attestation.
pub fn watched_epoch(data: &DataDirectory) -> Option<eth::Epoch> {
    let file = std::fs::File::open(data.path(names::WATCHED_EPOCH)).ok()?;
    io::read_to_string(io::Read::take(file, 32)).ok()?.strip_suffix('\n')?.parse().ok()
}

pub fn store_watched_epoch(data: &DataDirectory, epoch: eth::Epoch) -> io::Result<()> {
    std::fs::write(data.path(names::WATCHED_EPOCH), format!("{epoch}\n"))
}

/// Returns the validators that have a complete key.
pub fn validators(data: &DataDirectory) -> Result<BTreeSet<GroupKey>, Error> {
    Ok(records(data)?
        .iter()
        .flat_map(|(_, record)| record.keys())
        .map(|key| GroupKey(key.validator))
        .collect())
}

/// Like [`validators`], but without the keys that an operator has lost, according to the running node.
pub fn ready_validators(data: &DataDirectory) -> Result<BTreeSet<GroupKey>, Error> {
    let mut records = records(data)?;
    records.retain(|(directory, _)| {
        directory.progress().is_none_or(|progress| progress.without_stock.is_empty())
    });
    Ok(records.iter().flat_map(|(_, record)| record.keys()).map(|key| GroupKey(key.validator)).collect())
}

/// # Errors
/// The node has post-quantum keys, or is making some. `what` says what would lose them.
pub fn require_none(data: &DataDirectory, what: &str) -> Result<(), Explanation> {
    let has_failed = |(_, record): &(_, Record)| matches!(record.outcome, Outcome::Failed(_));
    if records(data).is_ok_and(|records| records.iter().all(has_failed)) {
        return Ok(());
    }

    let path = data.path(names::PQ_KEYS);
    Err(Explanation::new(format!("this cluster has post-quantum keys, and {what}")).help(format!(
        "If you must, every operator stops their node and moves {} to a safe place. Afterwards, make new keys and register them before the Izar fork",
        path.display()
    )))
}
