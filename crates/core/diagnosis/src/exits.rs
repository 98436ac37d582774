//! The exits that this node knows of, until the chain has them: who has signed, and what the beacon nodes said.

use std::collections::{BTreeMap, BTreeSet};

use cluster::{GroupKey, OperatorName};
use eth::Epoch;
use serde::{Deserialize, Serialize};

/// What became of an exit that enough operators have signed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// No beacon node has taken it yet, and the node tries on.
    Waiting,
    /// The beacon nodes have refused it, and the node tries again in each epoch.
    Refused,
    /// A beacon node has taken it.
    Published,
    /// The operator has dropped it, so the node offers it to no beacon node.
    Dropped,
}

/// The exit of one validator.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct OpenExit {
    /// The numbers of the shares that have signed, by the epoch that they signed. A peer's signature is verified only when the
    /// exit is complete.
    pub signers: BTreeMap<Epoch, BTreeSet<u8>>,
    /// `None` until it is complete.
    pub outcome: Option<Outcome>,
}

impl OpenExit {
    /// Who has signed for which epoch, in words.
    pub fn signers_text(&self) -> String {
        let of_epoch = |(epoch, shares): (&Epoch, &BTreeSet<u8>)| {
            let names: Vec<String> =
                shares.iter().map(|share| OperatorName::of_share(*share).to_string()).collect();
            format!("{} for epoch {epoch}", names.join(", "))
        };
        self.signers.iter().map(of_epoch).collect::<Vec<_>>().join("; ")
    }

    /// Whether the operators have signed different epochs, and none often enough.
    pub fn is_split(&self, threshold: u64) -> bool {
        self.signers.len() > 1 && self.signers.values().all(|shares| (shares.len() as u64) < threshold)
    }
}

/// The open exits by validator. The engine limits how many a share can have.
#[derive(Debug, Default)]
pub struct Exits {
    open: BTreeMap<GroupKey, OpenExit>,
    /// The validators whose exit this node's operator has signed or approved. They stay when the chain has the exit.
    own: BTreeSet<GroupKey>,
}

impl Exits {
    /// Notes a share's signature.
    pub fn signed(&mut self, key: GroupKey, share: u8, epoch: Epoch) {
        self.open.entry(key).or_default().signers.entry(epoch).or_default().insert(share);
    }

    /// Notes that this node's operator wants these validators to exit, so that no alert tells it that they do.
    pub fn note_own(&mut self, keys: impl IntoIterator<Item = GroupKey>) {
        self.own.extend(keys);
    }

    /// The validators whose exit this node's operator wants.
    pub fn own(&self) -> BTreeSet<GroupKey> {
        self.own.clone()
    }

    /// Notes what the beacon nodes said to a complete exit, and returns what they said before.
    pub fn set_outcome(&mut self, key: GroupKey, outcome: Outcome) -> Option<Outcome> {
        self.open.entry(key).or_default().outcome.replace(outcome)
    }

    /// Forgets the exits of validators that are leaving by now.
    pub fn forget(&mut self, is_leaving: impl Fn(&GroupKey) -> bool) {
        self.open.retain(|key, _| !is_leaving(key));
    }

    /// How many open exits meet the condition.
    pub(crate) fn count(&self, applies: impl Fn(&OpenExit) -> bool) -> usize {
        self.open.values().filter(|exit| applies(exit)).count()
    }

    /// All open exits, as `/exits.json` has them.
    pub fn all(&self) -> BTreeMap<GroupKey, OpenExit> {
        self.open.clone()
    }
}
