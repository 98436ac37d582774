//! The post-quantum keys that validators have registered for the Izar fork (EIP-8483). Not every beacon node has this route.

use eth::{Slot, ValidatorIndex};
use serde::Deserialize;

use super::call::{ApiResponse, Call, SSZ_OR_JSON};
use super::observation::{HEAD_STATE, QUEUE_TIMEOUT};
use super::{Client, read};
use crate::api::MediaType;
use crate::error::{Error, Problem};

/// The route has no filter. This leaves room for 2.5 million registrations in SSZ.
const MAX_BYTES: usize = 256 << 20;
const ENTRY_BYTES: usize = 106;

/// A validator's latest registration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub struct PqRegistration {
    pub validator_index: ValidatorIndex,
    /// The leanXMSS key and the VRF root. Zero for a consolidation.
    #[serde(with = "const_hex::serde")]
    pub pq_data: [u8; 80],
    /// The validator that gets the stake at the fork: itself, unless this is a consolidation.
    pub target_index: ValidatorIndex,
    /// The balance above which the chain will pay out, in ETH.
    #[serde(with = "eth::quoted_u64")]
    pub sweep_threshold: u64,
    /// The registration counts only once this slot is finalized.
    pub slot: Slot,
}

/// The registrations of all validators, as the beacon node has sent them.
pub struct PqRegistrations(Encoded);

enum Encoded {
    Ssz(bytes::Bytes),
    Json(Vec<PqRegistration>),
}

impl PqRegistrations {
    pub fn iter(&self) -> impl Iterator<Item = PqRegistration> {
        let (ssz, json): (&[u8], &[PqRegistration]) = match &self.0 {
            Encoded::Ssz(bytes) => (bytes, &[]),
            Encoded::Json(entries) => (&[], entries),
        };
        ssz.as_chunks().0.iter().map(decode).chain(json.iter().copied())
    }
}

fn decode(entry: &[u8; ENTRY_BYTES]) -> PqRegistration {
    let number = |bytes: &[u8]| bytes.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte));
    PqRegistration {
        validator_index: ValidatorIndex(number(&entry[..8])),
        pq_data: std::array::from_fn(|at| entry[8 + at]),
        target_index: ValidatorIndex(number(&entry[88..96])),
        sweep_threshold: number(&entry[96..98]),
        slot: Slot(number(&entry[98..])),
    }
}

fn parse(response: &ApiResponse) -> Result<PqRegistrations, Problem> {
    Ok(PqRegistrations(match read::media_type(response) {
        Some(MediaType::Ssz) if response.body.len().is_multiple_of(ENTRY_BYTES) => {
            Encoded::Ssz(response.body.clone())
        }
        Some(MediaType::Ssz) => return Err(read::malformed("the list ends within a registration")),
        _ => Encoded::Json(read::data(response)?),
    }))
}

impl Client {
    /// Fetches all registrations in the head state.
    ///
    /// # Errors
    /// Fails if the request to the healthiest endpoint fails, as it does before Heze.
    pub async fn pq_registrations(&self) -> Result<PqRegistrations, Error> {
        let call = self.get(
            "validator_pq_registrations",
            format!("{HEAD_STATE}/validator_pq_registrations"),
            MAX_BYTES,
        );
        self.observe_with(Call { timeout: QUEUE_TIMEOUT, accept: SSZ_OR_JSON, ..call }, parse).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_encodings_give_the_same_registration() {
        let ssz = [
            &7_u64.to_le_bytes()[..],
            &[0xab; 80],
            &9_u64.to_le_bytes(),
            &2_048_u16.to_le_bytes(),
            &300_u64.to_le_bytes(),
        ];
        let json = format!(
            r#"{{"validator_index":"7","pq_data":"0x{}","target_index":"9","sweep_threshold":"2048","slot":"300"}}"#,
            "ab".repeat(80)
        );

        let listed = PqRegistrations(Encoded::Ssz(ssz.concat().into()));
        assert_eq!(Vec::from_iter(listed.iter()), [serde_json::from_str(&json).expect("a registration")]);
    }
}
