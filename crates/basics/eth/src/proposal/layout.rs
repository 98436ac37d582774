//! Selects a proposal's container type at run time, and dispatches decoding and encoding to it.

use super::{Form, ProposalContainer, ProposalParts};
use crate::containers::{mainnet, minimal};
use crate::fork::BlockForm;
use crate::{Container, DecodeError, Preset};

/// A table of the decoding and encoding functions for one [`ProposalContainer`] type.
#[derive(Clone, Copy)]
pub(super) struct Layout {
    /// Validates a proposal's SSZ, and extracts the fields that the node inspects before it signs, such as the header and the fee
    /// recipient.
    pub(super) decode: fn(&[u8]) -> Result<ProposalParts, DecodeError>,
    /// Parses an unsigned proposal from JSON. Returns its SSZ bytes and a summary of the block, such as the header and the fee recipient.
    pub(super) from_json: fn(&[u8]) -> Result<Checked, DecodeError>,
    /// Converts an unsigned proposal from SSZ to JSON.
    pub(super) to_json: fn(&[u8]) -> Result<Vec<u8>, DecodeError>,
    /// Converts a signed proposal from JSON to SSZ.
    pub(super) signed_from_json: fn(&[u8]) -> Result<Vec<u8>, DecodeError>,
    /// Converts a signed proposal from SSZ to JSON.
    pub(super) signed_to_json: fn(&[u8]) -> Result<Vec<u8>, DecodeError>,
}

/// A proposal's validated SSZ, with the fields extracted from it.
pub(super) type Checked = (Vec<u8>, ProposalParts);

impl Layout {
    /// Returns the functions that decode and encode a block proposal of the given fork and preset, either full or blinded.
    pub(super) fn find(form: Form) -> Result<Layout, DecodeError> {
        let Form { preset, fork, blinded, is_slim } = form;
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
            (BlockForm::Heze, Preset::Mainnet, false) => Layout::of::<mainnet::heze::BlockContents>(),
            (BlockForm::Heze, Preset::Minimal, false) => Layout::of::<minimal::heze::BlockContents>(),
            (BlockForm::Heze, Preset::Mainnet, true) => Layout::of::<mainnet::heze::BeaconBlock>(),
            (BlockForm::Heze, Preset::Minimal, true) => Layout::of::<minimal::heze::BeaconBlock>(),
            (BlockForm::Izar, Preset::Mainnet, false) if is_slim => {
                Layout::of::<mainnet::izar::SlimContents>()
            }
            (BlockForm::Izar, Preset::Minimal, false) if is_slim => {
                Layout::of::<minimal::izar::SlimContents>()
            }
            (BlockForm::Izar, Preset::Mainnet, true) if is_slim => Layout::of::<mainnet::izar::SlimBlock>(),
            (BlockForm::Izar, Preset::Minimal, true) if is_slim => Layout::of::<minimal::izar::SlimBlock>(),
            (BlockForm::Izar, Preset::Mainnet, false) => Layout::of::<mainnet::izar::BlockContents>(),
            (BlockForm::Izar, Preset::Minimal, false) => Layout::of::<minimal::izar::BlockContents>(),
            (BlockForm::Izar, Preset::Mainnet, true) => Layout::of::<mainnet::izar::BeaconBlock>(),
            (BlockForm::Izar, Preset::Minimal, true) => Layout::of::<minimal::izar::BeaconBlock>(),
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
