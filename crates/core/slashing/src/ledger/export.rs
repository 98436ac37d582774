//! Exports the ledger's histories as an interchange file.

use std::ops::Bound;

use cluster::GroupKey;

use crate::history::History;
use crate::{AttestationEpochs, Interchange, Ledger, Record, Signable, Store, ValidatorHistory};

impl<S: Store> Ledger<S> {
    /// Exports every validator's history. After importing the file, another client refuses everything that this ledger would refuse. That
    /// holds for both minimal and complete slashing protection databases.
    ///
    /// Pruned records are represented by a single record at the floor, without a signing root.
    pub fn export(&self) -> Interchange {
        Interchange::new(self.genesis_validators_root, self.export_after(None).collect())
    }

    /// Like [`export`](Ledger::export), but yields only the validators after `key`, in ascending order of their keys.
    pub fn export_after(&self, key: Option<GroupKey>) -> impl Iterator<Item = ValidatorHistory> {
        let start = key.map_or(Bound::Unbounded, Bound::Excluded);
        self.histories.range((start, Bound::Unbounded)).map(|(key, history)| {
            let records = exported_attestations(history).into_iter().chain(exported_blocks(history));
            ValidatorHistory::from_records(key.0, records)
        })
    }
}

/// Returns the attestation records to export for one validator. The first has the source and target epochs of the validator's floor, its
/// lower bound for signing, and passes that bound on to the importing client. The records above the floor follow. The list is empty if
/// there is no attestation floor.
///
/// There is one exception. If this slashing DB has imported a slashable history, a record may have its source below the floor and its
/// target above it, or the reverse. Exporting that record would give the importing client a lower floor. In that case, the function returns
/// only one record, with the highest source and the highest target in `history`.
fn exported_attestations(history: &History) -> Vec<Record> {
    let Some(floor) = history.floor().vote else { return vec![] };
    let mut exported = vec![exported_attestation_at(history, floor)];
    for record in history.records() {
        let Signable::Attestation { source, target } = record.what else { continue };
        let is_covered_by_floor = source <= floor.source && target <= floor.target;
        if is_covered_by_floor {
            continue;
        }
        // An imported history may have been slashable. A record can then have its source below the floor and its target above the floor, or
        // the reverse.
        let straddles_floor = source < floor.source || target < floor.target;
        if straddles_floor {
            // Exporting this record would give the importing client a lower floor than ours. So replace the whole list with a single record
            // that has the highest source and the highest target.
            let highest = history.watermark().vote.unwrap_or(floor);
            return vec![exported_attestation_at(history, highest)];
        }
        exported.push(strip_root_if_refused(history, record));
    }
    exported
}

/// Returns the blocks to export: one record at the validator's floor, its lower bound for signing, followed by the records for later slots.
fn exported_blocks(history: &History) -> Vec<Record> {
    let Some(floor) = history.floor().block else { return vec![] };
    let at_floor = exported_record(history, Signable::Block { slot: floor });
    let above =
        history.records().filter(|record| matches!(record.what, Signable::Block { slot } if slot > floor));
    std::iter::once(at_floor).chain(above.map(|record| strip_root_if_refused(history, record))).collect()
}

fn exported_attestation_at(history: &History, mark: AttestationEpochs) -> Record {
    exported_record(history, Signable::Attestation { source: mark.source, target: mark.target })
}

/// Returns the record to export for the message `what`. The record has a signing root only if the ledger still knows that root and would
/// sign the message again. Without a root, an importing client refuses the message.
fn exported_record(history: &History, what: Signable) -> Record {
    match history.records().find(|record| record.what == what) {
        Some(retained) => strip_root_if_refused(history, retained),
        None => Record { what, signing_root: None },
    }
}

/// Removes the record's signing root if this ledger would refuse to sign the message again. Otherwise an importing client would recognize
/// the root, and allow that repeat.
fn strip_root_if_refused(history: &History, record: Record) -> Record {
    match record.signing_root {
        Some(root) if history.check(record.what, root).is_ok() => record,
        _ => Record { signing_root: None, ..record },
    }
}
