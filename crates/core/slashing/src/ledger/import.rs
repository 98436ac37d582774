//! Imports an interchange file into the ledger, in one commit.

use std::collections::BTreeMap;

use cluster::GroupKey;
use eth::PublicKeyBytes;

use crate::history::{History, check_in_range};
use crate::{
    Batch, Error, Interchange, Kind, Ledger, RETAINED_BLOCKS, RETAINED_VOTES, Record, Rejection, Signable,
    Store, Watermark,
};

/// How much of an imported history is kept (EIP-3076, "advice for minimal and complete databases").
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Strategy {
    /// Keeps only the watermark: the highest source epoch, target epoch and slot. The ledger then refuses everything up to that watermark.
    Minimal,
    /// Keeps the newest [`RETAINED_VOTES`] attestations and [`RETAINED_BLOCKS`] blocks with their signing roots. So the ledger can permit
    /// an exact repeat of these messages, which is not slashable. Older records are dropped, and everything at or below them is refused.
    Complete,
}

/// A summary of importing an EIP-3076 interchange file: which validators were imported or skipped, and which records are slashable.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Imported {
    /// The validators whose history was imported. These are the file's validators that were already registered in the slashing DB.
    pub validators: Vec<GroupKey>,
    /// Validator keys that are in the file but are not registered in the ledger. Nothing was imported for them.
    pub unknown: Vec<PublicKeyBytes>,
    /// Imported records that conflict with another record in the file or the ledger. A conflict means that the validator might be
    /// slashable. An extra record never permits more signing, so these records are imported anyway.
    pub conflicts: Vec<Conflict>,
}

/// An imported record that is slashable together with another record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conflict {
    /// The public key of the validator that the record belongs to.
    pub key: GroupKey,
    /// The imported attestation or block. It is slashable together with one that was already in the slashing DB, or with another imported
    /// one.
    pub record: Record,
    /// The slashing condition that the imported `record` breaks.
    pub why: Rejection,
}

impl<S: Store> Ledger<S> {
    /// Imports a file in one durable commit. Imports nothing on an error.
    ///
    /// An import only adds restrictions. So it is safe to import a file twice, or to import an old file after a newer file.
    ///
    /// # Errors
    /// The file is for another network, or an epoch or slot is out of range. The import also fails if the store fails, or has failed
    /// before.
    pub fn import(&mut self, interchange: &Interchange, strategy: Strategy) -> Result<Imported, Error> {
        let found = interchange.metadata.genesis_validators_root;
        if found != self.genesis_validators_root {
            return Err(Error::WrongNetwork { expected: self.genesis_validators_root, found });
        }
        let records = records_by_key(interchange)?;
        let mut imported = Imported::default();
        let mut merged_histories = vec![];
        let mut batch = Batch::default();
        for (pubkey, records) in records {
            let key = GroupKey(pubkey);
            let Some(history) = self.histories.get(&key) else {
                imported.unknown.push(pubkey);
                continue;
            };
            // Merge into a copy of the history, so that a failed write leaves the history in memory unchanged.
            let mut merge = Merge { key, history: history.clone(), kept: vec![], conflicts: vec![] };
            merge.import(&records, strategy);
            imported.validators.push(key);
            imported.conflicts.append(&mut merge.conflicts);
            batch.floors.push((key, merge.history.floor()));
            batch.records.extend(merge.kept.iter().map(|record| (key, *record)));
            merged_histories.push((key, merge.history));
        }
        self.write(&batch)?;
        // The imported signatures were not made by this process, so they count as `inherited`.
        for (key, record) in &batch.records {
            self.inherited.raise(*key, Watermark::of(record.what));
        }
        for (key, floor) in &batch.floors {
            self.inherited.raise(*key, (*floor).into());
        }
        self.histories.extend(merged_histories);
        Ok(imported)
    }
}

/// Groups the file's records by validator. Refuses the file if an epoch or slot is out of range.
fn records_by_key(interchange: &Interchange) -> Result<BTreeMap<PublicKeyBytes, Vec<Record>>, Rejection> {
    let mut by_key = BTreeMap::<_, Vec<Record>>::new();
    for validator in &interchange.data {
        let records = by_key.entry(validator.pubkey).or_default();
        for record in validator.records() {
            match record.what {
                Signable::Attestation { source, target } => check_in_range(source.0.max(target.0))?,
                Signable::Block { slot } => check_in_range(slot.0)?,
            }
            records.push(record);
        }
    }
    Ok(by_key)
}

/// The working data for importing records into one validator's signing history. It holds the history being updated, the imported records to
/// store, and the conflicts found so far.
struct Merge {
    key: GroupKey,
    history: History,
    kept: Vec<Record>,
    conflicts: Vec<Conflict>,
}

impl Merge {
    fn import(&mut self, records: &[Record], strategy: Strategy) {
        let (mut votes, mut blocks): (Vec<Record>, Vec<Record>) =
            records.iter().partition(|record| record.what.kind() == Kind::Attestation);
        votes.sort_by_key(|record| Watermark::of(record.what).vote.map(|mark| (mark.target, mark.source)));
        blocks.sort_by_key(|record| Watermark::of(record.what).block);
        self.note_conflicts(&votes);
        self.note_conflicts(&blocks);
        self.forbid_conflicting_own_records(records);
        match strategy {
            Strategy::Minimal => self.raise_to_watermark(records),
            Strategy::Complete => {
                self.keep_newest(&votes, RETAINED_VOTES);
                self.keep_newest(&blocks, RETAINED_BLOCKS);
            }
        }
    }

    /// Compares each imported record with the validator's signing history and with the records imported before it. Adds slashable records
    /// to `self.conflicts`. The history keeps only its newest records, so conflicts with older ones are not detected.
    fn note_conflicts(&mut self, records: &[Record]) {
        let mut seen = self.history.clone();
        for record in records.iter().filter(|record| !self.history.holds(record)) {
            if let Some(why) = seen.certain_conflict(record) {
                self.conflicts.push(Conflict { key: self.key, record: *record, why });
            }
            seen.record(*record);
        }
    }

    /// Raises the validator's lower bound for signing to the highest epochs and slot among its existing records and the imported `records`.
    /// This is the minimal strategy of EIP-3076.
    fn raise_to_watermark(&mut self, records: &[Record]) {
        let all = records.iter().map(|record| Watermark::of(record.what));
        let watermark = all.fold(self.history.watermark(), Watermark::raised_to);
        self.history.raise(watermark);
    }

    /// Finds the messages in this node's history that conflict with one of the imported `records`, and forbids signing them again.
    ///
    /// The slashing DB normally allows a recorded message to be repeated. But a recorded message may never have been signed. If it
    /// conflicts with an imported one, signing it now could get the validator slashed.
    fn forbid_conflicting_own_records(&mut self, records: &[Record]) {
        let conflicting_imports: Vec<&Record> =
            records.iter().filter(|record| self.is_new_and_conflicting(record)).collect();
        let own_records: Vec<Record> = self.history.records().collect();
        let mut to_forbid = Vec::new();
        for own in own_records {
            if conflicts_with_any(own, &conflicting_imports) {
                to_forbid.push(own);
            }
        }
        for own in to_forbid {
            // To forbid the message, add a copy of its record without a signing root. Even the identical message conflicts with that copy.
            self.keep(Record { signing_root: None, ..own });
        }
    }

    /// Whether the imported attestation or block is not yet in the validator's signing history, and conflicts with one that is.
    fn is_new_and_conflicting(&self, record: &Record) -> bool {
        !self.history.holds(record) && self.history.conflict(record).is_some()
    }

    fn keep(&mut self, record: Record) {
        if !self.history.holds(&record) {
            self.history.record(record);
            self.kept.push(record);
        }
    }

    /// Adds imported records to the history. The newest `retained` records are kept in full. For the older records, only the floor is
    /// raised, so that the ledger refuses everything at or below them.
    ///
    /// `ascending` must be sorted, oldest first.
    fn keep_newest(&mut self, ascending: &[Record], retained: usize) {
        let (old, recent) = ascending.split_at(ascending.len().saturating_sub(retained));
        for record in old {
            self.history.raise(Watermark::of(record.what));
        }
        // Snapshot the history, so that imported records are not compared with each other.
        let earlier_history = self.history.clone();
        for record in recent {
            let is_new = !earlier_history.holds(record);
            let has_conflict = is_new && earlier_history.conflict(record).is_some();
            // The ledger permits a repeat of a message only if the stored signing root matches. A message that conflicts with the history
            // must never be repeated, so store its record without the root.
            let signing_root = if has_conflict { None } else { record.signing_root };
            self.keep(Record { signing_root, ..*record });
        }
    }
}

/// Whether `record` is slashable together with one of the `others`.
fn conflicts_with_any(record: Record, others: &[&Record]) -> bool {
    // `History` implements the slashing conditions. To use them, put the record into a new `History`.
    let mut history = History::default();
    history.record(record);
    others.iter().any(|other| history.conflict(other).is_some())
}
