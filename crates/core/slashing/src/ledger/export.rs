//! Exports each validator's signing history from the slashing protection database as an EIP-3076 interchange file.

use std::ops::Bound;

use cluster::GroupKey;

use crate::history::History;
use crate::{AttestationEpochs, Interchange, Ledger, Record, Signable, Store, ValidatorHistory};

impl<S: Store> Ledger<S> {
    /// Exports every validator's history. After importing the file, another client refuses everything that this slashing DB would refuse.
    /// That holds for both minimal and complete slashing protection databases.
    ///
    /// Pruned records are represented by a single record at the validator's lower bound for signing, without a signing root.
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

/// Returns the attestation records to export for one validator. The list is empty if the validator has no lower bound for attestations.
///
/// Under EIP-3076, the importing client takes the lowest source and the lowest target in the file as its lower bounds for signing. So the
/// first record holds this database's bounds, and the records above the bounds follow.
///
/// After a slashable history was imported, a record may straddle the bounds. For example, the bounds are source 5 and target 10, and a
/// record has source 3 and target 12. Exporting that record would lower the importing client's source bound to 3. In that case, only one
/// record is returned, with the highest source and the highest target in `history`.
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

/// Returns the block records to export for one validator. The first is for the highest slot at which the slashing DB refuses new blocks,
/// and stands in for all earlier history. The records for later slots follow.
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

/// Returns the record to export for the block or attestation `what`.
///
/// A signing root in the record lets the importing client sign the same message again. So the root is included only if this slashing DB
/// still has the root, and would also permit the message again.
fn exported_record(history: &History, what: Signable) -> Record {
    match history.records().find(|record| record.what == what) {
        Some(retained) => strip_root_if_refused(history, retained),
        None => Record { what, signing_root: None },
    }
}

/// Prepares `record` for export, by removing its signing root if this slashing DB would refuse to sign the message again.
///
/// A slashing DB normally permits a message again if it has that message's signing root. But this DB refuses if, for example, the message
/// conflicts with an imported record. Removing the root makes the importing client refuse too.
fn strip_root_if_refused(history: &History, record: Record) -> Record {
    match record.signing_root {
        Some(root) if history.check(record.what, root).is_ok() => record,
        _ => Record { signing_root: None, ..record },
    }
}
