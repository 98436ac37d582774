//! The container type of a proposal's bytes, chosen at run time, and the operations on it.

use super::{Form, ProposalContainer, ProposalParts};
use crate::containers::{mainnet, minimal};
use crate::fork::BlockForm;
use crate::{Container, DecodeError, Preset};

/// The operations on one [`ProposalContainer`], as plain functions.
#[derive(Clone, Copy)]
pub(super) struct Layout {
    /// Checks SSZ.
    pub(super) decode: fn(&[u8]) -> Result<ProposalParts, DecodeError>,
    /// JSON to SSZ.
    pub(super) from_json: fn(&[u8]) -> Result<Checked, DecodeError>,
    /// SSZ to JSON.
    pub(super) to_json: fn(&[u8]) -> Result<Vec<u8>, DecodeError>,
    /// Signed JSON to signed SSZ.
    pub(super) signed_from_json: fn(&[u8]) -> Result<Vec<u8>, DecodeError>,
    /// Signed SSZ to signed JSON.
    pub(super) signed_to_json: fn(&[u8]) -> Result<Vec<u8>, DecodeError>,
}

/// Valid SSZ, and the fields read from it.
pub(super) type Checked = (Vec<u8>, ProposalParts);

impl Layout {
    /// The container for a fork and preset, full or blinded.
    pub(super) fn find(form: Form) -> Result<Layout, DecodeError> {
        let Form { preset, fork, blinded } = form;
        Ok(match (fork.blocks()?, preset, blinded) {
            (BlockForm::Electra, Preset::Mainnet, false) => Layout::of::<mainnet::electra::BlockContents>(),
            (BlockForm::Electra, Preset::Minimal, false) => Layout::of::<minimal::electra::BlockContents>(),
            (BlockForm::Fulu, Preset::Mainnet, false) => Layout::of::<mainnet::fulu::BlockContents>(),
            (BlockForm::Fulu, Preset::Minimal, false) => Layout::of::<minimal::fulu::BlockContents>(),
            (BlockForm::Electra | BlockForm::Fulu, Preset::Mainnet, true) => {
                Layout::of::<mainnet::electra::BlindedBeaconBlock>()
            }
            (BlockForm::Electra | BlockForm::Fulu, Preset::Minimal, true) => {
                Layout::of::<minimal::electra::BlindedBeaconBlock>()
            }
            (BlockForm::Gloas, Preset::Mainnet, false) => Layout::of::<mainnet::gloas::BlockContents>(),
            (BlockForm::Gloas, Preset::Minimal, false) => Layout::of::<minimal::gloas::BlockContents>(),
            (BlockForm::Gloas, Preset::Mainnet, true) => Layout::of::<mainnet::gloas::BeaconBlock>(),
            (BlockForm::Gloas, Preset::Minimal, true) => Layout::of::<minimal::gloas::BeaconBlock>(),
        })
    }

    fn of<C: ProposalContainer>() -> Layout {
        Layout {
            decode: C::parts_of_ssz,
            from_json: |json| {
                let container: C = serde_json::from_slice(json)?;
                Ok((container.to_ssz(), container.parts()))
            },
            to_json: |ssz| Ok(serde_json::to_vec(&C::from_ssz(ssz)?)?),
            signed_from_json: |json| Ok(serde_json::from_slice::<C::Signed>(json)?.to_ssz()),
            signed_to_json: |ssz| Ok(serde_json::to_vec(&C::Signed::from_ssz(ssz)?)?),
        }
    }
}
