//! Handles lists that a validator client submits. Each item is decoded and checked separately, so an invalid item does not affect the
//! others.

use std::future::Future;

use axum::body::Body;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use eth::{DecodeError, Preset, split_list};
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

use super::request::{media_type, whole};
use super::{ApiError, App};
use crate::api::{IndexedFailure, LIST_BODY_MAX, LIST_ITEMS_MAX, MediaType};

/// The maximum length of the error message for one item of a submitted list, in characters.
const MESSAGE_MAX: usize = 256;

/// Describes one type of item that a validator client submits in batches, such as attestations: its name, and how to decode it.
pub(crate) struct Kind<T> {
    /// What error messages call the items, such as `attestations`.
    pub(crate) name: &'static str,
    pub(crate) from_json: fn(Preset, &[u8]) -> Result<T, DecodeError>,
    /// How to decode the list from SSZ, or `None` if the Beacon API defines only JSON for it.
    pub(crate) ssz: Option<Ssz<T>>,
}

pub(crate) struct Ssz<T> {
    /// A function that returns the SSZ size of one list element, such as an attestation, in bytes. It returns `None` if the elements vary
    /// in size.
    pub(crate) item_size: fn(Preset) -> Option<usize>,
    pub(crate) from_ssz: fn(Preset, &[u8]) -> Result<T, DecodeError>,
}

/// A submitted list after decoding: the well-formed items with their positions, and the errors of the others.
pub(crate) struct Batch<T> {
    name: &'static str,
    /// The number of submitted items, including malformed ones.
    pub(crate) submitted: usize,
    readable: Vec<(usize, T)>,
    failures: Vec<IndexedFailure>,
}

impl<B> App<B> {
    /// Decodes a list in the encoding of its content type.
    ///
    /// # Errors
    /// When it is not a list, is too large, or has an encoding that the Beacon API does not define for it.
    pub(crate) async fn batch<T>(
        &self,
        kind: &Kind<T>,
        headers: &HeaderMap,
        body: Body,
    ) -> Result<Batch<T>, ApiError> {
        let encoding = match kind.ssz {
            Some(_) => media_type(headers, &[MediaType::Json, MediaType::Ssz]),
            None => media_type(headers, &[MediaType::Json]),
        }?;
        let body = whole(body, LIST_BODY_MAX, self.config.body_timeout).await?;
        kind.read(self.spec.preset, encoding, &body)
    }
}

impl<T> Kind<T> {
    /// Decodes all items of a list. Returns `None` if any of them is malformed.
    pub(crate) fn read_all(&self, preset: Preset, encoding: MediaType, body: &[u8]) -> Option<Vec<T>> {
        let batch = self.read(preset, encoding, body).ok()?;
        if !batch.failures.is_empty() {
            return None;
        }
        Some(batch.readable.into_iter().map(|(_, item)| item).collect())
    }

    fn read(&self, preset: Preset, encoding: MediaType, body: &[u8]) -> Result<Batch<T>, ApiError> {
        match &self.ssz {
            Some(ssz) if encoding == MediaType::Ssz => {
                let items = split_list((ssz.item_size)(preset), body).map_err(|error| {
                    ApiError::bad_request(format!("malformed SSZ, expected a list of {}: {error}", self.name))
                })?;
                self.gather(items.into_iter().map(|item| (ssz.from_ssz)(preset, item)))
            }
            _ => {
                let items: Vec<&RawValue> = serde_json::from_slice(body).map_err(|error| {
                    ApiError::bad_request(format!("malformed JSON, expected a list: {error}"))
                })?;
                self.gather(items.into_iter().map(|item| (self.from_json)(preset, item.get().as_bytes())))
            }
        }
    }

    fn gather(
        &self,
        items: impl ExactSizeIterator<Item = Result<T, DecodeError>>,
    ) -> Result<Batch<T>, ApiError> {
        let submitted = items.len();
        if submitted > LIST_ITEMS_MAX {
            let message =
                format!("{submitted} {} exceed the limit of {LIST_ITEMS_MAX} per request", self.name);
            return Err(ApiError::new(413, "too_large", message));
        }
        let mut batch = Batch { name: self.name, submitted, readable: Vec::new(), failures: Vec::new() };
        for (index, item) in items.enumerate() {
            match item {
                Ok(item) => batch.readable.push((index, item)),
                Err(error) => batch.refuse(index, &error.to_string()),
            }
        }
        Ok(batch)
    }
}

impl<T> Batch<T> {
    /// Passes the readable items to `submit_items`, which returns one result for each. Responds as the Beacon API
    /// defines: an empty 200 if all were accepted, else the position and error of each refused item.
    pub(crate) async fn submit<F>(mut self, submit_items: impl FnOnce(Vec<T>) -> F) -> Response
    where
        F: Future<Output = Vec<Result<(), ApiError>>>,
    {
        let readable = std::mem::take(&mut self.readable);
        let (positions, items): (Vec<usize>, Vec<T>) = readable.into_iter().unzip();
        let results = if items.is_empty() { Vec::new() } else { submit_items(items).await };
        assert_eq!(results.len(), positions.len(), "the backend returns one result per item");
        for (index, result) in positions.into_iter().zip(results) {
            if let Err(error) = result {
                self.refuse(index, &error.message);
            }
        }
        self.respond()
    }

    /// Returns each well-formed item's position in the submitted list, and the items themselves. Use this for requests that return data for
    /// each item, such as selection proofs, rather than for submissions of signed messages.
    ///
    /// # Errors
    /// Fails if the list is not empty and every item is malformed.
    pub(crate) fn readable(self) -> Result<(Vec<usize>, Vec<T>), ApiError> {
        if let Some(first) = self.failures.first() {
            let unread = self.failures.len();
            let message = &first.message;
            let message = format!("{unread} of {} {} are malformed: {message}", self.submitted, self.name);
            if self.readable.is_empty() {
                return Err(ApiError::bad_request(message));
            }
            tracing::warn!("Validator API sent a partial response: {message}");
        }
        Ok(self.readable.into_iter().unzip())
    }

    fn refuse(&mut self, index: usize, message: &str) {
        self.failures.push(IndexedFailure { index, message: message.chars().take(MESSAGE_MAX).collect() });
    }

    fn respond(mut self) -> Response {
        if self.failures.is_empty() {
            return StatusCode::OK.into_response();
        }
        self.failures.sort_by_key(|failure| failure.index);
        let refused = self.failures.len();
        let submitted = self.submitted;
        let message = format!("{refused} of {submitted} {} were rejected, the rest were accepted", self.name);
        ApiError::new(400, "items_refused", message).with_failures(self.failures)
    }
}

/// Decodes an item whose JSON does not depend on the preset.
pub(crate) fn plain_json<T: DeserializeOwned>(_: Preset, json: &[u8]) -> Result<T, DecodeError> {
    Ok(serde_json::from_slice(json)?)
}

/// Returns the SSZ decoder for a submitted list of `T`, where `T` has the same encoding in every preset. The result is always `Some`, to
/// fit a field in which `None` means that the list can only be JSON.
pub(crate) const fn plain_ssz<T: eth::Container>() -> Option<Ssz<T>> {
    Some(Ssz { item_size: |_| T::ssz_size(), from_ssz: |_, ssz| T::from_ssz(ssz) })
}
