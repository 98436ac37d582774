//! Who has got signatures of exits. Such a signature is valid for ever, also after its key share has ended, so the record only grows.

use std::collections::{BTreeMap, BTreeSet};

use cluster::words::count;
use cluster::{GroupKey, Lock, NodePublicKey, OperatorName};
use eth::{ValidatorIndex, VoluntaryExit};
use serde::{Deserialize, Serialize};

use crate::{Entry, Kind};

/// Who has signatures of exits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Holder {
    /// The operator whose node has this key has complete exits, as files. Unlike a position, the key outlasts changes.
    Operator(NodePublicKey),
    /// `phalanx exit sign` has written partial exits into files.
    File,
    /// The other nodes have got partial exits.
    Cluster,
}

/// The validators whose exits each holder has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<Holding>", into = "Vec<Holding>")]
pub struct ExitRecord(BTreeMap<Holder, BTreeMap<GroupKey, ValidatorIndex>>);

/// One holder in the stored form.
#[derive(Serialize, Deserialize)]
struct Holding {
    holder: Holder,
    validators: BTreeMap<GroupKey, ValidatorIndex>,
}

impl From<Vec<Holding>> for ExitRecord {
    fn from(holdings: Vec<Holding>) -> ExitRecord {
        let mut record = ExitRecord::default();
        for Holding { holder, validators } in holdings {
            record.0.entry(holder).or_default().extend(validators);
        }
        record
    }
}

impl From<ExitRecord> for Vec<Holding> {
    fn from(record: ExitRecord) -> Vec<Holding> {
        record.0.into_iter().map(|(holder, validators)| Holding { holder, validators }).collect()
    }
}

impl ExitRecord {
    /// The record that this holder has these exits.
    pub fn of(holder: Holder, exits: &[(GroupKey, VoluntaryExit)]) -> ExitRecord {
        if exits.is_empty() {
            return ExitRecord::default();
        }
        let validators = exits.iter().map(|(key, exit)| (*key, exit.validator_index)).collect();
        ExitRecord([(holder, validators)].into())
    }

    /// Adds another record. Returns whether that had anything new.
    pub fn merge(&mut self, other: &ExitRecord) -> bool {
        let mut has_grown = false;
        for (holder, validators) in &other.0 {
            let known = self.0.entry(*holder).or_default();
            let before = known.len();
            known.extend(validators);
            has_grown |= known.len() > before;
        }
        has_grown
    }

    /// Who has a signature of this validator's exit.
    pub fn holders_of(&self, key: &GroupKey) -> Vec<Holder> {
        let holdings = self.0.iter().filter(|(_, validators)| validators.contains_key(key));
        holdings.map(|(holder, _)| *holder).collect()
    }

    /// The validators whose exits this holder has.
    pub fn validators_of(&self, holder: Holder) -> BTreeSet<GroupKey> {
        self.0.get(&holder).into_iter().flat_map(BTreeMap::keys).copied().collect()
    }

    /// The validators with this index.
    pub fn keys_with(&self, index: ValidatorIndex) -> BTreeSet<GroupKey> {
        let all = self.0.values().flatten();
        all.filter(|(_, known)| **known == index).map(|(key, _)| *key).collect()
    }

    /// A sentence for each holder of exits of these validators. All former operators share one, so the lock limits their number.
    pub fn in_words(&self, lock: &Lock, is_meant: impl Fn(&GroupKey) -> bool) -> Vec<String> {
        let mut by_words: BTreeMap<(String, &str), BTreeSet<GroupKey>> = BTreeMap::new();
        for (holder, validators) in &self.0 {
            let meant: Vec<GroupKey> = validators.keys().copied().filter(&is_meant).collect();
            if !meant.is_empty() {
                by_words.entry(holder.words_around_validators(lock)).or_default().extend(meant);
            }
        }
        let sentence = |((before, after), keys): ((String, &str), BTreeSet<GroupKey>)| {
            format!("{before} {}{after}", count(keys.len(), "validator"))
        };
        by_words.into_iter().map(sentence).collect()
    }
}

impl Holder {
    /// Who has signatures because of this suggestion, as far as the operator `me` has to remember it.
    pub fn after(entry: &Entry, lock: &Lock, me: qbft::PeerIndex) -> Option<Holder> {
        let signers = entry.said(Kind::Signatures);
        if entry.content().is_exit() && signers.contains(&me) {
            return Some(Holder::Cluster);
        }
        entry.content().recipient()?;
        // The author releases its own signatures only when it has written the files. Until then the files count as lacking.
        if entry.author == me && !signers.contains(&me) {
            return None;
        }
        // The author adds its own signatures in private. So an operator who has not approved learns of the files too.
        let of_others = signers.iter().filter(|signer| **signer != entry.author).count();
        let can_complete = of_others + 1 >= entry.needed.count;
        if !can_complete && !signers.contains(&me) {
            return None;
        }
        let operators = lock.operators().ok()?;
        let author = operators.get(usize::from(entry.author.0))?;
        Some(Holder::Operator(author.public_key))
    }

    /// The holder's name in output for programs.
    pub fn name(self, lock: &Lock) -> String {
        match self {
            Holder::Operator(key) => match lock.share_index(&key) {
                Ok(share) => OperatorName::of_share(share.number()).to_string(),
                Err(_) => "a former operator".to_owned(),
            },
            Holder::File => "file".to_owned(),
            Holder::Cluster => "cluster".to_owned(),
        }
    }

    fn words_around_validators(self, lock: &Lock) -> (String, &'static str) {
        match self {
            Holder::Operator(_) => (
                format!("{} has exit files of", self.name(lock)),
                ". Whoever has such a file can exit its validator at any time",
            ),
            Holder::File => (
                "files have partial exits of".to_owned(),
                ". Partial exits of enough operators make a complete exit",
            ),
            Holder::Cluster => (
                "the nodes have got partial exits of".to_owned(),
                ". Partial exits of enough operators make a complete exit",
            ),
        }
    }
}
