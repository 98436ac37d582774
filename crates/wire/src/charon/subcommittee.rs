//! The index of a sync subcommittee, as peers send it.

use eth::{DecodeError, Preset, SYNC_SUBCOMMITTEES, SubcommitteeIndex};

/// The index, if it exists. Unknown indices are refused because the engine keeps state for each of them.
pub(super) fn checked(preset: Preset, index: SubcommitteeIndex) -> Result<SubcommitteeIndex, DecodeError> {
    if index.0 < SYNC_SUBCOMMITTEES {
        Ok(index)
    } else {
        Err(DecodeError::OutOfRange { what: "the index of a sync subcommittee", preset })
    }
}
