//! Tracks voluntary exits until they are on the chain: who has signed them, and how the beacon nodes responded.

use std::collections::{BTreeMap, BTreeSet};

use cluster::{GroupKey, Roster};
use eth::Epoch;
use serde::{Deserialize, Serialize};

/// What became of an exit that enough operators have signed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// No beacon node has accepted the exit yet, and the node keeps trying.
    Waiting,
    /// The beacon nodes rejected the exit, and the node retries every epoch.
    Refused,
    Published,
    /// This node's operator cancelled the exit with `phalanx exit drop`, so this node no longer submits it. Other nodes may still broadcast
    /// it.
    Dropped,
}

/// One validator's voluntary exit that is not on the chain yet.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct OpenExit {
    /// The operators that have signed the exit, grouped by the exit epoch they signed. Each is identified by its share number, which starts
    /// at 1.
    ///
    /// Peers' partial signatures are not verified until there are enough to combine.
    pub signers: BTreeMap<Epoch, BTreeSet<u8>>,
    /// The result of publishing the exit. `None` until enough operators have signed.
    pub outcome: Option<Outcome>,
}

impl OpenExit {
    /// Returns a text that lists the operators who have signed this voluntary exit, grouped by the exit epoch that they signed.
    pub fn signers_text(&self, roster: &Roster) -> String {
        let of_epoch = |(epoch, shares): (&Epoch, &BTreeSet<u8>)| {
            let names: Vec<String> =
                shares.iter().map(|share| roster.name(share.saturating_sub(1)).to_string()).collect();
            format!("{} for epoch {epoch}", names.join(", "))
        };
        self.signers.iter().map(of_epoch).collect::<Vec<_>>().join("; ")
    }

    /// Returns true if the operators signed this voluntary exit with different exit epochs, and no epoch has `threshold` partial
    /// signatures. Signatures for different epochs cannot be combined.
    pub fn is_split(&self, threshold: u64) -> bool {
        self.signers.len() > 1 && self.signers.values().all(|shares| (shares.len() as u64) < threshold)
    }
}

/// The voluntary exits that operators have signed but that are not on the chain yet, by validator. This collection needs no size limit of
/// its own, because the duty engine already limits how many exits each key share can sign.
#[derive(Debug, Default)]
pub struct Exits {
    open: BTreeMap<GroupKey, OpenExit>,
    /// The validators whose exit this node's operator has signed or approved. Entries remain after the exit is on the chain.
    own: BTreeSet<GroupKey>,
}

impl Exits {
    pub fn signed(&mut self, key: GroupKey, share: u8, epoch: Epoch) {
        self.open.entry(key).or_default().signers.entry(epoch).or_default().insert(share);
    }

    /// Records that this node's operator wants these validators to exit, so that their exits raise no alert.
    pub fn note_own(&mut self, keys: impl IntoIterator<Item = GroupKey>) {
        self.own.extend(keys);
    }

    pub fn own(&self) -> BTreeSet<GroupKey> {
        self.own.clone()
    }

    pub fn set_outcome(&mut self, key: GroupKey, outcome: Outcome) -> Option<Outcome> {
        self.open.entry(key).or_default().outcome.replace(outcome)
    }

    /// Stops tracking the signed exits of validators for which `is_leaving` returns true, meaning that they are already exiting on the
    /// chain.
    pub fn forget(&mut self, is_leaving: impl Fn(&GroupKey) -> bool) {
        self.open.retain(|key, _| !is_leaving(key));
    }

    /// Counts the signed voluntary exits that are not on the chain yet and for which `applies` returns true.
    pub(crate) fn count(&self, applies: impl Fn(&OpenExit) -> bool) -> usize {
        self.open.values().filter(|exit| applies(exit)).count()
    }

    /// Returns the voluntary exits that operators have signed but that are not on the chain yet. They are served at `/exits.json`.
    pub fn all(&self) -> BTreeMap<GroupKey, OpenExit> {
        self.open.clone()
    }
}
