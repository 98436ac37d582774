//! The pool of sync committee signatures that are waiting to be included in a block.

use std::collections::BTreeMap;

use bls::Signature;
use eth::{Root, SignatureBytes, Slot, SubcommitteeIndex, ValidatorIndex};

use super::super::contents::SyncSignature;
use super::super::schedule::SyncCommittee;

/// Accepted sync committee messages and contributions, by slot and signed block root.
#[derive(Debug, Default)]
pub(crate) struct SyncPool {
    messages: BTreeMap<(Slot, Root), BTreeMap<ValidatorIndex, Signature>>,
    /// For each subcommittee, the contribution with the most signers.
    contributions: BTreeMap<(Slot, Root), BTreeMap<SubcommitteeIndex, Part>>,
}

#[derive(Clone, Debug)]
pub(crate) struct Part {
    /// The signers' positions within the subcommittee, in ascending order.
    pub(crate) positions: Vec<usize>,
    pub(crate) signature: Signature,
}

impl SyncPool {
    /// Adds `validator`'s sync committee message for the head block `root` in `slot`. The caller must already have validated it.
    pub(crate) fn add_message(
        &mut self,
        slot: Slot,
        root: Root,
        validator: ValidatorIndex,
        signature: Signature,
    ) {
        self.messages.entry((slot, root)).or_default().insert(validator, signature);
    }

    /// Stores an already validated sync committee contribution for subcommittee `index`. For each slot, block root and subcommittee, only
    /// the contribution with the most participants is kept.
    pub(crate) fn add_contribution(&mut self, slot: Slot, root: Root, index: SubcommitteeIndex, part: Part) {
        let parts = self.contributions.entry((slot, root)).or_default();
        if parts.get(&index).is_none_or(|known| known.positions.len() < part.positions.len()) {
            parts.insert(index, part);
        }
    }

    pub(crate) fn forget_before(&mut self, slot: Slot) {
        self.messages = self.messages.split_off(&(slot, Root::ZERO));
        self.contributions = self.contributions.split_off(&(slot, Root::ZERO));
    }

    pub(crate) fn has_messages(&self, slot: Slot, root: Root) -> bool {
        self.messages.contains_key(&(slot, root))
    }

    /// Aggregates a subcommittee's messages. A member with several positions counts once per position.
    pub(crate) fn gather(&self, slot: Slot, root: Root, members: &[ValidatorIndex]) -> Option<Part> {
        self.add_up(slot, root, members, None)
    }

    /// Builds the sync aggregate for the next slot's block from the contributions. Unless `contributed_only` is set, it also adds the
    /// messages that no contribution covers.
    pub(crate) fn aggregate(
        &self,
        slot: Slot,
        root: Root,
        committee: &SyncCommittee,
        contributed_only: bool,
    ) -> SyncSignature {
        let contributions = self.contributions.get(&(slot, root));
        let mut positions = Vec::new();
        let mut signatures = Vec::new();
        for index in SyncCommittee::subcommittees() {
            let contributed = contributions.and_then(|parts| parts.get(&index)).cloned();
            let members = committee.subcommittee(index).unwrap_or_default();
            let part =
                if contributed_only { contributed } else { self.add_up(slot, root, members, contributed) };
            let Some(part) = part else { continue };
            let first = index.0 as usize * committee.subcommittee_size();
            positions.extend(part.positions.iter().map(|position| first + position));
            signatures.push(part.signature);
        }
        match bls::aggregate(&signatures) {
            Ok(signature) => SyncSignature { positions, signature: SignatureBytes(signature.to_bytes()) },
            Err(_) => SyncSignature::empty(),
        }
    }

    /// Aggregates the pool's sync committee messages for `slot` and block `root`. `members` lists the validator at each position of the
    /// aggregate.
    ///
    /// If `start` is given, extends that aggregate, skipping the positions that it already covers. Returns `None` if there are no
    /// signatures at all.
    fn add_up(
        &self,
        slot: Slot,
        root: Root,
        members: &[ValidatorIndex],
        start: Option<Part>,
    ) -> Option<Part> {
        let messages = self.messages.get(&(slot, root));
        let (mut positions, mut signatures) = match start {
            Some(part) => (part.positions, vec![part.signature]),
            None => (Vec::new(), Vec::new()),
        };
        for (position, member) in members.iter().enumerate() {
            let message = messages.and_then(|messages| messages.get(member));
            if let Some(signature) = message.filter(|_| !positions.contains(&position)) {
                positions.push(position);
                signatures.push(*signature);
            }
        }
        positions.sort_unstable();
        Some(Part { positions, signature: bls::aggregate(&signatures).ok()? })
    }
}
