//! The sync committee of a period.

use std::collections::BTreeSet;

use eth::{SYNC_SUBCOMMITTEES, SubcommitteeIndex, SyncCommitteePosition, ValidatorIndex};

/// A sync committee's members, by position. A validator may hold several positions, even in the same subcommittee.
#[derive(Default, Debug)]
pub(crate) struct SyncCommittee {
    positions: Vec<ValidatorIndex>,
}

impl SyncCommittee {
    pub(super) fn new(positions: Vec<ValidatorIndex>) -> SyncCommittee {
        SyncCommittee { positions }
    }

    pub(crate) fn positions(&self) -> &[ValidatorIndex] {
        &self.positions
    }

    /// All members, without duplicates.
    pub(crate) fn members(&self) -> BTreeSet<ValidatorIndex> {
        self.positions.iter().copied().collect()
    }

    /// Returns the positions that `validator` holds in this sync committee. A validator can hold several.
    pub(crate) fn positions_of(&self, validator: ValidatorIndex) -> Vec<SyncCommitteePosition> {
        let mine = self.positions.iter().enumerate().filter(|(_, member)| **member == validator);
        mine.map(|(position, _)| SyncCommitteePosition(position as u64)).collect()
    }

    /// The members of a subcommittee by position, if it exists.
    pub(crate) fn subcommittee(&self, index: SubcommitteeIndex) -> Option<&[ValidatorIndex]> {
        let at = usize::try_from(index.0).ok().filter(|_| index.0 < SYNC_SUBCOMMITTEES)?;
        self.positions.chunks(self.subcommittee_size().max(1)).nth(at)
    }

    pub(crate) fn subcommittees() -> impl Iterator<Item = SubcommitteeIndex> {
        (0..SYNC_SUBCOMMITTEES).map(SubcommitteeIndex)
    }

    pub(crate) fn subcommittee_size(&self) -> usize {
        self.positions.len() / SYNC_SUBCOMMITTEES as usize
    }
}
