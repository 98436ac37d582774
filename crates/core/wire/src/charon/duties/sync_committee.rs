//! Charon's encodings for sync committee duties: messages, selection proofs, the contributions that the cluster agrees on, and signed
//! contributions.

use std::sync::Arc;

use duty::Signed;
use eth::{
    Container, ContributionAndProof, DecodeError, Preset, Root, SYNC_SUBCOMMITTEES, SignatureBytes,
    SignedContributionAndProof, Slot, SubcommitteeIndex, SyncAggregatorSelectionData,
    SyncCommitteeContribution, SyncCommitteeMessage, SyncCommitteeSelection, ValidatorIndex,
};
use serde_json::value::RawValue;

use crate::charon::json;
use crate::reject::Reject;

/// Encodes a sync committee message as 144 bytes of SSZ. The decoder also accepts JSON.
pub(crate) fn encode_message(
    slot: Slot,
    block: Root,
    validator: ValidatorIndex,
    signature: SignatureBytes,
) -> Vec<u8> {
    SyncCommitteeMessage { slot, beacon_block_root: block, validator_index: validator, signature }.to_ssz()
}

pub(crate) fn decode_message(bytes: &[u8]) -> Result<(Signed, SignatureBytes), Reject> {
    let message = json::ssz_or_json(SyncCommitteeMessage::from_ssz(bytes), bytes, json::read)?;
    let SyncCommitteeMessage { slot, beacon_block_root, validator_index, signature } = message;
    Ok((Signed::SyncMessage { slot, block: beacon_block_root, validator: validator_index }, signature))
}

/// Encodes a sync committee aggregator's selection proof. The format is always the Beacon API's JSON.
pub(crate) fn encode_selection(
    data: SyncAggregatorSelectionData,
    validator: ValidatorIndex,
    signature: SignatureBytes,
) -> Vec<u8> {
    json::write(&SyncCommitteeSelection {
        validator_index: validator,
        slot: data.slot,
        subcommittee_index: data.subcommittee_index,
        selection_proof: signature,
    })
}

pub(crate) fn decode_selection(preset: Preset, bytes: &[u8]) -> Result<(Signed, SignatureBytes), Reject> {
    let json = json::text(bytes).ok_or(Reject::Malformed("sync selection"))?;
    let selection: SyncCommitteeSelection = json::read(json)?;
    let subcommittee_index = checked_subcommittee(preset, selection.subcommittee_index)?;
    let data = SyncAggregatorSelectionData { slot: selection.slot, subcommittee_index };
    Ok((Signed::SyncSelection { data, validator: selection.validator_index }, selection.selection_proof))
}

/// The maximum size of a JSON array of contributions, in bytes. It is more than enough for one contribution per subcommittee.
const MAX_ARRAY: usize = 16 << 10;

/// Encodes one validator's sync committee contributions. A single contribution is encoded as plain SSZ, though the decoder also accepts
/// JSON. Several become a JSON array, which Charon before v1.11.0-rc2 cannot read (docs/protocol/wire.md 4.7).
///
/// `contributions` must be non-empty and sorted by subcommittee.
pub(crate) fn encode_value(contributions: &[SyncCommitteeContribution]) -> Vec<u8> {
    match contributions {
        [single] => single.to_ssz(),
        several => json::write(several),
    }
}

/// Decodes one validator's sync committee contributions from SSZ or JSON.
///
/// The first byte cannot tell the formats apart: SSZ starts with a slot number, whose first byte may happen to be `{` or `[`. So JSON is
/// tried only if SSZ decoding fails.
pub(crate) fn decode_value(preset: Preset, bytes: &[u8]) -> Result<Vec<SyncCommitteeContribution>, Reject> {
    let contributions = if let Ok(single) = SyncCommitteeContribution::from_ssz(preset, bytes) {
        vec![single]
    } else if let Some(array) = json::array(bytes) {
        decode_contribution_list(preset, array)?
    } else if let Some(object) = json::text(bytes) {
        vec![SyncCommitteeContribution::from_json(preset, object)?]
    } else {
        return Err(Reject::Malformed("sync contribution"));
    };
    for contribution in &contributions {
        checked_subcommittee(preset, contribution.subcommittee_index())?;
    }
    Ok(contributions)
}

fn decode_contribution_list(preset: Preset, array: &[u8]) -> Result<Vec<SyncCommitteeContribution>, Reject> {
    if array.len() > MAX_ARRAY {
        return Err(Reject::Contributions);
    }
    let items: Vec<&RawValue> = json::read(array)?;
    let contribution = |item: &RawValue| SyncCommitteeContribution::from_json(preset, item.get().as_bytes());
    let contributions = items.into_iter().map(contribution).collect::<Result<Vec<_>, _>>()?;
    let ascending =
        contributions.is_sorted_by(|one, next| one.subcommittee_index() < next.subcommittee_index());
    if contributions.is_empty() || !ascending { Err(Reject::Contributions) } else { Ok(contributions) }
}

/// Encodes a signed sync committee contribution as plain SSZ, without the fork prefix that blocks and attestations have. The decoder also
/// accepts JSON.
pub(crate) fn encode_signed(contribution: &ContributionAndProof, signature: SignatureBytes) -> Vec<u8> {
    contribution.clone().sign(signature).to_ssz()
}

pub(crate) fn decode_signed(preset: Preset, bytes: &[u8]) -> Result<(Signed, SignatureBytes), Reject> {
    let ssz = SignedContributionAndProof::from_ssz(preset, bytes);
    let signed =
        json::ssz_or_json(ssz, bytes, |json| Ok(SignedContributionAndProof::from_json(preset, json)?))?;
    let (contribution, signature) = signed.into_parts();
    checked_subcommittee(preset, contribution.subcommittee_index())?;
    Ok((Signed::Contribution(Arc::new(contribution)), signature))
}

/// Returns the sync subcommittee index if it is in range. Other indices are rejected, because the duty engine would allocate state for each
/// distinct index that a peer sends.
pub(crate) fn checked_subcommittee(
    preset: Preset,
    index: SubcommitteeIndex,
) -> Result<SubcommitteeIndex, DecodeError> {
    if index.0 < SYNC_SUBCOMMITTEES {
        Ok(index)
    } else {
        Err(DecodeError::OutOfRange { what: "the index of a sync subcommittee", preset })
    }
}
