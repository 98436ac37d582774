//! Decodes requests. Invalid ones result in a Beacon API error that says what is wrong.

use std::error::Error as _;
use std::str::FromStr;
use std::time::Duration;

use axum::body::Body;
use axum::http::HeaderMap;
use axum::http::header::{ACCEPT, CONTENT_TYPE};
use axum::http::uri::Uri;
use bytes::{Bytes, BytesMut};
use eth::Fork;
use futures::StreamExt;
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use super::ApiError;
use super::body_budget::BudgetExceeded;
use crate::api::{CONSENSUS_VERSION, MediaType, negotiate};

/// Reads a whole body, chunked or not, of at most `limit` bytes.
pub(crate) async fn whole(body: Body, limit: usize, wait: Duration) -> Result<Bytes, ApiError> {
    let reading = async {
        let mut whole = BytesMut::new();
        let mut chunks = body.into_data_stream();
        while let Some(chunk) = chunks.next().await {
            let chunk = chunk.map_err(broke_off)?;
            if whole.len() + chunk.len() > limit {
                return Err(ApiError::new(
                    413,
                    "too_large",
                    format!("the body is larger than {limit} bytes"),
                ));
            }
            whole.extend_from_slice(&chunk);
        }
        Ok(whole.freeze())
    };
    let late = || ApiError::new(408, "slow_body", format!("the body did not arrive within {wait:?}"));
    timeout(wait, reading).await.unwrap_or_else(|_| Err(late()))
}

/// Returns the API error for a request body that was cut off. The status is 503 if the bodies of all concurrent requests exceeded the
/// server's memory limit, and 400 otherwise.
pub(crate) fn broke_off(error: axum::Error) -> ApiError {
    let overload = error.source().is_some_and(|cause| cause.is::<BudgetExceeded>());
    let (status, reason) = if overload { (503, "overload") } else { (400, "bad_request") };
    ApiError::new(status, reason, format!("the request body was truncated: {error}"))
}

/// Returns the request body's encoding, which defaults to JSON. Fails with 415 if it is not one of `allowed`.
pub(crate) fn media_type(headers: &HeaderMap, allowed: &[MediaType]) -> Result<MediaType, ApiError> {
    let Some(value) = headers.get(CONTENT_TYPE) else { return Ok(MediaType::Json) };
    let media = value.to_str().ok().and_then(MediaType::of_content_type);
    media.filter(|media| allowed.contains(media)).ok_or_else(|| {
        let names = allowed.iter().map(|media| media.as_str()).collect::<Vec<_>>().join(" or ");
        ApiError::new(
            415,
            "media_type",
            format!("content type {value:?} is not supported here; send {names}"),
        )
    })
}

/// Returns the response encoding that the client prefers. Fails with 406 if it accepts neither JSON nor SSZ.
pub(crate) fn accepted(headers: &HeaderMap) -> Result<MediaType, ApiError> {
    let accept = headers.get(ACCEPT).and_then(|value| value.to_str().ok());
    let refuse = || {
        ApiError::new(
            406,
            "not_acceptable",
            "only application/json and application/octet-stream are supported",
        )
    };
    negotiate(accept).ok_or_else(refuse)
}

/// Reads the request body's fork from the `Eth-Consensus-Version` header. Fails with status 400 if the header is missing or names an
/// unsupported fork.
pub(crate) fn fork(headers: &HeaderMap) -> Result<Fork, ApiError> {
    named_fork(headers)?.ok_or_else(|| {
        ApiError::bad_request(
            "missing Eth-Consensus-Version header: it must specify the fork of the request body",
        )
    })
}

/// Returns the fork named in the request's `Eth-Consensus-Version` header, or `None` if the header is absent. Fails if the fork is unknown,
/// or its attestation format is not supported.
pub(crate) fn named_fork(headers: &HeaderMap) -> Result<Option<Fork>, ApiError> {
    let Some(value) = headers.get(CONSENSUS_VERSION) else { return Ok(None) };
    let fork: Fork = value.to_str().unwrap_or_default().parse().map_err(|error| unsupported_fork(&error))?;
    fork.with_aggregates().map(Some).map_err(|error| unsupported_fork(&error))
}

/// Returns the error for a request body whose fork is not supported.
pub(crate) fn unsupported_fork(error: &dyn std::fmt::Display) -> ApiError {
    ApiError::new(400, "unsupported_fork", format!("header Eth-Consensus-Version: {error}"))
}

/// Decodes a JSON body. The error names line and column.
pub(crate) fn json<T: DeserializeOwned>(body: &[u8]) -> Result<T, ApiError> {
    serde_json::from_slice(body).map_err(|error| ApiError::bad_request(format!("malformed JSON: {error}")))
}

/// Parses a path segment or a query parameter. `what` describes it in the error message.
pub(crate) fn parse<T>(text: &str, what: &str) -> Result<T, ApiError>
where
    T: FromStr,
    T::Err: std::fmt::Display,
{
    let refuse = |error| ApiError::bad_request(format!("{what} {text:.128?} is not valid: {error}"));
    text.parse().map_err(refuse)
}

/// Checks a state or validator id that becomes part of another request's path: letters and digits only.
pub(crate) fn plain_id<'a>(text: &'a str, what: &str) -> Result<&'a str, ApiError> {
    let plain =
        !text.is_empty() && text.len() <= 128 && text.chars().all(|letter| letter.is_ascii_alphanumeric());
    if !plain {
        return Err(ApiError::bad_request(format!("{what} {text:.128?} is not valid")));
    }
    Ok(text)
}

pub(crate) struct Query(Vec<(String, String)>);

impl Query {
    pub(crate) fn of(uri: &Uri) -> Query {
        let pairs = url::form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
        Query(pairs.map(|(name, value)| (name.into_owned(), value.into_owned())).collect())
    }

    pub(crate) fn required<T>(&self, name: &str) -> Result<T, ApiError>
    where
        T: FromStr,
        T::Err: std::fmt::Display,
    {
        self.optional(name)?
            .ok_or_else(|| ApiError::bad_request(format!("query parameter {name} is missing")))
    }

    pub(crate) fn optional<T>(&self, name: &str) -> Result<Option<T>, ApiError>
    where
        T: FromStr,
        T::Err: std::fmt::Display,
    {
        let value = self.0.iter().find(|(key, _)| key == name);
        value.map(|(_, value)| parse(value, &format!("query parameter {name}"))).transpose()
    }

    /// Returns the values of a list parameter, which may be repeated, comma-separated or both.
    pub(crate) fn list(&self, name: &str) -> Vec<String> {
        let values = self.0.iter().filter(|(key, _)| key == name);
        let parts = values.flat_map(|(_, value)| value.split(','));
        parts.map(str::trim).filter(|part| !part.is_empty()).map(str::to_owned).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_come_repeated_and_with_commas() {
        let uri = Uri::from_static("/path?id=1,2&status=active&id=%33");
        let query = Query::of(&uri);
        assert_eq!(query.list("id"), ["1", "2", "3"]);
        assert_eq!(query.list("status"), ["active"]);
        assert!(query.required::<u64>("slot").is_err());
        assert!(query.optional::<u64>("status").is_err());
        assert_eq!(query.optional::<u64>("slot").expect("absent is fine"), None);
    }

    #[test]
    fn ids_that_could_leave_the_path_are_refused() {
        for id in ["head", "0xab12", "17"] {
            assert!(plain_id(id, "id").is_ok());
        }
        for id in ["", "..", "a/b", "a?b", "%2e"] {
            assert!(plain_id(id, "id").is_err(), "{id}");
        }
    }
}
