//! Records who has been given signatures of voluntary exits, and so may be able to exit a validator. Such a signature stays valid even
//! after the key shares are replaced, so the record never forgets a recipient.

use std::collections::{BTreeMap, BTreeSet};

use cluster::words::count;
use cluster::{GroupKey, Lock, NodePublicKey, Roster};
use eth::{ValidatorIndex, VoluntaryExit};
use serde::{Deserialize, Serialize};

use crate::{Entry, Kind};

/// A party that may hold signatures of voluntary exits, and so may be able to exit the validators later. It is an operator, whoever has the
/// exported files, or the cluster's other nodes.
///
/// One validator's exit signatures can have several holders.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Holder {
    /// An operator who has files with fully signed voluntary exits. The operator is identified by their node's public key, because their
    /// index in the cluster lock can change.
    Operator(NodePublicKey),
    /// Whoever has the files to which `phalanx exit sign` wrote this node's partial signatures of voluntary exits. This node cannot know
    /// who that is.
    File,
    /// The cluster's other nodes, to which this node has sent its partial signatures of voluntary exits.
    Cluster,
}

/// Records who may have received partial or complete signatures of voluntary exits, and for which validators. Such signatures stay valid,
/// so the recipients may be able to exit those validators later.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<Holding>", into = "Vec<Holding>")]
pub struct ExitRecord(BTreeMap<Holder, BTreeMap<GroupKey, ValidatorIndex>>);

/// One stored entry of an [`ExitRecord`]: `holder` has received partial or complete signatures of voluntary exits for `validators`. Enough
/// partial signatures combine into a valid exit, so the holder may be able to exit those validators.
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
    /// Creates a record that `holder` (an operator, a file or the cluster's other nodes) was given signatures of the voluntary exits in
    /// `exits`. The record keeps track of who may be able to exit those validators. It is empty if `exits` is.
    pub fn of(holder: Holder, exits: &[(GroupKey, VoluntaryExit)]) -> ExitRecord {
        if exits.is_empty() {
            return ExitRecord::default();
        }
        let validators = exits.iter().map(|(key, exit)| (*key, exit.validator_index)).collect();
        ExitRecord([(holder, validators)].into())
    }

    /// Adds the entries of `other` to this record, and returns whether any were new. An entry says that someone, such as an operator,
    /// may hold exit signatures for a validator.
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

    /// Returns everyone who may hold a partial or complete signature of this validator's voluntary exit. A holder is an operator, the
    /// cluster's other nodes, or whoever has the exported signature files.
    pub fn holders_of(&self, key: &GroupKey) -> Vec<Holder> {
        let holdings = self.0.iter().filter(|(_, validators)| validators.contains_key(key));
        holdings.map(|(holder, _)| *holder).collect()
    }

    /// Returns the validators for which `holder` may have partial or complete signatures of a voluntary exit.
    pub fn validators_of(&self, holder: Holder) -> BTreeSet<GroupKey> {
        self.0.get(&holder).into_iter().flat_map(BTreeMap::keys).copied().collect()
    }

    /// Returns the keys that are recorded with this validator index. There is normally one such key, but the record does not enforce that.
    pub fn keys_with(&self, index: ValidatorIndex) -> BTreeSet<GroupKey> {
        let recorded = self.0.values().flatten();
        recorded.filter(|&(_, &recorded_index)| recorded_index == index).map(|(key, _)| *key).collect()
    }

    /// Describes who has partial or complete signatures of voluntary exits, in sentences such as "operator 1 holds exit files for 3
    /// validators". An exit file contains a fully signed exit. A validator is counted only if `is_selected` returns true for it.
    ///
    /// Operators who have left the cluster share one sentence, so the number of sentences does not grow with each change of operators.
    pub fn in_words(
        &self,
        lock: &Lock,
        roster: &Roster,
        is_selected: impl Fn(&GroupKey) -> bool,
    ) -> Vec<String> {
        // All departed operators share one sentence.
        let mut groups: BTreeMap<String, (Holder, BTreeSet<GroupKey>)> = BTreeMap::new();
        for (holder, validators) in &self.0 {
            let selected: Vec<GroupKey> = validators.keys().copied().filter(&is_selected).collect();
            if !selected.is_empty() {
                let wording = holder.sentence(lock, roster, 0);
                let (_, keys) = groups.entry(wording).or_insert((*holder, BTreeSet::new()));
                keys.extend(selected);
            }
        }
        let mut sentences = Vec::new();
        for (holder, keys) in groups.into_values() {
            sentences.push(holder.sentence(lock, roster, keys.len()));
        }
        sentences
    }
}

impl Holder {
    /// Returns who may hold signatures of voluntary exits as a result of the suggested change in `entry`, or `None` if there is nobody to
    /// record.
    ///
    /// - For an ordinary exit, this is the cluster's other nodes (`Holder::Cluster`), once this node has sent them its partial signatures.
    /// - For a request for pre-signed exit files, this is the requesting operator, once this node has sent its partial signatures. A
    ///   requesting peer is also returned if it can reach the threshold without this node.
    pub fn of_suggestion(entry: &Entry, lock: &Lock, me: qbft::PeerIndex) -> Option<Holder> {
        let signers = entry.said(Kind::Signatures);
        let have_i_signed = signers.contains(&me);
        if entry.content().publishes_exits() && have_i_signed {
            return Some(Holder::Cluster);
        }
        let makes_exit_files = entry.content().recipient().is_some();
        if !makes_exit_files {
            return None;
        }
        // The author writes the exit files first, and then sends its signatures. So if we are the author and have sent no signatures, no
        // exit files exist.
        if entry.author == me && !have_i_signed {
            return None;
        }
        // If we have signed, or enough other operators have, the author may already hold fully signed exits.
        let other_signers = signers.iter().filter(|signer| **signer != entry.author).count();
        let signers_with_author = other_signers + 1;
        let can_author_complete = signers_with_author >= entry.needed.count;
        let must_record = can_author_complete || have_i_signed;
        if !must_record {
            return None;
        }
        let operators = lock.operators().ok()?;
        let author = operators.get(usize::from(entry.author.0))?;
        Some(Holder::Operator(author.public_key))
    }

    /// Returns a short label for this holder of exit signatures, for messages and lists of exits:
    ///
    /// - For an operator, the operator's name, or "a former operator" if `lock` no longer lists them.
    /// - "file" for partial signatures that were exported to files.
    /// - "cluster" for partial signatures that were sent to all peers.
    pub fn name(self, lock: &Lock, roster: &Roster) -> String {
        match self {
            Holder::Operator(key) => match lock.share_index(&key) {
                Ok(share) => roster.name(share.number() - 1).to_string(),
                Err(_) => "a former operator".to_owned(),
            },
            Holder::File => "file".to_owned(),
            Holder::Cluster => "cluster".to_owned(),
        }
    }

    /// Returns a warning to show to this node's operator. The warning says who has exit signatures for `validator_count` validators (an
    /// operator, exported files or the other nodes), and how the signatures could be used.
    fn sentence(self, lock: &Lock, roster: &Roster, validator_count: usize) -> String {
        let validators = count(validator_count, "validator");
        match self {
            Holder::Operator(_) => format!(
                "{} holds exit files for {validators}. Anyone with an exit file can exit that validator at any time",
                self.name(lock, roster)
            ),
            Holder::File => format!(
                "partial exits for {validators} have been saved to files. Partial exits from enough operators combine into a full exit"
            ),
            Holder::Cluster => format!(
                "the nodes have received partial exits for {validators}. Partial exits from enough operators combine into a full exit"
            ),
        }
    }
}
