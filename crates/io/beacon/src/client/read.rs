//! Decodes beacon node responses. An invalid response results in a [`Problem`] that describes what is wrong.

use eth::{Fork, Genesis, UnknownFork, UnsupportedFork};
use reqwest::header::CONTENT_TYPE;
use serde::de::DeserializeOwned;

use super::call::ApiResponse;
use crate::api::{Data, MediaType};
use crate::error::Problem;

/// Decodes a JSON response of any shape.
pub(crate) fn json<T: DeserializeOwned>(response: &ApiResponse) -> Result<T, Problem> {
    if media_type(response) == Some(MediaType::Ssz) {
        return Err(Problem::Malformed("expected JSON, got SSZ".to_owned()));
    }
    serde_json::from_slice(&response.body).map_err(|error| not_json(response, &error))
}

/// Decodes a JSON response and returns its `data` field.
pub(crate) fn data<T: DeserializeOwned>(response: &ApiResponse) -> Result<T, Problem> {
    json::<Data<T>>(response).map(|envelope| envelope.data)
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

/// Parses the fork name in a response.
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
