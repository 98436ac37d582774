//! Imports an interchange file into the ledger, in one commit.

use std::collections::BTreeMap;

use cluster::GroupKey;
use eth::PublicKeyBytes;

use crate::history::{History, reachable};
use crate::{
    Batch, Error, Interchange, Kind, Ledger, RETAINED_BLOCKS, RETAINED_VOTES, Record, Refusal, Signable,
    Store, Watermark,
};

/// How much of an imported history is kept (EIP-3076, "advice for minimal and complete databases").
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Strategy {
    /// Only the watermark: everything up to the highest source, target and slot is refused.
    Minimal,
    /// The newest records exactly, the rest as a floor. This refuses less, and permits recorded signing roots again.
    Complete,
}

/// The result of an import.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Imported {
    /// Validators of the ledger whose history the file contained.
    pub validators: Vec<GroupKey>,
    /// Keys of the file that the ledger does not know. Nothing was imported for them.
    pub unknown: Vec<PublicKeyBytes>,
    /// Records of the file that are slashable against each other or against the ledger. They were imported too, since they only
    /// restrict, but conflicting signatures may exist.
    pub conflicts: Vec<Conflict>,
}

/// An imported record that breaks a slashing condition against a known one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conflict {
    /// The validator.
    pub key: GroupKey,
    /// The record.
    pub record: Record,
    /// The condition it breaks.
    pub why: Refusal,
}

impl<S: Store> Ledger<S> {
    /// Imports a file in one durable commit. Imports nothing on an error.
    ///
    /// An import only adds restrictions, so a file may be imported twice, and an old one after a new one.
    ///
    /// # Errors
    /// The file is of another network or holds numbers no chain reaches; or the store fails, or has failed before.
    pub fn import(&mut self, interchange: &Interchange, strategy: Strategy) -> Result<Imported, Error> {
        let found = interchange.metadata.genesis_validators_root;
        if found != self.genesis_validators_root {
            return Err(Error::WrongNetwork { expected: self.genesis_validators_root, found });
        }
        let records = records_by_key(interchange)?;
        let mut imported = Imported::default();
        let mut changed = vec![];
        let mut batch = Batch::default();
        for (pubkey, records) in records {
            let key = GroupKey(pubkey);
            let Some(history) = self.histories.get(&key) else {
                imported.unknown.push(pubkey);
                continue;
            };
            let mut merge = Merge { key, history: history.clone(), kept: vec![], conflicts: vec![] };
            merge.import(&records, strategy);
            imported.validators.push(key);
            imported.conflicts.append(&mut merge.conflicts);
            batch.floors.push((key, merge.history.floor()));
            batch.records.extend(merge.kept.iter().map(|record| (key, *record)));
            changed.push((key, merge.history));
        }
        self.write(&batch)?;
        for (key, record) in &batch.records {
            self.inherited.raise(*key, Watermark::of(record.what));
        }
        batch.floors.iter().for_each(|(key, floor)| self.inherited.raise(*key, (*floor).into()));
        self.histories.extend(changed);
        Ok(imported)
    }
}

fn records_by_key(interchange: &Interchange) -> Result<BTreeMap<PublicKeyBytes, Vec<Record>>, Refusal> {
    let mut by_key = BTreeMap::<_, Vec<Record>>::new();
    for validator in &interchange.data {
        let records = by_key.entry(validator.pubkey).or_default();
        for record in validator.records() {
            match record.what {
                Signable::Attestation { source, target } => reachable(source.0.max(target.0))?,
                Signable::Block { slot } => reachable(slot.0)?,
            }
            records.push(record);
        }
    }
    Ok(by_key)
}

/// The import into one validator's history.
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
        self.forbid_ours(records);
        match strategy {
            Strategy::Minimal => self.raise_to_watermark(records),
            Strategy::Complete => {
                self.keep_newest(&votes, RETAINED_VOTES);
                self.keep_newest(&blocks, RETAINED_BLOCKS);
            }
        }
    }

    /// Compares each record with the history and the records before it. Pruned records are not compared.
    fn note_conflicts(&mut self, records: &[Record]) {
        let mut seen = self.history.clone();
        for record in records.iter().filter(|record| !self.history.holds(record)) {
            if let Some(why) = seen.certain_conflict(record) {
                self.conflicts.push(Conflict { key: self.key, record: *record, why });
            }
            seen.record(*record);
        }
    }

    /// Raises the floor to the highest record, imported or own, as a minimal database does.
    fn raise_to_watermark(&mut self, records: &[Record]) {
        let all = records.iter().map(|record| Watermark::of(record.what));
        let watermark = all.fold(self.history.watermark(), Watermark::raised_to);
        self.history.raise(watermark);
    }

    /// Forbids to repeat own records that conflict with imported ones, since they may never have been signed. An equal record
    /// without signing root does that, and is pruned with them.
    fn forbid_ours(&mut self, records: &[Record]) {
        let forbidding: Vec<&Record> = records.iter().filter(|record| self.is_forbidden(record)).collect();
        let is_ours_forbidden = |ours: &Record| {
            let mut alone = History::default();
            alone.record(*ours);
            forbidding.iter().any(|record| alone.conflict(record).is_some())
        };
        let forbidden: Vec<Record> = self.history.records().filter(is_ours_forbidden).collect();
        forbidden.into_iter().for_each(|ours| self.keep(Record { signing_root: None, ..ours }));
    }

    /// Whether a new record conflicts with a known one.
    fn is_forbidden(&self, record: &Record) -> bool {
        !self.history.holds(record) && self.history.conflict(record).is_some()
    }

    fn keep(&mut self, record: Record) {
        if !self.history.holds(&record) {
            self.history.record(record);
            self.kept.push(record);
        }
    }

    /// Keeps the newest records, in rising order: in an empty history the lowest one becomes the floor.
    fn keep_newest(&mut self, rising: &[Record], retained: usize) {
        let (old, recent) = rising.split_at(rising.len().saturating_sub(retained));
        old.iter().for_each(|record| self.history.raise(Watermark::of(record.what)));
        // The imported side of a conflict must not be repeated either. Conflicts among the imported records do not count here.
        let before = self.history.clone();
        for record in recent {
            let is_forbidden = !before.holds(record) && before.conflict(record).is_some();
            // The ledger repeats a signature whose root it knows. Without the root, it never repeats this slashable one.
            let signing_root = if is_forbidden { None } else { record.signing_root };
            self.keep(Record { signing_root, ..*record });
        }
    }
}
