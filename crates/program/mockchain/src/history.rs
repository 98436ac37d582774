//! All signed attestations and blocks, to find slashable ones.
//!
//! Like a slasher, it keeps every message with a valid signature, also one that the chain does not include.

use std::collections::{BTreeMap, VecDeque};

use eth::{AttestationData, Container, Epoch, Root, SignatureBytes, Slot, ValidatorIndex};

use super::constants::{BLOCKS_KEPT, VOTES_KEPT};
use super::rejection::Rejection;

/// A record of the signed attestations and blocks, used to detect slashable messages.
#[derive(Debug, Default)]
pub(crate) struct History {
    votes: BTreeMap<ValidatorIndex, VecDeque<Vote>>,
    proposals: BTreeMap<(Slot, ValidatorIndex), (Root, SignatureBytes)>,
}

#[derive(Clone, Debug)]
struct Vote {
    source: Epoch,
    target: Epoch,
    root: Root,
    signature: SignatureBytes,
    /// A description of the earlier attestation that this one conflicts with, if any.
    contradicts: Option<String>,
}

/// Whether the chain is receiving a message for the first time, or has received the same message before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Seen {
    New,
    Before,
}

impl History {
    /// Whether an attestation by `validator` with exactly this data and signature has already been recorded for slashing detection.
    pub(crate) fn knows_vote(
        &self,
        validator: ValidatorIndex,
        data: &AttestationData,
        signature: &SignatureBytes,
    ) -> bool {
        let root = data.root();
        let mut votes = self.votes.get(&validator).into_iter().flatten();
        votes.any(|vote| vote.root == root && vote.signature == *signature)
    }

    /// Adds an attestation with a valid signature. It is slashable if an earlier one has the same target epoch, or if one of the
    /// two surrounds the other.
    pub(crate) fn vote(
        &mut self,
        validator: ValidatorIndex,
        data: &AttestationData,
        signature: SignatureBytes,
    ) -> Result<Seen, Rejection> {
        let (source, target, root) = (data.source.epoch, data.target.epoch, data.root());
        let mut vote = Vote { source, target, root, signature, contradicts: None };
        let votes = self.votes.entry(validator).or_default();
        let before = votes.iter().find(|earlier| earlier.root == vote.root).cloned();
        if before.is_none() {
            vote.contradicts = votes.iter().find_map(|earlier| contradiction(earlier, &vote));
            votes.push_back(vote.clone());
            if votes.len() > VOTES_KEPT {
                votes.pop_front();
            }
        }
        let seen = if before.is_some() { Seen::Before } else { Seen::New };
        match before.unwrap_or(vote).contradicts {
            Some(what) => Err(Rejection::Slashable { validator, what }),
            None => Ok(seen),
        }
    }

    pub(crate) fn knows_proposal(
        &self,
        slot: Slot,
        proposer: ValidatorIndex,
        root: Root,
        signature: SignatureBytes,
    ) -> bool {
        self.proposals.get(&(slot, proposer)) == Some(&(root, signature))
    }

    /// Adds a block with a valid signature. A second block of the same slot is slashable.
    pub(crate) fn proposal(
        &mut self,
        slot: Slot,
        proposer: ValidatorIndex,
        root: Root,
        signature: SignatureBytes,
    ) -> Result<Seen, Rejection> {
        match self.proposals.get(&(slot, proposer)) {
            Some((known, _)) if *known == root => Ok(Seen::Before),
            Some((known, _)) => Err(Rejection::Slashable {
                validator: proposer,
                what: format!("block {known} for slot {slot}"),
            }),
            None => {
                self.proposals.insert((slot, proposer), (root, signature));
                while self.proposals.len() > BLOCKS_KEPT {
                    self.proposals.pop_first();
                }
                Ok(Seen::New)
            }
        }
    }
}

/// Checks whether two attestations by one validator are slashable: a double vote, or a surround vote in either direction. If so, returns a
/// description of the `earlier` vote for the error message.
fn contradiction(earlier: &Vote, later: &Vote) -> Option<String> {
    let (source, target) = (earlier.source, earlier.target);
    if target == later.target {
        return Some(format!("vote for target epoch {target}"));
    }
    if source < later.source && later.target < target {
        return Some(format!("vote from epoch {source} to {target} that surrounds this one"));
    }
    if later.source < source && target < later.target {
        return Some(format!("vote from epoch {source} to {target} that this one surrounds"));
    }
    None
}
