//! Charon's encodings for attestations: the data that the cluster agrees on, and the signed attestation.

use duty::{AttesterDatum, Signed};
use eth::{
    AttestationData, AttesterDuty, CommitteeIndex, Container, Preset, SignatureBytes, Spec, ValidatorIndex,
};
use serde::Deserialize;

use crate::charon::{json, versioned};
use crate::reject::Reject;

/// The SSZ offsets of the attestation data and of the duty. Charon's encoding treats both as variable-size fields.
const HEADER: [u8; 8] = [8, 0, 0, 0, 136, 0, 0, 0];
/// The SSZ size of `AttestationData`, in bytes.
const DATA: usize = 128;

#[derive(Deserialize)]
struct JsonValue {
    attestation_data: AttestationData,
    attestation_duty: AttesterDuty,
}

/// Encodes attestation data and its attester duty as 232 bytes of SSZ. The decoder also accepts JSON.
pub(crate) fn encode_value(datum: &AttesterDatum) -> Vec<u8> {
    [&HEADER[..], &datum.data.to_ssz(), &datum.duty.to_ssz()].concat()
}

pub(crate) fn decode_value(bytes: &[u8]) -> Result<AttesterDatum, Reject> {
    if let Some(json) = json::text(bytes) {
        let JsonValue { attestation_data, attestation_duty } = json::read(json)?;
        return Ok(AttesterDatum { data: attestation_data, duty: attestation_duty });
    }
    let parts = bytes.strip_prefix(&HEADER).and_then(|parts| parts.split_at_checked(DATA));
    let (data, duty) = parts.ok_or(Reject::Malformed("attester value"))?;
    Ok(AttesterDatum { data: AttestationData::from_ssz(data)?, duty: AttesterDuty::from_ssz(duty)? })
}

/// The size in bytes of the header that Charon's encoding puts before a signed attestation, if the validator index is known.
///
/// The header holds the fork number (8 bytes), the validator index (8) and the attestation's offset (4). That offset always equals this
/// size.
const WITH_VALIDATOR: u32 = 20;
/// The size in bytes of the header that Charon's encoding puts before a signed attestation, if the sender does not know the validator
/// index.
///
/// The header holds the fork number (8 bytes) and the attestation's offset (4). That offset always equals this size.
const WITHOUT_VALIDATOR: u32 = 12;
/// The size of the first three fields of an SSZ attestation: an offset, the data and the signature.
const FIXED: usize = 4 + DATA + 96;
/// An empty SSZ bitlist, which consists of just the delimiter bit.
const NO_ATTESTERS: [u8; 1] = [1];

/// Encodes a signed attestation in Charon's format: the fork number, the validator index if known, an offset, and the attestation as
/// Electra SSZ.
///
/// The attestation has one committee bit set. Its `aggregation_bits` are left empty, because the enclosing peer message already names the
/// validator.
pub(crate) fn encode_signed(
    spec: &Spec,
    data: &AttestationData,
    validator: Option<ValidatorIndex>,
    committee: CommitteeIndex,
    signature: SignatureBytes,
) -> Vec<u8> {
    let mut out = spec.fork_at(data.target.epoch).number().to_le_bytes().to_vec();
    match validator {
        Some(validator) => {
            out.extend(validator.0.to_le_bytes());
            out.extend(WITH_VALIDATOR.to_le_bytes());
        }
        None => out.extend(WITHOUT_VALIDATOR.to_le_bytes()),
    }
    let bits = committee_bits(spec.preset, committee);
    out.extend(bits_offset(spec.preset).to_le_bytes());
    out.extend(data.to_ssz());
    out.extend(signature.as_bytes());
    out.extend(bits);
    out.extend(NO_ATTESTERS);
    out
}

pub(crate) fn decode_signed(preset: Preset, bytes: &[u8]) -> Result<(Signed, SignatureBytes), Reject> {
    if let Some(json) = json::text(bytes) {
        return decode_json(json);
    }
    let (version, validator, attestation) = header(bytes).ok_or(Reject::Malformed("attestation header"))?;
    versioned::fork_of_aggregate(version)?;
    let (data, signature, committee) =
        attestation_parts(preset, attestation).ok_or(Reject::Malformed("attestation"))?;
    let data = AttestationData::from_ssz(data)?;
    Ok((Signed::Attestation { data, validator, committee: only_committee(committee)? }, signature))
}

fn header(bytes: &[u8]) -> Option<(u64, Option<ValidatorIndex>, &[u8])> {
    let (version, rest) = bytes.split_first_chunk()?;
    let version = u64::from_le_bytes(*version);
    if let Some((validator, tail)) = rest.split_first_chunk()
        && let Some((offset, attestation)) = tail.split_first_chunk()
        && u32::from_le_bytes(*offset) == WITH_VALIDATOR
    {
        return Some((version, Some(ValidatorIndex(u64::from_le_bytes(*validator))), attestation));
    }
    let (offset, attestation) = rest.split_first_chunk()?;
    if u32::from_le_bytes(*offset) == WITHOUT_VALIDATOR { Some((version, None, attestation)) } else { None }
}

/// Splits an SSZ attestation into its data, signature and committee bits. Its `aggregation_bits` are ignored, because the enclosing peer
/// message already identifies the only attester.
fn attestation_parts(preset: Preset, attestation: &[u8]) -> Option<(&[u8], SignatureBytes, &[u8])> {
    let (offset, rest) = attestation.split_first_chunk()?;
    if u32::from_le_bytes(*offset) != bits_offset(preset) {
        return None;
    }
    let (data, rest) = rest.split_at_checked(DATA)?;
    let (signature, rest) = rest.split_first_chunk()?;
    let (committees, _attesters) = rest.split_at_checked(committee_bytes(preset))?;
    Some((data, SignatureBytes(*signature), committees))
}

fn bits_offset(preset: Preset) -> u32 {
    u32::try_from(FIXED + committee_bytes(preset)).expect("a few hundred bytes")
}

fn committee_bytes(preset: Preset) -> usize {
    usize::try_from(preset.committees_per_slot().div_ceil(8)).expect("a few bytes")
}

/// Returns the committee bitvector with only this committee's bit set. An index outside the preset's range sets no bit, and peers then
/// reject the attestation.
fn committee_bits(preset: Preset, committee: CommitteeIndex) -> Vec<u8> {
    let mut bits = vec![0; committee_bytes(preset)];
    if let Some(byte) = usize::try_from(committee.0 / 8).ok().and_then(|byte| bits.get_mut(byte)) {
        *byte = 1 << (committee.0 % 8);
    }
    bits
}

fn only_committee(bits: &[u8]) -> Result<CommitteeIndex, Reject> {
    let ones: u32 = bits.iter().map(|byte| byte.count_ones()).sum();
    let set = bits.iter().zip(0u64..).find(|(byte, _)| **byte != 0);
    match set {
        Some((byte, position)) if ones == 1 => {
            Ok(CommitteeIndex(8 * position + u64::from(byte.trailing_zeros())))
        }
        _ => Err(Reject::Committee),
    }
}

#[derive(Deserialize)]
struct JsonSigned {
    version: u64,
    #[serde(default)]
    validator_index: Option<ValidatorIndex>,
    attestation: JsonAttestation,
}

#[derive(Deserialize)]
struct JsonAttestation {
    data: AttestationData,
    signature: SignatureBytes,
    committee_bits: String,
}

fn decode_json(json: &[u8]) -> Result<(Signed, SignatureBytes), Reject> {
    let JsonSigned { version, validator_index, attestation } = json::read(json)?;
    versioned::fork_of_aggregate(version)?;
    let JsonAttestation { data, signature, committee_bits } = attestation;
    let bits = hex(&committee_bits).ok_or(Reject::Malformed("committee bits"))?;
    let committee = only_committee(&bits)?;
    Ok((Signed::Attestation { data, validator: validator_index, committee }, signature))
}

/// Decodes a `0x`-prefixed hex string of at most 8 bytes.
fn hex(text: &str) -> Option<Vec<u8>> {
    let digits = text.strip_prefix("0x").filter(|digits| digits.len() <= 16 && !digits.starts_with("0x"))?;
    const_hex::decode(digits).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_committee_has_its_own_bit() {
        for committee in (0..Preset::Mainnet.committees_per_slot()).map(CommitteeIndex) {
            let bits = committee_bits(Preset::Mainnet, committee);
            assert_eq!(only_committee(&bits), Ok(committee));
        }
        for wrong in [[0, 0], [3, 0], [1, 1]] {
            assert_eq!(only_committee(&wrong), Err(Reject::Committee));
        }
    }

    #[test]
    fn hex_is_bounded_and_whole() {
        assert_eq!(hex("0x0100"), Some(vec![1, 0]));
        for wrong in ["01", "0x1", "0xzz", "0x010000000000000000"] {
            assert_eq!(hex(wrong), None, "{wrong}");
        }
    }
}
