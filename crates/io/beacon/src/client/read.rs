//! Decodes beacon node responses. An invalid response results in a [`Problem`] that describes what is wrong.

use eth::{Fork, Genesis, UnknownFork, UnsupportedFork};
use reqwest::header::CONTENT_TYPE;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::call::ApiResponse;
use crate::api::{Data, MediaType};
use crate::error::Problem;

pub(crate) fn json<T: DeserializeOwned>(response: &ApiResponse) -> Result<T, Problem> {
    if media_type(response) == Some(MediaType::Ssz) {
        return Err(Problem::Malformed("expected JSON, got SSZ".to_owned()));
    }
    serde_json::from_slice(&response.body).map_err(|error| not_json(response, &error))
}

pub(crate) fn data<T: DeserializeOwned>(response: &ApiResponse) -> Result<T, Problem> {
    json::<Data<T>>(response).map(|envelope| envelope.data)
}

/// Decodes a block on the chain. Some beacon nodes have one type for all forks, so the payload fields that the response's `version` does not
/// define are dropped first.
pub(crate) fn block<T: DeserializeOwned>(response: &ApiResponse) -> Result<T, Problem> {
    let mut envelope: Value = json(response)?;
    let fork = envelope["version"].as_str().and_then(|name| fork(name).ok());

    if let Some(Value::Object(body)) = envelope.pointer_mut("/data/message/body") {
        body.retain(|_, value| !value.is_null());
        let undefined: &[&str] = match fork {
            None => &[],
            Some(fork) if fork >= Fork::Gloas => &["execution_payload", "execution_payload_header"],
            Some(_) if body.contains_key("execution_payload") => {
                &["signed_execution_payload_bid", "execution_payload_header"]
            }
            Some(_) => &["signed_execution_payload_bid"],
        };
        body.retain(|name, _| !undefined.contains(&name.as_str()));
    }
    serde_json::from_value::<Data<T>>(envelope).map(|envelope| envelope.data).map_err(malformed)
}

/// Returns a response's encoding, which defaults to JSON if there is no content type.
pub(crate) fn media_type(response: &ApiResponse) -> Option<MediaType> {
    match response.headers.get(CONTENT_TYPE) {
        None => Some(MediaType::Json),
        Some(value) => value.to_str().ok().and_then(MediaType::of_content_type),
    }
}

/// Returns the value of the response's HTTP header `name`, or `None` if the header is missing or is not visible ASCII.
pub(crate) fn header<'a>(response: &'a ApiResponse, name: &str) -> Option<&'a str> {
    response.headers.get(name).and_then(|value| value.to_str().ok())
}

pub(crate) fn genesis(response: &ApiResponse) -> Result<Genesis, Problem> {
    data(response)
}

pub(crate) fn fork(name: &str) -> Result<Fork, Problem> {
    name.parse().map_err(|error: UnknownFork| Problem::UnsupportedFork(error.to_string()))
}

/// Converts `error` into `Problem::UnsupportedFork`. Use this if the response names a fork that this release recognises, but whose data
/// types it cannot handle for this request.
pub(crate) fn unsupported(error: UnsupportedFork) -> Problem {
    Problem::UnsupportedFork(error.to_string())
}

/// Wraps an error from decoding or validating a beacon node's response in `Problem::Malformed`.
pub(crate) fn malformed(error: impl std::fmt::Display) -> Problem {
    Problem::Malformed(error.to_string())
}

fn not_json(response: &ApiResponse, error: &serde_json::Error) -> Problem {
    let claimed = header(response, CONTENT_TYPE.as_str()).unwrap_or("no content type");
    if MediaType::of_content_type(claimed) == Some(MediaType::Json) {
        Problem::Malformed(error.to_string())
    } else {
        Problem::Malformed(format!("{error} ({claimed:.64})"))
    }
}

#[cfg(test)]
mod tests {
    use eth::{Address, Hash32};
    use serde_json::json;

    use super::*;
    use crate::api::block::Block;
    use crate::api::payment::{BlockPayment, PaymentKind};

    #[test]
    fn the_version_of_a_block_decides_which_payload_fields_count() {
        let (of_payload, of_bid, hash) = (Address([1; 20]), Address([2; 20]), Hash32([3; 32]));
        let body = json!({
            "attestations": [], "voluntary_exits": [], "sync_aggregate": { "sync_committee_bits": "0x00" },
            "blob_kzg_commitments": [], "payload_attestations": [],
            "execution_payload": {
                "fee_recipient": of_payload, "parent_hash": hash, "block_hash": hash, "transactions": [], "withdrawals": [],
            },
            "execution_payload_header": {},
            "signed_execution_payload_bid": { "message": {
                "fee_recipient": of_bid, "parent_block_hash": hash, "block_hash": hash, "builder_index": "0", "value": "0",
                "blob_kzg_commitments": [],
            } },
        });

        for (version, expected) in [("fulu", of_payload), ("gloas", of_bid)] {
            let data = json!({ "message": { "slot": "9", "proposer_index": "3", "body": body } });
            let body = json!({ "version": version, "data": data }).to_string().into();
            let response = ApiResponse { status: reqwest::StatusCode::OK, headers: Default::default(), body };

            assert_eq!(block::<Block>(&response).expect("a block").fee_recipient(), expected);
            let paid = match block::<BlockPayment>(&response).expect("a block").kind {
                PaymentKind::Payload(payload) => payload.fee_recipient,
                PaymentKind::Bid(bid) => bid.fee_recipient,
            };
            assert_eq!(paid, expected);
        }
    }
}
