//! Finds a node's post-quantum keys. `custody::pq_keys` describes their files.

use std::collections::BTreeSet;
use std::io;

use cluster::GroupKey;
use custody::pq_keys::CeremonyDirectory;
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

/// Returns the validators that have a complete key.
pub fn validators(data: &DataDirectory) -> Result<BTreeSet<GroupKey>, Error> {
    Ok(records(data)?
        .iter()
        .flat_map(|(_, record)| record.keys())
        .map(|key| GroupKey(key.validator))
        .collect())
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
